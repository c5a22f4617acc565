//! What only a leader has: where each session's client is, and what its learners wait for.
//!
//! # Invariants
//!
//! * A session has one owner: the link, or this server itself, where its client was last accepted.

use super::admit::Standing;
use crate::limits::LEADER_ENDED_SESSIONS;
use crate::peer::Revalidation;
use crate::session::{Silence, Tracker};
use crate::types::{Instant, LinkId, ServerId, SessionId, Zxid, mutant};
use std::collections::{HashMap, HashSet, VecDeque};

/// Where a session's client is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Owner {
    /// At this server.
    Here,
    /// At the learner behind this link.
    Link(LinkId),
}

/// What only a leader has.
#[derive(Debug, Default)]
pub(super) struct LeaderSessions {
    pub owners: HashMap<SessionId, Owner>,
    /// Sessions that ended of late: they are no learner's local ones.
    pub ended: HashSet<SessionId>,
    /// The same, oldest first.
    pub ended_in_order: VecDeque<SessionId>,
    /// The epoch that it leads.
    pub epoch: u32,
    /// When each learner told last which of its sessions were heard.
    pub told: HashMap<ServerId, Instant>,
    /// Links with a sync to answer, in order, each with the last transaction that was admitted before it.
    pub syncs: Vec<(LinkId, Zxid)>,
    /// Answers to learners whose clients want their sessions back, in order.
    pub revalidations: Vec<(LinkId, Revalidation)>,
    /// The last zxid of the epoch is handed out.
    pub used_up: bool,
    /// What reconfigurations are checked against.
    pub standing: Option<Standing>,
}

impl LeaderSessions {
    pub fn new(epoch: u32) -> LeaderSessions {
        LeaderSessions { epoch, ..LeaderSessions::default() }
    }

    /// What it knows of silent sessions, for the next time.
    pub fn silence(&self, sessions: Tracker) -> Silence {
        Silence::new(self.epoch, sessions, self.told.values().copied())
    }

    /// What reconfigurations are checked against, once the leader knows it.
    pub fn standing(&mut self) -> Option<&mut Standing> {
        self.standing.as_mut()
    }

    /// Is the session `who`'s? One that nobody has yet becomes so (`SessionTrackerImpl.checkSession`).
    pub fn claims(&mut self, session: SessionId, who: Owner) -> bool {
        *self.owners.entry(session).or_insert(who) == who || mutant::on("moved-session-writes")
    }

    /// The session is `who`'s from now on.
    pub fn owns(&mut self, session: SessionId, who: Owner) {
        self.owners.insert(session, who);
    }

    /// The session is over.
    pub fn disown(&mut self, session: SessionId) {
        self.owners.remove(&session);
        if self.ended.insert(session) {
            self.ended_in_order.push_back(session);
        }
        if self.ended.len() > LEADER_ENDED_SESSIONS
            && let Some(oldest) = self.ended_in_order.pop_front()
        {
            self.ended.remove(&oldest);
        }
    }

    /// A session that only this server knew is over.
    pub fn forget(&mut self, session: SessionId) {
        self.owners.remove(&session);
    }

    /// Did the session end a moment ago?
    pub fn has_ended(&self, session: SessionId) -> bool {
        self.ended.contains(&session) && !mutant::on("ended-session-writes")
    }

    /// A sync of this link is to be answered directly after the commit of `after`.
    pub fn ask_sync(&mut self, link: LinkId, after: Zxid) {
        self.syncs.push((link, after));
    }

    /// No zxid is left.
    pub fn use_up(&mut self) {
        self.used_up = true;
    }

    /// Is no zxid left?
    pub fn is_used_up(&self) -> bool {
        self.used_up
    }
}
