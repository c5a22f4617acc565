//! Answers `getChildren` for parents with many children.
//!
//! The names are encoded in pieces, and only a few pieces are encoded each time the store is locked, so that
//! a large listing does not delay writes. All clients that list the same parent share these pieces. The only
//! data held per connection is the parts of the reply before and after the names, and a copy of the bytes
//! that are about to be written to the socket.
//!
//! # Invariants
//!
//! * The reply shows the parent's children at a single point in time, and the watch is set at that same
//!   point.
//! * No piece is encoded for a client that is not allowed to read the parent.

use super::ask::{IdentitySource, ReadRequest, add_watch, has_permission, is_closing};
use crate::auth::AclChecks;
use crate::auth::rules::rule;
use crate::jute::records::write_stat;
use crate::jute::{Reader, Writer};
use crate::limits::CHILDREN_COPIED;
use crate::proto::{FrameBuilder, OpCode, ReplyHeader, Request, RequestHeader};
use crate::replica::conn::login::meets_auth_requirement;
use crate::replica::conn::{Conn, ConnPhase};
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::NodeView;
use crate::types::{Instant, Zxid, mutant};
use crate::watch::WatchKind;
use std::sync::Arc;

/// Number of pieces of a long listing that are encoded before the tree's lock is released. This takes about
/// 0.3 ms.
const PIECES_AT_ONCE: usize = 4;

/// Encodes the next few pieces in advance if the frame `body` requests a large listing.
///
/// Returns true if the frame can be processed now. Returns false if pieces are still missing; the caller
/// should then yield to other connections and call this again.
pub fn prepare(shared: &Shared, conn: &Arc<Conn>, body: &[u8]) -> bool {
    // Return true for anything other than a valid, permitted request for a large listing. The normal request
    // path handles it and reports any error.
    let mut r = Reader::new(body);
    let Ok(header) = RequestHeader::decode(&mut r) else { return true };
    let Some(op @ (OpCode::GetChildren | OpCode::GetChildren2)) = OpCode::from_number(header.op) else {
        return true;
    };
    if conn.phase() != ConnPhase::Established || !meets_auth_requirement(shared, conn) {
        return true;
    }
    let record = r.rest();
    let Ok(Request::GetChildren { path, .. }) = Request::decode(op, &mut Reader::new(record)) else {
        return true;
    };
    let checks = &AclChecks::default();
    let ask = ReadRequest {
        conn,
        xid: header.xid,
        op,
        record,
        identity_source: IdentitySource::Current,
        checks,
        received: Instant::default(),
    };
    let store = shared.store();
    let node = large_readable_parent(shared, &store, &ask, &path)
        .filter(|_| conn.policy_leaves(shared, &path, rule(ask.op).bits()));
    conn.charge_acl_work(checks.cost());
    let Some(node) = node else {
        // The parent may have shrunk or become unreadable since the last call. Release any pieces from that
        // call.
        conn.forget_names();
        return true;
    };
    let pieces = if mutant::on("listing-at-once") { usize::MAX } else { PIECES_AT_ONCE };
    // The connection keeps a reference to the pieces between calls, because they are freed when nobody uses
    // them.
    conn.with_names(|names| node.shared_names(names, pieces).is_some())
}

/// Returns the znode at `path` if it has more than [`CHILDREN_COPIED`] children and the caller may list them.
fn large_readable_parent<'s>(
    shared: &Shared,
    store: &'s Store,
    ask: &ReadRequest<'_>,
    path: &str,
) -> Option<NodeView<'s>> {
    let node = store.tree.get(path).filter(|node| node.child_count() > CHILDREN_COPIED)?;
    has_permission(shared, ask, node.acl(), rule(ask.op).bits()).then_some(node)
}

/// Queues the reply to a large listing.
///
/// Returns `None` if the request is not a large listing or must be refused, in which case the caller answers
/// it in the normal way. Otherwise returns the size of the reply, or `Some(None)` if the connection is
/// closing and nothing was queued.
pub(crate) fn answer(
    shared: &Shared,
    store: &Store,
    ask: &ReadRequest<'_>,
    request: &Request<'_>,
    zxid: Zxid,
) -> Option<Option<usize>> {
    let Request::GetChildren { path, watch: watched, with_stat } = request else { return None };
    if matches!(ask.identity_source, IdentitySource::Current) && is_closing(ask.conn) {
        return None;
    }
    let node = large_readable_parent(shared, store, ask, path)?;
    // This encodes only the pieces that are missing, normally those that have changed since `prepare`. The
    // store stays locked until the reply is queued, so all pieces and the watch refer to the same state.
    let pieces = ask.conn.with_names(|names| node.shared_names(names, usize::MAX))?;
    if *watched {
        add_watch(shared, ask.conn, path, WatchKind::Child).ok()?;
    }
    let mut head = Vec::new();
    let mut tail = Vec::new();
    let frame = FrameBuilder::reply(&mut head, ReplyHeader { xid: ask.xid, zxid, err: 0 });
    Writer::new(&mut head).length(node.child_count());
    if *with_stat {
        write_stat(&mut Writer::new(&mut tail), &node.stat());
    }
    frame.finish_before(&mut head, pieces.iter().map(|piece| piece.len()).sum::<usize>() + tail.len());
    Some(ask.conn.push_shared(&head, pieces, 0, &tail))
}
