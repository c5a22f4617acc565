//! A view of one moment, read in chunks beside traffic.
//!
//! [`Tree::begin_snapshot`] copies no node and no ACL. From then on the
//! first change of a node that the snapshot has yet to write, keeps the node's image until it
//! is written; a deleted node stays, out of the tree, as a zombie that its parent's list names; a
//! node made later is recognised by its number.
//!
//! # Invariants
//!
//! * What the chunks contain is the tree at the begin, whatever was applied between them.
//! * Parents come before their children.
//! * A list of children is read in portions from its end. A deletion only moves the last child forward, so none is
//!   missed; one that comes up twice is recognised as written.
//! * Numbers below a snapshot's barrier belong to nodes of its moment until it ends.
//! * Nothing is kept of a node that every snapshot has written, and nothing of an ended snapshot for long: its rests
//!   are freed by a bounded number of steps with each transaction.

use super::Tree;
use super::acl::{AclList, AclSlots};
use super::images::{Image, ImageData};
use super::node::ROOT;
use super::store::{Store, text};
use crate::jute::Sink;
use crate::limits::SNAPSHOT_CHILDREN_AT_ONCE;
use crate::txn::snapshot::{SnapshotNode, encode_end, encode_head, encode_node};
use crate::types::{Zxid, mutant};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::collections::btree_map::IntoIter;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Rests of ended snapshots that one transaction frees.
const FREED_AT_ONCE: usize = 64;

/// The nodes that a snapshot has written, a bit each. Its reader sets them under the tree's read lock, and changes look
/// at them under the write lock.
#[derive(Debug)]
struct Written(Vec<AtomicU64>);

impl Written {
    fn new(nodes: u32) -> Written {
        Written((0..nodes.div_ceil(64)).map(|_| AtomicU64::new(0)).collect())
    }

    fn set(&self, id: u32) {
        self.0[id as usize / 64].fetch_or(1 << (id % 64), Relaxed);
    }

    fn has(&self, id: u32) -> bool {
        self.0[id as usize / 64].load(Relaxed) & 1 << (id % 64) != 0
    }
}

/// One snapshot under way, on the tree's side. Its maps are B-trees, because a hash table moves all entries when it grows.
#[derive(Debug)]
struct Active {
    identity: Arc<()>,
    /// Nodes from this number on are younger.
    barrier: u32,
    written: Written,
    /// Shared with the other snapshots of a moment when the node was the same.
    images: Mutex<BTreeMap<u32, Arc<Image>>>,
    /// Deleted nodes by their parent's number.
    zombies: BTreeMap<u32, Vec<u32>>,
}

impl Active {
    /// Does it still need the node as it is?
    fn needs(&self, id: u32) -> bool {
        id < self.barrier && !self.written.has(id)
    }
}

/// What an ended snapshot leaves to be freed.
#[derive(Debug)]
struct Rest {
    zombies: IntoIter<u32, Vec<u32>>,
    /// Those of one parent.
    some: Vec<u32>,
    images: Option<IntoIter<u32, Arc<Image>>>,
}

/// All snapshots under way.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    active: Vec<Active>,
    data: Mutex<ImageData>,
    /// How many snapshots need a zombie, where it is more than one.
    shared: BTreeMap<u32, usize>,
    rests: Vec<Rest>,
}

/// A snapshot under way, on its reader's side. Must be given back to [`Tree::end_snapshot`]:
/// until then the tree keeps what it needs.
#[derive(Debug)]
#[must_use = "a snapshot that is begun must be ended"]
pub struct SnapshotCursor {
    identity: Arc<()>,
    zxid: Zxid,
    digest: Option<(Zxid, i64)>,
    acls: AclSlots,
    levels: Vec<Level>,
    path: Vec<u8>,
    started: bool,
    complete: bool,
    nodes: u64,
}

/// What an ended snapshot had kept; nothing to do with it but to drop it.
#[derive(Debug)]
pub struct Leftovers {
    _data: ImageData,
    _images: Vec<IntoIter<u32, Arc<Image>>>,
    _written: Option<Written>,
    _cursor: SnapshotCursor,
}

/// A parent whose children are being written.
#[derive(Debug)]
struct Level {
    parent: u32,
    path_len: usize,
    portion: std::vec::IntoIter<u32>,
    /// Positions below this one in its list of children are not read yet.
    living: usize,
    /// How many of its zombies are read.
    zombies: usize,
}

impl Level {
    /// The next child. Zombies come last, because a living child may still become one.
    fn next(&mut self, store: &Store, active: &Active) -> Option<u32> {
        if let Some(id) = self.portion.next() {
            return Some(id);
        }
        let living = store.children(self.parent);
        let end = self.living.min(living.len());
        self.living = end.saturating_sub(SNAPSHOT_CHILDREN_AT_ONCE);
        self.portion = Vec::from(&living[self.living..end]).into_iter();
        self.portion.next().or_else(|| {
            let zombie = *active.zombies.get(&self.parent)?.get(self.zombies)?;
            self.zombies += 1;
            Some(zombie)
        })
    }
}

impl SnapshotCursor {
    /// Last zxid of the view: it names the file.
    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Zxid and digest for the trailer; `None` before the first transaction or without digests.
    pub fn digest(&self) -> Option<(Zxid, i64)> {
        self.digest
    }

    /// The ACL table of that moment.
    pub fn acls(&self) -> impl Iterator<Item = (i64, &AclList)> {
        self.acls.iter()
    }

    /// Appends what stands before the nodes: sessions (id, time-out in ms) and the ACL table.
    pub fn encode_head<S: Sink + ?Sized>(&self, sessions: &[(i64, i32)], out: &mut S) {
        let mut acls: Vec<_> = self.acls().map(|(id, list)| (id, &**list)).collect();
        if mutant::on("snapshot-lacks-acl") {
            acls.truncate(1);
        }
        encode_head(sessions, &acls, out);
    }

    /// Nodes written so far.
    pub fn nodes(&self) -> u64 {
        self.nodes
    }

    /// Has every node been written, and the end mark? False as well when the tree was
    /// replaced under way: then the file must be thrown away.
    pub fn is_complete(&self) -> bool {
        self.complete
    }
}

impl Tree {
    /// Opens a view of this moment. Several may be open at once.
    pub fn begin_snapshot(&mut self) -> SnapshotCursor {
        assert!(self.is_whole(), "a snapshot begins in the middle of a transaction");
        let barrier = self.store.set_barrier();
        let identity = Arc::new(());
        self.snapshots.active.push(Active {
            identity: identity.clone(),
            barrier,
            written: Written::new(barrier),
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

    /// Appends encoded nodes until `budget_bytes` are reached, then the end mark after the
    /// last one. True while there is more.
    pub fn snapshot_chunk(
        &self,
        cursor: &mut SnapshotCursor,
        budget_bytes: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let Some(active) = self.snapshots.active.iter().find(|a| Arc::ptr_eq(&a.identity, &cursor.identity))
        else {
            return false;
        };
        // A child that is skipped counts as a byte.
        let (start, mut skipped) = (out.len(), 0);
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

    /// Writes the node of `cursor.path` and opens its level.
    fn write_node(&self, active: &Active, cursor: &mut SnapshotCursor, id: u32, out: &mut Vec<u8>) {
        let node = self.store.node(id);
        let image = active.images.lock().remove(&id);
        let mut kept = image.as_ref().map(|_| self.snapshots.data.lock());
        let (stat, data, slot) = match (&image, &kept) {
            (Some(i), Some(kept)) => (i.stat, i.data.map(|place| kept.get(place)), i.acl),
            _ => (node.stat(), self.store.data(id), node.acl),
        };
        let path = std::str::from_utf8(&cursor.path)
            .map_or_else(|_| text(cursor.path.clone()).into(), std::borrow::Cow::from);
        let acl = cursor.acls.id(slot);
        encode_node(&SnapshotNode { path: &path, data, acl, stat }, out);
        if let (Some(image), Some(kept)) = (image, &mut kept) {
            release(image, kept);
        }
        active.written.set(id);
        cursor.nodes += 1;
        let living = self.store.children(id).len();
        if living > 0 || active.zombies.contains_key(&id) {
            let (path_len, portion) = (cursor.path.len(), Default::default());
            cursor.levels.push(Level { parent: id, path_len, portion, living, zombies: 0 });
        }
    }

    /// Ends a snapshot, complete or not. What is returned is only memory: drop it when the
    /// lock around the tree is gone. Zombies are freed piecemeal by later transactions.
    pub fn end_snapshot(&mut self, cursor: SnapshotCursor) -> Leftovers {
        let s = &mut self.snapshots;
        let at = s.active.iter().position(|a| Arc::ptr_eq(&a.identity, &cursor.identity));
        let mut left =
            Leftovers { _data: ImageData::default(), _images: Vec::new(), _written: None, _cursor: cursor };
        let Some(ended) = at.map(|at| s.active.swap_remove(at)) else { return left };
        let images = Some(ended.images.into_inner().into_iter());
        s.rests.push(Rest { zombies: ended.zombies.into_iter(), some: Vec::new(), images });
        left._written = Some(ended.written);
        if s.active.is_empty() {
            // Nobody needs any image: they go at once, outside of the lock.
            left._data = std::mem::take(s.data.get_mut());
            left._images = s.rests.iter_mut().filter_map(|rest| rest.images.take()).collect();
            self.store.lift_barrier();
        }
        left
    }

    /// Before a node changes: its image goes to every snapshot of a moment when it was there.
    #[inline]
    pub(super) fn keep_image(&mut self, id: u32) {
        if !self.snapshots.active.is_empty() {
            self.keep_image_slow(id);
        }
    }

    #[cold]
    fn keep_image_slow(&mut self, id: u32) {
        let mut image: Option<Arc<Image>> = None;
        let Snapshots { active, data, .. } = &mut self.snapshots;
        for active in active.iter_mut().filter(|active| active.needs(id)) {
            let images = active.images.get_mut();
            if images.contains_key(&id) {
                continue;
            }
            let image = image.get_or_insert_with(|| {
                let node = self.store.node(id);
                let data = self.store.data(id).map(|bytes| data.get_mut().put(bytes));
                Arc::new(Image { stat: node.stat(), data, acl: node.acl })
            });
            images.insert(id, image.clone());
        }
    }

    /// After a node was taken out of the tree: does a snapshot need it?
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

    /// Frees a little of what ended snapshots left.
    #[inline]
    pub(super) fn free_rests(&mut self) {
        if !self.snapshots.rests.is_empty() {
            self.free_some();
        }
    }

    #[cold]
    fn free_some(&mut self) {
        let Snapshots { data, shared, rests, .. } = &mut self.snapshots;
        for _ in 0..FREED_AT_ONCE {
            let Some(rest) = rests.last_mut() else { return };
            if let Some(zombie) = rest.some.pop() {
                match shared.get_mut(&zombie) {
                    None => self.store.release(zombie),
                    Some(2) => {
                        shared.remove(&zombie);
                    }
                    Some(users) => *users -= 1,
                }
            } else if let Some((_, zombies)) = rest.zombies.next() {
                rest.some = zombies;
            } else if let Some((_, image)) = rest.images.as_mut().and_then(Iterator::next) {
                release(image, data.get_mut());
            } else {
                rests.pop();
            }
        }
    }
}

/// One snapshot less needs the image.
fn release(image: Arc<Image>, data: &mut ImageData) {
    if let Some(place) = Arc::into_inner(image).and_then(|image| image.data) {
        data.release(place);
    }
}

#[cfg(test)]
impl Tree {
    pub(super) fn snapshots_active(&self) -> usize {
        self.snapshots.active.len()
    }

    /// Nodes of which snapshots keep what they were.
    pub(super) fn images(&self) -> usize {
        self.snapshots.data.lock().images()
    }
}
