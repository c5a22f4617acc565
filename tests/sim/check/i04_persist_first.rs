//! I4: data is durable before a member relies on it in a message.
//!
//! A vote or an acknowledgement must be backed by the sender's own disk, and a commit by the disks of a
//! quorum. Every such message is compared with what the disks have reported as durable. For a sample of the
//! acknowledgements, the checker also runs production recovery on the disk as a crash at that instant would
//! leave it. This is too expensive to do for all of them.

use super::{Check, Observation, View};
use crate::book::{MemberRecord, id};
use crate::history::{self, z};
use crate::net::MemberIndex;
use oxkeeper_core::peer_proto::PacketKind;
use oxkeeper_core::types::ServerRole;
use oxkeeper_core::types::Zxid;

#[derive(Default)]
pub struct PersistFirst;

impl Check for PersistFirst {
    fn number(&self) -> u8 {
        4
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Voted { who, note } if note.leader == id(*who) && note.zxid.counter() != 0 => {
                check_durable(&view.book.members[*who], *who, note.zxid, "votes with")
            }
            Observation::Sent { who, packet, disk, .. } => {
                let page = &view.book.members[*who];
                match packet.kind {
                    // An ACK with counter 0 acknowledges NEWLEADER.
                    PacketKind::Ack if packet.zxid.counter() == 0 => {
                        check_newleader_ack(page, *who, packet.zxid.epoch())
                    }
                    PacketKind::Ack => check_durable(page, *who, packet.zxid, "acknowledges"),
                    PacketKind::LeaderInfo if page.accepted < packet.zxid.epoch() => {
                        let epoch = packet.zxid.epoch();
                        let accepted = page.accepted;
                        return Err(format!(
                            "{} sends LEADERINFO for epoch {epoch}, but its durable acceptedEpoch is \
                             {accepted}",
                            id(*who)
                        ));
                    }
                    PacketKind::AckEpoch if page.accepted < page.offered_epoch => {
                        let epoch = page.offered_epoch;
                        let accepted = page.accepted;
                        return Err(format!(
                            "{} sends ACKEPOCH for epoch {epoch}, but its durable acceptedEpoch is \
                             {accepted}",
                            id(*who)
                        ));
                    }
                    PacketKind::AckEpoch => check_durable(page, *who, packet.zxid, "sends ACKEPOCH with"),
                    // Only commits of an established leader's own epoch are checked. The COMMITs that a
                    // leader sends for its initial history, while it synchronizes learners, do not yet claim
                    // that a quorum has those transactions.
                    PacketKind::Commit | PacketKind::Inform
                        if page.serving && packet.zxid.epoch() == page.epoch =>
                    {
                        return check_committed(view, *who, packet.zxid);
                    }
                    _ => return Ok(()),
                }?;
                match view.image {
                    Some(recover) if page.role != ServerRole::Leader => {
                        let last = recover(disk)?;
                        if last < packet.zxid.0 && packet.zxid.counter() != 0 {
                            return Err(format!(
                                "{} acknowledges {}, but after a crash at this instant its log would \
                                 end at {}",
                                id(*who),
                                packet.zxid,
                                z(last)
                            ));
                        }
                        Ok(())
                    }
                    _ => Ok(()),
                }
            }
            Observation::Recovered { who, last, least, .. }
                if last.max(&0) < least && !view.book.members[*who].damaged =>
            {
                Err(format!(
                    "{} recovers only up to {}, although its log was durable up to {}",
                    id(*who),
                    z(*last),
                    z(*least)
                ))
            }
            // Clients can see a transaction as soon as any member has applied it, so it must be committed by
            // then.
            Observation::Delivering { who, upto } if *upto > view.history.last() => {
                check_committed(view, *who, Zxid(*upto))
            }
            _ => Ok(()),
        }
    }
}

/// Checks that the member's log is durable up to `zxid`. `says` describes the member's message in the error.
fn check_durable(page: &MemberRecord, who: MemberIndex, zxid: Zxid, says: &str) -> Result<(), String> {
    if zxid.0 <= 0 || zxid.counter() == 0 || page.durable >= zxid.0 {
        return Ok(());
    }
    Err(format!("{} {says} {zxid}, but its log is durable only up to {}", id(who), z(page.durable)))
}

/// Checks an ACK of NEWLEADER. The new `currentEpoch` and all transactions of earlier epochs must be durable.
fn check_newleader_ack(page: &MemberRecord, who: MemberIndex, epoch: u32) -> Result<(), String> {
    if page.current < epoch {
        let current = page.current;
        return Err(format!(
            "{} acknowledges NEWLEADER for epoch {epoch}, but its durable currentEpoch is {current}",
            id(who)
        ));
    }
    let history = page.log.iter().rev().find(|e| Zxid(e.zxid).epoch() < epoch).map_or(0, |e| e.zxid);
    check_durable(page, who, Zxid(history), "acknowledges NEWLEADER with a history that ends at")
}

/// Checks that a transaction which `who` treats as committed is durable on a quorum at this moment.
fn check_committed(view: &View<'_>, who: MemberIndex, zxid: Zxid) -> Result<(), String> {
    let own = &view.book.members[who].log;
    let Some(entry) = history::entry(own, zxid.0).or_else(|| history::entry(&view.history.log, zxid.0))
    else {
        return Ok(());
    };
    // An older transaction was checked when it was first delivered. One of the disks that held it may have
    // been emptied since.
    if history::entry(&view.history.log, zxid.0).is_some_and(|e| e.chain == entry.chain)
        && view.history.last() > zxid.0
    {
        return Ok(());
    }
    let holders = view.book.holders(zxid.0, entry.chain);
    // A member may have acknowledged the transaction and then lost its disk or part of its log, so the copies
    // cannot be counted.
    let lost = view.book.members.iter().any(|p| p.wiped || p.damaged || p.doubtful_since.is_some());
    if lost || view.book.is_quorum(&holders) {
        return Ok(());
    }
    Err(format!(
        "{} treats {zxid} as committed, but it is durable only on the members with indexes {holders:?}",
        id(who)
    ))
}
