//! Types that are shared by the election, the leader and the learner.

use crate::disk::Durable;
use crate::types::{ServerId, Zxid, mutant};
use bytes::Bytes;

/// A vote in a leader election: the candidate, and how recent its history is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Vote {
    /// The candidate.
    pub leader: ServerId,
    /// The last zxid that the candidate has on disk.
    pub zxid: Zxid,
    /// The candidate's `currentEpoch`.
    pub peer_epoch: i64,
    /// The election round in which the vote was cast.
    pub election_epoch: i64,
}

/// The protocol state that this member has on disk. Its votes and acknowledgements are based only on this
/// state.
///
/// Each field is a [`Durable`], which is created by the disk layer, so a member cannot report state that it
/// has not written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DurableState {
    /// The last zxid in the log, or zero if the log is empty.
    pub last_zxid: Durable<Zxid>,
    /// `currentEpoch`: the epoch of the last leader whose history this member has adopted (`f.a` in the
    /// paper).
    pub current_epoch: Durable<u32>,
    /// `acceptedEpoch`: the highest epoch that this member has accepted (`f.p` in the paper). The member
    /// never again follows a leader with a lower epoch.
    pub accepted_epoch: Durable<u32>,
}

impl DurableState {
    /// Whether this member has transactions from an ensemble but has never adopted an epoch.
    ///
    /// A member whose disk was wiped is in this state after it has installed a leader's snapshot and before
    /// it has processed NEWLEADER. It has the whole committed history, but with a `currentEpoch` of 0 it
    /// would lose an election against members that have less. It therefore neither votes nor counts towards a
    /// quorum until it has adopted an epoch.
    ///
    /// This rule cannot leave an ensemble without a leader, because a quorum adopts each epoch before the
    /// first transaction of that epoch is proposed. It does not apply to the data of a standalone server,
    /// whose transactions are in epoch 0.
    pub fn is_unadopted(&self) -> bool {
        let last = *self.last_zxid.get();
        *self.current_epoch.get() == 0 && last.0 > 0 && last.epoch() > 0 && !mutant::on("unadopted-trusted")
    }
}

/// A transaction in the encoding of the log (`Record::to_bytes`). It is encoded once, and the log and all
/// links share the bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal {
    /// The position of the transaction in the history.
    pub zxid: Zxid,
    /// The encoded header, body and digest.
    pub bytes: Bytes,
}

/// The result of searching the transaction log on disk for a learner's last zxid.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogView {
    /// The last transaction in the log at or before the learner's zxid. The log is sent starting after this
    /// transaction.
    ///
    /// If `floor` differs from the learner's zxid, the learner has to truncate its log to this point. `floor`
    /// is `None` if the log begins after the learner's zxid, so that the two histories cannot be compared.
    pub floor: Option<Zxid>,
    /// The first transaction after `floor`, or `None` at the end of the log.
    pub next: Option<Zxid>,
    /// Whether the rest of the log is small enough, relative to the newest snapshot (`snapshotSizeFactor`),
    /// to be sent instead of a snapshot.
    pub affordable: bool,
    /// Whether that part of the log is worth sending, even if a snapshot is smaller, to a learner that would have
    /// to close its client connections to install one.
    pub is_short: bool,
}

impl LogView {
    /// Returns the view in which `affordable` also accounts for the learner's held client connections.
    pub(super) fn for_learner(&self, holds_clients: bool) -> LogView {
        LogView { affordable: self.affordable || (self.is_short && holds_clients), ..*self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::Synced;

    #[test]
    fn data_from_a_leader_is_unadopted_until_an_epoch_is_written() {
        let unadopted = |last, current| {
            let durable = Synced::by_disk();
            let epoch = Durable::new(current, &durable);
            DurableState {
                last_zxid: Durable::new(last, &durable),
                current_epoch: epoch,
                accepted_epoch: epoch,
            }
            .is_unadopted()
        };
        assert!(unadopted(Zxid::new(2, 5), 0));
        assert!(!unadopted(Zxid::new(2, 5), 1), "the log merely ends in a later epoch than the adopted one");
        assert!(!unadopted(Zxid(5), 0), "the data of a standalone server");
        assert!(!unadopted(Zxid::ZERO, 0) && !unadopted(Zxid(-1), 0));
    }
}
