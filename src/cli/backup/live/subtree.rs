//! Copies a subtree from an archive into a running ensemble.
//!
//! The subtree is rebuilt in memory and passed to a [`Recreator`]. Ephemeral znodes are skipped. So is
//! `/zookeeper`, unless the requested path is in that subtree.

use crate::backup::archive::Archive;
use crate::backup::live::recreate::{Recreator, Znode, create_options, exists};
use crate::backup::live::sequence::SequenceCounter;
use crate::backup::point::RestorePoint;
use crate::backup::point_in_time::{ZnodeSelector, for_each_znode, rebuild};
use crate::client::Blocking;
use crate::common::error::{CommandError, sanitize};
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::tree::Tree;
use crate::txn::snapshot::SnapshotNode;
use crate::types::path::is_at_or_below;
use crate::types::{Acl, path};
use bytes::Bytes;

/// Returns a tree that holds `subtree` and its ancestors as they were at `point`.
pub(crate) fn rebuild_subtree<D: Disk>(
    archive: &Archive<D>,
    point: &RestorePoint<'_>,
    subtree: &str,
    progress: &mut Progress,
) -> Result<Tree, CommandError> {
    let mut below = SubtreeFilter { top: subtree.to_owned() };
    let (tree, _) = rebuild(&archive.disk, &point.range(), &mut below, progress)?;
    if tree.get(subtree).is_none() {
        return Err(CommandError::Refused(format!(
            "{} did not exist at zxid {}; choose a different restore point",
            sanitize(subtree),
            point.zxid
        )));
    }
    Ok(tree)
}

/// Selects a subtree and its ancestors, so that only that part of the archived tree is rebuilt in memory.
struct SubtreeFilter {
    top: String,
}

impl ZnodeSelector for SubtreeFilter {
    fn wants(&self, path: &str) -> bool {
        is_at_or_below(path, &self.top) || is_at_or_below(&self.top, path)
    }

    fn is_affected_by(&self, path: &str) -> bool {
        self.wants(path)
    }

    fn visit_unselected(&mut self, _: &SnapshotNode<'_>, _: &[Acl]) -> Result<(), String> {
        Ok(())
    }
}

pub(crate) struct QueuedSubtree {
    /// The counters to advance once the znodes exist.
    pub counters: Vec<SequenceCounter>,
    /// The number of ephemeral znodes that were skipped.
    pub ephemerals: u64,
}

/// Passes the subtree `from` of `tree` to `recreator`, which creates it at the path `to`.
pub(crate) fn queue_subtree(
    tree: &Tree,
    from: &str,
    to: &str,
    recreator: &mut Recreator<'_>,
    progress: &mut Progress,
) -> Result<QueuedSubtree, CommandError> {
    let mut counters = Vec::new();
    let mut ephemerals = 0u64;
    let mut seen = 0;
    for_each_znode::<CommandError>(tree, &mut |path, node| {
        // `/zookeeper` holds the ensemble's own configuration and quotas, so it is not restored as part of the
        // whole tree.
        if !is_at_or_below(path, from) || (from == "/" && is_at_or_below(path, "/zookeeper")) {
            return Ok(());
        }
        let Some(options) = create_options(node.owner()) else {
            ephemerals += 1;
            return Ok(());
        };
        seen += 1;
        progress.count(seen, "znodes");
        let path = rebase_path(path, from, to);
        counters.extend(SequenceCounter::of(&path, *node));
        recreator.push(Znode {
            path,
            data: node.data().map(Bytes::copy_from_slice),
            acl: node.acl().to_vec(),
            options,
            version: node.persisted().version,
        })
    })?;
    Ok(QueuedSubtree { counters, ephemerals })
}

/// Fails unless the parent of the target path exists in the ensemble.
pub(crate) fn check_parent_exists(session: &Blocking, to: &str) -> Result<(), CommandError> {
    let Some((parent, _)) = path::split(to).filter(|(p, _)| !p.is_empty() && *p != "/") else {
        return Ok(());
    };
    if session.wait(exists(session.client(), parent))? {
        return Ok(());
    }
    Err(CommandError::Refused(format!(
        "the parent znode {} does not exist; create it first",
        sanitize(parent)
    )))
}

/// Returns `path` with the subtree root `from` replaced by `to`.
fn rebase_path(path: &str, from: &str, to: &str) -> String {
    let rest = if from == "/" { path } else { path.get(from.len()..).unwrap_or_default() };
    let top = if to == "/" { "" } else { to };
    match format!("{top}{}", rest.trim_end_matches('/')) {
        root if root.is_empty() => "/".to_owned(),
        moved => moved,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_rebased_onto_the_new_root() {
        for (path, from, to, moved_to) in [
            ("/a", "/a", "/a", "/a"),
            ("/a/b", "/a", "/x/y", "/x/y/b"),
            ("/a/b", "/", "/", "/a/b"),
            ("/", "/", "/", "/"),
            ("/a/b", "/a", "/", "/b"),
            ("/a", "/", "/x", "/x/a"),
        ] {
            assert_eq!(rebase_path(path, from, to), moved_to, "{path} {from} {to}");
        }
    }
}
