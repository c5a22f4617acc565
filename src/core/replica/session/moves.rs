//! The transaction which records that a client has resumed its session on a new connection.
//!
//! A member may not notice that a client has left, and may still have requests from that client. Those
//! requests must not take effect after the client has moved to another member. Within an epoch the leader
//! prevents this, because it knows which member owns each session. The next leader does not know the owners,
//! however, and members keep their connections open through an election.
//!
//! The leader therefore commits this transaction before any request on the new connection is answered. Every
//! member applies it before it serves under a later leader, and closes any older connection that it has for
//! that session.
//!
//! The connect response, authentication and pings reveal no data, so they do not wait for the commit. A
//! *barrier* holds the other requests back. If the leader is lost before the commit, the new connection is closed.
//!
//! The transaction is encoded as an error transaction with the error code 0, which every version of ZooKeeper
//! logs and ignores.

use crate::error::Code;
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::{SessionId, Zxid};

/// The xid of the transactions that the leader logs when a session is resumed. The client protocol reserves
/// this value for watch notifications, so no learner mistakes them for the result of a request. A ZooKeeper
/// learner compares only the session and the xid, and some clients number their requests from 0.
pub(crate) const NO_REQUEST: i32 = crate::proto::xid::NOTIFICATION;

/// Builds the transaction that records a move of `session`.
pub(crate) fn record(session: SessionId, zxid: Zxid, wall_ms: i64) -> Record {
    let header = TxnHeader { client_id: session.0, cxid: NO_REQUEST, zxid, time: wall_ms, kind: kind::ERROR };
    Record { header, txn: Txn::Error { err: Code::Ok.number() }, digest: None }
}

/// Returns whether the transaction was built by [`record`].
#[inline]
pub(crate) fn is_move(record: &Record) -> bool {
    matches!(record.txn, Txn::Error { err: 0 }) && record.header.cxid == NO_REQUEST
}
