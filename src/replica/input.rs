//! The inputs of a node, and the result of accepting a frame.

use super::conn::Conn;
use super::request::Request;
use crate::proto::ConnectRequest;
use crate::tree::Tree;
use crate::types::SessionId;
use std::collections::HashMap;
use std::sync::Arc;

/// An input from the I/O layer.
#[derive(Debug)]
pub enum Input {
    /// A connection's first frame.
    Connect { conn: Arc<Conn>, request: ConnectRequest },
    /// A request that could not be answered where it came in.
    Request(Request),
    /// The connection's socket is closed: nothing more will come from it.
    Gone { conn: Arc<Conn> },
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

/// The condition of the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StorageState {
    Good,
    /// Space is short. Writes that add data are refused, while deletes and closes continue.
    Full,
    /// A write or a sync has failed, so nothing can be made durable any more.
    Failed,
}

/// What became of a frame.
#[derive(Debug)]
pub enum Accepted {
    /// It is answered; the reply is in the connection's queue.
    Answered,
    /// It must go to the core, after all earlier inputs of its connection.
    ToCore(Input),
    /// A SASL token. The connection must not be read until [`finish_sasl`](super::finish_sasl) is called with the result,
    /// or [`without_sasl`](super::without_sasl) if SASL is not configured.
    Sasl {
        /// Xid of the request, for the reply.
        xid: i32,
        /// `None` for a null buffer.
        token: Option<Vec<u8>>,
    },
    /// The connection must be closed without a reply, for this reason.
    Close(&'static str),
    /// A reply is queued and nothing may be read any more: flush, then close.
    Finish,
}
