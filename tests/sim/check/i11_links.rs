//! I11 between members: a learner gets its answers in the order of its requests.
//!
//! Our own learner keeps a queue for each session and tolerates any order between sessions. ZooKeeper's
//! `CommitProcessor` is stricter. In 3.4 it waits for the answer to its oldest forwarded request, and treats any other
//! commit as that of another member's client. It then never answers the request that this commit belonged to. This
//! checker applies that rule to every connection of a follower or an observer, whether a leader or a follower serves it.

use super::{Check, Seen, View};
use crate::book::id;
use oxkeeper::jute::Reader;
use oxkeeper::peer::{Activation, ForwardedRequest, Packet, PacketKind};
use oxkeeper::txn::kind;
use oxkeeper::types::Zxid;
use std::collections::{BTreeMap, HashMap, VecDeque};

#[derive(Default)]
pub struct LinkOrder {
    links: HashMap<u64, Link>,
}

/// What a ZooKeeper learner would remember about its connection.
#[derive(Default)]
struct Link {
    /// Forwarded requests without an answer, oldest first.
    pending: VecDeque<ForwardedRequest>,
    /// Proposals without a commit.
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

    fn answers(&self, request: &ForwardedRequest) -> bool {
        // The creation of a session has cxid 0, and so have the leader's own transactions for that session.
        let same_kind = self.kind == request.op || self.kind == kind::ERROR;
        self.session == request.session.0 && self.cxid == request.cxid && (self.cxid != 0 || same_kind)
    }
}

impl Check for LinkOrder {
    fn number(&self) -> u8 {
        11
    }

    fn see(&mut self, _: &View<'_>, seen: &Seen<'_>) -> Result<(), String> {
        match seen {
            Seen::Sent { pipe, packet, .. } if packet.kind == PacketKind::Request => {
                let request =
                    ForwardedRequest::decode(&packet.data.clone().unwrap_or_default()).expect("a request");
                self.links.entry(*pipe).or_default().pending.push_back(request);
                Ok(())
            }
            Seen::Arrived { who, pipe, packet } => {
                // A link is tracked from its first request: nothing that arrived earlier can answer one.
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

    /// Takes the answer to the pending request at this position, which must be the first.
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
