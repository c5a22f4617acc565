//! The follower's and the observer's side of ZAB (ZooKeeper's `Learner`, `Follower` and `Observer`).
//!
//! A [`Learner`] is created when an election has named another member as leader, and goes through the three
//! phases of the ZAB paper:
//!
//! 1. **Discovery** (`register.rs`). The learner identifies itself and accepts the leader's epoch.
//! 2. **Synchronization** (`sync.rs`). It makes its history equal to the leader's, adopts the epoch, and
//!    acknowledges NEWLEADER.
//! 3. **Broadcast** (`broadcast.rs`). It logs and acknowledges proposals, and applies them when they are
//!    committed.
//!
//! Any protocol violation makes the learner leave its leader, and the member then starts a new election.
//!
//! # Invariants
//!
//! * ACKEPOCH is sent only after `acceptedEpoch` is on disk, and reports the last zxid that is on disk.
//! * The ACK of NEWLEADER is sent only after two things are on disk, in this order: all transactions that
//!   preceded NEWLEADER, and `currentEpoch`. No other ACK is sent before it.
//! * The ACK of a proposal is sent only after the proposal is on disk. Each proposal gets its own ACK, in
//!   order, because a ZooKeeper leader counts them individually.
//! * A proposal that leaves a gap ends the connection. A duplicate is ignored before UPTODATE, and ends the
//!   connection after it.
//! * Each COMMIT must be for the oldest uncommitted proposal.
//! * A transaction or snapshot from a later epoch than the leader's is rejected. Otherwise the member's
//!   history would be ahead of its epoch files.

mod broadcast;
mod check;
mod io;
mod owners;
mod pings;
mod reasons;
mod register;
mod relay;
mod sync;

#[cfg(test)]
mod ping_tests;
#[cfg(test)]
mod relay_tests;
#[cfg(test)]
mod tests;

pub use io::{LearnerInput, LearnerOutput};
pub(crate) use owners::{MOVED_MARK, MOVED_OP};
pub(crate) use reasons::{LeaveReason, RelayHangupReason};
pub(crate) use relay::RelayConfig;

use super::types::{DurableState, Proposal};
use super::window::CommitWindow;
use crate::config::quorum::Ensemble;
use crate::peer_proto::{ForwardedRequest, Packet, PacketKind, SessionMove, Touch};
use crate::types::{Id, Instant, ServerId, Zxid};
use pings::Pings;
use relay::Relay;
use std::collections::VecDeque;
use std::time::Duration;

/// Maximum bytes of packets that a learner buffers while its disk installs a snapshot or truncates the log.
/// Beyond it, the learner disconnects from the leader and joins again.
const LEARNER_HELD_BYTES: usize = 256 << 20;

/// The settings that a learner needs.
#[derive(Clone, Debug)]
pub struct LearnerConfig {
    /// The id of this member.
    pub me: ServerId,
    /// Whether this member is an observer.
    pub observer: bool,
    /// The version of the active configuration.
    pub config_version: i64,
    /// `tickTime`.
    pub tick: Duration,
    /// `initLimit`, in ticks.
    pub init_limit: u32,
    /// `syncLimit`, in ticks.
    pub sync_limit: u32,
    /// `peerSilenceMs`. If it is `None`, silence is detected only through `syncLimit`.
    pub silence: Option<Duration>,
    /// `reconfigEnabled`.
    pub reconfig: bool,
    /// Set if the local history cannot be trusted. The learner then reports a last zxid of -1, which makes
    /// the leader send a snapshot.
    pub request_snapshot: bool,
    /// Set if this learner serves observers on behalf of the leader (`observerMasterPort`).
    pub relay: Option<RelayConfig>,
}

/// The learner's progress through the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LearnerStage {
    /// Connecting, or waiting for LEADERINFO.
    Registering,
    /// Writing `acceptedEpoch`. `counts` is true if the epoch is new to this member, so that its ACKEPOCH
    /// counts towards the leader's quorum.
    PersistingEpoch { counts: bool },
    /// ACKEPOCH has been sent. Waiting for DIFF, TRUNC or SNAP.
    Registered,
    /// Receiving the body of a snapshot.
    ReceivingSnapshot,
    /// Truncating the log to the zxid `to` or, if that is `None`, installing a snapshot. The database is then
    /// reloaded.
    Reloading { to: Option<Zxid> },
    /// Receiving the missing transactions.
    Syncing,
    /// NEWLEADER has arrived. Waiting for the history and `currentEpoch` to reach the disk.
    Adopting {
        /// The last transaction before NEWLEADER.
        end: Zxid,
    },
    /// NEWLEADER has been acknowledged. Waiting for UPTODATE.
    AwaitingUpToDate,
    /// In the broadcast phase, and serving clients.
    Serving,
    /// The learner has left its leader, and ignores all further input.
    Left,
}

/// The state machine of a follower or observer, for the duration of one connection to a leader.
///
/// The driver passes events to [`Learner::handle`], and calls [`Learner::timeout`] at the time returned by
/// [`Learner::poll_timeout`]. After each call it drains [`Learner::poll_output`].
#[derive(Clone, Debug)]
pub struct Learner {
    config: LearnerConfig,
    durable: DurableState,
    stage: LearnerStage,
    epoch: u32,
    /// The time from which the leader's silence is measured for `initLimit` and `syncLimit`.
    last_heard: Instant,
    /// See [`Learner::last_sign_of_life`].
    last_sign_of_life: Instant,
    pings: Pings,
    /// The last transaction that was appended to the log, whether or not it has reached the disk.
    last_appended: Zxid,
    /// The latest committed transactions.
    window: CommitWindow,
    /// The proposals that have been appended but not committed, in zxid order.
    uncommitted: VecDeque<Proposal>,
    /// The proposals that have not been acknowledged yet, in zxid order.
    to_ack: VecDeque<Zxid>,
    /// Packets that arrived during a disk operation that has to finish before they can be processed.
    held: VecDeque<Packet>,
    held_bytes: usize,
    /// The configuration that came with NEWLEADER. UPTODATE activates it.
    newleader_config: Option<Box<Ensemble>>,
    /// The last zxid that was reported to the driver as committed.
    reported_commit: Zxid,
    /// The observers that this learner serves, if it is a relay.
    relay: Option<Relay>,
    out: VecDeque<LearnerOutput>,
}

impl Learner {
    /// Creates a learner that is waiting for its connection to the leader. Its history is the whole durable
    /// log, so `window` must end where the log ends.
    pub fn new(config: LearnerConfig, promises: DurableState, window: CommitWindow, now: Instant) -> Learner {
        Learner {
            relay: config.relay.clone().map(|relay| Relay::new(relay, now)),
            config,
            stage: LearnerStage::Registering,
            epoch: 0,
            last_heard: now,
            last_sign_of_life: now,
            pings: Pings::default(),
            last_appended: *promises.last_zxid.get(),
            reported_commit: window.end(),
            durable: promises,
            window,
            uncommitted: VecDeque::new(),
            to_ack: VecDeque::new(),
            held: VecDeque::new(),
            held_bytes: 0,
            newleader_config: None,
            out: VecDeque::new(),
        }
    }

    /// Handles one input.
    pub fn handle(&mut self, input: LearnerInput, now: Instant) {
        if self.stage == LearnerStage::Left {
            return;
        }
        let done = match input {
            LearnerInput::Linked => {
                self.register(now);
                Ok(())
            }
            LearnerInput::Packet(packet) => {
                self.last_heard = now;
                let outcome = self.receive_packet(packet);
                self.record_sign_of_life(now);
                outcome
            }
            LearnerInput::Progress => {
                self.last_heard = now;
                self.handle_progress(now);
                Ok(())
            }
            LearnerInput::SnapshotReceived(zxid) => self.snapshot_received(zxid).map_err(LeaveReason::from),
            LearnerInput::Accepted(epoch) => {
                self.durable.accepted_epoch = epoch;
                self.handle_accepted_epoch_written(now)
            }
            LearnerInput::Current(epoch) => {
                self.durable.current_epoch = epoch;
                self.try_ack_newleader(now);
                Ok(())
            }
            LearnerInput::Logged(upto) => {
                self.durable.last_zxid = upto;
                // NEWLEADER may have been waiting for this write, and the ACK of NEWLEADER has to precede the
                // ACKs of proposals.
                self.try_ack_newleader(now);
                self.acknowledge();
                Ok(())
            }
            LearnerInput::Reloaded { last, window } => self.reloaded(last, window, now),
            LearnerInput::NotTruncated(cause) => Err(LeaveReason::NotTruncated { cause }),
            of_an_observer => {
                self.handle_observer_input(of_an_observer, now);
                Ok(())
            }
        };
        if let Err(why) = done {
            self.leave(why);
        }
    }

    fn handle_observer_input(&mut self, input: LearnerInput, now: Instant) {
        match input {
            LearnerInput::ObserverLinked { link } => self.observer_linked(link, now),
            LearnerInput::Observer { link, packet } => self.observer_packet(link, packet, now),
            LearnerInput::ObserverProgress { link } => self.observer_progress(link, now),
            LearnerInput::ObserverLost { link } => self.observer_lost(link),
            LearnerInput::LogSearched { link, view } => self.handle_log_searched(link, &view, now),
            _ => {}
        }
    }

    /// Processes a packet from the leader, or holds it until the current disk operation has finished.
    fn receive_packet(&mut self, packet: Packet) -> Result<(), LeaveReason> {
        if !self.must_hold_packets() {
            return self.handle_packet(packet);
        }
        self.held_bytes += Self::held_size(&packet);
        self.held.push_back(packet);
        if self.held_bytes > LEARNER_HELD_BYTES {
            return Err(LeaveReason::BufferFull);
        }
        Ok(())
    }

    fn held_size(packet: &Packet) -> usize {
        packet.data.as_ref().map_or(0, bytes::Bytes::len) + size_of::<Packet>()
    }

    /// Whether incoming packets have to wait, because an epoch, a snapshot or a truncation has not reached
    /// the disk yet.
    fn must_hold_packets(&self) -> bool {
        matches!(
            self.stage,
            LearnerStage::PersistingEpoch { .. }
                | LearnerStage::ReceivingSnapshot
                | LearnerStage::Reloading { .. }
        )
    }

    /// Processes the held packets in order, until none are left or one of them starts another disk operation
    /// for which the remaining packets have to wait.
    fn process_held_packets(&mut self) -> Result<(), LeaveReason> {
        while !self.must_hold_packets() && self.stage != LearnerStage::Left {
            let Some(packet) = self.held.pop_front() else { break };
            self.held_bytes -= Self::held_size(&packet);
            self.handle_packet(packet)?;
        }
        Ok(())
    }

    fn handle_packet(&mut self, packet: Packet) -> Result<(), LeaveReason> {
        match self.stage {
            LearnerStage::Registering => self.handle_leader_info(&packet),
            LearnerStage::Registered => Ok(self.handle_sync_mode(&packet)?),
            LearnerStage::Syncing | LearnerStage::Adopting { .. } | LearnerStage::AwaitingUpToDate => {
                Ok(self.handle_sync_packet(packet)?)
            }
            LearnerStage::Serving => Ok(self.handle_broadcast_packet(packet)?),
            LearnerStage::PersistingEpoch { .. }
            | LearnerStage::ReceivingSnapshot
            | LearnerStage::Reloading { .. }
            | LearnerStage::Left => Ok(()),
        }
    }

    /// When [`Learner::timeout`] has to be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        match self.stage {
            // The learner is waiting for its own disk and not for the leader. If that takes too long, the
            // leader closes the connection.
            LearnerStage::PersistingEpoch { .. } | LearnerStage::Reloading { .. } | LearnerStage::Left => {
                None
            }
            LearnerStage::Serving => {
                let silent = self.last_heard + self.config.tick * self.config.sync_limit;
                let relay = self.relay.as_ref().and_then(Relay::poll_timeout);
                Some(relay.map_or(silent, |relay| relay.min(silent)))
            }
            _ => Some(self.last_heard + self.config.tick * self.config.init_limit),
        }
    }

    /// Handles expired timers: leaves a silent leader, and pings the observers of a relay.
    pub fn timeout(&mut self, now: Instant) {
        let (limit, name) = match self.stage {
            LearnerStage::PersistingEpoch { .. } | LearnerStage::Reloading { .. } | LearnerStage::Left => {
                return;
            }
            LearnerStage::Serving => (self.config.sync_limit, "syncLimit"),
            _ => (self.config.init_limit, "initLimit"),
        };
        let due = self.last_heard + self.config.tick * limit;
        if now.since(due) > self.config.tick {
            // The timer is more than a tick late, so this process was paused and may have unread packets from
            // the leader. Allow one more tick to read them.
            self.last_heard = self.last_heard + now.since(due) + self.config.tick;
        } else if now >= due {
            return self.leave(LeaveReason::Timeout { setting: name });
        }
        if self.stage == LearnerStage::Serving {
            self.relay_timeout(now);
        }
    }

    /// Takes the next output.
    pub fn poll_output(&mut self) -> Option<LearnerOutput> {
        if self.out.is_empty() {
            self.report_commits();
        }
        self.out.pop_front()
    }

    /// Forwards a client's request to the leader.
    pub(crate) fn request(&mut self, request: &ForwardedRequest, auth: Vec<Id>) {
        let me = self.config.me;
        let zxid =
            self.relay.as_mut().map_or(owners::UNMARKED, |relay| relay.record_own_request(request, me));
        let data = Some(request.encode());
        self.send(Packet { kind: PacketKind::Request, zxid, data, auth });
    }

    /// Asks the leader whether a session is still valid.
    pub(crate) fn revalidate(&mut self, touch: Touch) {
        if let Some(relay) = &mut self.relay {
            relay.record_own_revalidation(touch.session, self.config.me);
        }
        self.send(Packet::with(PacketKind::Revalidate, SessionMove::UNDERSTOOD, touch.encode()));
    }

    pub(crate) fn is_receiving_snapshot(&self) -> bool {
        matches!(self.stage, LearnerStage::ReceivingSnapshot)
    }

    /// Whether the disk is installing a snapshot or truncating the log. No packets from the leader can be
    /// processed until it has finished.
    pub(crate) fn is_installing(&self) -> bool {
        matches!(self.stage, LearnerStage::Reloading { .. })
    }

    /// The leader's epoch, or 0 before LEADERINFO has arrived.
    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Whether the learner has received UPTODATE and serves clients.
    #[cfg(test)]
    pub(crate) fn is_serving(&self) -> bool {
        self.stage == LearnerStage::Serving
    }

    /// The name of the current phase, as ZooKeeper reports it.
    pub(crate) fn phase_name(&self) -> &'static str {
        match self.stage {
            LearnerStage::Registering | LearnerStage::PersistingEpoch { .. } | LearnerStage::Registered => {
                "discovery"
            }
            LearnerStage::Serving | LearnerStage::Left => "broadcast",
            _ => "synchronization",
        }
    }

    /// Consumes the learner. Returns the recently committed transactions, and the proposals after them that
    /// were appended but are not known to be committed.
    pub(crate) fn into_history(self) -> (CommitWindow, VecDeque<Proposal>) {
        (self.window, self.uncommitted)
    }

    fn send(&mut self, packet: Packet) {
        if self.stage != LearnerStage::Left {
            self.report_commits();
            self.out.push_back(LearnerOutput::Send(packet));
        }
    }

    fn leave(&mut self, why: LeaveReason) {
        if self.stage != LearnerStage::Left {
            self.stage = LearnerStage::Left;
            self.out.push_back(LearnerOutput::Leave(why));
        }
    }
}
