//! Records the server's metrics and exports them through `mntr` and the Prometheus endpoint.
//!
//! Other modules record events in the fields of [`Metrics`], which have the same names as in ZooKeeper, for
//! example `metrics.readlatency.record_ns(..)` or `metrics.commit_count.inc()`. Values that the server keeps
//! anyway, such as the number of znodes, sessions and connections, are not recorded. The server reads them
//! into a [`Gauges`] when the metrics are requested. Both `mntr` and the Prometheus output are generated from
//! these two structs.
//!
//! | module | purpose |
//! |---|---|
//! | `slots` | per-thread storage for counters, which is summed when it is read |
//! | `histogram` | a log-linear histogram for computing quantiles |
//! | [`kinds`] | counters and summaries |
//! | [`sets`] | counters and summaries with one value per key |
//! | [`table`] | the names, types and descriptions of ZooKeeper's counters and summaries |
//! | [`gauges`] | the names and descriptions of ZooKeeper's gauges |
//! | [`stats`] | the statistics that `srvr` prints |
//! | `absent` | ZooKeeper's metrics that are missing or always zero in Oxkeeper |
//! | [`mntr`], [`exposition`](mod@exposition) | the two output formats |
//! | [`window`] | the sliding window for the quantiles in the Prometheus output |
//! | [`samples`] | samples of the last hour, for the console's charts |
//! | `reference` | the generator for `docs/reference/metrics.md` |
//!
//! The remaining modules hold metrics that only Oxkeeper has:
//!
//! | module | purpose |
//! |---|---|
//! | [`oxkeeper`] | simple counters and gauges without labels |
//! | [`decisions`] | requests by operation and outcome |
//! | [`logins`] | successful and refused authentications |
//! | [`tls`] | refused TLS handshakes and certificate reloads |
//! | [`turned_away`] | the clients that were refused for a reason that the operator can remedy |
//! | [`activity`] | the work and the refusals of each client |
//! | [`stages`] | the time that requests spend in each processing stage |
//! | [`slow`] | slow requests |
//! | [`top`] | the busiest clients and path prefixes |
//! | [`steps`] | the longest uninterrupted work on latency-critical threads |
//! | [`server_facts`] | values that are collected for each scrape, and the `jvm_` aliases |
//! | `descriptions` | the help texts of these metrics |
//!
//! # Invariants
//!
//! * Recording a value in a counter or a summary takes a few nanoseconds. It takes no lock, and allocates
//!   only for a thread's first sample. It also writes no cache line that another thread writes, unless there
//!   are so many threads that some have to share a slot (see `slots`).
//! * Every metric of ZooKeeper 3.9.5 is either recorded, exported as a gauge, or listed in `absent` with a
//!   reason.

#[cfg(test)]
mod absent;
pub(crate) mod activity;
pub(crate) mod decisions;
mod descriptions;
pub(crate) mod exposition;
pub(crate) mod gauges;
mod histogram;
pub(crate) mod kinds;
pub(crate) mod logins;
pub(crate) mod mntr;
pub(crate) mod oxkeeper;
#[cfg(test)]
mod reference;
pub(crate) mod samples;
pub(crate) mod server_facts;
pub(crate) mod sets;
mod slots;
pub(crate) mod slow;
pub(crate) mod stages;
pub(crate) mod stats;
pub(crate) mod steps;
pub(crate) mod table;
pub(crate) mod tls;
pub(crate) mod top;
pub(crate) mod turned_away;
pub(crate) mod window;

pub(crate) use gauges::{Gauges, Value};
#[cfg(test)]
pub(crate) use kinds::Detail;
pub(crate) use kinds::{RunLengthRecorder, Summary};
#[cfg(test)]
pub(crate) use sets::SummarySet;
pub(crate) use sets::top_namespace;
pub(crate) use slow::SlowOperation;
pub(crate) use stats::{BufferSizes, ServerStats};
pub(crate) use steps::{Step, StepStart};
pub(crate) use table::{Metrics, Provider};
pub(crate) use window::QuantileWindow;
#[cfg(test)]
pub(crate) use {kinds::Kind, table::Row};

/// Returns whether a line of output is about a counter that the recordings of ZooKeeper 3.9 lack.
#[cfg(test)]
pub(crate) fn is_new_in_3_10(line: &str) -> bool {
    line.contains("op_count_") || line.contains("ttl_node_")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The name and the kind of every metric of ZooKeeper 3.9.5 and 3.10.0. Metrics that describe the JVM have the kind
    /// `jvm`.
    const NAMES: &str = include_str!("../../../tests/data/metrics.txt");

    fn kind(row: &Row) -> &'static str {
        match row.kind {
            Kind::Counter => "counter",
            Kind::CounterSet => "counter-set",
            Kind::Summary(Detail::Basic) => "summary-basic",
            Kind::Summary(Detail::Advanced) => "summary-advanced",
            Kind::SummarySet(Detail::Basic) => "summary-set-basic",
            Kind::SummarySet(Detail::Advanced) => "summary-set-advanced",
            Kind::Gauge => "gauge",
            Kind::GaugeSet => "gauge-set",
        }
    }

    #[test]
    fn every_metric_of_zookeeper_is_registered_or_absent_with_a_reason() {
        let mut expected: Vec<_> = NAMES.lines().filter(|l| !l.starts_with('#')).collect();
        let rows = table::RECORDED.iter().chain(gauges::GAUGES);
        let mut ours: Vec<_> = rows.map(|r| format!("{} {}", r.name, kind(r))).collect();
        ours.extend(absent::ABSENT.iter().map(|name| format!("{name} jvm")));
        expected.sort_unstable();
        ours.sort_unstable();
        assert_eq!(ours, expected);
        assert!(!absent::REASON.is_empty());
    }

    #[test]
    fn every_metric_has_a_meaning() {
        for row in table::RECORDED.iter().chain(gauges::GAUGES) {
            assert!(row.meaning.ends_with('.'), "{}", row.name);
        }
    }
}
