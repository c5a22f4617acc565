//! Flow control: delays the commit of large transactions while a follower is falling behind but is still
//! acknowledging proposals.
//!
//! A majority can absorb bulk writes faster than the remaining follower. The clients of that follower would
//! wait longer and longer, until the leader disconnects it. Delaying the commit slows the writer down,
//! whichever member it is connected to.
//!
//! # Invariants
//!
//! * Flow control only delays a commit, just as a slow ACK would, and never beyond [`FLOW_CONTROL_MS`] after
//!   the proposal.
//! * Small transactions do not count towards a follower's lag. A small transaction is delayed only if it is
//!   queued after a delayed large one.
//! * No commit waits for an observer, for a follower that is synchronizing, or for one that has stopped
//!   acknowledging.

use super::peers::LearnerPeer;
use super::{LagLimits, Leader, Outstanding};
use crate::limits::FLOW_CONTROL_MS;
use crate::types::{Instant, Zxid};
use crate::zab::types::Proposal;
use std::collections::VecDeque;
use std::time::Duration;

const LONGEST_HOLD: Duration = Duration::from_millis(FLOW_CONTROL_MS);

#[derive(Clone, Debug, Default)]
pub(super) struct FlowControl {
    /// The most recently committed large transactions and their sizes. The total is at most
    /// [`LagLimits::lag`].
    recent: VecDeque<(Zxid, usize)>,
    /// The total size of `recent`.
    bytes: usize,
    /// The last large transaction before those in `recent`. A follower that has not acknowledged it is
    /// lagging.
    expected: Option<Zxid>,
    /// When the delay of the oldest outstanding proposal ends.
    pub held_until: Option<Instant>,
}

impl FlowControl {
    /// Records a committed transaction.
    pub(crate) fn committed(&mut self, proposal: &Proposal, pace: &LagLimits) {
        if proposal.bytes.len() < pace.large {
            return;
        }
        self.recent.push_back((proposal.zxid, proposal.bytes.len()));
        self.bytes += proposal.bytes.len();
        while self.bytes > pace.lag
            && let Some((zxid, length)) = self.recent.pop_front()
        {
            self.bytes -= length;
            self.expected = Some(zxid);
        }
    }
}

impl Leader {
    /// If this proposal currently has to wait for a lagging follower, returns the time at which the wait ends
    /// at the latest.
    #[inline]
    pub(super) fn held_until(&self, entry: &Outstanding) -> Option<Instant> {
        let expected = self.flow.expected.filter(|_| entry.proposal.bytes.len() >= self.lag_limits.large)?;
        // A follower counts as working only while its ACKs keep arriving. Waiting for a stuck one would not
        // help it.
        let works =
            |peer: &LearnerPeer| peer.unacked.is_some_and(|(_, since)| self.now.since(since) < LONGEST_HOLD);
        let lags =
            self.peers.active().any(|(_, peer)| !peer.observer && peer.acked < expected && works(peer));
        let until = entry.proposed_at + LONGEST_HOLD;
        (lags && self.now < until).then_some(until)
    }
}
