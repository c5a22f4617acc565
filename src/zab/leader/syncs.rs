//! The answers to `sync`.
//!
//! A read after a sync must see every write that was acknowledged before the sync was sent. This leader's commits are
//! covered by answering after the last transaction that was admitted before the sync. A later leader's are covered by
//! proving that there was none when the sync arrived: a new leader needs a quorum that has left this one, so it is enough
//! that a quorum responds to something that was sent after the sync arrived. No clock is involved.
//!
//! That something is a round of pings, which all waiting syncs share, or a later proposal if its acknowledgements come
//! first. A sync therefore never has to delay a commit in order to keep its place among the answers of its link.

use super::{Leader, LeaderOutput};
use crate::peer::{Packet, PacketKind, Round};
use crate::types::{Instant, LinkId, Zxid, invariant, mutant};

/// Where the client of a sync is connected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SyncOrigin {
    Leader,
    /// At this learner, or at an observer behind it.
    Learner(LinkId),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingSync {
    pub origin: SyncOrigin,
    /// The last transaction that was admitted before it.
    after: Zxid,
    /// The round that a quorum has to answer, unless `linearizableSync` is off.
    round: Option<Round>,
}

impl Leader {
    /// Answers a sync when `after`, the last transaction that was admitted before it, is committed and a quorum has
    /// confirmed this leader.
    ///
    /// The caller passes syncs in the order of their admission, and before it polls for output again. If `after` was
    /// never proposed, because the leadership is ending, the sync is never answered, just like that transaction.
    pub fn sync(&mut self, origin: SyncOrigin, after: Zxid, now: Instant) {
        let round = (!mutant::on("sync-unconfirmed")).then(|| self.request_round(now));
        self.queue_sync(PendingSync { origin, after, round });
    }

    /// Like [`Leader::sync`], but without the confirmation, as in ZooKeeper. A deposed leader answers these too.
    pub fn sync_unconfirmed(&mut self, origin: SyncOrigin, after: Zxid) {
        self.queue_sync(PendingSync { origin, after, round: None });
    }

    fn queue_sync(&mut self, mut sync: PendingSync) {
        let committed = self.window.end();
        invariant!(
            committed <= sync.after,
            "{committed} is committed before a sync that follows {}",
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
        while let Some(sync) = self.syncs.front()
            && self.has_committed(sync.after)
            && sync.round <= self.confirmed_round().map(|confirmed| confirmed.round)
        {
            self.answer_oldest_sync();
        }
    }

    /// A quorum has acknowledged `proposal`, whose commit is sent next. That confirms the syncs that were admitted before.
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
