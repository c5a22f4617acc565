//! Builds a member and its disk worker from the recovered files.
//!
//! The server and the simulator both go through this module, so that the simulated member is the one that ships.

use super::load::MemberFiles;
use super::member::{MemberWorker, MemberWorkerConfig};
use super::policy::SnapshotPolicy;
use crate::config::Settings;
use crate::disk::Disk;
use crate::lineage::ReadableHistory;
use crate::member::{Member, MemberConfig, MemberStart};
use crate::replica::{Observe, TreeCheck};
use crate::types::Now;
use std::sync::Arc;

/// The settings of a member that are not part of [`MemberConfig`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberOptions {
    /// `sessionLeases`.
    pub uses_leases: bool,
    /// `sslQuorum`.
    pub has_quorum_tls: bool,
}

impl MemberOptions {
    pub fn of(settings: &Settings) -> MemberOptions {
        MemberOptions {
            uses_leases: settings.quorum.session_leases,
            has_quorum_tls: settings.quorum.ssl_quorum,
        }
    }
}

/// Everything that recovery has found for the member's state machine.
#[derive(Debug)]
pub struct RecoveredMember {
    start: MemberStart,
    tree_check: TreeCheck,
    readable: Option<ReadableHistory>,
}

impl RecoveredMember {
    /// Divides the files between the disk worker and the state machine. A server needs the worker before it can
    /// create the member.
    pub fn of<D: Disk>(
        files: MemberFiles<D>,
        policy: SnapshotPolicy,
        rules: MemberWorkerConfig,
    ) -> (MemberWorker<D>, RecoveredMember) {
        let integrity = files.integrity();
        let MemberFiles { start: loaded, epochs, durable_state, window, damage: _ } = files;
        let start = MemberStart {
            recovered: loaded.recovered,
            integrity,
            committed: loaded.storage.committed(),
            divergence: loaded.divergence,
            lineage: loaded.lineage,
            conflict: loaded.storage.conflict(),
            promises: durable_state,
            window,
        };
        let worker = MemberWorker::new(loaded.storage, epochs, durable_state.last_zxid, policy, rules);
        (worker, RecoveredMember { start, tree_check: loaded.tree_check, readable: loaded.readable })
    }

    /// Creates the member, which starts its first election.
    pub fn into_member(
        self,
        config: MemberConfig,
        options: MemberOptions,
        now: Now,
        observer: Arc<dyn Observe>,
    ) -> Member {
        let mut member =
            Member::new(config, self.start, now, observer).with_quorum_tls(options.has_quorum_tls);
        member.set_leases(options.uses_leases);
        member.set_tree_check(self.tree_check);
        if let Some(readable) = self.readable {
            member.set_readable_history(readable);
        }
        member
    }
}
