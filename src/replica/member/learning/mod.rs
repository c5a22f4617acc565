//! The phase in which a member follows a leader, as a follower or as an observer.
//!
//! The protocol's [`Learner`] checks the leader's packets and decides when to acknowledge. [`Learning`] carries the
//! messages between it, the node, the disk and the links.
//!
//! # Invariants
//!
//! * A proposal is logged only if the node could decode it.
//! * The protocol sees DIFF, TRUNC or SNAP only after [`leader_check`] has accepted the leader.

mod leader_check;
mod masters;
mod uplink;

pub(super) use masters::Masters;

use super::context::Context;
use super::io::{MemberInput, RoleChange};
use super::last_copy::Offer;
use super::links::SyncSource;
use super::role_end::{Appointment, Inheritance, RoleEnd};
use super::status::MemberStatus;
use crate::config::quorum::Ensemble;
use crate::peer::{Notification, Packet, PacketKind, PeerState};
use crate::replica::{Contact, DiskOp, Event, ToLeader, Work};
use crate::types::{Instant, LinkId, Now, ServerId, ServerRole, mutant};
use crate::zab::learner::{Learner, LearnerConfig, LearnerInput, LearnerOutput, RelayConfig};
use crate::zab::{Proposal, Vote, Window};
use masters::Choice;
use std::time::Duration;
use uplink::{Due, Uplink};

/// How far the node is in this role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Service {
    Synchronizing,
    /// UPTODATE has arrived, and the node applies the history that it postponed for the sake of its held clients.
    CatchingUp,
    Serving,
}

/// One attempt to follow a leader, from the first dial to the end of the role.
#[derive(Debug)]
pub(super) struct Learning {
    learner: Learner,
    /// The vote that elected the leader.
    vote: Vote,
    is_observer: bool,
    uplink: Uplink,
    service: Service,
    /// What the previous role had established. It counts until this leader has confirmed something newer.
    earlier_contact: Contact,
    /// When the last packet of the master arrived.
    last_packet: Instant,
    /// The end of the log when the role began. What the leader replaces of it is saved from here.
    initial_window: Window,
    /// The role that a reconfiguration has assigned to this member for the time after this one.
    designated: Option<Appointment>,
    /// A buffer for the node's outputs. It is empty between calls, and kept to avoid an allocation per request.
    to_leader: Vec<ToLeader>,
}

impl Learning {
    /// Begins to connect to the leader of `appointment`, or to a follower that relays for it.
    pub fn begin(
        appointment: Appointment,
        window: Window,
        masters: &mut Masters,
        cx: &mut Context,
        now: Now,
    ) -> Learning {
        let Appointment { state, vote } = appointment;
        let is_observer = state == PeerState::Observing;
        cx.node.learn(now);
        let choice = if is_observer {
            masters.choose_for_observer(vote.leader, cx)
        } else {
            Choice { master: vote.leader, pause: Duration::ZERO }
        };
        let learner = Learner::new(learner_config(is_observer, cx), cx.promises, window.clone(), now.mono);
        let epoch = *cx.promises.current.get();
        let why = "elected".into();
        cx.report(RoleChange {
            role: role(is_observer),
            leader: Some(vote.leader),
            epoch,
            serving: false,
            why,
        });
        let is_retry = masters.has_just_failed(choice.master);
        Learning {
            learner,
            vote,
            is_observer,
            uplink: Uplink::open(choice, vote.leader, is_retry, &cx.config, &mut cx.outbox, now.mono),
            service: Service::Synchronizing,
            earlier_contact: cx.node.contact(),
            last_packet: now.mono,
            initial_window: window,
            designated: None,
            to_leader: Vec::new(),
        }
    }

    /// Closes the links to the observers and to the master.
    pub fn end(self, why: &str, cx: &mut Context) -> Inheritance {
        for link in self.learner.observers().into_iter().chain([self.uplink.link()]) {
            cx.outbox.hang_up(link, why.to_owned());
        }
        let (window, uncommitted) = self.learner.into_history();
        Inheritance { window, uncommitted, designated: self.designated }
    }

    #[cfg(test)]
    pub fn vote(&self) -> Vote {
        self.vote
    }

    pub fn role(&self) -> ServerRole {
        role(self.is_observer)
    }

    /// The leader and its epoch, once this member serves clients.
    pub fn serving_under(&self) -> Option<(ServerId, u32)> {
        self.is_serving().then(|| (self.vote.leader, self.learner.epoch()))
    }

    /// The epoch, if this member serves clients and can keep them when the role ends. Other leaders than Oxkeeper's do not
    /// record the sessions that move, so that a connection might belong to a client that has left.
    pub fn holdable_epoch(&self) -> Option<u32> {
        (self.is_serving() && self.learner.has_native_leader()).then(|| self.learner.epoch())
    }

    fn is_serving(&self) -> bool {
        self.service == Service::Serving
    }

    /// Whether this member serves clients, and `link` leads to its master.
    pub fn serves_through(&self, link: LinkId) -> bool {
        self.is_serving() && self.uplink.link() == link
    }

    /// The master, as long as it has not let this member serve.
    pub fn unproven_master(&self) -> Option<ServerId> {
        (self.service == Service::Synchronizing).then(|| self.uplink.master())
    }

    /// Whether packets arrive from the leader itself, and not through a relay.
    pub fn hears_leader_directly(&self) -> bool {
        self.uplink.has_received() && !self.uplink.is_relayed()
    }

    /// The link to the master, while the disk installs the snapshot that came over it.
    pub fn installing(&self) -> Option<LinkId> {
        self.learner.is_installing().then(|| self.uplink.link())
    }

    pub fn sync_source(&mut self) -> SyncSource<'_> {
        SyncSource::Relay(&mut self.learner)
    }

    pub fn describe(&self, status: &mut MemberStatus) {
        status.leader = Some(self.vote.leader);
        status.master = Some(self.uplink.master());
        status.serves_observers = self.learner.serves_observers();
        status.synced_observers = self.learner.synced_observers();
        status.epoch = status.epoch.max(self.learner.epoch());
        status.phase = self.learner.phase_name();
    }
}

/// Inputs.
impl Learning {
    pub fn handle(&mut self, input: LearnerInput, now: Now) {
        self.learner.handle(input, now.mono);
    }

    /// Ends the role if the elected leader, which has not answered yet, turns out to support another candidate.
    ///
    /// Members conclude an election independently. One may elect a candidate just before a better vote reaches that
    /// candidate, which then follows another member and never opens its quorum port.
    pub fn check_notification(&self, from: ServerId, note: &Notification) -> Result<(), RoleEnd> {
        if mutant::on("wrong-leader-kept") {
            return Ok(());
        }
        // Within a round a member's vote only improves, starting from itself. A vote for another candidate is therefore
        // final, unless it is left over from an earlier round. A leader that a reconfiguration designated has no round.
        let is_current = (0..=note.election_epoch).contains(&self.vote.election_epoch);
        if from == self.vote.leader && !self.uplink.has_received() && note.leader != from && is_current {
            return Err(RoleEnd::WrongLeader { elected: from, supports: note.leader });
        }
        Ok(())
    }

    pub fn handle_link(&mut self, input: MemberInput, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        let uplink = self.uplink.link();
        let input = match input {
            MemberInput::Packet { link, packet } if link == uplink => {
                return self.handle_packet(packet, cx, now);
            }
            MemberInput::LinkDown { link, why } if link == uplink => return self.uplink_lost(why, cx, now),
            MemberInput::LinkUp { link } if link == uplink => {
                self.uplink.connected(now.mono);
                LearnerInput::Linked
            }
            MemberInput::Progress { link } if link == uplink => LearnerInput::Progress,
            MemberInput::SnapshotReceived { link, zxid } if link == uplink => {
                LearnerInput::SnapshotReceived(zxid)
            }
            MemberInput::LinkAccepted { link, .. } if self.learner.serves_observers() => {
                LearnerInput::ObserverLinked { link }
            }
            MemberInput::LinkAccepted { link, .. } => {
                cx.outbox.hang_up(link, format!("{} leads", self.vote.leader));
                return Ok(());
            }
            // Any other link belongs to an observer, or to an earlier attempt. The protocol ignores the latter.
            MemberInput::Packet { link, packet } => LearnerInput::Observer { link, packet },
            MemberInput::Progress { link } => LearnerInput::ObserverMoves { link },
            MemberInput::LinkDown { link, .. } => {
                cx.outbox.forget(link);
                LearnerInput::ObserverLost { link }
            }
            _ => return Ok(()),
        };
        self.handle(input, now);
        Ok(())
    }

    /// A packet from the master.
    fn handle_packet(&mut self, packet: Packet, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        // A relay may still be in an earlier epoch than the leader.
        if packet.kind == PacketKind::LeaderInfo && !self.uplink.is_relayed() {
            leader_check::check_epoch(self.vote.leader, packet.zxid.epoch(), cx, now.mono)
                .map_err(RoleEnd::Refused)?;
        }
        if self.service == Service::Synchronizing
            && let Some(offer) = self.offer_in(&packet)
        {
            leader_check::check_offer(offer, cx, now.mono).map_err(RoleEnd::Refused)?;
        }
        self.uplink.packet_received();
        self.last_packet = now.mono;
        // The metrics include the time that a relay spends on passing the packet to its observers.
        let relay_work = match packet.kind {
            _ if !self.learner.serves_observers() => None,
            PacketKind::Proposal => Some(Work::RelayProposal),
            PacketKind::Commit => Some(Work::RelayCommit),
            _ => None,
        };
        if let Some(work) = relay_work {
            cx.node.note(&Event::Begins(work));
        }
        self.handle(LearnerInput::Packet(packet), now);
        if let Some(work) = relay_work {
            cx.node.note(&Event::Ends(work));
        }
        Ok(())
    }

    /// What `packet` reveals about the leader's history, if it is one that begins the synchronization.
    fn offer_in(&self, packet: &Packet) -> Option<Offer> {
        let ends_at = match packet.kind {
            PacketKind::Diff => None,
            // A relay may lag, so its zxid says nothing about the leader's history.
            PacketKind::Trunc | PacketKind::Snap => Some(packet.zxid).filter(|_| !self.uplink.is_relayed()),
            _ => return None,
        };
        Some(Offer { leader: self.vote.leader, epoch: self.learner.epoch(), ends_at })
    }

    fn uplink_lost(&mut self, cause: String, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        cx.outbox.forget(self.uplink.link());
        if self.uplink.schedule_retry(cx.config.dial_retry, now.mono) {
            return Ok(());
        }
        let master = self.uplink.master();
        let phase = self.learner.phase_name();
        if self.is_serving() {
            Err(RoleEnd::LinkLost { master, phase, cause })
        } else {
            Err(RoleEnd::JoinFailed { master, phase, cause })
        }
    }

    pub fn timeout(&mut self, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        match self.uplink.due(now.mono) {
            Due::Dial => self.uplink.dial(&mut cx.outbox),
            Due::GiveUp => return Err(RoleEnd::Unreachable(self.uplink.master())),
            Due::Nothing => self.learner.timeout(now.mono),
        }
        Ok(())
    }

    pub fn poll_timeout(&self, cx: &Context) -> Instant {
        if cx.node.is_behind() {
            return Instant::default();
        }
        let protocol = self.learner.poll_timeout().unwrap_or(Instant(u64::MAX));
        self.uplink.poll_timeout(protocol).min(cx.node.poll_timeout())
    }
}

/// Outputs of the node and of the protocol.
impl Learning {
    /// Carries out all pending outputs. Returns whether there were any.
    pub fn process_outputs(&mut self, cx: &mut Context, now: Now) -> Result<bool, RoleEnd> {
        let mut progressed = self.forward_requests(cx);
        while let Some(output) = self.learner.poll_output() {
            progressed = true;
            self.carry_out(output, cx, now)?;
        }
        if self.service == Service::CatchingUp && cx.node.has_caught_up() {
            progressed = true;
            self.serve(cx, now);
        }
        if self.is_serving() {
            cx.node.renew_lease(self.contact(cx));
        }
        // A member that abstains has asked for a snapshot, and its tree may differ until that is installed.
        match cx.node.divergence().filter(|_| !cx.history.abstains()) {
            Some(divergence) => Err(RoleEnd::Diverged(Box::new(divergence.clone()))),
            None => Ok(progressed),
        }
    }

    fn contact(&self, cx: &Context) -> Contact {
        if self.learner.has_native_leader() {
            self.learner.confirmed().map_or(self.earlier_contact, Contact::confirmed_at)
        } else {
            Contact::heard_at(self.last_packet, cx.config.tick)
        }
    }

    /// Sends the requests of this member's clients to the leader. Returns whether there were any.
    fn forward_requests(&mut self, cx: &mut Context) -> bool {
        cx.node.take_to_leader(&mut self.to_leader);
        let progressed = !self.to_leader.is_empty();
        for message in self.to_leader.drain(..) {
            match message {
                ToLeader::Request(request, identities) => self.learner.request(&request, identities.to_vec()),
                ToLeader::Revalidate(touch) => self.learner.revalidate(touch),
            }
        }
        progressed
    }

    fn carry_out(&mut self, output: LearnerOutput, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        match output {
            LearnerOutput::Send(packet) => cx.outbox.packet(self.uplink.link(), &packet),
            LearnerOutput::PersistAccepted(epoch) => cx.outbox.disk(DiskOp::Accepted(epoch)),
            LearnerOutput::PersistCurrent(epoch) => cx.outbox.disk(DiskOp::Current(epoch)),
            LearnerOutput::Append(proposal) => self.append(proposal, cx, now)?,
            LearnerOutput::Truncate(to) => leader_check::truncate_log(to, &self.initial_window, cx),
            LearnerOutput::Install(_) => {
                cx.node.abandon_hold("this server has received a snapshot from its new leader", now);
                leader_check::install_snapshot(
                    self.uplink.link(),
                    self.learner.epoch(),
                    &self.initial_window,
                    cx,
                );
            }
            LearnerOutput::Commit(zxid) => cx.node.handle_committed(zxid, now),
            LearnerOutput::Serve { .. } => self.up_to_date(cx, now),
            LearnerOutput::Revalidated(revalidation) => cx.node.revalidated(revalidation, now),
            LearnerOutput::Synced => cx.node.synced(now),
            LearnerOutput::WantTouches { zxid } => self.learner.pong(zxid, &cx.node.touches(now)),
            LearnerOutput::ConfigSeen(ensemble) => {
                if cx.propose_config(&ensemble) {
                    self.update_relayed_config(cx);
                }
            }
            LearnerOutput::ConfigActive { ensemble, designated } => {
                self.activate_config(&ensemble, designated, cx)?
            }
            LearnerOutput::ToObserver { link, item } => {
                self.sync_source().send(link, item, &mut cx.node, &mut cx.outbox, now);
            }
            LearnerOutput::HangUp { link, why } => cx.outbox.hang_up(link, why),
            LearnerOutput::FindInLog { link, zxid } => cx.outbox.disk(DiskOp::Find { link, zxid }),
            LearnerOutput::MasterSilent => {
                // Its election connection looks intact, but the election must not wait for its vote.
                if !mutant::on("silent-vote-awaited") {
                    cx.election.lost(self.uplink.master(), now.mono);
                }
                return Err(RoleEnd::MasterSilent(self.uplink.master()));
            }
            LearnerOutput::Leave(why) => return Err(RoleEnd::LeftLeader(why)),
        }
        Ok(())
    }

    fn append(&mut self, proposal: Proposal, cx: &mut Context, now: Now) -> Result<(), RoleEnd> {
        // The node goes first: a record that it cannot decode would make the log unreadable at the next start.
        cx.node.proposed(&proposal, now).map_err(RoleEnd::BadProposal)?;
        if mutant::on("applied-at-proposal") {
            cx.node.handle_committed(proposal.zxid, now);
        }
        if !(self.is_observer && mutant::on("observer-unlogged")) {
            cx.outbox.disk(DiskOp::Append(proposal));
        }
        Ok(())
    }

    /// UPTODATE has arrived: a quorum has the leader's history, and so does this member.
    fn up_to_date(&mut self, cx: &mut Context, now: Now) {
        self.service = Service::CatchingUp;
        cx.node.release_hold(now);
        if cx.node.has_caught_up() {
            self.serve(cx, now);
        }
    }

    fn serve(&mut self, cx: &mut Context, now: Now) {
        let epoch = self.learner.epoch();
        cx.node.serve(epoch, now);
        self.service = Service::Serving;
        // Members that start later join the leader and epoch that a quorum reports to them.
        let state = if self.is_observer { PeerState::Observing } else { PeerState::Following };
        cx.election.settle(state, Vote { peer_epoch: i64::from(epoch), ..self.vote });
        let why = "the leader is established".into();
        cx.report(RoleChange {
            role: self.role(),
            leader: Some(self.vote.leader),
            epoch,
            serving: true,
            why,
        });
    }

    fn activate_config(
        &mut self,
        ensemble: &Ensemble,
        designated: Option<ServerId>,
        cx: &mut Context,
    ) -> Result<(), RoleEnd> {
        let activation = cx.activate_config(ensemble, Some(self.vote.leader), designated);
        if activation.is_new {
            self.update_relayed_config(cx);
        }
        self.designated = activation.designated;
        if activation.ends_role { Err(RoleEnd::Reconfigured) } else { Ok(()) }
    }

    /// A relay sends the newest configuration to each observer that connects.
    fn update_relayed_config(&mut self, cx: &Context) {
        let text = cx.membership.quorums().newest().text().clone();
        self.learner.set_configuration(cx.membership.active().version(), text);
    }
}

fn role(is_observer: bool) -> ServerRole {
    if is_observer { ServerRole::Observer } else { ServerRole::Follower }
}

fn learner_config(is_observer: bool, cx: &Context) -> LearnerConfig {
    let config = &cx.config;
    // Observers do not relay, except in a standby site, where all members are observers.
    let relays = config.relays && (cx.second_site.stands_by() || !cx.membership.observes());
    LearnerConfig {
        me: config.me,
        observer: is_observer,
        config_version: cx.membership.active().version(),
        tick: config.tick,
        init_limit: config.init_limit,
        sync_limit: config.sync_limit,
        silence: config.silence,
        reconfig: config.replica.reconfig_enabled,
        relearn: cx.history.abstains(),
        relay: relays.then(|| RelayConfig {
            force_snapshot: config.force_snapshot,
            from_log: config.snapshot_size_factor >= 0.0,
            max_snap_syncs: config.max_snap_syncs,
            max_diff_syncs: config.max_diff_syncs,
            text: cx.membership.quorums().newest().text().clone(),
        }),
    }
}
