//! Answers `getChildren` for parents with many children.
//!
//! The names are encoded in pieces, a few under each hold of the store, and all clients that list the parent share them.
//! A connection owns only the head and the tail of its answer, and the bytes that its socket takes next.
//!
//! # Invariants
//!
//! * The answer shows the parent at one moment, and its watch is set at that same moment.
//! * No piece is encoded for a client that may not read the parent.

use super::ask::{Ask, Holder, is_closing, may, watch};
use crate::auth::AclChecks;
use crate::jute::records::write_stat;
use crate::jute::{Reader, Writer};
use crate::limits::{CHILDREN_COPIED, PIECES_AT_ONCE};
use crate::proto::{FrameBuilder, OpCode, ReplyHeader, Request, RequestHeader};
use crate::replica::conn::login::is_proven;
use crate::replica::conn::{Conn, Phase};
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::NodeView;
use crate::types::{Instant, Zxid, mutant};
use crate::watch::WatchKind;
use std::sync::Arc;

/// Encodes some pieces if the frame asks for a long listing. Returns true if the frame can be accepted now, and false if
/// the caller should yield to other connections and call again.
pub fn prepare(shared: &Shared, conn: &Arc<Conn>, body: &[u8]) -> bool {
    let mut r = Reader::new(body);
    let Ok(header) = RequestHeader::decode(&mut r) else { return true };
    let Some(op @ (OpCode::GetChildren | OpCode::GetChildren2)) = OpCode::from_number(header.op) else {
        return true;
    };
    if conn.phase() != Phase::Established || !is_proven(shared, conn) {
        return true;
    }
    let record = r.rest();
    let Ok(Request::GetChildren { path, .. }) = Request::decode(op, &mut Reader::new(record)) else {
        return true;
    };
    let checks = &AclChecks::default();
    let ask =
        Ask { conn, xid: header.xid, op, record, holder: Holder::Live, checks, received: Instant::default() };
    let store = shared.store();
    let node = readable(shared, &store, &ask, &path);
    conn.charge_acl_work(checks.cost());
    let Some(node) = node else {
        // The parent may have shrunk since the last call.
        conn.forget_names();
        return true;
    };
    let pieces = if mutant::on("listing-at-once") { usize::MAX } else { PIECES_AT_ONCE };
    conn.with_names(|names| node.shared_names(names, pieces).is_some())
}

/// The parent, if it has many children and the caller may list them.
fn readable<'s>(shared: &Shared, store: &'s Store, ask: &Ask<'_>, path: &str) -> Option<NodeView<'s>> {
    let node = store.tree.get(path).filter(|node| node.child_count() > CHILDREN_COPIED)?;
    may(shared, ask, node.acl(), crate::auth::rules::rule(ask.op).bits()).then_some(node)
}

/// Queues a long listing. Returns `None` if the request is not one, or is not allowed. Otherwise returns the size of the
/// reply, which is `None` if the connection is closing.
pub fn answer(
    shared: &Shared,
    store: &Store,
    ask: &Ask<'_>,
    request: &Request<'_>,
    zxid: Zxid,
) -> Option<Option<usize>> {
    let Request::GetChildren { path, watch: watched, with_stat } = request else { return None };
    if matches!(ask.holder, Holder::Live) && is_closing(ask.conn) {
        return None;
    }
    let node = readable(shared, store, ask, path)?;
    // Only the pieces that have changed since `prepare` are encoded here.
    let pieces = ask.conn.with_names(|names| node.shared_names(names, usize::MAX))?;
    if *watched {
        watch(shared, ask.conn, path, WatchKind::Child);
    }
    let (mut head, mut tail) = (Vec::new(), Vec::new());
    let frame = FrameBuilder::reply(&mut head, ReplyHeader { xid: ask.xid, zxid, err: 0 });
    Writer::new(&mut head).length(node.child_count());
    if *with_stat {
        write_stat(&mut Writer::new(&mut tail), &node.stat());
    }
    frame.finish_before(&mut head, pieces.iter().map(|piece| piece.len()).sum::<usize>() + tail.len());
    Some(ask.conn.push_shared(&head, pieces, &tail))
}
