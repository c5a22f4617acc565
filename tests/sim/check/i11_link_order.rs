//! I11 between members: a learner receives the answers to its forwarded requests in the order in which it
//! sent them.
//!
//! An Oxkeeper learner keeps one queue per session, and tolerates any order between sessions. ZooKeeper's
//! `CommitProcessor` is stricter. In version 3.4 it waits for the answer to its oldest forwarded request, and
//! assumes that any other commit belongs to a client of another member. If that commit was in fact for one of
//! its own later requests, that request is never answered.
//!
//! This checker applies ZooKeeper's rule to every connection of a follower or an observer, whether the other
//! end is a leader or a relaying follower.

use super::{Check, Observation, View};
use crate::book::id;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::peer_proto::{Activation, ForwardedRequest, Packet, PacketKind};
use oxkeeper_core::txn::kind;
use oxkeeper_core::types::Zxid;
use std::collections::{BTreeMap, HashMap, VecDeque};

#[derive(Default)]
pub struct LinkOrder {
    links: HashMap<u64, Link>,
}

/// The state that a ZooKeeper learner would keep for its connection.
#[derive(Default)]
struct Link {
    /// The forwarded requests that have not been answered yet, oldest first.
    pending: VecDeque<ForwardedRequest>,
    /// The proposals that have not been committed yet.
    proposals: BTreeMap<Zxid, Origin>,
}

/// The fields of a transaction's header that identify its request.
struct Origin {
    session: i64,
    cxid: i32,
    kind: i32,
}

impl Origin {
    fn of(txn: &[u8]) -> Origin {
        let mut header = Reader::new(txn);
        let session = header.i64().expect("a session");
        let cxid = header.i32().expect("a cxid");
        header.i64().expect("a zxid");
        header.i64().expect("a time");
        Origin { session, cxid, kind: header.i32().expect("a type") }
    }

    /// Returns whether this transaction is the result of `request`.
    fn answers(&self, request: &ForwardedRequest) -> bool {
        // A request that creates a session has cxid 0, but so do the transactions that the leader itself
        // generates for that session. For cxid 0, the type must therefore match too.
        let same_kind = self.kind == request.op || self.kind == kind::ERROR;
        self.session == request.session.0 && self.cxid == request.cxid && (self.cxid != 0 || same_kind)
    }
}

impl Check for LinkOrder {
    fn number(&self) -> u8 {
        11
    }

    fn see(&mut self, _: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Sent { pipe, packet, .. } if packet.kind == PacketKind::Request => {
                let request =
                    ForwardedRequest::decode(&packet.data.clone().unwrap_or_default()).expect("a request");
                self.links.entry(*pipe).or_default().pending.push_back(request);
                Ok(())
            }
            Observation::Arrived { who, pipe, packet } => {
                // A link is tracked from its first forwarded request. A packet that arrives before that
                // cannot be an answer.
                let Some(link) = self.links.get_mut(pipe) else { return Ok(()) };
                link.receive(packet).map_err(|what| format!("on the link of {}, {what}", id(*who)))
            }
            _ => Ok(()),
        }
    }
}

impl Link {
    fn receive(&mut self, packet: &Packet) -> Result<(), String> {
        let data = packet.data.clone().unwrap_or_default();
        let committed = match packet.kind {
            PacketKind::Proposal => {
                self.proposals.insert(packet.zxid, Origin::of(&data));
                None
            }
            PacketKind::Commit | PacketKind::CommitAndActivate => self.proposals.remove(&packet.zxid),
            PacketKind::Inform => Some(Origin::of(&data)),
            PacketKind::InformAndActivate => {
                Some(Origin::of(&Activation::decode(&data).expect("an activation").txn))
            }
            PacketKind::Sync => {
                let position = self.pending.iter().position(ForwardedRequest::is_sync);
                return self.answered(position.ok_or("SYNC arrives although no sync is pending")?, packet);
            }
            _ => None,
        };
        match committed.and_then(|origin| self.pending.iter().position(|request| origin.answers(request))) {
            Some(position) => self.answered(position, packet),
            None => Ok(()),
        }
    }

    /// Records the answer to the pending request at `position`. Fails unless that is the oldest pending
    /// request.
    fn answered(&mut self, position: usize, answer: &Packet) -> Result<(), String> {
        let ForwardedRequest { session, cxid, op, .. } = self.pending.pop_front().expect("a pending request");
        if position == 0 {
            return Ok(());
        }
        Err(format!(
            "{:?} {} overtakes the answer to request {cxid} (operation {op}) of session {:x}",
            answer.kind, answer.zxid, session.0
        ))
    }
}
