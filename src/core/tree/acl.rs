//! The reference-counted table of distinct ACLs (ZooKeeper's `ReferenceCountedACLCache`).
//!
//! Most nodes share one of a few ACLs, so a node stores only the number of a *slot* in this table. Slots are
//! internal and are reused. Each ACL also has an *ID*, which is what snapshots contain. IDs are assigned as
//! in ZooKeeper: they count up from 1 and are never reused. The ID -1 means the open ACL of the built-in
//! nodes.
//!
//! Neither adding an ACL nor starting a snapshot has to visit every entry: the indexes grow one shard at a
//! time, and snapshots share [`AclSlots`] through copy-on-write.
//!
//! # Invariants
//!
//! * An entry's reference count is the number of nodes that use its slot. The entry is removed when the count
//!   drops to zero.
//! * Slot 0 is the open ACL with ID -1, and is never removed.
//! * Two ACLs are equal only if their entries are in the same order, as in ZooKeeper.
//! * `world_writable_refs` is the sum of the reference counts of all world-writable ACLs.

use super::footprint::acl_bytes;
use super::index::Index;
use super::slab::Slab;
use crate::types::{Acl, perms};
use std::sync::Arc;

/// A shared, immutable ACL.
pub type AclList = Arc<[Acl]>;

/// ID of the built-in open ACL (`world:anyone` with all permissions). A snapshot's ACL table has no entry for
/// it.
pub const OPEN_ACL_ID: i64 = -1;
/// Slot of the built-in open ACL.
pub(super) const OPEN_SLOT: u32 = 0;

/// Number of slots per chunk. Changing a slot while a snapshot is in progress copies the whole chunk.
const CHUNK: usize = 128;

/// The ID and ACL stored in each slot. Cloning is cheap, because the chunks are copy-on-write.
#[derive(Clone, Debug, Default)]
pub(super) struct AclSlots(Vec<Arc<[Option<AclEntry>; CHUNK]>>);

#[derive(Clone, Debug)]
struct AclEntry {
    id: i64,
    list: AclList,
}

impl AclSlots {
    #[inline]
    fn get(&self, slot: u32) -> Option<&AclEntry> {
        self.0.get(slot as usize / CHUNK)?[slot as usize % CHUNK].as_ref()
    }

    fn replace(&mut self, slot: u32, entry: Option<AclEntry>) -> Option<AclEntry> {
        let chunk = slot as usize / CHUNK;
        let at = slot as usize % CHUNK;
        if chunk == self.0.len() {
            self.0.push(Arc::new([const { None }; CHUNK]));
        }
        std::mem::replace(&mut Arc::make_mut(&mut self.0[chunk])[at], entry)
    }

    pub(super) fn id(&self, slot: u32) -> i64 {
        self.get(slot).map_or(OPEN_ACL_ID, |e| e.id)
    }

    /// Returns every stored ACL with its ID, in slot order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (i64, &AclList)> {
        self.0.iter().flat_map(|chunk| chunk.iter().flatten()).map(|e| (e.id, &e.list))
    }
}

/// The reference count of one slot.
#[derive(Debug, Default)]
struct RefCount {
    nodes: u64,
    /// Whether the ACL in this slot is world-writable.
    world_writable: bool,
}

/// Returns whether the ACL grants `world:anyone` any permission other than READ.
fn is_world_writable(list: &[Acl]) -> bool {
    let changes = perms::ALL & !perms::READ;
    list.iter().any(|acl| acl.id.scheme == "world" && acl.id.id == "anyone" && acl.perms & changes != 0)
}

#[derive(Debug)]
pub(super) struct AclTable {
    slots: AclSlots,
    uses: Slab<RefCount>,
    len: usize,
    /// The memory in use for the stored ACLs, in bytes.
    footprint: u64,
    by_list: Index,
    by_id: Index,
    /// The highest ID assigned so far.
    last_id: i64,
    /// The most recently interned slot. It is checked before the index, because consecutive creates usually
    /// have the same ACL.
    recent: u32,
    /// The built-in open ACL, which is not stored in `slots`.
    open: AclList,
    world_writable_refs: u64,
}

impl AclTable {
    pub(super) fn new(seed: u64) -> AclTable {
        let mut uses = Slab::default();
        uses.insert(RefCount { nodes: 0, world_writable: true }, OPEN_SLOT);
        AclTable {
            slots: AclSlots::default(),
            uses,
            len: 0,
            footprint: 0,
            by_list: Index::new(seed),
            by_id: Index::new(seed),
            last_id: 0,
            recent: OPEN_SLOT,
            open: Arc::from([Acl::open()]),
            world_writable_refs: 0,
        }
    }

    /// Returns the ACL stored in `slot`.
    #[inline]
    pub(super) fn list(&self, slot: u32) -> &AclList {
        self.slots.get(slot).map_or(&self.open, |e| &e.list)
    }

    /// Returns the ID of the ACL stored in `slot`.
    pub(super) fn id(&self, slot: u32) -> i64 {
        self.slots.id(slot)
    }

    /// Returns the slot of `list` and increments its reference count. An ACL that is not in the table yet is
    /// added with the next ID.
    pub(super) fn intern(&mut self, list: &[Acl]) -> u32 {
        let slot = match self.slot_of(list) {
            Some(slot) => slot,
            None => {
                self.last_id += 1;
                self.add(self.last_id, Arc::from(list))
            }
        };
        self.recent = slot;
        self.retain(slot);
        slot
    }

    pub(super) fn slot_of(&self, list: &[Acl]) -> Option<u32> {
        let has = |slot| self.slots.get(slot).is_some_and(|e| *e.list == *list);
        if has(self.recent) { Some(self.recent) } else { self.by_list.find(self.by_list.hash_of(list), has) }
    }

    fn slot_of_id(&self, id: i64) -> Option<u32> {
        self.by_id.find(self.by_id.hash_of(id), |slot| self.id(slot) == id)
    }

    fn add(&mut self, id: i64, list: AclList) -> u32 {
        let slot = self.uses.insert(RefCount { nodes: 0, world_writable: is_world_writable(&list) }, 0);
        self.len += 1;
        self.footprint += acl_bytes(&list);
        let hash = self.by_list.hash_of(&*list);
        // A snapshot may contain the same ACL under two IDs. A lookup by ACL then finds the one that was
        // added last.
        if let Some(earlier) = self.by_list.find(hash, |other| *self.list(other) == list) {
            self.by_list.remove(hash, earlier);
        }
        self.by_list.insert(hash, slot);
        self.by_id.insert(self.by_id.hash_of(id), slot);
        self.slots.replace(slot, Some(AclEntry { id, list }));
        slot
    }

    /// Increments the reference count of `slot`.
    pub(super) fn retain(&mut self, slot: u32) {
        let uses = &mut self.uses[slot];
        uses.nodes += 1;
        self.world_writable_refs += u64::from(uses.world_writable);
    }

    /// Decrements the reference count of `slot`, and removes the entry when the count reaches zero.
    pub(super) fn release(&mut self, slot: u32) {
        let uses = &mut self.uses[slot];
        self.world_writable_refs -= u64::from(uses.world_writable && uses.nodes > 0);
        uses.nodes = uses.nodes.saturating_sub(1);
        if uses.nodes == 0 && slot != OPEN_SLOT {
            self.remove(slot);
        }
    }

    fn remove(&mut self, slot: u32) {
        let Some(entry) = self.slots.replace(slot, None) else { return };
        let uses = std::mem::take(&mut self.uses[slot]);
        self.world_writable_refs -= if uses.world_writable { uses.nodes } else { 0 };
        self.by_list.remove(self.by_list.hash_of(&*entry.list), slot);
        self.by_id.remove(self.by_id.hash_of(entry.id), slot);
        self.uses.remove(slot);
        self.len -= 1;
        self.footprint -= acl_bytes(&entry.list);
    }

    /// Adds an ACL from a snapshot under its original ID, with a reference count of zero. The ID -1 is
    /// ignored, because it is reserved for the built-in open ACL.
    pub(super) fn load(&mut self, id: i64, list: Vec<Acl>) {
        if id == OPEN_ACL_ID {
            return;
        }
        self.last_id = self.last_id.max(id);
        if let Some(slot) = self.slot_of_id(id) {
            self.remove(slot);
        }
        self.add(id, Arc::from(list));
    }

    /// Returns the slot for an ACL ID read from a snapshot and increments its reference count. Returns `None`
    /// if the table has no such ID.
    pub(super) fn retain_by_id(&mut self, id: i64) -> Option<u32> {
        let slot = if id == OPEN_ACL_ID { OPEN_SLOT } else { self.slot_of_id(id)? };
        self.retain(slot);
        Some(slot)
    }

    /// Removes the ACLs that no node uses.
    pub(super) fn purge_unused(&mut self) {
        for slot in 1..self.uses.end() {
            if self.uses.get(slot).is_some_and(|uses| uses.nodes == 0) {
                self.remove(slot);
            }
        }
    }

    /// Returns the number of nodes with a world-writable ACL.
    pub(super) fn world_writable_refs(&self) -> u64 {
        self.world_writable_refs
    }

    /// Computes [`AclTable::world_writable_refs`] from scratch by scanning every slot.
    pub(super) fn recount_world_writable_refs(&self) -> u64 {
        (0..self.uses.end())
            .filter_map(|slot| self.uses.get(slot))
            .filter(|u| u.world_writable)
            .map(|u| u.nodes)
            .sum()
    }

    pub(super) fn slots(&self) -> &AclSlots {
        &self.slots
    }

    /// Returns the number of ACLs in the table, not counting the built-in open ACL (ZooKeeper's
    /// `aclCacheSize`).
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn footprint(&self) -> u64 {
        self.footprint
    }
}

#[cfg(test)]
impl AclTable {
    /// Returns the reference counts that are not zero, by slot.
    pub(super) fn uses(&self) -> std::collections::BTreeMap<u32, u64> {
        (0..self.uses.end())
            .filter_map(|slot| Some((slot, self.uses.get(slot)?.nodes)))
            .filter(|(_, uses)| *uses > 0)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(perms: i32) -> Vec<Acl> {
        vec![Acl { perms, ..Acl::open() }]
    }

    #[test]
    fn ids_count_up_and_are_not_used_again() {
        let mut t = AclTable::new(0);
        let a = t.intern(&list(1));
        let b = t.intern(&list(31));
        assert_eq!((t.id(a), t.id(b)), (1, 2), "an explicit open list has an id of its own");
        assert_eq!(t.intern(&list(1)), a);
        t.release(a);
        assert_eq!(t.len(), 2);
        t.release(a);
        assert_eq!(t.len(), 1);
        let again = t.intern(&list(1));
        assert_eq!(t.id(again), 3);
        assert_eq!(t.list(again)[0].perms, 1);
    }

    #[test]
    fn world_writable_count_follows_retain_and_release() {
        let mut t = AclTable::new(0);
        let read = t.intern(&list(perms::READ));
        let all = t.intern(&list(perms::ALL));
        t.retain(OPEN_SLOT);
        t.retain(all);
        assert_eq!((t.world_writable_refs(), t.recount_world_writable_refs()), (3, 3));
        t.release(all);
        t.release(read);
        t.release(OPEN_SLOT);
        t.release(OPEN_SLOT);
        assert_eq!((t.world_writable_refs(), t.recount_world_writable_refs()), (1, 1));
        t.load(t.id(all), list(perms::WRITE));
        assert_eq!(
            (t.world_writable_refs(), t.recount_world_writable_refs()),
            (0, 0),
            "loading another ACL under the same ID resets the count"
        );
    }

    #[test]
    fn a_snapshot_keeps_its_lists_and_a_change_copies_one_chunk() {
        let mut t = AclTable::new(0);
        let slots: Vec<u32> = (1..=1000).map(|n| t.intern(&list(n))).collect();
        let before = t.slots().clone();
        t.release(slots[500]);
        assert_eq!(t.intern(&list(5000)), slots[500]);
        assert_eq!((before.id(slots[500]), t.id(slots[500])), (501, 1001));
        assert!(before.iter().map(|(id, list)| (id as i32, list[0].perms)).eq((1..=1000).map(|n| (n, n))));
        assert_eq!(before.0.iter().zip(&t.slots.0).filter(|(a, b)| !Arc::ptr_eq(a, b)).count(), 1);
        assert_eq!((t.intern(&list(7)), t.len()), (slots[6], 1000));
    }

    #[test]
    fn the_open_list_stays() {
        let mut t = AclTable::new(0);
        t.release(OPEN_SLOT);
        t.release(OPEN_SLOT);
        assert_eq!(t.id(OPEN_SLOT), OPEN_ACL_ID);
        assert_eq!(t.len(), 0);
        assert_eq!(t.list(OPEN_SLOT)[..], [Acl::open()]);
    }

    #[test]
    fn a_loaded_table_continues_after_its_highest_id_and_drops_unused_acls() {
        let mut t = AclTable::new(0);
        t.load(7, list(1));
        t.load(5, list(2));
        t.load(9, list(1));
        assert!(t.retain_by_id(7).is_some() && t.retain_by_id(5).is_some());
        assert_eq!(t.retain_by_id(8), None);
        t.purge_unused();
        assert_eq!(t.slots().iter().map(|(id, _)| id).collect::<Vec<_>>(), vec![7, 5]);
        let new = t.intern(&list(4));
        assert_eq!(t.id(new), 10);
    }
}
