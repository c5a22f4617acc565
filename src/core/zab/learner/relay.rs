//! A *relay*: a follower that serves observers on behalf of the leader (ZooKeeper's `ObserverMaster`). A
//! member of a standby site does the same for the other members of its site.
//!
//! The relay synchronizes each observer from its own history, and then sends it every commit that it
//! receives. It forwards the observers' requests to the leader over its own connection. The leader replies in
//! the order of the requests, which is how the relay matches each reply to its sender.
//!
//! # Invariants
//!
//! * Only observers are served, and only while the relay itself is in the broadcast phase.
//! * From the moment its sync stream is chosen, an observer receives every commit.
//! * An observer that is ahead of the relay in the current epoch is rejected, so that it never has to
//!   truncate committed transactions.
//! * A reply from the leader goes to the sender of the oldest matching request. If that observer has
//!   disconnected, the reply is dropped.

use super::owners::{MOVED_MARK, SessionOwners};
use super::reasons::{ObserverViolation, RelayHangupReason};
use super::{Learner, LearnerOutput, LearnerStage};
use crate::limits::LEADER_LINKS;
use crate::peer_proto::payload::{PROTOCOL, encode_number};
use crate::peer_proto::{
    Activation, ForwardedRequest, LearnerInfo, Packet, PacketKind, Ping, PingRound, Pong, Revalidation, Touch,
};
use crate::types::{Instant, LinkId, ServerId, SessionId, Zxid, mutant};
use crate::zab::choice::{SyncMode, choose, choose_by_log, sync_stream};
use crate::zab::leader::ToLearner;
use crate::zab::peers::{LearnerPeer, LearnerPeers, PeerStage as At, StreamSource};
use crate::zab::responses::Responses;
use crate::zab::types::{LogView, Proposal};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Maximum number of active sessions that a relaying follower collects from its observers between two pings
/// of the leader. Further sessions are left for a later ping. A leader is not expected to have more sessions
/// than this.
const RELAY_TOUCHES: usize = 1 << 20;

/// The settings that a relay needs.
#[derive(Clone, Debug)]
pub struct RelayConfig {
    /// `forceSnapshotSync`: whether every observer is sent a snapshot.
    pub force_snapshot: bool,
    /// Whether observers may be synchronized from the log on disk (`snapshotSizeFactor` is not negative).
    pub from_log: bool,
    /// `leader.maxConcurrentSnapSyncs`.
    pub max_snap_syncs: usize,
    /// `leader.maxConcurrentDiffSyncs`.
    pub max_diff_syncs: usize,
    /// The text of the newest configuration, which is sent in NEWLEADER.
    pub text: Arc<str>,
}

/// The observers of a relay, and their pending requests.
#[derive(Clone, Debug)]
pub(super) struct Relay {
    config: RelayConfig,
    peers: LearnerPeers,
    /// The sender of each `sync` that the leader has not answered, oldest first. `None` is the relay itself.
    syncs: VecDeque<Option<LinkId>>,
    /// For each session, the senders of its pending revalidations, oldest first. An entry is an observer's
    /// link and the session timeout, or `None` for the relay itself.
    revalidations: BTreeMap<SessionId, VecDeque<Option<(LinkId, i32)>>>,
    owners: SessionOwners,
    /// The sessions that observers have reported as active since the last report to the leader, with their
    /// timeouts.
    touches: BTreeMap<SessionId, i32>,
    /// The observers that have answered a ping since that report.
    responses: Responses,
    next_ping: Instant,
    /// The last round of this relay's own pings.
    round: PingRound,
}

impl Relay {
    pub(crate) fn new(config: RelayConfig, now: Instant) -> Relay {
        Relay {
            config,
            peers: LearnerPeers::default(),
            syncs: VecDeque::new(),
            revalidations: BTreeMap::new(),
            owners: SessionOwners::default(),
            touches: BTreeMap::new(),
            responses: Responses::default(),
            next_ping: now,
            round: PingRound::NEWLEADER,
        }
    }

    /// Records a request of one of the relay's own clients, and returns the zxid field for its packet.
    pub(crate) fn record_own_request(&mut self, request: &ForwardedRequest, me: ServerId) -> Zxid {
        if request.is_sync() {
            self.syncs.push_back(None);
        }
        self.owners.mark(request, me)
    }

    /// Records a revalidation that the relay requested for one of its own clients.
    pub(crate) fn record_own_revalidation(&mut self, session: SessionId, me: ServerId) {
        self.owners.resumed(session, me);
        self.revalidations.entry(session).or_default().push_back(None);
    }

    /// Removes the oldest pending `sync`, which the leader has just answered. Returns the observer that sent
    /// it, or `None` if it was the relay's own.
    pub(crate) fn sync_answered(&mut self) -> Option<LinkId> {
        self.syncs.pop_front().flatten()
    }

    /// Handles the leader's reply to a revalidation by removing the oldest pending request for that session.
    /// Returns the observer that sent the request, or `None` if the request was the relay's own.
    ///
    /// If an observer asked and the session is valid, the session is also recorded as active.
    pub(crate) fn revalidation_answered(&mut self, word: Revalidation) -> Option<LinkId> {
        let waiting = self.revalidations.get_mut(&word.session)?;
        let first = waiting.pop_front().flatten();
        if waiting.is_empty() {
            self.revalidations.remove(&word.session);
            if !word.valid {
                self.owners.ended(word.session);
            }
        }
        let (link, timeout) = first?;
        if word.valid {
            self.record_touches(&[Touch { session: word.session, timeout }]);
        }
        Some(link)
    }

    /// Records sessions as active, for the next report to the leader.
    fn record_touches(&mut self, touches: &[Touch]) {
        for touch in touches {
            if self.touches.len() < RELAY_TOUCHES || self.touches.contains_key(&touch.session) {
                self.touches.insert(touch.session, touch.timeout);
            }
        }
    }

    /// Takes the active sessions of the observers, and merges them with the relay's `own` into one report for
    /// the leader.
    pub(crate) fn add_touches(&mut self, own: &[Touch]) -> Vec<Touch> {
        let mut all = std::mem::take(&mut self.touches);
        all.extend(own.iter().map(|touch| (touch.session, touch.timeout)));
        all.into_iter().map(|(session, timeout)| Touch { session, timeout }).collect()
    }

    /// Takes the entries that report to the leader which observers have answered. They must be sent after the
    /// sessions of those observers.
    pub(crate) fn take_responses(&mut self, now: Instant) -> impl Iterator<Item = Touch> + use<> {
        self.responses.take_entries(now).filter(|_| !mutant::on("silent-observer-unreported"))
    }

    /// When the observers are next pinged, or `None` if there are none.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        (self.peers.len() > 0).then_some(self.next_ping)
    }
}

impl Learner {
    /// Whether this learner currently accepts observers.
    pub(crate) fn serves_observers(&self) -> bool {
        self.relay.is_some() && self.stage == LearnerStage::Serving
    }

    /// The links of all connected observers.
    pub(crate) fn observers(&self) -> Vec<LinkId> {
        self.relay.iter().flat_map(|relay| relay.peers.iter().map(|(link, _)| link)).collect()
    }

    /// The number of observers that have been sent UPTODATE and do not lag.
    pub(crate) fn synced_observers(&self) -> usize {
        let limit = self.config.tick * self.config.sync_limit;
        let active = self.relay.iter().flat_map(|relay| relay.peers.active());
        active.filter(|(_, peer)| peer.keeps_up(limit, self.last_heard)).count()
    }

    /// Updates the version of the active configuration and the text of the newest one, after a configuration
    /// was proposed or activated.
    pub(crate) fn set_configuration(&mut self, version: i64, text: Arc<str>) {
        self.config.config_version = version;
        if let Some(relay) = &mut self.relay {
            relay.config.text = text;
        }
    }

    pub(super) fn observer_linked(&mut self, link: LinkId, now: Instant) {
        match &mut self.relay {
            Some(relay) if self.stage == LearnerStage::Serving && relay.peers.len() < LEADER_LINKS => {
                relay.peers.insert(link, LearnerPeer::new(now));
            }
            _ => self.hang_up(link, RelayHangupReason::NotAccepting),
        }
    }

    pub(super) fn observer_lost(&mut self, link: LinkId) {
        if let Some(relay) = &mut self.relay {
            relay.peers.remove(link);
        }
    }

    pub(super) fn observer_progress(&mut self, link: LinkId, now: Instant) {
        if let Some(relay) = &mut self.relay {
            relay.peers.record_activity(link, now);
        }
    }

    /// Dispatches a packet according to the stage of the observer. A protocol violation closes only that
    /// observer's connection.
    pub(super) fn observer_packet(&mut self, link: LinkId, packet: Packet, now: Instant) {
        self.observer_progress(link, now);
        let Some(stage) = self.relay.as_ref().and_then(|relay| relay.peers.stage(link)) else { return };
        let done = match stage {
            At::Connected => self.handle_observer_info(link, &packet),
            At::EpochSent => self.handle_observer_ack_epoch(link, &packet, now),
            At::Syncing => self.observer_synced(link, &packet, now),
            At::Active => self.handle_observer_broadcast_packet(link, packet),
            At::Identified | At::EpochAcked | At::SearchingLog | At::Synced => {
                Err(ObserverViolation::OutOfTurn { kind: packet.kind }.into())
            }
        };
        if let Err(why) = done {
            self.hang_up(link, why);
        }
    }

    /// Handles OBSERVERINFO. The epoch is already established, so LEADERINFO is sent immediately.
    fn handle_observer_info(&mut self, link: LinkId, packet: &Packet) -> Result<(), RelayHangupReason> {
        if packet.kind != PacketKind::ObserverInfo {
            return Err(ObserverViolation::ExpectedObserverInfo { kind: packet.kind }.into());
        }
        let data = packet.data.clone().unwrap_or_default();
        let info = LearnerInfo::decode(&data).map_err(ObserverViolation::Malformed)?;
        if info.protocol < PROTOCOL {
            return Err(RelayHangupReason::OldProtocol { version: info.protocol });
        }
        if info.config_version.is_some_and(|version| version > self.config.config_version) {
            return Err(RelayHangupReason::NewerConfig);
        }
        let Some(relay) = &mut self.relay else { return Ok(()) };
        let server = info.server.unwrap_or_else(|| relay.peers.assign_id());
        if server == self.config.me {
            return Err(RelayHangupReason::SameId { server });
        }
        let older = relay.peers.other_links_of(server, link);
        if let Some(peer) = relay.peers.get_mut(link) {
            (peer.server, peer.observer, peer.stage) = (server, true, At::EpochSent);
        }
        for older in older {
            self.hang_up(older, RelayHangupReason::Replaced { server });
        }
        let zxid = Zxid::new(self.epoch, 0);
        self.send_to_observer(link, Packet::with(PacketKind::LeaderInfo, zxid, encode_number(PROTOCOL)));
        Ok(())
    }

    /// Handles an observer's ACKEPOCH, and chooses how to synchronize it.
    fn handle_observer_ack_epoch(
        &mut self,
        link: LinkId,
        packet: &Packet,
        now: Instant,
    ) -> Result<(), RelayHangupReason> {
        if packet.kind != PacketKind::AckEpoch {
            return Err(ObserverViolation::ExpectedAckEpoch { kind: packet.kind }.into());
        }
        let last = packet.zxid;
        let end = self.window.end();
        // An observer logs only committed transactions. If it is ahead in the current epoch, it got them from
        // a faster member, and TRUNC would remove committed data.
        if last > end && last.epoch() == self.epoch {
            return Err(RelayHangupReason::Ahead { last, end });
        }
        let Some(relay) = &mut self.relay else { return Ok(()) };
        let from_log = relay.peers.try_use_log(link) && relay.config.from_log;
        let choice = match relay.config.force_snapshot {
            true => SyncMode::Snapshot,
            false => choose(&self.window, last, from_log),
        };
        let Some(peer) = relay.peers.get_mut(link) else { return Ok(()) };
        peer.last_zxid = last;
        peer.holds_clients = packet.has_held_clients();
        if choice == SyncMode::SearchLog {
            peer.stage = At::SearchingLog;
            self.out.push_back(LearnerOutput::FindInLog { link, zxid: last });
            return Ok(());
        }
        self.observer_stream(link, choice, None, now)
    }

    /// Starts an observer's sync stream once the log on disk has been searched.
    pub(super) fn handle_log_searched(&mut self, link: LinkId, view: &LogView, now: Instant) {
        let peer = self.relay.as_ref().and_then(|relay| relay.peers.get(link));
        let Some(peer) = peer.filter(|p| p.stage == At::SearchingLog) else { return };
        let choice = choose_by_log(peer.last_zxid, &view.for_learner(peer.holds_clients));
        if let Err(why) = self.observer_stream(link, choice, view.floor, now) {
            self.hang_up(link, why);
        }
    }

    /// Queues an observer's whole sync stream, followed by NEWLEADER.
    fn observer_stream(
        &mut self,
        link: LinkId,
        choice: SyncMode,
        floor: Option<Zxid>,
        now: Instant,
    ) -> Result<(), RelayHangupReason> {
        // The log has to supply everything up to the start of the window. If the local log is not durable
        // that far yet, only a snapshot is possible.
        let unreadable = floor.is_some() && *self.durable.last_zxid.get() < self.window.start();
        let choice = if unreadable { SyncMode::Snapshot } else { choice };
        let snapshot = matches!(choice, SyncMode::Snapshot | SyncMode::SearchLog);
        let Some(relay) = &mut self.relay else { return Ok(()) };
        let limit = if snapshot { relay.config.max_snap_syncs } else { relay.config.max_diff_syncs };
        if relay.peers.syncing(snapshot) >= limit {
            return Err(RelayHangupReason::TooManySyncs { limit });
        }
        if let Some(peer) = relay.peers.get_mut(link) {
            peer.stage = At::Syncing;
            peer.source = StreamSource::of(choice, floor);
            peer.last_heard = now;
        }
        let text = Bytes::copy_from_slice(relay.config.text.as_bytes());
        // A snapshot is taken of the applied state, so all commits have to be output before it.
        self.report_commits();
        for item in sync_stream(&self.window, choice, floor) {
            self.out.push_back(LearnerOutput::ToObserver { link, item });
        }
        self.send_to_observer(link, Packet::with(PacketKind::NewLeader, Zxid::new(self.epoch, 0), text));
        Ok(())
    }

    /// Handles an observer's ACK of NEWLEADER, and replies with UPTODATE.
    fn observer_synced(
        &mut self,
        link: LinkId,
        packet: &Packet,
        now: Instant,
    ) -> Result<(), RelayHangupReason> {
        if packet.kind != PacketKind::Ack || packet.zxid != Zxid::new(self.epoch, 0) {
            return Err(
                ObserverViolation::ExpectedNewLeaderAck { kind: packet.kind, zxid: packet.zxid }.into()
            );
        }
        let needs = self.next_answer();
        if let Some(relay) = &mut self.relay
            && let Some(peer) = relay.peers.get_mut(link)
        {
            relay.responses.record_join(peer.server);
            peer.stage = At::Active;
            peer.answers.record_newleader(needs);
        }
        self.send_to_observer(link, Packet::bare(PacketKind::UpToDate, Zxid(-1)));
        // Like an Oxkeeper leader, the relay pings directly after UPTODATE, so that the observer learns right
        // away that the relay uses numbered pings.
        if self.has_native_leader() {
            self.ping_observers(now);
        }
        Ok(())
    }

    /// Handles a packet from an observer after UPTODATE. Requests and revalidations are forwarded to the
    /// leader.
    fn handle_observer_broadcast_packet(
        &mut self,
        link: LinkId,
        packet: Packet,
    ) -> Result<(), RelayHangupReason> {
        let needs = self.next_answer();
        let Some(relay) = &mut self.relay else { return Ok(()) };
        let Some(sender) = relay.peers.get(link).map(|peer| peer.server) else { return Ok(()) };
        let data = packet.data.clone().unwrap_or_default();
        match packet.kind {
            // This is the second ACK of NEWLEADER, which needs no action.
            PacketKind::Ack => {}
            PacketKind::Ping => {
                let mut touches = Touch::decode_list(&data).map_err(ObserverViolation::Malformed)?;
                let pong = Pong::from_zxid(packet.zxid);
                if let Some(peer) = relay.peers.get_mut(link) {
                    relay.responses.record(peer.server, peer.ping_timer.answered(pong.round), &mut touches);
                }
                relay.record_touches(&touches);
                if let Some(peer) = relay.peers.get_mut(link).filter(|_| pong.round <= relay.round) {
                    peer.answers.record(pong, needs);
                    peer.record_lag(packet.zxid);
                }
            }
            PacketKind::Revalidate => {
                let touch = Touch::decode(&data).map_err(ObserverViolation::Malformed)?;
                relay.owners.resumed(touch.session, sender);
                relay.revalidations.entry(touch.session).or_default().push_back(Some((link, touch.timeout)));
                self.send(Packet::with(PacketKind::Revalidate, packet.zxid, touch.encode()));
            }
            PacketKind::Request => {
                let request = ForwardedRequest::decode(&data).map_err(ObserverViolation::Malformed)?;
                // A SYNC reply does not identify its request, so the relay has to remember the sender. A
                // write needs no such record, because its reply is the commit, which all observers get.
                if request.is_sync() {
                    relay.syncs.push_back(Some(link));
                }
                // The observer may itself be a relay, whose mark must reach the leader.
                let zxid =
                    if packet.zxid == MOVED_MARK { MOVED_MARK } else { relay.owners.mark(&request, sender) };
                self.send(Packet { zxid, ..packet });
            }
            other => return Err(ObserverViolation::UnexpectedPacket { kind: other }.into()),
        }
        Ok(())
    }

    /// Sends a committed transaction to every observer whose sync stream has begun.
    pub(super) fn inform_observers(&mut self, proposal: &Proposal, designated: Option<ServerId>) {
        let Some(relay) = &mut self.relay else { return };
        if let Some(session) = proposal.closed_session() {
            relay.owners.ended(session);
        }
        let packet = match designated {
            None => Packet::with(PacketKind::Inform, proposal.zxid, proposal.bytes.clone()),
            Some(leader) => {
                let activation = Activation { leader, txn: proposal.bytes.clone() };
                Packet::with(PacketKind::InformAndActivate, proposal.zxid, activation.encode())
            }
        };
        let recipients: Vec<LinkId> =
            relay.peers.iter().filter(|(_, p)| p.stage >= At::Syncing).map(|(link, _)| link).collect();
        for link in recipients {
            self.send_to_observer(link, packet.clone());
        }
    }

    /// Forwards a reply from the leader to an observer, unless that observer has disconnected.
    pub(super) fn answer_observer(&mut self, link: LinkId, packet: Packet) {
        if self.relay.as_ref().is_some_and(|relay| relay.peers.stage(link).is_some()) {
            self.send_to_observer(link, packet);
        }
    }

    /// If the ping timer has expired, disconnects silent observers and pings the others.
    pub(super) fn relay_timeout(&mut self, now: Instant) {
        let tick = self.config.tick;
        let limit =
            |stage| tick * if stage == At::Active { self.config.sync_limit } else { self.config.init_limit };
        let Some(relay) = self.relay.as_mut().filter(|relay| now >= relay.next_ping) else { return };
        let silent =
            |p: &LearnerPeer| p.stage != At::SearchingLog && now.since(p.last_heard) >= limit(p.stage);
        let gone: Vec<LinkId> = relay.peers.iter().filter(|(_, p)| silent(p)).map(|(link, _)| link).collect();
        for link in gone {
            self.hang_up(link, RelayHangupReason::Silent);
        }
        self.ping_observers(now);
    }

    /// The lowest round of the leader that this relay has not answered yet.
    fn next_answer(&self) -> PingRound {
        self.pings.last.map_or(PingRound::NEWLEADER, |ping| ping.round).next()
    }

    /// Handles a ping from the leader on behalf of the observers: vouches for their answers, and pings them
    /// at about the rate of the leader's regular rounds.
    pub(super) fn relay_ping(&mut self, ping: Ping, now: Instant) {
        let Some(relay) = &mut self.relay else { return };
        if let Some(vouched) = ping.vouched {
            for (_, peer) in relay.peers.iter_mut() {
                peer.answers.confirm(vouched);
            }
        }
        // `ping_observers` sets the timer two intervals ahead, so the first condition holds once half an
        // interval has passed since the observers were last pinged. The second condition detects a timer that
        // was set before the leader's interval was known.
        let left = relay.next_ping.since(now);
        if left <= ping.interval * 3 / 2 || left > ping.interval * 2 {
            relay.next_ping = now;
            self.relay_timeout(now);
        }
    }

    /// Pings all observers that have been sent UPTODATE. If the leader is not an Oxkeeper server, these are
    /// plain ZooKeeper pings, which vouch for nothing.
    fn ping_observers(&mut self, now: Instant) {
        let Some(relay) = &mut self.relay else { return };
        // Normally each ping of the relay is triggered by a ping from the leader. While the leader's pings
        // are delayed by a large proposal, this timer triggers the relay's pings instead, so that the
        // observers still see that the relay is alive.
        let interval = self.pings.last.map(|ping| ping.interval * 2);
        relay.next_ping = now + interval.unwrap_or(self.config.tick / 2);
        if interval.is_none() && now.since(self.last_heard) > self.config.tick {
            // The leader has been silent for a tick. An observer would take a plain ping as a sign that the
            // leader is alive, and would keep answering its clients.
            return;
        }
        relay.round = relay.round.next();
        for (link, peer) in relay.peers.iter_mut().filter(|(_, peer)| peer.stage == At::Active) {
            let packet = match interval {
                Some(interval) => {
                    peer.ping_timer.sent(relay.round, now);
                    Ping { round: relay.round, interval, vouched: peer.answers.vouched() }.to_packet()
                }
                None => Packet::bare(PacketKind::Ping, self.window.end()),
            };
            self.out.push_back(LearnerOutput::ToObserver { link, item: ToLearner::Packet(packet) });
        }
    }

    fn send_to_observer(&mut self, link: LinkId, packet: Packet) {
        self.out.push_back(LearnerOutput::ToObserver { link, item: ToLearner::Packet(packet) });
    }

    fn hang_up(&mut self, link: LinkId, why: RelayHangupReason) {
        self.observer_lost(link);
        self.out.push_back(LearnerOutput::HangUp { link, why });
    }
}
