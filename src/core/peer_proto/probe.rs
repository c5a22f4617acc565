//! The questions and answers of the [pre-vote](crate::zab::pre_vote), which travel on the election connections.
//!
//! ```text
//! "OXV1"   flags (4)   inquiry (4)   stance (4)   leader (8)   epoch or -1 (8)   last zxid (8)
//! ```
//!
//! Like a [heartbeat](super::Heartbeat), a probe has the length of a ZooKeeper 3.4 notification and an invalid
//! value in the state field, so a server that does not know it ignores it.

use super::HistoryPosition;
use crate::jute::{Reader, Writer};
use crate::types::{ServerId, Zxid};

const MARKER: &[u8] = b"OXV1";

const IS_QUESTION: i32 = 1;
const CAN_ELECT: i32 = 2;

/// How a member judges the contact with its leader or, if it is the leader, with its followers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Trust {
    InContact,
    /// The contact is interrupted, but the member does not support an election.
    Waiting,
    /// The member would take part in an election.
    GivenUp,
}

/// What a member is doing, as far as an election is concerned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stance {
    /// The member has no role and cannot vote.
    Unavailable,
    /// The member has no role and votes. `candidacy` is its history if it offers to lead.
    Electing { candidacy: Option<HistoryPosition> },
    /// The member is `leader`, or one of its learners. `epoch` is `None` until it has synchronized.
    InRole { leader: ServerId, epoch: Option<u32>, trust: Trust },
}

/// The state that a member reports in each probe.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Opinion {
    pub stance: Stance,
    /// Whether the sender reaches a quorum of voters that would take part in an election.
    pub can_elect: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Probe {
    /// Whether the receiver has to answer with its own opinion.
    pub is_question: bool,
    /// The number that the asking member has given to its current inquiry. An answer repeats it.
    pub inquiry: u32,
    pub opinion: Opinion,
}

impl Probe {
    /// Appends the encoded probe to `out`, without a length prefix.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let (code, leader, epoch, last) = match self.opinion.stance {
            Stance::Unavailable => (0, None, None, None),
            Stance::Electing { candidacy } => {
                (1, None, candidacy.map(|c| c.epoch), candidacy.map(|c| c.last))
            }
            Stance::InRole { leader, epoch, trust } => (2 + trust as i32, Some(leader), epoch, None),
        };
        let mut writer = Writer::new(out);
        writer.raw(MARKER);
        writer.i32(IS_QUESTION * i32::from(self.is_question) + CAN_ELECT * i32::from(self.opinion.can_elect));
        writer.i32(self.inquiry.cast_signed());
        writer.i32(code);
        writer.i64(leader.unwrap_or(ServerId::NOBODY).0);
        writer.i64(epoch.map_or(-1, i64::from));
        writer.i64(last.unwrap_or_default().0);
    }

    /// Decodes a probe, or returns `None` if `bytes` is not a valid one.
    pub fn decode(bytes: &[u8]) -> Option<Probe> {
        let mut reader = Reader::new(bytes.strip_prefix(MARKER)?);
        let flags = reader.i32().ok()?;
        let inquiry = reader.i32().ok()?.cast_unsigned();
        let code = reader.i32().ok()?;
        let leader = ServerId(reader.i64().ok()?);
        let epoch = u32::try_from(reader.i64().ok()?).ok();
        let last = Zxid(reader.i64().ok()?);
        let stance = match code {
            0 => Stance::Unavailable,
            1 => Stance::Electing { candidacy: epoch.map(|epoch| HistoryPosition { epoch, last }) },
            2 => Stance::InRole { leader, epoch, trust: Trust::InContact },
            3 => Stance::InRole { leader, epoch, trust: Trust::Waiting },
            4 => Stance::InRole { leader, epoch, trust: Trust::GivenUp },
            _ => return None,
        };
        let opinion = Opinion { stance, can_elect: flags & CAN_ELECT != 0 };
        Some(Probe { is_question: flags & IS_QUESTION != 0, inquiry, opinion })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer_proto::Notification;

    #[test]
    fn a_probe_round_trips_and_is_ignored_as_a_notification() {
        let in_role = |epoch, trust| Stance::InRole { leader: ServerId(3), epoch, trust };
        let stances = [
            Stance::Unavailable,
            Stance::Electing { candidacy: None },
            Stance::Electing { candidacy: Some(HistoryPosition { epoch: 9, last: Zxid::new(9, 3) }) },
            in_role(Some(9), Trust::InContact),
            in_role(None, Trust::Waiting),
            in_role(Some(0), Trust::GivenUp),
        ];
        for (n, stance) in stances.into_iter().enumerate() {
            let opinion = Opinion { stance, can_elect: n % 3 == 0 };
            let probe = Probe { is_question: n % 2 == 0, inquiry: u32::MAX, opinion };
            let mut bytes = Vec::new();
            probe.encode(&mut bytes);
            assert_eq!(bytes.len(), 40);
            assert_eq!(Probe::decode(&bytes), Some(probe));
            assert_eq!(Notification::decode(&bytes), Ok(None));
            assert!((0..bytes.len()).all(|len| Probe::decode(&bytes[..len]).is_none()));
        }
    }
}
