//! Replays the log, and saves each znode at the moment at which one of the chosen deletions removes it.
//!
//! No single point in time would do. Applications keep writing during a recursive delete and between its
//! attempts, so the state before it lacks their changes, and contains znodes that they deleted on purpose.

use super::recreate::{Znode, create_options};
use super::sequence::{ChildSummary, SequenceCounter};
use crate::backup::archive::Archive;
use crate::backup::archive::verify::{log_file, snapshot_file};
use crate::backup::coverage::check_continuity;
use crate::backup::deletions::{DELETION_PAUSE_MS, Deletion, Effects};
use crate::backup::digest::Unverified;
use crate::backup::point::{self, PointSpec};
use crate::backup::point_in_time::{ReplayRange, ZnodeSelector, rebuild};
use crate::client::CreateOptions;
use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::tree::{AclList, NodeView, Tree};
use crate::txn::Record;
use crate::txn::snapshot::SnapshotNode;
use crate::types::path::{is_at_or_below, split};
use crate::types::{Acl, Owner, Zxid};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Why a znode was saved.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Deleted,
    /// An ancestor of a deleted znode. It is needed only if it has disappeared too, as an emptied container
    /// does.
    Ancestor,
}

pub(crate) struct SavedNode {
    pub role: Role,
    pub options: CreateOptions,
    data: Option<Bytes>,
    acl: AclList,
    version: i32,
    cversion: i32,
    children: ChildSummary,
}

impl SavedNode {
    /// Returns `None` for an ephemeral znode.
    fn of(node: NodeView<'_>, role: Role) -> Option<SavedNode> {
        Some(SavedNode {
            role,
            options: create_options(node.owner())?,
            data: node.data().map(Bytes::copy_from_slice),
            acl: node.acl().clone(),
            version: node.persisted().version,
            cversion: node.persisted().cversion,
            children: ChildSummary::default(),
        })
    }

    pub(crate) fn counter(&self, path: &str) -> Option<SequenceCounter> {
        SequenceCounter::new(path, &self.acl, self.cversion, self.children)
    }

    pub(crate) fn into_znode(self, path: String) -> Znode {
        Znode { path, data: self.data, acl: self.acl.to_vec(), options: self.options, version: self.version }
    }
}

#[derive(Default)]
pub(crate) struct DeletedNodes {
    /// The znodes by path, in which order parents come before their children.
    pub nodes: BTreeMap<String, SavedNode>,
    pub ephemerals: u64,
    /// The number of deletes of znodes that the snapshot and the log do not contain.
    pub unknown: u64,
    /// The znodes that were deleted again with other contents than the saved ones, and the zxid of that delete.
    pub repeated: BTreeMap<String, Zxid>,
    /// The number of persistent children that each affected parent still had. It is empty if the files show
    /// that the deletion had stopped.
    pub survivors: Vec<(String, usize)>,
    /// The reason why changes from before the deletion may be missing.
    pub unverified: Option<Unverified>,
}

impl DeletedNodes {
    fn save(&mut self, tree: &Tree, path: &str, zxid: Zxid) {
        let Some(node) = tree.get(path) else {
            self.unknown += 1;
            return;
        };
        let Some(saved) = SavedNode::of(node, Role::Deleted) else {
            self.ephemerals += 1;
            return;
        };
        match self.nodes.get_mut(path) {
            Some(known) if known.role == Role::Ancestor => {
                *known = SavedNode { children: known.children, ..saved }
            }
            Some(known) => {
                // Clients may have seen either version.
                known.version = known.version.max(saved.version);
                // If an application recreated the znode between two attempts, the original has the lost data. The
                // log looks the same if the first delete was intended, so the operator has to decide.
                if known.data != saved.data || known.acl != saved.acl {
                    self.repeated.insert(path.to_owned(), zxid);
                }
            }
            None => {
                self.nodes.insert(path.to_owned(), saved);
                self.save_ancestors(tree, path);
            }
        }
    }

    fn count_survivors(&mut self, tree: &Tree, top: &str) {
        for (path, saved) in &self.nodes {
            if saved.role == Role::Ancestor
                && is_at_or_below(path, top)
                && let Some(node) = tree.get(path)
            {
                let persistent =
                    node.children_from(0).filter(|child| matches!(child.owner(), Owner::Persistent));
                self.survivors.push((path.clone(), persistent.count()));
            }
        }
    }

    fn save_ancestors(&mut self, tree: &Tree, mut path: &str) {
        while let Some((parent, name)) = split(path) {
            if let Some(known) = self.nodes.get_mut(parent) {
                known.children.add(name);
                return;
            }
            let Some(mut saved) = tree.get(parent).and_then(|node| SavedNode::of(node, Role::Ancestor))
            else {
                return;
            };
            saved.children.add(name);
            self.nodes.insert(parent.to_owned(), saved);
            path = parent;
        }
    }
}

struct Collector<'a> {
    top: &'a str,
    chosen: &'a [&'a Deletion],
    deleted: DeletedNodes,
}

impl ZnodeSelector for Collector<'_> {
    fn wants(&self, path: &str) -> bool {
        is_at_or_below(path, self.top) || is_at_or_below(self.top, path)
    }

    fn is_affected_by(&self, path: &str) -> bool {
        self.wants(path)
    }

    fn visit_unselected(&mut self, _: &SnapshotNode<'_>, _: &[Acl]) -> Result<(), String> {
        Ok(())
    }

    fn before_apply(&mut self, tree: &Tree, record: &Record) {
        if self.chosen.iter().any(|deletion| deletion.contains(&record.header)) {
            for path in Effects::of(&record.txn, self.top).deleted {
                self.deleted.save(tree, path, record.header.zxid);
            }
        }
    }
}

/// Returns the znodes at or below `top` that the `chosen` deletions removed. `skip` is a reason not to compare
/// digests.
pub(crate) fn collect<D: Disk>(
    archive: &Archive<D>,
    top: &str,
    chosen: &[&Deletion],
    skip: Option<Unverified>,
    progress: &mut Progress,
) -> Result<DeletedNodes, CommandError> {
    let first = chosen.iter().map(|deletion| deletion.first.zxid).min().unwrap_or_default();
    let last = chosen.iter().map(|deletion| deletion.last.zxid).max().unwrap_or_default();
    let unavailable = |what: &str| {
        CommandError::Refused(format!(
            "the deletion began at {first} or earlier, but {} {what}; run the command on another member, \
             or pass a backup to --from; nothing was changed",
            archive.path.display()
        ))
    };
    let snapshot = match point::find(archive, PointSpec::Zxid(Zxid(first.0 - 1))) {
        Err(CommandError::Refused(_)) => {
            return Err(unavailable(
                "has no usable snapshot that is known to have been finished before that",
            ));
        }
        other => other?.snapshot,
    };
    let mut logs = Vec::new();
    let mut reached = snapshot.zxid.0;
    for log in archive.manifest.logs.iter().filter(|log| log.last > snapshot.zxid && log.first.0 <= last) {
        if log.first.0 > reached && !log.continues(reached) {
            return Err(unavailable(&format!("lacks the transactions after {reached}")));
        }
        reached = log.last.0;
        logs.push(log_file(log));
    }
    let range = ReplayRange { snapshot: snapshot_file(snapshot), logs, until: Some(last) };
    let unverified = check_continuity(archive, &range, None, skip, progress)?;
    let mut collector =
        Collector { top, chosen, deleted: DeletedNodes { unverified, ..DeletedNodes::default() } };
    let (tree, _) = rebuild(&archive.disk, &range, &mut collector, progress)?;
    let end_ms = archive.manifest.logs.last().map_or(0, |log| log.latest_time);
    if chosen.iter().any(|deletion| end_ms.saturating_sub(deletion.last.time) <= DELETION_PAUSE_MS) {
        collector.deleted.count_survivors(&tree, top);
    }
    Ok(collector.deleted)
}
