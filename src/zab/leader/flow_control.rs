//! Flow control: large transactions wait for a follower that works but falls behind.
//!
//! A majority can take bulk writes faster than the remaining follower. That one's clients would wait ever longer, until
//! the leader drops its link. A later commit slows the writer down, whichever member it is connected to.
//!
//! # Invariants
//!
//! * A commit is only ever delayed, as by a slow acknowledgement, and for [`FLOW_CONTROL_MS`] after its proposal at most.
//! * Small transactions neither count nor are held themselves.
//! * An observer, a follower that joins, and one that has stopped acknowledging hold up nobody.

use super::peers::Peer;
use super::{Leader, Outstanding, Pace};
use crate::limits::FLOW_CONTROL_MS;
use crate::types::{Instant, Zxid};
use crate::zab::types::Proposal;
use std::collections::VecDeque;
use std::time::Duration;

const LONGEST_HOLD: Duration = Duration::from_millis(FLOW_CONTROL_MS);

#[derive(Clone, Debug, Default)]
pub(super) struct FlowControl {
    /// The last large transactions that were committed, with their lengths: [`Pace::lag`] at most.
    recent: VecDeque<(Zxid, usize)>,
    bytes: usize,
    /// The large transaction before those. A follower that has not acknowledged it lags.
    expected: Option<Zxid>,
    /// When the hold of the oldest proposal ends.
    pub held_until: Option<Instant>,
}

impl FlowControl {
    pub fn committed(&mut self, proposal: &Proposal, pace: &Pace) {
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
    /// Until when this proposal waits for a follower, if it has to now.
    #[inline]
    pub(super) fn held_until(&self, entry: &Outstanding) -> Option<Instant> {
        let expected = self.flow.expected.filter(|_| entry.proposal.bytes.len() >= self.pace.large)?;
        let works = |peer: &Peer| peer.unacked.is_some_and(|(_, since)| self.now.since(since) < LONGEST_HOLD);
        let lags =
            self.peers.active().any(|(_, peer)| !peer.observer && peer.acked < expected && works(peer));
        let until = entry.proposed_at + LONGEST_HOLD;
        (lags && self.now < until).then_some(until)
    }
}
