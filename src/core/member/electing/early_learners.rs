//! Learners that connect before this member knows that it has won the election.
//!
//! Members finish an election at different times. Keeping an early connection open, and buffering its
//! packets, saves the learner from having to reconnect.

use crate::member::io::MemberInput;
use crate::member::links::MemberOutbox;
use crate::member::reasons::LinkEnd;
use crate::peer_proto::Packet;
use crate::types::LinkId;
use std::collections::BTreeMap;

/// Maximum number of learners that may connect to a member before it has become the leader. Further
/// connections are closed.
const WAITING_LEARNERS: usize = 1024;

/// Maximum number of packets that a learner may send before the member has become the leader. Beyond it, the
/// connection is closed. A correct learner sends only one and then waits for the reply.
const WAITING_PACKETS: usize = 4;

/// The connections of early learners and their buffered packets. There are at most [`WAITING_LEARNERS`]
/// links, each with at most [`WAITING_PACKETS`] packets.
#[derive(Debug, Default)]
pub(crate) struct EarlyLearners {
    links: BTreeMap<LinkId, Vec<Packet>>,
}

impl EarlyLearners {
    /// Records an event on a link. Returns the link and the reason if the caller has to close it.
    pub(super) fn handle(&mut self, input: MemberInput) -> Option<(LinkId, LinkEnd)> {
        match input {
            MemberInput::LinkAccepted { link, .. } if self.links.len() < WAITING_LEARNERS => {
                self.links.insert(link, Vec::new());
            }
            MemberInput::LinkAccepted { link, .. } => return Some((link, LinkEnd::TooManyEarlyLearners)),
            MemberInput::LinkUp { link } => return Some((link, LinkEnd::RequestedByEndedRole)),
            MemberInput::LinkDown { link, .. } => {
                self.links.remove(&link);
            }
            MemberInput::Packet { link, packet } => {
                let packets = self.links.get_mut(&link)?;
                packets.push(packet);
                // A learner sends one packet and then waits for the leader's reply, so a working learner
                // never reaches this limit.
                if packets.len() > WAITING_PACKETS {
                    self.links.remove(&link);
                    return Some((link, LinkEnd::TooManyEarlyPackets));
                }
            }
            _ => {}
        }
        None
    }

    /// Returns each link with the packets received on it. Called when this member has become the leader.
    pub(crate) fn into_links(self) -> impl Iterator<Item = (LinkId, Vec<Packet>)> {
        self.links.into_iter()
    }

    /// Closes all links. Called when this member will not become the leader.
    pub(crate) fn hang_up(self, why: &LinkEnd, outbox: &mut MemberOutbox) {
        for link in self.links.into_keys() {
            outbox.hang_up(link, why.clone());
        }
    }
}
