//! The state that admission sees: the tree, overlaid with the changes that are admitted but not yet applied
//! (`ZooKeeperServer.outstandingChanges`).
//!
//! Each path with a change has a numbered entry. Entries and their strings are reused, so a path that is written again
//! and again causes no allocation.
//!
//! # Invariants
//!
//! * A change holds the znode's state after the last admitted transaction that touched it. It is removed when that
//!   transaction is applied or some steps later, and until then it agrees with the tree.
//! * [`OutstandingChanges::digest`] is the digest that the tree will have when everything admitted is applied.
//! * A failed multi leaves no trace, because its changes are undone in reverse order. No change is removed while a multi
//!   is open, since undoing would bring it back for good, nor while a close is open ([`OutstandingChanges::pin`]).
//! * A [`ChangeSlot`] stays valid until the next change of its own path.
//! * `owned` lists exactly the entries whose znode has an owner, so the cost of closing a session depends only on that
//!   session, however much else is in flight.
//! * When a session closes, its ephemerals without a change get none. Instead `ended` lists the session until the close is
//!   applied, which hides them.

use crate::error::Code;
use crate::limits::{CHANGES_AT_ONCE, CHANGES_KEPT};
use crate::replica::subtree_limits::PendingGrowth;
use crate::tree::{AclList, NodeView, Tree, digest};
use crate::types::{Owner, StatPersisted, Zxid};
use foldhash::fast::FixedState;
use hashbrown::HashTable;
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::hash::BuildHasher;

/// A node as admission sees it.
#[derive(Clone, Debug)]
pub struct NodeState {
    /// Raw stat.
    pub stat: StatPersisted,
    pub children: i64,
    /// The number of the next sequential child. It equals `stat.cversion` until the counter overflows: the tree only
    /// ever raises its counter, while ZooKeeper's admission wraps it for as long as the node has outstanding changes.
    pub sequence: i32,
    pub acl: AclList,
    /// The node's digest ([`digest::of`]) with this stat.
    pub digest: u32,
    pub data_len: i64,
}

impl NodeState {
    /// The same node with another stat.
    pub fn with_stat(mut self, stat: StatPersisted) -> NodeState {
        self.digest = digest::moved(self.digest, &self.stat, &stat);
        self.stat = stat;
        self
    }

    /// Applies a `setData`, and returns the previous values.
    fn swap_data(&mut self, new: NewData) -> NewData {
        let stat = &mut self.stat;
        let zxid = Zxid(std::mem::replace(&mut stat.mzxid, new.zxid.0));
        NewData {
            zxid,
            mtime: std::mem::replace(&mut stat.mtime, new.mtime),
            version: std::mem::replace(&mut stat.version, new.version),
            digest: std::mem::replace(&mut self.digest, new.digest),
            len: std::mem::replace(&mut self.data_len, new.len),
        }
    }
}

/// What a setData changes of a node.
#[derive(Clone, Copy, Debug)]
pub struct NewData {
    pub zxid: Zxid,
    pub mtime: i64,
    pub version: i32,
    /// The node's digest from now on.
    pub digest: u32,
    pub len: i64,
}

/// The result of looking up a path, used both to read its state and to record its next change.
#[derive(Clone, Copy, Debug)]
pub struct ChangeSlot {
    hash: u64,
    number: Option<u32>,
}

#[derive(Debug)]
struct Change {
    zxid: Zxid,
    /// `None`: deleted.
    state: Option<NodeState>,
}

/// The entry of a path. When its change is removed, the string is kept for the next path.
#[derive(Debug, Default)]
struct Entry {
    path: String,
    hash: u64,
    change: Option<Change>,
}

/// Admitted and not yet applied changes.
#[derive(Debug, Default)]
pub struct OutstandingChanges {
    entries: Vec<Entry>,
    /// The numbers of the entries that have a change, by path.
    by_path: HashTable<u32>,
    /// The numbers of the entries that have none.
    free: Vec<u32>,
    order: VecDeque<(Zxid, u32)>,
    /// Entries at the front of `order` whose transactions are applied.
    needless: usize,
    /// No record may be removed, because a multi or a close is being admitted.
    pinned: bool,
    /// The owner and the entry's number for each change whose znode has an owner.
    owned: BTreeSet<(i64, u32)>,
    /// Sessions whose close is admitted but not applied.
    ended: BTreeSet<i64>,
    /// The same in order, each with the number of ephemerals that go without a change of their own.
    ends: VecDeque<(Zxid, i64, usize)>,
    /// The sum of those numbers.
    going: usize,
    hash: FixedState,
    digest: i64,
    digesting: bool,
    /// Changes since they were counted last.
    recorded: usize,
    /// The undo list of the last multi, kept for its capacity.
    spare: Vec<Undo>,
    /// What the changes add to the subtrees that have a limit.
    pub growth: PendingGrowth,
}

impl Change {
    /// The owner field of its node; 0 for a deleted one.
    fn owner(&self) -> i64 {
        self.state.as_ref().map_or(0, |node| node.stat.ephemeral_owner)
    }
}

/// What an entry held before a part of a multi changed it.
#[derive(Debug)]
enum Undo {
    /// This change, or none.
    Whole(u32, Option<Change>),
    /// The zxid and the data fields of a change that was updated in place.
    Data(u32, Zxid, NewData),
}

/// Where a multi began, to return to.
#[derive(Debug)]
pub struct Mark {
    digest: i64,
    undo: Vec<Undo>,
    order: usize,
}

impl OutstandingChanges {
    /// Starts from a tree with no transaction in flight.
    pub fn new(tree: &Tree, digesting: bool) -> OutstandingChanges {
        let hash = FixedState::with_seed(tree.config().hash_seed);
        OutstandingChanges { hash, digest: tree.digest(), digesting, ..Default::default() }
    }

    /// The digest after everything admitted, if digests are kept.
    pub fn digest(&self) -> Option<i64> {
        self.digesting.then_some(self.digest)
    }

    /// Looks a path up.
    pub fn spot(&self, path: &str) -> ChangeSlot {
        let path = key(path);
        let hash = self.hash.hash_one(path);
        let is = |number: &u32| self.entries.get(*number as usize).is_some_and(|p| p.path == path);
        let number = if self.order.is_empty() { None } else { self.by_path.find(hash, is).copied() };
        ChangeSlot { hash, number }
    }

    /// The node after everything admitted: borrowed if it has a change.
    pub fn get(&self, tree: &Tree, path: &str, spot: ChangeSlot) -> Result<Cow<'_, NodeState>, Code> {
        if let Some(change) = self.change(spot) {
            return change.state.as_ref().map(Cow::Borrowed).ok_or(Code::NoNode);
        }
        let node = self.in_tree(tree, path).ok_or(Code::NoNode)?;
        let stat = node.persisted();
        Ok(Cow::Owned(NodeState {
            stat,
            sequence: stat.cversion,
            children: node.child_count() as i64,
            acl: node.acl().clone(),
            digest: node.digest(),
            data_len: node.data_len() as i64,
        }))
    }

    /// The node's digest after everything admitted, if it is there.
    pub fn digest_at(&self, tree: &Tree, path: &str, spot: ChangeSlot) -> Option<u32> {
        match self.change(spot) {
            Some(change) => change.state.as_ref().map(|node| node.digest),
            None => self.in_tree(tree, path).map(|node| node.digest()),
        }
    }

    /// Whether the znode exists after everything admitted.
    pub fn exists(&self, tree: &Tree, path: &str, spot: ChangeSlot) -> bool {
        match self.change(spot) {
            Some(change) => change.state.is_some(),
            None => self.in_tree(tree, path).is_some(),
        }
    }

    /// The znode in the tree, unless an outstanding close deletes it.
    fn in_tree<'t>(&self, tree: &'t Tree, path: &str) -> Option<NodeView<'t>> {
        let goes = |node: &NodeView<'_>| {
            !self.ended.is_empty()
                && matches!(node.owner(), Owner::Session(session) if self.ended.contains(&session))
        };
        tree.get(key(path)).filter(|node| !goes(node))
    }

    fn change(&self, spot: ChangeSlot) -> Option<&Change> {
        self.entries.get(spot.number? as usize)?.change.as_ref()
    }

    /// Replaces a znode's share of the digest. A znode that does not exist has the digest 0.
    fn count_digest(&mut self, path: &str, old: u32, new: u32) {
        if self.digesting && !digest::excluded(path) {
            self.digest = self.digest.wrapping_sub(i64::from(old)).wrapping_add(i64::from(new));
        }
    }

    /// Records that `zxid` turns the node, whose digest was `old` (0: it did not exist), into `new`
    /// (`None`: deleted). `mark` collects what a failed multi has to undo.
    pub fn put(
        &mut self,
        zxid: Zxid,
        path: &str,
        spot: ChangeSlot,
        old: u32,
        new: Option<NodeState>,
        mark: Option<&mut Mark>,
    ) {
        let path = key(path);
        self.count_digest(path, old, new.as_ref().map_or(0, |node| node.digest));
        let number = spot.number.unwrap_or_else(|| self.allocate_entry(spot.hash, path));
        let before = self.set_change(number, Some(Change { zxid, state: new }));
        if let Some(mark) = mark {
            mark.undo.push(Undo::Whole(number, before));
        }
        self.order.push_back((zxid, number));
        self.recorded += 1;
    }

    /// Replaces the change of an entry, and returns the previous one.
    fn set_change(&mut self, number: u32, change: Option<Change>) -> Option<Change> {
        let entry = self.entries.get_mut(number as usize)?;
        let owner = change.as_ref().map_or(0, Change::owner);
        let before = std::mem::replace(&mut entry.change, change);
        let owner_before = before.as_ref().map_or(0, Change::owner);
        if owner != owner_before {
            if owner_before != 0 {
                self.owned.remove(&(owner_before, number));
            }
            if owner != 0 {
                self.owned.insert((owner, number));
            }
        }
        before
    }

    /// Records a `setData`. `owned` is the znode if [`OutstandingChanges::get`] took it from the tree; otherwise the existing
    /// change is updated in place.
    pub fn put_data(
        &mut self,
        path: &str,
        spot: ChangeSlot,
        owned: Option<NodeState>,
        new: NewData,
        mark: Option<&mut Mark>,
    ) {
        if let Some(mut node) = owned {
            let old = node.digest;
            node.swap_data(new);
            return self.put(new.zxid, path, spot, old, Some(node), mark);
        }
        let Some(number) = spot.number else { return };
        let Some(change) = self.entries.get_mut(number as usize).and_then(|p| p.change.as_mut()) else {
            return;
        };
        let Some(node) = change.state.as_mut() else { return };
        let before = node.swap_data(new);
        let of = std::mem::replace(&mut change.zxid, new.zxid);
        self.count_digest(key(path), before.digest, new.digest);
        if let Some(mark) = mark {
            mark.undo.push(Undo::Data(number, of, before));
        }
        self.order.push_back((new.zxid, number));
        self.recorded += 1;
    }

    /// Allocates an entry for a path that has none.
    fn allocate_entry(&mut self, hash: u64, path: &str) -> u32 {
        let number = self.free.pop().unwrap_or_else(|| {
            self.entries.push(Entry::default());
            self.entries.len() as u32 - 1
        });
        if let Some(entry) = self.entries.get_mut(number as usize) {
            entry.path.clear();
            entry.path.push_str(path);
            entry.hash = hash;
        }
        let entries = &self.entries;
        let rehash = |number: &u32| entries.get(*number as usize).map_or(0, |p| p.hash);
        self.by_path.insert_unique(hash, number, rehash);
        number
    }

    /// Frees an entry.
    fn free_entry(&mut self, number: u32) {
        self.set_change(number, None);
        let Some(entry) = self.entries.get(number as usize) else { return };
        if let Ok(indexed) = self.by_path.find_entry(entry.hash, |other| *other == number) {
            indexed.remove();
            self.free.push(number);
        }
    }

    /// Keeps all records until [`OutstandingChanges::unpin`], also those of transactions that are applied meanwhile.
    pub fn pin(&mut self) {
        self.pinned = true;
    }

    pub fn unpin(&mut self) {
        self.pinned = false;
    }

    /// Begins a multi; it ends with [`OutstandingChanges::keep`].
    pub fn mark(&mut self) -> Mark {
        self.pin();
        Mark { digest: self.digest, undo: std::mem::take(&mut self.spare), order: self.order.len() }
    }

    /// Ends a multi: what is not undone stays.
    pub fn keep(&mut self, mut mark: Mark) {
        self.unpin();
        mark.undo.clear();
        if mark.undo.capacity() <= CHANGES_KEPT {
            self.spare = mark.undo;
        }
    }

    /// Undoes up to `most` changes since the mark; true when none is left.
    pub fn undo(&mut self, mark: &mut Mark, most: usize) -> bool {
        self.recorded = self.recorded.saturating_sub(self.order.len().saturating_sub(mark.order));
        if let Some(&(zxid, _)) = self.order.get(mark.order) {
            self.growth.undo(zxid);
        }
        self.order.truncate(mark.order);
        self.digest = mark.digest;
        for undo in mark.undo.drain(mark.undo.len().saturating_sub(most)..).rev() {
            match undo {
                Undo::Whole(number, Some(before)) => _ = self.set_change(number, Some(before)),
                Undo::Whole(number, None) => self.free_entry(number),
                Undo::Data(number, of, before) => {
                    let entry = self.entries.get_mut(number as usize);
                    if let Some(change) = entry.and_then(|entry| entry.change.as_mut()) {
                        change.zxid = of;
                        if let Some(node) = &mut change.state {
                            node.swap_data(before);
                        }
                    }
                }
            }
        }
        mark.undo.is_empty()
    }

    /// Changes recorded since the last call.
    pub fn take_recorded(&mut self) -> usize {
        std::mem::take(&mut self.recorded)
    }

    /// The number of change records in memory.
    pub fn records(&self) -> usize {
        self.order.len()
    }

    /// How many of the records belong to applied transactions.
    #[inline]
    pub fn needless(&self) -> usize {
        self.needless
    }

    /// The number of ephemerals that outstanding closes delete without a record.
    pub fn unrecorded(&self) -> usize {
        self.going
    }

    /// Marks the changes of an applied transaction for removal, and returns their number.
    pub fn applied(&mut self, zxid: Zxid) -> usize {
        self.growth.applied(zxid);
        let going = self.going;
        while let Some((at, session, znodes)) = self.ends.front().copied()
            && at <= zxid
        {
            self.ends.pop_front();
            self.ended.remove(&session);
            self.going -= znodes;
        }
        let changes = self.order.range(self.needless..).take_while(|(at, _)| *at <= zxid).count();
        self.needless += changes;
        self.remove_needless();
        changes + going - self.going
    }

    /// Whether [`OutstandingChanges::remove_needless`] would remove anything.
    #[inline]
    pub fn has_needless(&self) -> bool {
        self.needless > 0 && !self.pinned
    }

    /// Removes a portion of the records of applied transactions.
    #[inline]
    pub fn remove_needless(&mut self) {
        if !self.has_needless() {
            return;
        }
        for _ in 0..self.needless.min(CHANGES_AT_ONCE) {
            let Some((at, number)) = self.order.pop_front() else { break };
            self.needless -= 1;
            let entry = self.entries.get(number as usize);
            if entry.and_then(|p| p.change.as_ref()).is_some_and(|change| change.zxid <= at) {
                self.free_entry(number);
            }
        }
        if self.order.is_empty() && self.entries.len() > CHANGES_KEPT {
            // Frees the memory of a burst.
            (self.entries, self.free) = (Vec::new(), Vec::new());
            (self.by_path, self.order) = (HashTable::new(), VecDeque::new());
        }
    }

    /// The paths of the session's ephemerals that have a change record.
    pub fn owned_by(&self, session: i64) -> impl Iterator<Item = &str> {
        let numbers = self.owned.range((session, 0)..=(session, u32::MAX));
        numbers.filter_map(|(_, number)| Some(self.entries.get(*number as usize)?.path.as_str()))
    }

    /// Whether an outstanding close deletes the ephemerals that the session has in the tree.
    pub fn has_ended(&self, session: i64) -> bool {
        self.ended.contains(&session)
    }

    /// Takes an ephemeral of a closing session out of the digest. Returns false, and does nothing, if the path has a
    /// change record: the record then says what became of it.
    pub fn delete_unrecorded(&mut self, path: &str, digest: u32) -> bool {
        let is_unrecorded = self.change(self.spot(path)).is_none();
        if is_unrecorded {
            self.count_digest(path, digest, 0);
        }
        is_unrecorded
    }

    /// Hides the session's ephemerals in the tree until `zxid` is applied. `unrecorded` is their number.
    pub fn end_session(&mut self, zxid: Zxid, session: i64, unrecorded: usize) {
        if unrecorded > 0 {
            self.ended.insert(session);
            self.ends.push_back((zxid, session, unrecorded));
        }
        self.going += unrecorded;
        self.recorded += unrecorded;
    }
}

/// The root is "/" as a path and "" as a parent. Both must find the same entry.
fn key(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::TreeConfig;

    fn set(changes: &mut OutstandingChanges, tree: &Tree, zxid: i64, digest: u32, mark: Option<&mut Mark>) {
        let spot = changes.spot("/");
        let owned = match changes.get(tree, "/", spot).expect("it exists") {
            Cow::Borrowed(_) => None,
            Cow::Owned(node) => Some(node),
        };
        let new = NewData { zxid: Zxid(zxid), mtime: zxid, version: zxid as i32, digest, len: zxid };
        changes.put_data("/", spot, owned, new, mark);
    }

    fn look(changes: &OutstandingChanges, tree: &Tree) -> (i64, i32, u32, i64, i64) {
        let node = changes.get(tree, "/", changes.spot("/")).expect("it exists");
        (node.stat.mzxid, node.stat.version, node.digest, node.data_len, changes.digest)
    }

    /// Data that a failed multi changed in place are those of the transaction before it, which may
    /// still be under way.
    #[test]
    fn a_failed_multi_gives_data_back() {
        let tree = Tree::new(TreeConfig::default());
        let mut changes = OutstandingChanges::new(&tree, true);
        let untouched = look(&changes, &tree);
        let mut mark = changes.mark();
        set(&mut changes, &tree, 1, 10, Some(&mut mark));
        assert!(changes.undo(&mut mark, usize::MAX));
        changes.keep(mark);
        assert_eq!(look(&changes, &tree), untouched);
        assert!(changes.order.is_empty() && changes.by_path.is_empty());

        set(&mut changes, &tree, 1, 10, None);
        let before = look(&changes, &tree);
        let mut mark = changes.mark();
        set(&mut changes, &tree, 2, 20, Some(&mut mark));
        set(&mut changes, &tree, 2, 30, Some(&mut mark));
        assert_eq!(look(&changes, &tree).2, 30);
        assert!(changes.undo(&mut mark, usize::MAX));
        changes.keep(mark);
        assert_eq!(look(&changes, &tree), before);
        assert_eq!(changes.applied(Zxid(1)), 1);
        assert_eq!(look(&changes, &tree).0, untouched.0, "the tree itself speaks again");
    }
}
