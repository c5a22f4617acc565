//! Admits the requests that learners forward to their leader.
//!
//! A learner waits for the answers in the order of its requests. So every forwarded write ends in exactly one proposal,
//! and every sync in one answer. A write that cannot be decoded or is refused becomes an error transaction.

use super::inputs::{Requester, Sender};
use super::{Admitter, propose};
use crate::auth::rules::{Rule, rule};
use crate::error::Code;
use crate::jute::Reader;
use crate::peer::Forwarded;
use crate::proto::OpCode;
use crate::replica::admit::Admitted;
use crate::replica::apply::Applier;
use crate::replica::context::Context;
use crate::replica::observe::Event;
use crate::replica::request::Source;
use crate::replica::role::{LearnerLink, Owner};
use crate::txn::{Txn, kind};
use crate::types::Id;
use crate::zab::leader::SyncOrigin;

impl Admitter {
    /// Handles a request of a learner's client. Does nothing if this node no longer leads.
    pub fn forwarded(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        from: LearnerLink,
        request: Forwarded,
        identities: Vec<Id>,
    ) {
        let Some(leader) = cx.role.leader_mut() else { return };
        let session = request.session;
        let xid = request.cxid;
        let op = match OpCode::from_number(request.op) {
            Some(OpCode::Sync) => {
                return leader.queue_sync(SyncOrigin::Learner(from.link), cx.proposer.last());
            }
            Some(OpCode::CreateSession) => return self.forwarded_session(cx, applier, from, &request),
            // A close with the xid 0 is the learner's own decision. A client's close is refused like any other write
            // if that client has since resumed its session elsewhere.
            Some(OpCode::CloseSession)
                if xid == 0 || !leader.is_owned_elsewhere(session, Owner::Learner(from.server)) =>
            {
                return self.close_session(cx, applier, session, xid, Source::Elsewhere, None);
            }
            Some(op @ OpCode::CloseSession) => Some(op),
            op => op.filter(|op| is_client_write(*op)),
        };
        // A session that is unknown here may be a local session of that learner, which has no owner. But the learner may
        // also have forwarded the request before it learned that the session has ended.
        let is_known = cx.shared.sessions.lock().get(session).is_some();
        let moved = is_known && !leader.claim(session, Owner::Learner(from.server));
        let has_ended = !is_known && leader.has_ended(session);
        if is_known && matches!(op, Some(OpCode::Create | OpCode::Create2 | OpCode::Multi)) {
            cx.shared.note(&Event::Identified { id: session, identities: &identities });
        }
        let sender = Sender::Learner { session, xid, identities };
        let admitted = self.admit(cx, sender.requester(moved), |admission| {
            let admitted = match op {
                None => Admitted::Refused(Code::Unimplemented),
                Some(_) if has_ended => Admitted::Refused(Code::SessionExpired),
                Some(OpCode::CloseSession) => Admitted::Refused(Code::SessionMoved),
                Some(op) => admission.admit(op, &request.record),
            };
            admission.logged_anyway(admitted)
        });
        self.finish_forwarded(cx, applier, admitted, sender, moved);
    }

    /// Acts on the result of a step of the admission of a forwarded write.
    pub(super) fn finish_forwarded(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        admitted: Option<Admitted>,
        sender: Sender,
        moved: bool,
    ) {
        match admitted {
            Some(Admitted::Txn(record)) => propose(cx, applier, record, Source::Elsewhere, None),
            Some(Admitted::Open(multi)) => self.keep_multi_open(cx, multi, moved, sender),
            Some(Admitted::Refused(_)) => unreachable!("a forwarded write always becomes a transaction"),
            // The leader is stepping down, which ends the link.
            None => {}
        }
    }

    /// Creates a session for a learner's client. The request consists of the timeout.
    fn forwarded_session(
        &mut self,
        cx: &mut Context<'_>,
        applier: &mut Applier,
        from: LearnerLink,
        request: &Forwarded,
    ) {
        let timeout = Reader::new(&request.record).i32().ok().filter(|timeout| *timeout > 0);
        let requester = Requester::without_identity(request.session, request.cxid);
        let record = self.admit(cx, requester, |admission| match timeout {
            Some(timeout) => admission.admit_own(kind::CREATE_SESSION, Txn::CreateSession { timeout }),
            None => admission.failed(Code::MarshallingError),
        });
        if let Some(timeout) = timeout {
            cx.shared.sessions.lock().track(request.session, timeout.unsigned_abs(), cx.now.mono);
            if let Some(leader) = cx.role.leader_mut() {
                leader.set_owner(request.session, Owner::Learner(from.server));
            }
        }
        if let Some(record) = record {
            propose(cx, applier, record, Source::Elsewhere, None);
        }
    }
}

fn is_client_write(op: OpCode) -> bool {
    op.is_ordered() && op != OpCode::Check && rule(op) != Rule::ServerOnly
}
