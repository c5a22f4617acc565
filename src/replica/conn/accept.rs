//! Takes a connection's frames, on the connection's own thread. Reads are answered here, and the rest goes to the core.
//!
//! # Invariants
//!
//! * A read is answered here only if no earlier request of its connection is in flight and all notifications of the last
//!   transaction are queued. Otherwise it goes to the core too, which keeps it in order. While connections are held through an
//!   election, no read and no ping is answered here.
//! * A long answer is built by the core, and its connection is not read meanwhile. A client that pipelines such requests
//!   gets the next answer when it has taken the previous one.
//! * Auth packets are handled at once, as in ZooKeeper. Later requests have the new identity, and earlier ones do not.
//! * No frame is taken from a connection while one of its SASL tokens is being processed.

use super::login;
use super::{Conn, Phase};
use crate::auth::reason::Reason;
use crate::auth::rules::{Rule, rule};
use crate::auth::sasl::Refusal;
use crate::auth::{AclChecks, AuthOutcome};
use crate::error::Code;
use crate::jute::Reader;
use crate::limits::{LONG_MULTI, LONG_MULTI_WEIGHT};
use crate::proto::{ConnectRequest, OpCode, Request as Decoded, RequestHeader, error_reply};
use crate::replica::arena::Arena;
use crate::replica::input::{Accepted, Input};
use crate::replica::observe::Event;
use crate::replica::read;
use crate::replica::read::ask::{Ask, Holder};
use crate::replica::read::long_answer;
use crate::replica::read::set_watches;
use crate::replica::request::Request;
use crate::replica::shared::Shared;
use crate::types::{Instant, Now, Zxid, mutant};
use bytes::Bytes;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Takes one frame's body. `received` is when its last byte was read; `over_limit` marks a
/// request for a watch beyond the client's limit, which is refused in order.
pub fn accept(
    shared: &Shared,
    conn: &Arc<Conn>,
    body: &[u8],
    received: Instant,
    now: Now,
    over_limit: bool,
) -> Accepted {
    conn.stats.received.fetch_add(1, Ordering::Relaxed);
    match conn.phase() {
        Phase::Fresh => connect(conn, body),
        Phase::Connecting => Accepted::Close("a request before the session was established"),
        Phase::Closed => Accepted::Finish,
        Phase::Established => request(shared, conn, body, received, now, over_limit),
    }
}

fn connect(conn: &Arc<Conn>, body: &[u8]) -> Accepted {
    match ConnectRequest::decode(body) {
        Ok(request) => Accepted::ToCore(accept_connect(conn, request)),
        Err(_) => Accepted::Close("the first frame is no connect request"),
    }
}

/// Takes a connect request that the I/O layer decoded. Nothing may be read from the connection
/// until its phase has changed again.
pub fn accept_connect(conn: &Arc<Conn>, request: ConnectRequest) -> Input {
    conn.set_phase(Phase::Connecting);
    Input::Connect { conn: conn.clone(), request }
}

fn request(
    shared: &Shared,
    conn: &Arc<Conn>,
    body: &[u8],
    received: Instant,
    now: Now,
    over_limit: bool,
) -> Accepted {
    conn.touch(now.mono);
    let mut r = Reader::new(body);
    let Ok(header) = RequestHeader::decode(&mut r) else {
        return Accepted::Close("a frame without a request header");
    };
    let op = OpCode::from_number(header.op);
    match op {
        Some(OpCode::Auth) => return auth(shared, conn, header.xid, r),
        Some(OpCode::Sasl) => return login::begin(conn, header.xid, r),
        _ => {}
    }
    if let Some(finish) = unproven(shared, conn, header.xid, op) {
        return finish;
    }
    conn.track_reconnect(op);
    if op == Some(OpCode::Ping) {
        // Clients ping when they are idle, and an idle connection has to stay small.
        conn.forget_verdicts();
    }
    let served = op.filter(|op| serves(*op));
    // A limit never refuses a ping or the close of a session.
    let over_limit = over_limit && !matches!(served, Some(OpCode::Ping | OpCode::CloseSession));
    let waits = (conn.in_flight() > 0 && !mutant::on("read-overtakes-write")) || shared.is_holding();
    let watches = match served {
        Some(op @ (OpCode::SetWatches | OpCode::SetWatches2)) if !over_limit => {
            set_watches::begin(shared, conn, op, r.rest(), waits)
        }
        _ => None,
    };
    let mut long = false;
    if let Some(op) = served
        && !(op.is_ordered() || over_limit || waits || watches.is_some())
        && let Some(store) = shared.store_for(op)
    {
        let checks = &AclChecks::default();
        let ask = Ask { conn, xid: header.xid, op, record: r.rest(), holder: Holder::Live, checks, received };
        long = long_answer::is_long(shared, &store, &ask);
        if !long {
            read::answer(shared, &store, &ask, now.mono);
            conn.charge_acl_work(checks.cost());
            return Accepted::Answered;
        }
    }
    conn.set_long_read(long);
    let weight =
        if served == Some(OpCode::Multi) && body.len() >= LONG_MULTI { LONG_MULTI_WEIGHT } else { 1 };
    shared.begin_flight(conn, body.len() * weight);
    Accepted::ToCore(Input::Request(Request {
        conn: conn.clone(),
        xid: header.xid,
        op: served,
        record: keep(if watches.is_some() { set_watches::WITHOUT_PATHS } else { r.rest() }),
        identities: conn.identities(),
        received,
        refusal: over_limit.then(|| shared.config.error_codes.too_many_watches()),
        watches,
    }))
}

thread_local! {
    /// Holds the requests of this thread's connections on their way to the core.
    static ARENA: RefCell<Arena> = RefCell::new(Arena::new());
}

/// A copy that outlives the connection's buffer.
fn keep(bytes: &[u8]) -> Bytes {
    ARENA.with_borrow_mut(|arena| arena.make(bytes.len(), |out| out.extend_from_slice(bytes)))
}

/// Whether a client may send this op code. The server's own operations, and `check` outside a multi, are answered like
/// unknown ones.
fn serves(op: OpCode) -> bool {
    !matches!(op, OpCode::Check | OpCode::CreateSession) && rule(op) != Rule::ServerOnly
}

fn auth(shared: &Shared, conn: &Conn, xid: i32, mut r: Reader<'_>) -> Accepted {
    let Ok(Decoded::Auth { scheme, auth }) = Decoded::decode(OpCode::Auth, &mut r) else {
        return Accepted::Close("an auth packet that cannot be read");
    };
    let held = conn.identities();
    // ZooKeeper's providers throw on null data, which the client sees as AUTHFAILED.
    let outcome = match auth {
        Some(auth) => shared.config.providers.authenticate(&scheme, auth.0, conn.peer.ip(), &held),
        None => AuthOutcome::Failed(Refusal::new(Reason::AuthRefused, "nothing but null was presented")),
    };
    match outcome {
        AuthOutcome::Added(ids) if !conn.has_room_for(&ids, shared.config.max_digest_identities) => {
            let why = Refusal::new(Reason::AuthRefused, "the connection has too many identities");
            refuse_auth(shared, conn, xid, &scheme, &why)
        }
        AuthOutcome::Added(ids) => {
            conn.authenticate(shared, ids);
            shared.note(&Event::Authenticated { conn, scheme: &scheme, principal: None, refused: None });
            let zxid =
                if mutant::on("zxid-in-auth-reply") { shared.store().tree.last_zxid() } else { Zxid::ZERO };
            conn.push(|out| error_reply(out, xid, zxid, Code::Ok));
            Accepted::Answered
        }
        AuthOutcome::Failed(why) => refuse_auth(shared, conn, xid, &scheme, &why),
        AuthOutcome::Closed(why) => {
            login::note_refusal(shared, conn, &scheme, &why);
            conn.close_after_flush();
            Accepted::Finish
        }
    }
}

fn refuse_auth(shared: &Shared, conn: &Conn, xid: i32, scheme: &str, why: &Refusal) -> Accepted {
    login::note_refusal(shared, conn, scheme, why);
    conn.push(|out| error_reply(out, xid, Zxid::ZERO, Code::AuthFailed));
    conn.close_after_flush();
    Accepted::Finish
}

/// Refuses the request and closes the connection if authentication is required and the client has not done it.
fn unproven(shared: &Shared, conn: &Conn, xid: i32, op: Option<OpCode>) -> Option<Accepted> {
    if login::is_proven(shared, conn) {
        return None;
    }
    let code = Code::SessionClosedRequireSaslAuth;
    let asked = op.map_or("an unknown operation", OpCode::name);
    let schemes =
        shared.config.enforcement.schemes.iter().flatten().cloned().collect::<Vec<_>>().join(" or ");
    let refusal = Refusal::new(Reason::AuthRequired, format!("{asked} without a login by {schemes}"));
    login::note_refusal(shared, conn, "", &refusal);
    shared.note(&Event::Denied { conn, op: op.unwrap_or(OpCode::Ping), path: "", code });
    conn.push(|out| error_reply(out, xid, Zxid::ZERO, shared.config.error_codes.translate(code)));
    conn.close_after_flush();
    Some(Accepted::Finish)
}
