//! One-shot, persistent and recursive watches.
//!
//! Two tables, as in ZooKeeper: one for data and existence, one for children. A watch
//! belongs to a connection and dies with it.
//!
//! # Invariants
//!
//! * A change tells a connection once, whatever it has registered for it.
//! * A one-shot watch is gone when it was told.
//! * Recursive watches stand in the data table only and never hear of children.
//! * No call takes longer because a connection had many watches: those of a dead one are skipped, and leave a few at
//!   a time. The number of its record is used again when the last of them has left.

mod index;
mod listing;
mod slab;
mod table;
#[cfg(test)]
mod tests;

pub use listing::{Listed, Listing};

use crate::limits::{WATCHES_SWEPT_PER_ADD, WATCHES_SWEPT_PER_REMOVAL};
use crate::proto::{EventKind, WatcherType};
use crate::types::ConnId;
use foldhash::fast::FixedState;
use index::Index;
use slab::Slab;
use std::hash::BuildHasher;
use std::num::NonZeroU8;
use table::{Held, Table, Watcher};

/// What is registered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatchKind {
    /// One-shot, of getData and exists.
    Data,
    /// One-shot, of getChildren.
    Child,
    /// Stays: data and children of one node (addWatch mode 0).
    Persistent,
    /// Stays: data, creation and deletion of a node and all below (addWatch mode 1).
    Recursive,
}

/// Modes of one connection's watch on one path in one table.
mod mode {
    pub(super) const STANDARD: u8 = 1;
    pub(super) const PERSISTENT: u8 = 2;
    pub(super) const RECURSIVE: u8 = 4;
    pub(super) const ANY: u8 = 7;
}

/// Sizes of the data table, as `wchs` prints them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct WatchSummary {
    /// Connections that are listed. As in ZooKeeper, one whose last one-shot watch fired
    /// stays listed until it removes a watch or closes.
    pub connections: usize,
    /// Paths that are watched.
    pub paths: usize,
    /// Pairs of connection and path.
    pub total: usize,
}

/// The tables' places in [`Watcher::held`].
const DATA: usize = 0;
const CHILD: usize = 1;

/// All watches of a server.
#[derive(Debug)]
pub struct Watches {
    data: Table,
    child: Table,
    conns: Slab<Watcher>,
    /// Living connections.
    by_id: Index,
    /// Connections that are gone and still have watches in the tables. The youngest go first: a crowd with few
    /// watches each leaves nothing behind while an old one with millions is taken apart.
    dead: Vec<u32>,
    state: FixedState,
    round: u64,
    /// Watches of dead connections that every removal takes out.
    pace: usize,
    /// See [`Watches::take_swept`].
    swept: u64,
}

impl Default for Watches {
    fn default() -> Watches {
        Watches::new()
    }
}

impl Watches {
    /// No watches; tables hashed with a constant seed.
    pub fn new() -> Watches {
        Watches::with_seed(0)
    }

    /// No watches; `seed` is entropy from the I/O layer, so that nobody can prepare paths that collide.
    pub fn with_seed(seed: u64) -> Watches {
        Watches {
            data: Table::new(DATA, seed),
            child: Table::new(CHILD, seed),
            conns: Slab::new(),
            by_id: Index::new(),
            dead: Vec::new(),
            state: FixedState::with_seed(seed),
            round: 0,
            pace: WATCHES_SWEPT_PER_REMOVAL,
            swept: 0,
        }
    }

    /// Registers a watch; the same one twice is one.
    pub fn add(&mut self, conn: ConnId, path: &str, kind: WatchKind) {
        self.sweep(self.pace.min(WATCHES_SWEPT_PER_ADD));
        let watcher = self.watcher(conn);
        let (data, child) = match kind {
            WatchKind::Data => (mode::STANDARD, 0),
            WatchKind::Child => (0, mode::STANDARD),
            WatchKind::Persistent => (mode::PERSISTENT, mode::PERSISTENT),
            WatchKind::Recursive => (mode::RECURSIVE, 0),
        };
        if let Some(modes) = NonZeroU8::new(data) {
            self.data.add(&mut self.conns, watcher, path, modes);
        }
        if let Some(modes) = NonZeroU8::new(child) {
            self.child.add(&mut self.conns, watcher, path, modes);
        }
    }

    /// Is there a watch of this type (checkWatches)?
    pub fn check(&self, conn: ConnId, path: &str, kind: WatcherType) -> bool {
        let Some(watcher) = self.find(conn) else { return false };
        let (data, child) = modes(kind);
        self.child.has(watcher, path, child) || self.data.has(watcher, path, data)
    }

    /// Removes the watches of this type (removeWatches); was there one?
    pub fn remove(&mut self, conn: ConnId, path: &str, kind: WatcherType) -> bool {
        self.sweep(self.pace);
        let Some(watcher) = self.find(conn) else { return false };
        let (data, child) = modes(kind);
        let from_child = self.child.remove(&mut self.conns, watcher, path, child);
        let from_data = self.data.remove(&mut self.conns, watcher, path, data);
        if self.conns[watcher].held.iter().all(|held| !held.listed) {
            self.unlink(conn);
            self.conns.remove(watcher);
        }
        from_child || from_data
    }

    /// Removes everything of a connection. Costs the same however much that is: the memory is given back by
    /// [`Watches::sweep`].
    pub fn remove_connection(&mut self, conn: ConnId) {
        if let Some(watcher) = self.find(conn) {
            self.unlink(conn);
            let record = &mut self.conns[watcher];
            record.alive = false;
            self.data.forget(&mut record.held[DATA]);
            self.child.forget(&mut record.held[CHILD]);
            self.dead.push(watcher);
        }
        self.sweep(self.pace);
    }

    /// Are there watches of dead connections, for [`Watches::sweep`]?
    pub fn is_unswept(&self) -> bool {
        !self.dead.is_empty()
    }

    /// Takes up to `limit` watches of dead connections out; are there more? To be called now and then until there
    /// are none.
    pub fn sweep(&mut self, limit: usize) -> bool {
        for _ in 0..limit {
            let Some(&watcher) = self.dead.last() else { return false };
            self.swept += 1;
            let taken = self.data.drop_first(&mut self.conns, watcher)
                || self.child.drop_first(&mut self.conns, watcher);
            if !taken {
                self.conns.remove(watcher);
                self.dead.pop();
            }
        }
        !self.dead.is_empty()
    }

    /// How many were swept since the last call.
    pub fn take_swept(&mut self) -> u64 {
        std::mem::take(&mut self.swept)
    }

    /// Tells every connection that watches for this change, once, in a fixed order, and
    /// consumes its one-shot watches. A deletion consults both tables. Returns the number of ancestors and
    /// watches that it went through.
    pub fn trigger(&mut self, kind: EventKind, path: &str, hit: &mut dyn FnMut(ConnId)) -> usize {
        if self.is_empty() {
            return 0;
        }
        let mut visits = 0;
        self.round += 1;
        let round = self.round;
        let mut tell = |watcher: &mut Watcher| {
            if watcher.told != round {
                watcher.told = round;
                hit(watcher.id);
            }
        };
        if !matches!(kind, EventKind::ChildrenChanged) {
            visits += self.data.fire(&mut self.conns, path, &mut tell);
        }
        if matches!(kind, EventKind::ChildrenChanged | EventKind::Deleted) {
            visits += self.child.fire(&mut self.conns, path, &mut tell);
        }
        visits
    }

    /// Is nothing watched at all?
    pub fn is_empty(&self) -> bool {
        self.data.len() == 0 && self.child.len() == 0
    }

    /// Watches in both tables (`watch_count`): pairs of connection and path.
    pub fn count(&self) -> usize {
        self.data.len() + self.child.len()
    }

    /// Watches of a connection, in both tables.
    pub fn count_of(&self, conn: ConnId) -> usize {
        self.find(conn).map_or(0, |watcher| self.conns[watcher].held.iter().map(Held::count).sum())
    }

    /// Sizes of the data table (`wchs`). Which paths have nobody but dead connections is known when their watches
    /// are gone: so this sweeps what is left, and is cheap right after [`Watches::sweep`] has said that nothing is.
    pub fn summary(&mut self) -> WatchSummary {
        self.sweep(usize::MAX);
        WatchSummary { connections: self.data.listed(), paths: self.data.paths(), total: self.data.len() }
    }

    fn hash(&self, conn: ConnId) -> u64 {
        self.state.hash_one(conn.0)
    }

    fn find(&self, conn: ConnId) -> Option<u32> {
        self.by_id.find(self.hash(conn), |watcher| self.conns[watcher].id == conn)
    }

    /// The record of a living connection.
    fn watcher(&mut self, conn: ConnId) -> u32 {
        if let Some(watcher) = self.find(conn) {
            return watcher;
        }
        let record = Watcher { id: conn, told: 0, alive: true, held: [Held::NOTHING; 2] };
        let watcher = self.conns.insert(record);
        self.by_id.insert(self.hash(conn), watcher);
        watcher
    }

    /// A connection's record is not found any more.
    fn unlink(&mut self, conn: ConnId) {
        let Some(watcher) = self.find(conn) else { return };
        self.by_id.remove(self.hash(conn), watcher);
    }
}

/// Modes in (data table, child table) that a type of checkWatches and removeWatches means.
fn modes(kind: WatcherType) -> (u8, u8) {
    match kind {
        WatcherType::Children => (0, mode::STANDARD),
        WatcherType::Data => (mode::STANDARD, 0),
        WatcherType::Any => (mode::ANY, mode::ANY),
        WatcherType::Persistent => (mode::PERSISTENT, mode::PERSISTENT),
        WatcherType::PersistentRecursive => (mode::RECURSIVE, 0),
    }
}
