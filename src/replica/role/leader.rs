//! The state of a node that leads: where the client of each session is, and the answers that learners wait for.
//!
//! A session has one owner, which is the server that accepted its client last. A write that arrives through another
//! server was sent before the client moved. It could be applied after the client's newer writes,
//! so it is refused with `SESSIONMOVED`.

use crate::limits::LEADER_ENDED_SESSIONS;
use crate::peer::{Revalidation, Touch};
use crate::replica::admit::Standing;
use crate::session::{Silence, Tracker};
use crate::types::{Instant, LinkId, ServerId, SessionId, Zxid, mutant};
use crate::zab::leader::SyncOrigin;
use std::collections::{HashMap, HashSet, VecDeque};

/// Where a session's client is connected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// At the leader itself.
    Here,
    /// At this learner, or at an observer that it relays for. The learner remains the owner if it reconnects.
    Learner(ServerId),
}

/// The learner from which a leader has received a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LearnerLink {
    pub server: ServerId,
    /// The connection on which the answer has to be sent.
    pub link: LinkId,
}

#[derive(Debug, Default)]
pub struct LeaderState {
    epoch: u32,
    owners: HashMap<SessionId, Owner>,
    /// Sessions that ended recently. An unknown session may be a learner's local one, but these are not.
    ended: HashSet<SessionId>,
    /// The same sessions, oldest first.
    ended_in_order: VecDeque<SessionId>,
    /// When each learner last reported which of its sessions it has heard from.
    reported: HashMap<ServerId, Instant>,
    /// Syncs to answer, in order, each with the last transaction that was admitted before it.
    syncs: Vec<(SyncOrigin, Zxid)>,
    /// Answers to learners whose clients want to resume their sessions, in order, each with the last transaction that
    /// was admitted before it.
    revalidations: Vec<(LinkId, Revalidation, Zxid)>,
    /// Whether a request needed a zxid and the epoch had none left.
    is_exhausted: bool,
    /// The membership that reconfigurations are checked against, once it is known.
    standing: Option<Standing>,
}

impl LeaderState {
    pub fn new(epoch: u32) -> LeaderState {
        LeaderState { epoch, ..LeaderState::default() }
    }

    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// How long each session has been silent, for the case that this member leads the next epoch too.
    pub fn silence(&self, sessions: Tracker) -> Silence {
        Silence::new(self.epoch, sessions, self.reported.values().copied())
    }

    pub fn standing(&mut self) -> Option<&mut Standing> {
        self.standing.as_mut()
    }

    pub fn set_standing(&mut self, standing: Standing) {
        self.standing = Some(standing);
    }

    /// Whether `server` owns the session. A session without an owner, as after an election, goes to the first server
    /// that claims it (`SessionTrackerImpl.checkSession`).
    pub fn claim(&mut self, session: SessionId, server: Owner) -> bool {
        *self.owners.entry(session).or_insert(server) == server || mutant::on("moved-session-writes")
    }

    pub fn is_owned_elsewhere(&self, session: SessionId, server: Owner) -> bool {
        self.owners.get(&session).is_some_and(|owner| *owner != server) && !mutant::on("moved-session-closes")
    }

    pub fn set_owner(&mut self, session: SessionId, server: Owner) {
        self.owners.insert(session, server);
    }

    /// The close of a session has been applied.
    pub fn session_ended(&mut self, session: SessionId) {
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

    /// One of the leader's own local sessions has ended.
    pub fn local_session_ended(&mut self, session: SessionId) {
        self.owners.remove(&session);
    }

    /// Whether the session ended recently.
    pub fn has_ended(&self, session: SessionId) -> bool {
        self.ended.contains(&session) && !mutant::on("ended-session-writes")
    }

    /// Restarts the timeouts of the sessions that a learner has heard from.
    pub fn touch(&mut self, sessions: &mut Tracker, server: ServerId, touches: &[Touch], now: Instant) {
        if mutant::on("touches-unheard") {
            return;
        }
        self.reported.insert(server, now);
        for touch in touches {
            // A touch never shortens the timeout. It may describe an earlier connection of a client that has since resumed
            // its session with a longer timeout, and now relies on that.
            let current = sessions.get(touch.session).filter(|_| !mutant::on("stale-touch-shortens"));
            let timeout_ms = requested_timeout(touch).max(current.map_or(0, |session| session.timeout_ms));
            renew(sessions, touch.session, timeout_ms, now);
        }
    }

    /// A learner's client wants to resume a session (`Leader.revalidateSession`). Returns true if the session is alive;
    /// the learner then owns it.
    pub fn revalidate(
        &mut self,
        sessions: &mut Tracker,
        server: ServerId,
        touch: &Touch,
        now: Instant,
    ) -> bool {
        let valid = renew(sessions, touch.session, requested_timeout(touch), now);
        if valid {
            self.set_owner(touch.session, Owner::Learner(server));
        }
        valid
    }

    /// Queues the answer to a revalidation, to be sent directly after the commit of `after`.
    pub fn queue_revalidation(&mut self, link: LinkId, answer: Revalidation, after: Zxid) {
        if !self.is_exhausted {
            self.revalidations.push((link, answer, after));
        }
    }

    pub fn take_revalidations(&mut self, into: &mut Vec<(LinkId, Revalidation, Zxid)>) {
        into.append(&mut self.revalidations);
    }

    /// Queues the answer to a sync, which follows the commit of `after`.
    pub fn queue_sync(&mut self, origin: SyncOrigin, after: Zxid) {
        // When the epoch has no zxid left, requests are dropped, and a sync must not overtake them.
        if !self.is_exhausted {
            self.syncs.push((origin, after));
        }
    }

    pub fn take_syncs(&mut self, into: &mut Vec<(SyncOrigin, Zxid)>) {
        into.append(&mut self.syncs);
    }

    pub fn set_exhausted(&mut self) {
        self.is_exhausted = true;
    }

    /// Whether the leader must step down because its epoch has no zxid left.
    pub fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }
}

/// Restarts the timeout of a global session. Returns false if there is no such session, or if it is closing.
fn renew(sessions: &mut Tracker, id: SessionId, timeout_ms: u32, now: Instant) -> bool {
    sessions.get(id).is_some_and(|session| !session.is_local)
        && sessions.retime(id, timeout_ms, now).is_some()
}

fn requested_timeout(touch: &Touch) -> u32 {
    touch.timeout.max(0).unsigned_abs()
}
