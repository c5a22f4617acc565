//! The transitions between phases. No other file replaces a member's phase.

use super::{Member, MemberPhase};
use crate::member::bulletins::state::Bulletins;
use crate::member::electing::{Electing, Readiness};
use crate::member::leading::Leading;
use crate::member::learning::Learning;
use crate::member::reasons::{LinkEnd, TransferError};
use crate::member::role_end::{CarryOver, RoleAssignment, RoleEnd};
use crate::peer_proto::PeerState;
use crate::replica::{DiskOp, Input};
use crate::types::{Now, ServerId, ServerRole, Zxid, mutant};
use crate::zab::{CommitWindow, Vote};
use std::collections::VecDeque;

impl Member {
    /// Starts the next election if the replica has caught up with the end of the log.
    pub(super) fn start_election_if_ready(&mut self, readiness: Readiness, now: Now) {
        let (Readiness::Ready, MemberPhase::Electing(electing)) = (readiness, &mut self.phase) else {
            return;
        };
        if self.cx.transfer.is_stopping() {
            self.withdraw(RoleEnd::Stopping, now);
        } else if let Some(assignment) = electing.take_designated_role(&self.cx) {
            // A reconfiguration has named the next leader, so the election is skipped. Discovery and
            // synchronization still run as usual.
            self.begin_role(assignment, now);
        } else {
            electing.schedule_election(&mut self.cx, now);
        }
    }

    /// Starts the role that an election or a reconfiguration has assigned to this member.
    pub(super) fn begin_role(&mut self, assignment: RoleAssignment, now: Now) {
        let RoleAssignment { state, vote } = assignment;
        let MemberPhase::Electing(electing) = &mut self.phase else { return };
        // The result is outdated if the member has left the election in the meantime.
        if !electing.is_looking() {
            return;
        }
        let cx = &mut self.cx;
        cx.pre_vote.restart(now.mono);
        match state {
            PeerState::Leading => {
                if let Err(why) = cx.second_site.check_may_lead(&cx.promises) {
                    electing.decline(why, cx, now);
                    return self.return_votes_if_outdated(now);
                }
                // Learners use the zxid in the leader's vote to determine where its history ended when it was
                // elected (see `CommittedBound`), so it must be the real last zxid. A vote that came from a
                // reconfiguration, or that another member echoed back, may contain an earlier zxid.
                let vote = Vote { zxid: *cx.promises.last_zxid.get(), ..vote };
                cx.election.settle(state, vote);
                let (window, early_learners) = electing.finish();
                self.phase =
                    MemberPhase::Leading(Box::new(Leading::begin(vote, window, early_learners, cx, now)));
            }
            PeerState::Following | PeerState::Observing => {
                cx.election.settle(state, vote);
                let (window, early_learners) = electing.finish();
                early_learners.hang_up(&LinkEnd::NotLeader { leader: vote.leader }, &mut cx.outbox);
                let learning = Learning::begin(assignment, window, &mut self.masters, cx, now);
                self.phase = MemberPhase::Learning(Box::new(learning));
            }
            PeerState::Looking => unreachable!("a role assignment is never LOOKING"),
        }
        // After a long wait, such a voter asks for the result only once a minute.
        cx.history.voters().awaiting_leader().into_iter().for_each(|voter| cx.election.announce_role(voter));
    }

    /// Called when the role reports, while its outputs are being processed, that it cannot continue.
    pub(super) fn role_gave_up(&mut self, cause: RoleEnd, now: Now) {
        match cause {
            // The leadership transfer started by `stop` is over, successfully or not, so the shutdown can
            // proceed.
            RoleEnd::NoQuorum(_) | RoleEnd::QuorumSilent(_) | RoleEnd::SteppedDown(_) | RoleEnd::Stopping
                if self.cx.transfer.is_stopping() =>
            {
                self.withdraw(cause, now);
            }
            _ => self.end_role(cause, now),
        }
    }

    /// Ends the current role, if there is one. The next election starts once the disk has completed the
    /// role's operations.
    pub(super) fn end_role(&mut self, cause: RoleEnd, now: Now) {
        let holdable_epoch = match &self.phase {
            MemberPhase::Electing(_) => return,
            MemberPhase::Leading(leading) => leading.serving_epoch(),
            MemberPhase::Learning(learning) => {
                self.masters.set_failed(learning.unsynced_master());
                if let Some((_, epoch)) = learning.synchronized_with() {
                    self.masters.set_served(learning.master(), epoch);
                }
                learning.record_stranded_learners(&cause, &mut self.cx, now);
                learning.holdable_epoch()
            }
        };
        // A member that was cut off for all of `syncLimit` has found no quorum for an election, so its clients are
        // better off elsewhere.
        let is_stuck = self.is_cut_off() && cause.is_sync_timeout();
        let delayed_inputs = self.close_role(&cause, now);
        let cx = &mut self.cx;
        cx.pre_vote.restart(now.mono);
        if matches!(cause, RoleEnd::NoQuorum(_) | RoleEnd::QuorumSilent(_)) {
            cx.pre_vote.record_failed_term(now.mono);
        }
        // Stop advertising the old role, so that LOOKING members are not directed to a leader that may no
        // longer exist.
        cx.election.resign();
        // Decide what happens to the client connections: `hold` keeps them open through the election, and
        // `leave_service` closes them. If the replica is still holding them from an earlier role, this role
        // never served, and the original deadlines continue to apply.
        match holdable_epoch {
            _ if !cause.allows_hold() || is_stuck || cx.replica.divergence().is_some() => {
                cx.replica.leave_service(cause.for_clients(), now)
            }
            _ if cx.replica.is_holding() => cx.replica.keep_holding(),
            Some(epoch) => cx.replica.hold(epoch, cx.config.election_hold, now),
            None => cx.replica.leave_service(cause.for_clients(), now),
        }
        cx.history.role_ended();
        // A member with a diverged tree abstains until its tree has been replaced. The evidence is saved for
        // the operator.
        if let Some(divergence) = cx.replica.divergence() {
            cx.outbox.disk(DiskOp::SaveDivergence(Box::new(divergence.clone())));
            // The files have the leader's lineage by now, so only the waiting set preserves this finding across a restart.
            if cx.history.record_divergence(divergence) {
                cx.outbox.disk(DiskOp::KeepFiles);
            }
        }
        self.flush_delayed_inputs(delayed_inputs, now);
        // The disk has a single queue, so `Settle` completes after every operation of the role, and reports
        // the final end of the log. The election waits for that. If the election started earlier, the log
        // could still grow after the member had voted with its last zxid.
        self.cx.outbox.disk(DiskOp::Settle);
        self.cx.report_no_leader(ServerRole::Looking, cause);
        if mutant::on("log-runs-on") {
            self.log_settled(self.cx.promises.last_zxid, now);
        }
    }

    /// Ends the role and stops taking part in the ensemble. After [`RoleEnd::DiskFull`], the member rejoins
    /// when disk space is available again. For any other cause, the withdrawal is permanent.
    pub(super) fn withdraw(&mut self, cause: RoleEnd, now: Now) {
        let had_withdrawn = self.has_withdrawn();
        let delayed_inputs = self.close_role(&cause, now);
        if let MemberPhase::Electing(electing) = &mut self.phase {
            electing.withdraw(cause.clone(), &mut self.cx);
        }
        if !had_withdrawn {
            let why = if self.cx.transfer.is_stopping() { &RoleEnd::Stopping } else { &cause };
            self.cx.replica.leave_service(why.for_clients(), now);
            self.flush_delayed_inputs(delayed_inputs, now);
            self.cx.report_no_leader(ServerRole::Stopped, cause);
        }
    }

    /// Closes the links of the current role, if there is one, and enters [`Electing`]. Returns the client
    /// inputs that a paused leader had delayed.
    fn close_role(&mut self, cause: &RoleEnd, now: Now) -> VecDeque<Input> {
        self.restart_lease_watch(now.mono);
        self.cx.bulletins = Bulletins::default();
        // After a clean shutdown, the record must cover the last commits too.
        if self.cx.config.record_commits
            && let Some(upto) = self.cx.history.committed_mut().take_record()
        {
            self.cx.outbox.disk(DiskOp::Committed(upto));
        }
        let electing =
            |inheritance| MemberPhase::Electing(Box::new(Electing::new(cause.clone(), inheritance)));
        // Ending a role consumes it, so a placeholder takes its place until the carried-over state is known.
        let placeholder = electing(CarryOver::from_window(CommitWindow::new(0, Zxid::ZERO, Vec::new())));
        let (phase, delayed_inputs) = match std::mem::replace(&mut self.phase, placeholder) {
            MemberPhase::Leading(leading) => {
                let (inheritance, delayed_inputs) = leading.end(cause, &mut self.cx);
                (electing(inheritance), delayed_inputs)
            }
            MemberPhase::Learning(learning) => (electing(learning.end(cause, &mut self.cx)), VecDeque::new()),
            unchanged @ MemberPhase::Electing(_) => (unchanged, VecDeque::new()),
        };
        self.phase = phase;
        delayed_inputs
    }

    /// Passes delayed client inputs to a replica that has stopped serving. The replica either keeps them for the
    /// next role, or drops them and updates its counts of outstanding requests.
    fn flush_delayed_inputs(&mut self, inputs: VecDeque<Input>, now: Now) {
        for input in inputs {
            self.cx.replica.handle(input, now);
        }
    }

    /// Starts a leadership transfer, or reports immediately why that is not possible.
    pub(super) fn transfer(&mut self, to: Option<ServerId>, now: Now) {
        if !self.cx.transfer.try_begin(&mut self.cx.outbox) {
            return;
        }
        let begun = match &mut self.phase {
            MemberPhase::Leading(_) if to == Some(self.cx.config.me) => Err(TransferError::AlreadyLeader),
            MemberPhase::Leading(leading) => leading.hand_over(to, now).map_err(TransferError::Refused),
            _ => Err(TransferError::NotLeader),
        };
        if begun.is_err() {
            self.cx.transfer.answer(begun, &mut self.cx.outbox);
        }
    }

    /// Handles a shutdown. A leader first transfers the leadership, so that the ensemble is without a leader
    /// only briefly.
    pub(super) fn stop(&mut self, now: Now) {
        self.cx.transfer.begin_shutdown(&mut self.cx.outbox);
        if !self.is_cut_off()
            && let MemberPhase::Leading(leading) = &mut self.phase
            && leading.hand_over(None, now).is_ok()
        {
            // The member withdraws when the transfer ends (see `role_gave_up`).
            return;
        }
        self.cx.transfer.answer(Ok(()), &mut self.cx.outbox);
        self.withdraw(RoleEnd::Stopping, now);
    }
}
