//! The registry of one-shot, persistent and recursive watches.
//!
//! As in ZooKeeper there are two tables: the data table for data and existence watches, and the child table
//! for child watches. A watch belongs to a connection and ends when that connection closes.
//!
//! Closing a connection takes constant time, however many watches it has. The connection is only marked as
//! dead, which makes its watches inactive. They are then *swept* out of the tables a few at a time, and the
//! connection's record is freed after the last one.
//!
//! # Invariants
//!
//! * A change notifies a connection at most once, even if several of its watches match.
//! * A one-shot watch is removed when it fires.
//! * Recursive watches are stored only in the data table, so they never fire for `ChildrenChanged` events.

mod index;
mod listing;
mod slab;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use listing::Listing;
pub use listing::{ListingEntry, WatchRecord};
pub use table::WATCH_BYTES;

use crate::proto::{EventKind, WatcherType};
use crate::types::ConnId;
use foldhash::fast::FixedState;
use index::{Index, PREFETCHED};
use slab::Slab;
use std::hash::BuildHasher;
use std::num::NonZeroU8;
use table::{ConnWatches, HashedPath, WatchTable, Watcher, mode};

/// The watches of a closed connection are freed gradually. This is the number that are freed each time a
/// watch or a connection is removed. Each takes about 1.5 microseconds. A connection with only a few watches
/// is therefore freed as soon as it closes.
const WATCHES_SWEPT_PER_REMOVAL: usize = 8;

/// Number of watches of closed connections that are freed each time a watch is added. Freeing more than one
/// ensures that memory is reclaimed faster than clients use it. The value is small because one `setWatches`
/// request adds thousands of watches in one step.
const WATCHES_SWEPT_PER_ADD: usize = 2;

/// The kind of watch to register.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatchKind {
    /// A one-shot watch set by `getData` or `exists`.
    Data,
    /// A one-shot watch set by `getChildren`.
    Child,
    /// A persistent watch on the data and the children of one node (`addWatch` mode 0).
    Persistent,
    /// A persistent watch on the creation, deletion and data of a node and all its descendants (`addWatch`
    /// mode 1).
    Recursive,
}

/// Statistics of the data table, as the `wchs` command prints them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct WatchSummary {
    /// Number of connections listed in the table. As in ZooKeeper, a connection whose last one-shot watch has
    /// fired is still counted, until it explicitly removes its last watch or closes.
    pub connections: usize,
    /// Number of watched paths.
    pub paths: usize,
    /// Number of watches, that is, of (connection, path) pairs.
    pub total: usize,
}

/// Indexes of the data table and the child table in [`Watcher::held`].
const DATA: usize = 0;
const CHILD: usize = 1;

/// All watches registered on this server.
#[derive(Debug)]
pub struct Watches {
    data: WatchTable,
    child: WatchTable,
    conns: Slab<Watcher>,
    /// Finds the record of a live connection in `conns` by its `ConnId`.
    by_id: Index,
    /// Closed connections whose watches have not all been swept yet. The most recently closed one is swept
    /// first, so that connections with few watches are freed promptly even while an earlier one with millions
    /// is still being swept.
    dead: Vec<u32>,
    state: FixedState,
    /// Incremented for each triggered event. See [`Watcher::notified_round`].
    round: u64,
    /// How many watches of dead connections are swept each time a watch or a connection is removed.
    sweep_per_removal: usize,
    /// See [`Watches::take_swept`].
    swept: u64,
}

impl Default for Watches {
    fn default() -> Watches {
        Watches::new()
    }
}

impl Watches {
    /// Creates an empty registry with a fixed hash seed.
    pub fn new() -> Watches {
        Watches::with_seed(0)
    }

    /// Creates an empty registry. `seed` should be random, so that clients cannot predict which paths collide
    /// in the hash tables.
    pub(crate) fn with_seed(seed: u64) -> Watches {
        Watches {
            data: WatchTable::new(DATA, seed),
            child: WatchTable::new(CHILD, seed),
            conns: Slab::new(),
            by_id: Index::new(),
            dead: Vec::new(),
            state: FixedState::with_seed(seed),
            round: 0,
            sweep_per_removal: WATCHES_SWEPT_PER_REMOVAL,
            swept: 0,
        }
    }

    /// Registers a watch. Registering the same watch again has no effect.
    pub fn add(&mut self, conn: ConnId, path: &str, kind: WatchKind) {
        self.sweep(self.sweep_per_removal.min(WATCHES_SWEPT_PER_ADD));
        let watcher = self.watcher(conn);
        self.add_to_tables(watcher, HashedPath::new(&self.state, path), kind);
    }

    /// Like [`Watches::add`] for each of `watches`, but faster.
    pub(crate) fn add_all(&mut self, conn: ConnId, watches: &[(&str, WatchKind)]) {
        for group in watches.chunks(PREFETCHED) {
            self.sweep(group.len() * self.sweep_per_removal.min(WATCHES_SWEPT_PER_ADD));
            let watcher = self.watcher(conn);
            let mut paths = [HashedPath::default(); PREFETCHED];
            for (path, (text, _)) in paths.iter_mut().zip(group) {
                *path = HashedPath::new(&self.state, text);
            }
            for (&path, &(_, kind)) in paths.iter().zip(group) {
                let table = if kind == WatchKind::Child { &self.child } else { &self.data };
                table.prefetch(path);
            }
            for (&path, &(_, kind)) in paths.iter().zip(group) {
                self.add_to_tables(watcher, path, kind);
            }
        }
    }

    fn add_to_tables(&mut self, watcher: u32, path: HashedPath<'_>, kind: WatchKind) {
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

    /// Returns whether the connection has a watch of this type on `path` (`checkWatches`).
    pub(crate) fn check(&self, conn: ConnId, path: &str, kind: WatcherType) -> bool {
        let Some(watcher) = self.find(conn) else { return false };
        let (data, child) = modes(kind);
        self.child.has(watcher, path, child) || self.data.has(watcher, path, data)
    }

    /// Removes the connection's watches of this type on `path` (`removeWatches`). Returns whether there were
    /// any.
    pub(crate) fn remove(&mut self, conn: ConnId, path: &str, kind: WatcherType) -> bool {
        self.sweep(self.sweep_per_removal);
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

    /// Deactivates all watches of a connection in constant time. Their memory is freed later by
    /// [`Watches::sweep`].
    pub(crate) fn remove_connection(&mut self, conn: ConnId) {
        if let Some(watcher) = self.find(conn) {
            self.unlink(conn);
            let record = &mut self.conns[watcher];
            record.alive = false;
            self.data.forget(&mut record.held[DATA]);
            self.child.forget(&mut record.held[CHILD]);
            self.dead.push(watcher);
        }
        self.sweep(self.sweep_per_removal);
    }

    /// Returns whether dead connections remain for [`Watches::sweep`] to clean up.
    pub(crate) fn needs_sweep(&self) -> bool {
        !self.dead.is_empty()
    }

    /// Frees up to `limit` watches of dead connections, and returns whether more remain. The owner should
    /// call this periodically until it returns `false`.
    pub(crate) fn sweep(&mut self, limit: usize) -> bool {
        let mut left = limit;
        while left > 0
            && let Some(&watcher) = self.dead.last()
        {
            let mut steps = self.data.sweep(&mut self.conns, watcher, left);
            steps += self.child.sweep(&mut self.conns, watcher, left - steps);
            if steps == 0 {
                self.conns.remove(watcher);
                self.dead.pop();
                steps = 1;
            }
            self.swept += steps as u64;
            left -= steps;
        }
        !self.dead.is_empty()
    }

    /// Returns the number of sweep steps performed since the last call, and resets the counter.
    pub(crate) fn take_swept(&mut self) -> u64 {
        std::mem::take(&mut self.swept)
    }

    /// Fires the watches that match an event, and removes the one-shot watches among them.
    ///
    /// `hit` is called once for each connection to notify, in a deterministic order. A deletion fires the
    /// watches of both tables. Returns the number of ancestor paths and watches examined, as a measure of the
    /// work done.
    pub fn trigger(&mut self, kind: EventKind, path: &str, hit: &mut dyn FnMut(ConnId)) -> usize {
        if self.is_empty() {
            return 0;
        }
        let mut visits = 0;
        self.round += 1;
        let round = self.round;
        // A connection can match more than once: in both tables, or through recursive watches on several
        // ancestors. The round number ensures that it is notified only once.
        let mut deliver = |watcher: &mut Watcher| {
            if watcher.notified_round != round {
                watcher.notified_round = round;
                hit(watcher.id);
            }
        };
        if !matches!(kind, EventKind::ChildrenChanged) {
            visits += self.data.fire(&mut self.conns, path, &mut deliver);
        }
        if matches!(kind, EventKind::ChildrenChanged | EventKind::Deleted) {
            visits += self.child.fire(&mut self.conns, path, &mut deliver);
        }
        visits
    }

    /// Returns whether there are no active watches.
    pub(crate) fn is_empty(&self) -> bool {
        self.data.len() == 0 && self.child.len() == 0
    }

    /// Returns the number of active watches in both tables (the `watch_count` metric).
    pub fn count(&self) -> usize {
        self.data.len() + self.child.len()
    }

    /// Returns the number of watches that a connection has in both tables.
    pub fn count_of(&self, conn: ConnId) -> usize {
        self.find(conn).map_or(0, |watcher| self.conns[watcher].held.iter().map(ConnWatches::count).sum())
    }

    /// Returns the memory of all watches, in bytes.
    pub fn bytes(&self) -> u64 {
        self.data.bytes + self.child.bytes
    }

    /// Returns the memory of a connection's watches and their paths, in bytes.
    pub(crate) fn bytes_of(&self, conn: ConnId) -> u64 {
        self.find(conn).map_or(0, |watcher| self.conns[watcher].bytes())
    }

    /// Returns the open connections that have watches, each with its [`Watches::bytes_of`].
    pub(crate) fn holders(&self) -> impl Iterator<Item = (ConnId, u64)> {
        let watchers = (0..self.conns.end()).filter_map(|number| self.conns.get(number));
        watchers.filter(|watcher| watcher.alive).map(|watcher| (watcher.id, watcher.bytes()))
    }

    /// Returns the statistics of the data table (`wchs`).
    ///
    /// The number of paths is exact only when no dead connection has watches left, so this finishes the sweep
    /// first. To keep the call short, run [`Watches::sweep`] beforehand until it returns `false`.
    pub(crate) fn summary(&mut self) -> WatchSummary {
        self.sweep(usize::MAX);
        WatchSummary { connections: self.data.listed(), paths: self.data.paths(), total: self.data.len() }
    }

    fn hash(&self, conn: ConnId) -> u64 {
        self.state.hash_one(conn.0)
    }

    fn find(&self, conn: ConnId) -> Option<u32> {
        self.by_id.find(self.hash(conn), |watcher| self.conns[watcher].id == conn)
    }

    /// Returns the index of a live connection's record, creating the record if necessary.
    fn watcher(&mut self, conn: ConnId) -> u32 {
        if let Some(watcher) = self.find(conn) {
            return watcher;
        }
        let record = Watcher { id: conn, notified_round: 0, alive: true, held: [ConnWatches::EMPTY; 2] };
        let watcher = self.conns.insert(record);
        self.by_id.insert(self.hash(conn), watcher);
        watcher
    }

    /// Removes a connection from the `by_id` index. Its record stays in `conns`.
    fn unlink(&mut self, conn: ConnId) {
        let Some(watcher) = self.find(conn) else { return };
        self.by_id.remove(self.hash(conn), watcher);
    }
}

/// Returns the modes in the data table and in the child table that a watcher type of `checkWatches` or
/// `removeWatches` refers to.
fn modes(kind: WatcherType) -> (u8, u8) {
    match kind {
        WatcherType::Children => (0, mode::STANDARD),
        WatcherType::Data => (mode::STANDARD, 0),
        WatcherType::Any => (mode::ANY, mode::ANY),
        WatcherType::Persistent => (mode::PERSISTENT, mode::PERSISTENT),
        WatcherType::PersistentRecursive => (mode::RECURSIVE, 0),
    }
}
