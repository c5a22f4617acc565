//! ZooKeeper's gauges: values that are read from the server's state when the metrics are requested.
//!
//! One table defines the fields of [`Gauges`] together with their descriptions. The server fills in a new
//! `Gauges` for each request. A gauge that does not apply to the server's current role is `None` and is not
//! printed.

use super::kinds::Kind;
use super::stats::ServerStats;
use super::table::Row;
use crate::types::process::ProcessStats;

/// A metric value. The variant determines the format in `mntr`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Value {
    /// An integer, printed without a decimal point.
    Int(i64),
    /// A floating-point number, printed like a Java `double`.
    Double(f64),
}

impl Value {
    /// Converts the value to an `f64`.
    pub(crate) fn as_f64(self) -> f64 {
        match self {
            Self::Int(value) => value as f64,
            Self::Double(value) => value,
        }
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}

impl From<f64> for Value {
    fn from(value: f64) -> Self {
        Self::Double(value)
    }
}

/// The values of a gauge for each top-level znode, as pairs of name and value.
pub(crate) type GaugeSet = Vec<(String, i64)>;

macro_rules! gauges {
    (
        always { $($name:ident: $type:ty = $is:literal,)* }
        by_role { $($role:ident: $role_is:literal,)* }
        sets { $($set:ident: $set_is:literal,)* }
        process { $($process:ident: $process_is:literal,)* }
    ) => {
        /// The values of all gauges at one moment. The fields have the same names as ZooKeeper's metrics.
        #[derive(Debug, Clone, Default, PartialEq)]
        pub(crate) struct Gauges {
            $(#[doc = $is] pub $name: $type,)*
            $(#[doc = $role_is] pub $role: Option<i64>,)*
            $(#[doc = $set_is] pub $set: GaugeSet,)*
            /// The `process_*` metrics, or `None` if `metricsProvider.exportJvmInfo` is off.
            pub process: Option<ProcessGauges>,
        }

        /// The `process_*` metrics, which only the Prometheus provider exports.
        #[derive(Debug, Clone, Copy, Default, PartialEq)]
        pub(crate) struct ProcessGauges {
            /// Total CPU time used by the process, in seconds.
            pub process_cpu_seconds_total: f64,
            $(#[doc = $process_is] pub $process: f64,)*
        }

        /// The name, kind and description of every gauge.
        pub(crate) const GAUGES: &[Row] = &[
            $(Row { name: stringify!($name), kind: Kind::Gauge, meaning: $is },)*
            $(Row { name: stringify!($role), kind: Kind::Gauge, meaning: $role_is },)*
            $(Row { name: stringify!($set), kind: Kind::GaugeSet, meaning: $set_is },)*
            Row {
                name: "process_cpu_seconds_total",
                kind: Kind::Counter,
                meaning: "Total CPU time used by the process, in seconds.",
            },
            $(Row { name: stringify!($process), kind: Kind::Gauge, meaning: $process_is },)*
        ];

        impl Gauges {
            /// Returns the gauges that apply to the current role, in the order of the table.
            pub(crate) fn values(&self) -> Vec<(&'static str, Value)> {
                let always = vec![$((stringify!($name), Some(Value::from(self.$name))),)*];
                let by_role = vec![$((stringify!($role), self.$role.map(Value::from)),)*];
                let all = always.into_iter().chain(by_role);
                all.filter_map(|(name, value)| Some((name, value?))).collect()
            }

            /// Returns the gauges that have one value per key.
            pub(crate) fn sets(&self) -> Vec<(&'static str, &GaugeSet)> {
                vec![$((stringify!($set), &self.$set),)*]
            }
        }

        impl ProcessGauges {
            /// Returns all values except the CPU time, which is exported as a counter.
            pub(crate) fn values(&self) -> Vec<(&'static str, f64)> {
                vec![$((stringify!($process), self.$process),)*]
            }
        }
    };
}

gauges! {
    always {
        ephemerals_count: i64 = "Number of ephemeral znodes.",
        num_alive_connections: i64 = "Number of open client connections.",
        avg_latency: f64 = "Mean request latency, in milliseconds.",
        outstanding_requests: i64 = "Number of client requests that have been received but not yet answered.",
        znode_count: i64 = "Number of znodes. As in ZooKeeper, the root is counted twice.",
        global_sessions: i64 = "Number of global sessions in the ensemble.",
        non_mtls_remote_conn_count: i64 = "Total number of plaintext connections from remote addresses, counted only if client TLS is \
             configured.",
        last_client_response_size: i64 = "Size of the most recent reply to a client, in bytes, or -1 if there has been none.",
        packets_sent: i64 = "Number of packets sent to clients.",
        packets_received: i64 = "Number of packets received from clients.",
        max_client_response_size: i64 = "Size of the largest reply to a client, in bytes, or -1 if there has been none.",
        connection_drop_probability: f64 = "Probability, from 0 to 1, that the connection throttle rejects a new connection.",
        watch_count: i64 = "Number of data watches and child watches on this server.",
        auth_failed_count: i64 = "Number of failed TLS handshakes with clients. It counts the same events as \
             `unsuccessful_handshake`.",
        min_latency: i64 = "Minimum request latency, in milliseconds.",
        max_file_descriptor_count: i64 = "Maximum number of file descriptors that the process may open, or -1 if it is unknown.",
        approximate_data_size: i64 = "Total size of the paths and data of all znodes, in bytes.",
        open_file_descriptor_count: i64 = "Number of open file descriptors, or -1 if it is unknown.",
        local_sessions: i64 = "Number of local sessions on this server.",
        uptime: i64 = "Time since the server started, in milliseconds.",
        max_latency: i64 = "Maximum request latency, in milliseconds.",
        outstanding_tls_handshake: i64 = "Number of TLS handshakes in progress.",
        min_client_response_size: i64 = "Size of the smallest reply to a client, in bytes, or -1 if there has been none.",
        non_mtls_local_conn_count: i64 = "Total number of plaintext connections from loopback addresses, counted only if client TLS \
             is configured.",
    }
    by_role {
        quorum_size: "Number of voting members in the ensemble.",
        synced_observers: "Number of observers that are connected to this server and in sync with it.",
        learners: "Number of followers and observers that are connected to this leader.",
        synced_followers: "Number of followers that are in sync with this leader.",
        synced_non_voting_followers: "Number of non-voting followers that are in sync with this leader.",
        pending_syncs: "Number of sync requests from learners that are waiting for a commit.",
        leader_uptime: "Time since this server became the leader, in milliseconds.",
        last_proposal_size: "Size of the most recent proposal, in bytes, or -1 if there has been none.",
        max_proposal_size: "Size of the largest proposal, in bytes, or -1 if there has been none.",
        min_proposal_size: "Size of the smallest proposal, in bytes, or -1 if there has been none.",
    }
    sets {
        quota_count_limit_per_namespace: "Quota limit on the number of znodes, by top-level znode.",
        quota_bytes_limit_per_namespace: "Quota limit on the data size, in bytes, by top-level znode.",
        quota_count_usage_per_namespace: "Number of znodes that count toward a quota, by top-level znode.",
        quota_bytes_usage_per_namespace: "Size of the data that counts toward a quota, in bytes, by top-level znode.",
    }
    process {
        process_start_time_seconds: "Start time of the process, in seconds since the Unix epoch.",
        process_open_fds: "Number of open file descriptors.",
        process_max_fds: "Maximum number of file descriptors that the process may open.",
        process_virtual_memory_bytes: "Virtual memory size of the process, in bytes.",
        process_resident_memory_bytes: "Resident memory size of the process, in bytes.",
    }
}

impl Gauges {
    /// Creates the gauges that can be derived from `stats`. The caller must fill in the others, which start
    /// at zero.
    pub(crate) fn from_stats(stats: &ServerStats) -> Self {
        let latency = stats.request_latency.read();
        let replies = stats.client_responses.read();
        let count = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
        Self {
            avg_latency: latency.average(),
            min_latency: latency.min,
            max_latency: latency.max,
            packets_received: count(stats.packets_received.get()),
            packets_sent: count(stats.packets_sent.get()),
            last_client_response_size: replies.last,
            max_client_response_size: replies.max,
            min_client_response_size: replies.min,
            auth_failed_count: stats.auth_failed.get(),
            non_mtls_remote_conn_count: stats.non_mtls_remote_connections.get(),
            non_mtls_local_conn_count: stats.non_mtls_local_connections.get(),
            ..Self::default()
        }
    }
}

impl From<&ProcessStats> for ProcessGauges {
    /// Unknown values become -1, which is what ZooKeeper reports for an unknown file descriptor count. An
    /// unknown CPU time becomes 0.
    fn from(figures: &ProcessStats) -> Self {
        let number = |n: Option<u64>| n.map_or(-1.0, |n| n as f64);
        Self {
            process_cpu_seconds_total: figures.cpu_seconds.unwrap_or(0.0),
            process_start_time_seconds: figures.start_time_seconds.unwrap_or(-1.0),
            process_open_fds: number(figures.open_fds),
            process_max_fds: number(figures.max_fds),
            process_virtual_memory_bytes: number(figures.virtual_bytes),
            process_resident_memory_bytes: number(figures.resident_bytes),
        }
    }
}

impl Gauges {
    /// Sets the file descriptor gauges. Also sets the `process_*` metrics if `exported`
    /// (`metricsProvider.exportJvmInfo`) is true.
    pub(crate) fn set_process(&mut self, figures: &ProcessStats, exported: bool) {
        let number = |n: Option<u64>| n.and_then(|n| i64::try_from(n).ok()).unwrap_or(-1);
        self.open_file_descriptor_count = number(figures.open_fds);
        self.max_file_descriptor_count = number(figures.max_fds);
        self.process = exported.then(|| figures.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gauge_of_another_role_is_left_out() {
        let mut gauges = Gauges::default();
        let has = |g: &Gauges| g.values().iter().any(|(name, _)| *name == "learners");
        assert!(!has(&gauges));
        gauges.learners = Some(2);
        assert!(has(&gauges));
    }

    #[test]
    fn unknown_process_figures_read_minus_one() {
        let mut gauges = Gauges::default();
        gauges.set_process(&ProcessStats { max_fds: Some(20), ..ProcessStats::default() }, true);
        assert_eq!(gauges.open_file_descriptor_count, -1);
        assert_eq!(gauges.max_file_descriptor_count, 20);
        assert_eq!(gauges.process.map(|p| (p.process_open_fds, p.process_max_fds)), Some((-1.0, 20.0)));
        gauges.set_process(&ProcessStats::default(), false);
        assert_eq!(gauges.process, None);
    }

    #[test]
    fn stats_fill_their_gauges() {
        let stats = ServerStats::default();
        stats.request_latency.record(3);
        stats.request_latency.record(4);
        stats.packets_sent.add(7);
        let gauges = Gauges::from_stats(&stats);
        assert_eq!(gauges.avg_latency, 3.5);
        assert_eq!(gauges.max_latency, 4);
        assert_eq!(gauges.packets_sent, 7);
        assert_eq!(gauges.last_client_response_size, -1);
    }
}
