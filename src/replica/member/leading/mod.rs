//! The phase in which a member leads.
//!
//! The node turns requests into proposals. The protocol's [`Leader`] sends them to the learners and counts the
//! acknowledgements. The node applies what is committed. [`Leading`] carries the messages between these two, the disk and
//! the links.
//!
//! # Invariants
//!
//! * Proposals reach the learners and the local log in the same order.
//! * While the leader is paused for a transfer or a switch of sites, the node admits nothing.

mod touches;

use super::context::Context;
use super::electing::EarlyLearners;
use super::io::{MemberInput, RoleChange};
use super::links::SyncSource;
use super::role_end::{Appointment, Inheritance, RoleEnd};
use super::status::MemberStatus;
use crate::disk::Durable;
use crate::peer::{Packet, PacketKind, PeerState, Position, Revalidation};
use crate::replica::{CannotPropose, Contact, DiskOp, Event, Input, LearnerLink, Standing};
use crate::session::Report;
use crate::types::{Instant, LinkId, Now, ServerId, ServerRole, Zxid, mutant};
use crate::zab::leader::{Leader, LeaderConfig, LeaderInput, LeaderOutput, SyncOrigin};
use crate::zab::{Proposal, Vote, Window};
use std::collections::VecDeque;
use std::time::Duration;
use touches::TouchBacklog;

/// How long a snapshot for a learner waits for this leader to be established. If that does not happen, the quorum may
/// depend on the snapshot, which needs the whole history in the tree. The held connections are closed to allow that.
const SNAPSHOT_WAIT: Duration = Duration::from_millis(500);

/// How far the node is in this term.
#[derive(Debug)]
enum Service {
    /// No quorum follows yet.
    Synchronizing {
        since: Instant,
    },
    /// A quorum follows, and the node applies the end of the history. The learners' requests wait for that.
    CatchingUp {
        requests: Vec<LeaderOutput>,
    },
    Serving,
}

/// One term as the leader.
#[derive(Debug)]
pub(super) struct Leading {
    leader: Leader,
    service: Service,
    /// The vote that elected this member.
    vote: Vote,
    /// Client inputs that arrived while the leader was paused.
    delayed_inputs: VecDeque<Input>,
    touches: TouchBacklog,
    /// The value of [`Leader::electorate`] when the node was last told which followers are in sync.
    reported_electorate: Option<u64>,
    /// The role that a reconfiguration has assigned to this member for the time after this one.
    designated: Option<Appointment>,
    // Buffers for the node's outputs. They are empty between calls, and kept to avoid an allocation per request.
    proposals: Vec<Proposal>,
    syncs: Vec<(SyncOrigin, Zxid)>,
    revalidations: Vec<(LinkId, Revalidation, Zxid)>,
}

impl Leading {
    /// Begins discovery. Clients are served only once a quorum has synchronized with this member's history.
    pub fn begin(vote: Vote, window: Window, learners: EarlyLearners, cx: &mut Context, now: Now) -> Leading {
        cx.node.look_unless_holding(now);
        if !cx.config.leader_serves {
            cx.node.abandon_hold("this server leads, and leaderServes is off", now);
        }
        let mut leader =
            Leader::new(leader_config(cx), cx.membership.quorums(), cx.promises, window, now.mono);
        leader.supported_by(cx.election.supporters().clone());
        leader.set_pace(cx.config.pace);
        if let Some(sites) = cx.second_site.get() {
            leader.set_last_epoch(sites.generation().last_epoch());
        }
        report(cx, leader.epoch(), false, "elected");
        for (link, packets) in learners.into_links() {
            leader.handle(LeaderInput::Linked { link }, now.mono);
            for packet in packets {
                leader.handle(LeaderInput::Packet { link, packet }, now.mono);
            }
        }
        Leading {
            leader,
            service: Service::Synchronizing { since: now.mono },
            vote,
            delayed_inputs: VecDeque::new(),
            touches: TouchBacklog::default(),
            reported_electorate: None,
            designated: None,
            proposals: Vec::new(),
            syncs: Vec::new(),
            revalidations: Vec::new(),
        }
    }

    /// Closes all links. Also returns the delayed client inputs, which the node has to reject once it has stopped serving.
    pub fn end(self, why: &str, cx: &mut Context) -> (Inheritance, VecDeque<Input>) {
        // A successful transfer has been answered already, so this reports only one that was interrupted.
        cx.transfer.answer(Err(format!("the leader stepped down: {why}")), &mut cx.outbox);
        for link in self.leader.links() {
            cx.outbox.hang_up(link, why.to_owned());
        }
        let (window, uncommitted) = self.leader.into_history();
        (Inheritance { window, uncommitted, designated: self.designated }, self.delayed_inputs)
    }

    #[cfg(test)]
    pub fn vote(&self) -> Vote {
        self.vote
    }

    /// The epoch, once a quorum follows and the node leads.
    pub fn serving_epoch(&self) -> Option<u32> {
        matches!(self.service, Service::Serving).then(|| self.leader.epoch())
    }

    /// See [`Leader::is_dispensable`].
    pub fn is_dispensable(&self, patience: Duration, now: Now) -> bool {
        self.leader.is_dispensable(patience, now.mono)
    }

    pub fn delayed_inputs(&self) -> usize {
        self.delayed_inputs.len()
    }

    pub fn learners(&self) -> Vec<(LinkId, ServerId, bool, Zxid)> {
        self.leader.learners().collect()
    }

    pub fn sync_source(&mut self) -> SyncSource<'_> {
        SyncSource::Leader(&mut self.leader)
    }

    pub fn describe(&self, status: &mut MemberStatus, cx: &Context) {
        status.leader = Some(cx.config.me);
        status.epoch = self.leader.epoch();
        status.phase = self.leader.phase_name();
        status.learners = self.leader.links().len();
        status.pending_syncs = self.leader.pending_syncs();
        for (_, server, is_observer, _) in self.leader.learners() {
            if is_observer {
                status.synced_observers += 1;
            } else if cx.membership.active().votes(server) {
                status.synced_followers += 1;
            } else {
                status.synced_non_voting += 1;
            }
        }
    }
}

/// Inputs.
impl Leading {
    pub fn handle(&mut self, input: LeaderInput, now: Now) {
        self.leader.handle(input, now.mono);
    }

    pub fn handle_client(&mut self, input: Input, cx: &mut Context, now: Now) {
        // A closed connection proposes nothing, so it need not wait.
        if self.leader.is_paused() && !matches!(input, Input::Gone { .. }) {
            self.delayed_inputs.push_back(input);
        } else {
            cx.node.handle(input, now);
        }
    }

    pub fn handle_link(&mut self, input: MemberInput, cx: &mut Context, now: Now) {
        let input = match input {
            MemberInput::LinkAccepted { link, .. } => LeaderInput::Linked { link },
            MemberInput::LinkDown { link, .. } => {
                cx.outbox.forget(link);
                LeaderInput::LinkLost { link }
            }
            MemberInput::Packet { link, packet } if packet.kind == PacketKind::Ack => {
                return self.handle_ack(link, packet, cx, now);
            }
            MemberInput::Packet { link, packet } => LeaderInput::Packet { link, packet },
            MemberInput::Progress { link } => LeaderInput::Progress { link },
            MemberInput::Sent { link } => LeaderInput::Sent { link },
            _ => return,
        };
        self.handle(input, now);
    }

    /// Passes an ACK to the protocol. The rest is for the metrics: the ACK's latency, and the end of a synchronization.
    fn handle_ack(&mut self, link: LinkId, packet: Packet, cx: &mut Context, now: Now) {
        let sync_before = self.leader.sync_of(link);
        if let Some((server, previous)) = self.leader.acked(link) {
            cx.node.handle_acknowledged(server, previous, packet.zxid, now);
        }
        self.handle(LeaderInput::Packet { link, packet }, now);
        if let Some((snapshot, _)) = sync_before
            && self.leader.sync_of(link).is_none()
        {
            cx.node.note(&Event::Sync { snapshot, in_flight: self.leader.syncs(snapshot), begins: false });
        }
    }

    /// The local log is durable up to `upto`, which counts as the leader's own acknowledgement.
    pub fn logged(&mut self, previous: Zxid, upto: Durable<Zxid>, cx: &mut Context, now: Now) {
        cx.node.handle_acknowledged(cx.config.me, previous, *upto.get(), now);
        self.handle(LeaderInput::Logged(upto), now);
    }

    /// A voter is looking for a leader, so it does not follow this one.
    pub fn voter_is_looking(&mut self, voter: ServerId, cx: &Context, now: Now) {
        if self.leader.voter_looks(voter, now.mono) {
            cx.node.note(&Event::LeftByVoter);
        }
    }

    pub fn timeout(&mut self, cx: &mut Context, now: Now) {
        self.leader.timeout(now.mono);
        if self.hold_ends(cx).is_some_and(|end| now.mono >= end) {
            cx.node.abandon_hold("a follower needs a snapshot before this server can lead", now);
        }
        // A full turn of the node may expire sessions. A paused leader must not propose that, and a session must not
        // expire while a learner's report that it is alive is still in the backlog.
        if self.leader.is_paused() || self.touches.has_work() {
            cx.node.catch_up(now);
        } else {
            cx.node.handle_timeout(now);
        }
    }

    pub fn poll_timeout(&self, cx: &Context) -> Instant {
        if self.touches.has_work() || cx.node.is_behind() {
            Instant::default()
        } else if self.leader.is_paused() {
            self.leader.poll_timeout()
        } else {
            let next = self.leader.poll_timeout().min(cx.node.poll_timeout());
            self.hold_ends(cx).map_or(next, |end| end.min(next))
        }
    }

    /// When the held connections have to be closed for the sake of a snapshot: see [`SNAPSHOT_WAIT`].
    fn hold_ends(&self, cx: &Context) -> Option<Instant> {
        let Service::Synchronizing { since } = self.service else { return None };
        (cx.node.is_holding() && cx.outbox.next_blocked().is_some()).then(|| since + SNAPSHOT_WAIT)
    }
}

/// Outputs of the node and of the protocol.
impl Leading {
    /// Carries out all pending outputs. Returns whether there were any.
    pub fn process_outputs(&mut self, cx: &mut Context, now: Now) -> Result<bool, RoleEnd> {
        self.report_electorate(cx);
        let mut progressed = self.forward_node_outputs(cx, now);
        while let Some(output) = self.leader.poll_output() {
            progressed = true;
            self.carry_out(output, cx, now)?;
        }
        if matches!(self.service, Service::CatchingUp { .. }) && !cx.node.is_behind() {
            progressed = true;
            self.begin_service(cx, now)?;
        }
        self.record_contact(cx, now);
        match cx.node.step_down() {
            Some(why) => Err(RoleEnd::CannotPropose(why)),
            None => Ok(progressed),
        }
    }

    /// Tells the node how recently a quorum has followed this leader, and how far each learner has reported.
    fn record_contact(&mut self, cx: &mut Context, now: Now) {
        if let Some(confirmed) = self.leader.confirmed() {
            cx.node.renew_lease(Contact::confirmed_at(confirmed));
        }
        while let Some((learner, asked)) = self.leader.pop_response() {
            // A learner names its active sessions only twice a tick, and not in every answer.
            let complete_until = asked.and_then(|asked| asked.checked_sub(cx.config.tick / 2));
            cx.node.record_report(learner, Report { complete_until, answered: now.mono });
        }
    }

    /// Renews a bounded number of the sessions that learners have reported.
    pub fn renew_sessions(&mut self, cx: &mut Context, now: Now) {
        self.touches.step(&mut cx.node, now);
    }

    /// The node accepts a reconfiguration only if a quorum of the new voters is in sync, so it needs to know who is.
    fn report_electorate(&mut self, cx: &mut Context) {
        let electorate = Some(self.leader.electorate());
        if !self.leader.is_serving() || self.reported_electorate == electorate {
            return;
        }
        self.reported_electorate = electorate;
        cx.node.stand(Standing {
            me: cx.config.me,
            active: cx.membership.active().version(),
            last_seen: cx.membership.last_seen().clone(),
            synced: self.leader.synced(),
            standalone_enabled: cx.config.standalone_enabled,
            multi_address: cx.config.multi_address,
        });
    }

    /// Passes what the node has admitted to the learners and to the log. Returns whether there was anything.
    fn forward_node_outputs(&mut self, cx: &mut Context, now: Now) -> bool {
        cx.node.take_appends(&mut self.proposals);
        cx.node.take_syncs(&mut self.syncs);
        cx.node.take_revalidations(&mut self.revalidations);
        let progressed =
            !self.proposals.is_empty() || !self.syncs.is_empty() || !self.revalidations.is_empty();
        for proposal in self.proposals.drain(..) {
            if self.leader.propose(&proposal, now.mono) {
                cx.outbox.disk(DiskOp::Append(proposal));
            }
        }
        // One step may admit many queued requests, so a sync need not follow the last of these proposals. It names the
        // proposal that it follows.
        for (origin, after) in self.syncs.drain(..) {
            if cx.config.replica.linearizable_sync {
                self.leader.sync(origin, after, now.mono);
            } else {
                self.leader.sync_unconfirmed(origin, after);
            }
        }
        for (link, revalidation, after) in self.revalidations.drain(..) {
            self.leader.revalidated(link, revalidation, after);
        }
        progressed
    }

    fn carry_out(&mut self, output: LeaderOutput, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        if let Service::CatchingUp { requests } = &mut self.service
            && matches!(output, LeaderOutput::Request { .. } | LeaderOutput::Revalidate { .. })
        {
            requests.push(output);
            return Ok(());
        }
        match output {
            LeaderOutput::Send { link, item } => {
                self.sync_source().send(link, item, &mut cx.node, &mut cx.outbox, now)
            }
            LeaderOutput::Hangup { link, why } => cx.outbox.hang_up(link, why),
            LeaderOutput::PersistAccepted(epoch) => cx.outbox.disk(DiskOp::Accepted(epoch)),
            LeaderOutput::PersistCurrent(epoch) => cx.outbox.disk(DiskOp::Current(epoch)),
            LeaderOutput::FindInLog { link, zxid } => cx.outbox.disk(DiskOp::Find { link, zxid }),
            LeaderOutput::Established { .. } => self.established(cx, now)?,
            LeaderOutput::Commit(zxid) => cx.node.handle_committed(zxid, now),
            LeaderOutput::SyncConfirmed => cx.node.sync_confirmed(now),
            LeaderOutput::Request { link, server, request, auth } => {
                cx.node.forwarded(LearnerLink { server, link }, request, auth, now);
                self.forward_node_outputs(cx, now);
            }
            LeaderOutput::Revalidate { link, server, touch } => {
                cx.node.revalidate(LearnerLink { server, link }, touch, now);
                self.forward_node_outputs(cx, now);
            }
            LeaderOutput::Touched { server, touches } => self.touches.push(server, touches),
            LeaderOutput::NewConfig { ensemble, active: false, .. } => {
                cx.propose_config(&ensemble);
            }
            LeaderOutput::NewConfig { ensemble, active: true, designated } => {
                // If the role has to end, the protocol says so with a `StepDown` of its own.
                self.designated = cx.activate_config(&ensemble, Some(cx.config.me), designated).designated;
                // A report that was made while this output was queued still has the configuration as only proposed, and
                // the node would refuse every further reconfiguration.
                self.reported_electorate = None;
            }
            LeaderOutput::HandedOver { .. } => {
                // Everything is committed. Clients get their replies now, in case their connections are not held.
                cx.node.finish(now);
                cx.transfer.answer(Ok(()), &mut cx.outbox);
            }
            LeaderOutput::Kept(why) => {
                cx.transfer.answer(Err(why), &mut cx.outbox);
                if cx.transfer.is_stopping() {
                    return Err(RoleEnd::Stopping);
                }
                self.release_delayed_inputs(cx, now);
            }
            LeaderOutput::StepDown(why) if self.leader.missed_quorum() => return Err(RoleEnd::NoQuorum(why)),
            LeaderOutput::StepDown(why) => return Err(RoleEnd::SteppedDown(why)),
        }
        Ok(())
    }

    /// A quorum has acknowledged NEWLEADER. This member's whole history is committed now, and broadcast begins.
    fn established(&mut self, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        // Members that start later join the leader and epoch that a quorum reports to them.
        let vote = Vote { leader: cx.config.me, peer_epoch: i64::from(self.leader.epoch()), ..self.vote };
        cx.election.settle(PeerState::Leading, vote);
        self.service = Service::CatchingUp { requests: Vec::new() };
        cx.node.release_hold(now);
        if cx.node.is_behind() { Ok(()) } else { self.begin_service(cx, now) }
    }

    /// The tree shows the whole history, so new requests can be checked against it.
    fn begin_service(&mut self, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        if cx.node.divergence().is_some() {
            return Err(RoleEnd::CannotPropose(CannotPropose::Diverged));
        }

        let epoch = self.leader.epoch();
        cx.node.lead(epoch, now);
        self.sync_source().send_due_snapshots(&mut cx.node, &mut cx.outbox, now);
        // After a promotion, clients may have seen zxids of the old site that never arrived here. Members refuse such a
        // client until they have a greater zxid themselves, so a generation begins with an empty transaction.
        let last = *cx.promises.last.get();
        if cx.second_site.get().is_some_and(|sites| last.epoch() < sites.generation().first_epoch()) {
            cx.node.propose_empty(now);
        }
        // The node ignored reports while it was not leading.
        self.reported_electorate = None;
        report(cx, epoch, cx.config.leader_serves, "a quorum follows");
        self.report_electorate(cx);
        if let Service::CatchingUp { requests } = std::mem::replace(&mut self.service, Service::Serving) {
            for request in requests {
                self.carry_out(request, cx, now)?;
            }
        }
        Ok(())
    }
}

/// Giving the leadership away.
impl Leading {
    /// Pauses writes and begins a transfer. The outcome arrives later, as an output of the protocol.
    pub fn hand_over(&mut self, to: Option<ServerId>, now: Now) -> Result<(), String> {
        self.leader.hand_over(to, now.wall_ms, now.mono)
    }

    /// The leader's part of a planned switch of sites. Returns true if the next generation has begun.
    pub fn advance_site_switch(&mut self, cx: &mut Context, now: Now) -> bool {
        let Some(sites) = cx.second_site.get_mut() else { return false };
        let is_wanted = sites.wants_switch() && self.leader.is_serving();
        let Some(next) = sites.generation().next().filter(|_| is_wanted) else {
            // No switch was requested, or the request has expired. A transfer to a follower may still keep the pause.
            self.leader.resume();
            if !self.leader.is_paused() {
                self.release_delayed_inputs(cx, now);
            }
            return false;
        };
        // No write may be lost: writes stop, and the switch waits until the standby site has logged the last commit.
        self.leader.pause();
        let end = Position { epoch: self.leader.epoch(), last: self.leader.committed() };
        let may_switch =
            (self.leader.is_drained() && sites.may_switch(end)) || mutant::on("switch-loses-writes");
        if may_switch {
            sites.enter(next, now.mono);
            // Clients get their replies now, in case their connections are not held.
            cx.node.finish(now);
        }
        may_switch
    }

    fn release_delayed_inputs(&mut self, cx: &mut Context, now: Now) {
        for input in self.delayed_inputs.drain(..) {
            cx.node.handle(input, now);
        }
    }
}

fn leader_config(cx: &Context) -> LeaderConfig {
    let config = &cx.config;
    LeaderConfig {
        me: config.me,
        tick: config.tick,
        init_limit: config.init_limit,
        sync_limit: config.sync_limit,
        ping_interval: config.ping_interval.min(config.tick / 2),
        silence: config.silence,
        force_snapshot: config.force_snapshot,
        from_log: config.snapshot_size_factor >= 0.0,
        max_snap_syncs: config.max_snap_syncs,
        max_diff_syncs: config.max_diff_syncs,
        epoch_end: config.replica.epoch_end,
        reconfig: config.replica.reconfig_enabled,
        disloyal_after: config.disloyal_after,
    }
}

fn report(cx: &mut Context, epoch: u32, serving: bool, why: &str) {
    let leader = Some(cx.config.me);
    cx.report(RoleChange { role: ServerRole::Leader, leader, epoch, serving, why: why.into() });
}
