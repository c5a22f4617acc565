//! What the replication protocol passes to a node, and takes from it. A call for a role that the node does not have is
//! ignored, because messages can still arrive after their role has ended.

use super::{Node, Parts};
use crate::disk::Durable;
use crate::peer::{Forwarded, Revalidation, Touch};
use crate::replica::admit::Standing;
use crate::replica::lease::Contact;
use crate::replica::observe::Event;
use crate::replica::propose::Deferred;
use crate::replica::request::{Pending, Source};
use crate::replica::role::{LearnerLink, RoleState, ToLeader};
use crate::replica::session::connect;
use crate::session::Report;
use crate::txn::{self, TxnError};
use crate::types::stages::StageTimes;
use crate::types::{Id, LinkId, Now, ServerId, Zxid};
use crate::zab::Proposal;
use crate::zab::leader::SyncOrigin;

/// Why a learner cannot take a proposal.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadProposal {
    #[error("peer: the leader's transaction {zxid} cannot be read: {cause}")]
    Malformed { zxid: Zxid, cause: TxnError },
    #[error("peer: the leader's proposal {zxid} contains the transaction {contained}")]
    Mislabelled { zxid: Zxid, contained: Zxid },
    #[error("peer: the leader proposes {zxid} after {last}")]
    OutOfOrder { zxid: Zxid, last: Zxid },
}

impl Node {
    /// A quorum has committed everything up to here.
    pub fn handle_committed(&mut self, upto: Zxid, now: Now) {
        if matches!(self.role, RoleState::Leading(_) | RoleState::Learning(_))
            && !self.postpone_commit(upto, now)
        {
            self.commit(upto, now);
        }
    }

    /// Everything up to here is durable on this member. The node only measures how long that took.
    pub fn handle_logged(&mut self, upto: &Durable<Zxid>, now: Now) {
        self.applier.note_logged(&self.shared, *upto.get(), now);
    }

    /// What the last [`Node::renew_lease`] was given.
    pub fn contact(&self) -> Contact {
        self.shared.lease.contact()
    }

    /// Lets output flow to the clients for as long as `contact` allows.
    #[inline]
    pub fn renew_lease(&mut self, contact: Contact) {
        for conn in self.shared.lease.renew(contact).values() {
            self.wakeups.add(conn);
        }
    }

    /// Applies nothing after this committed transaction until the stop is lifted with `None`.
    pub fn stop_at(&mut self, zxid: Option<Zxid>) {
        self.applier.stop_at(zxid);
    }
}

/// On a leader.
impl Node {
    /// Sets the membership that reconfigurations are checked against.
    pub fn stand(&mut self, standing: Standing) {
        if let Some(leader) = self.role.leader_mut() {
            leader.set_standing(standing);
        }
    }

    /// Takes a request of a learner's client.
    pub fn forwarded(&mut self, from: LearnerLink, request: Forwarded, auth: Vec<Id>, now: Now) {
        self.parts(now).submit(Deferred::Forwarded { from, request, auth });
    }

    /// A learner's client wants to resume its session. [`Node::take_revalidations`] has the answer.
    pub fn revalidate(&mut self, from: LearnerLink, touch: Touch, now: Now) {
        self.parts(now).submit(Deferred::Revalidation { from, touch });
    }

    /// The answers to [`Node::revalidate`] since the last call. Each must be sent directly after the commit of
    /// the transaction that it names.
    pub fn take_revalidations(&mut self, into: &mut Vec<(LinkId, Revalidation, Zxid)>) {
        if let Some(leader) = self.role.leader_mut() {
            leader.take_revalidations(into);
        }
    }

    /// The syncs since the last call, in order, each with the transaction whose commit it must follow.
    pub fn take_syncs(&mut self, into: &mut Vec<(SyncOrigin, Zxid)>) {
        if let Some(leader) = self.role.leader_mut() {
            leader.take_syncs(into);
        }
    }

    /// A quorum has confirmed this leader for the oldest unconfirmed sync of its own clients.
    pub fn sync_confirmed(&mut self, now: Now) {
        if self.role.leader().is_some() {
            let Parts { mut cx, applier, .. } = self.parts(now);
            applier.confirm_sync(&mut cx);
        }
    }

    /// A learner has answered. Sessions whose clients may be connected to it wait for its reports.
    pub fn record_report(&mut self, learner: ServerId, report: Report) {
        if self.role.leader().is_some() {
            self.shared.sessions.lock().record_report(learner, report);
        }
    }

    /// A learner has heard from the clients of these sessions.
    pub fn touched(&mut self, server: ServerId, touches: &[Touch], now: Now) {
        if let Some(leader) = self.role.leader_mut() {
            leader.touch(&mut self.shared.sessions.lock(), server, touches, now.mono);
        }
    }

    /// A member has acknowledged the proposals after `before` up to `upto`. One in `leader.ackLoggingFrequency` is
    /// measured, unless it has been applied already.
    pub fn handle_acknowledged(&self, server: ServerId, before: Zxid, upto: Zxid, now: Now) {
        let Some(every) = self.shared.config.ack_every.map(i64::from).filter(|n| *n > 0) else { return };
        let sample = Zxid(upto.0.saturating_sub(upto.0.rem_euclid(every)));
        if sample > before
            && let Some(header) = self.applier.pipeline().header(sample)
        {
            self.note(&Event::Acknowledged { server, age_ms: now.wall_ms.saturating_sub(header.time) });
        }
    }

    /// Proposes a transaction that only takes a zxid.
    pub(in crate::replica) fn propose_empty(&mut self, now: Now) {
        let Parts { mut cx, admitter, applier, .. } = self.parts(now);
        admitter.propose_empty(&mut cx, applier);
    }
}

/// On a follower or an observer.
impl Node {
    /// Queues a proposal of the leader until it is committed. After an error the learner must leave this leader.
    pub fn proposed(&mut self, proposal: &Proposal, now: Now) -> Result<(), BadProposal> {
        let Some(learner) = self.role.learner_mut() else { return Ok(()) };
        let zxid = proposal.zxid;
        let (record, unread) =
            txn::decode_lazily(&proposal.bytes, self.shared.config.portion("multi-applied-at-once"))
                .map_err(|cause| BadProposal::Malformed { zxid, cause })?;
        if record.header.zxid != zxid {
            return Err(BadProposal::Mislabelled { zxid, contained: record.header.zxid });
        }
        if zxid <= self.proposer.last() {
            return Err(BadProposal::OutOfOrder { zxid, last: self.proposer.last() });
        }
        let source = if learner.match_proposal(&record.header) { Source::Queued } else { Source::Elsewhere };
        self.proposer.follow(zxid);
        if let Some(hold) = &mut self.hold {
            hold.count_received(proposal.bytes.len() + size_of::<Pending>());
        }
        self.note(&Event::Proposed { age_ms: now.wall_ms.saturating_sub(record.header.time) });
        let stages = StageTimes { received: now.mono, admitted: now.mono, ..Default::default() };
        self.applier.push(Pending { record, unread, source, stages });
        Ok(())
    }

    /// The leader has answered the oldest sync. Its client gets the reply when everything that was committed before
    /// this answer is applied.
    pub fn synced(&mut self, now: Now) {
        let Parts { mut cx, applier, .. } = self.parts(now);
        if let Some(learner) = cx.role.learner_mut() {
            learner.sync_answered(applier.committed());
            applier.answer_syncs(&mut cx);
        }
    }

    /// The leader has answered whether a client may resume its session here.
    pub fn revalidated(&mut self, answer: Revalidation, now: Now) {
        let committed = self.applier.committed();
        connect::revalidated(&mut self.parts(now).cx, answer, committed);
    }

    /// The sessions that were heard from since the last call, for the answer to the leader's ping.
    pub fn touches(&mut self, now: Now) -> Vec<Touch> {
        let Some(learner) = self.role.learner_mut() else { return Vec::new() };
        learner.touches(self.sessions.conns(), now.mono)
    }

    /// Appends the messages for the leader since the last call to `into`, in the order in which they must be sent.
    pub fn take_to_leader(&mut self, into: &mut Vec<ToLeader>) {
        if let Some(learner) = self.role.learner_mut() {
            learner.take_to_leader(into);
        }
    }
}
