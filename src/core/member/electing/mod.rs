//! The phase between two roles. The member waits for the disk writes of its previous role, and then runs an
//! election.
//!
//! ```text
//! role ends -> Settling -> (Replaying) -> (Reloading) -> (Pausing) -> (Accepting) -> Looking -> new role
//!                 ^
//!                 +-- disk space is available -- DiskFull          Stopped
//! ```
//!
//! The stages in parentheses are skipped when they have nothing to do. Any stage can lead to `DiskFull` or
//! `Stopped`.
//!
//! This module decides when an election starts and with which vote the member enters it. [`super::last_copy`]
//! decides whether the member may vote at all, and [`crate::zab::election`] exchanges and counts the votes.
//!
//! # Invariants
//!
//! * An election starts only after the disk has completed every operation of the previous role, and the replica
//!   has caught up with the end of the log. ZAB elects the member with the most recent history. A vote must
//!   therefore contain the real last zxid of the log, and the winner must serve exactly that history.

mod early_learners;

pub(super) use early_learners::EarlyLearners;

use super::context::MemberContext;
use super::io::{MemberInput, MemberOutput, RoleChange};
use super::last_copy::HistoryState;
use super::reasons::{LinkEnd, RoleChangeReason};
use super::role_end::{CarryOver, RoleAssignment, RoleEnd};
use super::second_site::{MustNotLead, position};
use super::timing::HEARTBEAT;
use crate::disk::Durable;
use crate::peer_proto::Stance;
use crate::replica::{DiskOp, TreeSource};
use crate::types::{Instant, Now, ServerId, ServerRole, Zxid, mutant};
use crate::zab::pre_vote::Verdict;
use crate::zab::{CommitWindow, ElectionClaim, Proposal};
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
enum ElectingStage {
    /// Waiting for the disk to complete the operations of the previous role.
    Settling,
    /// Applying logged transactions to the tree in bounded steps, up to `end`, the last zxid of the log.
    Replaying { end: Durable<Zxid> },
    /// Waiting for the disk to rebuild the tree from the snapshot and the log.
    Reloading(ReloadCause),
    /// Delaying the next election.
    Pausing { until: Instant },
    /// Waiting for the disk to write the first epoch of a new generation (after a site promotion) as
    /// `acceptedEpoch`.
    Accepting,
    /// Running an election. If there is still no leader at `read_only_at`, the member enters read-only mode.
    Looking { read_only_at: Option<Instant> },
    /// Withdrawn from the ensemble until there is disk space for the log again.
    DiskFull,
    /// Withdrawn permanently, because the server is shutting down or its storage has failed.
    Stopped,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReloadCause {
    /// The tree in memory is not the one that the log describes, or may not be.
    Mismatch,
    /// The replica has released its tree to make room for one that never came. Loading it again says nothing about
    /// whether the log can be trusted.
    Released,
}

/// Whether the replica has just caught up with the end of the log, so that the caller should start the election.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub(super) enum Readiness {
    Ready,
    NotReady,
}

/// A member without a role.
#[derive(Debug)]
pub(super) struct Electing {
    stage: ElectingStage,
    /// Why the previous role ended. This determines how long the next election is delayed.
    cause: RoleEnd,
    carry_over: CarryOver,
    early_learners: EarlyLearners,
    /// The claim with which the member entered its latest round.
    claim: Option<ElectionClaim>,
}

impl Electing {
    pub(crate) fn new(cause: RoleEnd, inheritance: CarryOver) -> Electing {
        Electing {
            stage: ElectingStage::Settling,
            cause,
            carry_over: inheritance,
            early_learners: EarlyLearners::default(),
            claim: None,
        }
    }

    pub(crate) fn role(&self) -> ServerRole {
        if self.has_withdrawn() { ServerRole::Stopped } else { ServerRole::Looking }
    }

    pub(crate) fn is_looking(&self) -> bool {
        matches!(self.stage, ElectingStage::Looking { .. })
    }

    /// Returns whether the disk or the replica is still finishing the work of the previous role.
    pub(crate) fn is_settling(&self) -> bool {
        matches!(
            self.stage,
            ElectingStage::Settling | ElectingStage::Replaying { .. } | ElectingStage::Reloading(_)
        )
    }

    pub(crate) fn has_withdrawn(&self) -> bool {
        matches!(self.stage, ElectingStage::DiskFull | ElectingStage::Stopped)
    }

    pub(crate) fn stance(&self, cx: &MemberContext, now: Now) -> Stance {
        let is_voter = cx.membership.quorums().is_voter(cx.config.me);
        let may_vote = matches!(allowed_claim(cx), ElectionClaim::Own | ElectionClaim::For(_));
        if self.has_withdrawn() || !is_voter || !may_vote {
            return Stance::Unavailable;
        }
        let stands = self.is_looking()
            && self.claim == Some(ElectionClaim::Own)
            && cx.pre_vote.offers_to_lead(now.mono)
            && cx.membership.active().weight(cx.config.me) > 0;
        Stance::Electing { candidacy: stands.then(|| position(&cx.promises)) }
    }

    /// See [`PreVote::may_join_alone`](crate::zab::pre_vote::PreVote::may_join_alone).
    pub(crate) fn may_join_alone(&self, leader: ServerId, cx: &MemberContext, now: Now) -> bool {
        let view = cx.viewpoint(Stance::Electing { candidacy: None }, now.mono);
        self.is_looking()
            && is_ordinary_voter(cx)
            && cx.pre_vote.may_join_alone(leader, cx.history.voters().connected_non_native(), &view)
    }

    /// Returns what the next role starts with: the most recent transactions, and the learners that have
    /// already connected.
    pub(crate) fn finish(&mut self) -> (CommitWindow, EarlyLearners) {
        (self.carry_over.window.clone(), std::mem::take(&mut self.early_learners))
    }

    pub(crate) fn handle_link(&mut self, input: MemberInput, cx: &mut MemberContext) {
        if let Some((link, reason)) = self.early_learners.handle(input) {
            cx.outbox.hang_up(link, reason);
        }
    }

    /// Returns when [`Electing::timeout`] must be called next.
    pub(crate) fn poll_timeout(&self, cx: &MemberContext) -> Option<Instant> {
        match self.stage {
            // A deadline in the past requests the next replay step immediately.
            ElectingStage::Replaying { .. } => Some(Instant::default()),
            ElectingStage::Pausing { until } => Some(until),
            ElectingStage::Looking { read_only_at } => {
                let replica = Some(cx.replica.poll_timeout());
                [cx.election.poll_timeout(), cx.history.poll_timeout(), read_only_at, replica]
                    .into_iter()
                    .flatten()
                    .min()
            }
            // These stages end with an input, not with a timeout.
            ElectingStage::Settling
            | ElectingStage::Reloading(_)
            | ElectingStage::Accepting
            | ElectingStage::DiskFull
            | ElectingStage::Stopped => None,
        }
    }

    pub(crate) fn timeout(&mut self, cx: &mut MemberContext, now: Now) -> Readiness {
        match self.stage {
            ElectingStage::Replaying { end } => return self.log_settled(end, cx, now),
            ElectingStage::Pausing { until } if now.mono >= until => self.begin_election(cx, now),
            ElectingStage::Looking { read_only_at } => self.looking_timeout(read_only_at, cx, now),
            _ => {}
        }
        Readiness::NotReady
    }
}

/// Catching up with the end of the log.
impl Electing {
    /// Brings the replica and the window of recent transactions to `last`, the end of the log.
    ///
    /// This is called once the disk has completed or dropped every operation of the previous role, and again
    /// for each further replay step.
    pub(crate) fn log_settled(&mut self, last: Durable<Zxid>, cx: &mut MemberContext, now: Now) -> Readiness {
        // A member that has withdrawn in the meantime must not start an election.
        if !matches!(self.stage, ElectingStage::Settling | ElectingStage::Replaying { .. }) {
            return Readiness::NotReady;
        }
        // No write is in flight any more, so this is the zxid that the member will vote with.
        cx.promises.last_zxid = last;
        let end = *last.get();
        cx.history.truncate(end);
        let CarryOver { window, uncommitted, .. } = &mut self.carry_over;
        if mutant::on("memory-kept") {
            *window = CommitWindow::new(cx.config.window, window.end(), Vec::new());
            uncommitted.clear();
            return Readiness::Ready;
        }
        if !reconcile_node(&last, cx, now) {
            self.stage = ElectingStage::Replaying { end: last };
            return Readiness::NotReady;
        }
        // Replaying may have revealed a digest mismatch. The member must not vote with a tree that it knows
        // to be wrong.
        if cx.replica.divergence().is_some() {
            cx.history.mark_suspect();
        }
        // Every logged proposal is part of this member's history, whether or not it was committed: in ZAB, a
        // new leader commits its whole log. Proposals that never reached the log were not acknowledged by
        // this member, so they can be dropped.
        for proposal in uncommitted.drain(..).filter(|proposal| proposal.zxid <= end) {
            window.push(proposal);
        }
        if cx.replica.shared().is_tree_released() {
            self.reload(ReloadCause::Released, cx, now);
            return Readiness::NotReady;
        }
        if cx.replica.history_end() == end && window.end() == end {
            return Readiness::Ready;
        }
        // The state in memory does not match the log. For example, the other members can commit a transaction
        // for which the local disk had no space. The tree is then ahead of the log, and since applying cannot
        // be undone, it has to be rebuilt from disk.
        self.reload(ReloadCause::Mismatch, cx, now);
        Readiness::NotReady
    }

    fn reload(&mut self, cause: ReloadCause, cx: &mut MemberContext, now: Now) {
        cx.replica.make_room_for_tree(now);
        cx.replica.start_looking_unless_holding(now);
        // Truncating at the end of the log removes nothing, but makes the disk rebuild the tree from its
        // files.
        self.stage = ElectingStage::Reloading(cause);
        cx.outbox.disk(DiskOp::Truncate(*cx.promises.last_zxid.get()));
    }

    /// Called after the replica has received a rebuilt tree from the disk. `recent` holds the last transactions
    /// of the log.
    pub(crate) fn reloaded(
        &mut self,
        recent: Vec<Proposal>,
        source: TreeSource,
        cx: &mut MemberContext,
    ) -> Readiness {
        self.carry_over.window = CommitWindow::new(cx.config.window, *cx.promises.last_zxid.get(), recent);
        self.carry_over.uncommitted.clear();
        // In any other stage, the reload was requested by the previous role. The election must then still
        // wait for `log_settled`.
        let ElectingStage::Reloading(cause) = self.stage else { return Readiness::NotReady };
        if cause == ReloadCause::Mismatch {
            cx.history.reloaded(source, &cx.promises);
        }
        Readiness::Ready
    }

    /// Called if the disk could not rebuild the tree. The member starts the election anyway, so that it can
    /// find a leader and get a snapshot from it.
    pub(crate) fn reload_failed(&self, cx: &mut MemberContext) -> Readiness {
        if !matches!(self.stage, ElectingStage::Reloading(_)) {
            return Readiness::NotReady;
        }
        if cx.replica.shared().is_tree_released() {
            cx.history.mark_unloadable();
        }
        Readiness::Ready
    }
}

/// Running the election.
impl Electing {
    /// Returns the role that a reconfiguration assigned to this member, if any. The assignment is valid only
    /// once, directly after the previous role.
    pub(crate) fn take_designated_role(&mut self, cx: &MemberContext) -> Option<RoleAssignment> {
        // A member whose history may be incomplete must not skip the election, because abstaining in the
        // election is what prevents it from becoming the leader.
        let assignment = self.carry_over.designated.take().filter(|_| !cx.history.state().needs_repair())?;
        // `begin_role` accepts an assignment only in the `Looking` stage.
        self.stage = ElectingStage::Looking { read_only_at: None };
        Some(assignment)
    }

    /// Delays the first election of a member of the standby site, until heartbeats have shown which member of
    /// that site relays the leader's transactions.
    pub(crate) fn await_heartbeats(&mut self, now: Now) {
        self.stage = ElectingStage::Pausing { until: now.mono + 2 * HEARTBEAT };
    }

    /// Starts an election, either immediately or after a delay that depends on why the previous role ended.
    pub(crate) fn schedule_election(&mut self, cx: &mut MemberContext, now: Now) {
        // All observers lose their leader at the same time. A random delay spreads out their notifications to
        // the voters.
        let spread = if cx.membership.is_observer() {
            cx.random.pause(cx.config.observer_delay)
        } else {
            Duration::ZERO
        };
        let pause = match self.cause {
            RoleEnd::Started => Duration::ZERO,
            // The election will most likely find the same leader again, and this member will refuse it again.
            // The delay keeps that from becoming a busy loop.
            RoleEnd::Refused(_) => cx.config.tick,
            RoleEnd::LeaderPassedOver(_) => cx.config.finalize_wait,
            RoleEnd::QuorumSilent(Verdict::Superseded(_)) => Duration::ZERO,
            // This member was elected but had no quorum of followers. Its election port may be reachable
            // while its quorum port is not, and it may have the longest log. The delay gives the other members
            // time to elect a leader among themselves, even if they do not take part in the pre-vote.
            RoleEnd::NoQuorum(_) | RoleEnd::QuorumSilent(_) => cx.timing.failed_term_pause,
            // Two members with that fault would otherwise take turns, each winning while the other one waits.
            RoleEnd::JoinFailed { .. } if !cx.pre_vote.offers_to_lead(now.mono) => {
                cx.timing.failed_term_pause
            }
            _ => spread,
        };
        if pause.is_zero() {
            self.begin_election(cx, now);
        } else {
            self.stage = ElectingStage::Pausing { until: now.mono + pause };
        }
    }

    /// Starts an election now. If a new generation is not on disk yet, it is written first.
    pub(crate) fn begin_election(&mut self, cx: &mut MemberContext, now: Now) {
        // A new generation must be on disk before the member votes in it. Once its first epoch is stored as
        // `acceptedEpoch`, the member rejects every leader of an earlier generation, even after a restart.
        // `epoch_accepted` calls this function again when the write has completed.
        if let Some(generation) = cx.second_site.unwritten_generation(&cx.promises, cx.history.state()) {
            self.stage = ElectingStage::Accepting;
            cx.outbox.disk(DiskOp::SetAcceptedEpoch(generation.first_epoch()));
            return;
        }
        self.stage = ElectingStage::Looking {
            read_only_at: cx.config.replica.read_only_mode.then(|| now.mono + cx.timing.read_only_delay),
        };
        // The history state and the survey determine the initial vote, so both are updated before the round
        // starts.
        cx.history.election_begins(&cx.promises, now.mono + cx.timing.init_timeout);
        update_survey(cx, now);
        cx.review_voters(now.mono);
        self.begin_round(cx, now);
    }

    /// Starts a new round with the initial vote that this member is currently allowed to cast.
    fn begin_round(&mut self, cx: &mut MemberContext, now: Now) {
        cx.election.set_quorums(cx.membership.quorums());
        let claim = *self.claim.insert(chosen_claim(cx, now));
        // A member that votes for itself uses its durable `currentEpoch` and last zxid. Votes are compared by
        // epoch, then by zxid, then by server id, so the winner has the most recent history in its quorum.
        cx.election.start_round_with(claim, cx.promises, now.mono);
    }

    /// Called when the disk has written `acceptedEpoch`.
    pub(crate) fn epoch_accepted(&mut self, cx: &mut MemberContext, now: Now) {
        if matches!(self.stage, ElectingStage::Accepting) {
            self.begin_election(cx, now);
        }
    }

    /// Starts a new round of the election, if one is running.
    pub(crate) fn restart_round(&mut self, cx: &mut MemberContext, now: Now) {
        if self.is_looking() {
            self.begin_round(cx, now);
        }
    }

    /// Re-evaluates the data of the other voters, and starts a new round if that changes this member's
    /// initial vote.
    pub(crate) fn reconsider_vote(&mut self, cx: &mut MemberContext, now: Now) {
        if !self.is_looking() {
            return;
        }
        cx.review_voters(now.mono);
        update_survey(cx, now);
        // Within a round, a vote can only be replaced by a better one. Starting or ceasing to abstain
        // therefore requires a new round.
        if self.claim != Some(chosen_claim(cx, now)) {
            self.begin_round(cx, now);
        }
    }

    /// Restarts the election because the set of voters has changed, which invalidates the votes received so
    /// far. In the stages other than `Looking` and `Pausing` there is nothing to restart, because the next
    /// election will use the new voters anyway.
    pub(crate) fn restart_election(&mut self, why: RoleEnd, cx: &mut MemberContext, now: Now) {
        if matches!(self.stage, ElectingStage::Looking { .. } | ElectingStage::Pausing { .. }) {
            abandon_election(why, cx, now);
            self.begin_election(cx, now);
        }
    }

    /// Called if this member has won the election but must not lead. It runs another election after one
    /// heartbeat interval, when it may know more about the other members.
    pub(crate) fn decline(&mut self, why: MustNotLead, cx: &mut MemberContext, now: Now) {
        abandon_election(why, cx, now);
        self.stage = ElectingStage::Pausing { until: now.mono + HEARTBEAT };
    }

    fn looking_timeout(&mut self, read_only_at: Option<Instant>, cx: &mut MemberContext, now: Now) {
        cx.election.timeout(now.mono);
        // The survey's wait for unresponsive voters (`emptyMemberWait`) may have just ended.
        self.reconsider_vote(cx, now);
        if cx.history.state().is_wait_over(now.mono) {
            // The member has abstained for `initLimit` ticks, and no leader has appeared that could repair
            // it. It now rebuilds its tree from its own log and votes with that log, because otherwise the
            // ensemble might never elect a leader.
            cx.replica.start_looking(now);
            self.reload(ReloadCause::Mismatch, cx, now);
        } else if read_only_at.is_none_or(|at| now.mono < at) {
            cx.replica.handle_timeout(now);
        } else if may_serve_reads(cx) {
            // The election continues while the member is in read-only mode.
            self.stage = ElectingStage::Looking { read_only_at: None };
            cx.replica.start_read_only(now);
            let epoch = *cx.promises.current_epoch.get();
            let why = RoleChangeReason::ReadOnly;
            cx.report(RoleChange { role: ServerRole::Looking, leader: None, epoch, serving: true, why });
        } else {
            // Read-only mode is due but not safe yet. Check again after a tick.
            self.stage = ElectingStage::Looking { read_only_at: Some(now.mono + cx.config.tick) };
        }
    }
}

/// Withdrawing from the ensemble and rejoining it.
impl Electing {
    /// Stops taking part in the ensemble. After [`RoleEnd::DiskFull`], the member rejoins when disk space is
    /// available again. For any other cause, the withdrawal is permanent.
    pub(crate) fn withdraw(&mut self, cause: RoleEnd, cx: &mut MemberContext) {
        // A full disk must not turn a permanent withdrawal into a temporary one.
        let may_return = cause == RoleEnd::DiskFull && !matches!(self.stage, ElectingStage::Stopped);
        let had_withdrawn = self.has_withdrawn();
        self.stage = if may_return { ElectingStage::DiskFull } else { ElectingStage::Stopped };
        if had_withdrawn {
            return;
        }
        cx.election.resign();
        std::mem::take(&mut self.early_learners).hang_up(&LinkEnd::RoleEnded(cause.clone()), &mut cx.outbox);
        if may_return {
            // `Settle` makes the disk drop the appends that are waiting for disk space. The role that
            // requested them has ended.
            cx.outbox.disk(DiskOp::Settle);
        }
        self.cause = cause;
    }

    /// Called when there is disk space for the log. A member that withdrew because of a full disk rejoins the
    /// ensemble.
    pub(crate) fn space_available(&mut self, cx: &mut MemberContext) {
        if matches!(self.stage, ElectingStage::DiskFull) {
            // Appends may have been dropped, so the member asks the disk where the log ends before it votes.
            self.stage = ElectingStage::Settling;
            cx.outbox.disk(DiskOp::Settle);
        }
    }
}

/// Performs one step of bringing the replica to the end of the log. Returns true when the replica has caught up.
///
/// If this member wins the election, its whole log becomes committed. If it loses, the new leader makes it
/// truncate the transactions that the leader does not have. A replica without clients applies the whole log now,
/// as it would after a restart. A replica that keeps its clients connected applies only what is known to be
/// committed, so that no client sees a transaction that is later truncated.
fn reconcile_node(last: &Durable<Zxid>, cx: &mut MemberContext, now: Now) -> bool {
    // Clients must not stay connected to a tree that has diverged, so their connections are closed.
    if cx.replica.is_holding() && cx.replica.divergence().is_some() {
        cx.replica.start_looking(now);
    }
    if cx.replica.is_holding() {
        // If this step reveals a divergence, another step is needed to close the connections as above.
        cx.replica.settle_hold(last, now) && cx.replica.divergence().is_none()
    } else {
        cx.replica.fast_forward(last)
    }
}

/// Returns the allowed claim, unless the member may vote for itself but another would make a better leader.
fn chosen_claim(cx: &mut MemberContext, now: Now) -> ElectionClaim {
    if !is_ordinary_voter(cx) {
        return allowed_claim(cx);
    }
    // Standing again starts a new round, which would split a quorum that already agrees.
    if !cx.election.has_agreement() {
        cx.pre_vote.expire_concession(now.mono);
    }
    let view = cx.viewpoint(Stance::Electing { candidacy: None }, now.mono);
    cx.pre_vote.claim(position(&cx.promises), cx.history.voters().connected_non_native(), &view)
}

/// Returns whether no rule about damaged data, conflicts or sites restricts this member's vote.
fn is_ordinary_voter(cx: &MemberContext) -> bool {
    matches!(cx.history.state(), HistoryState::Trusted)
        && allowed_claim(cx) == ElectionClaim::Own
        && cx.membership.active().is_voter(cx.config.me)
}

fn allowed_claim(cx: &MemberContext) -> ElectionClaim {
    // As long as the generation is unconfirmed, the other site might have been promoted. No member of this
    // site is allowed to be elected during that time.
    let is_confirmed = !cx.second_site.is_unconfirmed();
    let situation = cx.situation();
    match (situation.decide(), cx.history.state()) {
        (Ok(claim), _) if is_confirmed => claim,
        // An abstention still shows whether the member has data, which empty members need for their surveys.
        (_, HistoryState::Empty(_) | HistoryState::Missing) => ElectionClaim::Empty,
        (_, HistoryState::Unadopted(_)) if is_confirmed && situation.check_conflicts().is_ok() => {
            ElectionClaim::Empty
        }
        _ => ElectionClaim::Withheld,
    }
}

/// Withdraws this member's vote and leaves read-only mode.
fn abandon_election(why: impl Into<RoleChangeReason>, cx: &mut MemberContext, now: Now) {
    cx.election.resign();
    cx.replica.start_looking_unless_holding(now);
    cx.report_no_leader(ServerRole::Looking, why);
}

fn update_survey(cx: &mut MemberContext, now: Now) {
    if let Some(warning) = cx.history.update_survey(&cx.membership.quorums(), now.mono) {
        cx.outbox.push(MemberOutput::Warning(warning));
    }
}

/// Returns whether the member may enter read-only mode.
///
/// Read-only mode may show stale data. However, it must not show writes that were discarded by a site
/// promotion, a tree that may not be the ensemble's, or an empty tree while another member may have the data.
pub(super) fn may_serve_reads(cx: &MemberContext) -> bool {
    !cx.second_site.is_unconfirmed()
        && cx.second_site.unadopted_generation(&cx.promises).is_none()
        && cx.history.state().claim() != ElectionClaim::Empty
        && !matches!(cx.history.state(), HistoryState::Diverged | HistoryState::Damaged)
        && cx.situation().check_conflicts().is_ok()
}
