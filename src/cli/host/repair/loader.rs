//! Rebuilds the database in memory while `oxkeeper fsck` verifies the files.
//!
//! Checksums alone are not enough: a snapshot whose znodes do not form a tree is damaged even if its checksum
//! is correct. Rebuilding also allows the digests recorded in the log to be compared with those of the
//! resulting tree. The work is done by `Rebuild`, the same code that a server runs at startup.

use crate::common::progress::Progress;
use crate::lineage::Authorship;
use crate::replica::{DigestDifference, Rebuild, RebuildError};
use crate::storage::{DatabaseLoader, EmptySnapshot, SnapshotFile, SnapshotInfo, SnapshotVisitor};
use crate::tree::TreeConfig;
use crate::txn::Record;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::Zxid;

/// A database that is being rebuilt, with an optional progress display.
pub(crate) struct FsckLoader<'a> {
    rebuild: Rebuild,
    /// Number of sessions in the snapshot.
    pub(crate) sessions: usize,
    progress: Option<&'a mut Progress>,
    /// Approximate number of snapshot bytes read so far, for the progress display.
    bytes: u64,
    nodes: u64,
}

impl<'a> FsckLoader<'a> {
    /// Creates a loader for a complete recovery: a snapshot and the transactions after it.
    pub(crate) fn new() -> FsckLoader<'a> {
        let config = TreeConfig { digest: true, extended_types: true, ..TreeConfig::default() };
        FsckLoader { rebuild: Rebuild::new(config), sessions: 0, progress: None, bytes: 0, nodes: 0 }
    }

    /// Creates a loader that verifies a single snapshot and reports its progress.
    pub(crate) fn for_snapshot(progress: &'a mut Progress) -> FsckLoader<'a> {
        let mut load = FsckLoader::new();
        load.rebuild.begin_snapshot();
        load.progress = Some(progress);
        load
    }

    /// Returns the transaction since which the tree differs from a digest that Oxkeeper has computed.
    pub(crate) fn divergence(&self, authorship: Authorship) -> Option<Zxid> {
        self.rebuild.divergence(authorship).map(|evidence| evidence.zxid)
    }

    /// Describes the recorded digests that differ from those of the rebuilt tree.
    pub(crate) fn differences(&self, authorship: Authorship) -> impl Iterator<Item = String> {
        let (own, ignored) = DigestDifference::describe(self.rebuild.differences(), authorship);
        ignored.into_iter().chain(own)
    }
}

impl SnapshotVisitor for FsckLoader<'_> {
    type Error = RebuildError;

    fn head(&mut self, head: SnapshotHead) -> Result<(), RebuildError> {
        self.sessions = head.sessions.len();
        self.rebuild.head(head);
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), RebuildError> {
        // The fixed part of a serialized znode is 76 bytes: two length prefixes, the ACL ID and the stat.
        self.bytes += (node.path.len() + node.data.map_or(0, <[u8]>::len) + 76) as u64;
        self.nodes += 1;
        if self.nodes.is_multiple_of(4096)
            && let Some(progress) = self.progress.as_deref_mut()
        {
            progress.set_offset(self.bytes);
        }
        self.rebuild.node(node)
    }
}

impl DatabaseLoader for FsckLoader<'_> {
    fn begin(&mut self, _: &SnapshotFile) {
        self.rebuild.begin_snapshot();
    }

    fn loaded(&mut self, info: &SnapshotInfo) -> Result<(), RebuildError> {
        let trailer = info.digest.map(|d| (d.zxid, d.version, d.digest));
        self.rebuild.end_snapshot(info.zxid, trailer)
    }

    fn fresh(&mut self) -> EmptySnapshot {
        let (head, nodes, _) = self.rebuild.fresh();
        EmptySnapshot { head, nodes, digest: None }
    }

    fn covered(&mut self, zxid: Zxid, transaction: &[u8]) {
        self.rebuild.covered(zxid, transaction);
    }

    fn txn(&mut self, record: Record) -> Result<(), RebuildError> {
        self.rebuild.apply(&record);
        Ok(())
    }
}
