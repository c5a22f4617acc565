//! The leader's side of ZAB (ZooKeeper's `Leader` and `LearnerHandler`).
//!
//! A [`Leader`] is created when this member wins an election, and goes through the three phases of the ZAB
//! paper:
//!
//! 1. **Discovery** (`discovery.rs`). A quorum reports the epochs that it has accepted. The leader chooses a
//!    higher epoch, writes it to disk, and proposes it. A quorum accepts it.
//! 2. **Synchronization** (`sync.rs`, `catch_up.rs`). Each learner is sent the part of the leader's history
//!    that it lacks, followed by NEWLEADER. The leader is established once a quorum has acknowledged
//!    NEWLEADER.
//! 3. **Broadcast** (`broadcast.rs`). The leader proposes transactions, and commits them in order as soon as
//!    a quorum has them on disk.
//!
//! A learner that connects later goes through the same exchange, but does not have to wait for a quorum.
//!
//! # Invariants
//!
//! * The new epoch is higher than the accepted epoch of every member of some quorum, and it is on disk before
//!   it is sent.
//! * Once a learner's sync stream has been chosen, the learner receives every later transaction.
//! * A transaction is committed only when it is on disk on a quorum of each configuration that applies to it.
//!   Commits are in zxid order and have no gaps.
//! * Nothing is proposed before the leader is established, or after the last zxid of the epoch.
//! * The leader counts itself towards a quorum only as far as its own log is [`Durable`].

mod broadcast;
mod catch_up;
mod check;
mod clock;
mod discovery;
mod flow_control;
mod handover;
mod io;
mod liveness;
mod pings;
mod reasons;
mod revalidations;
mod rounds;
mod stage;
mod sync;
mod syncs;

#[cfg(test)]
mod tests;

pub use catch_up::LagLimits;
pub(crate) use handover::FollowerRoom;
pub use io::{LeaderInput, LeaderOutput, ToLearner};
pub(crate) use reasons::{
    HandOverFailure, HandOverRefusal, HangupReason, LearnerViolation, QuorumLoss, StepDownReason,
};
#[cfg(test)]
pub(crate) use rounds::ConfirmedRound;
pub use syncs::SyncOrigin;

use super::peers::{self, LearnerPeer, LearnerPeers};
use super::quorum::Quorums;
use super::responses::Responses;
use super::types::{DurableState, Proposal};
use super::window::CommitWindow;
use crate::disk::Durable;
use crate::peer_proto::{Packet, PacketKind, Revalidation};
use crate::types::{Instant, LinkId, ServerId, Zxid, invariant};
use flow_control::FlowControl;
use handover::HandOver;
use revalidations::Revalidations;
use rounds::Rounds;
use stage::LeaderStage;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use syncs::PendingSync;

/// The highest possible epoch. A higher one would make zxids negative.
const LAST_EPOCH: u32 = i32::MAX as u32;

/// The settings that a leader needs.
#[derive(Clone, Debug)]
pub struct LeaderConfig {
    /// The id of this member.
    pub me: ServerId,
    /// `tickTime`.
    pub tick: Duration,
    /// `initLimit`, in ticks.
    pub init_limit: u32,
    /// `syncLimit`, in ticks.
    pub sync_limit: u32,
    /// The time between two regular rounds of pings; at most half a tick.
    pub ping_interval: Duration,
    /// `peerSilenceMs`. If it is `None`, silence is detected only through `syncLimit`.
    pub silence: Option<Duration>,
    /// `forceSnapshotSync`: whether every learner is sent a snapshot.
    pub force_snapshot: bool,
    /// Whether learners may be synchronized from the log on disk (`snapshotSizeFactor` is not negative).
    pub from_log: bool,
    /// `leader.maxConcurrentSnapSyncs`: an observer is rejected while this many learners are receiving a
    /// snapshot.
    pub max_snap_syncs: usize,
    /// `leader.maxConcurrentDiffSyncs`: the same limit for learners that are synchronized without a snapshot.
    pub max_diff_syncs: usize,
    /// The exclusive upper limit of the zxid counter. The leader steps down when the counter reaches this
    /// value.
    pub epoch_end: u32,
    /// `reconfigEnabled`.
    pub reconfig: bool,
    /// `leader.maxTimeToWaitForEpoch`: if the leader still has no quorum after this time, it steps down as
    /// soon as one of its supporters starts a new election.
    pub max_epoch_wait: Option<Duration>,
}

impl LeaderConfig {
    fn init_timeout(&self) -> Duration {
        self.tick * self.init_limit
    }

    fn sync_timeout(&self) -> Duration {
        self.tick * self.sync_limit
    }
}

/// A proposal that has not been committed yet.
#[derive(Clone, Debug)]
struct Outstanding {
    proposal: Proposal,
    proposed_at: Instant,
    /// The configurations that apply to this proposal. It needs a quorum in each of them.
    quorums: Quorums,
    /// Whether this is a reconfiguration, whose commit activates the proposed configuration.
    activates: bool,
}

/// The state machine of a leader, from its election until it steps down.
///
/// The driver passes events to [`Leader::handle`], and calls [`Leader::timeout`] at the time returned by
/// [`Leader::poll_timeout`]. After each call it drains [`Leader::poll_output`].
#[derive(Clone, Debug)]
pub struct Leader {
    config: LeaderConfig,
    quorums: Quorums,
    durable: DurableState,
    stage: LeaderStage,
    /// The new epoch. It may still increase while the leader collects accepted epochs.
    epoch: u32,
    peers: LearnerPeers,
    /// The latest committed transactions. The leader's initial history counts as committed.
    window: CommitWindow,
    /// The uncommitted proposals, in zxid order.
    outstanding: VecDeque<Outstanding>,
    /// The zxid of the last proposal, or the start of the epoch if an established leader has not proposed
    /// anything yet.
    proposed: Zxid,
    /// The `sync` requests that have not been answered, in the order in which they were admitted.
    syncs: VecDeque<PendingSync>,
    responses: Responses,
    revalidations: Revalidations,
    next_half_tick: Instant,
    /// Alternates with every half tick, so that the quorum is checked once per tick.
    whole_tick: bool,
    rounds: Rounds,
    /// Set when something has changed that may allow a commit. `poll_output` then applies the commit rule.
    recheck_commits: bool,
    hand_over: Option<HandOver>,
    /// While writes are paused, holds the requests that learners have sent in the meantime.
    paused: Option<Vec<LeaderOutput>>,
    /// The highest epoch that this leader may choose. A learner that would force a higher one is rejected.
    last_epoch: u32,
    /// The time of the latest input.
    now: Instant,
    /// The total size of all proposals so far, in bytes.
    proposed_bytes: u64,
    lag_limits: LagLimits,
    flow: FlowControl,
    /// Incremented whenever the set of synchronized voters or the configurations may have changed.
    electorate_version: u64,
    out: VecDeque<LeaderOutput>,
}

impl Leader {
    /// Starts the discovery phase. The whole durable log is the leader's initial history, so `window` must
    /// end where the log ends.
    pub fn new(
        config: LeaderConfig,
        quorums: Quorums,
        promises: DurableState,
        window: CommitWindow,
        now: Instant,
    ) -> Leader {
        let half = config.tick / 2;
        let mut leader = Leader {
            quorums,
            stage: LeaderStage::CollectingEpochs {
                deadline: now + config.init_timeout(),
                elected_at: now,
                supporters: BTreeSet::new(),
                reported_by: BTreeSet::from([config.me]),
            },
            epoch: promises.accepted_epoch.get().saturating_add(1),
            durable: promises,
            peers: LearnerPeers::default(),
            proposed: window.end(),
            window,
            outstanding: VecDeque::new(),
            syncs: VecDeque::new(),
            revalidations: Revalidations::default(),
            responses: Responses::default(),
            next_half_tick: now + half,
            whole_tick: false,
            rounds: Rounds::default(),
            recheck_commits: false,
            hand_over: None,
            paused: None,
            last_epoch: LAST_EPOCH,
            now,
            proposed_bytes: 0,
            lag_limits: LagLimits::default(),
            flow: FlowControl::default(),
            electorate_version: 0,
            out: VecDeque::new(),
            config,
        };
        // The leader may be a quorum by itself.
        leader.try_choose_epoch(now);
        leader
    }

    /// Handles one input.
    pub fn handle(&mut self, input: LeaderInput, now: Instant) {
        if self.stage == LeaderStage::SteppedDown {
            return;
        }
        self.now = now;
        match input {
            LeaderInput::Linked { link } => self.handle_connected(link, now),
            LeaderInput::Packet { link, packet } => self.handle_packet(link, packet, now),
            LeaderInput::Progress { link } => self.peers.record_activity(link, now),
            LeaderInput::Sent { link } => self.handle_transfer_done(link, now),
            LeaderInput::LinkLost { link } => self.handle_link_lost(link),
            LeaderInput::Accepted(epoch) => self.handle_accepted_epoch_written(epoch, now),
            LeaderInput::Current(epoch) => self.handle_current_epoch_written(epoch, now),
            LeaderInput::Logged(upto) => {
                self.durable.last_zxid = upto;
                self.recheck_commits = true;
            }
            LeaderInput::LogSearched { link, view } => self.handle_log_searched(link, &view, now),
        }
    }

    /// Sets how far learners may lag.
    pub(crate) fn set_lag_limits(&mut self, pace: LagLimits) {
        self.lag_limits = pace;
    }

    pub(crate) fn can_exceed(&self, epoch: u32) -> bool {
        epoch < self.last_epoch
    }

    /// Makes the leader choose a higher epoch than `used`, if that is still possible.
    pub(crate) fn exceed_epoch(&mut self, used: u32) {
        if matches!(self.stage, LeaderStage::CollectingEpochs { .. }) && self.can_exceed(used) {
            self.epoch = self.epoch.max(used + 1);
        }
    }

    /// Sets the highest epoch that this leader may choose. With two sites, higher epochs belong to the other
    /// site.
    pub(crate) fn set_last_epoch(&mut self, last: u32) {
        invariant!(self.epoch <= last, "epoch {} is higher than the last allowed epoch, {last}", self.epoch);
        self.last_epoch = last;
    }

    /// Takes the next output.
    pub fn poll_output(&mut self) -> Option<LeaderOutput> {
        // The commit rule runs only when the output queue is empty, so a whole batch of acknowledgements is
        // evaluated in one pass.
        if self.out.is_empty() && std::mem::take(&mut self.recheck_commits) {
            self.commit_ready();
        }
        self.out.pop_front()
    }

    /// The epoch that this leader leads, or is trying to establish.
    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Whether the leader is established.
    pub fn is_serving(&self) -> bool {
        self.stage == LeaderStage::Serving
    }

    /// The zxid of the last committed transaction.
    pub(crate) fn committed(&self) -> Zxid {
        self.window.end()
    }

    /// The learners that have been sent UPTODATE. Each item is the link, the server id, whether the learner
    /// is an observer, and the last zxid that it has acknowledged.
    pub(crate) fn learners(&self) -> impl Iterator<Item = (LinkId, ServerId, bool, Zxid)> {
        self.peers.active().map(|(link, p)| (link, p.server, p.observer, p.acked))
    }

    /// Whether the learner on `link` counts as synchronized for operators. Its ACKs count in any case.
    pub(crate) fn keeps_up(&self, link: LinkId) -> bool {
        self.peers.get(link).is_some_and(|peer| peer.keeps_up(self.config.sync_timeout(), self.now))
    }

    /// If the learner on `link` is synchronizing, returns whether it gets a snapshot, and how many learners
    /// are synchronizing in the same way.
    pub(crate) fn sync_status(&self, link: LinkId) -> Option<(bool, usize)> {
        let peer = self.peers.get(link).filter(|p| p.stage == peers::PeerStage::Syncing)?;
        Some((peer.gets_snapshot(), self.peers.syncing(peer.gets_snapshot())))
    }

    /// The number of learners that are synchronizing with a snapshot (if `snapshot` is true) or without one.
    pub(crate) fn syncing_count(&self, snapshot: bool) -> usize {
        self.peers.syncing(snapshot)
    }

    /// If `link` belongs to a follower that has acknowledged NEWLEADER, returns its id and the last zxid that
    /// it has acknowledged.
    pub(crate) fn acked(&self, link: LinkId) -> Option<(ServerId, Zxid)> {
        let peer = self.peers.get(link).filter(|p| p.stage >= peers::PeerStage::Synced && !p.observer)?;
        Some((peer.server, peer.acked))
    }

    /// The members that are known to be in sync: the leader, and the followers that have been sent UPTODATE.
    pub(crate) fn synced(&self) -> BTreeSet<ServerId> {
        let with_vote = self.peers.active().filter(|(_, p)| !p.observer).map(|(_, p)| p.server);
        with_vote.chain([self.config.me]).collect()
    }

    /// Consumes the leader. Returns the recently committed transactions and the uncommitted proposals that
    /// follow them.
    pub(crate) fn into_history(self) -> (CommitWindow, VecDeque<Proposal>) {
        (self.window, self.outstanding.into_iter().map(|o| o.proposal).collect())
    }

    /// The name of the current phase, as ZooKeeper reports it.
    pub(crate) fn phase_name(&self) -> &'static str {
        self.stage.phase_name()
    }

    /// The links of all connected learners.
    pub(crate) fn links(&self) -> Vec<LinkId> {
        self.peers.iter().map(|(link, _)| link).collect()
    }

    /// Takes the next record of an answered ping: the id of the learner that answered, directly or through a
    /// relay, and the time at which the ping was sent, if known.
    pub(crate) fn pop_response(&mut self) -> Option<(ServerId, Option<Instant>)> {
        self.responses.pop()
    }

    /// The number of `sync` requests that are waiting for a commit or for a round of pings.
    pub(crate) fn pending_syncs(&self) -> usize {
        self.syncs.len()
    }

    /// Replaces the configurations that apply to future proposals. Outstanding proposals keep theirs.
    pub(crate) fn set_quorums(&mut self, quorums: Quorums) {
        self.quorums = quorums;
        self.electorate_version += 1;
        self.recheck_commits = true;
    }

    /// A counter that is incremented whenever [`Leader::synced`] or [`Leader::quorums`] may have changed.
    pub(crate) fn electorate_version(&self) -> u64 {
        self.electorate_version
    }

    /// Sends the reply to a learner's session revalidation, but not before the commit of `after`. The rules of
    /// [`Leader::sync`] apply.
    pub(crate) fn revalidated(&mut self, link: LinkId, answer: Revalidation, after: Zxid) {
        if let Some(peer) = self.peers.get(link) {
            self.revalidations.push(link, &peer.answers, answer, after);
            self.answer_revalidations();
        }
    }

    /// Whether `zxid` was proposed and is no longer outstanding. The start of the epoch counts as committed.
    fn has_committed(&self, zxid: Zxid) -> bool {
        zxid <= self.proposed && self.outstanding.front().is_none_or(|oldest| oldest.proposal.zxid > zxid)
    }

    fn answer_revalidations(&mut self) {
        while let Some(commit) = self.revalidations.next_commit().filter(|zxid| self.has_committed(*zxid)) {
            for (link, answer) in self.revalidations.take(commit) {
                self.send(link, Packet::with(PacketKind::Revalidate, Zxid(-1), answer.encode()));
            }
        }
    }

    /// Dispatches a packet according to the stage of its sender. A protocol violation closes only that
    /// learner's connection.
    fn handle_packet(&mut self, link: LinkId, packet: Packet, now: Instant) {
        self.peers.record_activity(link, now);
        let Some(stage) = self.peers.stage(link) else { return };
        let done = match stage {
            peers::PeerStage::Connected => self.handle_learner_info(link, &packet, now),
            peers::PeerStage::EpochSent => self.handle_ack_epoch(link, &packet, now),
            peers::PeerStage::Syncing => self.handle_sync_ack(link, &packet, now),
            peers::PeerStage::Synced | peers::PeerStage::Active => {
                self.handle_broadcast_packet(link, packet, now).map_err(HangupReason::from)
            }
            peers::PeerStage::Identified | peers::PeerStage::EpochAcked | peers::PeerStage::SearchingLog => {
                Err(LearnerViolation::OutOfTurn { kind: packet.kind }.into())
            }
        };
        if let Err(why) = done {
            self.hang_up(link, why);
        }
    }

    fn send(&mut self, link: LinkId, packet: Packet) {
        self.out.push_back(LeaderOutput::Send { link, item: ToLearner::Packet(packet) });
    }

    fn hang_up(&mut self, link: LinkId, why: HangupReason) {
        if self.peers.remove(link).is_some() {
            self.out.push_back(LeaderOutput::Hangup { link, why });
        }
        self.forget_link(link);
    }

    fn handle_link_lost(&mut self, link: LinkId) {
        self.peers.remove(link);
        self.forget_link(link);
    }

    /// Drops everything that was waiting for a closed link.
    fn forget_link(&mut self, link: LinkId) {
        self.electorate_version += 1;
        self.syncs.retain(|sync| sync.origin != SyncOrigin::Learner(link));
        self.revalidations.forget(link);
        self.hand_over_lost(link);
    }

    fn step_down(&mut self, why: StepDownReason) {
        if self.stage != LeaderStage::SteppedDown {
            self.stage = LeaderStage::SteppedDown;
            self.out.push_back(LeaderOutput::StepDown(why));
        }
    }

    fn give_up_on_quorum(&mut self, loss: QuorumLoss) {
        self.step_down(StepDownReason::NoQuorum(loss));
    }

    fn peer(&mut self, link: LinkId) -> Option<&mut LearnerPeer> {
        self.peers.get_mut(link)
    }

    /// The last zxid that is on disk in the leader's own log.
    fn durable_end(&self) -> Durable<Zxid> {
        self.durable.last_zxid
    }
}
