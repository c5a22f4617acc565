//! Answers to getChildren of parents with many children.
//!
//! Names are made in pieces that all who list the parent share, a few under one hold of the store. A connection's own
//! part of such an answer is a head, a tail, and the bytes that its socket takes next.
//!
//! # Invariants
//!
//! * The answer is the parent's state at one moment, and its watch is set in the same.
//! * Nothing is made for who may not read it.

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

/// Makes a part of what the answer to a frame needs, if that is much. True when the frame is to be accepted, false
/// when it is to be offered again, after others had their turn.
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
    let Some(node) = readable(shared, &store, &ask, &path) else {
        conn.forget_names(); // of a parent that has become small
        return true;
    };
    let pieces = if mutant::on("listing-at-once") { usize::MAX } else { PIECES_AT_ONCE };
    conn.with_names(|names| node.shared_names(names, pieces).is_some())
}

/// A parent with many children, if whoever asks may list it.
fn readable<'s>(shared: &Shared, store: &'s Store, ask: &Ask<'_>, path: &str) -> Option<NodeView<'s>> {
    let node = store.tree.get(path).filter(|node| node.child_count() > CHILDREN_COPIED)?;
    may(shared, ask, node.acl(), crate::auth::rules::rule(ask.op).bits()).then_some(node)
}

/// Answers a long listing: its bytes, `None` inside if the connection takes no more. `None` where it is no such
/// listing, or none that is allowed.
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
    // What is missing now has changed since it was prepared.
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
