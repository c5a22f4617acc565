//! Computes the current values of the server's gauges.
//!
//! Locks on the shared state are held only long enough to read a few numbers, so that monitoring does not
//! delay requests.

use std::sync::atomic::Ordering::Relaxed;

use super::monitor::ServerMonitor;
use crate::metrics::{Gauges, Metrics};
use crate::os::{clock, process};
use crate::server::runtime::ensemble_status::EnsembleStatus;
use crate::types::ServerRole;

fn int(n: impl TryInto<i64>) -> i64 {
    n.try_into().unwrap_or(i64::MAX)
}

/// Adds the gauges that only an ensemble member has. Which ones it has depends on its role.
fn add_ensemble_gauges(gauges: &mut Gauges, metrics: &Metrics, ensemble_status: &EnsembleStatus) {
    let mode = ensemble_status.mode();
    let Some(status) = ensemble_status.status().filter(|_| mode != ServerRole::ReadOnly) else { return };
    gauges.quorum_size = Some(int(status.quorum_size));
    if status.serves_observers {
        gauges.synced_observers = Some(int(status.synced_observers));
    }
    if mode == ServerRole::Leader {
        let sizes = metrics.stats.proposals.read();
        gauges.synced_observers = Some(int(status.synced_observers));
        gauges.learners = Some(int(status.learners));
        gauges.synced_followers = Some(int(status.synced_followers));
        gauges.synced_non_voting_followers = Some(int(status.synced_non_voting));
        gauges.pending_syncs = Some(int(status.pending_syncs));
        gauges.leader_uptime = Some(int(clock::mono().since(ensemble_status.role().since).as_millis()));
        gauges.last_proposal_size = Some(sizes.last);
        gauges.max_proposal_size = Some(sizes.max);
        gauges.min_proposal_size = Some(sizes.min);
    }
}

/// Copies the counters of the access rules, which have no access to the metrics themselves.
fn update_violations(monitor: &ServerMonitor) {
    let Some(shared) = monitor.state().shared() else { return };
    let rules = shared.config().access.rules();
    let log = rules.violations.lock();
    let own = &monitor.metrics().own;
    own.access_refused.set(log.totals.refused.load(Relaxed));
    own.access_reported.set(log.totals.reported.load(Relaxed));
}

/// Returns the current values of all gauges.
pub(crate) fn gauges(monitor: &ServerMonitor) -> Gauges {
    update_violations(monitor);
    let stats = &monitor.metrics().stats;
    let mut gauges = Gauges {
        num_alive_connections: int(monitor.state().listeners().connection_count()),
        connection_drop_probability: monitor.admission().drop_chance(),
        outstanding_tls_handshake: int(monitor.keys().clients().handshakes()),
        uptime: int(clock::mono().since(monitor.facts().started).as_millis()),
        ..Gauges::from_stats(stats)
    };
    gauges.set_process(&process::figures(), monitor.facts().exports_process);
    let Some(serving) = monitor.state().serving() else { return gauges };
    if let Some(ensemble_status) = monitor.state().ensemble_status() {
        add_ensemble_gauges(&mut gauges, monitor.metrics(), ensemble_status);
    }
    let shared = &serving.shared;
    gauges.outstanding_requests = int(shared.outstanding());
    gauges.local_sessions = int(shared.with_sessions(|tracker| tracker.local_count()));
    gauges.watch_count = int(shared.with_watches(|watches| watches.count()));
    let store = shared.store();
    gauges.global_sessions = int(store.sessions.len());
    gauges.znode_count = int(store.tree.node_count());
    gauges.ephemerals_count = int(store.tree.ephemerals_count());
    gauges.approximate_data_size = int(store.tree.approximate_data_size());
    for (namespace, sums) in store.tree.quota_sums() {
        if let Some((count, bytes)) = sums.limits {
            gauges.quota_count_limit_per_namespace.push((namespace.clone(), count));
            gauges.quota_bytes_limit_per_namespace.push((namespace.clone(), bytes));
        }
        if let Some((count, bytes)) = sums.usage {
            gauges.quota_count_usage_per_namespace.push((namespace.clone(), count));
            gauges.quota_bytes_usage_per_namespace.push((namespace, bytes));
        }
    }
    gauges
}
