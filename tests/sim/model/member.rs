//! One member in the model: the production state machines, and an in-memory disk whose operations complete
//! when the checker chooses.
//!
//! A crash discards all pending disk operations and keeps all completed ones. Whenever the member sends
//! LEADERINFO, ACKEPOCH or ACK, the packet is checked against what is durable at that instant.

use oxkeeper_core::config::quorum::Ensemble as Configuration;
use oxkeeper_core::disk::{Durable, Synced};
use oxkeeper_core::peer_proto::{Notification, Packet, PacketKind, PeerState};
use oxkeeper_core::types::{Instant, LinkId, ServerId, Zxid};
use oxkeeper_core::zab::leader::{Leader, LeaderConfig, LeaderInput, LeaderOutput, ToLearner};
use oxkeeper_core::zab::learner::{Learner, LearnerConfig, LearnerInput, LearnerOutput};
use oxkeeper_core::zab::{
    CommitWindow, DurableState, Election, ElectionConfig, ElectionOutput, LogView, Proposal, Quorum, Quorums,
    Vote,
};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The time that is passed to the state machines. The clock does not advance in the model.
pub const NOW: Instant = Instant(0);

const TICK: Duration = Duration::from_secs(1);

/// A disk operation. Operations complete in the order in which they were requested.
#[derive(Clone, Debug)]
pub enum Op {
    Append(Proposal),
    Accepted(u32),
    Current(u32),
    Truncate(Zxid),
    Install(Vec<Proposal>),
    Find {
        link: LinkId,
        zxid: Zxid,
    },
    /// A barrier at the end of a role. The member starts the next election when it completes.
    Settle,
}

/// A message on a link between a leader and a learner.
#[derive(Clone, Debug)]
pub enum Frame {
    Packet(Packet),
    /// The body of a snapshot, represented by the transactions that it contains.
    Body(Zxid, Vec<Proposal>),
    Closed,
}

/// An action or a result that a member reports to the world.
#[derive(Clone, Debug)]
pub enum Output {
    Notify(ServerId, Notification),
    /// Sends a frame to the other end of a link.
    Send(LinkId, Frame),
    Established(u32),
    Committed(Vec<Proposal>),
    /// The member has caused this safety violation.
    Broken(&'static str),
}

/// The current state of a member.
#[derive(Clone, Debug)]
pub enum Role {
    Down,
    /// The previous role has ended, and the member is waiting for its pending disk operations.
    Settling,
    Looking,
    Leading(Box<Leader>),
    Following {
        learner: Box<Learner>,
        leader: ServerId,
        link: Option<LinkId>,
    },
}

#[derive(Clone, Debug)]
pub struct Member {
    pub id: ServerId,
    pub role: Role,
    /// The durable log.
    pub log: Vec<Proposal>,
    pub accepted: u32,
    pub current: u32,
    pub ops: VecDeque<Op>,
    election: Election,
    vote: Option<Vote>,
    /// The transactions of a snapshot that has been received and not yet installed.
    staged: Vec<Proposal>,
    /// The zxid up to which this member, as leader, has reported transactions as committed.
    reported_commit: Zxid,
    /// The transactions that are durable or queued for the log, in order.
    appended: Vec<Proposal>,
    pub outputs: VecDeque<Output>,
}

fn durable<T>(value: T) -> Durable<T> {
    Durable::new(value, &Synced::by_disk())
}

fn quorums(members: u64) -> Quorums {
    let lines = (1..=members).map(|i| format!("server.{i}=h{i}:1:2"));
    let text = lines.collect::<Vec<_>>().join("\n");
    Arc::new(Quorum::new(&Configuration::parse(&text, false).expect("a configuration"))).into()
}

impl Member {
    pub fn new(id: i64) -> Member {
        let id = ServerId(id);
        Member {
            id,
            role: Role::Down,
            log: Vec::new(),
            accepted: 0,
            current: 0,
            ops: VecDeque::new(),
            election: Election::new(ElectionConfig::new(id), quorums(3)),
            vote: None,
            staged: Vec::new(),
            reported_commit: Zxid::ZERO,
            appended: Vec::new(),
            outputs: VecDeque::new(),
        }
    }

    pub fn is_up(&self) -> bool {
        !matches!(self.role, Role::Down)
    }

    pub fn end(&self) -> Zxid {
        self.log.last().map_or(Zxid::ZERO, |p| p.zxid)
    }

    fn promises(&self) -> DurableState {
        DurableState {
            last_zxid: durable(self.end()),
            current_epoch: durable(self.current),
            accepted_epoch: durable(self.accepted),
        }
    }

    fn window(&self) -> CommitWindow {
        CommitWindow::new(500, self.end(), self.log.clone())
    }

    pub fn start(&mut self) {
        self.election = Election::new(ElectionConfig::new(self.id), quorums(3));
        self.start_election();
    }

    pub fn crash(&mut self) {
        self.role = Role::Down;
        self.ops.clear();
        self.outputs.clear();
        self.staged.clear();
        self.vote = None;
        self.reported_commit = Zxid::ZERO;
        self.appended.clone_from(&self.log);
    }

    fn start_election(&mut self) {
        self.role = Role::Looking;
        self.appended.clone_from(&self.log);
        self.reported_commit = Zxid::ZERO;
        self.election.start_round(self.promises(), NOW);
        self.drain_outputs();
    }

    /// Ends the current role.
    pub fn give_up(&mut self) {
        self.role = Role::Settling;
        self.ops.push_back(Op::Settle);
    }

    pub fn note(&mut self, from: ServerId, note: &Notification) {
        self.election.handle(from, note, NOW);
        self.drain_outputs();
    }

    pub fn lost(&mut self, peer: ServerId) {
        self.election.lost(peer, NOW);
        self.drain_outputs();
    }

    /// Returns whether a quorum agrees on a leader, so that the election is only waiting for a possible
    /// better vote.
    pub fn may_conclude(&self) -> bool {
        matches!(self.role, Role::Looking) && self.election.is_concluding()
    }

    /// Fires the election's timer, which ends the wait for a better vote.
    pub fn conclude(&mut self) {
        let at = self.election.poll_timeout().unwrap_or(NOW);
        self.election.timeout(at);
        self.drain_outputs();
    }

    fn elected(&mut self, state: PeerState, vote: Vote) {
        self.vote = Some(vote);
        self.role = match state {
            PeerState::Leading => {
                let config = LeaderConfig {
                    me: self.id,
                    tick: TICK,
                    init_limit: 10,
                    sync_limit: 5,
                    ping_interval: TICK / 2,
                    silence: None,
                    force_snapshot: false,
                    from_log: true,
                    max_snap_syncs: 10,
                    max_diff_syncs: 10,
                    epoch_end: Zxid::EPOCH_END,
                    reconfig: false,
                    max_epoch_wait: None,
                };
                let leader = Leader::new(config, quorums(3), self.promises(), self.window(), NOW);
                Role::Leading(Box::new(leader))
            }
            _ => {
                let config = LearnerConfig {
                    me: self.id,
                    observer: false,
                    config_version: 0,
                    tick: TICK,
                    init_limit: 10,
                    sync_limit: 5,
                    silence: None,
                    reconfig: false,
                    request_snapshot: false,
                    relay: None,
                };
                let learner = Learner::new(config, self.promises(), self.window(), NOW);
                Role::Following { learner: Box::new(learner), leader: vote.leader, link: None }
            }
        };
    }

    pub fn leader_input(&mut self, input: LeaderInput) {
        if let Role::Leading(leader) = &mut self.role {
            leader.handle(input, NOW);
        }
        self.drain_outputs();
    }

    pub fn learner_input(&mut self, input: LearnerInput) {
        if let Role::Following { learner, .. } = &mut self.role {
            learner.handle(input, NOW);
        }
        self.drain_outputs();
    }

    /// Handles a frame that has arrived on a link.
    pub fn receive(&mut self, link: LinkId, frame: Frame) {
        match (&self.role, frame) {
            (Role::Leading(_), Frame::Packet(packet)) => {
                self.leader_input(LeaderInput::Packet { link, packet });
            }
            (Role::Leading(_), Frame::Closed) => self.leader_input(LeaderInput::LinkLost { link }),
            (Role::Following { link: Some(own), .. }, frame) if *own == link => match frame {
                Frame::Packet(packet) => self.learner_input(LearnerInput::Packet(packet)),
                Frame::Body(zxid, history) => {
                    self.staged = history;
                    self.learner_input(LearnerInput::SnapshotReceived(zxid));
                }
                Frame::Closed => self.give_up(),
            },
            _ => {}
        }
    }

    pub fn propose(&mut self, proposal: Proposal) {
        if let Role::Leading(leader) = &mut self.role
            && leader.propose(&proposal, NOW)
        {
            self.appended.push(proposal.clone());
            self.ops.push_back(Op::Append(proposal));
        }
        self.drain_outputs();
    }

    /// Completes the oldest pending disk operation.
    pub fn complete_disk_op(&mut self) {
        let Some(op) = self.ops.pop_front() else { return };
        match op {
            Op::Append(proposal) => {
                self.log.push(proposal);
                let upto = durable(self.end());
                self.leader_input(LeaderInput::Logged(upto));
                self.learner_input(LearnerInput::Logged(upto));
            }
            Op::Accepted(epoch) => {
                self.check(epoch >= self.accepted, super::VIOLATIONS[3]);
                self.accepted = epoch;
                self.leader_input(LeaderInput::Accepted(durable(epoch)));
                self.learner_input(LearnerInput::Accepted(durable(epoch)));
            }
            Op::Current(epoch) => {
                self.check(epoch >= self.current && epoch <= self.accepted, super::VIOLATIONS[3]);
                self.current = epoch;
                self.leader_input(LeaderInput::Current(durable(epoch)));
                self.learner_input(LearnerInput::Current(durable(epoch)));
            }
            Op::Truncate(zxid) => {
                self.log.retain(|p| p.zxid <= zxid);
                self.reloaded();
            }
            Op::Install(history) => {
                self.log = history;
                self.reloaded();
            }
            Op::Find { link, zxid } => {
                let floor = self.log.iter().map(|p| p.zxid).rfind(|z| *z <= zxid);
                let next = self.log.iter().map(|p| p.zxid).find(|z| *z > zxid);
                let view =
                    LogView { floor: floor.or(Some(Zxid::ZERO)), next, affordable: true, is_short: false };
                self.leader_input(LeaderInput::LogSearched { link, view });
            }
            Op::Settle => self.start_election(),
        }
    }

    fn reloaded(&mut self) {
        self.appended.clone_from(&self.log);
        let last = durable(self.end());
        let window = self.log.clone();
        self.learner_input(LearnerInput::Reloaded { last, window });
    }

    fn check(&mut self, holds: bool, never: &'static str) {
        if !holds {
            self.outputs.push_back(Output::Broken(never));
        }
    }

    /// Processes the outputs of the state machines until there are none left.
    fn drain_outputs(&mut self) {
        loop {
            if let Some(output) = self.election.poll_output() {
                match output {
                    ElectionOutput::Send { to, note } => self.outputs.push_back(Output::Notify(to, note)),
                    ElectionOutput::Elected { state, vote } => self.elected(state, vote),
                    ElectionOutput::NewerConfig(_) => {}
                }
                continue;
            }
            let wanted = match &mut self.role {
                Role::Leading(leader) => leader.poll_output().map(|output| self.handle_leader_output(output)),
                Role::Following { learner, .. } => {
                    learner.poll_output().map(|output| self.handle_learner_output(output))
                }
                _ => None,
            };
            if wanted.is_none() {
                return;
            }
        }
    }

    fn handle_leader_output(&mut self, output: LeaderOutput) {
        match output {
            LeaderOutput::Send { link, item } => self.send_to_learner(link, item),
            LeaderOutput::Hangup { link, .. } => self.outputs.push_back(Output::Send(link, Frame::Closed)),
            LeaderOutput::PersistAccepted(epoch) => self.ops.push_back(Op::Accepted(epoch)),
            LeaderOutput::PersistCurrent(epoch) => self.ops.push_back(Op::Current(epoch)),
            LeaderOutput::FindInLog { link, zxid } => self.ops.push_back(Op::Find { link, zxid }),
            LeaderOutput::Established { epoch } => {
                self.settle(PeerState::Leading, epoch);
                self.committed(self.end());
                self.outputs.push_back(Output::Established(epoch));
            }
            LeaderOutput::Commit(zxid) => self.committed(zxid),
            LeaderOutput::StepDown(_) => self.give_up(),
            _ => {}
        }
    }

    fn send_to_learner(&mut self, link: LinkId, item: ToLearner) {
        let stream = !matches!(item, ToLearner::Packet(_));
        let frames = match item {
            ToLearner::Packet(packet) => vec![Frame::Packet(packet)],
            ToLearner::Log { after, upto } => {
                let entries = self.log.iter().filter(|p| p.zxid > after && p.zxid <= upto);
                let pair = |p: &Proposal| {
                    let proposal = Packet::with(PacketKind::Proposal, p.zxid, p.bytes.clone());
                    [proposal, Packet::bare(PacketKind::Commit, p.zxid)]
                };
                entries.flat_map(pair).map(Frame::Packet).collect()
            }
            ToLearner::Snapshot { zxid } => {
                let history = self.appended.iter().filter(|p| p.zxid <= zxid).cloned().collect();
                vec![Frame::Packet(Packet::bare(PacketKind::Snap, zxid)), Frame::Body(zxid, history)]
            }
        };
        if let Some(Frame::Packet(Packet { kind: PacketKind::LeaderInfo, zxid, .. })) = frames.first() {
            self.check(self.accepted >= zxid.epoch(), super::VIOLATIONS[2]);
        }
        self.outputs.extend(frames.into_iter().map(|frame| Output::Send(link, frame)));
        if let (Role::Leading(leader), true) = (&mut self.role, stream) {
            leader.handle(LeaderInput::Sent { link }, NOW);
        }
    }

    fn handle_learner_output(&mut self, output: LearnerOutput) {
        match output {
            LearnerOutput::Send(packet) => self.send_to_leader(packet),
            LearnerOutput::PersistAccepted(epoch) => self.ops.push_back(Op::Accepted(epoch)),
            LearnerOutput::PersistCurrent(epoch) => self.ops.push_back(Op::Current(epoch)),
            LearnerOutput::Append(proposal) => {
                self.appended.push(proposal.clone());
                self.ops.push_back(Op::Append(proposal));
            }
            LearnerOutput::Truncate(zxid) => self.ops.push_back(Op::Truncate(zxid)),
            LearnerOutput::Install(_) => {
                let history = std::mem::take(&mut self.staged);
                self.ops.push_back(Op::Install(history));
            }
            LearnerOutput::Serve { epoch } => self.settle(PeerState::Following, epoch),
            LearnerOutput::Leave(_) => {
                if let Role::Following { link: Some(link), .. } = self.role {
                    self.outputs.push_back(Output::Send(link, Frame::Closed));
                }
                self.give_up();
            }
            _ => {}
        }
    }

    fn send_to_leader(&mut self, packet: Packet) {
        let holds = match packet.kind {
            PacketKind::Ack if packet.zxid.counter() == 0 => self.current >= packet.zxid.epoch(),
            PacketKind::Ack => self.end() >= packet.zxid,
            PacketKind::AckEpoch => {
                let Role::Following { learner, .. } = &self.role else { return };
                self.accepted >= learner.epoch() && self.end() >= packet.zxid
            }
            _ => true,
        };
        self.check(holds, super::VIOLATIONS[2]);
        if let Role::Following { link: Some(link), .. } = self.role {
            self.outputs.push_back(Output::Send(link, Frame::Packet(packet)));
        }
    }

    fn settle(&mut self, state: PeerState, epoch: u32) {
        if let Some(vote) = self.vote {
            self.election.settle(state, Vote { peer_epoch: i64::from(epoch), ..vote });
        }
    }

    /// Reports to the world that this leader has committed all transactions up to `upto`. From this point on,
    /// clients could have seen them.
    fn committed(&mut self, upto: Zxid) {
        let reported = self.reported_commit;
        let new = self.appended.iter().filter(|p| p.zxid > reported && p.zxid <= upto).cloned().collect();
        self.reported_commit = reported.max(upto);
        self.outputs.push_back(Output::Committed(new));
    }
}
