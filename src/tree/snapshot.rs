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
//! # Invariants
//!
//! * The output is the tree as it was when the snapshot began, regardless of what is applied between chunks.
//! * A parent is written before its children.
//! * A child list is read in batches from back to front. Deleting a child only moves the last child towards
//!   the front, so no child is missed. A child that is encountered twice is skipped, because it is already
//!   marked as written.
//! * No node ID below a snapshot's barrier is reused until that snapshot ends.
//! * A pre-image is freed as soon as every snapshot that needs it has written it. Whatever remains when a
//!   snapshot ends is either handed to the caller to drop, or freed by later transactions in bounded steps.

use super::Tree;
use super::acl::{AclList, AclSlots};
use super::images::{PreImage, PreImageArena};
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
/// at most one zombie or pre-image.
const FREED_AT_ONCE: usize = 64;

/// A bitmap of the nodes that a snapshot has written, indexed by node ID.
///
/// The snapshot thread sets bits while it holds only the tree's read lock, which is why they are atomic.
/// Transactions test them under the write lock, so the lock provides all the ordering that is needed.
#[derive(Debug)]
struct WrittenBitmap(Vec<AtomicU64>);

impl WrittenBitmap {
    fn new(nodes: u32) -> WrittenBitmap {
        WrittenBitmap((0..nodes.div_ceil(64)).map(|_| AtomicU64::new(0)).collect())
    }

    fn set(&self, id: u32) {
        self.0[id as usize / 64].fetch_or(1 << (id % 64), Relaxed);
    }

    fn has(&self, id: u32) -> bool {
        self.0[id as usize / 64].load(Relaxed) & 1 << (id % 64) != 0
    }
}

/// The tree's state for one snapshot in progress. The maps are B-trees, because growing a hash table would
/// move all its entries within a single transaction.
#[derive(Debug)]
struct ActiveSnapshot {
    /// Identifies the matching [`SnapshotCursor`], by pointer equality.
    identity: Arc<()>,
    /// Nodes with this ID or a higher one were created after the snapshot began.
    barrier: u32,
    written: WrittenBitmap,
    /// Pre-images by node ID. Snapshots that need the same state of a node share one pre-image.
    images: Mutex<BTreeMap<u32, Arc<PreImage>>>,
    /// The IDs of deleted nodes that the snapshot still needed, by the ID of their parent.
    zombies: BTreeMap<u32, Vec<u32>>,
}

impl ActiveSnapshot {
    /// Returns whether the node belongs to this snapshot and has not been written yet.
    fn needs(&self, id: u32) -> bool {
        id < self.barrier && !self.written.has(id)
    }
}

/// The zombies and pre-images of a snapshot that has ended, waiting to be freed.
#[derive(Debug)]
struct PendingCleanup {
    zombies: IntoIter<u32, Vec<u32>>,
    /// The zombies of one parent, which are being freed now.
    current: Vec<u32>,
    images: Option<IntoIter<u32, Arc<PreImage>>>,
}

/// The tree's state for all snapshots, both those in progress and those awaiting cleanup.
#[derive(Debug, Default)]
pub(super) struct SnapshotTracker {
    active: Vec<ActiveSnapshot>,
    data: Mutex<PreImageArena>,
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
}

/// Memory left over from a snapshot that has ended. Drop it after releasing the tree's lock, because freeing
/// it can be slow.
#[derive(Debug)]
pub struct SnapshotGarbage {
    _data: PreImageArena,
    _images: Vec<IntoIter<u32, Arc<PreImage>>>,
    _written: Option<WrittenBitmap>,
    _cursor: SnapshotCursor,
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

    /// Returns the number of nodes written so far.
    #[cfg(test)]
    pub(crate) fn nodes(&self) -> u64 {
        self.nodes
    }

    /// Returns whether all nodes and the end marker have been written.
    ///
    /// If the tree is replaced while the snapshot is in progress, [`Tree::snapshot_chunk`] stops early and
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
            written: WrittenBitmap::new(barrier),
            images: Mutex::default(),
            zombies: BTreeMap::new(),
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
        // If the cursor is unknown, it belongs to a tree that this one has replaced.
        let Some(active) = self.snapshots.active.iter().find(|a| Arc::ptr_eq(&a.identity, &cursor.identity))
        else {
            return false;
        };
        // Charge one byte of the budget for each skipped child, so that a long run of them cannot keep the
        // lock held indefinitely.
        let start = out.len();
        let mut skipped = 0;
        if !cursor.started {
            cursor.started = true;
            self.write_node(active, cursor, ROOT, out);
        }
        while out.len() - start + skipped < budget_bytes {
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
                Some(id) if !active.needs(id) => skipped += 1,
                Some(id) => {
                    cursor.path.truncate(level.path_len);
                    cursor.path.push(b'/');
                    cursor.path.extend_from_slice(self.store.name(id));
                    self.write_node(active, cursor, id, out);
                }
            }
        }
        true
    }

    /// Encodes node `id` under the path `cursor.path`, using its pre-image if it has one. If the node has
    /// children, pushes a traversal frame for them.
    fn write_node(&self, active: &ActiveSnapshot, cursor: &mut SnapshotCursor, id: u32, out: &mut Vec<u8>) {
        let node = self.store.node(id);
        let image = active.images.lock().remove(&id);
        let mut kept = image.as_ref().map(|_| self.snapshots.data.lock());
        let (stat, data, slot) = match (&image, &kept) {
            (Some(i), Some(kept)) => (i.stat, i.data.map(|range| kept.get(range)), i.acl),
            _ => (node.stat(), self.store.data(id), node.acl),
        };
        let path = std::str::from_utf8(&cursor.path)
            .map_or_else(|_| text(cursor.path.clone()).into(), std::borrow::Cow::from);
        // Resolve the slot in the snapshot's own copy of the ACL table, because the live table may have
        // reused it.
        let acl = cursor.acls.id(slot);
        encode_node(&SnapshotNode { path: &path, data, acl, stat }, out);
        if let (Some(image), Some(kept)) = (image, &mut kept) {
            release(image, kept);
        }
        active.written.set(id);
        cursor.nodes += 1;
        let living = self.store.children(id).len();
        if living > 0 || active.zombies.contains_key(&id) {
            let path_len = cursor.path.len();
            let batch = Default::default();
            cursor.levels.push(TraversalFrame { parent: id, path_len, batch, unread: living, zombies: 0 });
        }
    }

    /// Ends a snapshot, whether or not it is complete. Drop the returned value after releasing the tree's
    /// lock. The snapshot's zombies are freed gradually by later transactions.
    pub fn end_snapshot(&mut self, cursor: SnapshotCursor) -> SnapshotGarbage {
        let s = &mut self.snapshots;
        let at = s.active.iter().position(|a| Arc::ptr_eq(&a.identity, &cursor.identity));
        let mut left = SnapshotGarbage {
            _data: PreImageArena::default(),
            _images: Vec::new(),
            _written: None,
            _cursor: cursor,
        };
        let Some(ended) = at.map(|at| s.active.swap_remove(at)) else { return left };
        let images = Some(ended.images.into_inner().into_iter());
        s.cleanups.push(PendingCleanup { zombies: ended.zombies.into_iter(), current: Vec::new(), images });
        left._written = Some(ended.written);
        if s.active.is_empty() {
            // No snapshot needs a pre-image any more, so hand all of them to the caller, who frees them
            // outside the lock.
            left._data = std::mem::take(s.data.get_mut());
            left._images = s.cleanups.iter_mut().filter_map(|rest| rest.images.take()).collect();
            self.store.lift_barrier();
        }
        left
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
        let mut image: Option<Arc<PreImage>> = None;
        let SnapshotTracker { active, data, .. } = &mut self.snapshots;
        for active in active.iter_mut().filter(|active| active.needs(id)) {
            let images = active.images.get_mut();
            // An existing pre-image already holds the state from when that snapshot began.
            if images.contains_key(&id) {
                continue;
            }
            let image = image.get_or_insert_with(|| {
                let node = self.store.node(id);
                let data = self.store.data(id).map(|bytes| data.get_mut().put(bytes));
                Arc::new(PreImage { stat: node.stat(), data, acl: node.acl })
            });
            images.insert(id, image.clone());
        }
    }

    /// Records a detached node as a zombie in each snapshot that has yet to write it. Returns whether there
    /// is such a snapshot, in which case the caller must not release the node.
    pub(super) fn keep_zombie(&mut self, id: u32) -> bool {
        let parent = self.store.node(id).parent;
        let mut users = 0;
        for active in self.snapshots.active.iter_mut().filter(|active| active.needs(id)) {
            active.zombies.entry(parent).or_default().push(id);
            users += 1;
        }
        if users > 1 {
            self.snapshots.shared.insert(id, users);
        }
        users > 0
    }

    /// Returns whether [`Tree::clean_up_snapshots`] has anything to free.
    pub(crate) fn has_snapshot_leftovers(&self) -> bool {
        !self.snapshots.cleanups.is_empty()
    }

    /// Frees a bounded amount of the memory left by snapshots that have ended.
    #[inline]
    pub(crate) fn clean_up_snapshots(&mut self) {
        if self.has_snapshot_leftovers() {
            self.clean_up_snapshots_slow();
        }
    }

    #[cold]
    fn clean_up_snapshots_slow(&mut self) {
        let SnapshotTracker { data, shared, cleanups: rests, .. } = &mut self.snapshots;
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
            } else if let Some((_, image)) = rest.images.as_mut().and_then(Iterator::next) {
                release(image, data.get_mut());
            } else {
                rests.pop();
            }
        }
    }
}

/// Drops one reference to a pre-image, and releases its data if that was the last one.
fn release(image: Arc<PreImage>, data: &mut PreImageArena) {
    if let Some(range) = Arc::into_inner(image).and_then(|image| image.data) {
        data.release(range);
    }
}

#[cfg(test)]
impl Tree {
    pub(super) fn snapshots_active(&self) -> usize {
        self.snapshots.active.len()
    }

    /// Returns the number of pre-images whose data is stored.
    pub(super) fn images(&self) -> usize {
        self.snapshots.data.lock().images()
    }
}
