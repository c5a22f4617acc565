//! The traffic between members: election notifications, and the quorum connections between leaders and
//! learners.
//!
//! Messages travel as bytes, and are encoded and decoded by the production codecs. A notification that cannot
//! be sent is kept until a newer one replaces it, as in a queue of length one.

use super::admission::Gate;
use super::dials::Purpose;
use super::members::{Link, Process};
use super::{Event, World};
use crate::book::id;
use crate::check::{Observation, sessions_in};
use crate::heap::{MS, SECOND};
use crate::history::count_up_to;
use crate::net::{MemberIndex, Port, retransmission};
use bytes::BytesMut;
use oxkeeper_core::disk_worker::{SnapshotReceiveError, SnapshotReceiver, SnapshotSender};
use oxkeeper_core::member::{LinkItem, MemberInput, OpenSnapshot};
use oxkeeper_core::peer_proto::codec::write_packet;
use oxkeeper_core::peer_proto::{Heartbeat, Notification, Packet, PacketKind, Probe};
use oxkeeper_core::types::{LinkId, ServerRole, Zxid};
use std::hash::Hash;

/// The maximum size of a packet's payload.
const PACKET_BYTES: usize = 4 << 20;
/// The number of bytes of a snapshot that are sent in one piece.
const CHUNK: usize = 16 << 10;

impl World {
    /// Sends an election notification.
    pub(super) fn notify(&mut self, from: MemberIndex, to: MemberIndex, note: &Notification) {
        self.see(&Observation::Voted { who: from, note });
        let mut bytes = Vec::new();
        note.encode(&mut bytes);
        bytes.hash(&mut self.hash);
        if self.machines.get(to).is_none_or(|machine| machine.clone_of.is_some()) {
            return;
        }
        // Two machines with one id take the connection from each other, so either may get the notification.
        if let Some(clone) = self.machines.iter().position(|machine| machine.clone_of == Some(to))
            && self.rng.below(2) == 0
        {
            self.carry_note(from, clone, bytes);
        } else if self.plan.shape.dials {
            self.post(from, to, |channel| channel.post(bytes.into(), note.state));
        } else if self.net.connects(from, to, Port::Election) {
            self.carry_note(from, to, bytes);
        } else {
            self.net.waiting.insert((from, to), bytes);
        }
    }

    /// Sends a heartbeat. A heartbeat that cannot be sent is dropped, because the next one follows soon.
    pub(super) fn heartbeat(&mut self, from: MemberIndex, to: MemberIndex, heartbeat: &Heartbeat) {
        let mut bytes = Vec::new();
        heartbeat.encode(&mut bytes);
        if self.plan.shape.dials {
            self.post(from, to, |channel| channel.post_heartbeat(bytes.into()));
        } else if self.net.connects(from, to, Port::Election) {
            self.carry_note(from, to, bytes);
        }
    }

    /// Sends a probe. Without dialling, one that cannot be sent is dropped, like a heartbeat.
    pub(super) fn probe(&mut self, from: MemberIndex, to: MemberIndex, probe: &Probe) {
        assert!(!self.plan.shape.is_zookeeper(from), "a member that stands for ZooKeeper sends a probe");
        let mut bytes = Vec::new();
        probe.encode(&mut bytes);
        let now = self.now(from).mono;
        if self.machines.get(to).is_none_or(|machine| machine.clone_of.is_some()) {
            return;
        }
        if self.plan.shape.dials && probe.is_question {
            self.post(from, to, |channel| channel.post_question(bytes.into(), now));
        } else if self.plan.shape.dials {
            self.post(from, to, |channel| channel.post_answer(bytes.into()));
        } else if self.net.connects(from, to, Port::Election) {
            self.carry_note(from, to, bytes);
        }
    }

    /// Sends a message to an election port in a run that does not simulate dialling. In such a run, any two
    /// running members are connected.
    fn carry_note(&mut self, from: MemberIndex, to: MemberIndex, bytes: Vec<u8>) {
        if self.machines[to].process.is_none() {
            let wait = 2 * self.net.draw_delay(from, to);
            let life = self.machines[from].life;
            self.heap.after(wait, Event::PeerLost { at: from, peer: to, life });
            return;
        }
        let at = self.net.note_arrival(from, to, self.heap.now());
        let life = self.machines[to].life;
        self.heap.at(at, Event::Note { from, to, life, bytes });
    }

    /// Delivers a notification, probe or heartbeat that has arrived at an election port.
    pub(super) fn receive_note(&mut self, from: MemberIndex, to: MemberIndex, bytes: &[u8]) {
        if let Some(heartbeat) = Heartbeat::decode(bytes) {
            return self
                .send_input(to, MemberInput::Heartbeat { from: id(from), heartbeat: Box::new(heartbeat) });
        }
        if let Some(probe) = Probe::decode(bytes) {
            if !self.are_native(from, to) {
                return;
            }
            self.trace(|| format!("{} hears {}: {probe:?}", id(to), id(from)));
            let from = self.machines[from].clone_of.unwrap_or(from);
            return self.send_input(to, MemberInput::Probe { from: id(from), probe });
        }
        match Notification::decode(bytes) {
            Ok(Some(mut note)) => {
                note.history.take_if(|_| !self.are_native(from, to));
                self.trace(|| format!("{} hears {}: {note:?}", id(to), id(from)));
                self.note_heard(from, to);
                let from = self.machines[from].clone_of.unwrap_or(from);
                self.send_input(to, MemberInput::Notification { from: id(from), note });
            }
            other => panic!("a notification of our own does not decode: {other:?}"),
        }
    }

    pub(super) fn peer_lost(&mut self, at: MemberIndex, peer: MemberIndex) {
        self.forget_heard();
        self.send_input(at, MemberInput::PeerLost(id(peer)));
    }

    /// Starts connecting to the quorum port of `to` or, if `relay` is set, to the port on which `to` serves
    /// observers.
    pub(super) fn dial(&mut self, from: MemberIndex, link: u64, to: MemberIndex, relay: bool) {
        if self.plan.shape.dials {
            return self.begin_dial(from, to, Purpose::Link { link, relay });
        }
        let wait = 2 * self.net.draw_delay(from, to);
        let life = self.machines[from].life;
        match self.net.accepts(from, to) {
            true => {
                if self.net.handshake_delay > 0 {
                    self.heap.after(wait, Event::Reached { who: from, link, life });
                }
                self.heap
                    .after(wait + self.net.handshake_delay, Event::Dialled { from, to, link, life, relay });
            }
            // The attempt gets no answer, and fails after `cnxTimeout`.
            false => self.heap.after(5 * SECOND, Event::Refused { who: from, link, life }),
        }
    }

    /// Returns whether a member is listening on its quorum port or, if `relay` is set, on its port for
    /// observers.
    pub(super) fn accepts_links(&self, who: MemberIndex, relay: bool) -> bool {
        let leads = self.book.members[who].role == oxkeeper_core::types::ServerRole::Leader;
        let listens = |host: &Process| if relay { host.member.status().serves_observers } else { leads };
        self.machines[who].process.as_ref().is_some_and(listens)
    }

    /// Handles a connection request that has arrived at `to`, which accepts it if it is listening.
    pub(super) fn dialled(&mut self, from: MemberIndex, to: MemberIndex, link: u64, relay: bool) {
        let life = self.machines[from].life;
        let listens = self.accepts_links(to, relay);
        let Some(host) = self.machines[to].process.as_mut().filter(|_| listens) else {
            let wait = self.net.draw_delay(to, from);
            self.heap.after(wait, Event::Refused { who: from, link, life });
            return;
        };
        host.next_link += 2;
        let number = host.next_link;
        let lives = (life, self.machines[to].life);
        let pipe = self.net.connect((from, link), (to, number), lives);
        self.add_link(to, number, pipe, from, false);
        self.add_link(from, link, pipe, to, true);
        self.send_input(from, MemberInput::LinkUp { link: LinkId(link) });
    }

    fn add_link(&mut self, who: MemberIndex, number: u64, pipe: u64, peer: MemberIndex, known: bool) {
        let is_examined = !known && self.plan.shape.protections.is_some() && !self.is_old(who);
        let gate = if is_examined { Gate::Unseen } else { Gate::Open };
        if let Some(p) = &mut self.machines[who].process {
            p.links.insert(number, Link { pipe, peer, inbox: BytesMut::new(), receiver: None, known, gate });
        }
    }

    /// Sends packets, a range of the log or a snapshot over a quorum connection.
    pub(super) fn send(&mut self, who: MemberIndex, link: u64, item: LinkItem) {
        let Some((pipe, peer)) =
            self.machines[who].process.as_ref().and_then(|p| p.links.get(&link)).map(|l| (l.pipe, l.peer))
        else {
            if let LinkItem::Bytes(bytes) = item {
                self.observe_sent_to_stranger(who, link, &bytes);
            }
            return;
        };
        match item {
            LinkItem::Bytes(bytes) => {
                self.observe_sent(who, peer, pipe, &bytes);
                self.write_to_pipe(pipe, who, Some(bytes.to_vec()));
            }
            LinkItem::Log { after, upto } => {
                self.send_log(who, pipe, after, upto);
                self.schedule_sent(who, link, pipe);
            }
            LinkItem::Snapshot(snapshot) => {
                self.send_snapshot(who, pipe, snapshot);
                self.schedule_sent(who, link, pipe);
            }
        }
    }

    /// Schedules the report that a snapshot or a range of the log has been sent. The report comes only when
    /// the last byte has arrived, so the learner still has to catch up on the transactions that are written
    /// in the meantime.
    fn schedule_sent(&mut self, who: MemberIndex, link: u64, pipe: u64) {
        let Some(p) = self.net.pipes.get(&pipe) else { return };
        let at = p.last_arrival[p.end(who)].max(self.heap.now());
        let life = self.machines[who].life;
        self.heap.at(at, Event::Sent { who, link, life });
    }

    /// Decodes outgoing packets and passes them to the checkers.
    fn observe_sent(&mut self, who: MemberIndex, to: MemberIndex, pipe: u64, bytes: &[u8]) {
        let mut rest = BytesMut::from(bytes);
        while let Ok(Some(packet)) = Packet::decode(&mut rest, PACKET_BYTES) {
            if packet.kind == PacketKind::NewLeader {
                self.note_initial(who, packet.zxid);
            }
            self.trace(|| format!("{} -> {}: {:?} {}", id(who), id(to), packet.kind, packet.zxid));
            if self.is_outsider(to) && self.net.pipes.get(&pipe).is_some_and(|p| p.acceptor.0 == who) {
                self.observe_disclosure(who, id(self.machines[to].clone_of.unwrap_or(to)), &packet);
            }
            let disk = self.machines[who].disk.clone();
            let seen = Observation::Sent { who, pipe, packet: &packet, disk: &disk };
            match matches!(packet.kind, PacketKind::Ack | PacketKind::AckEpoch) {
                true => self.see_ack(&seen),
                false => self.see(&seen),
            }
        }
    }

    /// Records the initial history of an epoch when its first NEWLEADER is sent. That history consists of all
    /// transactions from earlier epochs in the leader's log.
    fn note_initial(&mut self, who: MemberIndex, epoch: Zxid) {
        let log = &self.book.members[who].log;
        let last = log.iter().rev().find(|e| e.zxid < epoch.0);
        let initial = last.map_or((0, 0), |e| (e.zxid, e.chain));
        self.book.initial_histories.entry(epoch.epoch()).or_insert(initial);
    }

    fn send_log(&mut self, who: MemberIndex, pipe: u64, after: Zxid, to: Zxid) {
        let Some(p) = &self.machines[who].process else { return };
        let mut out = Vec::new();
        let records = p.worker.storage().read_after(after);
        let Ok(mut records) = records else { return self.close_pipe_end(pipe, who) };
        loop {
            let Ok(next) = records.next_entry() else { return self.close_pipe_end(pipe, who) };
            let Some((zxid, bytes)) = next.filter(|(zxid, _)| *zxid <= to) else { break };
            write_packet(PacketKind::Proposal, zxid, Some(&bytes), &mut out);
            write_packet(PacketKind::Commit, zxid, None, &mut out);
        }
        self.write_to_pipe(pipe, who, Some(out));
    }

    fn send_snapshot(&mut self, who: MemberIndex, pipe: u64, snapshot: OpenSnapshot) {
        let Some((shared, task)) = snapshot.into_parts() else { return self.close_pipe_end(pipe, who) };
        let mut sender = SnapshotSender::new(shared, task);
        let log = &self.book.members[who].log;
        let history = log[..count_up_to(log, sender.zxid().0)].to_vec();
        if let Some(p) = self.net.pipes.get_mut(&pipe) {
            p.snapshot = Some(history);
        }
        loop {
            let mut chunk = Vec::new();
            let Ok(more) = sender.chunk(CHUNK, &mut chunk) else { return self.close_pipe_end(pipe, who) };
            self.write_to_pipe(pipe, who, Some(chunk));
            if !more {
                return;
            }
        }
    }

    /// Sends bytes from one end of a quorum connection. `None` sends the end of the stream.
    pub(super) fn write_to_pipe(&mut self, pipe: u64, from: MemberIndex, bytes: Option<Vec<u8>>) {
        bytes.hash(&mut self.hash);
        let Some(p) = self.net.pipes.get(&pipe) else { return };
        let end = p.end(from);
        let to = p.at(1 - end).0;
        if !self.net.reaches(from, to, Port::Quorum) {
            if let Some(p) = self.net.pipes.get_mut(&pipe) {
                p.held[end].push_back(bytes);
                p.held_since[end].get_or_insert(self.heap.now());
            }
            return;
        }
        let at = self.heap.now() + self.net.draw_delay(from, to);
        let Some(p) = self.net.pipes.get_mut(&pipe) else { return };
        p.last_arrival[end] = at.max(p.last_arrival[end]);
        let at = p.last_arrival[end];
        self.heap.at(at, Event::Bytes { pipe, end: 1 - end, bytes });
    }

    /// Sends the data that a cut was holding back from `from` to `to`, after that cut has healed.
    pub(super) fn release(&mut self, from: MemberIndex, to: MemberIndex) {
        let is_healed = self.net.reaches(from, to, Port::Quorum);
        for pipe in self.net.pipes_at(from) {
            let Some(p) = self.net.pipes.get_mut(&pipe) else { continue };
            let end = p.end(from);
            if p.at(1 - end).0 != to {
                continue;
            }
            if let Some(sent) =
                p.held_since[end].take_if(|_| is_healed).filter(|_| self.plan.shape.tcp_backoff)
            {
                p.last_arrival[end] = p.last_arrival[end].max(retransmission(sent, self.heap.now()));
            }
            for bytes in std::mem::take(&mut p.held[end]) {
                self.write_to_pipe(pipe, from, bytes);
            }
        }
        self.flush_segments(from, to);
        if self.net.connects(from, to, Port::Election)
            && let Some(bytes) = self.net.waiting.remove(&(from, to))
        {
            self.carry_note(from, to, bytes);
        }
    }

    /// Handles bytes, or the end of the stream, that have arrived at one end of a quorum connection.
    pub(super) fn arrive(&mut self, pipe: u64, end: usize, bytes: Option<Vec<u8>>) {
        let Some(p) = self.net.pipes.get(&pipe).filter(|p| p.open[end]) else { return };
        let (who, link) = p.at(end);
        if !self.alive(who, p.life(end)) {
            return;
        }
        let Some(bytes) = bytes else {
            return self.link_down(who, link, "the other end closed it");
        };
        if let Some(l) = self.link(who, link) {
            l.inbox.extend_from_slice(&bytes);
        }
        if self.passes_gate(who, link) {
            self.read(who, link);
        }
    }

    /// Tells a member about a connection that it has accepted, unless it knows already.
    pub(super) fn announce_link(&mut self, who: MemberIndex, link: u64) {
        if let Some(l) = self.link(who, link).filter(|l| !l.known) {
            l.known = true;
            let from = format!("{}", id(l.peer));
            self.send_input(who, MemberInput::LinkAccepted { link: LinkId(link), from });
        }
    }

    pub(super) fn link(&mut self, who: MemberIndex, link: u64) -> Option<&mut Link> {
        self.machines[who].process.as_mut()?.links.get_mut(&link)
    }

    /// Decodes the complete packets and the snapshot data in a link's inbox, and passes them to the member.
    pub(super) fn read(&mut self, who: MemberIndex, link: u64) {
        let life = self.machines[who].life;
        let batches = self.plan.shape.packet_batches;
        loop {
            let Some(l) = self.link(who, link) else { return };
            if l.receiver.is_some() {
                match self.receive(who, link) {
                    true => continue,
                    false => return,
                }
            }
            let mut packet = match Packet::decode(&mut l.inbox, PACKET_BYTES) {
                Ok(Some(packet)) => packet,
                Ok(None) => return,
                Err(e) => panic!("a packet of our own does not decode: {e:?}"),
            };
            let pipe = l.pipe;
            let peer = l.peer;
            let is_batchable = |packet: &Packet| packet.kind.is_batchable();
            let next = || Packet::decode(&mut l.inbox.clone(), PACKET_BYTES).ok().flatten();
            let one_of_many = batches && is_batchable(&packet) && next().as_ref().is_some_and(is_batchable);
            // The accepting member learns about a connection only when the first packet arrives.
            self.announce_link(who, link);
            self.book.members[who].last_packet[peer] = self.heap.now();
            if packet.kind == PacketKind::Ping
                && !self.are_native(who, peer)
                && self.net.pipes.get(&pipe).is_some_and(|p| p.dialler.0 == who)
            {
                packet.data = None;
            }
            if packet.kind == PacketKind::Snap {
                self.begin_receiving(who, link, packet.zxid);
            }
            if packet.kind == PacketKind::LeaderInfo {
                self.book.members[who].offered_epoch = packet.zxid.epoch();
            }
            self.see(&Observation::Arrived { who, pipe, packet: &packet });
            if self.book.members[who].role == ServerRole::Leader {
                sessions_in(&packet).into_iter().for_each(|session| self.hear_session(who, session));
            }
            let now = self.now(who);
            match &mut self.machines[who].process {
                Some(p) if one_of_many => p.member.handle_batched(LinkId(link), packet, now),
                _ => self.send_input(who, MemberInput::Packet { link: LinkId(link), packet }),
            }
            if !self.alive(who, life) {
                return;
            }
        }
    }

    fn begin_receiving(&mut self, who: MemberIndex, link: u64, zxid: Zxid) {
        let dir = self.dirs.snap();
        let disk = self.machines[who].disk.clone();
        let tree = self.replica.tree;
        let receiver = SnapshotReceiver::begin(&disk, &dir, &self.rules, tree, LinkId(link), zxid);
        match (receiver, self.link(who, link)) {
            (Ok(receiver), Some(l)) => l.receiver = Some(receiver),
            (Err(e), _) => self.not_received(who, link, SnapshotReceiveError::Disk(e)),
            (Ok(_), None) => {}
        }
    }

    /// Feeds the received bytes to the snapshot receiver. Returns true if the snapshot is complete, so that
    /// packets follow again.
    fn receive(&mut self, who: MemberIndex, link: u64) -> bool {
        let Some(l) = self.link(who, link) else { return false };
        let Some(mut receiver) = l.receiver.take() else { return true };
        match receiver.feed(&mut l.inbox) {
            Ok(false) => {
                l.receiver = Some(receiver);
                self.send_input(who, MemberInput::Progress { link: LinkId(link) });
                false
            }
            Ok(true) => {
                let zxid = receiver.zxid();
                let Ok(staged) = receiver.finish() else { panic!("a snapshot of our own is refused") };
                if let Some(p) = &mut self.machines[who].process {
                    p.worker.stage(LinkId(link), staged);
                }
                self.send_input(who, MemberInput::SnapshotReceived { link: LinkId(link), zxid });
                true
            }
            Err(e) => {
                self.not_received(who, link, e);
                false
            }
        }
    }

    /// Handles a snapshot that could not be received, and closes the link. As in the real server, a disk
    /// error is also reported to the disk thread.
    fn not_received(&mut self, who: MemberIndex, link: u64, e: SnapshotReceiveError) {
        let why = e.to_string();
        if let (SnapshotReceiveError::Disk(e), Some(p)) = (e, &mut self.machines[who].process) {
            p.worker.snapshot_write_failed(e);
        }
        self.break_link(who, link, &why);
    }

    /// Closes a link because of a local error. The member is notified, and the other end sees the stream end.
    fn break_link(&mut self, who: MemberIndex, link: u64, why: &str) {
        self.hang_up(who, link);
        self.send_input(who, MemberInput::LinkDown { link: LinkId(link), why: why.to_owned() });
    }

    /// Closes the member's end of a link, or cancels its dial. Data that was already sent still arrives.
    pub(super) fn hang_up(&mut self, who: MemberIndex, link: u64) {
        self.cancel_dials(who, |dial| matches!(dial.purpose, Purpose::Link { link: own, .. } if own == link));
        let removed = self.machines[who].process.as_mut().and_then(|p| p.links.remove(&link));
        if let Some(l) = removed {
            self.close_pipe_end(l.pipe, who);
        }
    }

    /// Closes the end of a connection that belongs to `who`.
    fn close_pipe_end(&mut self, pipe: u64, who: MemberIndex) {
        let Some(p) = self.net.pipes.get_mut(&pipe) else { return };
        let end = p.end(who);
        p.open[end] = false;
        self.write_to_pipe(pipe, who, None);
    }

    /// Closes a link that has failed or that the other end has closed, and notifies the member.
    pub(super) fn link_down(&mut self, who: MemberIndex, link: u64, why: &str) {
        self.hang_up(who, link);
        self.trace(|| format!("{}: {} is down: {why}", id(who), LinkId(link)));
        self.send_input(who, MemberInput::LinkDown { link: LinkId(link), why: why.to_owned() });
    }

    /// Closes the quorum connections of a process that has crashed. Each peer notices this after it has
    /// received the data that was in transit.
    pub(super) fn break_pipes(&mut self, who: MemberIndex) {
        for pipe in self.net.pipes_at(who) {
            self.close_pipe_end(pipe, who);
        }
    }

    /// Resets all quorum connections of a member. Both ends notice this within 2 ms, and data that is still
    /// in transit by then is lost.
    pub(super) fn reset(&mut self, who: MemberIndex) {
        for pipe in self.net.pipes_at(who) {
            let Some(p) = self.net.pipes.get(&pipe) else { continue };
            for end in 0..2 {
                let ((at, link), life) = (p.at(end), p.life(end));
                if p.open[end] && self.alive(at, life) {
                    let wait = self.rng.below(2 * MS);
                    self.heap.after(wait, Event::Refused { who: at, link, life });
                }
            }
        }
        self.trace(|| format!("connections of {} are reset", id(who)));
    }
}
