//! Keeps the metrics up to date that depend on files in the data directories, and notes there that the server
//! is in sync (see [`backup_status`]).
//!
//! This has a thread of its own, so that a stalled disk delays neither requests nor scrapes.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use crate::metrics::Metrics;
use crate::os::clock;
use crate::os::disk::RealDisk;
use crate::server::runtime::state::ServerState;
use crate::storage::backup_status::{self, SyncPoint};
use crate::storage::{Dirs, cut, set_aside};
use crate::types::ServerRole;

/// Interval at which a server notes that it is in sync, and looks for the result of a backup and for damaged
/// files, in milliseconds.
const DIRECTORY_CHECK_MS: u64 = 1000;

/// Starts a thread that runs until the server has stopped.
pub(crate) fn watch(dirs: &Dirs, state: &Arc<ServerState>, metrics: &Arc<Metrics>) -> io::Result<()> {
    let dirs = dirs.clone();
    let state = Arc::clone(state);
    let metrics = Arc::clone(metrics);
    let run = move || {
        let disk = RealDisk::new();
        while !state.is_stopped() {
            metrics.own.damaged_sets_kept.set(u64::from(set_aside::count(&disk, &dirs)));
            metrics.own.damaged_tails_kept.set(cut::count_damaged(&disk, &dirs) as u64);
            let last_backup = backup_status::read_last_backup(&disk, &dirs);
            *metrics.last_backup.lock() = last_backup;
            if let Some(point) = sync_point(&state, &metrics) {
                // After a failure, backups report the time of their last transaction instead.
                let _ = point.write(&disk, &dirs);
            }
            thread::sleep(Duration::from_millis(DIRECTORY_CHECK_MS));
        }
    };
    thread::Builder::new().name("directories".to_owned()).spawn(run).map(drop)
}

/// Returns the time up to which the server has all writes, or `None` if it has no contact with a leader.
fn sync_point(state: &ServerState, metrics: &Metrics) -> Option<SyncPoint> {
    let own = &metrics.own;
    let lag_seconds = own.apply_lag_seconds.get().max(own.site_lag_seconds.get());
    let at_ms = clock::wall_ms().saturating_sub_unsigned(lag_seconds.saturating_mul(1000));
    let has_leader = state.mode() != ServerRole::ReadOnly && own.cut_off.get() == 0;
    let zxid = state.serving().filter(|_| has_leader)?.shared.store().tree.last_zxid();
    Some(SyncPoint { at_ms, zxid })
}
