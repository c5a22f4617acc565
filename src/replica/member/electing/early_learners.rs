//! Learners that connect before this member knows that it leads.
//!
//! Members conclude an election at different times. Keeping an early connection open saves the learner a retry.

use crate::limits::{WAITING_LEARNERS, WAITING_PACKETS};
use crate::peer::Packet;
use crate::replica::member::io::MemberInput;
use crate::replica::member::links::Outbox;
use crate::types::LinkId;
use std::collections::BTreeMap;

/// At most [`WAITING_LEARNERS`] links, each with at most [`WAITING_PACKETS`] packets.
#[derive(Debug, Default)]
pub struct EarlyLearners {
    links: BTreeMap<LinkId, Vec<Packet>>,
}

impl EarlyLearners {
    /// Records an event on a link. Returns the link if it has to be closed.
    pub(super) fn handle(&mut self, input: MemberInput) -> Option<LinkId> {
        match input {
            MemberInput::LinkAccepted { link, .. } if self.links.len() < WAITING_LEARNERS => {
                self.links.insert(link, Vec::new());
            }
            // A link that comes up now was dialled by a role that has ended.
            MemberInput::LinkAccepted { link, .. } | MemberInput::LinkUp { link } => return Some(link),
            MemberInput::LinkDown { link, .. } => {
                self.links.remove(&link);
            }
            MemberInput::Packet { link, packet } => {
                let packets = self.links.get_mut(&link)?;
                packets.push(packet);
                if packets.len() > WAITING_PACKETS {
                    self.links.remove(&link);
                    return Some(link);
                }
            }
            _ => {}
        }
        None
    }

    /// Each link with the packets that it has sent, for a member that has become the leader.
    pub fn into_links(self) -> impl Iterator<Item = (LinkId, Vec<Packet>)> {
        self.links.into_iter()
    }

    /// Closes all links, because this member is not going to lead.
    pub fn hang_up(self, why: &str, outbox: &mut Outbox) {
        for link in self.links.into_keys() {
            outbox.hang_up(link, why.to_owned());
        }
    }
}
