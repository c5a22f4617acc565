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
    /// The owners of ephemerals that are not in the session table, sorted.
    pub(super) fn orphans(&self) -> Vec<i64> {
        let mut orphans: Vec<i64> =
            self.tree.ephemeral_sessions().filter(|id| !self.sessions.contains_key(id)).collect();
        orphans.sort_unstable();
        orphans
    }

    /// Updates the session table if the transaction creates or closes a session.
    pub(super) fn note_session(&mut self, record: &Record) {
        let id = record.header.client_id;
        match record.txn {
            Txn::CreateSession { timeout } => _ = self.sessions.insert(id, timeout),
            Txn::CloseSession { .. } => _ = self.sessions.remove(&id),
            _ => {}
        }
    }
}
