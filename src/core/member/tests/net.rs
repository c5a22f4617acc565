//! A test ensemble in one process. The members exchange encoded packets, each has an in-memory disk, and all
//! share one virtual clock.
//!
//! The ensemble is deterministic: the order of events depends only on the inputs.

use super::super::*;
use crate::config::quorum::Ensemble;
use crate::disk::Disk;
use crate::disk::mem::MemDisk;
use crate::disk_worker::{
    MemberWorker, MemberWorkerConfig, SnapshotPolicy, SnapshotReceiver, SnapshotSender, start_member,
};
use crate::member::TransferError;
use crate::member::{LinkItem, MemberInput, MemberOutput};
use crate::peer_proto::{Notification, Packet, PacketKind, Ping};
use crate::replica::{DiskDone, DiskOp, NoopObserver, ReplicaConfig};
use crate::storage::log::iter::LogIter;
use crate::storage::{Dirs, SpaceThresholds, StorageRules};
use crate::types::{Instant, LinkId, Now, ServerId, ServerRole, Zxid};
use crate::zab::sites::PromotionReport;
use bytes::BytesMut;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

fn dirs() -> Dirs {
    Dirs::new(Path::new("/data"), Path::new("/log"))
}

fn rules() -> StorageRules {
    let mut rules = StorageRules {
        room: SpaceThresholds { full_below: 0, good_from: 0, reserve: 0 },
        ..StorageRules::default()
    };
    rules.log.pre_alloc_size = 4096;
    rules
}

/// One end of a link.
#[derive(Default)]
struct LinkEnd {
    other: (i64, LinkId),
    bytes: BytesMut,
    receiver: Option<(SnapshotReceiver<MemDisk>, Zxid)>,
    /// Whether this end has stopped sending in the middle of a snapshot.
    is_stalled: bool,
}

pub(crate) struct Server {
    pub member: Member,
    pub worker: MemberWorker<MemDisk>,
    ops: Vec<DiskOp>,
    ends: BTreeMap<LinkId, LinkEnd>,
    pub roles: Vec<RoleChange>,
    pub transferred: Vec<Result<(), TransferError>>,
    tree: crate::tree::TreeConfig,
    /// While this is set, the member's disk completes no operations.
    pub stalled: bool,
    /// Whether the disk reports that little space is left.
    pub is_nearly_full: bool,
}

pub(crate) struct Cluster {
    pub servers: BTreeMap<i64, Server>,
    pub disks: BTreeMap<i64, MemDisk>,
    pub now: Now,
    /// The configuration of a member that starts for the first time.
    pub ensemble: Ensemble,
    /// The contents of each member's configuration files: the active configuration and the proposed one.
    pub files: BTreeMap<i64, (Ensemble, Option<Ensemble>)>,
    /// The results of promotion requests.
    pub reports: Vec<PromotionReport>,
    /// The warnings of all members, each with the id of the member that logged it.
    pub warnings: Vec<(i64, LastCopyWarning)>,
    cut_off: Vec<i64>,
    /// The members that exchange no messages with any other, although their links stay open.
    silenced: Vec<i64>,
    /// The members that use none of Oxkeeper's extensions of the protocol.
    zookeepers: Vec<i64>,
    /// The member whose quorum packets stay in transit.
    delayed: Option<i64>,
    /// Whether only the first half of each snapshot arrives.
    pub stalls_snapshots: bool,
    next_accepted: u64,
    /// Applied to the configuration of each member that starts.
    pub adjust: fn(&mut MemberConfig),
}

impl Cluster {
    pub(crate) fn new(voters: i64, adjust: fn(&mut MemberConfig)) -> Cluster {
        Cluster::with_observers(voters, 0, adjust)
    }

    /// Starts an ensemble of voters and observers. The observers get the ids after those of the voters.
    pub(crate) fn with_observers(voters: i64, observers: i64, adjust: fn(&mut MemberConfig)) -> Cluster {
        Cluster::mixed(voters, observers, &[], adjust)
    }

    pub(crate) fn mixed(
        voters: i64,
        observers: i64,
        zookeepers: &[i64],
        adjust: fn(&mut MemberConfig),
    ) -> Cluster {
        let mut cluster = Cluster::stopped(voters, observers, zookeepers, adjust);
        (1..=voters + observers).for_each(|id| cluster.start(id));
        cluster
    }

    pub(crate) fn stopped(
        voters: i64,
        observers: i64,
        zookeepers: &[i64],
        adjust: fn(&mut MemberConfig),
    ) -> Cluster {
        let role = |i| if i > voters { "observer" } else { "participant" };
        let all = 1..=voters + observers;
        let lines: Vec<String> = all.map(|i| format!("server.{i}=h{i}:2888:3888:{}", role(i))).collect();
        let ensemble = Ensemble::parse(&format!("{}\nversion=0", lines.join("\n")), false).unwrap();
        let now = Now { mono: Instant::from_millis(1), wall_ms: 1_700_000_000_000 };
        let servers = BTreeMap::new();
        let disks = BTreeMap::new();
        let files = BTreeMap::new();
        Cluster {
            servers,
            disks,
            now,
            ensemble,
            files,
            reports: Vec::new(),
            warnings: Vec::new(),
            cut_off: Vec::new(),
            silenced: Vec::new(),
            zookeepers: zookeepers.to_vec(),
            delayed: None,
            stalls_snapshots: false,
            next_accepted: 0,
            adjust,
        }
    }

    pub(crate) fn start(&mut self, id: i64) {
        let disk = self.disks.entry(id).or_default().clone();
        for dir in ["/data", "/log"] {
            disk.create_dir_all(Path::new(dir)).unwrap();
        }
        let mut settings = crate::config::Settings::default();
        settings.session.tick_time = 1000;
        settings.session.min_session_timeout = 2000;
        settings.session.max_session_timeout = 20_000;
        let replica = ReplicaConfig::member(&settings, ServerId(id), 1);
        let tree = replica.tree;
        let (ensemble, last_seen) = self.files.entry(id).or_insert((self.ensemble.clone(), None)).clone();
        let mut config = MemberConfig::new(ServerId(id), ensemble, replica, id as u64);
        config.last_seen = last_seen;
        (self.adjust)(&mut config);
        if self.zookeepers.contains(&id) {
            config.peer_silence = None;
            config.ping_interval = config.tick / 2;
        }
        let found = start_member(&disk, &dirs(), &rules(), tree, config.window).unwrap();
        let policy = SnapshotPolicy::new(&Default::default(), 1);
        let member_rules =
            MemberWorkerConfig { tree, window: config.window, snapshot_size_factor: Some(0.33) };
        let (worker, start) = found.split(policy, member_rules);
        let member = Member::new(config, start, self.now, Arc::new(NoopObserver));
        let server = Server {
            member,
            worker,
            ops: Vec::new(),
            ends: BTreeMap::new(),
            roles: Vec::new(),
            transferred: Vec::new(),
            tree,
            stalled: false,
            is_nearly_full: false,
        };
        self.servers.insert(id, server);
        self.check_space(id);
    }

    /// Runs the periodic check of the disk thread.
    pub(crate) fn check_space(&mut self, id: i64) {
        let server = self.servers.get_mut(&id).unwrap();
        for done in server.worker.check_space() {
            server.member.handle(MemberInput::Disk(done), self.now);
        }
    }

    /// Crashes a member. Its unsynced writes are lost, and its connections break.
    pub(crate) fn kill(&mut self, id: i64) {
        let Some(server) = self.servers.remove(&id) else { return };
        drop(server.worker);
        let disk = self.disks[&id].crash_losing_all();
        self.disks.insert(id, disk);
        for (_, end) in server.ends {
            self.break_end(end.other);
        }
        let others: Vec<i64> = self.servers.keys().copied().collect();
        for other in others {
            self.deliver(other, MemberInput::PeerLost(ServerId(id)));
        }
    }

    /// Partitions the given members from the others. An empty list heals the partition.
    pub(crate) fn cut_off(&mut self, ids: &[i64]) {
        self.cut_off = ids.to_vec();
        let ends = self.servers.iter().flat_map(|(id, s)| s.ends.values().map(|end| (*id, end.other)));
        let cut: Vec<_> = ends.filter(|(id, other)| ids.contains(id) != ids.contains(&other.0)).collect();
        cut.into_iter().for_each(|(_, other)| self.break_end(other));
    }

    /// Isolates each of the given members without closing its links, and delivers what the others have waited for.
    pub(crate) fn silence(&mut self, ids: &[i64]) {
        self.silenced = ids.to_vec();
        let ends: Vec<_> = self.servers.values().flat_map(|s| s.ends.values().map(|end| end.other)).collect();
        ends.into_iter().for_each(|(id, link)| self.receive(id, link));
        self.settle();
    }

    /// Keeps the quorum packets that a member sends in transit, and delivers those that were kept so far.
    pub(crate) fn delay_packets_of(&mut self, id: Option<i64>) {
        if let Some(before) = std::mem::replace(&mut self.delayed, id) {
            let ends: Vec<_> = self.servers[&before].ends.values().map(|end| end.other).collect();
            ends.into_iter().for_each(|(id, link)| self.receive(id, link));
        }
        self.settle();
    }

    /// Returns the header of every transaction in a member's log.
    pub(crate) fn logged(&self, id: i64) -> Vec<crate::txn::TxnHeader> {
        let end = *self.servers[&id].member.promises().last_zxid.get();
        let mut log = LogIter::after(&self.disks[&id], &dirs(), Zxid::ZERO, end).unwrap();
        let entries = std::iter::from_fn(|| log.next_entry().unwrap());
        entries.map(|(_, bytes)| crate::txn::decode(&bytes::Bytes::from(bytes)).unwrap().header).collect()
    }

    fn reaches(&self, from: i64, to: i64) -> bool {
        self.cut_off.contains(&from) == self.cut_off.contains(&to) && !self.is_silent(from, to)
    }

    fn is_silent(&self, from: i64, to: i64) -> bool {
        self.silenced.contains(&from) || self.silenced.contains(&to)
    }

    fn break_end(&mut self, (id, link): (i64, LinkId)) {
        let Some(server) = self.servers.get_mut(&id) else { return };
        if server.ends.remove(&link).is_some() {
            self.deliver(id, MemberInput::LinkDown { link, why: "reset".into() });
        }
    }

    pub(crate) fn deliver(&mut self, id: i64, input: MemberInput) {
        let now = self.now;
        if let Some(server) = self.servers.get_mut(&id) {
            server.member.handle(input, now);
        }
    }

    /// Delivers messages and executes disk operations until there are none left. No time passes.
    pub(crate) fn settle(&mut self) {
        let mut moved = true;
        let mut last = Vec::new();
        for step in 0.. {
            assert!(step < 20_000, "the ensemble never becomes idle; the last outputs were: {last:#?}");
            if !std::mem::take(&mut moved) {
                break;
            }
            let ids: Vec<i64> = self.servers.keys().copied().collect();
            for id in ids {
                while let Some(output) = self.servers.get_mut(&id).and_then(|s| s.member.poll_output()) {
                    moved = true;
                    if step > 19_980 {
                        last.push(format!("{id}: {output:?}"));
                    }
                    self.execute_output(id, output);
                }
                moved |= self.disk(id);
            }
        }
    }

    fn disk(&mut self, id: i64) -> bool {
        let now = self.now;
        let Some(s) = self.servers.get_mut(&id) else { return false };
        if s.ops.is_empty() || s.stalled {
            return false;
        }
        let done = s.worker.handle(&mut s.ops);
        s.worker.refresh();
        for mut answer in done {
            if s.is_nearly_full
                && let DiskDone::Logged { state, .. } = &mut answer
            {
                *state = crate::replica::StorageState::Full;
            }
            let reloaded = matches!(answer, DiskDone::Reloaded { .. });
            s.member.handle(MemberInput::Disk(answer), now);
            if reloaded {
                s.worker.history_lock().mark_tree_replaced();
            }
        }
        true
    }

    fn execute_output(&mut self, id: i64, output: MemberOutput) {
        match output {
            MemberOutput::Notify { to, .. }
            | MemberOutput::Heartbeat { to, .. }
            | MemberOutput::Probe { to, .. }
                if !self.reaches(id, to.0) => {}
            MemberOutput::NotAdmitted | MemberOutput::SecretChanged(_) => {}
            MemberOutput::Probe { to, .. } if self.zookeepers.contains(&to.0) => {}
            MemberOutput::Notify { to, mut note } => {
                note.history.take_if(|_| self.zookeepers.contains(&id));
                let mut bytes = Vec::new();
                note.encode(&mut bytes);
                match Notification::decode(&bytes).unwrap() {
                    Some(note) if self.servers.contains_key(&to.0) => {
                        self.deliver(to.0, MemberInput::Notification { from: ServerId(id), note });
                    }
                    _ => self.deliver(id, MemberInput::PeerLost(to)),
                }
            }
            MemberOutput::Heartbeat { to, heartbeat } => {
                self.deliver(to.0, MemberInput::Heartbeat { from: ServerId(id), heartbeat });
            }
            MemberOutput::Probe { to, probe } => {
                self.deliver(to.0, MemberInput::Probe { from: ServerId(id), probe })
            }
            MemberOutput::Warning(warning) => self.warnings.push((id, warning)),
            MemberOutput::Promoted(report) => self.reports.push(report),
            MemberOutput::Dial { link, to, relay } => self.dial(id, link, to.0, relay),
            MemberOutput::Send { link, item } => self.send(id, link, item),
            MemberOutput::Hangup { link, .. } => {
                let end = self.servers.get_mut(&id).and_then(|s| s.ends.remove(&link));
                if let Some(end) = end.filter(|end| !self.is_silent(id, end.other.0)) {
                    self.break_end(end.other);
                }
            }
            MemberOutput::Disk(op) => {
                if let Some(s) = self.servers.get_mut(&id) {
                    s.ops.push(op);
                }
            }
            MemberOutput::Role(change) => {
                if let Some(s) = self.servers.get_mut(&id) {
                    s.roles.push(change);
                }
            }
            MemberOutput::Transferred(outcome) => {
                if let Some(s) = self.servers.get_mut(&id) {
                    s.transferred.push(outcome);
                }
            }
            MemberOutput::NewConfig { ensemble, active: false } => {
                self.files.get_mut(&id).unwrap().1 = Some(ensemble);
            }
            MemberOutput::NewConfig { ensemble, active: true } => {
                let files = self.files.get_mut(&id).unwrap();
                files.1 = files.1.take().filter(|next| next.version > ensemble.version);
                files.0 = ensemble;
            }
        }
    }

    /// Connects a link. With `relay`, it goes to the observer port, which is open only on a follower that is
    /// serving clients.
    fn dial(&mut self, id: i64, link: LinkId, leader: i64, relay: bool) {
        self.next_accepted += 2;
        let accepted = LinkId(self.next_accepted);
        let reaches = self.reaches(id, leader);
        let open = |s: &Server| reaches && (!relay || s.member.status().serves_observers);
        match self.servers.get_mut(&leader).filter(|s| open(s)) {
            Some(server) => {
                server.ends.insert(accepted, LinkEnd { other: (id, link), ..LinkEnd::default() });
                let end = LinkEnd { other: (leader, accepted), ..LinkEnd::default() };
                self.servers.get_mut(&id).unwrap().ends.insert(link, end);
                self.deliver(
                    leader,
                    MemberInput::LinkAccepted { link: accepted, from: format!("server.{id}") },
                );
                self.deliver(id, MemberInput::LinkUp { link });
            }
            None => self.deliver(id, MemberInput::LinkDown { link, why: "refused".into() }),
        }
    }

    fn send(&mut self, id: i64, link: LinkId, item: LinkItem) {
        let Some(other) = self.servers[&id].ends.get(&link).map(|end| end.other) else { return };
        if self.servers[&id].ends[&link].is_stalled {
            return;
        }
        let stream = !matches!(item, LinkItem::Bytes(_));
        let bytes = match item {
            LinkItem::Bytes(bytes) => bytes.to_vec(),
            LinkItem::Snapshot(snapshot) => {
                let (shared, task) = snapshot.into_parts().unwrap();
                let mut sender = SnapshotSender::new(shared, task);
                let mut out = Vec::new();
                while sender.chunk(100, &mut out).unwrap() {}
                if self.stalls_snapshots {
                    out.truncate(out.len() / 2);
                    self.servers.get_mut(&id).unwrap().ends.get_mut(&link).unwrap().is_stalled = true;
                }
                out
            }
            LinkItem::Log { after, upto } => {
                let mut out = Vec::new();
                let mut log = LogIter::after(&self.disks[&id], &dirs(), after, upto).unwrap();
                while let Some((zxid, bytes)) = log.next_entry().unwrap() {
                    Packet::with(PacketKind::Proposal, zxid, bytes.into()).encode(&mut out);
                    Packet::bare(PacketKind::Commit, zxid).encode(&mut out);
                }
                out
            }
        };
        let Some(end) = self.servers.get_mut(&other.0).and_then(|s| s.ends.get_mut(&other.1)) else { return };
        end.bytes.extend_from_slice(&bytes);
        if self.delayed != Some(id) {
            self.receive(other.0, other.1);
        }
        if stream {
            self.deliver(id, MemberInput::Sent { link });
        }
    }

    fn receive(&mut self, id: i64, link: LinkId) {
        let now = self.now;
        let sender = self.servers.get(&id).and_then(|s| s.ends.get(&link)).map(|end| end.other.0);
        let Some(sender) = sender.filter(|sender| !self.is_silent(*sender, id)) else { return };
        let has_plain_pings = self.zookeepers.contains(&id) || self.zookeepers.contains(&sender);
        while let Some(s) = self.servers.get_mut(&id)
            && let Some(end) = s.ends.get_mut(&link)
        {
            if let Some((receiver, _)) = &mut end.receiver {
                if !receiver.feed(&mut end.bytes).unwrap() {
                    return;
                }
                let (receiver, zxid) = end.receiver.take().unwrap();
                s.worker.stage(link, receiver.finish().unwrap());
                s.member.handle(MemberInput::SnapshotReceived { link, zxid }, now);
                continue;
            }
            let Some(mut packet) = Packet::decode(&mut end.bytes, 1 << 20).unwrap() else { return };
            if has_plain_pings && packet.kind == PacketKind::Ping && Ping::from_packet(&packet).is_some() {
                packet.data = None;
            }
            if packet.kind == PacketKind::Snap {
                let disk = &self.disks[&id];
                let dir = dirs().snap();
                let begun = SnapshotReceiver::begin(disk, &dir, &rules(), s.tree, link, packet.zxid);
                end.receiver = Some((begun.unwrap(), packet.zxid));
            }
            s.member.handle(MemberInput::Packet { link, packet }, now);
        }
    }

    /// Advances the clock by `ms`, firing each timeout at its deadline.
    pub(crate) fn advance(&mut self, ms: u64) {
        let end = self.now.mono + Duration::from_millis(ms);
        self.settle();
        while self.now.mono < end {
            let next = self.servers.values().map(|s| s.member.poll_timeout()).min().unwrap_or(end);
            self.now.mono = next.max(self.now.mono + Duration::from_micros(100)).min(end);
            let now = self.now;
            for s in self.servers.values_mut().filter(|s| s.member.poll_timeout() <= now.mono) {
                s.member.timeout(now);
            }
            self.settle();
        }
    }

    /// Returns the leader that is serving clients, if there is one. Panics if there are two.
    pub(crate) fn leader(&self) -> Option<i64> {
        let mut serving = self.servers.iter().filter(|(_, s)| {
            s.member.role() == ServerRole::Leader && s.roles.last().is_some_and(|r| r.serving)
        });
        let leader = serving.next().map(|(id, _)| *id);
        assert!(serving.next().is_none(), "two leaders serve");
        leader
    }

    /// Advances the clock until there is a leader and every member is serving clients. Returns the leader.
    pub(crate) fn elect(&mut self) -> i64 {
        for _ in 0..600 {
            self.advance(100);
            if let Some(leader) = self.leader()
                && self.servers.values().all(|s| s.roles.last().is_some_and(|r| r.serving))
            {
                return leader;
            }
        }
        let roles: Vec<_> = self.servers.iter().map(|(id, s)| (id, s.roles.last())).collect();
        panic!("the members did not all start serving: {roles:?}");
    }
}
