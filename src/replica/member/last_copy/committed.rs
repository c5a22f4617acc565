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
//!
//! A leader whose epoch is lower than the learner's never gets that far, because ZAB makes the learner leave at LEADERINFO.
//! [`Committed::judge_epoch`] recognizes that case, so that it is reported like the others.

use super::warning::Refusal;
use crate::limits::COMMIT_RECORD_MS;
use crate::peer::{Notification, PeerState, Position};
use crate::types::{Instant, ServerId, Zxid, mutant};
use std::collections::BTreeMap;
use std::time::Duration;

/// What a learner knows of a leader when the synchronization begins.
#[derive(Clone, Copy, Debug)]
pub struct Offer {
    pub leader: ServerId,
    pub epoch: u32,
    /// The zxid of a TRUNC or SNAP from the leader itself. A follower that relays may lag, so its zxid proves nothing.
    pub ends_at: Option<Zxid>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Judgement {
    /// Nothing shows that the leader lacks a committed transaction.
    Follow,
    /// The leader lacks committed transactions because an operator restored a backup.
    Restored,
    /// The leader lacks committed transactions, but may only be slow to apply them. The learner tries again.
    Retry(Refusal),
    Refuse(Refusal),
}

/// What a member knows to be committed.
#[derive(Debug, Default)]
pub struct Committed {
    /// A lower bound: every transaction in the local log up to here was committed.
    upto: Zxid,
    /// The leader and epoch under which the member last served.
    source: Option<(ServerId, u32)>,
    /// The bound that the disk was last given.
    recorded: Zxid,
    /// The earliest time at which the disk is given the next one.
    next_record: Instant,
    /// For each voter that said it leads: its epoch, and the end of its history when it was elected.
    elected_with: BTreeMap<ServerId, (i64, Zxid)>,
    /// The epoch of a leader that may lack transactions only for a moment, and when the member first met it.
    doubted_leader: Option<(u32, Instant)>,
    /// The first refusal since the member last adopted an epoch.
    refusal: Option<Refusal>,
}

impl Committed {
    /// `recorded` is the bound found on disk, and `last` the end of the log.
    pub fn new(recorded: Zxid, last: Zxid) -> Committed {
        // Only a standalone server writes transactions of epoch 0, and it commits whatever it logs. This also covers one
        // that kept no record, such as ZooKeeper.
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
        if self.upto == self.recorded || now < self.next_record {
            return None;
        }
        self.recorded = self.upto;
        self.next_record = now + Duration::from_millis(COMMIT_RECORD_MS);
        Some(self.upto)
    }

    /// The transactions after `to` are about to be removed from the log.
    pub fn log_truncated(&mut self, to: Zxid) {
        // This happens only after a restore or a promotion. The transactions that follow belong to another history.
        if to < self.upto {
            self.upto = Zxid::ZERO;
        }
        // The disk drops a bound that it has not written yet, so it has to be given one again.
        self.recorded = Zxid::ZERO;
    }

    /// The log is about to be replaced by a snapshot, which may belong to another history.
    pub fn snapshot_installed(&mut self) {
        self.upto = Zxid::ZERO;
        self.recorded = Zxid::ZERO;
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
        self.doubted_leader = None;
    }

    /// Remembers where the history of a leader ended at its election, if `note` is such a leader's own notification.
    pub fn hear(&mut self, from: ServerId, note: &Notification) {
        if note.state == PeerState::Leading && note.leader == from && note.zxid >= Zxid::ZERO {
            self.elected_with.insert(from, (note.peer_epoch, note.zxid));
        }
    }

    /// Judges the epoch that a leader proposes. A leader has no transaction of an epoch after its own, and a quorum has
    /// left it if this member has adopted a later one.
    ///
    /// A deposed leader can be met for a moment, through notifications that were delayed. It soon loses its quorum, so only
    /// one that still leads after `patience` must have been elected by members that lost their data.
    pub fn judge_epoch(
        &mut self,
        leader: ServerId,
        epoch: u32,
        own: Position,
        patience: Duration,
        now: Instant,
    ) -> Option<Refusal> {
        if epoch >= self.upto.epoch().max(own.epoch) || own.last <= Zxid::ZERO {
            return None;
        }
        // Adopting an epoch commits the history that came with it, even if no bound was recorded.
        let committed = if self.upto > Zxid::ZERO { self.upto } else { own.last };
        self.has_doubted(epoch, patience, now).then_some(Refusal { leader, epoch, committed })
    }

    /// Whether the leader of `epoch` has been in doubt for `patience`. The first call starts that time.
    pub fn has_doubted(&mut self, epoch: u32, patience: Duration, now: Instant) -> bool {
        self.doubted_leader.take_if(|(known, _)| *known != epoch);
        let (_, since) = *self.doubted_leader.get_or_insert((epoch, now));
        now >= since + patience
    }

    /// Decides whether the leader has everything up to the bound. `own` is this member's `currentEpoch` and last zxid.
    pub fn judge(&self, offer: Offer, own: Position) -> Judgement {
        if mutant::on("lacking-leader-followed") {
            return Judgement::Follow;
        }
        let refusal = Refusal { leader: offer.leader, epoch: offer.epoch, committed: self.upto };
        let refuse = Judgement::Refuse(refusal);
        // A notification with another epoch belongs to an earlier election.
        let note = self.elected_with.get(&offer.leader).filter(|(epoch, _)| *epoch == i64::from(offer.epoch));
        // The election says nothing about a member that has followed this leader since. Its bound either comes from that
        // leader, or is out of date: another implementation may have restored a backup without removing the record.
        let is_source = self.source == Some((offer.leader, offer.epoch));
        let has_followed = is_source || offer.epoch <= self.upto.epoch() || offer.epoch == own.last.epoch();
        let elected_with = note.map(|(_, zxid)| *zxid).filter(|_| !has_followed);
        // Each of the two facts limits how far the leader's history can contain this member's. With neither there is no
        // evidence, and a DIFF removes nothing.
        let Some(reach) = elected_with.into_iter().chain(offer.ends_at).min() else {
            return Judgement::Follow;
        };
        // A history that was refused does not become acceptable by growing, or by electing another leader. This does not
        // apply to a refusal within the bound's own epoch, which a lagging ZooKeeper leader can cause after a restart of
        // this member, and which has to pass when that leader catches up.
        if self
            .refusal
            .is_some_and(|refused| refused.epoch > self.upto.epoch() && reach.epoch() >= refused.epoch)
        {
            return refuse;
        }
        if reach >= self.upto {
            return Judgement::Follow;
        }
        // A ZooKeeper leader sends COMMIT before it applies the transaction, so its TRUNC or SNAP may name an earlier zxid
        // than it has committed itself. The same id and epoch prove nothing, though: wiped members start at epoch 1 again.
        if is_source && reach.epoch() == offer.epoch {
            return Judgement::Retry(refusal);
        }
        // `oxkeeper restore` writes an epoch above all earlier ones, and the first leader takes the one after that. A
        // leader that began without data was not restored, and neither was one whose history has been refused before.
        let is_restored = own.epoch > 0 && reach > Zxid::ZERO && offer.epoch.saturating_sub(own.epoch) >= 2;
        if is_restored && self.refusal.is_none() { Judgement::Restored } else { refuse }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: ServerId = ServerId(2);
    const OWN: Position = Position { epoch: 5, last: Zxid::new(5, 20) };

    /// A member that has committed 0x500000010 judges a leader of `epoch`.
    fn judge(epoch: u32, elected_with: Option<(i64, Zxid)>, ends_at: Option<Zxid>) -> Judgement {
        let mut committed = Committed::new(Zxid::new(5, 16), Zxid::new(5, 20));
        committed.elected_with.extend(elected_with.map(|note| (LEADER, note)));
        committed.judge(Offer { leader: LEADER, epoch, ends_at }, OWN)
    }

    fn refused(epoch: u32) -> Judgement {
        Judgement::Refuse(Refusal { leader: LEADER, epoch, committed: Zxid::new(5, 16) })
    }

    #[test]
    fn an_uncommitted_tail_may_be_cut() {
        assert_eq!(judge(6, Some((6, Zxid::new(5, 16))), Some(Zxid::new(5, 16))), Judgement::Follow);
        assert_eq!(judge(5, Some((5, Zxid::new(4, 1))), None), Judgement::Follow);
    }

    #[test]
    fn a_leader_without_committed_transactions_is_refused_however_far_it_has_got() {
        assert_eq!(judge(6, None, Some(Zxid::new(5, 15))), refused(6));
        assert_eq!(judge(6, Some((6, Zxid::new(5, 15))), Some(Zxid::new(6, 99))), refused(6));
        assert_eq!(judge(9, Some((9, Zxid::ZERO)), Some(Zxid::new(9, 1))), refused(9));
    }

    #[test]
    fn the_notification_of_an_earlier_election_proves_nothing() {
        assert_eq!(judge(6, Some((5, Zxid::new(4, 1))), Some(Zxid::new(6, 99))), Judgement::Follow);
    }

    #[test]
    fn a_leader_of_an_earlier_epoch_is_refused_only_if_it_keeps_leading() {
        let mut committed = Committed::new(Zxid::new(5, 16), Zxid::new(5, 20));
        let mut is_refused = |epoch, millis| {
            committed
                .judge_epoch(LEADER, epoch, OWN, Duration::from_secs(10), Instant::from_millis(millis))
                .is_some()
        };
        assert!(!is_refused(4, 0));
        assert!(!is_refused(1, 20_000), "another leader gets its own time");
        assert!(!is_refused(1, 29_999));
        assert!(is_refused(1, 30_000));
        assert!(!is_refused(5, 60_000));
    }

    #[test]
    fn the_leader_that_gave_the_bound_may_lag_but_never_truncates_it() {
        let mut committed = Committed::new(Zxid::ZERO, OWN.last);
        committed.raise(Zxid::new(5, 16), (LEADER, 5));
        let judge = |end| committed.judge(Offer { leader: LEADER, epoch: 5, ends_at: Some(end) }, OWN);
        assert_eq!(judge(Zxid::new(5, 16)), Judgement::Follow);
        assert!(matches!(judge(Zxid::new(5, 15)), Judgement::Retry(_)));
        assert_eq!(judge(Zxid::ZERO), refused(5));
    }

    #[test]
    fn a_bound_from_before_a_restore_does_not_refuse_the_leader_that_wrote_the_log() {
        let mut committed = Committed::new(Zxid::new(4, 23), OWN.last);
        committed.elected_with.insert(LEADER, (5, Zxid::new(1, 22)));
        assert_eq!(
            committed.judge(Offer { leader: LEADER, epoch: 5, ends_at: None }, OWN),
            Judgement::Follow
        );
    }

    #[test]
    fn an_adopted_epoch_counts_even_without_a_transaction() {
        let own = Position { epoch: 2, last: Zxid::new(1, 22) };
        let mut committed = Committed::new(Zxid::ZERO, own.last);
        let refusal = committed.judge_epoch(LEADER, 1, own, Duration::ZERO, Instant::default());
        assert_eq!(refusal, Some(Refusal { leader: LEADER, epoch: 1, committed: own.last }));
    }

    #[test]
    fn a_restored_ensemble_is_followed() {
        assert_eq!(judge(7, Some((7, Zxid::new(5, 3))), Some(Zxid::new(7, 1))), Judgement::Restored);
    }
}
