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

use super::warning::Refusal;
use crate::limits::COMMIT_RECORD_MS;
use crate::peer::{Notification, PeerState};
use crate::types::{Instant, ServerId, Zxid};
use std::collections::BTreeMap;
use std::time::Duration;

/// What a learner knows of a leader when the synchronization begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offer {
    pub leader: ServerId,
    pub epoch: u32,
    /// The zxid of a TRUNC or SNAP from the leader itself. A follower that relays may lag, so its zxid proves nothing.
    pub ends_at: Option<Zxid>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Judgement {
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

    pub fn upto(&self) -> Zxid {
        self.upto
    }

    /// Raises the bound while the member serves under `source`, a leader and its epoch.
    pub fn raise(&mut self, upto: Zxid, source: (ServerId, u32)) {
        self.source = Some(source);
        // The first zxid of an epoch is no transaction: a leader with the same history may end before it.
        if upto.counter() != 0 {
            self.upto = self.upto.max(upto);
        }
    }

    /// The bound, if it has changed and it is time to write it to disk again.
    pub fn take_due_record(&mut self, now: Instant) -> Option<Zxid> {
        let (recorded, due) = self.recorded;
        if self.upto == recorded || now < due {
            return None;
        }
        self.recorded = (self.upto, now + Duration::from_millis(COMMIT_RECORD_MS));
        Some(self.upto)
    }

    /// The log is about to be cut back to `kept_upto`, or replaced by a snapshot if that is `None`.
    pub fn history_replaced(&mut self, kept_upto: Option<Zxid>) {
        // Whatever replaces the history may be another branch of it.
        if kept_upto.is_none_or(|kept_upto| kept_upto < self.upto) {
            self.upto = Zxid::ZERO;
        }
        self.recorded.0 = Zxid::ZERO;
    }

    /// Records a refusal. Returns true if it is the first since the member last adopted an epoch.
    pub fn refuse(&mut self, refusal: Refusal) -> bool {
        let is_first = self.refusal.is_none();
        self.refusal.get_or_insert(refusal);
        is_first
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
    pub fn judge(&self, offer: Offer, current: u32) -> Judgement {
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
