//! Metrics and recurring warnings about a member's part in the ensemble: elections, synchronization,
//! proposals, commits, repairs and disk stalls.
//!
//! All counters describe events at this member. Durations are measured on the monotonic clock and recorded in
//! milliseconds.

use crate::types::ServerRole;
use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use crate::member::{Abstention, RoleChange};
use crate::metrics::Metrics;
use crate::os::clock;
use crate::peer_proto::PacketKind;
use crate::replica::{ApplyLag, LagLevel};
use crate::types::{Instant, Zxid};
use crate::zab::sites::SiteStatus;

/// Interval at which the warning about a stalled disk is repeated.
const STALL_REMINDER: Duration = Duration::from_secs(30);

/// How long the reason for an abstention must have lasted before it is logged. Most pass within an election.
const ABSTENTION_DELAY: Duration = Duration::from_secs(2);
const ABSTENTION_REMINDER: Duration = Duration::from_secs(60);

/// A period in which the disk does not complete its operations.
struct Stall {
    noticed: Instant,
    next_warning: Instant,
}

/// Updates the ensemble metrics as the member changes roles and exchanges packets.
pub(crate) struct MemberMetrics {
    metrics: Arc<Metrics>,
    role: ServerRole,
    /// When the member stopped serving in a role. `None` while it serves.
    unavailable_since: Option<Instant>,
    /// When the current election began.
    looking_since: Option<Instant>,
    /// When the member began to synchronize with its leader or, if it is the leader, to wait for its
    /// followers.
    syncing_since: Option<Instant>,
    /// The last committed zxid that has been counted.
    committed: Zxid,
    /// Whether the member has no trustworthy data and must get a full copy from a leader.
    needs_repair: bool,
    /// Why the member abstains, and when that is logged next.
    reminder: Option<(Abstention, Instant)>,
    stall: Option<Stall>,
    lag: ApplyLag,
}

impl MemberMetrics {
    /// Creates the metrics of a member that starts its first election at `now`.
    pub(crate) fn new(metrics: Arc<Metrics>, now: Instant) -> MemberMetrics {
        metrics.looking_count.inc();
        let away = Some(now);
        let looking = Some(now);
        let role = ServerRole::Looking;
        let committed = Zxid::ZERO;
        MemberMetrics {
            metrics,
            role,
            unavailable_since: away,
            looking_since: looking,
            syncing_since: None,
            committed,
            needs_repair: false,
            reminder: None,
            stall: None,
            lag: ApplyLag::default(),
        }
    }

    /// Records a role change. A member reports each role twice: when the election is decided, and again when
    /// it has synchronized and begins to serve.
    pub(crate) fn record_role_change(&mut self, change: &RoleChange, now: Instant) {
        let took = |since: Option<Instant>| since.map(|since| (now - since).as_millis() as u64);
        let metrics = &self.metrics;
        self.role = change.role;
        if change.role == ServerRole::Leader {
            // The commits of the new epoch are counted from its start.
            self.committed = self.committed.max(Zxid::new(change.epoch, 0));
        }
        match change.role {
            ServerRole::Stopped => {
                (self.unavailable_since, self.looking_since, self.syncing_since) = (None, None, None)
            }
            ServerRole::Looking => {
                // Entering read-only mode is also reported as LOOKING, but it does not start a new election.
                if self.looking_since.is_none() {
                    metrics.looking_count.inc();
                    (self.looking_since, self.syncing_since) = (Some(now), None);
                    self.unavailable_since = self.unavailable_since.or(Some(now));
                }
            }
            // The election is decided, and synchronization begins.
            _ if !change.serving => {
                if let Some(ms) = took(self.looking_since.take()) {
                    metrics.election_time.record_ms(ms);
                    self.syncing_since = Some(now);
                }
            }
            // Synchronization is complete, and the member serves.
            role => {
                self.reminder = None;
                if let Some(ms) = took(self.syncing_since.take()) {
                    match role {
                        ServerRole::Follower => metrics.follower_sync_time.record_ms(ms),
                        ServerRole::Observer => metrics.observer_sync_time.record_ms(ms),
                        _ => {}
                    }
                }
                if let Some(ms) = took(self.unavailable_since.take()) {
                    metrics.unavailable_time.record_ms(ms);
                    if role == ServerRole::Leader {
                        metrics.leader_unavailable_time.record_ms(ms);
                    }
                }
            }
        }
    }

    /// Counts a packet received from the leader or from a learner.
    #[inline]
    pub(crate) fn record_packet(&self, kind: PacketKind) {
        match (self.role, kind) {
            (ServerRole::Follower, PacketKind::Proposal) => {
                self.metrics.learner_proposal_received_count.inc()
            }
            (ServerRole::Follower, PacketKind::Commit) | (ServerRole::Observer, PacketKind::Inform) => {
                self.metrics.learner_commit_received_count.inc();
            }
            (ServerRole::Leader, PacketKind::Revalidate) => self.metrics.revalidate_count.inc(),
            _ => {}
        }
    }

    /// Records that a transaction of `bytes` bytes is appended to the log. On the leader, it counts as a
    /// proposal.
    #[inline]
    pub(crate) fn record_append(&self, bytes: usize) {
        if self.role == ServerRole::Leader {
            self.metrics.proposal_count.inc();
            self.metrics.stats.proposals.record(bytes);
        }
    }

    /// Updates the gauges of a two-site ensemble. Called after each batch of the core loop.
    pub(crate) fn update_sites(&self, sites: &SiteStatus) {
        let own = &self.metrics.own;
        let lag = sites.lag.unwrap_or_default();
        // The gauge still has its previous value, so the warning is logged only when the state changes.
        if sites.unconfirmed && own.site_unconfirmed.get() == 0 {
            warn!(
                "this member is not voting because the other site does not answer and may have been \
                 promoted; restore the connection or, if you are sure that the other site was not \
                 promoted, run oxkeeper promote --force here"
            );
        }
        own.site_generation.set(sites.generation.number().into());
        own.site_unconfirmed.set(sites.unconfirmed.into());
        own.site_lag_seconds.set((lag.millis / 1000).into());
        own.site_lag_transactions.set(lag.transactions.into());
        own.site_standby_away.set(sites.standby_away as u64);
    }

    pub(crate) fn record_incomplete_history(&self) {
        self.metrics.own.history_incomplete.set(1);
    }

    pub(crate) fn update_repair_state(&mut self, relearns: bool) {
        if relearns == self.needs_repair {
            return;
        }
        self.needs_repair = relearns;
        self.metrics.own.relearning.set(u64::from(relearns));
        if !relearns {
            // A new member with an empty data directory also gets here, so the message mentions no damage.
            info!("this member has copied the data from the leader, and now votes");
        }
    }

    /// Returns whether the reason for an abstention should be logged now.
    pub(crate) fn take_reminder(&mut self, reason: &Abstention, now: Instant) -> bool {
        self.reminder.take_if(|(known, _)| known != reason);
        let (_, due) = self.reminder.get_or_insert_with(|| (reason.clone(), now + ABSTENTION_DELAY));
        let is_due = now >= *due;
        if is_due {
            *due = now + ABSTENTION_REMINDER;
        }
        is_due
    }

    /// Updates the gauges of a learner's lag, and logs each change of its level.
    pub(crate) fn update_lag(&mut self, lag: ApplyLag) {
        let before = std::mem::replace(&mut self.lag, lag);
        if lag == before {
            return;
        }
        let lag_ms = u64::try_from(lag.age.as_millis()).unwrap_or(u64::MAX);
        self.metrics.own.apply_lag_seconds.set(lag.age.as_secs());
        self.metrics.own.apply_backlog_bytes.set(lag.bytes as u64);
        self.metrics.own.lagging.set(lag.level as u64);
        match lag.level {
            level if level == before.level => {}
            LagLevel::InSync => info!("this member no longer lags behind a leader"),
            LagLevel::Lagging => warn!(
                lag_ms,
                "this member applies transactions more slowly than the leader commits them: check its CPU \
                 and the watches of its clients"
            ),
            LagLevel::Stale => warn!(
                lag_ms,
                bytes = lag.bytes,
                "this member lags too far behind its leader, and serves no clients until it has caught up: \
                 check its CPU and the watches of its clients"
            ),
        }
    }

    /// Updates the `disk_stalled` gauge. Logs a warning periodically during a stall, and one line when it
    /// ends.
    pub(crate) fn update_disk_stall(&mut self, is_stalled: bool) {
        if is_stalled {
            let now = clock::mono();
            let stall = self.stall.get_or_insert(Stall { noticed: now, next_warning: now });
            if now >= stall.next_warning {
                stall.next_warning = now + STALL_REMINDER;
                self.metrics.own.disk_stalled.set(1);
                warn!(
                    "disk: a write has not completed; until it does, this member cannot acknowledge \
                     transactions or become the leader: check the devices that hold dataDir and \
                     dataLogDir"
                );
            }
        } else if let Some(stall) = self.stall.take() {
            self.metrics.own.disk_stalled.set(0);
            info!(
                "disk: responding again, {} ms after the first warning",
                (clock::mono() - stall.noticed).as_millis()
            );
        }
    }

    /// Records whether the member is refusing to follow a leader that lacks committed transactions.
    pub(crate) fn set_leader_refused(&self, refuses: bool) {
        self.metrics.own.leader_refused.set(refuses.into());
    }

    /// Publishes whether the member is cut off, and logs each change.
    pub(crate) fn update_cut_off(&self, is_cut_off: bool) {
        let gauge = &self.metrics.own.cut_off;
        if gauge.get() == u64::from(is_cut_off) {
            return;
        }
        gauge.set(is_cut_off.into());
        if is_cut_off {
            warn!(
                "no contact with a leader and a quorum for peerSilenceMs; this member keeps its role unless the \
                 voters agree on an election, and accepts no new clients meanwhile; check the network between \
                 the members"
            );
        } else {
            info!("this member is no longer waiting for contact in its role");
        }
    }

    /// Records that all transactions up to `upto` are committed. Only the leader counts commits.
    #[inline]
    pub(crate) fn record_commits(&mut self, upto: Zxid) {
        // The counter of a zxid restarts in every epoch, so differences are meaningful only within one epoch.
        if self.role == ServerRole::Leader && upto.epoch() == self.committed.epoch() {
            let more = upto.counter().saturating_sub(self.committed.counter());
            if more > 0 {
                self.metrics.commit_count.add(u64::from(more));
            }
        }
        self.committed = self.committed.max(upto);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ServerId;

    fn change(role: ServerRole, serving: bool) -> RoleChange {
        let why = crate::member::RoleChangeReason::Elected;
        RoleChange { role, leader: Some(ServerId(1)), epoch: 1, serving, why }
    }

    #[test]
    fn a_lasting_abstention_is_reported_once_a_minute() {
        let at = |seconds: u64| Instant::from_millis(seconds * 1000);
        let mut figures = MemberMetrics::new(Arc::new(Metrics::default()), at(0));
        let due = [0, 2, 61, 62].map(|seconds| figures.take_reminder(&Abstention::Unreadable, at(seconds)));
        assert_eq!(due, [false, true, false, true]);
        let due = [63, 65].map(|seconds| figures.take_reminder(&Abstention::AwaitsLeader, at(seconds)));
        assert_eq!(due, [false, true], "a new reason does not wait for the reminder");
    }

    #[test]
    fn an_election_and_a_sync_are_timed_once() {
        let metrics = Arc::new(Metrics::default());
        let at = Instant::from_millis;
        let mut figures = MemberMetrics::new(metrics.clone(), at(0));
        figures.record_role_change(&change(ServerRole::Looking, true), at(100));
        figures.record_role_change(&change(ServerRole::Follower, false), at(300));
        figures.record_role_change(&change(ServerRole::Follower, true), at(350));
        figures.record_packet(PacketKind::Proposal);
        figures.record_packet(PacketKind::Commit);
        figures.record_packet(PacketKind::Inform);
        figures.record_append(10);
        assert_eq!(metrics.looking_count.get(), 1);
        assert_eq!(metrics.learner_proposal_received_count.get(), 1);
        assert_eq!(metrics.learner_commit_received_count.get(), 1);
        assert_eq!(metrics.proposal_count.get(), 0, "a follower makes no proposals");
        figures.record_role_change(&change(ServerRole::Looking, false), at(400));
        assert_eq!(metrics.looking_count.get(), 2);
    }

    #[test]
    fn a_stalled_disk_is_shown_while_it_lasts() {
        let metrics = Arc::new(Metrics::default());
        let mut figures = MemberMetrics::new(metrics.clone(), Instant::default());
        for is_stalled in [false, true, true, false, true] {
            figures.update_disk_stall(is_stalled);
            assert_eq!(metrics.own.disk_stalled.get(), u64::from(is_stalled));
        }
    }

    #[test]
    fn a_leader_counts_its_proposals_and_commits() {
        let metrics = Arc::new(Metrics::default());
        let mut figures = MemberMetrics::new(metrics.clone(), Instant::from_millis(0));
        figures.record_role_change(&change(ServerRole::Leader, false), Instant::from_millis(5));
        figures.record_role_change(&change(ServerRole::Leader, true), Instant::from_millis(6));
        figures.record_append(40);
        figures.record_commits(Zxid::new(2, 0));
        figures.record_commits(Zxid::new(2, 3));
        figures.record_commits(Zxid::new(2, 3));
        assert_eq!((metrics.proposal_count.get(), metrics.commit_count.get()), (1, 3));
        assert_eq!(metrics.stats.proposals.read().last, 40);
    }

    #[test]
    fn the_first_commits_of_an_epoch_are_counted() {
        let metrics = Arc::new(Metrics::default());
        let mut figures = MemberMetrics::new(metrics.clone(), Instant::default());
        let leading = RoleChange { epoch: 2, ..change(ServerRole::Leader, true) };
        figures.record_role_change(&leading, Instant::default());
        figures.record_commits(Zxid::new(1, 50));
        figures.record_commits(Zxid::new(2, 3));
        assert_eq!(metrics.commit_count.get(), 3);
    }
}
