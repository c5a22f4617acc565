//! One table of watches. It is indexed by path, to find the connections to notify, and by connection, to
//! remove the watches of a closed connection.
//!
//! Each path and each connection has an intrusive doubly linked list of its watches. Adding or removing a
//! watch therefore takes constant time, and nothing is copied as a list grows.
//!
//! # Invariants
//!
//! * Every watch is in the list of its path and in the list of its connection.
//! * A watch is in the index by (path, connection) unless it is the first of its path. Most paths have only one
//!   watch, and need no entry.
//! * A path is removed together with its last watch.
//! * The watches of a dead connection are excluded from the watch counts, but stay in the lists until
//!   [`WatchTable::sweep`] removes them.

use super::index::{Index, PREFETCHED};
use super::slab::{NONE, Slab, SlabSlot};
use crate::types::{ConnId, mutant};
use foldhash::fast::FixedState;
use std::hash::{BuildHasher, Hasher};
use std::num::NonZeroU8;

/// Bit flags for the modes of a watch. A table has one watch per connection and path, which can have several
/// modes at once.
pub(super) mod mode {
    pub(crate) const STANDARD: u8 = 1;
    pub(crate) const PERSISTENT: u8 = 2;
    pub(crate) const RECURSIVE: u8 = 4;
    pub(crate) const ANY: u8 = 7;
}

/// The memory of a watch, and of a path without its text, including their index entries.
pub const WATCH_BYTES: u64 = 48;
const PATH_BYTES: u64 = 48;

/// The record of a connection that has, or recently had, watches.
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) id: ConnId,
    /// The last round (one per triggered event) in which this connection was notified. It prevents a second
    /// notification for the same event.
    pub(super) notified_round: u64,
    /// Whether the connection is still open. The watches of a dead connection never fire.
    pub(super) alive: bool,
    /// The connection's watches in the data table and in the child table.
    pub(super) held: [ConnWatches; 2],
}

impl Watcher {
    pub(super) fn bytes(&self) -> u64 {
        self.held.iter().map(|held| held.bytes).sum()
    }
}

/// The list head and the counts of one connection's watches in one table.
#[derive(Clone, Copy, Debug)]
pub(super) struct ConnWatches {
    first: u32,
    watches: u32,
    recursive: u32,
    /// The memory of the watches, as if no other connection watched the same paths.
    pub(super) bytes: u64,
    /// Whether the connection is counted in the table's summary and appears in its listings.
    pub(super) listed: bool,
}

impl ConnWatches {
    pub(super) const EMPTY: ConnWatches =
        ConnWatches { first: NONE, watches: 0, recursive: 0, bytes: 0, listed: false };

    pub(super) fn count(&self) -> usize {
        self.watches as usize
    }
}

/// One connection's watch on one path.
#[derive(Clone, Copy, Debug)]
struct Watch {
    path: u32,
    conn: u32,
    /// The previous and next watch in the path's list, which is in order of registration.
    path_before: u32,
    path_after: u32,
    /// The previous and next watch in the connection's list, which starts with the newest.
    conn_before: u32,
    conn_after: u32,
    modes: NonZeroU8,
}

const _: () =
    assert!(size_of::<SlabSlot<Watch>>() <= 28, "ten million watches are 280 MB before their paths");

#[derive(Debug)]
struct Path {
    text: Box<str>,
    first: u32,
    last: u32,
}

const _: () = assert!(size_of::<SlabSlot<Path>>() <= 24);

/// A path with its hash, which is valid for every table with the same seed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HashedPath<'a> {
    text: &'a str,
    hash: u64,
}

impl<'a> HashedPath<'a> {
    #[inline]
    pub(super) fn new(state: &FixedState, text: &'a str) -> HashedPath<'a> {
        HashedPath { text, hash: hash_text(state, text) }
    }
}

#[derive(Debug)]
pub(super) struct WatchTable {
    /// The index of this table in [`Watcher::held`].
    side: usize,
    state: FixedState,
    watches: Slab<Watch>,
    paths: Slab<Path>,
    by_text: Index,
    by_pair: Index,
    /// Number of watches that belong to live connections.
    live: usize,
    /// The memory of all watches and paths, including those that are not swept yet.
    pub(super) bytes: u64,
    listed: usize,
    /// Number of watches with the recursive mode. While it is zero, firing an event does not look up the
    /// ancestors of the path.
    recursive: usize,
    /// The next watch to return in the listing by connection that is in progress.
    cursor: u32,
}

impl WatchTable {
    pub(super) fn new(side: usize, seed: u64) -> WatchTable {
        WatchTable {
            side,
            state: FixedState::with_seed(seed),
            watches: Slab::new(),
            paths: Slab::new(),
            by_text: Index::new(),
            by_pair: Index::new(),
            live: 0,
            bytes: 0,
            listed: 0,
            recursive: 0,
            cursor: NONE,
        }
    }

    /// Returns the number of watches that belong to live connections.
    pub(super) fn len(&self) -> usize {
        self.live
    }

    /// Returns the number of watched paths. This includes paths watched only by dead connections that have
    /// not been swept yet.
    pub(super) fn paths(&self) -> usize {
        self.by_text.len()
    }

    /// Returns the number of connections that are counted in the summary.
    pub(super) fn listed(&self) -> usize {
        self.listed
    }

    /// Brings the index entry of a path into the processor's cache.
    #[inline]
    pub(super) fn prefetch(&self, path: HashedPath<'_>) {
        self.by_text.prefetch(path.hash);
    }

    /// Adds `modes` to a live connection's watch on a path, creating the watch if necessary.
    pub(super) fn add(
        &mut self,
        conns: &mut Slab<Watcher>,
        conn: u32,
        path: HashedPath<'_>,
        modes: NonZeroU8,
    ) {
        let path = self.path_of(path);
        let held = &mut conns[conn].held[self.side];
        let before = match self.pair(path, conn) {
            Some(watch) => {
                let watch = &mut self.watches[watch];
                let before = watch.modes.get();
                watch.modes |= modes;
                before
            }
            None => {
                self.new_watch(held, path, conn, modes);
                self.live += 1;
                0
            }
        };
        if modes.get() & !before & mode::RECURSIVE != 0 {
            self.recursive += 1;
            held.recursive += 1;
        }
        self.listed += usize::from(!held.listed);
        held.listed = true;
    }

    /// Returns whether the connection has a watch on the path with any of `modes`.
    pub(super) fn has(&self, conn: u32, text: &str, modes: u8) -> bool {
        modes != 0 && self.lookup(conn, text).is_some_and(|w| self.watches[w].modes.get() & modes != 0)
    }

    /// Removes `modes` from the connection's watch on a path, and returns whether it had any of them. If this
    /// removes the connection's last watch, the connection is no longer counted in the summary.
    pub(super) fn remove(&mut self, conns: &mut Slab<Watcher>, conn: u32, text: &str, modes: u8) -> bool {
        let Some(watch) = self.lookup(conn, text).filter(|w| self.watches[*w].modes.get() & modes != 0)
        else {
            return false;
        };
        self.clear_modes(conns, watch, modes);
        let held = &mut conns[conn].held[self.side];
        if held.watches == 0 {
            self.listed -= usize::from(held.listed);
            held.listed = false;
        }
        true
    }

    /// Subtracts the watches of a closed connection from the table's counts, in constant time. The watches
    /// themselves stay in the lists.
    pub(super) fn forget(&mut self, held: &mut ConnWatches) {
        self.live -= held.watches as usize;
        self.recursive -= held.recursive as usize;
        self.listed -= usize::from(held.listed);
        held.listed = false;
    }

    /// Removes a few watches of a dead connection, but not more than `limit`, and returns their number.
    pub(super) fn sweep(&mut self, conns: &mut Slab<Watcher>, conn: u32, limit: usize) -> usize {
        let count = conns[conn].held[self.side].count().min(limit).min(PREFETCHED);
        let mut freed = [None; PREFETCHED];
        for entry in &mut freed[..count] {
            let first = conns[conn].held[self.side].first;
            *entry = self.drop_watch(conns, first).map(|path| (self.free_path(path), path));
        }
        let freed = freed[..count].iter().flatten();
        freed.clone().for_each(|&(hash, _)| self.by_text.prefetch(hash));
        freed.for_each(|&(hash, path)| self.by_text.remove(hash, path));
        count
    }

    /// Calls `deliver` for each watcher of a path and for each recursive watcher of its ancestors, and removes
    /// the one-shot watches on the path. Returns the number of ancestors and watches examined.
    pub(super) fn fire(
        &mut self,
        conns: &mut Slab<Watcher>,
        text: &str,
        deliver: &mut dyn FnMut(&mut Watcher),
    ) -> usize {
        let mut visits = 0;
        let mut next = self.find_path(text).map_or(NONE, |path| self.paths[path].first);
        while next != NONE {
            // Copy the watch and advance first, because firing it may remove it from the list.
            let number = next;
            let watch = self.watches[next];
            next = watch.path_after;
            visits += 1;
            let watcher = &mut conns[watch.conn];
            if !watcher.alive {
                continue;
            }
            deliver(watcher);
            if watch.modes.get() & mode::STANDARD != 0 && !mutant::on("one-shot-stays") {
                self.clear_modes(conns, number, mode::STANDARD);
            }
        }
        if self.recursive == 0 {
            return visits;
        }
        // Hash the blocks of the path once, and reuse them for every ancestor. See `HASH_BLOCK`.
        let blocks: Vec<u64> = chained_blocks(&self.state, text).collect();
        let mut at = text;
        while let Some(parent) = parent(at) {
            let chain = (parent.len() / HASH_BLOCK).checked_sub(1).map(|block| blocks[block]);
            let hash = hash_tail(&self.state, chain, parent);
            let path = self.by_text.find(hash, |p| *self.paths[p].text == *parent);
            let mut next = path.map_or(NONE, |path| self.paths[path].first);
            visits += 1;
            while next != NONE {
                visits += 1;
                let watch = &self.watches[next];
                if watch.modes.get() & mode::RECURSIVE != 0 && conns[watch.conn].alive {
                    deliver(&mut conns[watch.conn]);
                }
                next = watch.path_after;
            }
            at = parent;
        }
        visits
    }

    /// Returns the path with this record number and the live connections that watch it, or `None` if there
    /// are none.
    pub(super) fn watchers(&self, conns: &Slab<Watcher>, path: u32) -> Option<(&str, Vec<ConnId>)> {
        let path = self.paths.get(path)?;
        let mut next = path.first;
        let mut living = Vec::new();
        while next != NONE {
            let watch = &self.watches[next];
            living.extend(Some(&conns[watch.conn]).filter(|conn| conn.alive).map(|conn| conn.id));
            next = watch.path_after;
        }
        (!living.is_empty()).then_some((&*path.text, living))
    }

    /// Returns the connection, the path and the modes of the live watch with this record number.
    pub(super) fn watch(&self, conns: &Slab<Watcher>, number: u32) -> Option<(ConnId, &str, u8)> {
        let watch = self.watches.get(number).filter(|watch| conns[watch.conn].alive)?;
        Some((conns[watch.conn].id, &*self.paths[watch.path].text, watch.modes.get()))
    }

    /// Returns an exclusive upper bound on the record numbers of watches.
    pub(super) fn watches_end(&self) -> u32 {
        self.watches.end()
    }

    /// Returns an exclusive upper bound on the record numbers of paths.
    pub(super) fn paths_end(&self) -> u32 {
        self.paths.end()
    }

    /// Moves the listing cursor to the first of a connection's watches.
    pub(super) fn begin_listing(&mut self, held: &ConnWatches) {
        self.cursor = held.first;
    }

    /// Returns the path at the listing cursor and advances the cursor. Watches may be added and removed
    /// between calls.
    pub(super) fn next_listed(&mut self) -> Option<&str> {
        let watch = self.watches.get(self.cursor)?;
        self.cursor = watch.conn_after;
        Some(&self.paths[watch.path].text)
    }

    fn hash_pair(state: &FixedState, path: u32, conn: u32) -> u64 {
        let mut h = state.build_hasher();
        h.write_u64(u64::from(path) << 32 | u64::from(conn));
        h.finish()
    }

    fn find_path(&self, text: &str) -> Option<u32> {
        if self.by_text.len() == 0 {
            return None;
        }
        self.find_hashed(HashedPath::new(&self.state, text))
    }

    fn find_hashed(&self, path: HashedPath<'_>) -> Option<u32> {
        self.by_text.find(path.hash, |p| *self.paths[p].text == *path.text)
    }

    fn pair(&self, path: u32, conn: u32) -> Option<u32> {
        let first = self.paths[path].first;
        if self.watches.get(first)?.conn == conn {
            return Some(first);
        }
        let is = |w: u32| (self.watches[w].path, self.watches[w].conn) == (path, conn);
        self.by_pair.find(Self::hash_pair(&self.state, path, conn), is)
    }

    fn lookup(&self, conn: u32, text: &str) -> Option<u32> {
        self.pair(self.find_path(text)?, conn)
    }

    /// Returns the record number of a path, creating the record if necessary.
    fn path_of(&mut self, path: HashedPath<'_>) -> u32 {
        if let Some(number) = self.find_hashed(path) {
            return number;
        }
        self.bytes += PATH_BYTES + path.text.len() as u64;
        let number = self.paths.insert(Path { text: path.text.into(), first: NONE, last: NONE });
        self.by_text.insert(path.hash, number);
        number
    }

    fn new_watch(&mut self, held: &mut ConnWatches, path: u32, conn: u32, modes: NonZeroU8) {
        let on = &mut self.paths[path];
        let watch = Watch {
            path,
            conn,
            path_before: on.last,
            path_after: NONE,
            conn_before: NONE,
            conn_after: held.first,
            modes,
        };
        let number = self.watches.insert(watch);
        match on.last {
            NONE => on.first = number,
            last => {
                self.watches[last].path_after = number;
                self.by_pair.insert(Self::hash_pair(&self.state, path, conn), number);
            }
        }
        on.last = number;
        if held.first != NONE {
            self.watches[held.first].conn_before = number;
        }
        held.first = number;
        held.watches += 1;
        held.bytes += WATCH_BYTES + PATH_BYTES + on.text.len() as u64;
        self.bytes += WATCH_BYTES;
    }

    /// Removes `modes` from a watch of a live connection, and removes the watch if it has no modes left.
    fn clear_modes(&mut self, conns: &mut Slab<Watcher>, number: u32, modes: u8) {
        let watch = &mut self.watches[number];
        if watch.modes.get() & modes & mode::RECURSIVE != 0 {
            self.recursive -= 1;
            conns[watch.conn].held[self.side].recursive -= 1;
        }
        match NonZeroU8::new(watch.modes.get() & !modes) {
            Some(rest) => watch.modes = rest,
            None => {
                self.live -= 1;
                if let Some(path) = self.drop_watch(conns, number) {
                    let hash = self.free_path(path);
                    self.by_text.remove(hash, path);
                }
            }
        }
    }

    /// Unlinks a watch from both lists and from the index, and frees it. Returns its path if that has no watch
    /// left, and must be removed as well.
    fn drop_watch(&mut self, conns: &mut Slab<Watcher>, number: u32) -> Option<u32> {
        let watch = self.watches.remove(number);
        let Watch { path, conn, .. } = watch;
        if watch.path_before != NONE {
            self.by_pair.remove(Self::hash_pair(&self.state, path, conn), number);
        } else if let Some(new_first) = self.watches.get(watch.path_after) {
            self.by_pair.remove(Self::hash_pair(&self.state, path, new_first.conn), watch.path_after);
        }
        // Keep the cursor of a listing in progress valid.
        if self.cursor == number {
            self.cursor = watch.conn_after;
        }
        let held = &mut conns[conn].held[self.side];
        held.watches -= 1;
        held.bytes -= WATCH_BYTES + PATH_BYTES + self.paths[path].text.len() as u64;
        self.bytes -= WATCH_BYTES;
        match watch.conn_before {
            NONE => held.first = watch.conn_after,
            before => self.watches[before].conn_after = watch.conn_after,
        }
        if watch.conn_after != NONE {
            self.watches[watch.conn_after].conn_before = watch.conn_before;
        }
        let on = &mut self.paths[path];
        match watch.path_before {
            NONE => on.first = watch.path_after,
            before => self.watches[before].path_after = watch.path_after,
        }
        match watch.path_after {
            NONE => on.last = watch.path_before,
            after => self.watches[after].path_before = watch.path_before,
        }
        (on.first == NONE).then_some(path)
    }

    /// Frees the record of a path. Returns the hash with which the caller must remove it from `by_text`.
    fn free_path(&mut self, path: u32) -> u64 {
        let gone = self.paths.remove(path);
        self.bytes -= PATH_BYTES + gone.text.len() as u64;
        hash_text(&self.state, &gone.text)
    }
}

#[cfg(test)]
impl WatchTable {
    /// Returns the number of watch and path records for which memory is allocated.
    pub(super) fn capacity(&self) -> usize {
        self.watches.capacity() + self.paths.capacity()
    }

    /// Asserts that the index by (path, connection) has an entry for all watches but the first of each path.
    pub(super) fn check_pairs(&self) {
        let watches = (0..self.watches.end()).filter_map(|number| self.watches.get(number));
        assert_eq!(self.by_pair.len(), watches.count() - self.paths());
    }
}

/// Block size for hashing paths, in bytes. A path is hashed as a chain of full blocks, followed by the
/// remaining tail. The ancestors of a path share its leading blocks, so hashing all of them takes linear
/// instead of quadratic time in the length of the path.
const HASH_BLOCK: usize = 128;

#[inline]
fn hash_text(state: &FixedState, text: &str) -> u64 {
    hash_tail(state, chained_blocks(state, text).last(), text)
}

/// Returns, for each complete block of `text`, the hash of everything up to the end of that block.
fn chained_blocks(state: &FixedState, text: &str) -> impl Iterator<Item = u64> {
    text.as_bytes().as_chunks::<HASH_BLOCK>().0.iter().scan(None, move |chain, block| {
        *chain = Some(hash_after(state, *chain, block));
        *chain
    })
}

/// Returns the hash of `text`, given the last of its [`chained_blocks`].
#[inline]
fn hash_tail(state: &FixedState, chain: Option<u64>, text: &str) -> u64 {
    hash_after(state, chain, &text.as_bytes()[text.len() - text.len() % HASH_BLOCK..])
}

#[inline]
fn hash_after(state: &FixedState, chain: Option<u64>, bytes: &[u8]) -> u64 {
    let mut hasher = state.build_hasher();
    if let Some(chain) = chain {
        hasher.write_u64(chain);
    }
    hasher.write(bytes);
    hasher.finish()
}

/// Returns the parent of a path, or `None` for the root.
fn parent(path: &str) -> Option<&str> {
    if path.len() <= 1 {
        return None;
    }
    Some(match path.rfind('/')? {
        0 => "/",
        at => &path[..at],
    })
}
