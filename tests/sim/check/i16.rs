//! I16: two clients never both have reason to believe that they hold one ephemeral.
//!
//! A client believes in its session until two thirds of the timeout after the last byte that it received, or until it
//! sees its connection close. Another client can create an ephemeral as soon as the expiry of its owner is committed.
//! The checker does not wait for one to do so: a client must not believe at that moment, or at any later one.

use super::{Check, Seen, View};
use crate::heap::{MS, Time};
use oxkeeper::txn::Txn;
use std::collections::HashMap;

#[derive(Default)]
pub struct OneHolder {
    /// For each client that is connected: its session, and until when it believes in it.
    beliefs: HashMap<usize, (i64, Time)>,
    /// Sessions that have expired with ephemerals, each with one of these.
    expired: HashMap<i64, String>,
    /// The number of transactions of the history that have been examined.
    examined: usize,
}

impl Check for OneHolder {
    fn number(&self) -> u8 {
        16
    }

    fn see(&mut self, view: &View<'_>, seen: &Seen<'_>) -> Result<(), String> {
        match seen {
            Seen::Believes { client, belief: Some(belief) } => _ = self.beliefs.insert(*client, *belief),
            Seen::Believes { client, belief: None } => _ = self.beliefs.remove(client),
            Seen::Delivered { .. } => self.note_expiries(view),
            _ => return Ok(()),
        }
        let believers = self.beliefs.iter().filter(|(_, (_, until))| *until > view.now);
        let wrong = believers.filter(|(_, (session, _))| self.expired.contains_key(session)).min();
        let Some((client, (session, until))) = wrong else { return Ok(()) };
        Err(format!(
            "client {client} believes for another {} ms that it holds {}, but its session {session:x} has expired",
            (until - view.now) / MS,
            self.expired[session]
        ))
    }
}

impl OneHolder {
    fn note_expiries(&mut self, view: &View<'_>) {
        for known in &view.history.known[self.examined..] {
            let header = &known.record.header;
            // A client's own close has its xid.
            if let Txn::CloseSession { paths: Some(paths) } = &known.record.txn
                && header.cxid == 0
                && let Some(path) = paths.first()
            {
                self.expired.insert(header.client_id, path.clone());
            }
        }
        self.examined = view.history.known.len();
    }
}
