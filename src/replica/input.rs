//! What goes into a node, and what became of a connection's frame.

use super::conn::Conn;
use super::request::Request;
use crate::proto::ConnectRequest;
use crate::tree::Tree;
use crate::types::SessionId;
use std::collections::HashMap;
use std::sync::Arc;

/// What the I/O layer tells the node.
#[derive(Debug)]
pub enum Input {
    /// A connection's first frame.
    Connect {
        /// The connection.
        conn: Arc<Conn>,
        /// What it asks.
        request: ConnectRequest,
    },
    /// A request that could not be answered where it came in.
    Request(Request),
    /// The connection's socket is closed: nothing more will come from it.
    Gone {
        /// The connection.
        conn: Arc<Conn>,
    },
    /// End a session, as an operator asks.
    CloseSession(SessionId),
}

/// What recovery found on the disk.
#[derive(Debug)]
pub struct Recovered {
    /// The tree after the last durable transaction.
    pub tree: Tree,
    /// Sessions that were open, and their time-outs, ms.
    pub sessions: HashMap<i64, i32>,
}

/// How the storage is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StorageState {
    /// All is well.
    Good,
    /// Room is short: nothing may grow, deletes and closes go on.
    Full,
    /// A write or a sync failed: nothing can be promised any more.
    Failed,
}

/// What became of a frame.
#[derive(Debug)]
pub enum Accepted {
    /// It is answered; the reply is in the connection's queue.
    Answered,
    /// It must go to the core, behind everything that went there before.
    ToCore(Input),
    /// A SASL token for the exchange of this connection. What it leads to is told by
    /// [`finish_sasl`](super::finish_sasl), or where no login is configured by
    /// [`without_sasl`](super::without_sasl); nothing may be read before.
    Sasl {
        /// Xid of the request, for the reply.
        xid: i32,
        /// The token; a null buffer is none.
        token: Option<Vec<u8>>,
    },
    /// The connection must be closed without a reply, for this reason.
    Close(&'static str),
    /// A reply is queued and nothing may be read any more: flush, then close.
    Finish,
}
