//! I16: two clients never both have reason to believe that they own the same ephemeral.
//!
//! A client assumes that its session is alive until two thirds of the timeout have passed since it last
//! received data, or until it sees its connection close. Another client can create the same ephemeral as soon
//! as the owner's expiry is committed. The checker does not wait for that to happen. It fails if the owner
//! still assumes that its session is alive at the time of that commit, or at any later time.

use super::i10_sessions::has_seen_discarded;
use super::{Check, Observation, View};
use crate::heap::{MS, Time};
use oxkeeper_core::txn::Txn;
use std::collections::HashMap;

#[derive(Default)]
pub struct OneHolder {
    /// For each connected client, its session and the time until which it assumes that the session is alive.
    beliefs: HashMap<usize, (i64, Time)>,
    /// The sessions that owned ephemerals when they expired, each with the path of one ephemeral for the
    /// failure message.
    expired: HashMap<i64, String>,
    /// The number of transactions of the history that have been examined.
    examined: usize,
}

impl Check for OneHolder {
    fn number(&self) -> u8 {
        16
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Believes { client, belief: Some(belief) } => {
                _ = self.beliefs.insert(*client, *belief)
            }
            Observation::Believes { client, belief: None } => _ = self.beliefs.remove(client),
            Observation::Delivered { .. } => self.note_expiries(view),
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
        for known in &view.history.txns[self.examined..] {
            let header = &known.record.header;
            // An expiry has cxid 0, whereas a close that the client requested has the xid of that request.
            if let Txn::CloseSession { paths: Some(paths) } = &known.record.txn
                && header.cxid == 0
                && !has_seen_discarded(view, header.client_id)
                && let Some(path) = paths.first()
            {
                self.expired.insert(header.client_id, path.clone());
            }
        }
        self.examined = view.history.txns.len();
    }
}
