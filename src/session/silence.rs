//! Remembers how long each session had been silent when a leader's term ended.
//!
//! A new leader normally cannot know how long a session has been silent, because the previous leader does not
//! pass that on. It therefore gives every session a full timeout, as ZooKeeper does. However, if the same
//! member leads two consecutive epochs, it has received all session reports itself and can continue counting.
//! Otherwise, frequent elections would keep the sessions of long-gone clients alive.
//!
//! # Invariants
//!
//! * Time during which a client's activity could not have reached the leader does not count as silence. This
//!   includes the time between the two terms, and the time after any learner stopped reporting.
//! * Silence is carried over only if it is so long that the client would already have given up on its server.
//! * A timeout that was extended because a learner stopped reporting ([`super::LearnerReports`]) stays
//!   extended.

use super::SessionTracker;
use crate::types::{Instant, SessionId};
use std::time::Duration;

/// The session state of a leader at the end of its term.
#[derive(Debug)]
pub(crate) struct SessionSilence {
    epoch: u32,
    sessions: SessionTracker,
    /// Up to this time, the activity of every client would have reached the leader.
    heard_until: Instant,
}

impl SessionSilence {
    /// Captures the state at the end of `epoch`. `reports` yields the time of each learner's last session
    /// report.
    pub(crate) fn new(
        epoch: u32,
        sessions: SessionTracker,
        reports: impl Iterator<Item = Instant>,
    ) -> SessionSilence {
        let heard_until = reports.fold(sessions.last_check(), Instant::min);
        SessionSilence { epoch, sessions, heard_until }
    }

    /// Returns whether `epoch` directly follows the epoch of this state. If there was another epoch in
    /// between, another leader may have seen activity, and this state must not be used.
    pub(crate) fn directly_precedes(&self, epoch: u32) -> bool {
        self.epoch.checked_add(1) == Some(epoch)
    }

    /// Returns the number of sessions.
    pub(crate) fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// Returns how much of the session's timeout has already elapsed, or zero if the session gets a full
    /// timeout.
    pub(crate) fn silent_for(&self, id: SessionId) -> Duration {
        let Some(session) = self.sessions.get(id) else { return Duration::ZERO };
        let silent = self.heard_until.since(self.sessions.timeout_start(session, self.heard_until));
        // A ZooKeeper client gives up on its server after two thirds of the session timeout. A client that
        // has been silent for less than that may still be connected.
        let given_up = silent >= Duration::from_millis(session.timeout_ms.into()) * 2 / 3;
        if given_up { silent } else { Duration::ZERO }
    }
}
