//! Protects committed transactions from a leader that lacks them.
//!
//! In ZAB, every elected leader has all committed transactions. That guarantee is lost if the leader was
//! elected by members that have lost their disks. Synchronizing with such a leader would make the last member
//! that has the data delete it. Each member therefore tracks the highest zxid that it knows to be committed,
//! called the *bound*. Before a learner accepts DIFF, TRUNC or SNAP, it checks that the leader's history
//! reaches the bound.
//!
//! An Oxkeeper leader sends its [lineage](crate::lineage), which usually answers that question exactly. For
//! any other leader, the check in this module has only two zxids as evidence:
//!
//! * TRUNC and SNAP contain the zxid at which the learner's history will end once it has processed them.
//! * The election notification of a leader contains the last zxid that the leader had when it was elected.
//!   Everything that it has logged since belongs to its own epoch. The leader therefore cannot have any
//!   transaction of an earlier epoch after that zxid.
//!
//! These zxids cannot detect an unrelated history that had already grown past the bound when
//! its leader was elected.
//!
//! If the leader's epoch is lower than the learner's, synchronization never starts, because ZAB makes the
//! learner disconnect when it receives LEADERINFO. [`CommittedBound::check_epoch`] detects that case so that
//! it is also reported to the operator.

use super::warning::LeaderRefusal;
use crate::lineage::Lineage;
use crate::member::timing::COMMIT_RECORD_INTERVAL;
use crate::peer_proto::{HistoryPosition, Notification, PeerState};
use crate::types::{Instant, ServerId, Zxid};
use std::collections::BTreeMap;
use std::time::Duration;

/// What a learner knows about the leader when synchronization starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncOffer {
    pub leader: ServerId,
    pub epoch: u32,
    /// The zxid of a TRUNC or SNAP packet from the leader. This is `None` for DIFF, and for packets from a
    /// relaying follower, which may lag behind the leader.
    pub ends_at: Option<Zxid>,
}

/// The result of checking a leader's history against the committed transactions of this member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LeaderVerdict {
    /// There is no evidence that the leader lacks a committed transaction.
    Follow,
    /// The leader seems to lack committed transactions, but may just not have applied them yet. The learner
    /// disconnects and tries again.
    Retry(LeaderRefusal),
    /// The leader lacks committed transactions. The learner keeps its data and does not follow it.
    Refuse(LeaderRefusal),
}

/// The highest zxid that this member knows to be committed, and the state needed to check leaders against it.
#[derive(Debug, Default)]
pub(crate) struct CommittedBound {
    /// The bound: every transaction in the local log up to this zxid is committed. Later ones may be
    /// committed too.
    upto: Zxid,
    /// The bound of the history that a snapshot is about to replace, until the disk has done so.
    suspended: Option<Zxid>,
    /// The leader and epoch under which this member last served clients.
    source: Option<(ServerId, u32)>,
    /// The bound that was last submitted to the disk.
    recorded: Zxid,
    /// The earliest time at which the bound may be submitted to the disk again.
    next_record: Instant,
    /// For each voter that has announced itself as the leader: its epoch, and its last zxid when it was
    /// elected.
    elected_with: BTreeMap<ServerId, (i64, Zxid)>,
    /// The epoch of a leader that appears to lack transactions but is not refused yet, because the condition
    /// may be temporary, and the time at which the condition was first noticed.
    grace_period: Option<(u32, Instant)>,
}

impl CommittedBound {
    /// Creates the state after recovery. `recorded` is the bound found on disk, and `log` describes the log.
    pub(crate) fn new(recorded: Zxid, log: &Lineage) -> CommittedBound {
        // A standalone server commits every transaction that it logs, even if it did not record a bound
        // (ZooKeeper never does). Only a standalone server writes transactions in epoch 0.
        let is_standalone = log.last().epoch() == 0 || log.has_standalone_tail();
        let upto = if is_standalone { log.last() } else { recorded };
        CommittedBound { upto, ..CommittedBound::default() }
    }

    pub(crate) fn upto(&self) -> Zxid {
        self.upto
    }

    /// Raises the bound to `upto`. `source` is the leader and epoch under which the member is serving.
    pub(crate) fn raise(&mut self, upto: Zxid, source: (ServerId, u32)) {
        self.source = Some(source);
        // A zxid with counter 0 only marks the start of an epoch and is not a transaction. A later leader can
        // have the same history and still report a lower last zxid, so such a zxid must not become the bound.
        if upto.counter() != 0 {
            self.upto = self.upto.max(upto);
        }
    }

    /// Returns the bound if it should be written to disk now. It is written only if it has changed, and at
    /// most once every `COMMIT_RECORD_INTERVAL`.
    pub(crate) fn take_due_record(&mut self, now: Instant) -> Option<Zxid> {
        if now < self.next_record {
            return None;
        }
        self.take_record().inspect(|_| self.next_record = now + COMMIT_RECORD_INTERVAL)
    }

    /// Returns the bound if it has changed since it was last submitted to the disk.
    pub(crate) fn take_record(&mut self) -> Option<Zxid> {
        (std::mem::replace(&mut self.recorded, self.upto) != self.upto).then_some(self.upto)
    }

    /// Called before the transactions after `to` are removed from the log.
    pub(crate) fn log_truncated(&mut self, to: Zxid) {
        // Truncating below the bound is accepted only after a restore or a site promotion. The transactions
        // that are logged next belong to a different history, to which the old bound does not apply.
        if to < self.upto {
            self.upto = Zxid::ZERO;
        }
        // On a truncation, the disk thread discards a bound that it has not written yet, so the bound must be
        // submitted again.
        self.recorded = Zxid::ZERO;
    }

    /// Called before the log is replaced by a snapshot. The snapshot may belong to a different history, so
    /// the bound is reset.
    pub(crate) fn installation_begins(&mut self) {
        self.suspended = Some(std::mem::replace(&mut self.upto, Zxid::ZERO));
        self.recorded = Zxid::ZERO;
    }

    pub(crate) fn snapshot_installed(&mut self) {
        self.suspended = None;
    }

    /// Called when the disk has completed or dropped all operations of a role. If it has dropped an installation, the
    /// old history is still there, and needs the protection of its bound.
    pub(crate) fn disk_settled(&mut self) {
        self.upto = self.suspended.take().unwrap_or(self.upto);
    }

    /// Returns the last zxid that the established leader of `epoch` had when it was elected. A leader announces
    /// its epoch in a notification only once it is established.
    pub(crate) fn elected_with(&self, leader: ServerId, epoch: u32) -> Option<Zxid> {
        let (announced, zxid) = self.elected_with.get(&leader)?;
        (*announced == i64::from(epoch)).then_some(*zxid)
    }

    /// Called when the member has written `currentEpoch`, which means that it has accepted a leader's
    /// history.
    pub(crate) fn epoch_adopted(&mut self) {
        self.grace_period = None;
    }

    /// If `note` is a leader's notification about itself, records the last zxid that the leader had when it
    /// was elected.
    pub(crate) fn record_notification(&mut self, from: ServerId, note: &Notification) {
        if note.state == PeerState::Leading && note.leader == from && note.zxid >= Zxid::ZERO {
            self.elected_with.insert(from, (note.peer_epoch, note.zxid));
        }
    }

    /// Checks the epoch that a leader proposes in LEADERINFO. Returns a refusal if the leader's epoch is
    /// outdated and this member first noticed that at least `patience` ago.
    ///
    /// An epoch is outdated if this member has adopted a later one, or has committed transactions of a later
    /// one. The leader cannot have those transactions, and a quorum has already moved on from its epoch.
    ///
    /// Delayed notifications can briefly lead a member to a deposed leader, but such a leader soon steps down
    /// for lack of a quorum. If it is still leading after `patience`, it must have been elected by members
    /// that lost their data.
    pub(crate) fn check_epoch(
        &mut self,
        leader: ServerId,
        epoch: u32,
        own: HistoryPosition,
        patience: Duration,
        now: Instant,
    ) -> Option<LeaderRefusal> {
        // Either the epoch is not outdated, or this member has no data to protect.
        if epoch >= self.upto.epoch().max(own.epoch) || own.last <= Zxid::ZERO {
            return None;
        }
        // The refusal names the last committed zxid. If no bound was recorded, it names the end of the log,
        // because the history that this member had when it adopted its current epoch counts as committed.
        let committed = if self.upto > Zxid::ZERO { self.upto } else { own.last };
        self.poll_grace_period(epoch, patience, now).then_some(LeaderRefusal { leader, epoch, committed })
    }

    /// Returns whether the grace period of length `patience` for the leader of `epoch` has expired. The first
    /// call for an epoch starts the grace period.
    pub(crate) fn poll_grace_period(&mut self, epoch: u32, patience: Duration, now: Instant) -> bool {
        // A leader with a different epoch gets a grace period of its own.
        self.grace_period.take_if(|(known, _)| *known != epoch);
        let (_, since) = *self.grace_period.get_or_insert((epoch, now));
        now >= since + patience
    }

    /// Decides whether the leader has every transaction up to the bound. `own` is this member's
    /// `currentEpoch` and last zxid, and `refused` is the epoch of a leader that it is refusing. Transactions after
    /// `last_change` concern only sessions, and are no reason to refuse.
    pub(crate) fn check_offer(
        &self,
        offer: SyncOffer,
        own: HistoryPosition,
        last_change: Zxid,
        refused: Option<u32>,
    ) -> LeaderVerdict {
        let refusal = LeaderRefusal { leader: offer.leader, epoch: offer.epoch, committed: self.upto };
        let refuse = LeaderVerdict::Refuse(refusal);
        // A notification with a different epoch is left over from an earlier election of the same server, and
        // is ignored.
        let note = self.elected_with.get(&offer.leader).filter(|(epoch, _)| *epoch == i64::from(offer.epoch));
        // Ignore the zxid that the leader was elected with if this member has followed that leader since the
        // election. The bound may then be above that zxid although the leader lacks nothing: either the bound
        // was raised under this leader, or it is stale. It can be stale if another implementation, such as
        // ZooKeeper, restored a backup and did not remove the file that records the bound.
        let is_source = self.source == Some((offer.leader, offer.epoch));
        let has_followed = is_source || offer.epoch <= self.upto.epoch() || offer.epoch == own.last.epoch();
        let elected_with = note.map(|(_, zxid)| *zxid).filter(|_| !has_followed);
        // `elected_with` and `offer.ends_at` each limit how much of this member's history the leader can
        // have, so the lower one applies. If neither is known, there is no evidence against the leader. That
        // is the case for a DIFF, which removes nothing from the log, and for an offer from a relaying
        // follower.
        let Some(reach) = elected_with.into_iter().chain(offer.ends_at).min() else {
            return LeaderVerdict::Follow;
        };
        if last_change == Zxid::ZERO && !is_source {
            return LeaderVerdict::Follow;
        }
        // A history that was refused once stays refused, even if it later grows past the bound or gets a new
        // leader. This does not apply if the refused leader has the same epoch as the bound. After a restart,
        // this member may refuse a ZooKeeper leader that is only slow to apply its commits, and it must
        // accept that leader once the leader has caught up.
        let is_same_history = |refused| {
            reach.epoch() >= refused || (offer.epoch == refused && reach.epoch() > self.upto.epoch())
        };
        if refused.is_some_and(|refused| refused > self.upto.epoch() && is_same_history(refused)) {
            return refuse;
        }
        // The normal case: the leader can lack only transactions after the bound. This member does not know
        // those to be committed, so ZAB may truncate them.
        if reach >= self.upto {
            return LeaderVerdict::Follow;
        }
        // A ZooKeeper leader sends COMMIT before it applies the transaction, so its TRUNC or SNAP may contain
        // a lower zxid than it has already committed. The learner therefore retries later. It must not simply
        // follow: the same server id and epoch do not prove that it is the same leader, because members with
        // wiped disks start again at epoch 1.
        let may_catch_up = is_source && reach.epoch() == offer.epoch;
        // A leader that is not established may never be, in which case this member's vote is still needed.
        if may_catch_up || note.is_none() {
            return LeaderVerdict::Retry(refusal);
        }
        if reach >= last_change { LeaderVerdict::Follow } else { refuse }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: ServerId = ServerId(2);
    const OWN: HistoryPosition = HistoryPosition { epoch: 5, last: Zxid::new(5, 20) };

    /// Checks a leader of `epoch` from the view of a member whose bound is 0x500000010.
    fn judge(epoch: u32, elected_with: Option<(i64, Zxid)>, ends_at: Option<Zxid>) -> LeaderVerdict {
        let mut committed = CommittedBound::new(Zxid::new(5, 16), &Lineage::ending_at(Zxid::new(5, 20)));
        committed.elected_with.extend(elected_with.map(|note| (LEADER, note)));
        committed.check_offer(SyncOffer { leader: LEADER, epoch, ends_at }, OWN, OWN.last, None)
    }

    fn refused(epoch: u32) -> LeaderVerdict {
        LeaderVerdict::Refuse(LeaderRefusal { leader: LEADER, epoch, committed: Zxid::new(5, 16) })
    }

    #[test]
    fn an_uncommitted_tail_may_be_cut() {
        assert_eq!(judge(6, Some((6, Zxid::new(5, 16))), Some(Zxid::new(5, 16))), LeaderVerdict::Follow);
        assert_eq!(judge(5, Some((5, Zxid::new(4, 1))), None), LeaderVerdict::Follow);
    }

    #[test]
    fn a_leader_without_committed_transactions_is_refused_however_far_it_has_got() {
        assert!(matches!(judge(6, None, Some(Zxid::new(5, 15))), LeaderVerdict::Retry(_)));
        assert_eq!(judge(6, Some((6, Zxid::new(5, 15))), Some(Zxid::new(6, 99))), refused(6));
        assert_eq!(judge(9, Some((9, Zxid::ZERO)), Some(Zxid::new(9, 1))), refused(9));
    }

    #[test]
    fn the_successor_of_a_refused_leader_is_refused_every_time() {
        let mut committed = CommittedBound::new(Zxid::new(5, 16), &Lineage::ending_at(OWN.last));
        committed.elected_with.insert(LEADER, (7, Zxid::new(6, 9)));
        let offer = || SyncOffer { leader: LEADER, epoch: 7, ends_at: Some(Zxid::new(7, 3)) };
        for recorded in [6, 7] {
            assert_eq!(committed.check_offer(offer(), OWN, OWN.last, Some(recorded)), refused(7));
        }
    }

    #[test]
    fn the_notification_of_an_earlier_election_proves_nothing() {
        assert_eq!(judge(6, Some((5, Zxid::new(4, 1))), Some(Zxid::new(6, 99))), LeaderVerdict::Follow);
    }

    #[test]
    fn a_leader_of_an_earlier_epoch_is_refused_only_if_it_keeps_leading() {
        let mut committed = CommittedBound::new(Zxid::new(5, 16), &Lineage::ending_at(Zxid::new(5, 20)));
        let mut is_refused = |epoch, millis| {
            committed
                .check_epoch(LEADER, epoch, OWN, Duration::from_secs(10), Instant::from_millis(millis))
                .is_some()
        };
        assert!(!is_refused(4, 0));
        assert!(!is_refused(1, 20_000), "another leader gets its own time");
        assert!(!is_refused(1, 29_999));
        assert!(is_refused(1, 30_000));
        assert!(!is_refused(5, 60_000));
    }

    #[test]
    fn the_leader_that_committed_the_bound_may_lag_but_may_not_truncate_below_it() {
        let mut committed = CommittedBound::new(Zxid::ZERO, &Lineage::ending_at(OWN.last));
        committed.raise(Zxid::new(5, 16), (LEADER, 5));
        committed.elected_with.insert(LEADER, (5, Zxid::ZERO));
        let judge = |end| {
            committed.check_offer(
                SyncOffer { leader: LEADER, epoch: 5, ends_at: Some(end) },
                OWN,
                OWN.last,
                None,
            )
        };
        assert_eq!(judge(Zxid::new(5, 16)), LeaderVerdict::Follow);
        assert!(matches!(judge(Zxid::new(5, 15)), LeaderVerdict::Retry(_)));
        assert_eq!(judge(Zxid::ZERO), refused(5));
    }

    #[test]
    fn a_bound_from_before_a_restore_does_not_refuse_the_leader_that_wrote_the_log() {
        let mut committed = CommittedBound::new(Zxid::new(4, 23), &Lineage::ending_at(OWN.last));
        committed.elected_with.insert(LEADER, (5, Zxid::new(1, 22)));
        assert_eq!(
            committed.check_offer(SyncOffer { leader: LEADER, epoch: 5, ends_at: None }, OWN, OWN.last, None),
            LeaderVerdict::Follow
        );
    }

    #[test]
    fn an_adopted_epoch_counts_even_without_a_transaction() {
        let own = HistoryPosition { epoch: 2, last: Zxid::new(1, 22) };
        let mut committed = CommittedBound::new(Zxid::ZERO, &Lineage::ending_at(own.last));
        let refusal = committed.check_epoch(LEADER, 1, own, Duration::ZERO, Instant::default());
        assert_eq!(refusal, Some(LeaderRefusal { leader: LEADER, epoch: 1, committed: own.last }));
    }

    #[test]
    fn a_gap_in_the_epochs_does_not_excuse_missing_transactions() {
        assert_eq!(judge(7, Some((7, Zxid::new(5, 3))), Some(Zxid::new(7, 1))), refused(7));
    }
}
