//! Remembers the ZooKeeper learners that may still be serving clients under a leader that has been replaced.
//!
//! Oxkeeper voters replace a silent leader after `peerSilenceMs`. A ZooKeeper learner stays with that leader for
//! all of `syncLimit`, and keeps answering its clients because it has no lease. The new
//! leader hears nothing of these clients, and must not give their locks to others. It therefore starts the
//! timeouts of the sessions that it has not heard from only when no such *stranded* learner is left. That is when
//! an ensemble of ZooKeeper servers would have held its election.
//!
//! Any follower may become the next leader, so each leader lists its ZooKeeper learners in its pings. A member
//! that was already down is not on that list, and delays nothing.

use crate::types::{Instant, ServerId, mutant};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct StrandedLearners {
    /// For how long a ZooKeeper learner can serve clients after the last packet from its leader.
    longest_stay: Duration,
    /// The time by which each learner has left the old leader.
    deadlines: BTreeMap<ServerId, Instant>,
    /// The latest time at which a learner that has rejoined may still have been stranded.
    last_return: Instant,
}

impl StrandedLearners {
    pub(crate) fn new(longest_stay: Duration) -> StrandedLearners {
        StrandedLearners { longest_stay, deadlines: BTreeMap::new(), last_return: Instant::default() }
    }

    /// Records the ZooKeeper learners of a leader that has been silent since `last_packet`.
    pub(crate) fn record(&mut self, learners: Vec<ServerId>, last_packet: Instant) {
        if mutant::on("stranded-learner-unawaited") {
            return;
        }
        self.deadlines.retain(|_, deadline| *deadline > last_packet);
        self.deadlines.extend(learners.into_iter().map(|learner| (learner, last_packet + self.longest_stay)));
    }

    /// Records that `learner` is connected to the current leader. Returns whether it was stranded.
    pub(crate) fn rejoined(&mut self, learner: ServerId, now: Instant) -> bool {
        let Some(deadline) = self.deadlines.remove(&learner) else { return false };
        self.last_return = self.last_return.max(deadline.min(now));
        true
    }

    /// Returns a learner that may still be stranded.
    pub(crate) fn first(&self, now: Instant) -> Option<ServerId> {
        self.deadlines.iter().find(|(_, deadline)| now < **deadline).map(|(learner, _)| *learner)
    }

    /// Returns the time until which a client may be connected to a stranded learner.
    pub(crate) fn serving_until(&self) -> Instant {
        self.deadlines.values().copied().fold(self.last_return, Instant::max)
    }
}
