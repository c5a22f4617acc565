//! Handles `setWatches`, which restores the watches of a client that has reconnected and notifies it of the
//! changes that it missed.
//!
//! The connection's own thread normally does this. The core takes over if earlier requests of the connection
//! are still in flight, so that requests stay in order. The core also handles any paths that the connection's
//! thread could not finish.
//!
//! # Invariants
//!
//! * The store stays locked between checking a path for a missed change and registering its watch, so no
//!   change can be lost.
//! * The store is locked for at most [`WATCHES_SET_AT_ONCE`] paths at a time, and for fewer if their ACLs are
//!   long.
//! * All paths are handled before the reply is queued.

use super::ask::is_closing;
use crate::limits::WATCHES_SET_AT_ONCE;
use crate::proto::{EventKind, OpCode, Request, SetWatches, event_frame};
use crate::replica::conn::Conn;
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::{NodeChange, NodeView};
use crate::types::{Zxid, mutant};
use crate::watch::WatchKind;
use std::borrow::Cow;
use std::sync::atomic::Ordering;

/// An encoded `setWatches` request without any paths: a zxid and five empty lists. It is valid for both
/// `setWatches` and `setWatches2`. It replaces the body of a request whose paths have already been decoded,
/// so that they are not copied and decoded again.
pub(crate) const WITHOUT_PATHS: &[u8] = &[0; 8 + 5 * 4];

/// The zxid in the header of a watch event that `setWatches` generates.
const NO_ZXID: Zxid = Zxid(-1);

/// The path lists of a `setWatches` request, in the order in which ZooKeeper processes them.
#[derive(Clone, Copy, Debug)]
enum WatchList {
    Data,
    Exist,
    Child,
    Persistent,
    Recursive,
}

impl WatchList {
    fn kind(self) -> WatchKind {
        match self {
            WatchList::Data | WatchList::Exist => WatchKind::Data,
            WatchList::Child => WatchKind::Child,
            WatchList::Persistent => WatchKind::Persistent,
            WatchList::Recursive => WatchKind::Recursive,
        }
    }

    /// Returns the event that would have triggered this watch after `seen`, the last zxid that the client
    /// saw. Persistent watches get no missed events.
    fn missed_event(self, node: Option<&NodeView<'_>>, seen: i64) -> Option<EventKind> {
        match (self, node) {
            // The client set a data or child watch on an existing znode, so a missing znode has been deleted
            // since.
            (WatchList::Data | WatchList::Child, None) => Some(EventKind::Deleted),
            (WatchList::Data, Some(node)) => (node.stat().mzxid > seen).then_some(EventKind::DataChanged),
            (WatchList::Child, Some(node)) => {
                (node.stat().pzxid > seen).then_some(EventKind::ChildrenChanged)
            }
            // A client lists a path here only if the znode did not exist, so an existing znode has been
            // created since.
            (WatchList::Exist, node) => node.map(|_| EventKind::Created),
            (WatchList::Persistent | WatchList::Recursive, _) => None,
        }
    }
}

fn each_watch<'l>(lists: &'l SetWatches<'_>) -> impl Iterator<Item = (WatchList, &'l str)> + Clone {
    let of = |paths: &'l [Cow<'_, str>], list| paths.iter().map(move |path| (list, &**path));
    of(&lists.data, WatchList::Data)
        .chain(of(&lists.exist, WatchList::Exist))
        .chain(of(&lists.child, WatchList::Child))
        .chain(of(&lists.persistent, WatchList::Persistent))
        .chain(of(&lists.recursive, WatchList::Recursive))
}

/// The paths of a `setWatches` request that the core still has to process.
#[derive(Debug)]
pub(crate) struct RemainingWatches {
    /// The last zxid that the client saw before it reconnected.
    seen: i64,
    paths: std::vec::IntoIter<(WatchList, Box<str>)>,
}

impl RemainingWatches {
    /// Processes the next batch of paths, and returns the units of work done.
    pub(crate) fn set_next_batch(&mut self, shared: &Shared, store: &Store, conn: &Conn) -> usize {
        let paths = self.paths.as_slice().iter().map(|(list, path)| (*list, &**path));
        let batch = conn.push(|out| set_batch(shared, store, conn, self.seen, paths, out));
        // If the connection is closed it needs no watches, so the batch is just dropped.
        let BatchSize { paths, acl_work } =
            batch.unwrap_or(BatchSize { paths: WATCHES_SET_AT_ONCE, acl_work: 0 });
        self.paths.by_ref().take(paths).count() + acl_work
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paths.len() == 0
    }
}

/// Processes as many paths of a `setWatches` request as possible on the connection's thread. Returns the
/// paths that remain for the core, if there are any.
///
/// If `waits` is true, the request must wait for earlier ones, and all paths are left for the core.
pub(crate) fn begin(
    shared: &Shared,
    conn: &Conn,
    op: OpCode,
    record: &[u8],
    waits: bool,
) -> Option<Box<RemainingWatches>> {
    let Some(Request::SetWatches(lists)) = Request::of_record(op, record) else { return None };
    let seen = lists.relative_zxid;
    let mut all = each_watch(&lists).peekable();
    // The store is locked again for each batch, so that the core can apply transactions in between.
    // `store_for_clients` returns `None` while a long transaction is partly applied or its watch events are
    // still being queued. The core then has to process the remaining paths.
    while !waits
        && all.peek().is_some()
        && let Some(store) = shared.store_for_clients()
    {
        if is_closing(conn) {
            return None;
        }
        let batch = conn.push(|out| set_batch(shared, &store, conn, seen, all.clone(), out))?;
        all.nth(batch.paths - 1);
        conn.charge_acl_work(batch.acl_work as u64);
        if batch.paths < WATCHES_SET_AT_ONCE {
            // Either no path is left, or long ACLs have ended the batch early. In the second case leave the
            // rest to the core, which can spread the work over several steps. This thread cannot yield here.
            break;
        }
    }
    all.peek()?;
    let paths: Vec<_> = all.map(|(list, path)| (list, path.into())).collect();
    Some(Box::new(RemainingWatches { seen, paths: paths.into_iter() }))
}

/// The work that [`set_batch`] has done. Each path counts as one unit.
struct BatchSize {
    paths: usize,
    acl_work: usize,
}

/// Processes one batch from the front of `paths`. For each path, either queues the event that the client missed or
/// registers the watch.
fn set_batch<'p>(
    shared: &Shared,
    store: &Store,
    conn: &Conn,
    seen: i64,
    paths: impl Iterator<Item = (WatchList, &'p str)>,
    out: &mut Vec<u8>,
) -> BatchSize {
    let paths = paths.take(WATCHES_SET_AT_ONCE);
    let mut restored = Vec::with_capacity(paths.size_hint().0);
    let mut size = BatchSize { paths: 0, acl_work: 0 };
    for ((list, path), node) in store.tree.get_each(paths, |(_, path)| path) {
        if size.paths + size.acl_work >= WATCHES_SET_AT_ONCE {
            break;
        }
        size.paths += 1;
        let Some(kind) = list.missed_event(node.as_ref(), seen) else {
            restored.push((path, list.kind()));
            continue;
        };
        // The missed event has used up this one-shot watch, so no watch is registered. The event is sent only
        // if the client may read the znode. If the client is still authenticating, the connection keeps the
        // event for later. A deleted znode has no ACL, so only the policies apply to it.
        let acl = node.map(|node| node.acl().clone()).unwrap_or_default();
        let event = NodeChange { kind, path: path.into(), acl, zxid: NO_ZXID };
        let is_allowed = conn.may_be_notified(shared, &event, &mut size.acl_work);
        if !is_allowed {
            shared.note(&Event::Fired { kind, notified: 0, withheld: 1, bytes: 0 });
        } else if !mutant::on("set-watches-silent") {
            let before = out.len();
            event_frame(out, NO_ZXID, kind, path);
            conn.stats.events.fetch_add(1, Ordering::Relaxed);
            shared.note(&Event::Fired { kind, notified: 1, withheld: 0, bytes: out.len() - before });
        }
    }
    shared.watches.lock().add_all(conn.id, &restored);
    size
}
