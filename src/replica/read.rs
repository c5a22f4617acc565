//! Answers that need the tree and change nothing but the caller's watches.
//!
//! # Invariants
//!
//! * The store is held from the first look to the queued reply: a later transaction's
//!   event cannot overtake it.
//! * Where a read fails nothing is watched (but `exists` on a missing znode, which is no failure).

use super::ask::{Ask, Holder, is_closing, may, watch};
use super::audit;
use super::conn::Conn;
use super::listing;
use super::observe::Event;
use super::shared::Shared;
use super::store::Store;
use crate::auth::masked;
use crate::auth::rules::{PartOf, SEES_HASHES, part_of, rule};
use crate::error::Code;
use crate::jute::records::{write_acls, write_stat};
use crate::jute::{Reader, Writer};
use crate::limits::OUTGOING_HARD;
use crate::proto::{
    AddWatchMode, FrameBuilder, MultiOp, OpCode, ReplyHeader, Request, error_reply, write_multi_end,
    write_multi_header, xid,
};
use crate::tree::NodeView;
use crate::types::stages::StageTimes;
use crate::types::{Instant, Zxid, mutant};
use crate::watch::WatchKind;

/// Answers into the connection's queue.
pub(super) fn answer(shared: &Shared, store: &Store, ask: &Ask<'_>, now: Instant) {
    let ahead = i64::from(ask.op == OpCode::Ping && mutant::on("ping-ahead"));
    let zxid = Zxid(store.tree.last_zxid().0 + ahead);
    let mut r = Reader::new(ask.record);
    let decoded = Request::decode(ask.op, &mut r).map_err(|_| Code::MarshallingError);
    let reply_xid = if ask.op == OpCode::Ping { xid::PING } else { ask.xid };
    let listing =
        decoded.as_ref().ok().and_then(|request| listing::answer(shared, store, ask, request, zxid));
    if let Some(bytes) = listing {
        let Some(bytes) = bytes else { return };
        return book(shared, ask, asked_path(&decoded), zxid, Code::Ok, bytes, now);
    }
    let pushed = ask.conn.push(|out| {
        let start = out.len();
        let result = match &decoded {
            // A held read was checked in its place in the order: closing came behind it.
            _ if matches!(ask.holder, Holder::Live) && is_closing(ask.conn) => Err(Code::SessionExpired),
            Err(code) => Err(*code),
            Ok(_) => Ok(()),
        };
        let frame = FrameBuilder::reply(out, ReplyHeader { xid: reply_xid, zxid, err: 0 });
        let result = result.and_then(|()| match &decoded {
            Ok(request) => body(shared, store, ask, request, out),
            Err(code) => Err(*code),
        });
        match result {
            Ok(()) => {
                frame.finish(out);
                (Code::Ok, out.len() - start)
            }
            Err(code) => {
                if shared.audited()
                    && let Ok(request) = &decoded
                {
                    audit::refused_read(shared, ask, request.path().unwrap_or_default(), code);
                }
                frame.abandon(out);
                error_reply(out, reply_xid, zxid, code);
                (code, out.len() - start)
            }
        }
    });
    let Some((code, bytes)) = pushed else { return };
    book(shared, ask, asked_path(&decoded), zxid, code, bytes, now);
}

fn asked_path<'r, E>(request: &'r Result<Request<'_>, E>) -> &'r str {
    request.as_ref().ok().and_then(Request::path).unwrap_or_default()
}

fn book(shared: &Shared, ask: &Ask<'_>, path: &str, zxid: Zxid, code: Code, bytes: usize, now: Instant) {
    ask.conn.book_reply(ask.op, ask.xid, zxid, ask.received, now);
    if code == Code::NoAuth {
        shared.note(&Event::Denied { conn: ask.conn, op: ask.op, path, code });
    }
    // One that was held passed through the core.
    let admitted = if matches!(ask.holder, Holder::Held(_)) { now } else { Instant::default() };
    let stages = StageTimes { received: ask.received, admitted, replied: now, ..Default::default() };
    shared.note(&Event::Answered { conn: ask.conn, op: ask.op, path, code, stages, bytes });
}

fn body(
    shared: &Shared,
    store: &Store,
    ask: &Ask<'_>,
    request: &Request<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    match request {
        Request::GetData { path, watch } => get_data(shared, store, ask, path, *watch, out),
        Request::Exists { path, watch } => exists(shared, store, ask, path, *watch, out),
        Request::GetChildren { path, watch, with_stat } => {
            get_children(shared, store, ask, path, *watch, *with_stat, out)
        }
        Request::GetAcl { path } => get_acl(shared, store, ask, path, out),
        Request::GetAllChildrenNumber { path } => {
            readable(shared, store, ask, ask.op, path)?;
            let n = store.tree.descendants(path).ok_or(Code::NoNode)?;
            Writer::new(out).length(n);
            Ok(())
        }
        Request::GetEphemerals { prefix } => {
            get_ephemerals(store, ask.conn, prefix, out);
            Ok(())
        }
        Request::MultiRead(ops) => multi_read(shared, store, ask, ops, out),
        Request::WhoAmI => {
            who_am_i(shared, ask, out);
            Ok(())
        }
        Request::Sync { path } => {
            Writer::new(out).string(Some(path));
            Ok(())
        }
        Request::AddWatch { path, mode } => {
            let kind = match mode {
                AddWatchMode::Persistent => WatchKind::Persistent,
                AddWatchMode::PersistentRecursive => WatchKind::Recursive,
            };
            watch(shared, ask.conn, path, kind);
            Writer::new(out).i32(0);
            Ok(())
        }
        Request::CheckWatches { path, kind } => found(shared.watches.lock().check(ask.conn.id, path, *kind)),
        Request::RemoveWatches { path, kind } => {
            found(shared.watches.lock().remove(ask.conn.id, path, *kind))
        }
        // Its paths are watched already: see `set_watches`.
        Request::Ping | Request::SetWatches(_) => Ok(()),
        _ => Err(Code::MarshallingError),
    }
}

fn found(yes: bool) -> Result<(), Code> {
    if yes { Ok(()) } else { Err(Code::NoWatcher) }
}

/// The node, if it exists and its list allows what the rule of `op` asks for.
fn readable<'s>(
    shared: &Shared,
    store: &'s Store,
    ask: &Ask<'_>,
    op: OpCode,
    path: &str,
) -> Result<NodeView<'s>, Code> {
    let node = store.tree.get(path).ok_or(Code::NoNode)?;
    if may(shared, ask, node.acl(), rule(op).bits()) { Ok(node) } else { Err(Code::NoAuth) }
}

fn get_data(
    shared: &Shared,
    store: &Store,
    ask: &Ask<'_>,
    path: &str,
    watched: bool,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    let node = readable(shared, store, ask, ask.op, path)?;
    if watched {
        watch(shared, ask.conn, path, WatchKind::Data);
    }
    write_data(&node, out);
    Ok(())
}

fn write_data(node: &NodeView<'_>, out: &mut Vec<u8>) {
    let mut w = Writer::new(out);
    w.buffer(node.data());
    write_stat(&mut w, &node.stat());
}

fn exists(
    shared: &Shared,
    store: &Store,
    ask: &Ask<'_>,
    path: &str,
    watched: bool,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    if path.contains('\0') {
        return Err(Code::BadArguments);
    }
    let node = match readable(shared, store, ask, ask.op, path) {
        Err(Code::NoNode) => None,
        other => Some(other?),
    };
    if watched {
        watch(shared, ask.conn, path, WatchKind::Data);
    }
    write_stat(&mut Writer::new(out), &node.ok_or(Code::NoNode)?.stat());
    Ok(())
}

fn get_children(
    shared: &Shared,
    store: &Store,
    ask: &Ask<'_>,
    path: &str,
    watched: bool,
    with_stat: bool,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    let node = readable(shared, store, ask, ask.op, path)?;
    if watched {
        watch(shared, ask.conn, path, WatchKind::Child);
    }
    write_children(&node, out);
    if with_stat {
        write_stat(&mut Writer::new(out), &node.stat());
    }
    Ok(())
}

fn write_children(node: &NodeView<'_>, out: &mut Vec<u8>) {
    let mut w = Writer::new(out);
    w.length(node.child_count());
    for name in node.children() {
        w.string(Some(name));
    }
}

fn get_acl(shared: &Shared, store: &Store, ask: &Ask<'_>, path: &str, out: &mut Vec<u8>) -> Result<(), Code> {
    let node = readable(shared, store, ask, ask.op, path)?;
    let list = node.acl();
    let mut w = Writer::new(out);
    if may(shared, ask, list, SEES_HASHES) || mutant::on("hash-unmasked") {
        write_acls(&mut w, list);
    } else {
        write_acls(&mut w, &masked(list));
    }
    write_stat(&mut w, &node.stat());
    Ok(())
}

fn get_ephemerals(store: &Store, conn: &Conn, prefix: &str, out: &mut Vec<u8>) {
    let all = matches!(prefix.trim_matches(|c| c <= ' '), "" | "/");
    let mine: Vec<String> =
        store.tree.ephemerals(conn.session_id().0).filter(|p| all || p.starts_with(prefix)).collect();
    Writer::new(out).vector(&mine, |w, p| w.string(Some(p)));
}

fn who_am_i(shared: &Shared, ask: &Ask<'_>, out: &mut Vec<u8>) {
    let providers = &shared.config.providers;
    let ids = match ask.holder {
        Holder::Held(ids) => ids.clone(),
        Holder::Live => ask.conn.identities(),
    };
    Writer::new(out).vector(&ids, |w, id| {
        w.string(Some(&id.scheme));
        w.string(Some(if providers.knows(&id.scheme) { providers.user_name(id) } else { "" }));
    });
}

/// Parts are independent: a refused one is an error result among the others. Watch flags are ignored.
/// An answer that is larger than a connection's queue may be is none.
fn multi_read(
    shared: &Shared,
    store: &Store,
    ask: &Ask<'_>,
    ops: &[MultiOp<'_>],
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    if ops.iter().any(|o| part_of(o.op) != PartOf::MultiRead) {
        return Err(Code::MarshallingError);
    }
    let start = out.len();
    for part in ops {
        if out.len() - start > OUTGOING_HARD {
            return Err(Code::MarshallingError);
        }
        let (path, children) = match &part.request {
            Request::GetData { path, .. } => (path, false),
            Request::GetChildren { path, .. } => (path, true),
            _ => return Err(Code::MarshallingError),
        };
        match readable(shared, store, ask, part.op, path) {
            Ok(node) => {
                write_multi_header(out, part.op.number(), 0);
                if children {
                    write_children(&node, out);
                } else {
                    write_data(&node, out);
                }
            }
            Err(code) => {
                if shared.audited() {
                    audit::refused_read(shared, &Ask { op: part.op, ..*ask }, path, code);
                }
                write_multi_header(out, crate::proto::MULTI_END, code.number());
                Writer::new(out).i32(code.number());
            }
        }
    }
    write_multi_end(out);
    Ok(())
}
