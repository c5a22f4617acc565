//! What a member keeps about its connection to a leader, or to a follower that serves observers.

use crate::types::{Instant, LinkId, ServerId};
use crate::zab::learner::Learner;
use std::collections::VecDeque;

/// One time as a learner.
#[derive(Debug)]
pub(super) struct Learning {
    pub learner: Learner,
    pub leader: ServerId,
    /// Whom it is connected to: the leader, or a follower that serves observers.
    pub master: ServerId,
    pub link: LinkId,
    /// That connection stands.
    pub connected: bool,
    pub observer: bool,
    /// The leader has said something.
    pub heard: bool,
    /// It got as far as to serve.
    pub served: bool,
    pub tries: u32,
    /// When dialling is given up.
    pub dial_until: Instant,
    /// From this time on a failed dial ends the role.
    pub redial_until: Instant,
    /// When to dial again; `None` while dialling or connected.
    pub dial_at: Option<Instant>,
}

impl Learning {
    pub fn poll_timeout(&self) -> Instant {
        match self.dial_at {
            Some(at) => at,
            None if !self.connected => self.dial_until.min(self.learner_timeout()),
            None => self.learner_timeout(),
        }
    }

    fn learner_timeout(&self) -> Instant {
        self.learner.poll_timeout().unwrap_or(Instant(u64::MAX))
    }
}

/// The members that an observer has not tried yet.
#[derive(Debug, Default)]
pub(super) struct Masters {
    pub left: VecDeque<ServerId>,
}
