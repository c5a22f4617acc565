//! The replicated state.

use crate::tree::Tree;
use crate::txn::{Record, Txn};
use std::collections::HashMap;

/// The replicated state: what a snapshot holds.
#[derive(Debug)]
pub struct Store {
    /// Znodes.
    pub tree: Tree,
    /// Committed sessions and their time-outs, ms.
    pub sessions: HashMap<i64, i32>,
}

impl Store {
    /// Enters a session's begin or end into the table of committed sessions.
    pub(super) fn note_session(&mut self, record: &Record) {
        let id = record.header.client_id;
        match record.txn {
            Txn::CreateSession { timeout } => _ = self.sessions.insert(id, timeout),
            Txn::CloseSession { .. } => _ = self.sessions.remove(&id),
            _ => {}
        }
    }
}
