//! Request metrics: latencies, time per stage, queue sizes, slow operations, and the busiest clients and
//! paths.
//!
//! The common path takes no lock. Only slow requests and a small sample of the others cause more work than
//! updating counters.
//!
//! # Invariants
//!
//! * The age of a transaction is the time since the leader created it. It may be computed from the wall
//!   clocks of two different servers, and can therefore be negative. Negative ages are not recorded, as in
//!   ZooKeeper.
//! * [`TimedWork`] begins and ends only inside the core loop, so a single start time is enough.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tracing::warn;

use super::traffic;
use crate::config::Settings;
use crate::limits::{REPEATED_LOG_LINES, SLOW_TEXT};
use crate::metrics::{Metrics, SlowOperation, Summary, top_namespace};
use crate::os::clock;
use crate::proto::OpCode;
use crate::replica::{AppliedStats, Conn, RoundStats, TimedWork, operation_of};
use crate::types::stages::StageTimes;
use crate::types::{Instant, IntervalLimiter, ServerRole};

/// Records the age of `times` transactions, unless it is negative.
pub(crate) fn record_age(summary: &Summary, age_ms: i64, times: usize) {
    if age_ms >= 0 {
        summary.record_many(age_ms, times);
    }
}

/// Updates the request metrics from the replica's events.
pub(crate) struct RequestMetrics {
    metrics: Arc<Metrics>,
    /// Whether this server is an ensemble member. A standalone ZooKeeper has no commit stage and records no
    /// metrics for it.
    member: bool,
    /// `slow.operations.thresholdMs` in nanoseconds, or `u64::MAX` if it is disabled.
    slow_ns: u64,
    /// Whether replies that took longer than the session timeout are counted as stale
    /// (`requestStaleLatencyCheck`).
    stale_by_latency: bool,
    logged: IntervalLimiter,
    /// When the work that is currently being timed began, in nanoseconds on the monotonic clock.
    begun: AtomicU64,
    /// Duration of the most recent round of applying transactions, in nanoseconds.
    round_ns: AtomicU64,
}

impl RequestMetrics {
    pub(crate) fn new(metrics: Arc<Metrics>, settings: &Settings) -> RequestMetrics {
        let slow = settings.metrics.slow_threshold_ms;
        RequestMetrics {
            metrics,
            member: settings.quorum.is_distributed(),
            slow_ns: slow.map_or(u64::MAX, |ms| u64::from(ms) * 1_000_000),
            stale_by_latency: settings.throttle.request_stale_latency_check,
            logged: IntervalLimiter::default(),
            begun: AtomicU64::new(0),
            round_ns: AtomicU64::new(0),
        }
    }

    /// Records a request that has been answered with a frame of `bytes` bytes.
    #[inline]
    pub(crate) fn answered(&self, conn: &Conn, op: OpCode, path: &str, stages: &StageTimes, bytes: usize) {
        let metrics = &self.metrics;
        let body = bytes.saturating_sub(4); // ZooKeeper does not count the length prefix.
        metrics.stats.packets_sent.inc();
        metrics.stats.client_responses.record(body);
        metrics.response_bytes.add(body as u64);
        let write = op.is_ordered() && stages.applied != Instant::default();
        if let Some(nanos) = stages.latency() {
            metrics.request_served(nanos, write);
            if self.member && !write && stages.admitted != Instant::default() {
                metrics.read_commitproc_time_ms.record_ns(nanos); // This read was queued after a write.
            }
            if nanos >= self.slow_ns {
                self.slow(conn, op, path, stages, nanos);
            }
            if self.stale_by_latency && is_stale(conn, nanos) {
                metrics.stale_replies.inc();
            }
        }
        if op != OpCode::Ping {
            traffic::count_reply(metrics, conn, path, bytes, stages.replied);
        }
    }

    /// Counts an operation, whatever its result (`FinalRequestProcessor.incrementOpCount`).
    #[inline]
    pub(crate) fn count_operation(&self, op: OpCode) {
        let metrics = &self.metrics;
        let counter = match op {
            OpCode::AddWatch => &metrics.op_count_add_watch,
            OpCode::Check => &metrics.op_count_check,
            OpCode::CheckWatches => &metrics.op_count_check_watches,
            OpCode::CloseSession => &metrics.op_count_close_session,
            OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
                &metrics.op_count_create
            }
            OpCode::CreateSession => &metrics.op_count_create_session,
            OpCode::Delete | OpCode::DeleteContainer => &metrics.op_count_delete,
            OpCode::Exists => &metrics.op_count_exists,
            OpCode::GetAcl => &metrics.op_count_get_acl,
            OpCode::GetAllChildrenNumber => &metrics.op_count_get_all_children_number,
            OpCode::GetChildren | OpCode::GetChildren2 => &metrics.op_count_get_children,
            OpCode::GetData => &metrics.op_count_get_data,
            OpCode::GetEphemerals => &metrics.op_count_get_ephemerals,
            OpCode::Multi => &metrics.op_count_multi,
            OpCode::MultiRead => &metrics.op_count_multi_read,
            OpCode::Ping => &metrics.op_count_ping,
            OpCode::Reconfig => &metrics.op_count_reconfig,
            OpCode::RemoveWatches => &metrics.op_count_remove_watches,
            OpCode::SetAcl => &metrics.op_count_set_acl,
            OpCode::SetData => &metrics.op_count_set_data,
            OpCode::SetWatches | OpCode::SetWatches2 => &metrics.op_count_set_watches,
            OpCode::Sync => &metrics.op_count_sync,
            OpCode::WhoAmI => &metrics.op_count_who_am_i,
            OpCode::Auth | OpCode::Sasl => return,
        };
        counter.inc();
        metrics.op_count_total.inc();
    }

    /// Records the size of a read (path, data and stat) under its top-level path (`DataTree.updateReadStat`).
    #[inline]
    pub(crate) fn read_by_namespace(&self, op: OpCode, path: &str, bytes: usize) {
        /// Bytes that precede the data in a reply: the frame length, the reply header and the data length.
        const BEFORE_DATA: usize = 4 + 16 + 4;
        const STAT: usize = 68;
        let read = match op {
            OpCode::GetData => bytes.saturating_sub(BEFORE_DATA),
            OpCode::Exists => STAT,
            _ => return,
        };
        if let Some(namespace) = top_namespace(path) {
            let sum = i64::try_from(path.len() + read).unwrap_or(i64::MAX);
            self.metrics.read_per_namespace.record(namespace, sum);
        }
    }

    /// Records `times` writes of `bytes` data bytes each, plus the path, under the top-level path
    /// (`DataTree.updateWriteStat`).
    pub(crate) fn written(&self, path: &str, bytes: usize, times: usize) {
        if let Some(namespace) = top_namespace(path) {
            let sum = i64::try_from(path.len() + bytes).unwrap_or(i64::MAX);
            self.metrics.write_per_namespace.record_many(namespace, sum, times);
        }
    }

    #[cold]
    fn slow(&self, conn: &Conn, op: OpCode, path: &str, stages: &StageTimes, nanos: u64) {
        let took_ms = nanos / 1_000_000;
        let slow = SlowOperation {
            at_ms: clock::now().wall_ms,
            session: conn.session_id().0,
            peer: conn.peer,
            principal: conn.login().map(|login| login.principal.clone()),
            operation: operation_of(op).name(),
            path: path.to_owned(),
            took_ms,
            stage: slowest_stage(stages),
        };
        if let Some(suppressed) = self.logged.allow_and_count(REPEATED_LOG_LINES, clock::mono()) {
            let path: String = path.chars().take(SLOW_TEXT).collect();
            warn!(
                session = %conn.session_id(),
                peer = %conn.peer,
                principal = slow.principal.as_deref().map(|who| who.escape_debug().to_string()),
                operation = slow.operation,
                path = %path.escape_debug(),
                took_ms,
                stage = slow.stage,
                suppressed,
                "slow operation"
            );
        }
        self.metrics.slow.add(slow);
    }

    /// Records `times` applied transactions that are all described by `applied`.
    pub(crate) fn applied(&self, applied: &AppliedStats, times: usize) {
        let metrics = &self.metrics;
        let stages = &applied.stages;
        record_age(&metrics.propagation_latency, applied.age_ms, times);
        metrics.outstanding_changes_removed.add((applied.changes * times) as u64);
        if applied.role != ServerRole::Standalone {
            self.committed(applied, times);
        }
        if applied.role == ServerRole::Leader
            && let Some(nanos) = StageTimes::between(stages.logged, stages.committed)
        {
            metrics.stages.quorum.record_many(Duration::from_nanos(nanos), times);
        }
        if applied.own
            && applied.role != ServerRole::Follower
            && let Some(nanos) = stages.queued()
        {
            metrics.prep_processor_queue_time_ms.record_ns_many(nanos, times);
            metrics.stages.queue.record_many(Duration::from_nanos(nanos), times);
        }
        if let Some(queue) = &applied.queue {
            let len = |len: usize| i64::try_from(len).unwrap_or(i64::MAX);
            metrics.pending_session_queue_size.record_many(len(queue.sessions), times);
            metrics.requests_in_session_queue.record_many(len(queue.requests), times);
            metrics.reads_after_write_in_session_queue.record_many(len(queue.reads_after), times);
        }
    }

    /// Records the metrics of ZooKeeper's `CommitProcessor`, which only an ensemble member has.
    fn committed(&self, applied: &AppliedStats, times: usize) {
        let metrics = &self.metrics;
        let stages = &applied.stages;
        metrics.request_commit_queued.add(times as u64);
        match applied.role {
            ServerRole::Leader if !applied.reconfigures => {
                record_age(&metrics.quorum_ack_latency, applied.age_ms, times)
            }
            ServerRole::Follower => record_age(&metrics.commit_propagation_latency, applied.age_ms, times),
            _ => {}
        }
        let waited = stages.applying().unwrap_or(0);
        if applied.own {
            metrics.local_write_committed_time_ms.record_ns_many(waited, times);
            let entered = if applied.role == ServerRole::Leader { stages.admitted } else { stages.received };
            if let Some(nanos) = StageTimes::between(entered, stages.applied) {
                metrics.write_commitproc_time_ms.record_ns_many(nanos, times);
            }
        } else {
            metrics.server_write_committed_time_ms.record_ns_many(waited, times);
        }
    }

    /// Starts timing a piece of work.
    pub(crate) fn begins(&self, _work: TimedWork) {
        self.begun.store(clock::mono().0, Relaxed);
    }

    /// Records the time since the matching call to `begins`.
    pub(crate) fn ends(&self, work: TimedWork) {
        let nanos = clock::mono().0.saturating_sub(self.begun.load(Relaxed));
        match work {
            TimedWork::Round => self.round_ns.store(nanos, Relaxed),
            TimedWork::CloseSession => self.metrics.close_session_prep_time.record_ns(nanos),
            TimedWork::RelayProposal => self.metrics.om_proposal_process_time_ms.record_ns(nanos),
            TimedWork::RelayCommit => self.metrics.om_commit_process_time_ms.record_ns(nanos),
        }
    }

    /// Records a completed round of applying committed transactions.
    pub(crate) fn round(&self, round: &RoundStats) {
        let metrics = &self.metrics;
        let nanos = self.round_ns.load(Relaxed);
        metrics.stages.apply.record_share(Duration::from_nanos(nanos), round.writes);
        if round.role == ServerRole::Standalone {
            return;
        }
        metrics.write_final_proc_time_ms.record_share(Duration::from_nanos(nanos), round.writes);
        metrics.commit_process_time.record_ns(nanos);
        metrics.write_batch_time_in_commit_processor.record_ns(nanos);
        metrics.write_commit_proc_req_queued.record_len(round.waiting_writes);
        metrics.read_commit_proc_req_queued.record_len(round.waiting_reads);
        metrics.commit_commit_proc_req_queued.record_len(round.writes);
        metrics.write_commit_proc_issued.record_len(round.writes);
        metrics.session_queues_drained.record_len(round.drained);
        metrics.reads_issued_from_session_queue.record_len(round.reads);
    }

    /// Records that the synchronization of a learner begins or ends. `snapshot` distinguishes SNAP from DIFF,
    /// and `in_flight` is the number of such synchronizations in progress.
    pub(crate) fn sync(&self, snapshot: bool, in_flight: usize, begins: bool) {
        let metrics = &self.metrics;
        let (count, size) = match snapshot {
            true => (&metrics.snap_count, &metrics.inflight_snap_count),
            false => (&metrics.diff_count, &metrics.inflight_diff_count),
        };
        if begins {
            count.inc();
        }
        size.record_len(in_flight);
    }
}

/// Returns whether a latency of `nanos` exceeds the session timeout, in which case the client has given up on
/// the request.
fn is_stale(conn: &Conn, nanos: u64) -> bool {
    conn.session().is_some_and(|session| nanos / 1_000_000 > u64::from(session.timeout_ms()))
}

/// Returns the name of the stage in which a request spent the most time. A read has only one stage.
fn slowest_stage(stages: &StageTimes) -> &'static str {
    let all = [
        ("queue", stages.queued()),
        ("fsync", stages.syncing()),
        ("quorum", StageTimes::between(stages.logged, stages.committed)),
        ("reply", StageTimes::between(stages.applied, stages.replied)),
    ];
    let known = all.into_iter().filter_map(|(name, nanos)| Some((nanos?, name)));
    known.max_by_key(|(nanos, _)| *nanos).map_or("read", |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measures() -> RequestMetrics {
        RequestMetrics::new(Arc::new(Metrics::default()), &Settings::default())
    }

    fn applied(role: ServerRole, own: bool) -> AppliedStats {
        let at = Instant::from_millis;
        let stages = StageTimes {
            received: at(10),
            admitted: at(12),
            logged: at(17),
            committed: at(20),
            applied: at(20),
            replied: at(20),
        };
        AppliedStats { role, own, reconfigures: false, age_ms: 9, stages, changes: 2, queue: None }
    }

    #[test]
    fn a_leader_a_learner_and_a_lone_server_measure_different_things() {
        let m = measures();
        for role in [ServerRole::Standalone, ServerRole::Leader, ServerRole::Follower] {
            m.applied(&applied(role, true), 1);
            m.applied(&AppliedStats { age_ms: -1, ..applied(role, false) }, 1);
        }
        let read = |s: &Summary| (s.read().count, s.read().sum);
        let metrics = &m.metrics;
        assert_eq!(read(&metrics.propagation_latency), (3, 27), "negative ages are left out");
        assert_eq!(read(&metrics.quorum_ack_latency), (1, 9));
        assert_eq!(read(&metrics.commit_propagation_latency), (1, 9));
        assert_eq!(read(&metrics.prep_processor_queue_time_ms), (2, 4));
        assert_eq!(read(&metrics.write_commitproc_time_ms), (2, 8 + 10));
        assert_eq!(read(&metrics.server_write_committed_time_ms), (2, 0));
        assert_eq!(read(&metrics.stages.quorum.summary), (2, 6000));
        assert_eq!((metrics.request_commit_queued.get(), metrics.outstanding_changes_removed.get()), (4, 12));
    }

    #[test]
    fn rounds_share_their_time_and_streams_are_counted_once() {
        let m = measures();
        m.round_ns.store(8_000_000, Relaxed);
        m.round(&RoundStats { role: ServerRole::Leader, writes: 4, reads: 3, ..RoundStats::default() });
        m.round(&RoundStats { role: ServerRole::Standalone, writes: 2, ..RoundStats::default() });
        let read = |s: &Summary| (s.read().count, s.read().sum);
        assert_eq!(read(&m.metrics.write_final_proc_time_ms), (4, 8));
        assert_eq!(read(&m.metrics.commit_process_time), (1, 8));
        assert_eq!(read(&m.metrics.stages.apply.summary), (6, 4 * 2000 + 2 * 4000));
        m.sync(true, 2, true);
        m.sync(true, 1, false);
        m.sync(false, 1, true);
        assert_eq!((m.metrics.snap_count.get(), m.metrics.diff_count.get()), (1, 1));
        assert_eq!(read(&m.metrics.inflight_snap_count), (2, 3));
    }

    #[test]
    fn the_slowest_stage_is_named() {
        let stages = applied(ServerRole::Leader, true).stages;
        assert_eq!(slowest_stage(&stages), "fsync");
        assert_eq!(slowest_stage(&StageTimes { admitted: Instant::from_millis(16), ..stages }), "queue");
        assert_eq!(
            slowest_stage(&StageTimes { received: Instant(5), replied: Instant(9), ..Default::default() }),
            "read"
        );
    }
}
