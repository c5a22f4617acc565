//! Protects transactions that a member knows to be committed from a leader that lacks them.
//!
//! A correctly elected leader has every committed transaction. A leader that was elected by members that lost their
//! disks does not, and would make the last member with the data delete it. A learner therefore compares the leader's
//! history with its own highest committed zxid before it accepts DIFF, TRUNC or SNAP.
//!
//! Zxids do not say which history they belong to, so the check relies on two facts:
//!
//! * TRUNC and SNAP name the zxid at which the learner's history will end.
//! * The notification of an established leader names the zxid at which its history ended when it was elected. A
//!   transaction of an earlier epoch after that point is not in its history, however far it has got since.
//!
//! Neither reveals a foreign history that had already passed the learner's zxid at its last election.

use super::warning::{Refusal, Warning};
use super::{Member, MemberOutput, Phase, RoleEnd};
use crate::limits::COMMIT_RECORD_MS;
use crate::peer::{Notification, Packet, PacketKind, PeerState};
use crate::replica::DiskOp;
use crate::types::{Instant, Now, ServerId, Zxid};
use std::collections::BTreeMap;
use std::time::Duration;

/// What a learner knows of a leader when the synchronization begins.
#[derive(Clone, Copy, Debug)]
struct Offer {
    leader: ServerId,
    epoch: u32,
    /// The zxid of a TRUNC or SNAP from the leader itself. A follower that relays may lag, so its zxid proves nothing.
    ends_at: Option<Zxid>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Judgement {
    Follow,
    /// The leader lacks committed transactions because an operator restored a backup.
    Restored,
    Refuse,
}

/// What a member knows to be committed.
#[derive(Debug, Default)]
pub(super) struct Committed {
    /// A lower bound: every transaction in the local log up to here was committed.
    upto: Zxid,
    /// The leader and epoch under which the member last served.
    source: Option<(ServerId, u32)>,
    /// The bound that the disk was last given, and the earliest time for the next one.
    recorded: (Zxid, Instant),
    /// For each voter that said it leads: its epoch, and the end of its history when it was elected.
    elected_with: BTreeMap<ServerId, (i64, Zxid)>,
    refusal: Option<Refusal>,
}

impl Committed {
    /// `recorded` is the bound found on disk, and `last` the end of the log.
    pub fn new(recorded: Zxid, last: Zxid) -> Committed {
        // Only a standalone server writes transactions of epoch 0, and it commits whatever it logs.
        let upto = if last.epoch() == 0 { last } else { recorded };
        Committed { upto, ..Committed::default() }
    }

    pub fn is_refusing(&self) -> bool {
        self.refusal.is_some()
    }

    /// The member has adopted an epoch, so it has found a leader that it accepts.
    pub fn adopted(&mut self) {
        self.refusal = None;
    }

    /// Takes note of a voter's notification.
    pub fn hear(&mut self, from: ServerId, note: &Notification) {
        if note.state == PeerState::Leading && note.leader == from && note.zxid >= Zxid::ZERO {
            self.elected_with.insert(from, (note.peer_epoch, note.zxid));
        }
    }

    /// `current` is this member's `currentEpoch`.
    fn judge(&self, offer: Offer, current: u32) -> Judgement {
        // A ZooKeeper leader sends COMMIT before it applies the transaction, so its TRUNC or SNAP may lag behind what
        // it has told this member itself.
        if self.source == Some((offer.leader, offer.epoch)) {
            return Judgement::Follow;
        }
        // A notification with another epoch belongs to an earlier election.
        let note = self.elected_with.get(&offer.leader).filter(|(epoch, _)| *epoch == i64::from(offer.epoch));
        let elected_with = note.map(|(_, zxid)| *zxid).filter(|_| offer.epoch > self.upto.epoch());
        let Some(reach) = elected_with.into_iter().chain(offer.ends_at).min() else {
            return Judgement::Follow;
        };
        // A history that was refused does not become acceptable by growing, or by electing another leader.
        if self
            .refusal
            .is_some_and(|refused| refused.epoch > self.upto.epoch() && reach.epoch() >= refused.epoch)
        {
            return Judgement::Refuse;
        }
        // `oxkeeper restore` writes an epoch above all earlier ones, and the first leader takes the one after that.
        let is_restored = current > 0 && reach > Zxid::ZERO && offer.epoch.saturating_sub(current) >= 2;
        match reach >= self.upto {
            true => Judgement::Follow,
            false if is_restored && self.refusal.is_none() => Judgement::Restored,
            false => Judgement::Refuse,
        }
    }
}

impl Member {
    /// Raises the bound while the member serves, and passes it to the disk from time to time.
    pub(super) fn track_commits(&mut self, now: Now) {
        let source = match &self.phase {
            Phase::Leading(leader) if leader.is_serving() => (self.config.me, leader.epoch()),
            Phase::Learning(learning) if learning.served => (learning.leader, learning.learner.epoch()),
            _ => return,
        };
        let committed = &mut self.committed;
        committed.source = Some(source);
        let upto = self.node.committed().min(*self.promises.last.get());
        // The first zxid of an epoch is no transaction: a leader with the same history may end before it.
        if upto.counter() != 0 {
            committed.upto = committed.upto.max(upto);
        }
        let (recorded, due) = committed.recorded;
        if self.config.record_commits && committed.upto != recorded && now.mono >= due {
            committed.recorded = (committed.upto, now.mono + Duration::from_millis(COMMIT_RECORD_MS));
            self.outbox.disk(DiskOp::Committed(committed.upto));
        }
    }

    /// Checks a packet of the leader before the learner gets it. Returns false if the role has ended over it.
    pub(super) fn admits(&mut self, packet: &Packet, now: Now) -> bool {
        let Phase::Learning(learning) = &self.phase else { return true };
        let ends_at = match packet.kind {
            PacketKind::Diff => None,
            PacketKind::Trunc | PacketKind::Snap => {
                Some(packet.zxid).filter(|_| learning.master == learning.leader)
            }
            _ => return true,
        };
        let offer = Offer { leader: learning.leader, epoch: learning.learner.epoch(), ends_at };
        // A promotion gives up writes on purpose. `replace_history` keeps the copy.
        if self.unadopted_generation().is_some() {
            return true;
        }
        let copy = DiskOp::Copy(*self.promises.last.get());
        match self.committed.judge(offer, *self.promises.current.get()) {
            Judgement::Follow => true,
            Judgement::Restored => {
                self.outbox.disk(copy);
                true
            }
            Judgement::Refuse => {
                let refusal =
                    Refusal { leader: offer.leader, epoch: offer.epoch, committed: self.committed.upto };
                if self.committed.refusal.is_none() {
                    self.committed.refusal = Some(refusal);
                    self.outbox.push(MemberOutput::Warning(Warning::Refused(refusal)));
                    // After a restart of this member the other history may no longer be recognizable.
                    self.outbox.disk(copy);
                }
                self.end_role(RoleEnd::Refused(refusal), now);
                false
            }
        }
    }

    /// Has the disk truncate the log or install a snapshot, after saving what may exist nowhere else.
    pub(super) fn replace_history(&mut self, op: DiskOp) {
        let last = *self.promises.last.get();
        let upto = self.committed.upto;
        let (kept_upto, is_snapshot) = match op {
            DiskOp::Truncate(to) => (to, false),
            _ => (upto, true),
        };
        if let Some(generation) = self.unadopted_generation().filter(|_| last > Zxid::ZERO) {
            self.outbox.disk(DiskOp::Preserve(generation));
        } else if is_snapshot && upto > Zxid::ZERO && *self.promises.current.get() == 0 {
            // Nothing shows whether the ensemble grew out of this standalone server's data.
            self.outbox.disk(DiskOp::Copy(last));
        } else if self.window.end() > kept_upto {
            self.outbox.disk(DiskOp::KeepTail(self.window.after(kept_upto).cloned().collect()));
        }
        // Whatever replaces the history may be another branch of it.
        if is_snapshot || kept_upto < upto {
            self.committed.upto = Zxid::ZERO;
        }
        self.committed.recorded.0 = Zxid::ZERO;
        self.outbox.disk(op);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: ServerId = ServerId(2);

    /// A member that has committed 0x500000010 judges a leader of `epoch`.
    fn judge(epoch: u32, elected_with: Option<(i64, Zxid)>, ends_at: Option<Zxid>) -> Judgement {
        let mut committed = Committed::new(Zxid::new(5, 16), Zxid::new(5, 20));
        committed.elected_with.extend(elected_with.map(|note| (LEADER, note)));
        committed.judge(Offer { leader: LEADER, epoch, ends_at }, 5)
    }

    #[test]
    fn an_uncommitted_tail_may_be_cut() {
        assert_eq!(judge(6, Some((6, Zxid::new(5, 16))), Some(Zxid::new(5, 16))), Judgement::Follow);
        assert_eq!(judge(5, Some((5, Zxid::new(4, 1))), None), Judgement::Follow);
    }

    #[test]
    fn a_leader_without_committed_transactions_is_refused_however_far_it_has_got() {
        assert_eq!(judge(6, None, Some(Zxid::new(5, 15))), Judgement::Refuse);
        assert_eq!(judge(6, Some((6, Zxid::new(5, 15))), Some(Zxid::new(6, 99))), Judgement::Refuse);
        assert_eq!(judge(9, Some((9, Zxid::ZERO)), Some(Zxid::new(9, 1))), Judgement::Refuse);
    }

    #[test]
    fn the_notification_of_an_earlier_election_proves_nothing() {
        assert_eq!(judge(6, Some((5, Zxid::new(4, 1))), Some(Zxid::new(6, 99))), Judgement::Follow);
    }

    #[test]
    fn a_restored_ensemble_is_followed() {
        assert_eq!(judge(7, Some((7, Zxid::new(5, 3))), Some(Zxid::new(7, 1))), Judgement::Restored);
    }
}
