//! The transaction that records that a client has resumed its session on a new connection.
//!
//! A member may not notice that a client has left it, and may still have requests of that client. They must not take
//! effect after the client has continued elsewhere. Within an epoch the leader ensures that, because it knows which
//! member owns each session. But the next leader does not know the owners, and connections are held through elections.
//!
//! So the leader commits this transaction before the client is answered. Every member applies it before it serves under
//! a later leader, and closes the older connection of that session if it has one.
//!
//! The record is a failed operation with the error code 0. Every version of ZooKeeper logs and ignores it.

use crate::error::Code;
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::{SessionId, Zxid};

/// Clients use this xid for notifications, so no learner takes the record for the answer to a request.
const NO_REQUEST: i32 = crate::proto::xid::NOTIFICATION;

pub fn record(session: SessionId, zxid: Zxid, wall_ms: i64) -> Record {
    let header = TxnHeader { client_id: session.0, cxid: NO_REQUEST, zxid, time: wall_ms, kind: kind::ERROR };
    Record { header, txn: Txn::Error { err: Code::Ok.number() }, digest: None }
}

/// Whether this transaction was made by [`record`].
#[inline]
pub fn is_move(record: &Record) -> bool {
    matches!(record.txn, Txn::Error { err: 0 }) && record.header.cxid == NO_REQUEST
}
