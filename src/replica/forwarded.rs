//! What a leader does for its learners: their clients' requests, sessions and syncs.
//!
//! # Invariants
//!
//! * A forwarded request always ends in one proposal, a sync in one answer: learners wait for them
//!   in order. What cannot be decoded or is refused becomes an error transaction of its own zxid.
//! * A session has one owner: the link, or this server itself, where its client was last accepted.
//!   Writes that come another way are refused with SESSIONMOVED.
//! * Only the leader ends sessions for silence, by its own monotonic clock. What a learner forwarded for
//!   a session before it heard of its end is refused, although unknown sessions may be local ones.

use super::admission_queue::{Deferred, PendingMulti};
use super::admit::{Admitted, Standing};
use super::leader_sessions::Owner;
use super::node::Node;
use super::pipeline::Source;
use super::role_state::RoleState;
use crate::auth::Identities;
use crate::auth::rules::{Rule, rule};
use crate::error::Code;
use crate::jute::Reader;
use crate::peer::{Forwarded, Revalidation, Touch};
use crate::proto::OpCode;
use crate::txn::{Txn, kind};
use crate::types::{Id, LinkId, Now, ServerId, SessionId, Zxid, mutant};

impl Node {
    /// Reconfigurations are checked against this from now on.
    pub fn stand(&mut self, standing: Standing) {
        if let RoleState::Leading(leading) = &mut self.role {
            leading.standing = Some(standing);
        }
    }

    /// A learner's client asks. Ignored when this node does not lead (any more).
    pub fn forwarded(&mut self, link: LinkId, request: Forwarded, auth: Vec<Id>, now: Now) {
        if self.may_admit_at_once() {
            self.admit_forwarded(link, request, auth, now);
        } else {
            self.defer(Deferred::Forwarded { link, request, auth }, now);
        }
    }

    pub(super) fn admit_forwarded(&mut self, link: LinkId, request: Forwarded, auth: Vec<Id>, now: Now) {
        let RoleState::Leading(leading) = &mut self.role else { return };
        let Forwarded { session, cxid, op, record } = request;
        let op = OpCode::from_number(op);
        match op {
            Some(OpCode::Sync) => self.admit_sync(link, now),
            Some(OpCode::CreateSession) => self.open_forwarded(link, session, cxid, &record, now),
            Some(OpCode::CloseSession) => self.close_session(session, cxid, Source::Elsewhere, None, now),
            _ => {
                // A session that is unknown here may be a local one of that learner: nobody's.
                let known = self.shared.sessions.lock().get(session).is_some();
                let moved = known && !leading.claims(session, Owner::Link(link));
                let ended = !known && leading.has_ended(session);
                let identities: Identities = auth.into();
                let made = self.with_admission_as(session, cxid, moved, &identities, now, |admission| {
                    let admitted = match op.filter(|op| may_be_forwarded(*op)) {
                        None => Admitted::Refused(Code::Unimplemented),
                        Some(_) if ended => Admitted::Refused(Code::SessionExpired),
                        Some(op) => admission.admit(op, &record),
                    };
                    admission.logged_anyway(admitted)
                });
                match made {
                    Some(Admitted::Txn(record)) => self.propose(record, Source::Elsewhere, None, now),
                    Some(Admitted::Open(multi)) => {
                        self.keep_multi_open(PendingMulti {
                            multi,
                            session,
                            xid: cxid,
                            moved,
                            identities,
                            request: None,
                        });
                    }
                    Some(Admitted::Refused(_)) | None => {}
                }
            }
        }
    }

    /// A learner's client wants a session; its transaction has the time-out alone.
    fn open_forwarded(&mut self, link: LinkId, session: SessionId, cxid: i32, record: &[u8], now: Now) {
        let timeout = Reader::new(record).i32().ok().filter(|timeout| *timeout > 0);
        let made = self.with_admission(session, cxid, now, |admission| match timeout {
            Some(timeout) => admission.admit_own(kind::CREATE_SESSION, Txn::CreateSession { timeout }),
            None => admission.failed(Code::MarshallingError),
        });
        if let Some(timeout) = timeout {
            self.shared.sessions.lock().track(session, timeout.unsigned_abs(), now.mono);
            if let RoleState::Leading(leading) = &mut self.role {
                leading.owns(session, Owner::Link(link));
            }
        }
        if let Some(made) = made {
            self.propose(made, Source::Elsewhere, None, now);
        }
    }

    /// Fixes the place of a learner's sync among the transactions.
    fn admit_sync(&mut self, link: LinkId, now: Now) {
        if self.confirms_syncs() {
            // The sync follows the commit of this transaction, which proves that a quorum still follows this leader.
            self.propose_empty(now);
        }
        let after = self.last_proposed();
        // When the epoch has no zxid left, requests are dropped, and a sync must not overtake them.
        if let RoleState::Leading(leading) = &mut self.role
            && !leading.is_used_up()
        {
            leading.ask_sync(link, after);
        }
    }

    /// The syncs of learners since the last call, in order, each with the transaction whose commit it must follow.
    pub fn take_syncs(&mut self, into: &mut Vec<(LinkId, Zxid)>) {
        if let RoleState::Leading(leading) = &mut self.role {
            into.append(&mut leading.syncs);
        }
    }

    /// A learner has heard of these sessions.
    pub fn touched(&mut self, server: ServerId, touches: &[Touch], now: Now) {
        let RoleState::Leading(leading) = &mut self.role else { return };
        if mutant::on("touches-unheard") {
            return;
        }
        leading.told.insert(server, now.mono);
        let mut sessions = self.shared.sessions.lock();
        for touch in touches {
            if sessions.get(touch.session).is_some_and(|s| !s.is_local) {
                sessions.retime(touch.session, touch.timeout.max(0).unsigned_abs(), now.mono);
            }
        }
    }

    /// A learner's client comes back to its session: does it live? Then it is that learner's, and
    /// a connection that held it here ends (`Leader.revalidateSession`). [`Node::take_revalidations`] has the answer.
    pub fn revalidate(&mut self, link: LinkId, touch: Touch, now: Now) {
        if self.may_admit_at_once() {
            self.revalidate_in_turn(link, touch, now);
        } else {
            self.defer(Deferred::Revalidation { link, touch }, now);
        }
    }

    /// The answers since the last call. They are to be sent behind everything that is proposed now.
    pub fn take_revalidations(&mut self, into: &mut Vec<(LinkId, Revalidation)>) {
        if let RoleState::Leading(leading) = &mut self.role {
            into.append(&mut leading.revalidations);
        }
    }

    pub(super) fn revalidate_in_turn(&mut self, link: LinkId, touch: Touch, now: Now) {
        let RoleState::Leading(leading) = &mut self.role else { return };
        let session = touch.session;
        let lives = {
            let mut sessions = self.shared.sessions.lock();
            sessions.get(session).is_some_and(|s| !s.is_local)
                && sessions.retime(session, touch.timeout.max(0).unsigned_abs(), now.mono).is_some()
        };
        leading.revalidations.push((link, Revalidation { session, valid: lives }));
        if lives {
            leading.owns(session, Owner::Link(link));
            if let Some(conn) = self.sessions.conns.remove(&session) {
                self.drop_conn(&conn, "its session went on at another server");
            }
        }
    }

    /// Is a sync answered only after a quorum has confirmed that this server leads?
    pub(super) fn confirms_syncs(&self) -> bool {
        let asked = self.shared.config.linearizable_sync && !mutant::on("sync-unconfirmed");
        asked && matches!(self.role, RoleState::Leading(_))
    }
}

/// Is this a client's write?
fn may_be_forwarded(op: OpCode) -> bool {
    op.is_ordered() && op != OpCode::Check && rule(op) != Rule::ServerOnly
}
