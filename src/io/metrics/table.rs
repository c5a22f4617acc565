//! The table of ZooKeeper's counters and summaries, from which the [`Metrics`] struct is generated.
//!
//! Each metric's name, kind and description are defined only here. The rows are in the order in which a
//! standalone ZooKeeper 3.9.5 prints them in `mntr`. That order is an accident of Java's hashing, but keeping
//! it makes the two outputs easy to compare. The counters that 3.10 adds follow the others.
//!
//! # Invariants
//!
//! * All names are ZooKeeper's, and each appears in exactly one table: this one, the one in
//!   [`super::gauges`], or the list of missing metrics in the `absent` module.
//! * The [`Pool`] that stores the values has exactly as many 64-bit cells and histograms as the metrics in
//!   the table need.

use std::sync::Arc;

use parking_lot::Mutex;

use super::activity::ActivityTable;
use super::decisions::DecisionCounts;
use super::kinds::{Counter, Detail, Kind, SUMMARY_CELLS, Summary};
use super::logins::LoginCounts;
use super::oxkeeper::OxkeeperMetrics;
use super::samples::History;
use super::sets::{CounterSet, SummarySet};
use super::slots::Pool;
use super::slow::SlowOperations;
use super::stages::Stages;
use super::stats::ServerStats;
use super::steps::Steps;
use super::tls::TlsCounts;
use super::top::RecentTraffic;
use super::turned_away::TurnedAway;
use crate::types::backup::LastBackup;

/// The name, type and description of one of ZooKeeper's metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Row {
    /// The metric's name in ZooKeeper.
    pub name: &'static str,
    pub kind: Kind,
    /// A description of the metric, including its unit. It appears in `docs/reference/metrics.md`.
    pub meaning: &'static str,
}

/// The ZooKeeper metrics provider whose behavior is emulated (`metricsProvider.className`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Provider {
    /// `DefaultMetricsProvider`: `mntr` prints means and percentiles, and `srst` resets the metrics.
    #[default]
    Default,
    /// `PrometheusMetricsProvider`: every summary has quantiles, and `srst` does not reset the metrics.
    Prometheus,
    /// `NullMetricsProvider`: the metrics are still recorded, but they are never printed or reset.
    Null,
}

/// Counts its arguments at compile time.
macro_rules! count {
    ($($name:ident)*) => { 0usize $(+ { let _ = stringify!($name); 1 })* };
}

macro_rules! metrics {
    (
        counters { $($counter:ident: $counter_is:literal,)* }
        counter_sets { $($counters:ident: $counters_are:literal,)* }
        basic { $($basic:ident: $basic_is:literal,)* }
        advanced { $($advanced:ident: $advanced_is:literal,)* }
        basic_sets { $($basics:ident: $basics_are:literal,)* }
        advanced_sets { $($advanceds:ident: $advanceds_are:literal,)* }
    ) => {
        /// All metrics that the server records. ZooKeeper's counters and summaries each have a field with the
        /// name of the metric.
        pub struct Metrics {
            $(#[doc = $counter_is] pub $counter: Counter,)*
            $(#[doc = $counters_are] pub $counters: CounterSet,)*
            $(#[doc = $basic_is] pub $basic: Summary,)*
            $(#[doc = $advanced_is] pub $advanced: Summary,)*
            $(#[doc = $basics_are] pub $basics: SummarySet,)*
            $(#[doc = $advanceds_are] pub $advanceds: SummarySet,)*
            /// The statistics that `srvr` prints.
            pub stats: ServerStats,
            /// Answered requests by operation and outcome.
            pub decisions: DecisionCounts,
            /// Successful and refused authentications.
            pub logins: LoginCounts,
            /// Refused TLS handshakes and certificate reloads.
            pub tls: TlsCounts,
            /// Counters and gauges without labels that only Oxkeeper has.
            pub own: OxkeeperMetrics,
            /// The clients that were turned away.
            pub(crate) turned_away: TurnedAway,
            pub(crate) activity: ActivityTable,
            /// The result of the scheduled backups.
            pub(crate) last_backup: Mutex<LastBackup>,
            /// The time that requests spend in each processing stage.
            pub stages: Stages,
            /// The longest step of each kind on latency-critical threads.
            pub steps: Steps,
            /// Requests that exceeded `slow.operations.thresholdMs`.
            pub slow: SlowOperations,
            /// The recent traffic of the busiest clients and subtrees.
            pub traffic: RecentTraffic,
            /// Samples of the last hour, for the console's charts.
            pub history: History,
            provider: Provider,
            pool: Arc<Pool>,
        }

        /// The name, kind and description of every counter and summary.
#[cfg(test)]
        pub(crate) const RECORDED: &[Row] = &[
            $(Row { name: stringify!($counter), kind: Kind::Counter, meaning: $counter_is },)*
            $(Row { name: stringify!($counters), kind: Kind::CounterSet, meaning: $counters_are },)*
            $(Row { name: stringify!($basic), kind: Kind::Summary(Detail::Basic), meaning: $basic_is },)*
            $(Row { name: stringify!($advanced), kind: Kind::Summary(Detail::Advanced), meaning: $advanced_is },)*
            $(Row { name: stringify!($basics), kind: Kind::SummarySet(Detail::Basic), meaning: $basics_are },)*
            $(Row { name: stringify!($advanceds), kind: Kind::SummarySet(Detail::Advanced), meaning: $advanceds_are },)*
        ];

        const COUNTERS: usize = count!($($counter)*);
        const BASICS: usize = count!($($basic)*);
        const ADVANCEDS: usize = count!($($advanced)*);

        impl Metrics {
            fn in_pool(pool: Arc<Pool>, provider: Provider) -> Self {
                // The Prometheus provider exports a median even for basic summaries, so they need a histogram
                // too.
                let quantiles = provider == Provider::Prometheus;
                Self {
                    $($counter: Counter::in_pool(&pool),)*
                    $($counters: CounterSet::default(),)*
                    $($basic: Summary::in_pool(&pool, Detail::Basic, quantiles),)*
                    $($advanced: Summary::in_pool(&pool, Detail::Advanced, true),)*
                    $($basics: SummarySet::new(Detail::Basic, quantiles),)*
                    $($advanceds: SummarySet::new(Detail::Advanced, true),)*
                    stats: ServerStats::default(),
                    decisions: DecisionCounts::default(),
                    logins: LoginCounts::default(),
                    tls: TlsCounts::default(),
                    own: OxkeeperMetrics::default(),
                    turned_away: TurnedAway::default(),
                    activity: ActivityTable::default(),
                    last_backup: Mutex::default(),
                    stages: Stages::default(),
                    steps: Steps::default(),
                    slow: SlowOperations::default(),
                    traffic: RecentTraffic::default(),
                    history: History::default(),
                    provider,
                    pool,
                }
            }

            /// Returns all counters with their names, in the order of the table.
            pub fn counters(&self) -> Vec<(&'static str, &Counter)> {
                vec![$((stringify!($counter), &self.$counter),)*]
            }

            /// Returns all keyed counters with their names.
            pub(crate) fn counter_sets(&self) -> Vec<(&'static str, &CounterSet)> {
                vec![$((stringify!($counters), &self.$counters),)*]
            }

            /// Returns all summaries with their names, starting with the basic ones.
            pub(crate) fn summaries(&self) -> Vec<(&'static str, &Summary)> {
                vec![
                    $((stringify!($basic), &self.$basic),)*
                    $((stringify!($advanced), &self.$advanced),)*
                ]
            }

            /// Returns all keyed summaries with their names, starting with the basic ones.
            pub(crate) fn summary_sets(&self) -> Vec<(&'static str, &SummarySet)> {
                vec![
                    $((stringify!($basics), &self.$basics),)*
                    $((stringify!($advanceds), &self.$advanceds),)*
                ]
            }
        }
    };
}

metrics! {
    counters {
        watch_bytes: "Total size of the watch notifications sent to clients, in bytes.",
        stale_requests_dropped: "Number of requests that the request throttle dropped because their connection had closed \
             or they had waited longer than the session timeout.",
        throttled_ops: "Number of requests that were answered with THROTTLEDOP because they waited longer than \
             `throttled_op_wait_time`.",
        insecure_admin_count: "Number of plaintext connections to an admin port that accepts both HTTP and HTTPS.",
        connection_rejected: "Number of client connections that were refused by `maxClientCnxns`, `maxCnxns` or the \
             connection throttle.",
        sessionless_connections_expired: "Number of client connections that were closed because they were idle, whether or not they \
             had a session.",
        dead_watchers_queued: "Number of dead watchers that were queued for cleanup.",
        stale_requests: "Number of requests that the request throttle admitted although their connection had closed \
             or they had waited longer than the session timeout.",
        connection_drop_count: "Number of client connections that were closed by the client or ended with a socket error.",
        response_packet_cache_hits: "Number of getData replies that were served from the response cache.",
        bytes_received_count: "Total size of the requests received from clients, in bytes, including their length prefixes.",
        add_dead_watcher_stall_time: "Time spent waiting to queue dead watchers, in milliseconds.",
        request_throttle_wait_count: "Number of requests that had to wait in the request throttle.",
        requests_not_forwarded_to_commit_processor: "Number of requests from learners that the leader did not pass to its commit processor.",
        response_packet_cache_misses: "Number of getData replies that were not found in the response cache.",
        prep_processor_request_queued: "Number of requests that this server turned into transactions, as leader or standalone server.",
        stale_replies: "Number of replies that took longer than the session timeout. They are counted only if \
             `request_stale_latency_check` is enabled.",
        response_bytes: "Total size of the replies sent to clients, in bytes.",
        ensemble_auth_fail: "Number of clients whose `ensemble` auth packet did not match `ensembleAuthName`.",
        diff_count: "Number of times that this server synchronized a learner by sending only the missing \
             transactions (DIFF).",
        connection_revalidate_count: "Number of attempts by clients to resume an existing session, including refused attempts.",
        quit_leading_due_to_disloyal_voter: "Number of times that this server gave up leading before it had a quorum, because a member \
             that had voted for it started a new election.",
        unrecoverable_error_count: "Number of fatal errors after which the server stopped serving.",
        unsuccessful_handshake: "Number of failed TLS handshakes with clients.",
        commit_count: "Number of transactions that this server committed as leader.",
        outstanding_changes_queued: "Number of znode changes that were recorded as pending when their transactions were \
             created, on a leader or standalone server.",
        request_commit_queued: "Number of committed transactions that this member of an ensemble has applied.",
        ensemble_auth_skip: "Number of `ensemble` auth packets that were accepted without a check because \
             `ensembleAuthName` is not set.",
        skip_learner_request_to_next_processor_count: "Number of requests from learners that the leader did not add to its commit queue.",
        proposal_count: "Number of transactions that this server proposed as leader.",
        large_requests_rejected: "Number of large requests that were refused because too many bytes of large requests were \
             already in flight.",
        outstanding_changes_removed: "Number of pending znode changes that were removed because their transactions had been applied.",
        restore_error_count: "Number of `restore` admin commands that failed.",
        cnxn_closed_without_zk_server_running: "Number of TLS connections that were closed before the handshake because the server was not \
             serving.",
        looking_count: "Number of times that this member started a leader election (entered the LOOKING state).",
        snapshot_rate_limited_count: "Number of `snapshot` admin commands that were refused by the rate limit.",
        learner_proposal_received_count: "Number of proposals that this server received as a follower.",
        digest_mismatches_count: "Number of times that the digest of the tree differed from the digest in a transaction.",
        dead_watchers_cleared: "Number of dead watchers that were cleaned up.",
        ensemble_auth_success: "Number of clients whose `ensemble` auth packet matched `ensembleAuthName`.",
        learner_commit_received_count: "Number of commits that this server received as a follower or observer.",
        snapshot_error_count: "Number of snapshots that failed, whether periodic or requested with the `snapshot` admin \
             command.",
        connection_request_count: "Number of connect requests that the connection throttle admitted.",
        response_packet_get_children_cache_misses: "Number of getChildren2 replies that were not found in the response cache.",
        snap_count: "Number of times that this server synchronized a learner by sending a full snapshot (SNAP).",
        stale_sessions_expired: "Number of sessions that this server expired because their timeout had passed.",
        restore_rate_limited_count: "Number of `restore` admin commands that were refused by the rate limit.",
        response_packet_get_children_cache_hits: "Number of getChildren2 replies that were served from the response cache.",
        sync_processor_request_queued: "Number of transactions that this server queued for its log, as leader or standalone server.",
        tls_handshake_exceeded: "Number of TLS handshakes that were refused because too many were already in progress.",
        revalidate_count: "Number of session revalidation requests from learners that this server handled as leader.",
        ttl_node_created_count: "Number of TTL znodes that were created while this server was serving.",
        ttl_node_deleted_count: "Number of TTL znodes that expired or were deleted while this server was serving.",
        op_count_total: "The sum of the other `op_count_*` counters.",
        op_count_add_watch: "Number of addWatch requests that this server answered.",
        op_count_check: "Number of check requests that this server answered.",
        op_count_check_watches: "Number of checkWatches requests that this server answered.",
        op_count_close_session: "Number of closeSession requests that this server answered.",
        op_count_create: "Number of create requests that this server answered.",
        op_count_create_session: "Number of sessions that clients opened on this server.",
        op_count_delete: "Number of delete requests that this server answered.",
        op_count_exists: "Number of exists requests that this server answered.",
        op_count_get_acl: "Number of getACL requests that this server answered.",
        op_count_get_all_children_number: "Number of getAllChildrenNumber requests that this server answered.",
        op_count_get_children: "Number of getChildren requests that this server answered.",
        op_count_get_data: "Number of getData requests that this server answered.",
        op_count_get_ephemerals: "Number of getEphemerals requests that this server answered.",
        op_count_multi: "Number of multi requests that this server answered.",
        op_count_multi_read: "Number of multiRead requests that this server answered.",
        op_count_ping: "Number of ping requests that this server answered.",
        op_count_reconfig: "Number of reconfig requests that this server answered.",
        op_count_remove_watches: "Number of removeWatches requests that this server answered.",
        op_count_set_acl: "Number of setACL requests that this server answered.",
        op_count_set_data: "Number of setData requests that this server answered.",
        op_count_set_watches: "Number of setWatches requests that this server answered.",
        op_count_sync: "Number of sync requests that this server answered.",
        op_count_who_am_i: "Number of whoAmI requests that this server answered.",
    }
    counter_sets {
        quota_exceeded_error_per_namespace: "Number of writes that were refused because they would exceed a hard quota, by top-level znode.",
    }
    basic {
        socket_closing_time: "Time to close the socket of a learner, in milliseconds.",
        proposal_process_time: "Time to pass a new transaction to the log and to the learners' send queues, in \
             milliseconds. The time of a batch is divided among its transactions.",
        leader_unavailable_time: "Time from the start of an election until this server was serving as leader, in milliseconds.",
        node_created_watch_count: "Number of watchers notified by each NodeCreated event.",
        session_queues_drained: "Number of writes that were taken from the queues of this server's sessions in each apply round.",
        write_commit_proc_req_queued: "Number of transactions that were waiting to be applied at the start of each apply round, \
             whether committed or not.",
        connection_token_deficit: "Number of tokens needed to refill the connection throttle's bucket, sampled for each \
             admitted connect request.",
        read_commit_proc_req_queued: "Number of reads and syncs that were waiting at the start of each apply round.",
        node_deleted_watch_count: "Number of watchers notified by each NodeDeleted event.",
        startup_txns_load_time: "Time to replay the transaction log at startup, in milliseconds.",
        sync_processor_queue_size: "Number of transactions that waited in the disk thread's queue, recorded \
             for each batch written to the log. It is 0 for a batch that the core loop wrote itself.",
        follower_sync_time: "Time from the end of an election until this follower had synchronized with the leader and \
             was serving, in milliseconds.",
        prep_processor_queue_size: "Number of messages in each batch that the core loop processed, on a leader or standalone \
             server.",
        fsynctime: "Time to write and sync one batch of the transaction log, in milliseconds.",
        inflight_snap_count: "Number of snapshot (SNAP) synchronizations of learners in progress, sampled whenever one \
             starts or ends.",
        reads_issued_from_session_queue: "Number of waiting reads that were answered in each apply round.",
        restore_time: "Time to restore the database with the `restore` admin command, in milliseconds.",
        learner_request_processor_queue_size: "Number of messages in each batch that the core loop processed, on a learner.",
        snapshottime: "Time to write one snapshot, in milliseconds.",
        unavailable_time: "Time from the start of an election until this member was serving again in any role, in \
             milliseconds.",
        startup_txns_loaded: "Number of transactions that were replayed from the log at startup.",
        reads_after_write_in_session_queue: "Number of reads that were waiting for a write of the same session and were answered right \
             after it, on a learner.",
        requests_in_session_queue: "Number of requests in a session's queue, sampled on a learner whenever it applies a \
             write of that session.",
        write_commit_proc_issued: "Number of transactions that were applied in each apply round.",
        prep_process_time: "Time to validate a request and turn it into a transaction, in milliseconds. The time of a \
             batch is divided among its transactions.",
        pending_session_queue_size: "Number of sessions with queued requests, sampled on a learner whenever it applies a \
             write from one of its own clients.",
        time_waiting_empty_pool_in_commit_processor_read_ms: "Time spent waiting for the commit processor's worker pool to drain, in milliseconds.",
        commit_process_time: "Duration of each apply round, in milliseconds.",
        dbinittime: "Time to load the database at startup, in milliseconds.",
        inflight_diff_count: "Number of DIFF synchronizations of learners in progress, sampled whenever one starts or ends.",
        netty_queued_buffer_capacity: "Capacity of Netty's queued buffer, in bytes.",
        election_time: "Duration of each leader election on this member, in milliseconds.",
        commit_commit_proc_req_queued: "Number of committed transactions that each apply round processed. It equals \
             `write_commit_proc_issued`.",
        sync_processor_batch_size: "Number of transactions in each batch that was written to the log.",
        node_children_watch_count: "Number of watchers notified by each NodeChildrenChanged event.",
        write_batch_time_in_commit_processor: "Duration of each apply round, in milliseconds. It equals `commit_process_time`.",
        read_commit_proc_issued: "Number of reads that the commit processor issued in each round.",
        concurrent_request_processing_in_commit_processor: "Number of requests in flight in the commit processor when a write arrives.",
        observer_sync_time: "Time from the end of an election until this observer had synchronized and was serving, in \
             milliseconds.",
        node_changed_watch_count: "Number of watchers notified by each NodeDataChanged event.",
        sync_process_time: "Time to write and sync one transaction, in milliseconds. The time of a batch is divided \
             among its transactions.",
        startup_snap_load_time: "Time to load the snapshot at startup, in milliseconds.",
    }
    advanced {
        prep_processor_queue_time_ms: "Time from receiving a write from a client until the core loop admitted it, in \
             milliseconds. Followers do not record it.",
        jvm_pause_time_ms: "Delay between the scheduled and the actual wake-up of the idle core loop, in \
             milliseconds. A high value means that the process or the machine was paused.",
        close_session_prep_time: "Time to build the transaction that closes a session, in milliseconds.",
        read_commitproc_time_ms: "Latency of reads that had to wait for an earlier write of the same session, in milliseconds.",
        updatelatency: "Time from receiving a write request to replying, in milliseconds.",
        local_write_committed_time_ms: "Time from commit to apply for writes from this server's own clients, in milliseconds.",
        request_throttle_queue_time_ms: "Time from receiving a request until it passed the request throttle, in milliseconds.",
        readlatency: "Time from receiving a read request to replying, in milliseconds.",
        quorum_ack_latency: "Time from the creation of a transaction until the leader applied it after a quorum had \
             acknowledged it, in milliseconds.",
        om_commit_process_time_ms: "Time that a follower acting as observer master needed to handle a commit and forward it to \
             its observers, in milliseconds.",
        read_final_proc_time_ms: "Time to execute a read on a member of an ensemble, in milliseconds. One in 64 reads is \
             measured and counted 64 times.",
        commit_propagation_latency: "Time from the creation of a transaction until this follower applied its commit, in \
             milliseconds.",
        dead_watchers_cleaner_latency: "Duration of each cleanup of dead watchers, in milliseconds.",
        write_final_proc_time_ms: "Time to apply one committed transaction, in milliseconds. The time of an apply round is \
             divided among its transactions.",
        proposal_ack_creation_latency: "Time from the creation of a transaction until this member had synced it to its log and \
             acknowledged it, in milliseconds.",
        proposal_latency: "Time from the creation of a transaction until this follower received the proposal, in \
             milliseconds.",
        om_proposal_process_time_ms: "Time that a follower acting as observer master needed to handle a proposal, in milliseconds.",
        sync_processor_queue_and_flush_time_ms: "Time from queuing a transaction for the log until it was synced, in milliseconds.",
        propagation_latency: "Time from the creation of a transaction until this server applied it, in milliseconds.",
        server_write_committed_time_ms: "Time from commit to apply for writes that did not come from this server's own clients, in \
             milliseconds.",
        sync_processor_queue_time_ms: "Time that a transaction waited before it was written to the log, in milliseconds.",
        sync_processor_queue_flush_time_ms: "Time to write and sync one batch of the transaction log, in milliseconds. It equals \
             `fsynctime`.",
        write_commitproc_time_ms: "Time until a write from one of this server's clients was applied, in \
             milliseconds. A leader measures from when it admitted the write, and a learner from when it \
             received the write.",
    }
    basic_sets {
        write_per_namespace: "Size of the path and data of each write, in bytes, by top-level znode.",
        read_per_namespace: "Size of the path, data and stat of each getData or exists request, in bytes, by top-level \
             znode.",
        learner_handler_qp_size: "Number of packets that remained in a learner's send queue after each send, by server ID.",
    }
    advanced_sets {
        learner_handler_qp_time_ms: "Time that a packet waited in a learner's send queue, in milliseconds, by server ID. Only a \
             sample of the packets is measured.",
        ack_latency: "Time from the creation of a transaction until the leader received a member's \
             acknowledgement, in milliseconds, by server ID. Only a sample is recorded \
             (`leader.ackLoggingFrequency`).",
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new(Provider::Default)
    }
}

impl Metrics {
    /// Creates empty metrics that behave like those of `provider`.
    pub(crate) fn new(provider: Provider) -> Self {
        let histograms = match provider {
            Provider::Default | Provider::Null => ADVANCEDS,
            Provider::Prometheus => BASICS + ADVANCEDS,
        };
        let cells = COUNTERS + (BASICS + ADVANCEDS) * SUMMARY_CELLS;
        let metrics = Self::in_pool(Arc::new(Pool::new(cells, histograms)), provider);
        debug_assert!(metrics.pool.is_fully_reserved());
        metrics
    }

    /// Returns the provider whose behavior is emulated.
    pub(crate) fn provider(&self) -> Provider {
        self.provider
    }

    /// Records the latency of an answered request, like ZooKeeper's `ServerStats.updateLatency`. `write` is
    /// true if the request produced a transaction.
    #[inline]
    pub(crate) fn request_served(&self, latency_ns: u64, write: bool) {
        let millis = latency_ns / 1_000_000;
        self.stats.request_latency.record_ms(millis);
        let by_kind = if write { &self.updatelatency } else { &self.readlatency };
        by_kind.record_ms(millis);
    }

    /// Handles `srst`: resets the statistics of `srvr` and, with the default provider, ZooKeeper's counters
    /// and summaries.
    pub(crate) fn reset(&self) {
        self.stats.reset();
        if self.provider == Provider::Default {
            self.pool.reset();
            self.counter_sets().iter().for_each(|(_, set)| set.reset());
            self.summary_sets().iter().for_each(|(_, set)| set.reset());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_provider_reserves_its_whole_pool() {
        for provider in [Provider::Default, Provider::Prometheus, Provider::Null] {
            assert!(Metrics::new(provider).pool.is_fully_reserved());
        }
    }

    #[test]
    fn no_two_metrics_share_a_cell() {
        let metrics = Metrics::default();
        for (i, (_, counter)) in metrics.counters().iter().enumerate() {
            counter.add(1000 + i as u64);
        }
        for (i, (_, summary)) in metrics.summaries().iter().enumerate() {
            summary.record(5000 + i as i64);
        }
        for (i, (name, counter)) in metrics.counters().iter().enumerate() {
            assert_eq!(counter.get(), 1000 + i as u64, "{name}");
        }
        for (i, (name, summary)) in metrics.summaries().iter().enumerate() {
            let (reading, value) = (summary.read(), 5000 + i as i64);
            assert_eq!(reading.count, 1, "{name}");
            assert_eq!((reading.sum, reading.min, reading.max), (value, value, value), "{name}");
        }
    }

    #[test]
    fn srst_resets_metrics_only_where_the_provider_does() {
        for (provider, kept) in [(Provider::Default, 0), (Provider::Prometheus, 3)] {
            let metrics = Metrics::new(provider);
            metrics.snap_count.add(3);
            metrics.read_per_namespace.record("a", 7);
            metrics.stats.packets_received.add(9);
            metrics.request_served(5_000_000, false);
            metrics.reset();
            assert_eq!(metrics.snap_count.get(), kept);
            let per_key = metrics.read_per_namespace.all()[0].1.read();
            assert_eq!(per_key.count, u64::from(kept > 0));
            assert_eq!(metrics.stats.packets_received.get(), 0);
            assert_eq!(metrics.stats.request_latency.read().count, 0);
        }
    }

    #[test]
    fn a_request_counts_as_a_read_or_as_an_update() {
        let metrics = Metrics::default();
        metrics.request_served(2_500_000, false);
        metrics.request_served(7_000_000, true);
        assert_eq!(metrics.readlatency.read().max, 2);
        assert_eq!(metrics.updatelatency.read().min, 7);
        assert_eq!(metrics.stats.request_latency.read().count, 2);
    }
}
