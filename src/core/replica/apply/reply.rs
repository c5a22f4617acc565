//! Encodes the replies to applied transactions.
//!
//! The reply header contains the transaction's zxid. For a multi, the header reports success even if the
//! multi failed, and the results of the parts contain the errors.
//!
//! The connection is closed after the reply to `closeSession`. If the client's session has moved to another
//! server, the connection is closed without a reply.

use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::proto::{
    ConnectResponse, ErrorCodes, FrameBuilder, OpCode, ReplyHeader, write_multi_end, write_multi_error,
    write_multi_header,
};
use crate::replica::observe::{Event, SessionEvent};
use crate::replica::refusal::Refusal;
use crate::replica::request::{Origin, PendingTxn};
use crate::replica::session::connect;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::TxnResult;
use crate::txn::{Txn, kind};
use crate::types::{Now, SessionId, Stat, Zxid, mutant};

/// The space that is reserved for each result in a reply. It holds a header, a stat and a short path.
const RESULT_BYTES: usize = 128;

/// Maximum number of results for which space is reserved, because some are much shorter than the estimate.
const RESULTS_RESERVED: usize = 64;

const NO_SESSION: &str = "the leader has refused to open a session";

/// Queues the reply if a client of this server is waiting for the transaction. The caller must hold the
/// store's lock, and must not have applied a later transaction.
pub(super) fn reply(shared: &Shared, store: &Store, pending: &PendingTxn, applied: &TxnResult, now: Now) {
    let Some(origin) = pending.origin() else { return };
    let zxid = Zxid(store.tree.last_zxid().0 - i64::from(mutant::on("answer-of-another")));
    let code = outcome(pending, applied);
    if is_moved(&pending.record.txn) {
        shared.note(&Event::Dropped { conn: &origin.conn, why: "its session has moved to another server" });
        origin.conn.close_after_flush();
        return;
    }
    if origin.op == OpCode::CloseSession {
        let id = origin.conn.session_id();
        let what = SessionEvent::Closed;
        shared.note(&Event::Session { id, event: what, conn: Some(&origin.conn) });
    }
    let codes = shared.config.error_codes;
    let bytes = match origin.op {
        // A new session is answered with a connect response, which has no reply header.
        OpCode::CreateSession if code == Code::Ok => Some(connect::send_response(
            shared,
            &origin.conn,
            SessionId(pending.record.header.client_id),
            false,
        )),
        // The leader refused to create the session. The client sees the same response as for an expired
        // session.
        OpCode::CreateSession => {
            let refused = ConnectResponse::refused(origin.conn.read_only_byte());
            origin.conn.push(|out| refused.encode(out));
            origin.conn.set_close_cause(format_args!("{NO_SESSION} ({code:?})"));
            shared.note(&Event::Dropped { conn: &origin.conn, why: NO_SESSION });
            origin.conn.close_after_flush();
            None
        }
        _ => {
            origin.conn.push(|out| encode_reply(origin, &pending.record.txn, applied, code, codes, zxid, out))
        }
    };
    if origin.op == OpCode::CloseSession {
        origin.conn.close_after_flush();
    }
    // No statistics are recorded if the session was refused or the connection was already closing.
    let Some(bytes) = bytes else { return };
    origin.conn.record_reply(origin.op, origin.xid, zxid, pending.stages.received, now.mono);
    let mut stages = pending.stages;
    stages.replied = now.mono;
    let path = path_of(&pending.record.txn);
    if code == Code::NoAuth {
        shared.note(&Event::Denied { conn: &origin.conn, op: origin.op, path, code });
    }
    if let Some(code) = failure_of_multi(&pending.record.txn) {
        shared.note(&Event::MultiFailed { conn: &origin.conn, code });
    }
    shared.note(&Event::Answered { conn: &origin.conn, op: origin.op, path, code, stages, bytes });
}

/// Returns the code of the part that has failed. All parts of such a multi are errors, and those before it are `Ok`.
fn failure_of_multi(txn: &Txn) -> Option<Code> {
    let Txn::Multi(parts) = txn else { return None };
    let mut errors = parts.iter().map_while(|part| match part.txn {
        Txn::Error { err } => Code::from_number(err),
        _ => None,
    });
    errors.find(|code| *code != Code::Ok)
}

/// Returns the code for the reply header: the code of an error transaction, or else the result of applying
/// the transaction.
fn outcome(pending: &PendingTxn, applied: &TxnResult) -> Code {
    match &pending.record.txn {
        Txn::Error { err } => Code::from_number(*err).unwrap_or(Code::SystemError),
        Txn::Multi(_) => Code::Ok,
        Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Create(_)
        | Txn::CreateTtl(..)
        | Txn::CreateContainer(_)
        | Txn::Delete { .. }
        | Txn::SetData { .. }
        | Txn::SetAcl { .. }
        | Txn::Check { .. } => applied.code,
    }
}

/// Returns whether the write, or one of its parts, was refused because the session has moved. As in
/// ZooKeeper, the connection is then closed without a reply, because the client is already using another one.
fn is_moved(txn: &Txn) -> bool {
    match txn {
        Txn::Error { err } => *err == Code::SessionMoved.number(),
        Txn::Multi(parts) => parts.iter().any(|part| is_moved(&part.txn)),
        Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Create(_)
        | Txn::CreateTtl(..)
        | Txn::CreateContainer(_)
        | Txn::Delete { .. }
        | Txn::SetData { .. }
        | Txn::SetAcl { .. }
        | Txn::Check { .. } => false,
    }
}

/// Returns the path that a transaction refers to, or an empty string if it has no single path.
pub(super) fn path_of(txn: &Txn) -> &str {
    match txn {
        Txn::Create(c) | Txn::CreateTtl(c, _) | Txn::CreateContainer(c) => &c.path,
        Txn::Delete { path }
        | Txn::SetData { path, .. }
        | Txn::SetAcl { path, .. }
        | Txn::Check { path, .. } => path,
        Txn::CreateSession { .. } | Txn::CloseSession { .. } | Txn::Error { .. } | Txn::Multi(_) => "",
    }
}

/// Appends the reply frame to `out` and returns its length.
fn encode_reply(
    origin: &Origin,
    txn: &Txn,
    applied: &TxnResult,
    code: Code,
    codes: ErrorCodes,
    zxid: Zxid,
    out: &mut Vec<u8>,
) -> usize {
    // The queue loses its buffer with every send, and would otherwise grow again field by field.
    out.reserve(RESULT_BYTES * applied.parts.len().clamp(1, RESULTS_RESERVED));
    if code != Code::Ok {
        return encode_error(origin, Refusal::Request(code), codes, zxid, out);
    }
    let frame = FrameBuilder::reply(out, ReplyHeader { xid: origin.xid, zxid, err: 0 });
    match (origin.op, txn) {
        // The original `create` returns only the path. All newer variants return the stat too.
        (OpCode::Create, Txn::Create(c)) => Writer::new(out).string(Some(&c.path)),
        (_, Txn::Create(c) | Txn::CreateTtl(c, _) | Txn::CreateContainer(c)) => {
            let mut w = Writer::new(out);
            w.string(Some(&c.path));
            write_stat(&mut w, &stat(applied));
        }
        (OpCode::Reconfig, Txn::SetData { data, .. }) => {
            let mut w = Writer::new(out);
            w.buffer(data.as_deref());
            write_stat(&mut w, &stat(applied));
        }
        (_, Txn::SetData { .. } | Txn::SetAcl { .. }) => write_stat(&mut Writer::new(out), &stat(applied)),
        (_, Txn::Multi(_)) => encode_multi_results(txn, applied, codes, out),
        (
            _,
            Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Delete { .. }
            | Txn::Check { .. }
            | Txn::Error { .. },
        ) => {}
    }
    frame.finish(out)
}

/// Encodes the reply for an error transaction. A leader of an earlier release sends one even for a well-formed
/// multi, whose results then have to be derived from the request.
#[cold]
fn encode_error(
    origin: &Origin,
    refusal: Refusal,
    codes: ErrorCodes,
    zxid: Zxid,
    out: &mut Vec<u8>,
) -> usize {
    let results = origin.request.as_ref().and_then(|(record, _)| refusal.result_count(origin.op, record));
    refusal.encode(origin.xid, zxid, results, codes, out)
}

fn stat(applied: &TxnResult) -> Stat {
    applied.stat.unwrap_or_default()
}

/// Appends the results of a multi's parts to `out`.
fn encode_multi_results(txn: &Txn, applied: &TxnResult, codes: ErrorCodes, out: &mut Vec<u8>) {
    let Txn::Multi(parts) = txn else { return };
    for (part, (kind_now, result)) in parts.iter().zip(&applied.parts) {
        match (*kind_now, &part.txn) {
            (kind::ERROR, _) => {
                let err = if let Txn::Error { err } = part.txn { err } else { result.code.number() };
                let err = Code::from_number(err).map_or(err, |code| codes.translate(code).number());
                write_multi_error(out, err);
            }
            (kind::CREATE, Txn::Create(c)) => {
                write_multi_header(out, kind::CREATE, 0);
                Writer::new(out).string(Some(&c.path));
            }
            // As in ZooKeeper, container and TTL creates have a result of type `create2`.
            (_, Txn::Create(c) | Txn::CreateTtl(c, _) | Txn::CreateContainer(c)) => {
                write_multi_header(out, kind::CREATE2, 0);
                let mut w = Writer::new(out);
                w.string(Some(&c.path));
                write_stat(&mut w, &stat(result));
            }
            (_, Txn::SetData { .. }) => {
                write_multi_header(out, kind::SET_DATA, 0);
                write_stat(&mut Writer::new(out), &stat(result));
            }
            (_, Txn::Delete { .. }) => write_multi_header(out, kind::DELETE, 0),
            (
                _,
                Txn::CreateSession { .. }
                | Txn::CloseSession { .. }
                | Txn::SetAcl { .. }
                | Txn::Check { .. }
                | Txn::Error { .. }
                | Txn::Multi(_),
            ) => write_multi_header(out, kind::CHECK, 0),
        }
    }
    write_multi_end(out);
}
