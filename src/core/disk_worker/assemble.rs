//! Divides the recovered files between a member and its disk worker.
//!
//! The server and the simulator both go through this module, so that the simulated member is the one that ships.

use super::load::MemberFiles;
use super::member::{MemberWorker, MemberWorkerConfig};
use super::policy::SnapshotPolicy;
use crate::disk::Disk;
use crate::member::MemberStart;

impl<D: Disk> MemberFiles<D> {
    /// Returns the disk worker, and the state for [`Member::new`](crate::member::Member::new). A server needs the
    /// worker before it can create the member.
    pub fn split(self, policy: SnapshotPolicy, rules: MemberWorkerConfig) -> (MemberWorker<D>, MemberStart) {
        let integrity = self.integrity();
        let MemberFiles { start: loaded, epochs, durable_state, window, damage: _ } = self;
        let start = MemberStart {
            recovered: loaded.recovered,
            integrity,
            committed: loaded.storage.committed(),
            divergence: loaded.divergence,
            tree_check: loaded.tree_check,
            readable: loaded.readable,
            lineage: loaded.lineage,
            conflict: loaded.storage.conflict(),
            promises: durable_state,
            window,
        };
        let worker = MemberWorker::new(loaded.storage, epochs, durable_state.last_zxid, policy, rules);
        (worker, start)
    }
}
