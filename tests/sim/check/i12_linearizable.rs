//! I12: writes are atomic and linearizable, and a read returns the state at the zxid in its reply.
//!
//! With `linearizableSync`, a read that follows a sync must also reflect every write that was acknowledged to
//! any client before the sync was sent.

use super::{Check, Observation, View};
use crate::book::id;
use crate::clients::{PendingRequest, RequestKind, lacks_space};
use crate::history::{self, NodeState, z};
use crate::net::MemberIndex;
use oxkeeper_core::error::Code;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::jute::records::read_stat;
use oxkeeper_core::proto::ReplyHeader;
use oxkeeper_core::txn::Txn;

pub struct Linearizable;

impl Check for Linearizable {
    fn number(&self) -> u8 {
        12
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Delivered { .. } => match view.history.txns.last() {
                Some(last) if !last.twins_consistent => {
                    Err(format!("a multi is only partially applied at {}", last.record.header.zxid))
                }
                _ => Ok(()),
            },
            Observation::Replied { client, sent, header, body, who } if client.reads_only => {
                check_read_only_reply(view, *who, &sent.ask, header, body)
            }
            Observation::Replied { client, sent, header, body, .. } => {
                let session = client.session.as_ref().map_or(0, |(id, _)| *id);
                match &sent.ask {
                    // A local session is closed without a transaction.
                    RequestKind::Close if !view.history.knows_session(session) => Ok(()),
                    RequestKind::Write { .. } | RequestKind::Close => {
                        check_write(view, session, sent, header, body)
                    }
                    ask => {
                        if is_read(ask) && header.err == 0 && header.zxid.0 < client.synced {
                            let at = header.zxid;
                            let synced = z(client.synced);
                            return Err(format!(
                                "{ask:?} is answered at {at}, although it follows a sync that was sent \
                                 after {synced} was acknowledged"
                            ));
                        }
                        check_read(view, ask, header, body)
                    }
                }
            }
            _ => Ok(()),
        }
    }
}

/// Returns whether a server can reply with this error without logging a transaction.
fn without_txn(err: i32) -> bool {
    [Code::SessionExpired, Code::ConnectionLoss, Code::SystemError, Code::SessionMoved, Code::ThrottledOp]
        .iter()
        .any(|c| c.number() == err)
}

/// Checks the reply to a write. It must match the transaction with the reply's zxid, and that transaction
/// must be later than every write that was acknowledged to any client before this one was sent.
fn check_write(
    view: &View<'_>,
    session: i64,
    sent: &PendingRequest,
    header: &ReplyHeader,
    body: &[u8],
) -> Result<(), String> {
    if without_txn(header.err)
        || matches!(sent.ask, RequestKind::Write { op, .. } if lacks_space(op, header, body))
    {
        return Ok(());
    }
    let at = header.zxid;
    let Some(known) = view.history.at(at.0) else {
        return Err(format!(
            "{:?} is answered with zxid {at}, which is not a delivered transaction",
            sent.ask
        ));
    };
    let txn = known.record.header;
    if (txn.client_id, txn.cxid) != (session, sent.xid) {
        let id = txn.client_id;
        let xid = sent.xid;
        return Err(format!(
            "request {xid} of session {session:x} is answered with zxid {at}, which belongs to request \
             {} of session {id:x}",
            txn.cxid
        ));
    }
    let done = match known.record.txn {
        Txn::Error { err } => err,
        _ => 0,
    };
    let multi = matches!(known.record.txn, Txn::Multi(_));
    if done != header.err && !multi {
        return Err(format!(
            "{:?} is answered with error code {}, but its transaction {at} has error code {done}",
            sent.ask, header.err
        ));
    }
    if at.0 <= sent.floor {
        return Err(format!(
            "the write with zxid {at} was sent after {} had been acknowledged, so it must have a higher zxid",
            z(sent.floor)
        ));
    }
    Ok(())
}

fn is_read(ask: &RequestKind) -> bool {
    matches!(ask, RequestKind::Get { .. } | RequestKind::Exists { .. } | RequestKind::Children { .. })
}

/// Checks a reply from a member in read-only mode. The member must reject writes. A read must return the
/// state that results from its log, whether or not that log is committed.
fn check_read_only_reply(
    view: &View<'_>,
    who: MemberIndex,
    ask: &RequestKind,
    header: &ReplyHeader,
    body: &[u8],
) -> Result<(), String> {
    let refused = header.err == Code::NotReadOnly.number();
    let path = match ask {
        RequestKind::Write { .. } if !refused => {
            return Err(format!(
                "{} has no leader, but answers {ask:?} with code {} instead of rejecting it",
                id(who),
                header.err
            ));
        }
        RequestKind::Get { path, .. }
        | RequestKind::Exists { path, .. }
        | RequestKind::Children { path, .. } => path,
        _ => return Ok(()),
    };
    let own = [&view.book.members[who].log];
    let logs = own.into_iter().chain(view.book.members.iter().map(|p| &p.log)).chain([&view.history.log]);
    // The transaction may have been truncated from every log by now. The reply then cannot be checked.
    let Some(log) = logs.into_iter().find(|log| history::entry(log, header.zxid.0).is_some()) else {
        return Ok(());
    };
    let end = history::count_up_to(log, header.zxid.0);
    let (tree, _) = history::replay(&log[..end], *view.history.tree.config());
    match history::state(&tree, path) {
        None if header.err == Code::NoNode.number() => Ok(()),
        Some(state) if header.err == 0 => check_body(ask, &state, body),
        state => Err(format!("the reply has error code {}, but the expected state is {state:?}", header.err)),
    }
    .map_err(|what| format!("{path} at {} on {}, which is in read-only mode: {what}", header.zxid, id(who)))
}

/// Checks the reply to a read against the reference history at the reply's zxid.
fn check_read(view: &View<'_>, ask: &RequestKind, header: &ReplyHeader, body: &[u8]) -> Result<(), String> {
    if without_txn(header.err) {
        return Ok(());
    }
    let (path, at) = match ask {
        RequestKind::Get { path, .. }
        | RequestKind::Exists { path, .. }
        | RequestKind::Children { path, .. } => (path, header.zxid),
        _ => return Ok(()),
    };
    let known = view.history.node_at(path, at.0).flatten();
    let missing = header.err == Code::NoNode.number();
    let Some(state) = known else {
        // The root exists from the start, even if no transaction has affected it yet.
        let fine = missing || path == "/";
        return if fine {
            Ok(())
        } else {
            Err(format!("{path} is read successfully at {at}, but does not exist at that zxid"))
        };
    };
    if missing {
        return Err(format!("{path} is reported as missing at {at}, but exists at that zxid"));
    }
    check_body(ask, state, body).map_err(|what| format!("{path} at {at}: {what}"))
}

/// Checks that the body of a reply matches the expected state of the znode.
fn check_body(ask: &RequestKind, state: &NodeState, body: &[u8]) -> Result<(), String> {
    let mut r = Reader::new(body);
    let bad = |e| format!("the body of the reply cannot be decoded: {e}");
    if let RequestKind::Get { .. } = ask {
        let data = r.buffer().map_err(bad)?;
        if data != state.data.as_deref() {
            return Err(format!("the reply has data {data:?}, expected {:?}", state.data));
        }
    }
    if let RequestKind::Children { .. } = ask {
        let count = r.i32().map_err(bad)?;
        let mut names = Vec::new();
        for _ in 0..count {
            names.push(r.string().map_err(bad)?.unwrap_or_default().into_owned());
        }
        names.sort_unstable();
        if names != state.children {
            return Err(format!("the reply has children {names:?}, expected {:?}", state.children));
        }
    }
    let stat = read_stat(&mut r).map_err(bad)?;
    if stat != state.stat {
        return Err(format!("the reply has {stat:?}, expected {:?}", state.stat));
    }
    Ok(())
}
