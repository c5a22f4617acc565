//! What a leader knew of silent sessions when its role ended.
//!
//! A new leader cannot know how long a session has been silent: its client was heard elsewhere, and no
//! member tells the next leader. So every session gets a full time-out from it, as in ZooKeeper. But a leader
//! that leads again, with no other one in between, has heard of everybody itself, and goes on from there:
//! otherwise sessions of clients that are long gone live on with every election.
//!
//! # Invariants
//!
//! * The time in which nobody could be heard counts for nobody: neither between the two roles, nor while a
//!   learner that once spoke for its clients did not.
//! * Only who was silent for so long that its client has given its server up counts as silent at all.
//! * A timeout that was extended for a silent learner ([`super::Reports`]) stays extended.

use super::Tracker;
use crate::types::{Instant, SessionId};
use std::time::Duration;

/// The sessions of a leader whose role is over.
#[derive(Debug)]
pub struct Silence {
    epoch: u32,
    sessions: Tracker,
    /// Until then all were heard that could speak.
    heard_until: Instant,
}

impl Silence {
    /// `told`: when each learner spoke for its clients last.
    pub fn new(epoch: u32, sessions: Tracker, told: impl Iterator<Item = Instant>) -> Silence {
        let heard_until = told.fold(sessions.last_look(), Instant::min);
        Silence { epoch, sessions, heard_until }
    }

    /// Is it still worth something to the leader of this epoch?
    pub fn is_before(&self, epoch: u32) -> bool {
        self.epoch.checked_add(1) == Some(epoch)
    }

    /// Number of sessions that it knows.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// How long the session was silent.
    pub fn of(&self, id: SessionId) -> Duration {
        let Some(session) = self.sessions.get(id) else { return Duration::ZERO };
        let silent = self.heard_until.since(self.sessions.timeout_start(session));
        // ZooKeeper's clients look for another server after two thirds of their time-out.
        let given_up = silent >= Duration::from_millis(session.timeout_ms.into()) * 2 / 3;
        if given_up { silent } else { Duration::ZERO }
    }
}
