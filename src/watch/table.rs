//! One table of watches: by path to find whom to tell, by connection to forget them.
//!
//! # Invariants
//!
//! * A watch stands in the list of its path, in that of its connection, and in the index by both. The lists run
//!   through the watches: a change costs the same however long they are, and nothing is copied when they grow.
//! * A path without watches is not kept.
//! * Watches of a dead connection are in no count. They stay in the lists until [`Table::drop_first`] takes them.

use super::index::Index;
use super::mode;
use super::slab::{NONE, Slab, Slot};
use crate::types::{ConnId, mutant};
use foldhash::fast::FixedState;
use std::hash::{BuildHasher, Hasher};
use std::num::NonZeroU8;

/// A connection that has watches, or had.
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) id: ConnId,
    /// The round in which it was told last.
    pub(super) told: u64,
    /// It is still there: watches of a dead one are never told.
    pub(super) alive: bool,
    /// What it has in the data and in the child table.
    pub(super) held: [Held; 2],
}

/// What a connection has in one table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Held {
    first: u32,
    watches: u32,
    recursive: u32,
    /// Does the table's summary name it?
    pub(super) listed: bool,
}

impl Held {
    pub(super) const NOTHING: Held = Held { first: NONE, watches: 0, recursive: 0, listed: false };

    pub(super) fn count(&self) -> usize {
        self.watches as usize
    }
}

/// One connection's watch on one path.
#[derive(Clone, Copy, Debug)]
struct Watch {
    path: u32,
    conn: u32,
    /// Neighbours in the list of the path, in the order of registration.
    path_before: u32,
    path_after: u32,
    /// Neighbours in the list of the connection, the youngest first.
    conn_before: u32,
    conn_after: u32,
    modes: NonZeroU8,
}

const _: () = assert!(size_of::<Slot<Watch>>() <= 28, "ten million watches are 280 MB before their paths");

#[derive(Debug)]
struct Path {
    text: Box<str>,
    first: u32,
    last: u32,
}

const _: () = assert!(size_of::<Slot<Path>>() <= 24);

#[derive(Debug)]
pub(super) struct Table {
    /// Which of [`Watcher::held`] is about this table?
    side: usize,
    state: FixedState,
    watches: Slab<Watch>,
    paths: Slab<Path>,
    by_text: Index,
    by_pair: Index,
    live: usize,
    listed: usize,
    /// Watches with the recursive mode: without any, ancestors are not looked at.
    recursive: usize,
    /// Where a listing of a connection's watches goes on.
    cursor: u32,
}

impl Table {
    pub(super) fn new(side: usize, seed: u64) -> Table {
        Table {
            side,
            state: FixedState::with_seed(seed),
            watches: Slab::new(),
            paths: Slab::new(),
            by_text: Index::new(),
            by_pair: Index::new(),
            live: 0,
            listed: 0,
            recursive: 0,
            cursor: NONE,
        }
    }

    /// Pairs of connection and path.
    pub(super) fn len(&self) -> usize {
        self.live
    }

    /// Paths in the table. Exact when no dead connection has watches in it.
    pub(super) fn paths(&self) -> usize {
        self.by_text.len()
    }

    /// Connections that are listed.
    pub(super) fn listed(&self) -> usize {
        self.listed
    }

    /// Adds modes to the watch of a living connection on a path.
    pub(super) fn add(&mut self, conns: &mut Slab<Watcher>, conn: u32, text: &str, modes: NonZeroU8) {
        let path = self.path_of(text);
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

    /// Has the connection a watch on the path with one of these modes?
    pub(super) fn has(&self, conn: u32, text: &str, modes: u8) -> bool {
        modes != 0 && self.lookup(conn, text).is_some_and(|w| self.watches[w].modes.get() & modes != 0)
    }

    /// Takes modes away; was there one? Whoever has no watch any more is not listed any more.
    pub(super) fn remove(&mut self, conns: &mut Slab<Watcher>, conn: u32, text: &str, modes: u8) -> bool {
        let Some(watch) = self.lookup(conn, text).filter(|w| self.watches[*w].modes.get() & modes != 0)
        else {
            return false;
        };
        self.take_modes(conns, watch, modes);
        let held = &mut conns[conn].held[self.side];
        if held.watches == 0 {
            self.listed -= usize::from(held.listed);
            held.listed = false;
        }
        true
    }

    /// A connection is dead: its watches count no more. Costs the same however many it has.
    pub(super) fn forget(&mut self, held: &mut Held) {
        self.live -= held.watches as usize;
        self.recursive -= held.recursive as usize;
        self.listed -= usize::from(held.listed);
        held.listed = false;
    }

    /// Takes one watch of a dead connection out; false if it has none here.
    pub(super) fn drop_first(&mut self, conns: &mut Slab<Watcher>, conn: u32) -> bool {
        let first = conns[conn].held[self.side].first;
        if first != NONE {
            self.drop_watch(conns, first);
        }
        first != NONE
    }

    /// Tells the watchers of a path, and recursive watchers of its ancestors. One-shot
    /// watches are consumed. Returns the number of ancestors and watches that it went through.
    pub(super) fn fire(
        &mut self,
        conns: &mut Slab<Watcher>,
        text: &str,
        tell: &mut dyn FnMut(&mut Watcher),
    ) -> usize {
        let mut visits = 0;
        let mut next = self.find_path(text).map_or(NONE, |path| self.paths[path].first);
        while next != NONE {
            let (number, watch) = (next, self.watches[next]);
            next = watch.path_after;
            visits += 1;
            let watcher = &mut conns[watch.conn];
            if !watcher.alive {
                continue;
            }
            tell(watcher);
            if watch.modes.get() & mode::STANDARD != 0 && !mutant::on("one-shot-stays") {
                self.take_modes(conns, number, mode::STANDARD);
            }
        }
        if self.recursive == 0 {
            return visits;
        }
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
                    tell(&mut conns[watch.conn]);
                }
                next = watch.path_after;
            }
            at = parent;
        }
        visits
    }

    /// The living watchers of the path with this number, if it has any.
    pub(super) fn watchers(&self, conns: &Slab<Watcher>, path: u32) -> Option<(&str, Vec<ConnId>)> {
        let path = self.paths.get(path)?;
        let (mut next, mut living) = (path.first, Vec::new());
        while next != NONE {
            let watch = &self.watches[next];
            living.extend(Some(&conns[watch.conn]).filter(|conn| conn.alive).map(|conn| conn.id));
            next = watch.path_after;
        }
        (!living.is_empty()).then_some((&*path.text, living))
    }

    /// Numbers of paths are below this.
    pub(super) fn paths_end(&self) -> u32 {
        self.paths.end()
    }

    /// The listing of a connection's watches begins.
    pub(super) fn begin_listing(&mut self, held: &Held) {
        self.cursor = held.first;
    }

    /// The next path of the listing under way. Watches that come and go meanwhile do not disturb it.
    pub(super) fn next_listed(&mut self) -> Option<&str> {
        let watch = self.watches.get(self.cursor)?;
        self.cursor = watch.conn_after;
        Some(&self.paths[watch.path].text)
    }

    fn hash_text(state: &FixedState, text: &str) -> u64 {
        hash_tail(state, chained_blocks(state, text).last(), text)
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
        self.by_text.find(Self::hash_text(&self.state, text), |p| *self.paths[p].text == *text)
    }

    fn pair(&self, path: u32, conn: u32) -> Option<u32> {
        let is = |w: u32| (self.watches[w].path, self.watches[w].conn) == (path, conn);
        self.by_pair.find(Self::hash_pair(&self.state, path, conn), is)
    }

    fn lookup(&self, conn: u32, text: &str) -> Option<u32> {
        self.pair(self.find_path(text)?, conn)
    }

    fn path_of(&mut self, text: &str) -> u32 {
        if let Some(path) = self.find_path(text) {
            return path;
        }
        let path = self.paths.insert(Path { text: text.into(), first: NONE, last: NONE });
        self.by_text.insert(Self::hash_text(&self.state, text), path);
        path
    }

    fn new_watch(&mut self, held: &mut Held, path: u32, conn: u32, modes: NonZeroU8) {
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
            last => self.watches[last].path_after = number,
        }
        on.last = number;
        if held.first != NONE {
            self.watches[held.first].conn_before = number;
        }
        held.first = number;
        held.watches += 1;
        self.by_pair.insert(Self::hash_pair(&self.state, path, conn), number);
    }

    /// Takes modes from a watch of a living connection; without modes it goes.
    fn take_modes(&mut self, conns: &mut Slab<Watcher>, number: u32, modes: u8) {
        let watch = &mut self.watches[number];
        if watch.modes.get() & modes & mode::RECURSIVE != 0 {
            self.recursive -= 1;
            conns[watch.conn].held[self.side].recursive -= 1;
        }
        match NonZeroU8::new(watch.modes.get() & !modes) {
            Some(rest) => watch.modes = rest,
            None => {
                self.live -= 1;
                self.drop_watch(conns, number);
            }
        }
    }

    /// Takes a watch out of its lists and the index.
    fn drop_watch(&mut self, conns: &mut Slab<Watcher>, number: u32) {
        let Watch { path, conn, .. } = self.watches[number];
        self.by_pair.remove(Self::hash_pair(&self.state, path, conn), number);
        let watch = self.watches.remove(number);
        if self.cursor == number {
            self.cursor = watch.conn_after;
        }
        let held = &mut conns[conn].held[self.side];
        held.watches -= 1;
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
        if on.first == NONE {
            self.drop_path(path);
        }
    }

    fn drop_path(&mut self, path: u32) {
        let gone = self.paths.remove(path);
        self.by_text.remove(Self::hash_text(&self.state, &gone.text), path);
    }
}

#[cfg(test)]
impl Table {
    /// Records for which there is memory.
    pub(super) fn capacity(&self) -> usize {
        self.watches.capacity() + self.paths.capacity()
    }
}

/// A path is hashed as a chain of blocks of this size, plus a tail. The ancestors of a path share its blocks, so looking
/// all of them up takes time in proportion to the path's length, and not to its square.
const HASH_BLOCK: usize = 128;

/// For each complete block of `text`, the hash of everything up to the end of that block.
fn chained_blocks(state: &FixedState, text: &str) -> impl Iterator<Item = u64> {
    text.as_bytes().chunks_exact(HASH_BLOCK).scan(None, move |chain, block| {
        *chain = Some(hash_after(state, *chain, block));
        *chain
    })
}

/// The hash of `text`, given the last of its [`chained_blocks`].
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

/// The parent of a path; the root has none.
fn parent(path: &str) -> Option<&str> {
    if path.len() <= 1 {
        return None;
    }
    Some(match path.rfind('/')? {
        0 => "/",
        at => &path[..at],
    })
}
