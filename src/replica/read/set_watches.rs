//! `setWatches` registers the watches of a client that has reconnected, and notifies it of the changes that it missed.
//!
//! The connection's thread does this unless earlier requests are in flight. Otherwise the core does, in the request's
//! position among them.
//!
//! # Invariants
//!
//! * A path is compared and watched under one hold of the store, so no change falls between the two.
//! * One hold of the store handles at most [`WATCHES_SET_AT_ONCE`] paths, and fewer if their ACLs are long.
//! * All paths are handled before the reply is queued.

use super::ask::is_closing;
use crate::limits::WATCHES_SET_AT_ONCE;
use crate::proto::{EventKind, OpCode, Request, SetWatches, event_frame};
use crate::replica::conn::Conn;
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::{Change, NodeView};
use crate::types::{Zxid, mutant};
use crate::watch::WatchKind;
use std::borrow::Cow;
use std::sync::atomic::Ordering;

/// The record of a `setWatches` without paths, in both versions: a zxid and five empty lists. It replaces the record of a
/// request whose paths are already decoded.
pub const WITHOUT_PATHS: &[u8] = &[0; 8 + 5 * 4];

/// The zxid in the header of an event that `setWatches` causes.
const NO_ZXID: Zxid = Zxid(-1);

/// The lists of a `setWatches`, in the order in which ZooKeeper handles them.
#[derive(Clone, Copy, Debug)]
enum Watched {
    Data,
    Exist,
    Child,
    Persistent,
    Recursive,
}

impl Watched {
    fn kind(self) -> WatchKind {
        match self {
            Watched::Data | Watched::Exist => WatchKind::Data,
            Watched::Child => WatchKind::Child,
            Watched::Persistent => WatchKind::Persistent,
            Watched::Recursive => WatchKind::Recursive,
        }
    }

    /// The event that would have fired this watch since the zxid `seen`. Persistent watches get no missed events.
    fn missed(self, node: Option<&NodeView<'_>>, seen: i64) -> Option<EventKind> {
        match (self, node) {
            (Watched::Data | Watched::Child, None) => Some(EventKind::Deleted),
            (Watched::Data, Some(node)) => (node.stat().mzxid > seen).then_some(EventKind::DataChanged),
            (Watched::Child, Some(node)) => (node.stat().pzxid > seen).then_some(EventKind::ChildrenChanged),
            (Watched::Exist, node) => node.map(|_| EventKind::Created),
            (Watched::Persistent | Watched::Recursive, _) => None,
        }
    }
}

fn each_watch<'l>(lists: &'l SetWatches<'_>) -> impl Iterator<Item = (Watched, &'l str)> {
    let of = |paths: &'l [Cow<'_, str>], list| paths.iter().map(move |path| (list, &**path));
    of(&lists.data, Watched::Data)
        .chain(of(&lists.exist, Watched::Exist))
        .chain(of(&lists.child, Watched::Child))
        .chain(of(&lists.persistent, Watched::Persistent))
        .chain(of(&lists.recursive, Watched::Recursive))
}

/// The paths of a `setWatches` that are left for the core.
#[derive(Debug)]
pub struct UnsetWatches {
    /// The last zxid that the client saw.
    seen: i64,
    paths: std::vec::IntoIter<(Watched, Box<str>)>,
}

impl UnsetWatches {
    /// Handles the next batch of paths, and returns the units of work.
    pub fn set_portion(&mut self, shared: &Shared, store: &Store, conn: &Conn) -> usize {
        let work = conn.push(|out| set_batch(shared, store, conn, self.seen, &mut self.paths, out));
        // A closed connection needs no watches.
        work.unwrap_or_else(|| self.paths.by_ref().take(WATCHES_SET_AT_ONCE).count())
    }

    pub fn is_empty(&self) -> bool {
        self.paths.len() == 0
    }
}

/// Handles paths on the connection's thread, unless the request `waits` for earlier ones, and for as long as clients may
/// see the tree. Transactions are applied between two batches. Returns the paths that are left.
pub fn begin(
    shared: &Shared,
    conn: &Conn,
    op: OpCode,
    record: &[u8],
    waits: bool,
) -> Option<Box<UnsetWatches>> {
    let Some(Request::SetWatches(lists)) = Request::of_record(op, record) else { return None };
    let seen = lists.relative_zxid;
    let mut all = each_watch(&lists).peekable();
    while !waits
        && all.peek().is_some()
        && let Some(store) = shared.store_for_clients()
    {
        if is_closing(conn) {
            return None;
        }
        let before = all.size_hint().0;
        let work = conn.push(|out| set_batch(shared, &store, conn, seen, &mut all, out))?;
        let handled = before - all.size_hint().0;
        // Each path counts as one unit, and the rest is the cost of its check.
        conn.charge_acl_work((work - handled) as u64);
        if handled < WATCHES_SET_AT_ONCE {
            // Long ACLs have ended the batch early. The core spreads such work over steps; this thread cannot.
            break;
        }
    }
    all.peek()?;
    let paths: Vec<_> = all.map(|(list, path)| (list, path.into())).collect();
    Some(Box::new(UnsetWatches { seen, paths: paths.into_iter() }))
}

/// Registers a watch or queues the missed event for each path of one batch. Returns the units of work.
fn set_batch(
    shared: &Shared,
    store: &Store,
    conn: &Conn,
    seen: i64,
    paths: &mut impl Iterator<Item = (Watched, impl AsRef<str>)>,
    out: &mut Vec<u8>,
) -> usize {
    let mut watches = shared.watches.lock();
    let mut work = 0;
    while work < WATCHES_SET_AT_ONCE
        && let Some((list, path)) = paths.next()
    {
        work += 1;
        let path = path.as_ref();
        let node = store.tree.get(path);
        let Some(kind) = list.missed(node.as_ref(), seen) else {
            watches.add(conn.id, path, list.kind());
            continue;
        };
        // A znode that is gone has no ACL, and `exists` would reveal as much to any client.
        let is_allowed = node.is_none_or(|node| {
            let event = Change { kind, path: path.into(), acl: node.acl().clone(), zxid: NO_ZXID };
            conn.may_be_notified(shared, &event, &mut work)
        });
        if !is_allowed {
            shared.note(&Event::Fired { kind, told: 0, withheld: 1, bytes: 0 });
        } else if !mutant::on("set-watches-silent") {
            let before = out.len();
            event_frame(out, NO_ZXID, kind, path);
            conn.stats.events.fetch_add(1, Ordering::Relaxed);
            shared.note(&Event::Fired { kind, told: 1, withheld: 0, bytes: out.len() - before });
        }
    }
    work
}
