//! The replicated state: the tree and the table of global sessions.

use crate::tree::Tree;
use crate::txn::{Record, Txn};
use std::collections::HashMap;

/// The state that all members share, and that a snapshot contains.
#[derive(Debug)]
pub struct Store {
    /// The znodes.
    pub tree: Tree,
    /// The committed sessions, with their timeouts in milliseconds.
    pub sessions: HashMap<i64, i32>,
}

impl Store {
    /// Returns the sorted ids of the sessions that own ephemerals but are missing from the session table.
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
            Txn::Create(_)
            | Txn::CreateTtl(..)
            | Txn::CreateContainer(_)
            | Txn::Delete { .. }
            | Txn::SetData { .. }
            | Txn::SetAcl { .. }
            | Txn::Check { .. }
            | Txn::Error { .. }
            | Txn::Multi(_) => {}
        }
    }
}
