//! The part of `oxkeeper check` that warns if ZooKeeper may have held more than fits into this machine's memory.

use super::key_warning::bare_key;
use crate::admin::console::units;
use crate::config::report::KeyVerdict;
use crate::config::{ConfigLocation, LoadedConfig, Settings};
use crate::ensemble::connection::probe::ProbeResult;
use crate::os::memory::{self, MemoryLimit};
use crate::tree::znode_bytes;
use crate::types::capacity::{DataCapacity, MemoryDivision};
use crate::watch::WATCH_BYTES;

const WATCH_MANAGER: &str = "watchManagerName";

/// Warns about `WatchManagerOptimized`, which needs only one bit for a watch if many clients watch the same paths.
pub(super) fn check(loaded: &mut LoadedConfig) {
    let in_effect = loaded.keys.iter().filter(|key| !matches!(key.verdict, KeyVerdict::Overridden { .. }));
    let Some(key) = in_effect.rev().find(|key| bare_key(key) == WATCH_MANAGER) else { return };
    if !key.value.trim().ends_with("WatchManagerOptimized") {
        return;
    }
    let limit = memory::limit();
    let location = ConfigLocation { source: key.source.clone(), line: key.line };
    let what = format!(
        "Oxkeeper needs {WATCH_BYTES} bytes for each watch, where this watch manager may need less than one; {} \
         has room for at most {} watches",
        describe(limit),
        MemoryDivision::of_limit(limit.bytes).watches / WATCH_BYTES
    );
    let remedy =
        "add up zk_watch_count of all members, allow for that as sizing.md describes, and remove the key";
    loaded.findings.warn(&location, WATCH_MANAGER, what, remedy);
}

/// Returns the problem if the data would not fit into `limit`. Without the size of the `loaded` tree, this is an
/// estimate from `mntr`.
pub(super) fn shortage(
    settings: &Settings,
    limit: MemoryLimit,
    loaded: Option<u64>,
    servers: &[ProbeResult],
) -> Option<String> {
    let budget = MemoryDivision::of_limit(limit.bytes).budget;
    let capacity = settings.safety.data_capacity.unwrap_or(DataCapacity(budget));
    let tree = loaded.or_else(|| servers.iter().filter_map(tree_bytes).max())?;
    // When a member fails, the others share all clients.
    let watches: u64 =
        servers.iter().filter_map(|server| server.metric("watch_count")).fold(0, u64::saturating_add);
    let watches = watches.saturating_mul(WATCH_BYTES) / (servers.len() as u64 - 1).max(1);
    let is_short = tree > capacity.0 || tree.saturating_add(watches) > budget.max(capacity.0);
    is_short.then(|| {
        format!(
            "the znodes need about {} of memory and the watches {}, but with {}, growth is refused beyond {}",
            units::bytes(tree),
            units::bytes(watches),
            describe(limit),
            units::bytes(if tree > capacity.0 { capacity.0 } else { budget })
        )
    })
}

fn tree_bytes(server: &ProbeResult) -> Option<u64> {
    // The approximate size includes the whole path of each znode, of which only the name is stored.
    let estimate = || {
        let nodes = server.metric("znode_count")?.saturating_mul(znode_bytes(0));
        Some(nodes.saturating_add(server.metric("approximate_data_size")?))
    };
    server.metric("oxkeeper_memory_data_bytes").or_else(estimate)
}

fn describe(limit: MemoryLimit) -> String {
    format!("a limit of {} ({})", units::bytes(limit.bytes), limit.source)
}
