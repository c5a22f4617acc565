//! setWatches: registers what a reconnected client watched, and tells it at once what it has missed.
//!
//! The connection's thread does that if the request need not wait. Otherwise the core does, in the request's place.
//!
//! # Invariants
//!
//! * Each path is looked at and watched under one hold of the store, [`WATCHES_SET_AT_ONCE`] at most under the same.
//! * All paths are watched before the reply is queued.

use super::ask::is_closing;
use crate::limits::WATCHES_SET_AT_ONCE;
use crate::proto::{EventKind, OpCode, Request, SetWatches, event_frame};
use crate::replica::conn::Conn;
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::types::{Zxid, mutant};
use crate::watch::WatchKind;
use std::borrow::Cow;
use std::sync::atomic::Ordering;

/// The record of a setWatches without paths, in both versions: a zxid and five empty lists. It stands in for a request
/// whose paths are decoded already.
pub const WITHOUT_PATHS: &[u8] = &[0; 8 + 5 * 4];

/// What a reconnected client watched, in the order in which it is looked at.
#[derive(Clone, Copy, Debug)]
enum Watched {
    Data,
    Exist,
    Child,
    Persistent,
    Recursive,
}

fn each_watch<'l>(lists: &'l SetWatches<'_>) -> impl Iterator<Item = (Watched, &'l str)> {
    let of = |paths: &'l [Cow<'_, str>], what| paths.iter().map(move |path| (what, &**path));
    of(&lists.data, Watched::Data)
        .chain(of(&lists.exist, Watched::Exist))
        .chain(of(&lists.child, Watched::Child))
        .chain(of(&lists.persistent, Watched::Persistent))
        .chain(of(&lists.recursive, Watched::Recursive))
}

/// The paths of a setWatches that are left for the core.
#[derive(Debug)]
pub struct UnsetWatches {
    /// The last zxid that the client saw.
    seen: i64,
    paths: std::vec::IntoIter<(Watched, Box<str>)>,
}

impl UnsetWatches {
    /// Watches the next portion; how many paths that were.
    pub fn set_portion(&mut self, shared: &Shared, store: &Store, conn: &Conn) -> usize {
        let count = self.paths.len().min(WATCHES_SET_AT_ONCE);
        let mut portion = self.paths.by_ref().take(count);
        conn.push(|out| set_some(shared, store, conn, self.seen, &mut portion, out));
        portion.for_each(drop); // of a closed connection
        count
    }

    pub fn is_empty(&self) -> bool {
        self.paths.len() == 0
    }
}

/// Watches paths on the connection's thread, unless the request `waits` for earlier ones, and as long as no events are
/// left to be queued. Transactions are applied between two portions. Returns the rest.
pub fn begin(
    shared: &Shared,
    conn: &Conn,
    op: OpCode,
    record: &[u8],
    waits: bool,
) -> Option<Box<UnsetWatches>> {
    let Some(Request::SetWatches(lists)) = Request::of_record(op, record) else { return None };
    let (seen, mut all) = (lists.relative_zxid, each_watch(&lists).peekable());
    while !waits
        && all.peek().is_some()
        && let Some(store) = shared.store_for_clients()
    {
        if is_closing(conn) {
            return None;
        }
        let portion = all.by_ref().take(WATCHES_SET_AT_ONCE);
        conn.push(|out| set_some(shared, &store, conn, seen, portion, out))?;
    }
    all.peek()?;
    let paths: Vec<_> = all.map(|(what, path)| (what, path.into())).collect();
    Some(Box::new(UnsetWatches { seen, paths: paths.into_iter() }))
}

/// Events of what was missed carry zxid -1 and are not filtered by ACLs (the client knew the path).
fn set_some(
    shared: &Shared,
    store: &Store,
    conn: &Conn,
    seen: i64,
    some: impl Iterator<Item = (Watched, impl AsRef<str>)>,
    out: &mut Vec<u8>,
) {
    let mut watches = shared.watches.lock();
    for (what, path) in some {
        let path = path.as_ref();
        let stat = || store.tree.get(path).map(|node| node.stat());
        let (missed, kind) = match what {
            Watched::Data => {
                (changed(stat().map(|s| s.mzxid), seen, EventKind::DataChanged), WatchKind::Data)
            }
            Watched::Exist => (stat().map(|_| EventKind::Created), WatchKind::Data),
            Watched::Child => {
                (changed(stat().map(|s| s.pzxid), seen, EventKind::ChildrenChanged), WatchKind::Child)
            }
            Watched::Persistent => (None, WatchKind::Persistent),
            Watched::Recursive => (None, WatchKind::Recursive),
        };
        match missed {
            None => watches.add(conn.id, path, kind),
            Some(_) if mutant::on("set-watches-silent") => {}
            Some(kind) => {
                let before = out.len();
                event_frame(out, Zxid(-1), kind, path);
                conn.stats.events.fetch_add(1, Ordering::Relaxed);
                shared.note(&Event::Fired { kind, told: 1, withheld: 0, bytes: out.len() - before });
            }
        }
    }
}

/// What has happened to a znode whose last change is `at`, since `seen`.
fn changed(at: Option<i64>, seen: i64, change: EventKind) -> Option<EventKind> {
    match at {
        None => Some(EventKind::Deleted),
        Some(at) => (at > seen).then_some(change),
    }
}
