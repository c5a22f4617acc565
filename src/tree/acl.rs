//! The table of ACL lists (`ReferenceCountedACLCache`).
//!
//! Most nodes share a few lists, so a node keeps a slot number. The ids that snapshots
//! carry are Java's: counted up from 1, never reused, -1 for the open list that only
//! the first nodes of a tree have.
//!
//! # Invariants
//!
//! * An entry's uses are the nodes that have its slot; the last one gone, the entry goes.
//! * Slot 0 is the open list with id -1 and stays.
//! * Lists are equal only in the same order, as in Java.
//! * `open_uses` is the sum of the uses of all lists that let anybody change something.
//! * Neither a new list nor a snapshot goes through all lists: indexes grow shard by shard, and [`AclSlots`] is shared.

use super::chunked::Chunked;
use super::index::Index;
use crate::types::{Acl, perms};
use std::sync::Arc;

/// A shared ACL list.
pub type AclList = Arc<[Acl]>;

/// Id of the open list, `world:anyone` with all permissions, that stands in no table.
pub const OPEN_ACL_ID: i64 = -1;
/// Slot of the open list.
pub(super) const OPEN_SLOT: u32 = 0;

/// Slots that are copied when one of them changes during a snapshot.
const CHUNK: usize = 128;

/// Id and list of each slot. A clone shares the chunks until they change.
#[derive(Clone, Debug, Default)]
pub(super) struct AclSlots(Vec<Arc<[Option<Entry>; CHUNK]>>);

#[derive(Clone, Debug)]
struct Entry {
    id: i64,
    list: AclList,
}

impl AclSlots {
    #[inline]
    fn get(&self, slot: u32) -> Option<&Entry> {
        self.0.get(slot as usize / CHUNK)?[slot as usize % CHUNK].as_ref()
    }

    fn replace(&mut self, slot: u32, entry: Option<Entry>) -> Option<Entry> {
        let (chunk, at) = (slot as usize / CHUNK, slot as usize % CHUNK);
        if chunk == self.0.len() {
            self.0.push(Arc::new([const { None }; CHUNK]));
        }
        std::mem::replace(&mut Arc::make_mut(&mut self.0[chunk])[at], entry)
    }

    pub(super) fn id(&self, slot: u32) -> i64 {
        self.get(slot).map_or(OPEN_ACL_ID, |e| e.id)
    }

    /// Every stored list with its id, by slot.
    pub(super) fn iter(&self) -> impl Iterator<Item = (i64, &AclList)> {
        self.0.iter().flat_map(|chunk| chunk.iter().flatten()).map(|e| (e.id, &e.list))
    }
}

#[derive(Debug, Default)]
struct Uses {
    nodes: u64,
    /// Does the list let anybody change something?
    open: bool,
}

fn is_open(list: &[Acl]) -> bool {
    let changes = perms::ALL & !perms::READ;
    list.iter().any(|acl| acl.id.scheme == "world" && acl.id.id == "anyone" && acl.perms & changes != 0)
}

#[derive(Debug)]
pub(super) struct AclTable {
    slots: AclSlots,
    uses: Chunked<Uses>,
    free: Vec<u32>,
    by_list: Index,
    by_id: Index,
    /// The highest id given so far.
    last_id: i64,
    /// The slot that was interned last: creates come in runs with the same list.
    recent: u32,
    open: AclList,
    open_uses: u64,
}

impl AclTable {
    pub(super) fn new(seed: u64) -> AclTable {
        let mut uses = Chunked::new();
        uses.push(Uses { nodes: 0, open: true });
        AclTable {
            slots: AclSlots::default(),
            uses,
            free: Vec::new(),
            by_list: Index::new(seed),
            by_id: Index::new(seed),
            last_id: 0,
            recent: OPEN_SLOT,
            open: Arc::from([Acl::open()]),
            open_uses: 0,
        }
    }

    /// The list in a slot.
    #[inline]
    pub(super) fn list(&self, slot: u32) -> &AclList {
        self.slots.get(slot).map_or(&self.open, |e| &e.list)
    }

    /// The id of a slot.
    pub(super) fn id(&self, slot: u32) -> i64 {
        self.slots.id(slot)
    }

    /// The slot of a list, one use more. A new list gets the next id.
    pub(super) fn intern(&mut self, list: &[Acl]) -> u32 {
        let slot = match self.slot_of(list) {
            Some(slot) => slot,
            None => {
                self.last_id += 1;
                self.add(self.last_id, Arc::from(list))
            }
        };
        self.recent = slot;
        self.hold(slot);
        slot
    }

    fn slot_of(&self, list: &[Acl]) -> Option<u32> {
        let has = |slot| self.slots.get(slot).is_some_and(|e| *e.list == *list);
        if has(self.recent) { Some(self.recent) } else { self.by_list.find(self.by_list.hash_of(list), has) }
    }

    fn slot_of_id(&self, id: i64) -> Option<u32> {
        self.by_id.find(self.by_id.hash_of(id), |slot| self.id(slot) == id)
    }

    fn add(&mut self, id: i64, list: AclList) -> u32 {
        let slot = self.free.pop().unwrap_or_else(|| self.uses.push(Uses::default()));
        self.uses[slot] = Uses { nodes: 0, open: is_open(&list) };
        let hash = self.by_list.hash_of(&*list);
        // Two ids may have equal lists in a snapshot: the list leads to the later one.
        if let Some(earlier) = self.by_list.find(hash, |other| *self.list(other) == list) {
            self.by_list.remove(hash, earlier);
        }
        self.by_list.insert(hash, slot);
        self.by_id.insert(self.by_id.hash_of(id), slot);
        self.slots.replace(slot, Some(Entry { id, list }));
        slot
    }

    /// One use more.
    pub(super) fn hold(&mut self, slot: u32) {
        let uses = &mut self.uses[slot];
        uses.nodes += 1;
        self.open_uses += u64::from(uses.open);
    }

    /// One use less; the last one removes the entry.
    pub(super) fn release(&mut self, slot: u32) {
        let uses = &mut self.uses[slot];
        self.open_uses -= u64::from(uses.open && uses.nodes > 0);
        uses.nodes = uses.nodes.saturating_sub(1);
        if uses.nodes == 0 && slot != OPEN_SLOT {
            self.remove(slot);
        }
    }

    fn remove(&mut self, slot: u32) {
        let Some(entry) = self.slots.replace(slot, None) else { return };
        let uses = std::mem::take(&mut self.uses[slot]);
        self.open_uses -= if uses.open { uses.nodes } else { 0 };
        self.by_list.remove(self.by_list.hash_of(&*entry.list), slot);
        self.by_id.remove(self.by_id.hash_of(entry.id), slot);
        self.free.push(slot);
    }

    /// Takes a list with its id from a snapshot, unused so far. The id -1 is not stored
    /// in snapshots and is left alone.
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

    /// The slot of an id of a snapshot, one use more; `None` when the table lacks it.
    pub(super) fn hold_id(&mut self, id: i64) -> Option<u32> {
        let slot = if id == OPEN_ACL_ID { OPEN_SLOT } else { self.slot_of_id(id)? };
        self.hold(slot);
        Some(slot)
    }

    /// Removes what no node uses.
    pub(super) fn purge_unused(&mut self) {
        for slot in 1..self.uses.len() {
            if self.uses[slot].nodes == 0 {
                self.remove(slot);
            }
        }
    }

    /// Nodes whose list lets anybody change something.
    pub(super) fn open_uses(&self) -> u64 {
        self.open_uses
    }

    /// [`AclTable::open_uses`] counted anew.
    pub(super) fn count_open_uses(&self) -> u64 {
        (0..self.uses.len()).map(|slot| &self.uses[slot]).filter(|u| u.open).map(|u| u.nodes).sum()
    }

    pub(super) fn slots(&self) -> &AclSlots {
        &self.slots
    }

    /// Lists in the table, the open one not counted (`aclCacheSize`).
    pub(super) fn len(&self) -> usize {
        self.uses.len() as usize - 1 - self.free.len()
    }
}

#[cfg(test)]
impl AclTable {
    /// Uses by slot, where there are any.
    pub(super) fn uses(&self) -> std::collections::BTreeMap<u32, u64> {
        (0..self.uses.len()).map(|slot| (slot, self.uses[slot].nodes)).filter(|(_, uses)| *uses > 0).collect()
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
    fn what_anybody_may_change_is_counted_as_it_comes_and_goes() {
        let mut t = AclTable::new(0);
        let (read, all) = (t.intern(&list(perms::READ)), t.intern(&list(perms::ALL)));
        t.hold(OPEN_SLOT);
        t.hold(all);
        assert_eq!((t.open_uses(), t.count_open_uses()), (3, 3));
        t.release(all);
        t.release(read);
        t.release(OPEN_SLOT);
        t.release(OPEN_SLOT);
        assert_eq!((t.open_uses(), t.count_open_uses()), (1, 1));
        t.load(t.id(all), list(perms::WRITE));
        assert_eq!((t.open_uses(), t.count_open_uses()), (0, 0), "another list has its id");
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
    fn a_loaded_table_goes_on_after_its_highest_id_and_drops_what_nobody_uses() {
        let mut t = AclTable::new(0);
        t.load(7, list(1));
        t.load(5, list(2));
        t.load(9, list(1));
        assert!(t.hold_id(7).is_some() && t.hold_id(5).is_some());
        assert_eq!(t.hold_id(8), None);
        t.purge_unused();
        assert_eq!(t.slots().iter().map(|(id, _)| id).collect::<Vec<_>>(), vec![7, 5]);
        let new = t.intern(&list(4));
        assert_eq!(t.id(new), 10);
    }
}
