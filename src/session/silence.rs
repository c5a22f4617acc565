//! Remembers how long each session had been silent when a leader's term ended.
//!
//! A new leader does not know how long a session has been silent, and gives every session a full timeout, as
//! ZooKeeper does. But Oxkeeper also holds elections after outages that ZooKeeper sits out, and a series of them
//! would keep the sessions of dead clients alive. The leader of the next epoch therefore continues its predecessor's
//! count: at once if it is the same member, and otherwise when that member joins it as a follower.
//!
//! # Invariants
//!
//! * Time during which a client's activity could not have reached the leader does not count as silence. This
//!   includes the time between the two terms, and the time after any learner stopped reporting.
//! * Silence is carried over only if the client has no connection on which it could still rely: either it has been
//!   silent for so long that it has given up on its server, or the leader did not hear of it in its whole term.
//! * A timeout that was extended because a learner stopped reporting ([`super::LearnerReports`]) stays
//!   extended.

use super::SessionTracker;
use crate::types::{Instant, SessionId, mutant};
use std::time::Duration;

/// The session state of a leader at the end of its term.
#[derive(Debug)]
pub(crate) struct SessionSilence {
    epoch: u32,
    sessions: SessionTracker,
    /// Up to this time, the activity of every client would have reached the leader.
    heard_until: Instant,
    /// The last time at which the leader is known to have had a quorum.
    confirmed: Instant,
}

impl SessionSilence {
    /// Captures the state at the end of `epoch`. `reports` yields the time of each learner's last session
    /// report.
    pub(crate) fn new(
        epoch: u32,
        sessions: SessionTracker,
        reports: impl Iterator<Item = Instant>,
        confirmed: Instant,
    ) -> SessionSilence {
        // A leader that was frozen reads old reports, and checks its sessions, after its successor has taken over.
        let heard_until = reports.fold(sessions.last_check().min(confirmed), Instant::min);
        SessionSilence { epoch, sessions, heard_until, confirmed }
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

    /// Returns the global sessions that do not get a full timeout, sorted by id, each with its silence.
    pub(crate) fn silent_sessions(&self) -> Vec<(SessionId, Duration)> {
        let global =
            self.sessions.ids().filter(|id| self.sessions.get(*id).is_some_and(|session| !session.is_local));
        let mut silent: Vec<_> =
            global.map(|id| (id, self.silent_for(id))).filter(|(_, silence)| !silence.is_zero()).collect();
        silent.sort_unstable();
        silent
    }

    /// Returns how much of the session's timeout has already elapsed, or zero if the session gets a full
    /// timeout.
    pub(crate) fn silent_for(&self, id: SessionId) -> Duration {
        let Some(session) = self.sessions.get(id) else { return Duration::ZERO };
        let silent_until = |end: Instant| end.since(self.sessions.timeout_start(id, session, end));
        // Such a client has to resume its session, which the leader would have seen without any learner's report.
        if self.sessions.is_unheard(id) && !mutant::on("short-terms-keep-sessions") {
            return silent_until(self.confirmed);
        }
        let silent = silent_until(self.heard_until);
        // A ZooKeeper client gives up on its server after two thirds of the session timeout. A client that
        // has been silent for less than that may still be connected.
        let given_up = silent >= Duration::from_millis(session.timeout_ms.into()) * 2 / 3;
        if given_up { silent } else { Duration::ZERO }
    }
}
