//! Lists the ZooKeeper metrics that Oxkeeper does not export or that are always zero, with the reasons.
//!
//! Only metrics that describe the JVM are missing. All others are exported even if they have no meaning in
//! Oxkeeper, so that dashboards and scripts that expect them keep working. A test checks that every counter
//! and summary is either recorded somewhere in the code or listed here.

/// The reason why the metrics in [`ABSENT`] are missing. In `docs/reference/metrics.md` it completes a sentence that
/// starts with "Each of these".
pub(crate) const REASON: &str = "describes the Java virtual machine, which Oxkeeper does not use. Memory, CPU time, open files and \
     the start time are available as `process_*` metrics. Set `metricsProvider.jvmAliases=true` to \
     export the commonly used `jvm_*` metrics with values taken from the process";

/// The ZooKeeper metrics that Oxkeeper does not export by default.
pub(crate) const ABSENT: &[&str] = &[
    "jvm_memory_bytes_used",
    "jvm_memory_bytes_committed",
    "jvm_memory_bytes_max",
    "jvm_memory_bytes_init",
    "jvm_memory_pool_bytes_used",
    "jvm_memory_pool_bytes_committed",
    "jvm_memory_pool_bytes_max",
    "jvm_memory_pool_bytes_init",
    "jvm_memory_pool_allocated_bytes_total",
    "jvm_buffer_pool_used_bytes",
    "jvm_buffer_pool_capacity_bytes",
    "jvm_buffer_pool_used_buffers",
    "jvm_gc_collection_seconds",
    "jvm_threads_current",
    "jvm_threads_daemon",
    "jvm_threads_peak",
    "jvm_threads_started_total",
    "jvm_threads_deadlocked",
    "jvm_threads_deadlocked_monitor",
    "jvm_threads_state",
    "jvm_classes_loaded",
    "jvm_classes_loaded_total",
    "jvm_classes_unloaded_total",
    "jvm_info",
];

const NO_DEAD_WATCHERS: &str =
    "Watches are removed when their connection closes, so there are no dead watchers to clean up.";
const NO_RESPONSE_CACHE: &str = "Replies are encoded directly from the tree, so there is no response cache.";
const NO_LEARNER_QUEUEING: &str =
    "Requests from learners never enter the leader's local queues, so there is nothing to skip.";
const NO_WORKER_POOL: &str =
    "The core loop applies committed transactions itself, so there is no worker pool to wait for.";

/// The metrics that are exported but always zero, each with the reason.
pub(crate) const ALWAYS_ZERO: &[(&str, &str)] = &[
    ("add_dead_watcher_stall_time", NO_DEAD_WATCHERS),
    ("dead_watchers_queued", NO_DEAD_WATCHERS),
    ("dead_watchers_cleared", NO_DEAD_WATCHERS),
    ("dead_watchers_cleaner_latency", NO_DEAD_WATCHERS),
    ("response_packet_cache_hits", NO_RESPONSE_CACHE),
    ("response_packet_cache_misses", NO_RESPONSE_CACHE),
    ("response_packet_get_children_cache_hits", NO_RESPONSE_CACHE),
    ("response_packet_get_children_cache_misses", NO_RESPONSE_CACHE),
    ("requests_not_forwarded_to_commit_processor", NO_LEARNER_QUEUEING),
    ("skip_learner_request_to_next_processor_count", NO_LEARNER_QUEUEING),
    ("concurrent_request_processing_in_commit_processor", NO_WORKER_POOL),
    ("time_waiting_empty_pool_in_commit_processor_read_ms", NO_WORKER_POOL),
    (
        "read_commit_proc_issued",
        "Reads are answered by the connection's thread, not in rounds. Reads that had to wait for a \
         write are counted in `reads_issued_from_session_queue`.",
    ),
    (
        "socket_closing_time",
        "Connections between members are closed without waiting for the close to finish.",
    ),
    (
        "netty_queued_buffer_capacity",
        "Frames are read into the connection's own buffer, so there is no queue of buffers.",
    ),
];

#[cfg(test)]
mod tests {
    use super::super::table::RECORDED;
    use super::*;
    use std::path::Path;

    /// Appends the production code under `folder` to `text`, skipping the `metrics` module and tests.
    fn collect_source(folder: &Path, text: &mut String) {
        for entry in std::fs::read_dir(folder).expect("a folder").flatten() {
            let path = entry.path();
            if path.is_dir() && !path.ends_with("io/metrics") && !path.ends_with("golden") {
                collect_source(&path, text);
            } else if path.extension().is_some_and(|e| e == "rs") && !path.ends_with("tests.rs") {
                let source = std::fs::read_to_string(&path).expect("a source file");
                text.push_str(source.split("#[cfg(test)]").next().unwrap_or_default());
            }
        }
    }

    #[test]
    fn every_metric_is_recorded_somewhere_or_listed_with_its_reason() {
        /// These two are recorded by `Metrics::request_served`, which is inside the `metrics` module and
        /// therefore not searched.
        const BY_THE_TABLE: [&str; 2] = ["readlatency", "updatelatency"];
        let mut text = String::new();
        collect_source(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &mut text);
        let recorded = |name: &str| {
            text.match_indices(&format!(".{name}")).any(|(at, found)| {
                let next = text.get(at + found.len()..).and_then(|rest| rest.chars().next());
                !next.is_some_and(|c| c.is_ascii_alphanumeric() || c == '_')
            })
        };
        let listed = |name: &str| ALWAYS_ZERO.iter().any(|(still, _)| *still == name);
        let rows = RECORDED.iter().map(|row| row.name).filter(|name| !BY_THE_TABLE.contains(name));
        let silent: Vec<&str> = rows.filter(|name| !listed(name) && !recorded(name)).collect();
        assert_eq!(silent, Vec::<&str>::new(), "registered, never recorded, and no reason given");
        for (name, why) in ALWAYS_ZERO {
            assert!(RECORDED.iter().any(|row| row.name == *name) && why.len() > 20, "{name}");
            assert!(!recorded(name), "{name} is listed as always zero, but the code records it");
        }
    }
}
