//! The state of a leading replica: which server owns each session, and the responses that learners are waiting
//! for.
//!
//! The *owner* of a session is the server that most recently accepted its client. A write that arrives
//! through any other server was sent before the client moved. Applying it could reorder it after the client's
//! newer writes, so the leader refuses it with `SessionMoved`.

use crate::peer_proto::{Revalidation, Touch};
use crate::replica::admit::ReconfigState;
use crate::session::SessionTracker;
use crate::types::{Instant, LinkId, ServerId, SessionId, Zxid, mutant};
use crate::zab::leader::SyncOrigin;
use std::collections::{HashMap, HashSet, VecDeque};

/// Number of recently ended sessions that a leader remembers when local sessions are enabled. The oldest is
/// forgotten first.
///
/// The leader uses this list to refuse requests that a learner forwarded before it knew that the session had
/// ended. A learner finds out within one round trip, and no server holds enough sessions for this many to end
/// in that time.
const LEADER_ENDED_SESSIONS: usize = 65_536;

/// The server to which a session's client is connected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SessionOwner {
    /// The client is connected to the leader itself.
    Leader,
    /// The client is connected to this learner, or to an observer for which this learner relays. The learner
    /// remains the owner if it reconnects to the leader.
    Learner(ServerId),
}

#[derive(Debug)]
struct Ownership {
    owner: SessionOwner,
    /// No write of the session has been admitted with a later zxid.
    last_write: Zxid,
}

/// The learner from which the leader received a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LearnerLink {
    pub server: ServerId,
    /// The connection on which the response must be sent.
    pub link: LinkId,
}

#[derive(Debug, Default)]
pub(crate) struct LeaderState {
    epoch: u32,
    /// The owner of each session. The map starts empty in each epoch.
    owners: HashMap<SessionId, Ownership>,
    /// Global sessions that have ended recently. The leader needs them to distinguish an ended session from a
    /// learner's local session, since the tracker knows neither.
    ended: HashSet<SessionId>,
    /// The sessions in `ended`, oldest first, so that the oldest can be evicted.
    ended_in_order: VecDeque<SessionId>,
    /// Syncs that need a response, in order, each with the last zxid that was proposed before it.
    syncs: Vec<(SyncOrigin, Zxid)>,
    /// Responses to learners that asked to resume a session, in order, each with the zxid whose commit it
    /// must follow.
    revalidations: Vec<(LinkId, Revalidation, Zxid)>,
    /// Whether a request has needed a zxid after the epoch's counter was used up.
    is_exhausted: bool,
    /// The membership that reconfigurations are validated against. `None` until the replication protocol has
    /// reported it.
    membership: Option<ReconfigState>,
}

impl LeaderState {
    pub(crate) fn new(epoch: u32) -> LeaderState {
        LeaderState { epoch, ..LeaderState::default() }
    }

    pub(crate) fn epoch(&self) -> u32 {
        self.epoch
    }

    pub(crate) fn membership_mut(&mut self) -> Option<&mut ReconfigState> {
        self.membership.as_mut()
    }

    pub(crate) fn set_membership(&mut self, standing: ReconfigState) {
        self.membership = Some(standing);
    }

    /// Records that a write from `server` is admitted directly after the transaction `previous`, and returns
    /// whether `server` owns the session. If the session has no owner yet, as after an election, `server`
    /// becomes the owner (`SessionTrackerImpl.checkSession`).
    pub(crate) fn claim(&mut self, session: SessionId, server: SessionOwner, previous: Zxid) -> bool {
        let ownership = self.ownership(session, server);
        ownership.last_write = Zxid(previous.0 + 1);
        ownership.owner == server || mutant::on("moved-session-writes")
    }

    fn ownership(&mut self, session: SessionId, default: SessionOwner) -> &mut Ownership {
        self.owners.entry(session).or_insert(Ownership { owner: default, last_write: Zxid::ZERO })
    }

    /// Returns an upper bound for the zxids of the session's writes in this epoch.
    pub(crate) fn last_write(&self, session: SessionId) -> Zxid {
        self.owners.get(&session).map_or(Zxid::ZERO, |ownership| ownership.last_write)
    }

    /// Returns whether a server other than `server` owns the session. Unlike [`LeaderState::claim`], this
    /// never assigns an owner.
    pub(crate) fn is_owned_elsewhere(&self, session: SessionId, server: SessionOwner) -> bool {
        self.owners.get(&session).is_some_and(|it| it.owner != server) && !mutant::on("moved-session-closes")
    }

    pub(crate) fn set_owner(&mut self, session: SessionId, server: SessionOwner) {
        self.ownership(session, server).owner = server;
    }

    /// Records that the transaction which closes a global session has been applied.
    pub(crate) fn session_ended(&mut self, session: SessionId) {
        self.owners.remove(&session);
        if self.ended.insert(session) {
            self.ended_in_order.push_back(session);
        }
        // Only requests that a learner forwarded before it saw the close need this set, so old entries can be
        // dropped.
        if self.ended.len() > LEADER_ENDED_SESSIONS
            && let Some(oldest) = self.ended_in_order.pop_front()
        {
            self.ended.remove(&oldest);
        }
    }

    /// Records that one of the leader's own local sessions has ended.
    pub(crate) fn local_session_ended(&mut self, session: SessionId) {
        self.owners.remove(&session);
    }

    /// Returns whether the session is a global session that ended recently.
    pub(crate) fn has_ended(&self, session: SessionId) -> bool {
        self.ended.contains(&session) && !mutant::on("ended-session-writes")
    }

    /// Restarts the timeouts of the sessions that a learner reports as active.
    pub(crate) fn touch(sessions: &mut SessionTracker, touches: &[Touch], now: Instant) {
        if mutant::on("touches-unheard") {
            return;
        }
        for touch in touches {
            // A touch never shortens the timeout. It may describe an earlier connection of a client that has
            // since resumed its session with a longer timeout, and now relies on the longer one.
            let current = sessions.get(touch.session).filter(|_| !mutant::on("stale-touch-shortens"));
            let timeout_ms = requested_timeout(touch).max(current.map_or(0, |session| session.timeout_ms));
            renew(sessions, touch.session, timeout_ms, now);
        }
    }

    /// Handles a learner's request to resume a session (`Leader.revalidateSession`). If the session is alive,
    /// restarts its timeout, makes the learner its owner and returns true.
    pub(crate) fn revalidate(
        &mut self,
        sessions: &mut SessionTracker,
        server: ServerId,
        touch: &Touch,
        now: Instant,
    ) -> bool {
        let valid = renew(sessions, touch.session, requested_timeout(touch), now);
        if valid {
            self.set_owner(touch.session, SessionOwner::Learner(server));
        }
        valid
    }

    /// Queues the response to a revalidation, which must not be sent before the commit of `after`.
    pub(crate) fn queue_revalidation(&mut self, link: LinkId, answer: Revalidation, after: Zxid) {
        // If the epoch has no zxid left, the session move may not have been logged. The client must not be
        // accepted without that record, so no response is sent before the leader steps down.
        if !self.is_exhausted {
            self.revalidations.push((link, answer, after));
        }
    }

    pub(crate) fn take_revalidations(&mut self, into: &mut Vec<(LinkId, Revalidation, Zxid)>) {
        into.append(&mut self.revalidations);
    }

    /// Queues the response to a sync, to be sent after the commit of `after`.
    pub(crate) fn queue_sync(&mut self, origin: SyncOrigin, after: Zxid) {
        // Once the epoch has no zxid left, forwarded writes are dropped. Answering a later sync would let it
        // overtake them.
        if !self.is_exhausted {
            self.syncs.push((origin, after));
        }
    }

    pub(crate) fn take_syncs(&mut self, into: &mut Vec<(SyncOrigin, Zxid)>) {
        into.append(&mut self.syncs);
    }

    pub(crate) fn set_exhausted(&mut self) {
        self.is_exhausted = true;
    }

    /// Returns whether the leader must step down because its epoch has no zxid left.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }
}

/// Restarts the timeout of a global session. Returns false if there is no such session, or if it is closing.
fn renew(sessions: &mut SessionTracker, id: SessionId, timeout_ms: u32, now: Instant) -> bool {
    // A local session of the leader cannot be used through another server.
    sessions.get(id).is_some_and(|session| !session.is_local) && sessions.renew(id, timeout_ms, now).is_some()
}

fn requested_timeout(touch: &Touch) -> u32 {
    touch.timeout.max(0).unsigned_abs()
}
