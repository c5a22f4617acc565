//! Answers read requests, which change nothing except the caller's watches.
//!
//! Most reads are answered on the connection's own thread under the store's read lock. A read that has to
//! wait, for example for an earlier write of its client, is queued and answered by the core with the same
//! functions.
//!
//! # Invariants
//!
//! * The store stays locked from the lookup until the reply is queued, so the watch event for a later
//!   transaction cannot overtake the reply.
//! * A read that fails sets no watch, except for `exists` on a missing znode.

pub(crate) mod ask;
mod large_data;
pub(crate) mod listing;
pub(crate) mod long_answer;
mod reports;
pub(crate) mod set_watches;

use crate::auth::masked;
use crate::auth::policy::report::REPORT_PATH;
use crate::auth::rules::{VIEW_HASHES_PERMISSION, rule};
use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::{write_acls, write_stat};
use crate::proto::{
    AddWatchMode, FrameBuilder, MultiCursor, MultiOp, OpCode, ReplyHeader, Request, error_reply, xid,
};
use crate::replica::audit;
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::NodeView;
use crate::types::load::LOAD_REPORT_PATH;
use crate::types::path::HISTORY_PREFIX;
use crate::types::stages::StageTimes;
use crate::types::{Instant, Zxid, mutant};
use crate::watch::WatchKind;
use ask::{IdentitySource, ReadRequest, add_watch, has_permission, is_closing, readable_node, write_data};
use long_answer::{LongAnswer, ResolvedPart};

/// Answers a read and appends the reply to its connection's output queue. Returns false, and does nothing, if the
/// reply is so long that it must be built as a [`LongAnswer`].
#[must_use]
#[inline]
pub(crate) fn answer_if_short(shared: &Shared, store: &Store, ask: &ReadRequest<'_>, now: Instant) -> bool {
    let Some(parts) = long_answer::parts_if_short(shared, store, ask) else { return false };
    answer(shared, store, ask, parts, now);
    true
}

fn answer(shared: &Shared, store: &Store, ask: &ReadRequest<'_>, parts: Vec<ResolvedPart<'_>>, now: Instant) {
    // The reply header carries the last applied zxid. The client presents it when it reconnects, so that a
    // server with an older state can refuse the connection.
    let ahead = i64::from(ask.op == OpCode::Ping && mutant::on("ping-ahead"));
    let zxid = Zxid(store.tree.last_zxid().0 + ahead);
    let decoded = match ask.op {
        // `LongAnswer` decodes the parts as it answers them.
        OpCode::MultiRead => Ok(Request::MultiRead(Vec::new())),
        op => Request::of_record(op, ask.record).ok_or(Code::MarshallingError),
    };
    let reply_xid = if ask.op == OpCode::Ping { xid::PING } else { ask.xid };
    // A `getChildren` on a very large parent is answered from shared buffers instead of a copy of all names.
    let listing =
        decoded.as_ref().ok().and_then(|request| listing::answer(shared, store, ask, request, zxid));
    if let Some(bytes) = listing {
        // The connection is closing, so no reply was queued.
        let Some(bytes) = bytes else { return };
        return record_reply(shared, ask, request_path(&decoded), zxid, Code::Ok, bytes, now);
    }
    let mut large = None;
    // Encode the reply directly into the output queue, which avoids an intermediate buffer.
    let pushed = ask.conn.push(|out| {
        let start = out.len();
        let result = match &decoded {
            // Only a read that is answered on arrival is refused here. A queued read was checked when it
            // reached the core, and a close that the client sent after it must not make it fail.
            _ if matches!(ask.identity_source, IdentitySource::Current) && is_closing(ask.conn) => {
                Err(Code::SessionExpired)
            }
            Err(code) => Err(*code),
            Ok(_) => Ok(()),
        };
        let frame = FrameBuilder::reply(out, ReplyHeader { xid: reply_xid, zxid, err: 0 });
        let result = result.and_then(|()| match &decoded {
            Ok(Request::GetData { path, watch }) => {
                get_data(shared, store, ask, path, *watch, out).map(|node| large = node)
            }
            Ok(request) => write_body(shared, store, ask, request, parts, out),
            Err(code) => Err(*code),
        });
        match result {
            Ok(()) if large.is_some() => {
                frame.abandon(out);
                (Code::Ok, 0)
            }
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
                // Remove the header and any part of the body that was already written, and send only the
                // error.
                frame.abandon(out);
                error_reply(out, reply_xid, zxid, code);
                (code, out.len() - start)
            }
        }
    });
    let pushed = large.map_or(pushed, |node| Some((Code::Ok, large_data::answer(ask, &node, zxid)?)));
    let Some((code, bytes)) = pushed else { return };
    record_reply(shared, ask, request_path(&decoded), zxid, code, bytes, now);
}

/// Queues the reply for a finished [`LongAnswer`], or the error that made it fail.
pub(crate) fn answer_in_pieces(
    shared: &Shared,
    store: &Store,
    ask: &ReadRequest<'_>,
    made: Result<LongAnswer, Code>,
    now: Instant,
) {
    let zxid = store.tree.last_zxid();
    let code = made.as_ref().err().copied().unwrap_or(Code::Ok);
    let mut head = Vec::new();
    let frame = FrameBuilder::reply(&mut head, ReplyHeader { xid: ask.xid, zxid, err: code.number() });
    let reused = made.as_ref().map_or(0, |answer| answer.reused);
    let (pieces, len) = made.map_or((Vec::new(), 0), |answer| {
        answer.write_head(ask.op, &mut head);
        answer.into_pieces()
    });
    // The length prefix of the frame must also cover the pieces, which are queued without being copied.
    frame.finish_before(&mut head, len);
    if code != Code::Ok && shared.audited() {
        audit::refused_read(shared, ask, "", code);
    }
    if let Some(bytes) = ask.conn.push_shared(&head, pieces, reused, &[]) {
        let first = first_part(ask);
        let path = first.as_ref().and_then(|part| part.request.path()).unwrap_or_default();
        record_reply(shared, ask, path, zxid, code, bytes, now);
    }
}

/// Returns the first part of a multi-read, whose path stands for the request in the log.
fn first_part<'a>(ask: &ReadRequest<'a>) -> Option<MultiOp<'a>> {
    (ask.op == OpCode::MultiRead).then(|| MultiCursor::default().next(ask.record).ok()?)?
}

/// Returns the path of a request for logs and metrics, or an empty string if it has none or could not be
/// decoded.
fn request_path<'r, E>(request: &'r Result<Request<'_>, E>) -> &'r str {
    request.as_ref().ok().and_then(Request::path).unwrap_or_default()
}

/// Updates the connection's statistics and notifies the observer after a reply has been queued.
fn record_reply(
    shared: &Shared,
    ask: &ReadRequest<'_>,
    path: &str,
    zxid: Zxid,
    code: Code,
    bytes: usize,
    now: Instant,
) {
    ask.conn.record_reply(ask.op, ask.xid, zxid, ask.received, now);
    if code == Code::NoAuth {
        shared.note(&Event::Denied { conn: ask.conn, op: ask.op, path, code });
    }
    // Only a queued read has passed through the core, so only it has an admission time.
    let admitted =
        if matches!(ask.identity_source, IdentitySource::Captured(_)) { now } else { Instant::default() };
    let stages = StageTimes { received: ask.received, admitted, replied: now, ..Default::default() };
    shared.note(&Event::Answered { conn: ask.conn, op: ask.op, path, code, stages, bytes });
}

/// Executes a read other than `getData` and appends the body of its reply to `out`.
fn write_body(
    shared: &Shared,
    store: &Store,
    ask: &ReadRequest<'_>,
    request: &Request<'_>,
    parts: Vec<ResolvedPart<'_>>,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    match request {
        Request::Exists { path, watch } => exists(shared, store, ask, path, *watch, out),
        Request::GetChildren { path, watch, with_stat } => {
            get_children(shared, store, ask, path, *watch, *with_stat, out)
        }
        Request::GetAcl { path } => get_acl(shared, store, ask, path, out),
        Request::GetAllChildrenNumber { path } => {
            readable_node(shared, store, ask, path)?;
            let n = store.tree.descendants(path).ok_or(Code::NoNode)?;
            Writer::new(out).length(n);
            Ok(())
        }
        // The caller has already checked that this reply is short enough to build in one step.
        Request::GetEphemerals { .. } | Request::MultiRead(_) => {
            LongAnswer::write_short(shared, store, ask, parts, out)
        }
        Request::WhoAmI => {
            who_am_i(shared, ask, out);
            Ok(())
        }
        // A sync gets here only after it has finished waiting. Its reply just repeats the path.
        Request::Sync { path } => {
            Writer::new(out).string(Some(path));
            Ok(())
        }
        Request::AddWatch { path, mode } => {
            let kind = match mode {
                AddWatchMode::Persistent => WatchKind::Persistent,
                AddWatchMode::PersistentRecursive => WatchKind::Recursive,
            };
            add_watch(shared, ask.conn, path, kind)?;
            // The reply to `addWatch` is an `ErrorResponse` record with the code 0.
            Writer::new(out).i32(0);
            Ok(())
        }
        Request::CheckWatches { path, kind } => {
            watcher_result(shared.watches.lock().check(ask.conn.id, path, *kind))
        }
        Request::RemoveWatches { path, kind } => {
            watcher_result(shared.watches.lock().remove(ask.conn.id, path, *kind))
        }
        // The watches of a `setWatches` request have already been registered by the `set_watches` module, and
        // its reply has no body.
        Request::Ping | Request::SetWatches(_) => Ok(()),
        _ => Err(Code::MarshallingError),
    }
}

/// Returns the result of `checkWatches` or `removeWatches`. `yes` is whether a matching watch was found.
fn watcher_result(yes: bool) -> Result<(), Code> {
    if yes { Ok(()) } else { Err(Code::NoWatcher) }
}

/// Returns the znode instead of writing it if the reply should share its data.
fn get_data<'s>(
    shared: &Shared,
    store: &'s Store,
    ask: &ReadRequest<'_>,
    path: &str,
    watched: bool,
    out: &mut Vec<u8>,
) -> Result<Option<NodeView<'s>>, Code> {
    if path.starts_with(HISTORY_PREFIX) {
        return reports::write_history(shared, ask.conn, path, out).map(|()| None);
    }
    if path == LOAD_REPORT_PATH {
        return reports::write_load_report(shared, ask.conn, out).map(|()| None);
    }
    if path == REPORT_PATH && reports::offers_access_report(shared) {
        return reports::write_access_report(shared, ask, out).map(|()| None);
    }
    let node = readable_node(shared, store, ask, path)?;
    if watched {
        add_watch(shared, ask.conn, path, WatchKind::Data)?;
    }
    if large_data::should_share(shared, ask.conn, node.data_len()) {
        return Ok(Some(node));
    }
    write_data(&node, out);
    Ok(None)
}

fn exists(
    shared: &Shared,
    store: &Store,
    ask: &ReadRequest<'_>,
    path: &str,
    watched: bool,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    if path.contains('\0') {
        return Err(Code::BadArguments);
    }
    // A missing znode is not an error yet, because the watch must still be set. That is how a client waits
    // for a znode to be created.
    let node = store.tree.get(path);
    let is_readable =
        |node: &NodeView<'_>| has_permission(shared, ask, node.acl(), rule(OpCode::Exists).bits());
    if !shared.config.providers.exists_ignores_acl && !node.as_ref().is_none_or(is_readable) {
        return Err(Code::NoAuth);
    }
    if watched {
        add_watch(shared, ask.conn, path, WatchKind::Data)?;
    }
    write_stat(&mut Writer::new(out), &node.ok_or(Code::NoNode)?.stat());
    Ok(())
}

fn get_children(
    shared: &Shared,
    store: &Store,
    ask: &ReadRequest<'_>,
    path: &str,
    watched: bool,
    with_stat: bool,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    let node = readable_node(shared, store, ask, path)?;
    if watched {
        add_watch(shared, ask.conn, path, WatchKind::Child)?;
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
    for name in node.child_names() {
        w.utf8(name);
    }
}

fn get_acl(
    shared: &Shared,
    store: &Store,
    ask: &ReadRequest<'_>,
    path: &str,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    let node = readable_node(shared, store, ask, path)?;
    let list = node.acl();
    let mut w = Writer::new(out);
    // As in ZooKeeper, only a client with the ADMIN permission sees the password hashes in digest entries.
    let is_admin = has_permission(shared, ask, list, VIEW_HASHES_PERMISSION)
        && ask.conn.policy_leaves(shared, path, VIEW_HASHES_PERMISSION);
    if is_admin || mutant::on("hash-unmasked") {
        write_acls(&mut w, list);
    } else {
        write_acls(&mut w, &masked(list));
    }
    write_stat(&mut w, &node.stat());
    Ok(())
}

fn who_am_i(shared: &Shared, ask: &ReadRequest<'_>, out: &mut Vec<u8>) {
    let providers = &shared.config.providers;
    let ids = match ask.identity_source {
        IdentitySource::Captured(ids) => ids.clone(),
        IdentitySource::Current => ask.conn.identities(),
    };
    Writer::new(out).vector(&ids, |w, id| {
        w.string(Some(&id.scheme));
        w.string(Some(if providers.is_registered(&id.scheme) { providers.user_name(id) } else { "" }));
    });
}
