//! Point-in-time snapshots that are serialized in chunks while transactions continue to be applied.
//!
//! [`Tree::begin_snapshot`] copies no nodes and no ACLs. Instead, later transactions preserve whatever the
//! snapshot has not written yet:
//!
//! * When such a node is first modified, its old state is saved as a *pre-image*.
//! * When such a node is deleted, it is detached from the tree but stays in memory as a *zombie*, recorded
//!   under the ID of its parent.
//! * A node created after the snapshot began is skipped. It is recognized by its ID, which is at or above the
//!   snapshot's *barrier*.
//!
//! # Memory
//!
//! Under heavy writes, the pre-images could grow to a second copy of the tree. But ZooKeeper's format requires
//! only that a parent precedes its children. When the pre-images exceed a limit, the snapshot therefore interrupts
//! its traversal and writes them *early*, together with any ancestors that are still missing. That frees them, and
//! those nodes never need another pre-image. A snapshot that is written at least as fast as the log thus needs
//! little memory. One that has stalled can be [abandoned](Tree::abandon_snapshots).
//!
//! # Invariants
//!
//! * The output is the tree as it was when the snapshot began, regardless of what is applied between chunks.
//! * A parent is written before its children.
//! * A child list is read in batches from back to front. Deleting a child only moves the last child towards
//!   the front, so no child is missed. A child that is encountered twice is skipped, because it is already
//!   marked as visited.
//! * Each ancestor of a snapshot's zombie is either in the tree or a zombie of the same snapshot, so the path of
//!   every unwritten node can be built.
//! * No node ID below a snapshot's barrier is reused until that snapshot ends.
//! * A pre-image is freed as soon as its snapshot has written it. When a snapshot ends, its remaining pre-images
//!   are handed to the caller to drop, and its zombies are freed by later transactions in bounded steps.

use super::Tree;
use super::acl::{AclList, AclSlots};
use super::footprint::znode_bytes;
use super::images::{PreImage, PreImages};
use super::node::ROOT;
use super::store::{NodeStore, text};
use crate::jute::Sink;
use crate::limits::SNAPSHOT_CHILDREN_AT_ONCE;
use crate::txn::snapshot::{SnapshotNode, encode_end, encode_head, encode_node};
use crate::types::{Zxid, mutant};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::collections::btree_map::IntoIter;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Maximum number of cleanup steps that one transaction performs for snapshots that have ended. A step frees
/// at most one zombie.
const FREED_AT_ONCE: usize = 64;

/// Maximum size of the data that a zombie keeps until its snapshots end, in bytes. Longer data becomes a
/// pre-image, which is freed as soon as it is written.
const ZOMBIE_DATA_BYTES: usize = 256;

/// A set of nodes, indexed by node ID.
///
/// The snapshot thread sets bits while it holds only the tree's read lock, which is why they are atomic.
/// Transactions test them under the write lock, so the lock provides all the ordering that is needed.
#[derive(Debug)]
struct NodeBitmap(Vec<AtomicU64>);

impl NodeBitmap {
    fn new(nodes: u32) -> NodeBitmap {
        NodeBitmap((0..nodes.div_ceil(64)).map(|_| AtomicU64::new(0)).collect())
    }

    fn set(&self, id: u32) {
        self.0[id as usize / 64].fetch_or(1 << (id % 64), Relaxed);
    }

    fn has(&self, id: u32) -> bool {
        self.0[id as usize / 64].load(Relaxed) & 1 << (id % 64) != 0
    }
}

/// The tree's state for one snapshot in progress.
#[derive(Debug)]
struct ActiveSnapshot {
    /// Identifies the matching [`SnapshotCursor`], by pointer equality.
    identity: Arc<()>,
    /// Nodes with this ID or a higher one were created after the snapshot began.
    barrier: u32,
    written: NodeBitmap,
    /// The nodes that the traversal has reached. A node that was written early still has to be visited, because
    /// its children may not have been written.
    visited: NodeBitmap,
    images: Mutex<PreImages>,
    /// The IDs of deleted nodes that the snapshot still needed, by the ID of their parent.
    zombies: BTreeMap<u32, Vec<u32>>,
    zombie_bytes: u64,
}

impl ActiveSnapshot {
    fn must_write(&self, id: u32) -> bool {
        id < self.barrier && !self.written.has(id)
    }

    fn must_visit(&self, id: u32) -> bool {
        id < self.barrier && !self.visited.has(id)
    }

    fn must_keep(&self, id: u32) -> bool {
        self.must_visit(id) || self.zombies.contains_key(&id)
    }

    fn retained_bytes(&self) -> u64 {
        self.images.lock().bytes() + self.zombie_bytes
    }
}

/// The zombies of a snapshot that has ended, waiting to be freed.
#[derive(Debug)]
struct PendingCleanup {
    zombies: IntoIter<u32, Vec<u32>>,
    /// The zombies of one parent, which are being freed now.
    current: Vec<u32>,
}

/// The tree's state for all snapshots, both those in progress and those awaiting cleanup.
#[derive(Debug, Default)]
pub(super) struct SnapshotTracker {
    active: Vec<ActiveSnapshot>,
    /// Reference counts of the zombies that more than one snapshot holds.
    shared: BTreeMap<u32, usize>,
    cleanups: Vec<PendingCleanup>,
}

/// The position of a snapshot in progress, held by the code that writes it out.
///
/// The cursor must be passed to [`Tree::end_snapshot`]. Until then, the tree keeps preserving old nodes for
/// it.
#[derive(Debug)]
#[must_use = "a snapshot must be ended with `Tree::end_snapshot`"]
pub struct SnapshotCursor {
    identity: Arc<()>,
    zxid: Zxid,
    digest: Option<(Zxid, i64)>,
    acls: AclSlots,
    levels: Vec<TraversalFrame>,
    path: Vec<u8>,
    started: bool,
    complete: bool,
    nodes: u64,
    /// The size of the pre-images above which they are written early, in bytes.
    image_limit: u64,
    /// Whether the pre-images have exceeded that limit, and have not all been written since.
    writes_early: bool,
}

/// Memory left over from a snapshot that has ended. Drop it after releasing the tree's lock, because freeing
/// it can be slow.
#[derive(Debug)]
pub struct SnapshotGarbage {
    _snapshot: Option<ActiveSnapshot>,
    _cursor: Option<SnapshotCursor>,
}

/// One level of the depth-first traversal: a parent whose children are being written.
#[derive(Debug)]
struct TraversalFrame {
    parent: u32,
    path_len: usize,
    /// The children that have been copied from the child list but not visited yet.
    batch: std::vec::IntoIter<u32>,
    /// The positions below this index in the parent's child list have not been read yet.
    unread: usize,
    /// Number of the parent's zombies that have been visited.
    zombies: usize,
}

impl TraversalFrame {
    /// Returns the next child to visit. Zombies come last, because a live child may still become a zombie
    /// while the list is being read.
    fn next(&mut self, store: &NodeStore, active: &ActiveSnapshot) -> Option<u32> {
        if let Some(id) = self.batch.next() {
            return Some(id);
        }
        let living = store.children(self.parent);
        // The list may have shrunk since the previous batch.
        let end = self.unread.min(living.len());
        self.unread = end.saturating_sub(SNAPSHOT_CHILDREN_AT_ONCE);
        self.batch = Vec::from(&living[self.unread..end]).into_iter();
        self.batch.next().or_else(|| {
            let zombie = *active.zombies.get(&self.parent)?.get(self.zombies)?;
            self.zombies += 1;
            Some(zombie)
        })
    }
}

impl SnapshotCursor {
    /// Returns the zxid of the last transaction that the snapshot includes. The snapshot file is named after
    /// it.
    pub(crate) fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Returns the zxid and digest for the snapshot's trailer. Returns `None` if digests are disabled or no
    /// transaction has been applied.
    pub(crate) fn digest(&self) -> Option<(Zxid, i64)> {
        self.digest
    }

    /// Returns the ACL table as it was when the snapshot began.
    pub fn acls(&self) -> impl Iterator<Item = (i64, &AclList)> {
        self.acls.iter()
    }

    /// Encodes the part of a snapshot that precedes the nodes: the sessions, given as (ID, timeout in
    /// milliseconds), and the ACL table.
    pub fn encode_head<S: Sink + ?Sized>(&self, sessions: &[(i64, i32)], out: &mut S) {
        let mut acls: Vec<_> = self.acls().map(|(id, list)| (id, &**list)).collect();
        if mutant::on("snapshot-lacks-acl") {
            acls.truncate(1);
        }
        encode_head(sessions, &acls, out);
    }

    /// Sets the size of the pre-images above which they are written early, in bytes.
    pub(crate) fn set_image_limit(&mut self, bytes: u64) {
        self.image_limit = bytes;
    }

    /// Returns whether the next chunk frees memory, and should therefore not be delayed.
    pub(crate) fn is_urgent(&self) -> bool {
        self.writes_early
    }

    /// Returns the number of nodes written so far.
    #[cfg(test)]
    pub(crate) fn nodes(&self) -> u64 {
        self.nodes
    }

    /// Returns whether all nodes and the end marker have been written.
    ///
    /// If the tree is replaced or the snapshot is abandoned, [`Tree::snapshot_chunk`] stops early and
    /// this stays `false`. The caller must then discard the file.
    pub(crate) fn is_complete(&self) -> bool {
        self.complete
    }
}

impl Tree {
    /// Starts a snapshot of the current state. Several snapshots may be in progress at once.
    pub fn begin_snapshot(&mut self) -> SnapshotCursor {
        assert!(self.is_at_txn_boundary(), "a snapshot was started in the middle of a transaction");
        let barrier = self.store.set_barrier();
        let identity = Arc::new(());
        self.snapshots.active.push(ActiveSnapshot {
            identity: identity.clone(),
            barrier,
            written: NodeBitmap::new(barrier),
            visited: NodeBitmap::new(barrier),
            images: Mutex::default(),
            zombies: BTreeMap::new(),
            zombie_bytes: 0,
        });
        let known = self.cfg.digest && self.last_zxid != Zxid::ZERO;
        SnapshotCursor {
            identity,
            zxid: self.last_zxid,
            digest: known.then_some((self.last_zxid, self.digest)),
            acls: self.acls.slots().clone(),
            levels: Vec::new(),
            path: Vec::new(),
            started: false,
            complete: false,
            nodes: 0,
            image_limit: u64::MAX,
            writes_early: false,
        }
    }

    /// Appends about `budget_bytes` of encoded nodes to `out`, and the end marker after the last node.
    /// Returns whether there is more to write.
    pub fn snapshot_chunk(
        &self,
        cursor: &mut SnapshotCursor,
        budget_bytes: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        // If the cursor is unknown, it was abandoned, or belongs to a tree that this one has replaced.
        let Some(active) = self.snapshots.active.iter().find(|a| Arc::ptr_eq(&a.identity, &cursor.identity))
        else {
            return false;
        };
        // Charge one byte of the budget for each child, so that a long run of children that need not be written
        // cannot keep the lock held indefinitely.
        let start = out.len();
        let mut children = 0;
        if !cursor.started {
            cursor.started = true;
            self.visit(active, cursor, ROOT, out);
        }
        cursor.writes_early |= active.images.lock().bytes() > cursor.image_limit;
        while cursor.writes_early && out.len() - start < budget_bytes {
            self.write_early(active, cursor, out);
        }
        while out.len() - start + children < budget_bytes {
            let Some(level) = cursor.levels.last_mut() else {
                if !cursor.complete {
                    encode_end(out);
                    cursor.complete = true;
                }
                return false;
            };
            match level.next(&self.store, active) {
                None => {
                    cursor.levels.pop();
                }
                Some(id) if !active.must_visit(id) => children += 1,
                Some(id) => {
                    cursor.path.truncate(level.path_len);
                    cursor.path.push(b'/');
                    cursor.path.extend_from_slice(self.store.name(id));
                    self.visit(active, cursor, id, out);
                    children += 1;
                }
            }
        }
        true
    }

    /// Writes node `id` under the path `cursor.path`, unless it was written early. If the node has children,
    /// pushes a traversal frame for them.
    fn visit(&self, active: &ActiveSnapshot, cursor: &mut SnapshotCursor, id: u32, out: &mut Vec<u8>) {
        if active.must_write(id) {
            let path = std::str::from_utf8(&cursor.path)
                .map_or_else(|_| text(cursor.path.clone()).into(), std::borrow::Cow::from);
            self.write_node(active, &cursor.acls, id, &path, out);
            cursor.nodes += 1;
        }
        active.visited.set(id);
        let living = self.store.children(id).len();
        if living > 0 || active.zombies.contains_key(&id) {
            let path_len = cursor.path.len();
            let batch = Default::default();
            cursor.levels.push(TraversalFrame { parent: id, path_len, batch, unread: living, zombies: 0 });
        }
    }

    /// Writes one node that has a pre-image, or the highest of its ancestors that has not been written.
    fn write_early(&self, active: &ActiveSnapshot, cursor: &mut SnapshotCursor, out: &mut Vec<u8>) {
        let Some(mut id) = active.images.lock().any() else {
            cursor.writes_early = false;
            return;
        };
        // The root is written first, so this loop ends.
        while active.must_write(self.store.node(id).parent) {
            id = self.store.node(id).parent;
        }
        self.write_node(active, &cursor.acls, id, &self.store.path(id), out);
        cursor.nodes += 1;
    }

    /// Encodes a node, using its pre-image if it has one. `acls` is the snapshot's own copy of the ACL table,
    /// because the live table may have reused the node's slot.
    fn write_node(&self, active: &ActiveSnapshot, acls: &AclSlots, id: u32, path: &str, out: &mut Vec<u8>) {
        let node = self.store.node(id);
        let image = active.images.lock().take(id);
        let (stat, data, slot) = match &image {
            Some(image) => (image.stat, image.data.as_deref(), image.acl),
            None => (node.stat(), self.store.data(id), node.acl),
        };
        encode_node(&SnapshotNode { path, data, acl: acls.id(slot), stat }, out);
        active.written.set(id);
    }

    /// Ends a snapshot, whether or not it is complete. Drop the returned value after releasing the tree's
    /// lock. The snapshot's zombies are freed gradually by later transactions.
    pub fn end_snapshot(&mut self, cursor: SnapshotCursor) -> SnapshotGarbage {
        let at = self.snapshots.active.iter().position(|a| Arc::ptr_eq(&a.identity, &cursor.identity));
        SnapshotGarbage { _snapshot: at.map(|at| self.deactivate(at)), _cursor: Some(cursor) }
    }

    /// Ends the snapshots that retain more than `bytes` of memory. They remain incomplete, so their writers
    /// discard them. Returns one value for each, to be dropped after releasing the tree's lock.
    pub fn abandon_snapshots(&mut self, bytes: u64) -> Vec<SnapshotGarbage> {
        let mut abandoned = Vec::new();
        while let Some(at) = self.snapshots.active.iter().position(|a| a.retained_bytes() > bytes) {
            abandoned.push(SnapshotGarbage { _snapshot: Some(self.deactivate(at)), _cursor: None });
        }
        abandoned
    }

    fn deactivate(&mut self, at: usize) -> ActiveSnapshot {
        let mut ended = self.snapshots.active.swap_remove(at);
        let zombies = std::mem::take(&mut ended.zombies).into_iter();
        self.snapshots.cleanups.push(PendingCleanup { zombies, current: Vec::new() });
        if self.snapshots.active.is_empty() {
            self.store.lift_barrier();
        }
        ended
    }

    /// Saves the node's current state for each snapshot that has yet to write it. Must be called before the
    /// node is modified.
    #[inline]
    pub(super) fn save_pre_image(&mut self, id: u32) {
        if !self.snapshots.active.is_empty() {
            self.save_pre_image_slow(id);
        }
    }

    #[cold]
    fn save_pre_image_slow(&mut self, id: u32) {
        let store = &self.store;
        let node = store.node(id);
        let current = || PreImage { stat: node.stat(), data: store.shared_data(id), acl: node.acl };
        // Snapshots that need the same state of a node share one copy of its data.
        let mut image = None;
        for active in self.snapshots.active.iter_mut().filter(|active| active.must_write(id)) {
            active.images.get_mut().save(id, || image.get_or_insert_with(current).clone());
        }
    }

    /// Records a detached node as a zombie in each snapshot that still needs it. Returns whether there is such a
    /// snapshot, in which case the caller must not release the node.
    #[inline]
    pub(super) fn keep_zombie(&mut self, id: u32) -> bool {
        let users = self.snapshots.active.iter().filter(|active| active.must_keep(id)).count();
        if users > 0 {
            self.keep_zombie_slow(id, users);
        }
        users > 0
    }

    #[cold]
    fn keep_zombie_slow(&mut self, id: u32, users: usize) {
        if self.store.node(id).data_len() > Some(ZOMBIE_DATA_BYTES) {
            self.save_pre_image(id);
            self.store.discard_data(id);
        }
        let node = self.store.node(id);
        for active in self.snapshots.active.iter_mut().filter(|active| active.must_keep(id)) {
            active.zombies.entry(node.parent).or_default().push(id);
            active.zombie_bytes += znode_bytes(node.payload_len());
        }
        if users > 1 {
            self.snapshots.shared.insert(id, users);
        }
    }

    /// Returns whether [`Tree::clean_up_snapshots`] has anything to free.
    pub fn has_snapshot_leftovers(&self) -> bool {
        !self.snapshots.cleanups.is_empty()
    }

    /// Frees a bounded amount of the memory left by snapshots that have ended.
    #[inline]
    pub fn clean_up_snapshots(&mut self) {
        if self.has_snapshot_leftovers() {
            self.clean_up_snapshots_slow();
        }
    }

    #[cold]
    fn clean_up_snapshots_slow(&mut self) {
        let SnapshotTracker { shared, cleanups: rests, .. } = &mut self.snapshots;
        for _ in 0..FREED_AT_ONCE {
            let Some(rest) = rests.last_mut() else { return };
            if let Some(zombie) = rest.current.pop() {
                // `shared` contains only counts of two or more. A zombie without an entry has no other
                // holder.
                match shared.get_mut(&zombie) {
                    None => self.store.release(zombie),
                    Some(2) => {
                        shared.remove(&zombie);
                    }
                    Some(users) => *users -= 1,
                }
            } else if let Some((_, zombies)) = rest.zombies.next() {
                rest.current = zombies;
            } else {
                rests.pop();
            }
        }
    }
}

#[cfg(test)]
impl Tree {
    pub(super) fn snapshots_active(&self) -> usize {
        self.snapshots.active.len()
    }

    /// Returns the number of pre-images of all snapshots.
    pub(super) fn images(&self) -> usize {
        self.snapshots.active.iter().map(|active| active.images.lock().len()).sum()
    }

    pub(super) fn retained_bytes(&self) -> u64 {
        self.snapshots.active.iter().map(ActiveSnapshot::retained_bytes).sum()
    }
}
