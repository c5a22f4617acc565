//! The leader's synchronisation: streams to learners, NEWLEADER, UPTODATE.
//!
//! # Invariants
//!
//! * From the moment a stream is chosen every proposal goes to its learner, whether it has
//!   acknowledged anything or not: none is lost to one that joins. Behind a snapshot or a stretch of the log it goes
//!   there later (`catch_up`).
//! * A stream ends with everything that is committed when it is chosen, and then, for voters,
//!   everything proposed.
//! * What comes from the log on disk is durable here.
//! * UPTODATE leaves only after a quorum, in every configuration that counts, acknowledged NEWLEADER.

use super::peers::{Feed, Stage as At};
use super::{Leader, LeaderOutput, Stage};
use crate::disk::Durable;
use crate::peer::{Packet, PacketKind};
use crate::types::{Instant, LinkId, Zxid, invariant, mutant};
use crate::zab::choice::{Choice, choose, choose_by_log, stream};
use crate::zab::quorum::Quorums;
use crate::zab::types::LogView;
use bytes::Bytes;
use std::collections::BTreeSet;

impl Leader {
    /// Chooses the learner's stream, from memory if that is enough.
    pub(super) fn begin_sync(&mut self, link: LinkId, now: Instant) {
        let from_log = self.peers.trusts_log(link) && self.config.from_log;
        let Some(peer) = self.peers.get_mut(link) else { return };
        let last = peer.last;
        let choice = match self.config.force_snapshot {
            true => Choice::Snapshot,
            false => choose(&self.window, last, from_log),
        };
        if choice == Choice::Look {
            peer.stage = At::Finding;
            self.out.push_back(LeaderOutput::FindInLog { link, zxid: last });
        } else {
            self.stream(link, choice, None, now);
        }
    }

    pub(super) fn found(&mut self, link: LinkId, view: &LogView, now: Instant) {
        let Some(peer) = self.peers.get(link).filter(|p| p.stage == At::Finding) else { return };
        self.stream(link, choose_by_log(peer.last, view), view.floor, now);
    }

    /// Queues the stream, and NEWLEADER unless the stream takes long. `floor`: where reading the log on disk begins.
    fn stream(&mut self, link: LinkId, mut choice: Choice, floor: Option<Zxid>, now: Instant) {
        // The log is read up to where the window begins: what is not durable there is not readable.
        if floor.is_some() && *self.own_end().get() < self.window.start() {
            choice = Choice::Snapshot;
        }
        let snapshot = matches!(choice, Choice::Snapshot | Choice::Look);
        if let Err(why) = self.throttle(link, snapshot) {
            return self.hang_up(link, why);
        }
        if mutant::on("diff-starts-late")
            && let Choice::Diff { after } = choice
            && let Some(first) = self.window.after(after).next()
        {
            choice = Choice::Diff { after: first.zxid };
        }
        let early = matches!(choice, Choice::Diff { .. }) && mutant::on("newleader-first");
        let from_log = floor.is_some_and(|floor| floor < self.window.start()) && !snapshot;
        for (n, item) in stream(&self.window, choice, floor).into_iter().enumerate() {
            self.out.push_back(LeaderOutput::Send { link, item });
            if early && n == 0 {
                let newleader = self.newleader();
                self.send(link, newleader);
            }
        }
        // Before it serves nobody writes: there is nothing to catch up with.
        let long = (snapshot || from_log) && self.stage == Stage::Serving;
        let end = self.window.end();
        let Some(peer) = self.peers.get_mut(link) else { return };
        (peer.stage, peer.snapshot, peer.heard, peer.begun) = (At::Syncing, snapshot, now, now);
        peer.from_log = floor.is_some() && !snapshot;
        (peer.synced_to, peer.streams) = (end, u32::from(snapshot || from_log));
        if long {
            peer.feed = Feed::Behind { upto: end, asked: true, mark: self.written };
            return;
        }
        peer.newleader = true;
        match early {
            true => self.send_outstanding(link),
            false => self.finish_stream(link),
        }
    }

    pub(super) fn newleader(&self) -> Packet {
        let text = Bytes::copy_from_slice(self.quorums.newest().text().as_bytes());
        Packet::with(PacketKind::NewLeader, Zxid::new(self.epoch, 0), text)
    }

    /// Observers beyond the limit come later; voters are brought up always, and are counted.
    fn throttle(&self, link: LinkId, snapshot: bool) -> Result<(), String> {
        let limit = if snapshot { self.config.max_snap_syncs } else { self.config.max_diff_syncs };
        let observer = self.peers.get(link).is_some_and(|p| p.observer);
        if observer && self.peers.syncing(snapshot) >= limit {
            return Err(format!("{limit} learners are being brought up already"));
        }
        Ok(())
    }

    /// The acknowledgement of NEWLEADER. Followers of ZooKeeper 3.5.10 to 3.9.0 may acknowledge proposals that are under
    /// way before it (ZOOKEEPER-4685).
    pub(super) fn newleader_acked(
        &mut self,
        link: LinkId,
        packet: &Packet,
        now: Instant,
    ) -> Result<(), String> {
        let Some(peer) = self.peers.get_mut(link) else { return Ok(()) };
        let proposed = packet.zxid.counter() != 0 && packet.zxid <= self.proposed;
        if packet.kind == PacketKind::Ack && peer.newleader && proposed {
            // It is durable there. It counts once the learner has adopted the epoch.
            peer.holds(packet.zxid, now);
            return Ok(());
        }
        if packet.kind != PacketKind::Ack || !peer.newleader || packet.zxid != Zxid::new(self.epoch, 0) {
            return Err(format!("{:?} {} instead of the ACK of NEWLEADER", packet.kind, packet.zxid));
        }
        if peer.is_live() {
            self.has_joined(link, now);
        } else {
            // UPTODATE lets it serve clients: not before it has what they wrote.
            peer.adopted = true;
            self.catch_up(link);
        }
        Ok(())
    }

    /// The learner has the history that its stream brought, and the epoch.
    pub(super) fn has_joined(&mut self, link: LinkId, now: Instant) {
        let Some(peer) = self.peers.get_mut(link) else { return };
        let end = peer.synced_to;
        peer.stage = At::Synced;
        peer.answers.record_newleader(self.rounds.upcoming());
        self.responses.record_join(peer.server);
        peer.holds(end, now);
        let acked = peer.acked;
        let first = self.outstanding.iter().find(|o| o.proposal.zxid > acked);
        if let (Some(first), false) = (first, peer.observer) {
            peer.proposed(first.proposal.zxid, now);
            peer.sent = self.proposed;
        }
        if self.stage == Stage::Serving {
            self.up_to_date(link);
            self.begin_regular_round(now);
            self.stale = true;
        } else {
            self.establish(now);
        }
    }

    pub(super) fn own_current(&mut self, epoch: Durable<u32>, now: Instant) {
        self.promises.current = epoch;
        self.establish(now);
    }

    /// A quorum of every configuration that counts has the initial history: lead.
    fn establish(&mut self, now: Instant) {
        if self.stage != Stage::Synchronising {
            return;
        }
        let synced = self.peers.iter().filter(|(_, p)| p.stage >= At::Synced && !p.observer);
        let mut have: BTreeSet<_> = synced.map(|(_, p)| p.server).collect();
        if *self.promises.current.get() == self.epoch {
            have.insert(self.config.me);
        }
        let enough = have.contains(&self.config.me)
            && (self.quorums.holds(&have) || mutant::on("leads-while-establishing"));
        if !enough {
            return;
        }
        self.stage = Stage::Serving;
        self.proposed = Zxid::new(self.epoch, 0);
        self.whole_tick = false;
        self.next_half_tick = now + self.config.tick / 2;
        self.out.push_back(LeaderOutput::Established { epoch: self.epoch });
        self.confirm_establishment(now);
        let leads_on = self.activate_seen();
        for link in self.peers.at(At::Synced) {
            self.up_to_date(link);
        }
        if leads_on {
            self.begin_regular_round(now);
        } else {
            self.step_down("the new configuration gives the leadership to another member");
        }
    }

    /// With the establishment the last seen configuration comes into force. Does this member lead it?
    fn activate_seen(&mut self) -> bool {
        let Some(next) = self.quorums.next().cloned() else { return true };
        let ensemble = Box::new(next.ensemble().clone());
        self.out.push_back(LeaderOutput::NewConfig { ensemble, active: true, designated: None });
        self.set_quorums(Quorums::from(next));
        self.quorums.votes(self.config.me)
    }

    fn up_to_date(&mut self, link: LinkId) {
        invariant!(self.stage == Stage::Serving, "{link} is to serve before a quorum has the history");
        if let Some(peer) = self.peers.get_mut(link) {
            peer.stage = At::Active;
            self.electorate += 1;
            self.send(link, Packet::bare(PacketKind::UpToDate, Zxid(-1)));
        }
    }
}
