//! Reconstructs the state of a data directory or an archive as of a given transaction, without loading the
//! whole tree.
//!
//! A [`ZnodeSelector`] chooses the znodes to rebuild in memory from the snapshot and the log. All other
//! znodes are passed to the selector one at a time as the snapshot is read, and are not kept. A command that
//! needs every znode selects only those that the log changes ([`TouchedPaths`]), because the snapshot already
//! has the final state of the others.
//!
//! # Invariants
//!
//! * Memory use depends on the number of selected znodes, not on the size of the tree.
//! * The rebuilt znodes are identical to those that a server would have, because the same code applies the
//!   same transactions.

use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::storage::log::coverage::logs_to_replay;
use crate::storage::log::walk::walk;
use crate::storage::names::{self, Dirs, SegmentFile, SnapshotFile};
use crate::storage::snapshot::{SnapshotVisitor, find_valid, read_snapshot};
use crate::storage::{StorageError, StorageErrorKind};
use crate::tree::{Changes, NodeView, Tree, TreeBuilder, TreeConfig};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::txn::{self, Record, Txn};
use crate::types::{Acl, Zxid};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::convert::Infallible;
use std::ops::{Bound, ControlFlow};

/// The snapshot and the range of transactions from which a state is rebuilt.
#[derive(Clone, Debug)]
pub(crate) struct ReplayRange {
    pub snapshot: SnapshotFile,
    /// The log segments that may contain transactions after the snapshot, oldest first.
    pub logs: Vec<SegmentFile>,
    /// The last transaction to apply, or `None` to apply all of them.
    pub until: Option<Zxid>,
}

impl ReplayRange {
    /// Returns whether the range may include the start of an epoch, before which the zxids would not reveal a gap.
    pub(crate) fn may_hide_gap(&self) -> bool {
        self.until.is_none_or(|until| until.epoch() > self.snapshot.zxid.epoch())
    }

    /// Returns the range that leads to the newest state of a data directory. The server may be running.
    ///
    /// # Errors
    ///
    /// Fails if the directory cannot be read or has no valid snapshot.
    pub(crate) fn newest<D: Disk>(disk: &D, dirs: &Dirs) -> Result<ReplayRange, CommandError> {
        let logs = names::logs(disk, &dirs.log())?;
        let mut damage = None;
        for snapshot in find_valid(disk, &dirs.snap(), crate::limits::SNAPSHOT_CANDIDATES)? {
            match read_snapshot(disk, &snapshot, &mut DiscardingVisitor) {
                Ok(_) => {
                    let logs = logs_to_replay(disk, dirs, &logs, snapshot.zxid)?;
                    return Ok(ReplayRange { snapshot, logs, until: None });
                }
                // Fall back to an older snapshot. If none is valid, the damage in the newest one is reported.
                Err(e) if e.kind == StorageErrorKind::Damage => damage = damage.or(Some(e)),
                Err(e) => return Err(e.into()),
            }
        }
        let none = || {
            let what = format!("{} contains no valid snapshot", dirs.snap().display());
            StorageError::directory(
                what,
                "pass the dataDir of a server, or an archive written by oxkeeper backup",
            )
        };
        Err(damage.unwrap_or_else(none).into())
    }
}

/// A visitor that discards everything, for reading a snapshot only to validate it.
struct DiscardingVisitor;

impl SnapshotVisitor for DiscardingVisitor {
    type Error = Infallible;

    fn head(&mut self, _: SnapshotHead) -> Result<(), Infallible> {
        Ok(())
    }

    fn node(&mut self, _: &SnapshotNode<'_>) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Selects the znodes to rebuild in memory, and receives the znodes of the snapshot that it does not select.
///
/// Paths are absolute, and the path of the root is `/`.
pub(crate) trait ZnodeSelector {
    /// Returns whether the znode should be rebuilt. If it is selected, all of its ancestors must be selected
    /// too.
    fn wants(&self, path: &str) -> bool;
    /// Returns whether a transaction on this path can affect a selected znode.
    fn is_affected_by(&self, path: &str) -> bool;
    /// Receives a znode that is not selected, in the state that it has in the snapshot.
    fn visit_unselected(&mut self, node: &SnapshotNode<'_>, acl: &[Acl]) -> Result<(), String>;
    /// Receives each transaction that affects selected znodes, and the tree to which it is about to be applied.
    fn before_apply(&mut self, _tree: &Tree, _record: &Record) {}
}

/// Rebuilds the selected znodes from the snapshot and the log. Returns their tree and the zxid of the last
/// transaction that the tree reflects.
pub(crate) fn rebuild<D: Disk, W: ZnodeSelector>(
    disk: &D,
    base: &ReplayRange,
    wanted: &mut W,
    progress: &mut Progress,
) -> Result<(Tree, Zxid), CommandError> {
    // A digest covers the whole tree, so it could not be verified on a partial one.
    let config = TreeConfig { digest: false, extended_types: true, ..TreeConfig::default() };
    let mut load =
        SelectiveLoader { tree: TreeBuilder::new(config), acls: HashMap::new(), wanted, nodes: 0, progress };
    let info = read_snapshot(disk, &base.snapshot, &mut load)?;
    let SelectiveLoader { tree, wanted, progress, .. } = load;
    let damaged = |e: String| StorageError::damage(&base.snapshot.path, 0, Some(info.zxid), e);
    let mut tree = tree.finish(info.zxid).map_err(|e| damaged(e.to_string()))?;
    let mut last = info.zxid;
    let mut applied = 0;
    walk(disk, &base.logs, base.snapshot.zxid, &mut |step| {
        let zxid = step.entry.zxid;
        // The first segment may also contain transactions that the snapshot already includes.
        if zxid <= base.snapshot.zxid {
            return Ok(ControlFlow::Continue(()));
        }
        if base.until.is_some_and(|until| zxid > until) {
            return Ok(ControlFlow::Break(()));
        }
        let record = step.decode(&base.logs[step.segment].path)?;
        if let Some(record) = filter_record(record, wanted) {
            wanted.before_apply(&tree, &record);
            tree.apply(&record.header, &record.txn, &mut Changes::default());
        }
        (last, applied) = (zxid, applied + 1);
        progress.count(applied, "transactions");
        Ok(ControlFlow::Continue(()))
    })?;
    Ok((tree, last))
}

/// Visits every znode of an in-memory tree, parents before their children, and siblings in order of name.
///
/// # Errors
///
/// Stops at the first error that `visit` returns, and returns it.
pub(crate) fn for_each_znode<E>(
    tree: &Tree,
    visit: &mut dyn FnMut(&str, &NodeView<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut todo = vec![String::from("/")];
    while let Some(path) = todo.pop() {
        let Some(node) = tree.get(&path) else { continue };
        visit(&path, &node)?;
        let mut children: Vec<&str> = node.children().collect();
        // Sort in reverse, so that the stack yields the children in ascending order.
        children.sort_unstable_by(|a, b| b.cmp(a));
        let above = if path == "/" { "" } else { path.as_str() };
        todo.extend(children.iter().map(|c| format!("{above}/{c}")));
    }
    Ok(())
}

/// Returns the part of a transaction that affects selected znodes, or `None` if the transaction can be
/// skipped.
fn filter_record<W: ZnodeSelector>(record: Record, wanted: &W) -> Option<Record> {
    let is_wanted = |txn: &Txn| txn.changes().any(|(_, path)| wanted.is_affected_by(path));
    let txn = match record.txn {
        // A close also deletes the ephemerals that it does not list.
        Txn::CloseSession { paths } => Txn::CloseSession {
            paths: paths.map(|all| all.into_iter().filter(|path| wanted.is_affected_by(path)).collect()),
        },
        other if !is_wanted(&other) => return None,
        Txn::Multi(parts) => Txn::Multi(parts.into_iter().filter(|part| is_wanted(&part.txn)).collect()),
        single => single,
    };
    Some(Record { txn, ..record })
}

/// A snapshot visitor that adds the selected znodes to a tree, and passes all others to the selector.
struct SelectiveLoader<'a, W> {
    tree: TreeBuilder,
    acls: HashMap<i64, Vec<Acl>>,
    wanted: &'a mut W,
    nodes: u64,
    progress: &'a mut Progress,
}

impl<W: ZnodeSelector> SnapshotVisitor for SelectiveLoader<'_, W> {
    type Error = String;

    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        for (id, list) in head.acls {
            self.tree.acl(id, list.clone());
            self.acls.insert(id, list);
        }
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), String> {
        self.nodes += 1;
        self.progress.count(self.nodes, "znodes");
        let path = if node.path.is_empty() { "/" } else { node.path };
        if self.wanted.wants(path) {
            return self.tree.node(node).map_err(|e| e.to_string());
        }
        let open = [Acl::open()];
        // A fuzzy snapshot can refer to an ACL id that is missing from its ACL table. A transaction in the
        // log then sets the znode's ACL, so the znode is normally selected and has been handled above. If it
        // is not selected, the selector receives it with an empty ACL.
        let acl = match node.acl {
            crate::tree::OPEN_ACL_ID => &open[..],
            id => self.acls.get(&id).map(Vec::as_slice).unwrap_or_default(),
        };
        self.wanted.visit_unselected(node, acl)
    }
}

/// The znodes that the transactions in a [`ReplayRange`] change, together with all of their ancestors.
#[derive(Default)]
pub(crate) struct TouchedPaths {
    /// The changed paths. Ancestors are not stored, because their total length grows with the square of a
    /// path's depth.
    paths: BTreeSet<String>,
    /// Sessions whose close transaction does not list all of their ephemerals. Logs of ZooKeeper 3.5 and
    /// older have no such list, and the list is truncated if a session has very many ephemerals.
    closed_without_paths: HashSet<i64>,
}

impl TouchedPaths {
    /// Reads the log and collects the paths that it changes. Memory use is proportional to those paths.
    ///
    /// # Errors
    ///
    /// Fails if the log or the snapshot cannot be read.
    pub(crate) fn collect<D: Disk>(disk: &D, base: &ReplayRange) -> Result<TouchedPaths, CommandError> {
        let mut touched = TouchedPaths::default();
        walk(disk, &base.logs, base.snapshot.zxid, &mut |step| {
            let zxid = step.entry.zxid;
            if base.until.is_some_and(|until| zxid > until) {
                return Ok(ControlFlow::Break(()));
            }
            if zxid > base.snapshot.zxid
                && let Ok(record) = txn::decode(step.entry.bytes)
            {
                touched.add_txn(record.header.client_id, &record.txn);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        touched.add("/");
        // Closing these sessions deleted ephemerals that the log does not list, so look them up in the
        // snapshot.
        if !touched.closed_without_paths.is_empty() {
            read_snapshot(disk, &base.snapshot, &mut EphemeralCollector(&mut touched))?;
        }
        Ok(touched)
    }

    fn add_txn(&mut self, session: i64, txn: &Txn) {
        txn.changes().for_each(|(_, path)| self.add(path));
        if let Txn::CloseSession { paths } = txn
            && !paths.as_deref().is_some_and(txn::close_paths_are_complete)
        {
            self.closed_without_paths.insert(session);
        }
    }

    fn add(&mut self, path: &str) {
        if !self.paths.contains(path) {
            self.paths.insert(path.to_owned());
        }
    }

    /// Returns whether the log changes this znode or one of its descendants.
    pub(crate) fn contains(&self, path: &str) -> bool {
        if self.paths.contains(path) {
            return true;
        }
        // The set is sorted, so if any path starts with the prefix, the first path at or after the prefix
        // does.
        let prefix = if path == "/" { path.to_owned() } else { format!("{path}/") };
        let mut from_prefix =
            self.paths.range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        from_prefix.next().is_some_and(|touched| touched.starts_with(&prefix))
    }
}

/// A snapshot visitor that adds the ephemerals of the sessions in `closed_without_paths` to the changed
/// paths.
struct EphemeralCollector<'t>(&'t mut TouchedPaths);

impl SnapshotVisitor for EphemeralCollector<'_> {
    type Error = Infallible;

    fn head(&mut self, _: SnapshotHead) -> Result<(), Infallible> {
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), Infallible> {
        if self.0.closed_without_paths.contains(&node.stat.ephemeral_owner) {
            self.0.add(node.path);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn touched_paths_include_their_ancestors() {
        let mut t = TouchedPaths::default();
        t.add_txn(7, &Txn::Delete { path: "/a/b/c".into() });
        t.add_txn(7, &Txn::CloseSession { paths: Some(vec!["/e".into()]) });
        assert!(t.closed_without_paths.is_empty());
        let many = (0..crate::limits::CLOSE_PATHS_BYTES).map(|n| format!("/{n:09}"));
        t.add_txn(8, &Txn::CloseSession { paths: Some(txn::limit_close_paths(many)) });
        assert!(t.closed_without_paths.contains(&8), "a truncated list counts as incomplete");
        for (path, has) in
            [("/", true), ("/a", true), ("/a/b", true), ("/a/b/c", true), ("/e", true), ("/b", false)]
        {
            assert_eq!(t.contains(path), has, "{path}");
        }
    }
}
