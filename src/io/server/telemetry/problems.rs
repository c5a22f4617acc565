//! Detects the problems of this server, for `oxkeeper status`, `/readyz`, the console and the metrics.

use std::path::Path;

use rustix::fs::{Access, access};
use rustix::io::Errno;

use super::monitor::ServerMonitor;
use crate::admin::console::units;
use crate::control::problem::{Problem, ProblemKind};
use crate::disk::Disk as _;
use crate::os::clock;
use crate::os::disk::RealDisk;
use crate::storage::Dirs;
use crate::storage::names::CURRENT_EPOCH;
use crate::storage::replaced::last_copy;
use crate::types::ServerRole;
use crate::types::capacity::DataCapacity;
use crate::types::usage::is_near_max_buffer;

/// A disk is reported if less than this percentage of it is free.
const MIN_FREE_DISK_PERCENT: u64 = 10;
/// Share of the capacity for znodes from which the server warns. The packaged alert has the same threshold.
const MEMORY_WARNING_PERCENT: u64 = 80;
/// With more outstanding requests than this, the server is reported as unable to keep up.
const MAX_OUTSTANDING_REQUESTS: usize = 1000;
/// The standby site is reported if it lags by at least this many seconds.
const SITE_LAG_WARNING_SECONDS: u64 = 10;

/// Returns all problems, the most serious first. This may wait for the tree's lock and the file system.
pub(crate) fn all(monitor: &ServerMonitor) -> Vec<Problem> {
    let mut all = recorded(monitor);
    all.extend(monitor.keys().expiry_problems());
    all.extend(of_disks(monitor));
    all.extend(of_data_files(monitor));
    all.extend(of_last_copies(monitor));
    all.extend(of_load(monitor));
    all.extend(of_memory(monitor));
    all.extend(super::protections::problems(monitor.state()));
    all.sort_by_key(|problem| problem.kind);
    all.dedup();
    all
}

/// Returns each kind in [`all`] once.
pub(crate) fn kinds(monitor: &ServerMonitor) -> Vec<ProblemKind> {
    let mut kinds: Vec<ProblemKind> = all(monitor).iter().map(|problem| problem.kind).collect();
    kinds.dedup();
    kinds
}

/// Returns the problems that other threads have recorded, without blocking. They include all that make the
/// server unavailable.
pub(crate) fn recorded(monitor: &ServerMonitor) -> Vec<Problem> {
    let own = &monitor.metrics().own;
    let now = clock::wall_ms().unsigned_abs() / 1000;
    let storage_errors = monitor.metrics().unrecoverable_error_count.get();
    // A failed storage also counts as full, but freeing space would not help.
    let is_disk_full =
        storage_errors == 0 && monitor.state().shared().is_some_and(|shared| shared.is_disk_full());
    let values = [
        (ProblemKind::StorageFailed, storage_errors),
        (ProblemKind::DiskFull, u64::from(is_disk_full)),
        (ProblemKind::CutOff, own.cut_off.get()),
        (ProblemKind::DiskStalled, own.disk_stalled.get()),
        (ProblemKind::LeaderRefused, own.leader_refused.get()),
        (ProblemKind::SiteUnconfirmed, own.site_unconfirmed.get()),
        (ProblemKind::Relearning, own.relearning.get()),
        (ProblemKind::HistoryIncomplete, own.history_incomplete.get()),
        (ProblemKind::AuditUnwritable, own.audit_unwritable.get()),
        (ProblemKind::AuditDroppedEarly, own.audit_dropped_early_until_seconds.get().saturating_sub(now)),
        (ProblemKind::Lagging, own.lagging.get()),
        (ProblemKind::DamagedFilesKept, own.damaged_sets_kept.get()),
        (ProblemKind::AclsDisabled, own.skip_acl_enabled.get()),
        (ProblemKind::SecretsExposed, own.secrets_readable_by_others.get()),
    ];
    let raised = values.into_iter().filter(|(_, value)| *value > 0).map(|(kind, _)| Problem::from(kind));
    raised.chain(monitor.recorded_problems()).collect()
}

fn of_disks(monitor: &ServerMonitor) -> impl Iterator<Item = Problem> {
    let facts = monitor.facts();
    [("dataDir", &facts.snapshots), ("dataLogDir", &facts.logs)].into_iter().filter_map(|(dir, path)| {
        let space = RealDisk::new().space(path).ok()??;
        if space.lacks_inodes() {
            return Some(Problem::new(
                ProblemKind::DiskLow,
                format!("the disk that holds {dir} has run out of inodes"),
            ));
        }
        (space.free < space.total / 100 * MIN_FREE_DISK_PERCENT).then(|| {
            let what = format!("the disk that holds {dir} has only {} free", units::bytes(space.free));
            Problem::new(ProblemKind::DiskLow, what)
        })
    })
}

/// The server keeps writing to its open log, so it would notice these only at the next snapshot, log or start.
fn of_data_files(monitor: &ServerMonitor) -> Vec<Problem> {
    // A server that is starting or synchronizing may not have its files yet.
    if monitor.state().serving().is_none() {
        return Vec::new();
    }
    let facts = monitor.facts();
    let defect = |path: &Path, needed: Access, if_missing: ProblemKind| {
        let kind = match access(path, needed).err()? {
            Errno::NOENT => if_missing,
            Errno::ACCESS | Errno::ROFS => ProblemKind::DataUnwritable,
            _ => return None,
        };
        Some(Problem::caused_by(kind, path.display()))
    };
    let of_directories =
        [&facts.snapshots, &facts.logs].map(|path| defect(path, Access::WRITE_OK, ProblemKind::DataMissing));
    let mut found: Vec<Problem> = of_directories.into_iter().flatten().collect();
    if !matches!(monitor.state().mode(), ServerRole::Standalone | ServerRole::ReadOnly) {
        if found.is_empty() {
            found.extend(defect(
                &facts.snapshots.join(CURRENT_EPOCH),
                Access::EXISTS,
                ProblemKind::DataMissing,
            ));
        }
        found.extend(defect(
            &facts.snapshots.with_file_name("myid"),
            Access::EXISTS,
            ProblemKind::StartupFileUnusable,
        ));
    }
    found
}

fn of_last_copies(monitor: &ServerMonitor) -> Option<Problem> {
    let facts = monitor.facts();
    let dirs = Dirs::new(facts.snapshots.parent()?, facts.logs.parent()?);
    let first = last_copy::kept(&RealDisk::new(), &dirs).into_iter().next()?;
    Some(Problem::caused_by(ProblemKind::LastCopyKept, first.display()))
}

pub(crate) fn is_memory_low(used: u64, capacity: DataCapacity) -> bool {
    used > capacity.percent(MEMORY_WARNING_PERCENT)
}

/// The gauge follows a start or a reload only after seconds, by which time a playbook has verified the change.
fn of_memory(monitor: &ServerMonitor) -> Option<Problem> {
    let shared = monitor.state().shared()?;
    let memory = &shared.config().memory;
    let capacity = memory.configured().unwrap_or_else(|| memory.own());
    is_memory_low(shared.store().tree.footprint(), capacity).then(|| ProblemKind::MemoryLow.into())
}

fn of_load(monitor: &ServerMonitor) -> Vec<Problem> {
    let mut found = Vec::new();
    if let lag @ SITE_LAG_WARNING_SECONDS.. = monitor.metrics().own.site_lag_seconds.get() {
        let what = format!("this member is {lag} s behind the active site");
        found.push(Problem::new(ProblemKind::SiteLagging, what));
    }
    let Some(shared) = monitor.state().shared() else { return found };
    let large = shared.store().tree.large_znodes(1);
    let max_buffer = monitor.facts().max_buffer;
    if large.data.iter().chain(&large.lists).any(|znode| is_near_max_buffer(znode.bytes, max_buffer)) {
        found.push(ProblemKind::ZnodeNearLimit.into());
    }
    let waiting = shared.outstanding();
    if waiting > MAX_OUTSTANDING_REQUESTS {
        let what = format!("{waiting} requests are waiting to be processed");
        found.push(Problem::new(ProblemKind::RequestsQueued, what));
    }
    found
}
