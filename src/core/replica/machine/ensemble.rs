//! The interface between a replica and the replication protocol: the calls that deliver protocol messages to the
//! replica, and the calls that collect what the replica wants to send.
//!
//! A call that is meant for a role the replica does not have is ignored, because messages can still arrive after
//! their role has ended.

use super::{Parts, Replica};
use crate::disk::Durable;
use crate::peer_proto::{ForwardedRequest, Revalidation, Touch};
use crate::replica::admit::ReconfigState;
use crate::replica::lease::Contact;
use crate::replica::observe::Event;
use crate::replica::propose::Deferred;
use crate::replica::request::{PendingTxn, TxnSource};
use crate::replica::role::{LeaderState, LearnerLink, RoleState, ToLeader};
use crate::replica::session::connect;
use crate::session::LearnerReport;
use crate::txn::{self, Txn, TxnError};
use crate::types::stages::StageTimes;
use crate::types::{Id, Instant, LinkId, Now, ServerId, Zxid};
use crate::zab::Proposal;
use crate::zab::leader::SyncOrigin;

/// The reason why a learner rejects a proposal from its leader.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadProposal {
    #[error("peer: cannot decode transaction {zxid} from the leader: {cause}")]
    Malformed { zxid: Zxid, cause: TxnError },
    #[error("peer: the leader's proposal {zxid} contains a transaction with a different zxid, {contained}")]
    Mislabeled { zxid: Zxid, contained: Zxid },
    #[error("peer: the leader proposed {zxid} out of order, after {last}")]
    OutOfOrder { zxid: Zxid, last: Zxid },
}

impl Replica {
    /// Marks all transactions up to and including `upto` as committed by a quorum, and starts to apply them.
    pub(crate) fn handle_committed(&mut self, upto: Zxid, now: Now) {
        // A replica that is holding its connections and has no established leader yet only records the commit,
        // because applying a transaction cannot be undone.
        if matches!(self.role, RoleState::Leading(_) | RoleState::Learning(_))
            && !self.postpone_commit(upto, now)
        {
            self.commit(upto, now);
        }
    }

    /// Reports that all transactions up to `upto` are durable on this member. The replica uses this only for
    /// latency metrics; commits come from [`Replica::handle_committed`].
    pub(crate) fn handle_logged(&mut self, upto: &Durable<Zxid>, now: Now) {
        self.applier.note_logged(&self.shared, *upto.get(), now);
    }

    /// Returns the value that was last passed to [`Replica::renew_lease`].
    pub(crate) fn contact(&self) -> Contact {
        self.shared.lease.contact()
    }

    /// Extends the lease that allows this member to send to its clients, and wakes the connections whose
    /// output was waiting for it.
    #[inline]
    pub(crate) fn renew_lease(&mut self, contact: Contact) {
        for conn in self.shared.lease.renew(contact).values() {
            self.wakeups.add(conn);
        }
    }

    /// Pauses applying after the committed transaction `zxid`, so that a snapshot for a learner can start at
    /// exactly that point. Passing `None` lifts the pause.
    pub(crate) fn stop_at(&mut self, zxid: Option<Zxid>) {
        self.applier.stop_at(zxid);
    }
}

/// Methods for the leader.
impl Replica {
    /// Sets the current membership, which reconfiguration requests are validated against.
    pub(crate) fn set_membership(&mut self, standing: ReconfigState) {
        if let Some(leader) = self.role.leader_mut() {
            leader.set_membership(standing);
        }
    }

    /// Handles a request that a learner has forwarded for one of its clients. `auth` holds the client's
    /// identities.
    pub(crate) fn handle_forwarded(
        &mut self,
        from: LearnerLink,
        request: ForwardedRequest,
        auth: Vec<Id>,
        now: Now,
    ) {
        self.parts(now).submit(Deferred::Forwarded { from, request, auth });
    }

    /// Handles a learner's request to resume a session for one of its clients. The response is collected with
    /// [`Replica::take_revalidations`].
    pub(crate) fn revalidate(&mut self, from: LearnerLink, touch: Touch, now: Now) {
        self.parts(now).submit(Deferred::Revalidation { from, touch });
    }

    /// Appends the pending responses to [`Replica::revalidate`] to `into`. The caller must not send a response
    /// before the commit of the zxid that comes with it.
    pub(crate) fn take_revalidations(&mut self, into: &mut Vec<(LinkId, Revalidation, Zxid)>) {
        if let Some(leader) = self.role.leader_mut() {
            leader.take_revalidations(into);
        }
    }

    /// Appends the syncs that have arrived since the last call to `into`, in order. Each comes with the zxid
    /// that must be committed before the sync is answered.
    pub(crate) fn take_syncs(&mut self, into: &mut Vec<(SyncOrigin, Zxid)>) {
        if let Some(leader) = self.role.leader_mut() {
            leader.take_syncs(into);
        }
    }

    /// Releases the oldest waiting sync of the leader's own clients. Call this when a quorum has confirmed,
    /// after the sync arrived, that this replica is still the leader.
    pub(crate) fn handle_sync_confirmed(&mut self, now: Now) {
        if self.role.leader().is_some() {
            let Parts { mut cx, applier, .. } = self.parts(now);
            applier.confirm_sync(&mut cx);
        }
    }

    /// Records a learner's response to a ping. The session tracker uses these reports to delay the expiry of
    /// sessions whose clients may be connected to a learner that has stopped responding.
    pub(crate) fn record_report(&mut self, learner: ServerId, report: LearnerReport) {
        if self.role.leader().is_some() {
            self.shared.sessions.lock().record_report(learner, report);
        }
    }

    /// See [`SessionTracker::set_stranded_until`](crate::session::SessionTracker::set_stranded_until).
    pub(crate) fn set_stranded_until(&mut self, until: Instant) {
        self.shared.sessions.lock().set_stranded_until(until);
    }

    /// Restarts the timeouts of the sessions that a learner reports as active.
    pub(crate) fn handle_touches(&mut self, touches: &[Touch], now: Now) {
        if self.role.leader().is_some() {
            LeaderState::touch(&mut self.shared.sessions.lock(), touches, now.mono);
        }
    }

    /// Samples the acknowledgement latency of `server`, which has just acknowledged the proposals after
    /// `before` up to and including `upto`.
    ///
    /// One in every `leader.ackLoggingFrequency` proposals is measured. A proposal that has already been
    /// applied is skipped, because its timestamp is no longer in the pipeline.
    pub(crate) fn handle_acknowledged(&self, server: ServerId, before: Zxid, upto: Zxid, now: Now) {
        let Some(every) = self.shared.config.ack_every.map(i64::from).filter(|n| *n > 0) else { return };
        // One acknowledgement can cover many proposals. Sample the newest one whose zxid is a multiple of the
        // frequency.
        let sample = Zxid(upto.0.saturating_sub(upto.0.rem_euclid(every)));
        if sample > before
            && let Some(header) = self.applier.pipeline().header(sample)
        {
            self.note(&Event::Acknowledged { server, age_ms: now.wall_ms.saturating_sub(header.time) });
        }
    }

    /// Proposes a transaction that uses up a zxid and has no other effect.
    pub(crate) fn propose_empty(&mut self, now: Now) {
        let Parts { mut cx, write_queue, applier, .. } = self.parts(now);
        write_queue.propose_empty(&mut cx, applier);
    }

    /// Proposes an empty transaction with the tree's digest, so that every member compares its own tree with it.
    pub(crate) fn propose_digest(&mut self, now: Now) {
        let Parts { mut cx, write_queue, applier, .. } = self.parts(now);
        write_queue.propose_digest(&mut cx, applier);
    }
}

/// Methods for followers and observers.
impl Replica {
    /// Queues a proposal from the leader until it is committed. If this returns an error, the learner must
    /// disconnect from that leader.
    pub(crate) fn handle_proposal(&mut self, proposal: &Proposal, now: Now) -> Result<(), BadProposal> {
        self.make_room_for_proposal(proposal.bytes.len(), now);
        let Some(learner) = self.role.learner_mut() else { return Ok(()) };
        let zxid = proposal.zxid;
        // A long multi is not fully decoded here. The applier decodes its parts in steps, so that one large
        // proposal does not stall the core.
        let (record, unread) =
            txn::decode_lazily(&proposal.bytes, self.shared.config.batch_size("multi-applied-at-once"))
                .map_err(|cause| BadProposal::Malformed { zxid, cause })?;
        if record.header.zxid != zxid {
            return Err(BadProposal::Mislabeled { zxid, contained: record.header.zxid });
        }
        if zxid <= self.proposer.last() {
            return Err(BadProposal::OutOfOrder { zxid, last: self.proposer.last() });
        }
        // Match the proposal to a local client's request now rather than at commit time. By commit time, a
        // client may have resumed the session here and sent a different request with the same xid.
        let source =
            if learner.match_proposal(&record.header) { TxnSource::Queued } else { TxnSource::Remote };
        self.proposer.set_last_proposed(zxid);
        let parts = if let Txn::Multi(parts) = &record.txn { size_of_val(&parts[..]) } else { 0 };
        learner.lag.record_proposal(proposal.bytes.len() + size_of::<PendingTxn>() + parts);
        // Nothing is applied while a hold waits for a leader, so proposals accumulate in memory.
        // `postpone_commit` abandons the hold if they grow too large.
        if let Some(hold) = &mut self.hold {
            hold.count_received(proposal.bytes.len() + size_of::<PendingTxn>());
        }
        self.note(&Event::Proposed { age_ms: now.wall_ms.saturating_sub(record.header.time) });
        let stages = StageTimes { received: now.mono, admitted: now.mono, ..Default::default() };
        self.applier.push(PendingTxn { record, unread, source, stages });
        Ok(())
    }

    /// Handles the leader's response to the oldest forwarded sync. The client gets its reply once every
    /// transaction that was committed before this response has been applied.
    pub(crate) fn handle_sync_response(&mut self, now: Now) {
        let Parts { mut cx, applier, .. } = self.parts(now);
        if let Some(learner) = cx.role.learner_mut() {
            // The leader sends the response after the commits that the sync must reflect, and the link
            // preserves order. The current committed zxid therefore covers all of them.
            learner.sync_answered(applier.committed());
            applier.answer_syncs(&mut cx);
        }
    }

    /// Handles the leader's decision on whether a client may resume its session on this server.
    pub(crate) fn handle_revalidation_response(&mut self, answer: Revalidation, now: Now) {
        let Parts { mut cx, applier, .. } = self.parts(now);
        connect::revalidated(&mut cx, applier, answer);
    }

    /// Returns the global sessions that have been active since the last call. The learner sends them in its
    /// response to the leader's ping.
    pub(crate) fn take_touches(&mut self, now: Now) -> Vec<Touch> {
        let Some(learner) = self.role.learner_mut() else { return Vec::new() };
        learner.take_touches(self.sessions.conns(), now.mono)
    }

    /// Appends the pending messages for the leader to `into`, in the order in which they must be sent.
    pub(crate) fn take_to_leader(&mut self, into: &mut Vec<ToLeader>) {
        if let Some(learner) = self.role.learner_mut() {
            learner.take_to_leader(into);
        }
    }
}
