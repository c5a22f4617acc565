//! The data structure behind the tree: nodes, names, data and child lists. ZooKeeper's rules, such as
//! versions, ACLs and quotas, are implemented on top of it in other modules.
//!
//! # Invariants
//!
//! * Every live node except the root is in the index under (parent ID, name), and in its parent's child list
//!   at the index `Node::position`.
//! * While a barrier is set, freed IDs below it are not reused. Every node created since the barrier was set
//!   therefore has an ID at or above the barrier, which is how snapshots recognize new nodes.
//! * For each child list, `totals` has the number of the parent's descendants and the total size of their
//!   data.
//! * `cached_parent` is a live node, and `cached_parent_path` is its path.

use super::children::ChildNameCache;
use super::footprint::{PARENT_BYTES, znode_bytes};
use super::index::{Index, KeyHash};
use super::node::{NONE, Node, ROOT};
use super::payload::{Payloads, SMALL_MAX};
use super::size_index::SizeIndex;
use super::slab::Slab;
use crate::limits::BYTES_PER_UNIT;
use crate::types::usage::list_reply_bytes;
use crate::types::{StatPersisted, Usage};
use bytes::Bytes;

/// Number of znodes that each change visits while the tree's memory is fragmented. Even if every change adds a
/// znode, a pass over all znodes ends long before their number has grown much.
const COMPACTED_PER_CHANGE: usize = 32;

/// A change stops compacting when it has moved this many bytes, which is four times as much as it can add to the
/// chunks.
const COMPACTED_BYTES_PER_CHANGE: usize = 4 * SMALL_MAX;

/// Number of paths that [`NodeStore::find_group`] resolves together.
pub(super) const GROUP_PATHS: usize = 32;

#[derive(Debug)]
pub(super) struct NodeStore {
    nodes: Slab<Node>,
    payloads: Payloads,
    /// The node that [`NodeStore::compact`] has visited last.
    compacted: u32,
    index: Index,
    /// The child lists, indexed by `Node::children`.
    lists: Slab<ChildList>,
    /// Nodes ordered by the size of their data.
    pub(super) by_data: SizeIndex,
    /// Parents ordered by [`NodeStore::list_bytes`].
    pub(super) by_list: SizeIndex,
    /// The lowest ID that a new node may get. It is above 0 only while snapshots are in progress.
    barrier: u32,
    /// The memory in use for the live nodes, in bytes.
    footprint: u64,
    live: usize,
    /// The parent of the most recently changed node. Consecutive changes often have the same parent, so
    /// caching it saves a path lookup.
    cached_parent: u32,
    cached_parent_path: String,
    /// Encoded child names for the listings in progress.
    pub(super) name_cache: ChildNameCache,
}

/// The running totals for a node that has children.
#[derive(Debug, Default, Clone, Copy)]
struct SubtreeTotals {
    /// The number of descendants and the total size of their data.
    usage: Usage,
    /// The number of creates, deletes and data updates among the descendants.
    writes: u64,
    /// The total length of the names of the direct children.
    name_bytes: u64,
}

#[derive(Debug, Default)]
struct ChildList {
    ids: Vec<u32>,
    totals: SubtreeTotals,
}

impl NodeStore {
    /// Creates a store that contains only a root with empty data.
    pub(super) fn new(seed: u64) -> NodeStore {
        let mut nodes = Slab::default();
        let mut root = Node::new(&StatPersisted::default());
        let mut payloads = Payloads::new();
        root.set_payload(payloads.store(b"", b""), 0, Some(0));
        nodes.insert(root, ROOT);
        NodeStore {
            nodes,
            payloads,
            compacted: ROOT,
            index: Index::new(seed),
            lists: Slab::default(),
            by_data: SizeIndex::default(),
            by_list: SizeIndex::default(),
            barrier: 0,
            footprint: znode_bytes(0),
            live: 1,
            cached_parent: ROOT,
            cached_parent_path: String::new(),
            name_cache: ChildNameCache::default(),
        }
    }

    /// Returns the number of live nodes, including the root.
    pub(super) fn live(&self) -> usize {
        self.live
    }

    pub(super) fn footprint(&self) -> u64 {
        self.footprint
    }

    #[inline]
    pub(super) fn node(&self, id: u32) -> &Node {
        &self.nodes[id]
    }

    #[inline]
    pub(super) fn node_mut(&mut self, id: u32) -> &mut Node {
        &mut self.nodes[id]
    }

    /// Returns the node's name followed by its data.
    #[inline]
    fn payload<'a>(&'a self, node: &Node) -> &'a [u8] {
        self.payloads.get(node.payload_location(), node.payload_len())
    }

    #[inline(always)]
    pub(super) fn name(&self, id: u32) -> &[u8] {
        let node = &self.nodes[id];
        &self.payload(node)[..node.name_len()]
    }

    #[inline]
    pub(super) fn data(&self, id: u32) -> Option<&[u8]> {
        let node = &self.nodes[id];
        node.data_len()?;
        Some(&self.payload(node)[node.name_len()..])
    }

    /// Returns the size of the data of the node with any allocated ID, or `None` if that is not in the tree.
    pub(super) fn attached_data_len(&self, id: u32) -> Option<usize> {
        let node = self.nodes.get(id)?;
        let len = node.data_len()?;
        // A snapshot may still hold a detached node, even after its parent has been released.
        self.nodes.get(node.parent)?;
        (id == ROOT || self.children(node.parent).get(node.position as usize) == Some(&id)).then_some(len)
    }

    /// Like [`NodeStore::data`], but the result stays valid when the node changes. Large data is not copied.
    pub(super) fn shared_data(&self, id: u32) -> Option<Bytes> {
        let node = &self.nodes[id];
        node.data_len()?;
        Some(self.payloads.share(node.payload_location(), node.payload_len(), node.name_len()))
    }

    /// Returns the IDs of the node's children, in no particular order. A snapshot may ask for those of a
    /// node that has been released since it was written.
    #[inline]
    pub(super) fn children(&self, id: u32) -> &[u32] {
        match self.nodes.get(id).map_or(NONE, |node| node.children) {
            NONE => &[],
            list => &self.lists[list].ids,
        }
    }

    fn counts(&self, id: u32) -> SubtreeTotals {
        match self.nodes[id].children {
            NONE => SubtreeTotals::default(),
            list => self.lists[list].totals,
        }
    }

    /// Returns the number of the node's descendants and the total size of their data.
    pub(super) fn descendant_usage(&self, id: u32) -> Usage {
        self.counts(id).usage
    }

    pub(super) fn writes_below(&self, id: u32) -> u64 {
        self.counts(id).writes
    }

    /// Returns the size in bytes of a `getChildren2` reply for this node.
    pub(super) fn list_bytes(&self, id: u32) -> u64 {
        list_reply_bytes(self.children(id).len() as u64, self.counts(id).name_bytes)
    }

    /// Updates the name totals of `parent` after a child was added to its list (`sign` is 1) or removed from
    /// it (`sign` is -1). `len` is the length of the child's name.
    fn count_name(&mut self, parent: u32, sign: i64, len: usize) {
        let list = self.nodes[parent].children;
        let children = self.lists[list].ids.len() as u64;
        let names = &mut self.lists[list].totals.name_bytes;
        let before = list_reply_bytes(children.wrapping_add_signed(-sign), *names);
        *names = names.wrapping_add_signed(sign * len as i64);
        self.by_list.resize(parent, before, list_reply_bytes(children, *names));
    }

    /// Adds the given deltas to the totals of node `at` and of all its ancestors. `at` must have a child
    /// list.
    #[inline(always)]
    fn add_to_totals(&mut self, mut at: u32, znodes: i64, bytes: i64, writes: u64) {
        loop {
            let node = &self.nodes[at];
            let list = node.children;
            let parent = node.parent;
            let below = &mut self.lists[list].totals;
            below.usage.znodes = below.usage.znodes.wrapping_add_signed(znodes);
            below.usage.bytes = below.usage.bytes.wrapping_add_signed(bytes);
            below.writes += writes;
            if at == ROOT {
                return;
            }
            at = parent;
        }
    }

    #[inline]
    pub(super) fn child(&self, parent: u32, name: &[u8]) -> Option<u32> {
        self.child_by_hash(parent, name, self.index.hash(parent, name))
    }

    #[inline]
    fn child_by_hash(&self, parent: u32, name: &[u8], hash: KeyHash) -> Option<u32> {
        self.index.find(hash, |id| {
            let node = &self.nodes[id];
            node.parent == parent
                && node.name_len() == name.len()
                && &self.payload(node)[..name.len()] == name
        })
    }

    /// Resolves a path by walking down from the root. Both `/` and the empty path refer to the root. Returns
    /// `None` if the node does not exist, or if the path is relative or has an empty component.
    #[inline]
    pub(super) fn find(&self, path: &str) -> Option<u32> {
        if matches!(path, "" | "/") {
            return Some(ROOT);
        }
        let (parent, name) = self.walk_to_parent(path)?;
        self.child(parent, name)
    }

    /// Resolves all components of a path but the last, and returns the resulting node with that component.
    #[inline]
    fn walk_to_parent<'p>(&self, path: &'p str) -> Option<(u32, &'p [u8])> {
        // Scan byte by byte: names are short, so this is faster than setting up a string search for each
        // slash.
        let mut at = ROOT;
        let mut rest = path.strip_prefix('/')?.as_bytes();
        while let Some(end) = rest.iter().position(|byte| *byte == b'/') {
            let (name, below) = rest.split_at(end);
            at = self.child(at, name)?;
            rest = below.get(1..).unwrap_or_default();
        }
        Some((at, rest))
    }

    /// Like [`NodeStore::find`] for each of up to [`GROUP_PATHS`] paths.
    ///
    /// A lookup reads the index, then the node and then its name, and in a large tree each of these misses the
    /// cache. Taking each step for all paths lets the processor overlap the misses. Consecutive siblings also share
    /// the walk to their parent.
    pub(super) fn find_group<'p>(&self, paths: impl Iterator<Item = &'p str>) -> [Option<u32>; GROUP_PATHS] {
        let mut ids = [None; GROUP_PATHS];
        let mut keys = [None; GROUP_PATHS];
        let mut parent = ROOT;
        let mut prefix: &[u8] = b"/";
        for (at, path) in paths.enumerate() {
            if matches!(path, "" | "/") {
                ids[at] = Some(ROOT);
                continue;
            }
            let sibling = path.as_bytes().strip_prefix(prefix).filter(|name| !has_slash(name));
            if let Some((id, name)) = sibling.map(|name| (parent, name)).or_else(|| self.walk_to_parent(path))
            {
                parent = id;
                prefix = &path.as_bytes()[..path.len() - name.len()];
                keys[at] = Some((parent, name, self.index.hash(parent, name)));
            }
        }
        let mut candidates = [None; GROUP_PATHS];
        for (candidate, &(_, _, hash)) in candidates.iter_mut().zip(keys.iter().flatten()) {
            *candidate = self.index.find(hash, |_| true);
        }
        for &id in candidates.iter().flatten() {
            std::hint::black_box(self.name(id).last().copied());
        }
        for (id, key) in ids.iter_mut().zip(&keys) {
            if let Some((parent, name, hash)) = *key {
                *id = self.child_by_hash(parent, name, hash);
            }
        }
        ids
    }

    /// Like [`NodeStore::find`], but resolves the parent through the parent cache. Used for writes.
    pub(super) fn find_cached(&mut self, path: &str) -> Option<u32> {
        match path.as_bytes().iter().rposition(|byte| *byte == b'/') {
            None | Some(0) => self.find(path),
            Some(at) => {
                let (parent, name) = path.split_at(at);
                let parent = self.find_parent(parent)?;
                self.child(parent, name.as_bytes().get(1..).unwrap_or_default())
            }
        }
    }

    /// Like [`NodeStore::find`], for the parent of a node that is about to change. The result is cached for
    /// the next call.
    pub(super) fn find_parent(&mut self, path: &str) -> Option<u32> {
        if self.cached_parent_path != path {
            self.cached_parent = self.find(path)?;
            self.cached_parent_path.clear();
            self.cached_parent_path.push_str(path);
        }
        Some(self.cached_parent)
    }

    /// Adds a node as a child of `parent` and returns its ID. The parent must not already have a child with
    /// this name.
    pub(super) fn attach(&mut self, parent: u32, name: &str, data: Option<&[u8]>, node: Node) -> u32 {
        let id = self.link(parent, name, data, node);
        self.index.insert(self.index.hash(parent, name.as_bytes()), id);
        id
    }

    fn link(&mut self, parent: u32, name: &str, data: Option<&[u8]>, mut node: Node) -> u32 {
        self.compact();
        let location = self.payloads.store(name.as_bytes(), data.unwrap_or_default());
        node.set_payload(location, name.len(), data.map(<[u8]>::len));
        node.parent = parent;
        self.link_stored(node, 1)
    }

    /// Adds a node whose parent and payload location are set, and counts it as `writes` writes. Lookups do
    /// not find the node until it is indexed.
    #[inline]
    pub(super) fn link_stored(&mut self, mut node: Node, writes: u64) -> u32 {
        let parent = node.parent;
        let name_len = node.name_len();
        let bytes = node.data_len().unwrap_or(0);
        node.position = self.list_of(parent).len() as u32;
        self.name_cache.invalidate(parent, node.position as usize);
        node.children = NONE;
        self.footprint += znode_bytes(node.payload_len());
        let id = self.nodes.insert(node, self.barrier);
        self.list_of(parent).push(id);
        self.add_to_totals(parent, 1, bytes as i64, writes);
        self.count_name(parent, 1, name_len);
        self.by_data.resize(id, 0, bytes as u64);
        self.live += 1;
        id
    }

    /// Indexes the newest nodes, whose IDs start at `first`, without reading their names. Returns those that
    /// need [`NodeStore::index_by_name`] instead.
    pub(super) fn index_by_hash(&mut self, first: u32, hashes: &[KeyHash]) -> Vec<u32> {
        assert_eq!(first as usize + hashes.len(), self.nodes.end() as usize, "the IDs are consecutive");
        self.index.insert_consecutive(first, hashes)
    }

    /// Indexes nodes. Fails with the ID of the first one that has the same path as another node.
    pub(super) fn index_by_name(&mut self, ids: &[u32]) -> Result<(), u32> {
        for &id in ids {
            let parent = self.nodes[id].parent;
            if self.child(parent, self.name(id)).is_some() {
                return Err(id);
            }
            let hash = self.index.hash(parent, self.name(id));
            self.index.insert(hash, id);
        }
        Ok(())
    }

    /// Lends the payloads to the loader of a snapshot, or takes them back. In between, no name or data may be
    /// accessed through the store.
    pub(super) fn swap_payloads(&mut self, payloads: &mut Payloads) {
        std::mem::swap(&mut self.payloads, payloads);
    }

    /// Returns the number of node IDs allocated so far, including those that have been freed.
    pub(super) fn allocated_ids(&self) -> u32 {
        self.nodes.end()
    }

    /// Brings the index entries of nodes that are about to be detached into the processor's cache. Long names
    /// are skipped, so that the work for each node is bounded.
    pub(super) fn prefetch(&self, ids: impl Iterator<Item = u32>) {
        let mut hashes = Vec::new();
        ids.for_each(|id| {
            let name = self.name(id);
            if name.len() <= BYTES_PER_UNIT {
                hashes.push(self.index.hash(self.nodes[id].parent, name));
            }
        });
        self.index.prefetch(&hashes);
    }

    /// Removes a childless node from the tree. Its ID and payload stay valid, so that snapshots can still
    /// read it, until [`NodeStore::release`] is called.
    pub(super) fn detach(&mut self, id: u32) {
        if id == self.cached_parent {
            self.cached_parent = ROOT;
            self.cached_parent_path.clear();
        }
        let parent = self.nodes[id].parent;
        let position = self.nodes[id].position as usize;
        let bytes = self.nodes[id].data_len().unwrap_or(0);
        self.add_to_totals(parent, -1, -(bytes as i64), 1);
        self.by_data.resize(id, bytes as u64, 0);
        let hash = self.index.hash(parent, self.name(id));
        self.index.remove(hash, id);
        let list = self.list_of(parent);
        // Snapshots rely on the fact that this moves only the last child, and only towards the front.
        list.swap_remove(position);
        let last = list.len();
        if let Some(&moved) = list.get(position) {
            self.nodes[moved].position = position as u32;
        }
        self.name_cache.invalidate(parent, position);
        self.name_cache.invalidate(parent, last);
        self.count_name(parent, -1, self.nodes[id].name_len());
        self.shrink_list(parent);
        self.footprint -= znode_bytes(self.nodes[id].payload_len());
        self.live -= 1;
    }

    /// Frees the data of a detached node, and keeps its name.
    pub(super) fn discard_data(&mut self, id: u32) {
        let node = &mut self.nodes[id];
        let location = self.payloads.replace_tail(node.payload_location(), node.name_len(), &[]);
        node.set_payload(location, node.name_len(), None);
    }

    /// Frees the ID and payload of a detached node.
    pub(super) fn release(&mut self, id: u32) {
        self.payloads.free(self.nodes[id].payload_location());
        self.nodes.remove(id);
        self.compact();
    }

    /// Compacts the next few payloads if memory is being wasted. Every change calls this, so compaction keeps
    /// pace with the load that causes the waste.
    #[inline]
    fn compact(&mut self) {
        if self.payloads.is_fragmented() {
            self.compact_next();
        }
    }

    #[cold]
    fn compact_next(&mut self) {
        let mut moved = 0;
        for _ in 0..COMPACTED_PER_CHANGE {
            self.compacted = (self.compacted + 1) % self.nodes.end();
            // A released node has an empty payload, which never moves.
            if let Some(node) = self.nodes.get(self.compacted)
                && let Some(location) = self.payloads.compact(node.payload_location(), node.payload_len())
            {
                let node = &mut self.nodes[self.compacted];
                node.set_payload(location, node.name_len(), node.data_len());
                moved += node.payload_len();
                if moved >= COMPACTED_BYTES_PER_CHANGE {
                    return;
                }
            }
        }
    }

    /// Replaces a node's data. Returns the length of the old data, or `None` if it was null.
    #[inline(always)]
    pub(super) fn set_data(&mut self, id: u32, data: Option<&[u8]>) -> Option<usize> {
        self.compact();
        let node = &self.nodes[id];
        match data {
            // Data of the same length changes neither the payload's location nor any total of sizes.
            Some(data) if node.data_len() == Some(data.len()) && id != ROOT => {
                let parent = node.parent;
                let payload = self.payloads.get_mut(node.payload_location(), node.payload_len());
                payload[node.name_len()..].copy_from_slice(data);
                self.add_to_totals(parent, 0, 0, 1);
                Some(data.len())
            }
            _ => self.resize_data(id, data),
        }
    }

    /// Like [`NodeStore::set_data`], for data of any length.
    fn resize_data(&mut self, id: u32, data: Option<&[u8]>) -> Option<usize> {
        let node = &mut self.nodes[id];
        let before = node.data_len();
        let old = node.payload_len();
        let name = node.name_len();
        let len = name + data.map_or(0, <[u8]>::len);
        let mut location = node.payload_location();
        if Payloads::fits(old, len) {
            self.payloads.get_mut(location, len)[name..].copy_from_slice(data.unwrap_or_default());
        } else {
            location = self.payloads.replace_tail(location, name, data.unwrap_or_default());
        }
        node.set_payload(location, name, data.map(<[u8]>::len));
        let parent = node.parent;
        let grown = len as i64 - old as i64;
        self.footprint = self.footprint + znode_bytes(len) - znode_bytes(old);
        if id != ROOT {
            self.add_to_totals(parent, 0, grown, 1);
        }
        self.by_data.resize(id, (old - name) as u64, (len - name) as u64);
        before
    }

    /// Returns the full path of a node. The root's path is `/`.
    pub(super) fn path(&self, id: u32) -> String {
        // Walk up to the root twice: first to compute the length, then to fill in the names from right to
        // left.
        let mut at = id;
        let mut len = 0;
        while at != ROOT {
            len += 1 + self.nodes[at].name_len();
            at = self.nodes[at].parent;
        }
        let mut path = vec![b'/'; len.max(1)];
        (at, len) = (id, path.len());
        while at != ROOT {
            let name = self.name(at);
            path[len - name.len()..len].copy_from_slice(name);
            len -= name.len() + 1;
            at = self.nodes[at].parent;
        }
        text(path)
    }

    /// Sets the barrier to the lowest ID that has never been allocated, and returns that ID. An existing
    /// barrier is moved up.
    pub(super) fn set_barrier(&mut self) -> u32 {
        self.barrier = self.nodes.end();
        self.barrier
    }

    /// Removes the barrier, which makes all freed IDs available for reuse.
    pub(super) fn lift_barrier(&mut self) {
        self.barrier = 0;
    }

    /// Returns the child list of `parent`, creating it if necessary.
    fn list_of(&mut self, parent: u32) -> &mut Vec<u32> {
        if self.nodes[parent].children == NONE {
            self.nodes[parent].children = self.lists.insert(ChildList::default(), 0);
            self.footprint += PARENT_BYTES;
        }
        &mut self.lists[self.nodes[parent].children].ids
    }

    /// Frees the child list of `parent` if it is empty, or shrinks it if most of its capacity is unused.
    fn shrink_list(&mut self, parent: u32) {
        let number = self.nodes[parent].children;
        if number == NONE {
            return;
        }
        let list = &mut self.lists[number].ids;
        if list.is_empty() {
            self.lists.remove(number);
            self.nodes[parent].children = NONE;
            self.footprint -= PARENT_BYTES;
        } else if list.capacity() > 64 && list.len() < list.capacity() / 4 {
            list.shrink_to(list.len() * 2);
        }
    }
}

/// Does not stop at the first slash, so that the compiler can compare many bytes at once.
fn has_slash(text: &[u8]) -> bool {
    text.iter().fold(false, |found, byte| found | (*byte == b'/'))
}

/// Converts a path assembled from node names to a `String`. Names are always valid UTF-8, so the lossy
/// fallback is never used.
pub(super) fn text(bytes: Vec<u8>) -> String {
    match String::from_utf8(bytes) {
        Ok(text) => text,
        Err(e) => String::from_utf8_lossy(e.as_bytes()).into_owned(),
    }
}

#[cfg(test)]
impl NodeStore {
    /// Asserts that the nodes, child lists, totals and indexes are consistent, and calls `each` for every
    /// live node.
    pub(super) fn check_shape(&self, mut each: impl FnMut(u32)) {
        let mut locations = std::collections::HashSet::new();
        let mut open = vec![ROOT];
        let mut seen = 0;
        let mut footprint = 0;
        let mut by_data = SizeIndex::default();
        let mut by_list = SizeIndex::default();
        while let Some(id) = open.pop() {
            seen += 1;
            let mut below = Usage::default();
            for &child in self.children(id) {
                let of_child = self.descendant_usage(child);
                below.znodes += 1 + of_child.znodes;
                below.bytes += self.data(child).map_or(0, <[u8]>::len) as u64 + of_child.bytes;
            }
            assert_eq!(below, self.descendant_usage(id));
            let names = self.children(id).iter().map(|child| self.name(*child).len() as u64);
            assert_eq!(names.sum::<u64>(), self.counts(id).name_bytes);
            by_data.resize(id, 0, self.data(id).map_or(0, <[u8]>::len) as u64);
            by_list.resize(id, 0, self.list_bytes(id));
            each(id);
            let node = self.node(id);
            footprint += znode_bytes(node.payload_len()) + PARENT_BYTES * u64::from(node.children != NONE);
            if node.payload_len() > 0 {
                let location = node.payload_location();
                assert!(locations.insert((location.class, location.slot)), "two payloads in one place");
            }
            for (i, &child) in self.children(id).iter().enumerate() {
                let c = self.node(child);
                assert_eq!((c.parent, c.position), (id, i as u32));
                assert_eq!(self.child(id, self.name(child)), Some(child));
                open.push(child);
            }
        }
        assert_eq!(seen, self.live);
        assert_eq!((&by_data, &by_list), (&self.by_data, &self.by_list));
        assert_eq!(self.find(&self.cached_parent_path), Some(self.cached_parent));
        assert_eq!(self.index.len(), self.live - 1);
        assert_eq!(footprint, self.footprint);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_collision_is_not_a_duplicate() {
        let mut store = NodeStore::new(1);
        let ids = ["a", "b", "b"].map(|name| store.link(ROOT, name, None, Node::default()));
        let collisions = store.index_by_hash(ids[0], &[KeyHash::of_child(1, ROOT, b"a"); 3]);
        assert_eq!(collisions, ids[1..]);
        assert_eq!(store.index_by_name(&collisions), Err(ids[2]));
        assert_eq!([store.find("/a"), store.find("/b")], [Some(ids[0]), Some(ids[1])]);
    }

    #[test]
    fn scattered_survivors_do_not_keep_their_chunks() {
        check_survivors((1000..2000).step_by(200), 20_000);
        check_survivors((2500..15_000).step_by(3000), 3500);
    }

    fn check_survivors(sizes: impl Iterator<Item = usize>, count: u32) {
        let mut store = NodeStore::new(1);
        let mut survivors = Vec::new();
        for size in sizes {
            let create = |n: u32| {
                let data = vec![n as u8; size];
                (store.link(ROOT, &format!("{size}-{n}"), Some(&data), Node::default()), data)
            };
            let nodes: Vec<_> = (0..count).map(create).collect();
            for (n, (id, data)) in nodes.into_iter().enumerate() {
                if n % 30 == 0 {
                    survivors.push((id, data));
                } else {
                    store.set_data(id, None);
                }
            }
        }
        assert!(store.payloads.held() < 24 << 20, "{} bytes of 150 MB are kept", store.payloads.held());
        for (id, data) in survivors {
            let node = store.node(id);
            assert_eq!(
                store.payloads.get(node.payload_location(), node.payload_len())[node.name_len()..],
                data
            );
        }
    }
}
