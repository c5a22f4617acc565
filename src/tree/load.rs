//! Builds a tree from the records of a snapshot (ZooKeeper's `DataTree.deserialize`).
//!
//! ZooKeeper's snapshots are fuzzy. They may contain nodes that changed after the snapshot began, and those
//! nodes may refer to ACL IDs that are missing from the ACL table at the start of the file. Replaying the
//! transaction log afterwards corrects both. Until the log sets the ACL of such a node, the node has a
//! placeholder ACL that grants no permissions.
//!
//! Loading fails with a [`LoadError`] if a node appears twice or before its parent.

use super::node::{Node, ROOT};
use super::{Tree, TreeConfig};
use crate::error::Culprit;
use crate::limits::{INDEXED_AT_ONCE, QUOTED_INPUT};
use crate::txn::snapshot::SnapshotNode;
use crate::types::{Acl, Id, Zxid, mutant, path};
use std::fmt;

/// The reason why a snapshot's records do not form a valid tree.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LoadError {
    /// The parent of this path does not appear earlier in the snapshot.
    ParentMissing(String),
    /// This path is not empty and does not start with a slash.
    NotAPath(String),
    /// This path appears more than once.
    DuplicatePath(String),
}

impl LoadError {
    /// Returns [`Culprit::Disk`], because every load error means that the snapshot is damaged.
    pub(crate) fn culprit(&self) -> Culprit {
        Culprit::Disk
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, path) = match self {
            LoadError::ParentMissing(p) => ("a znode whose parent is missing", p),
            LoadError::NotAPath(p) => ("a znode with an invalid path", p),
            LoadError::DuplicatePath(p) => ("a duplicate znode", p),
        };
        let quoted: String = path.chars().take(QUOTED_INPUT).collect();
        write!(
            f,
            "{}: the snapshot contains {what}: {quoted:?}; start from an older snapshot",
            self.culprit()
        )
    }
}

impl std::error::Error for LoadError {}

/// Builds a [`Tree`] from a snapshot. Add the ACLs first, then the nodes, and then call
/// [`TreeBuilder::finish`].
///
/// Snapshots are written depth-first, so a node's parent is almost always the previous node or one of its
/// ancestors, and can be found without an index lookup. That allows nodes to be indexed in batches of
/// [`INDEXED_AT_ONCE`]. Indexing is not deferred until the end, so that the tree is ready soon after the last
/// record arrives.
#[derive(Debug)]
pub(crate) struct TreeBuilder {
    tree: Tree,
    has_root: bool,
    /// The path of the most recently added node.
    path: String,
    /// The most recently added node and its ancestors, excluding the root, as (node ID, path length) pairs.
    ancestors: Vec<(u32, usize)>,
    /// All nodes with an ID lower than this have been indexed.
    indexed: u32,
    unknown_acls: u64,
}

impl TreeBuilder {
    /// Creates a builder with an empty tree.
    pub(crate) fn new(cfg: TreeConfig) -> TreeBuilder {
        TreeBuilder {
            tree: Tree::bare(cfg),
            has_root: false,
            path: String::new(),
            ancestors: Vec::new(),
            indexed: ROOT + 1,
            unknown_acls: 0,
        }
    }

    /// Adds one entry of the snapshot's ACL table.
    pub(crate) fn acl(&mut self, id: i64, list: Vec<Acl>) {
        self.tree.acls.load(id, list);
    }

    /// Adds one node. Its parent must have been added before.
    pub(crate) fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), LoadError> {
        if node.path.is_empty() {
            return self.root(node);
        }
        let (parent_path, name) =
            path::split(node.path).ok_or_else(|| LoadError::NotAPath(node.path.to_owned()))?;
        let parent = self.parent(node.path, parent_path)?;
        let mut new = Node::new(&node.stat);
        if mutant::on("pzxid-forgotten") {
            new = Node::new(&crate::types::StatPersisted { pzxid: node.stat.czxid, ..node.stat });
        }
        if mutant::on("cversion-forgotten") {
            new = Node::new(&crate::types::StatPersisted { cversion: 0, ..node.stat });
        }
        new.acl = self.slot(node.acl);
        let new = self.tree.with_digest(node.path, node.data, new);
        let id = self.tree.store.attach_unindexed(parent, name, node.data, new);
        self.tree.register_node(id, node.path);
        if self.tree.store.allocated_ids() - self.indexed >= INDEXED_AT_ONCE {
            self.index()?;
        }
        self.ancestors.push((id, node.path.len()));
        self.path.clear();
        self.path.push_str(node.path);
        Ok(())
    }

    fn root(&mut self, node: &SnapshotNode<'_>) -> Result<(), LoadError> {
        if self.has_root {
            return Err(LoadError::DuplicatePath("/".to_owned()));
        }
        self.has_root = true;
        let mut new = Node::new(&node.stat);
        new.acl = self.slot(node.acl);
        self.tree.replace(ROOT, node, &new);
        Ok(())
    }

    /// Returns the node ID of the parent of `path`.
    fn parent(&mut self, path: &str, parent_path: &str) -> Result<u32, LoadError> {
        if !self.has_root || !path.starts_with('/') {
            return Err(LoadError::ParentMissing(path.to_owned()));
        }
        if parent_path == "/" {
            self.ancestors.clear();
            return Ok(ROOT);
        }
        // Fast path: in depth-first order, the parent is on the stack of ancestors.
        while self.ancestors.last().is_some_and(|(_, len)| *len > parent_path.len()) {
            self.ancestors.pop();
        }
        if let Some(&(id, len)) = self.ancestors.last()
            && self.path.get(..len) == Some(parent_path)
        {
            return Ok(id);
        }
        // The snapshot is not in depth-first order here. Bring the index up to date and look the parent up.
        self.index()?;
        self.ancestors.clear();
        self.tree.find_raw(parent_path).ok_or_else(|| LoadError::ParentMissing(path.to_owned()))
    }

    /// Indexes the nodes added since the last call. This is also where duplicate paths are detected.
    fn index(&mut self) -> Result<(), LoadError> {
        let from = std::mem::replace(&mut self.indexed, self.tree.store.allocated_ids());
        self.tree.store.index_from(from).map_err(|id| LoadError::DuplicatePath(self.tree.store.path(id)))
    }

    /// Returns the slot for an ACL ID and retains it. An unknown ID gets a placeholder ACL that grants no
    /// permissions.
    fn slot(&mut self, id: i64) -> u32 {
        if let Some(slot) = self.tree.acls.retain_by_id(id) {
            return slot;
        }
        self.unknown_acls += 1;
        let nobody = Acl { perms: 0, id: Id::new("world", "anyone") };
        self.tree.acls.load(id, vec![nobody]);
        self.tree.acls.retain_by_id(id).unwrap_or(super::acl::OPEN_SLOT)
    }

    /// Returns the number of ACL IDs that nodes referred to but the snapshot's ACL table did not contain.
    /// This is normal for a fuzzy snapshot, as long as replaying the log replaces those ACLs.
    #[cfg(test)]
    pub(crate) fn unknown_acls(&self) -> u64 {
        self.unknown_acls
    }

    /// Returns the finished tree, after recomputing the quota usage and dropping unused ACLs.
    pub(crate) fn finish(mut self, last_zxid: Zxid) -> Result<Tree, LoadError> {
        self.index()?;
        self.tree.setup_quotas();
        self.tree.acls.purge_unused();
        self.tree.last_zxid = last_zxid;
        if mutant::on("digest-misloaded") {
            self.tree.digest = self.tree.digest.wrapping_add(1);
        }
        Ok(self.tree)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Owner, StatPersisted};

    fn node(path: &str) -> SnapshotNode<'_> {
        SnapshotNode { path, data: Some(b"x"), acl: -1, stat: StatPersisted::default() }
    }

    fn load(paths: &[&str]) -> Result<Tree, LoadError> {
        let mut builder = TreeBuilder::new(TreeConfig::default());
        for path in paths {
            builder.node(&node(path))?;
        }
        builder.finish(Zxid(5))
    }

    #[test]
    fn any_order_with_parents_first_gives_the_same_tree() {
        let deep = load(&["", "/a", "/a/b", "/a/b/c", "/a/d", "/ab", "/ab/b"]).unwrap();
        let wide = load(&["", "/ab", "/a", "/ab/b", "/a/d", "/a/b", "/a/b/c"]).unwrap();
        assert_eq!(super::super::model::dump(&deep), super::super::model::dump(&wide));
        assert_eq!(deep.digest(), wide.digest());
        assert_eq!(deep.approximate_data_size(), wide.approximate_data_size());
        assert_eq!(deep.approximate_data_size() as i64, deep.compute_data_size());
        assert_eq!((deep.node_count(), deep.last_zxid()), (8, Zxid(5)));
        deep.check_shape();
        wide.check_shape();
    }

    #[test]
    fn load_errors_name_the_offending_path() {
        assert_eq!(load(&["", "/a/b"]).err(), Some(LoadError::ParentMissing("/a/b".into())));
        assert_eq!(load(&["", "/a", "/b", "/c/b"]).err(), Some(LoadError::ParentMissing("/c/b".into())));
        assert_eq!(load(&["/a"]).err(), Some(LoadError::ParentMissing("/a".into())));
        assert_eq!(load(&["", "a"]).err(), Some(LoadError::NotAPath("a".into())));
        assert_eq!(load(&["", "/a", "/a/b", "/a"]).err(), Some(LoadError::DuplicatePath("/a".into())));
        assert_eq!(load(&["", "/b", "/a", "/b/x", "/a"]).err(), Some(LoadError::DuplicatePath("/a".into())));
        assert_eq!(load(&["", ""]).err(), Some(LoadError::DuplicatePath("/".into())));
        let text = LoadError::ParentMissing("/c/b".into()).to_string();
        assert!(text.starts_with("disk: ") && text.contains("/c/b"), "{text}");
    }

    #[test]
    fn an_acl_id_that_the_table_lacks_allows_nothing_until_the_log_sets_it() {
        let mut builder = TreeBuilder::new(TreeConfig::default());
        builder.acl(3, vec![Acl::open()]);
        builder.acl(4, vec![Acl::read_only()]);
        builder.node(&node("")).unwrap();
        builder.node(&SnapshotNode { acl: 3, ..node("/a") }).unwrap();
        builder.node(&SnapshotNode { acl: 9, ..node("/b") }).unwrap();
        assert_eq!(builder.unknown_acls(), 1);
        let mut tree = builder.finish(Zxid(5)).unwrap();
        assert_eq!(tree.get("/b").unwrap().acl().iter().map(|a| a.perms).collect::<Vec<_>>(), [0]);
        assert_eq!(
            (tree.get("/b").unwrap().acl_id(), tree.acl_count()),
            (9, 2),
            "ACL 4 is unused and was dropped"
        );
        tree.set_acl("/b", &[Acl::read_only()], 1).unwrap();
        assert_eq!((tree.get("/b").unwrap().acl_id(), tree.acl_count()), (10, 2));
    }

    #[test]
    fn a_snapshot_continues_after_the_memory_of_its_current_parent_is_freed() {
        let paths: Vec<String> = (0..500).flat_map(|n| [format!("/{n}"), format!("/{n}/a")]).collect();
        let all: Vec<&str> = [""].into_iter().chain(paths.iter().map(String::as_str)).collect();
        for written in [256, 512, 768] {
            let mut tree = load(&all).unwrap();
            let mut cursor = tree.begin_snapshot();
            while cursor.nodes() < written {
                tree.snapshot_chunk(&mut cursor, 1, &mut Vec::new());
            }
            for path in paths.iter().rev() {
                tree.delete(path.into(), Zxid(6), &mut Default::default()).unwrap();
            }
            while tree.snapshot_chunk(&mut cursor, 1000, &mut Vec::new()) {}
            assert_eq!(cursor.nodes(), 1001);
            assert_eq!(tree.footprint(), load(&[""]).unwrap().footprint());
        }
    }

    #[test]
    fn owners_are_found_again() {
        let mut builder = TreeBuilder::new(TreeConfig { extended_types: true, ..TreeConfig::default() });
        builder.node(&node("")).unwrap();
        for (path, owner) in [("/e", 77), ("/c", i64::MIN), ("/t", Owner::encode_ttl(9))] {
            let stat = StatPersisted { ephemeral_owner: owner, cversion: 1, ..StatPersisted::default() };
            builder.node(&SnapshotNode { stat, ..node(path) }).unwrap();
        }
        let mut tree = builder.finish(Zxid(5)).unwrap();
        assert_eq!(tree.ephemerals(77).collect::<Vec<_>>(), ["/e"]);
        assert_eq!(tree.expiry_candidates(10, 0, 9), ["/c", "/t"]);
        tree.kill_session_directly(77);
        assert_eq!((tree.ephemerals_count(), tree.get("/").unwrap().persisted().pzxid), (0, 5));
    }
}
