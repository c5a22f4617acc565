//! Answers the `sync` requests of clients. For the synchronization of learners, see `sync.rs`.
//!
//! A read after a `sync` must see every write that was acknowledged before the `sync` was sent. There are two
//! kinds of such writes:
//!
//! * Writes committed by this leader. They are covered by answering the `sync` after the commit of the last
//!   transaction that was admitted before it.
//! * Writes committed by a later leader. They are ruled out by proving that no later leader existed when the
//!   `sync` arrived. A new leader needs a quorum that has left this one, so it is enough that a quorum
//!   responds to a message that was sent after the `sync` arrived. No clock is involved.
//!
//! That message is either a round of pings, which all waiting syncs share, or a later proposal, if its ACKs
//! arrive first. The replies on a link must stay in order, so a `sync` has to be answered before a later
//! proposal is committed. Because the ACKs of that proposal confirm the `sync`, the commit never has to wait
//! for it.

use super::{Leader, LeaderOutput};
use crate::peer_proto::{Packet, PacketKind, PingRound};
use crate::types::{Instant, LinkId, Zxid, invariant, mutant};

/// Where the client that sent a `sync` is connected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SyncOrigin {
    /// The client is connected to the leader itself.
    Leader,
    /// The client is connected to this learner, or to an observer that this learner serves.
    Learner(LinkId),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingSync {
    pub origin: SyncOrigin,
    /// The last transaction that was admitted before the sync.
    after: Zxid,
    /// The round that a quorum has to answer, or `None` if `linearizableSync` is off.
    round: Option<PingRound>,
}

impl Leader {
    /// Queues a sync. It is answered when `after`, the last transaction that was admitted before it, is
    /// committed and a quorum has confirmed this leader.
    ///
    /// The caller must pass syncs in the order of their admission, and must pass each one before it next
    /// calls `poll_output`. If `after` is never proposed, because the leader is stepping down, then neither
    /// that transaction nor the sync is answered.
    pub(crate) fn sync(&mut self, origin: SyncOrigin, after: Zxid, now: Instant) {
        let round = (!mutant::on("sync-unconfirmed")).then(|| self.request_round(now));
        self.queue_sync(PendingSync { origin, after, round });
    }

    /// Like [`Leader::sync`], but without the confirmation by a quorum, as in ZooKeeper. A leader that has
    /// been replaced without noticing still answers such a sync.
    pub fn sync_unconfirmed(&mut self, origin: SyncOrigin, after: Zxid) {
        self.queue_sync(PendingSync { origin, after, round: None });
    }

    fn queue_sync(&mut self, mut sync: PendingSync) {
        let committed = self.window.end();
        invariant!(
            committed <= sync.after,
            "{committed} is already committed, but a sync that was admitted after {} has not been answered",
            sync.after
        );
        if mutant::on("sync-after-later-proposals") {
            sync.after = self.proposed;
        }
        self.syncs.push_back(sync);
        self.answer_syncs();
    }

    /// Answers the confirmed syncs for which every earlier transaction is committed.
    pub(super) fn answer_syncs(&mut self) {
        // A sync that needs no confirmation has the round `None`, which compares lower than any confirmed
        // round.
        while let Some(sync) = self.syncs.front()
            && self.has_committed(sync.after)
            && sync.round <= self.confirmed_round().map(|confirmed| confirmed.round)
        {
            self.answer_oldest_sync();
        }
    }

    /// Answers the syncs that were admitted before `proposal`, whose commit is about to be sent. The proposal
    /// was sent after those syncs arrived, so its quorum of ACKs confirms them.
    pub(super) fn answer_syncs_before(&mut self, proposal: Zxid) {
        if mutant::on("commit-overtakes-unconfirmed-sync") || mutant::on("sync-after-later-commits") {
            return;
        }
        while self.syncs.front().is_some_and(|sync| sync.after < proposal) {
            self.answer_oldest_sync();
        }
    }

    fn answer_oldest_sync(&mut self) {
        match self.syncs.pop_front().map(|sync| sync.origin) {
            Some(SyncOrigin::Leader) => self.out.push_back(LeaderOutput::SyncConfirmed),
            Some(SyncOrigin::Learner(link)) => self.send(link, Packet::bare(PacketKind::Sync, Zxid::ZERO)),
            None => {}
        }
    }
}
