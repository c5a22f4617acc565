//! I6: logs have no gaps, and a member never reports or applies a transaction that is not in its log.

use super::{Check, Observation, View};
use crate::book::{MemberRecord, id};
use crate::history::{self, z};
use crate::net::MemberIndex;
use oxkeeper_core::peer_proto::PacketKind;
use oxkeeper_core::types::Zxid;

pub struct NoHoles;

impl Check for NoHoles {
    fn number(&self) -> u8 {
        6
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Appended { who, before, zxid } => {
                let old = Zxid(*before);
                let new = Zxid(*zxid);
                let follows = new.epoch() == old.epoch() && new.counter() == old.counter().wrapping_add(1);
                let begins = new.epoch() > old.epoch() && new.counter() == 1;
                if follows || begins {
                    return Ok(());
                }
                Err(format!("{} logs {new} directly after {old}", id(*who)))
            }
            Observation::Voted { who, note } if note.leader == id(*who) => {
                check_reported_zxid(&view.book.members[*who], *who, note.zxid, "votes with")
            }
            Observation::Sent { who, packet, .. } if packet.kind == PacketKind::AckEpoch => {
                check_reported_zxid(&view.book.members[*who], *who, packet.zxid, "sends ACKEPOCH with")
            }
            Observation::Delivering { who, upto } => {
                let log = &view.book.members[*who].log;
                if *upto <= history::last(log) || Zxid(*upto).counter() == 0 {
                    return Ok(());
                }
                Err(format!(
                    "{} has applied {}, but its log ends at {}",
                    id(*who),
                    z(*upto),
                    z(history::last(log))
                ))
            }
            _ => Ok(()),
        }
    }
}

/// Checks that a zxid which a member reports as its last one is in its log, or marks the start of an epoch.
/// `says` describes the member's message in the error.
fn check_reported_zxid(page: &MemberRecord, who: MemberIndex, zxid: Zxid, says: &str) -> Result<(), String> {
    let fine = zxid.0 <= 0 || zxid.counter() == 0 || history::entry(&page.log, zxid.0).is_some();
    // While a truncation or snapshot installation is in progress, the disk may still have the previous log.
    let before = page.previous_log.as_ref().is_some_and(|log| history::entry(log, zxid.0).is_some());
    if fine || before {
        return Ok(());
    }
    Err(format!(
        "{} {says} {zxid}, which is not in its log; the log ends at {}",
        id(who),
        z(history::last(&page.log))
    ))
}
