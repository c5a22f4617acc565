//! Queues the sessions that learners report as active ("touches") until the leader's replica has renewed them.
//!
//! One report can list tens of thousands of sessions, so reports are processed in bounded steps.

use crate::limits::TOUCHES_PER_STEP;
use crate::peer_proto::Touch;
use crate::replica::Replica;
use crate::types::Now;
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct TouchBacklog {
    reports: VecDeque<Vec<Touch>>,
}

impl TouchBacklog {
    pub(crate) fn push(&mut self, touches: Vec<Touch>) {
        self.reports.push_back(touches);
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.reports.is_empty()
    }

    /// Renews up to [`TOUCHES_PER_STEP`] sessions from the oldest report.
    pub(crate) fn step(&mut self, replica: &mut Replica, now: Now) {
        let Some(touches) = self.reports.front_mut() else { return };
        // The order within a report does not matter, and taking entries from the end avoids moving the
        // others.
        let remaining = touches.len().saturating_sub(TOUCHES_PER_STEP);
        replica.handle_touches(&touches[remaining..], now);
        touches.truncate(remaining);
        if touches.is_empty() {
            self.reports.pop_front();
        }
    }
}
