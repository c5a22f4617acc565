//! Members as processes on machines: start, death, what they want.
//!
//! # Invariants
//!
//! * A process that died leaves its disk and its configuration files, nothing else; a configuration
//!   file lies on the same disk, and is not written while that fails.
//! * Outputs are carried out in the order in which they are polled.

use super::channels::Peer;
use super::dials::Dial;
use super::{Event, INIT_LIMIT, SYNC_LIMIT, TICK, World};
use crate::book::{id, who as who_of};
use crate::check::Seen;
use crate::heap::{MS, Time};
use crate::history;
use crate::net::{Port, Who};
use crate::plan::Disruption;
use bytes::BytesMut;
use oxkeeper::config::quorum::Ensemble;
use oxkeeper::disk::Disk;
use oxkeeper::disk::mem::MemDisk;
use oxkeeper::driver::{
    MemberWorker, MemberWorkerConfig, SnapshotJob, SnapshotPolicy, SnapshotReceiver, SplitMix64, start_member,
};
use oxkeeper::limits::STEP_WORK;
use oxkeeper::replica::member::{Member, MemberConfig, MemberInput, MemberOutput, MemberStart, RoleChange};
use oxkeeper::replica::{DiskDone, DiskOp, Shared};
use oxkeeper::types::{Instant, Now, ServerRole};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// A machine: what outlives a process.
pub struct Machine {
    pub disk: MemDisk,
    /// Number of the current, or of the last, process.
    pub life: u32,
    pub process: Option<Process>,
    /// The machine has lost power, and answers nothing until its process starts again.
    pub is_off: bool,
    /// The first tick at which its process was seen running without serving.
    pub outage_since: Option<Time>,
    /// The dynamic configuration file, and the one of the next configuration.
    pub ensemble: Ensemble,
    pub next: Option<Ensemble>,
    /// Until then the process stands still.
    pub paused: Time,
    /// Its wall clock against the world's, ms.
    pub wall: i64,
    /// How much faster its monotonic clock goes than the world's, millionths.
    pub drift: i64,
    /// What every disk operation takes more.
    pub stall: Time,
    /// Until then its disk completes no write.
    pub frozen_until: Time,
    /// The process dies with the disk operation of this number.
    pub dies_at: Option<u64>,
    /// Which image of its disk the next loss of power leaves; `None` draws one.
    pub image: Option<usize>,
    /// The disk fails from the operation of this number on.
    pub fails_at: Option<u64>,
    /// Disk latencies, seeds of policies.
    pub rng: SplitMix64,
}

/// What dies with a process.
pub struct Process {
    pub member: Member,
    pub shared: Arc<Shared>,
    pub worker: MemberWorker<MemDisk>,
    pub job: Option<SnapshotJob<MemDisk>>,
    /// Handed over, not yet with the log thread.
    pub queue: Vec<DiskOp>,
    /// Carried out, not yet told.
    pub done: Vec<DiskDone>,
    /// Is the log thread busy?
    pub busy: bool,
    pub links: BTreeMap<u64, Link>,
    pub next_link: u64,
    /// Its election channels.
    pub peers: BTreeMap<Who, Peer>,
    pub dials: BTreeMap<u64, Dial>,
    /// When the earliest timer event fires.
    pub timer: Time,
    /// Units of its work that have taken their time.
    pub work: u64,
    /// Units up to the end of its last step.
    pub stepped: u64,
    /// Entries of tables that it has gone through.
    visited: u64,
}

/// An end of a connection between members.
pub struct Link {
    pub pipe: u64,
    pub peer: Who,
    pub inbox: BytesMut,
    pub receiver: Option<SnapshotReceiver<MemDisk>>,
    /// Was the member told of it?
    pub known: bool,
}

impl Machine {
    pub fn new(ensemble: Ensemble, seed: u64) -> Machine {
        Machine {
            disk: MemDisk::new(),
            life: 0,
            process: None,
            is_off: false,
            outage_since: None,
            ensemble,
            next: None,
            paused: 0,
            wall: 0,
            drift: 0,
            stall: 0,
            frozen_until: 0,
            dies_at: None,
            image: None,
            fails_at: None,
            rng: SplitMix64::new(seed),
        }
    }

    /// Does an injected fault explain that the disk fails?
    fn disk_is_meant_to_fail(&self) -> bool {
        let reached = |at: Option<u64>| at.is_some_and(|at| self.disk.ops() >= at);
        reached(self.dies_at) || reached(self.fails_at)
    }

    /// No fault of the disk any more.
    pub fn heal_disk(&mut self) {
        (self.dies_at, self.fails_at, self.image) = (None, None, None);
        self.disk.heal();
        self.disk.set_capacity(None);
    }
}

/// Monotonic clocks of members start at this.
const MONO: Time = 10_000 * MS;
/// Wall time at the beginning of the world, ms since 1970.
const WALL: i64 = 1_700_000_000_000;

/// What a unit of a member's work takes: a slow machine.
const UNIT: Time = MS / 100;

/// Units of the longest step that an input may cause: its own, and the one transaction that reaches the bound.
const LONGEST_STEP: u64 = 8 * STEP_WORK;

/// Time between two small steps, so that messages and faults come in between.
const SMALL_STEP: Time = 2 * MS;

/// Entries of tables that one step may go through, and how many of them cost a unit.
const MOST_VISITED: u64 = 8192;
const VISITS_A_UNIT: u64 = 10;

/// The longest step that the ways of messages hide.
const STEP_FELT: Time = 10 * MS;

/// What a clock shows at a moment of the world, if it is `drift` millionths faster.
fn drifted(now: Time, drift: i64) -> Time {
    (i128::from(now) * i128::from(1_000_000 + drift) / 1_000_000) as Time
}

/// The first moment of the world at which that clock shows `shown`.
fn reached(shown: Time, drift: i64) -> Time {
    let rate = i128::from(1_000_000 + drift);
    Time::try_from((i128::from(shown) * 1_000_000 + rate - 1) / rate).unwrap_or(Time::MAX)
}

impl World {
    /// The clocks of a member.
    pub(super) fn now(&self, who: Who) -> Now {
        let now = self.heap.now();
        let Machine { wall, drift, .. } = self.machines[who];
        let wall_ms = WALL + (now / MS) as i64 + wall;
        Now { mono: Instant(MONO + drifted(now, drift)), wall_ms }
    }

    /// The first moment of the world at which a member's monotonic clock shows `shown`.
    pub(super) fn time_at(&self, who: Who, shown: Instant) -> Time {
        reached(shown.0.saturating_sub(MONO), self.machines[who].drift)
    }

    /// A process starts: recovery of production, then a member.
    pub(super) fn start(&mut self, who: Who) {
        if self.machines[who].process.is_some() || self.is_lost(who) {
            return;
        }
        let page = &self.book.pages[who];
        let mut rules = self.rules.clone();
        // A disk that was emptied is not to be trusted before it has learned: it is told so, or has to hear it from others.
        // One whose damaged files were set aside knows by itself.
        rules.db_autocreate = !page.emptied || page.as_new;
        let disk = self.machines[who].disk.clone();
        let window = self.plan.shape.window;
        let found = start_member(&disk, &self.dirs, &rules, self.replica.tree, window);
        let found = match found {
            Ok(found) => found,
            Err(_) if self.machines[who].disk_is_meant_to_fail() => return self.dies_again(who),
            Err(e) => panic!("I14: {} does not start after a mere crash: {e}", id(who)),
        };
        if let Some(damage) = &found.damage {
            assert!(page.damaged || page.wiped, "I14: {} finds damage after a mere crash: {damage}", id(who));
            self.say(|| format!("{} repairs itself: {damage}", id(who)));
            self.summary.repaired += 1;
            self.book.pages[who].forget();
        }
        let page = &self.book.pages[who];
        let last = found.start.last.0;
        let differences = found.start.differences.len();
        let least = if page.before.is_none() { page.durable } else { 0 };
        self.say(|| format!("{} starts with {}", id(who), found.start.last));
        let doubtful = found.start.doubtful;
        let recovered = &found.start.recovered;
        self.see(&Seen::Recovered { who, last, least, doubtful, found: recovered, differences });
        let promises = found.promises;
        self.settle_page(who, last);
        let (accepted, current) = (*promises.accepted_epoch.get(), *promises.current_epoch.get());
        self.see(&Seen::Epoch { who, accepted: true, epoch: accepted });
        self.book.pages[who].accepted = accepted;
        self.see(&Seen::Epoch { who, accepted: false, epoch: current });
        let page = &mut self.book.pages[who];
        (page.current, page.promised, page.reads) = (current, 0, false);
        (page.up, page.failed, page.role, page.serving) = (true, None, ServerRole::Looking, false);
        page.doubtful = doubtful.then(|| self.heap.now());
        // It may have died before it could tell that it had adopted an epoch, hence everything behind it.
        (page.wiped, page.emptied) = (page.wiped && current == 0, page.emptied && current == 0);
        page.knows = false;
        page.epoch = page.current;
        let config = self.member_config(who);
        let policy = SnapshotPolicy::new(&self.settings.storage, self.machines[who].rng.below(u64::MAX));
        let rules = MemberWorkerConfig {
            tree: self.replica.tree,
            window,
            snapshot_size_factor: Some(config.snapshot_size_factor),
        };
        let integrity = found.integrity();
        let committed = found.start.storage.committed();
        let worker = MemberWorker::new(found.start.storage, found.epochs, promises.last_zxid, policy, rules);
        let (recovered, window) = (found.start.recovered, found.window);
        let start = MemberStart { recovered, integrity, committed, promises, window };
        let now = self.now(who);
        let member = Member::new(config, start, now, self.watcher.clone());
        let machine = &mut self.machines[who];
        machine.life += 1;
        machine.is_off = false;
        machine.process = Some(Process {
            shared: member.shared(),
            member,
            worker,
            job: None,
            queue: Vec::new(),
            done: Vec::new(),
            busy: false,
            links: BTreeMap::new(),
            next_link: 0,
            peers: BTreeMap::new(),
            dials: BTreeMap::new(),
            timer: Time::MAX,
            work: 0,
            stepped: 0,
            visited: 0,
        });
        let life = machine.life;
        self.heap.after(TICK, Event::Look { who, life });
        self.drain(who);
    }

    /// The disk failed while the member was starting: it dies once more, or waits for its operator.
    fn dies_again(&mut self, who: Who) {
        if self.machines[who].dies_at.take().is_some() {
            self.lose_power(who);
            self.heap.after(TICK, Event::Start { who });
        } else {
            self.book.pages[who].failed = Some(self.heap.now());
        }
    }

    fn member_config(&mut self, who: Who) -> MemberConfig {
        let machine = &mut self.machines[who];
        let seed = machine.rng.below(u64::MAX);
        let mut replica = self.replica.clone();
        replica.server_id = who as u8 + 1;
        let mut config = MemberConfig::new(id(who), machine.ensemble.clone(), replica, seed);
        config.last_seen = machine.next.clone();
        // As in a server, the member's own line decides `peerType`.
        config.observer = machine.ensemble.observers().any(|number| number == who as u64 + 1);
        config.tick = Duration::from_nanos(TICK);
        (config.init_limit, config.sync_limit) = (INIT_LIMIT, SYNC_LIMIT);
        config.window = self.plan.shape.window;
        self.plan.shape.liveness.configure(who, &mut config);
        config.self_repair = true;
        if self.plan.shape.guards_data {
            config.empty_wait = config.tick * INIT_LIMIT;
            config.record_commits = true;
        }
        config.pace = self.plan.pace;
        if self.plan.seed % 13 == 12 && self.plan.clients_notice > Disruption::Nothing {
            config.election_hold = Duration::ZERO;
        }
        config.relays = self.plan.shape.relays;
        if self.plan.shape.second_site {
            config.second_site = config.ensemble.observers().collect();
            config.relays = self.plan.seed % 2 == 1;
        }
        config
    }

    /// What is on a disk is known again: after a start, a cut, an installation.
    pub(super) fn settle_page(&mut self, who: Who, last: i64) {
        let page = &mut self.book.pages[who];
        // A crash in the middle of a cut or an installation may have left the old log.
        if let Some(before) = page.before.take()
            && history::entry(&page.log, last).is_none()
            && history::entry(&before, last).is_some()
        {
            page.log = before;
        }
        let end = history::upto(&page.log, last);
        page.log.truncate(end);
        page.durable = last.max(0);
        page.delivered = page.delivered.min(last);
    }

    /// A process dies. `image`: the machine loses power, too.
    pub(super) fn die(&mut self, who: Who, power: bool) {
        let Some(mut process) = self.machines[who].process.take() else { return };
        let peers = std::mem::take(&mut process.peers);
        self.machines[who].is_off = power;
        if power {
            self.lose_power(who);
        }
        self.machines[who].heal_disk();
        drop(process);
        let page = &mut self.book.pages[who];
        (page.up, page.serving, page.role, page.reads) = (false, false, ServerRole::Looking, false);
        self.say(|| format!("{} dies", id(who)));
        self.break_pipes(who);
        self.break_wires(who, power);
        if self.plan.shape.dials {
            return self.close_channels(who, peers);
        }
        for peer in 0..self.machines.len() {
            if peer != who && self.net.reaches(who, peer, Port::Election) {
                let (wait, life) = (self.net.way(who, peer), self.machines[peer].life);
                self.heap.after(wait, Event::PeerLost { at: peer, peer: who, life });
            }
        }
    }

    pub(super) fn timer(&mut self, who: Who) {
        let now = self.now(who);
        let Some(p) = &mut self.machines[who].process else { return };
        // A superseded timer must not set a new one, or the events in the heap would multiply. It would also add a step
        // that takes no time, so that a member under load would never be busy.
        if self.heap.now() < p.timer {
            return;
        }
        p.timer = Time::MAX;
        if p.member.poll_timeout() <= now.mono {
            p.member.timeout(now);
        }
        self.drain(who);
    }

    /// Tells a member something and carries out what it wants.
    pub(super) fn tell(&mut self, who: Who, input: MemberInput) {
        let now = self.now(who);
        if let Some(p) = &mut self.machines[who].process {
            p.member.handle(input, now);
            self.drain(who);
        }
    }

    /// A member's work takes time: what it wants leaves afterwards, and until then it takes nothing. A step
    /// of [`STEP_FELT`] or less is not felt. What is done while it stands still already takes its time behind that:
    /// a pause that grew would let what comes later overtake what waits for its end.
    fn works(&mut self, who: Who) -> bool {
        let (now, life) = (self.heap.now(), self.machines[who].life);
        let machine = &mut self.machines[who];
        let Some(p) = &mut machine.process else { return false };
        let visited = p.shared.take_visited();
        assert!(visited <= MOST_VISITED, "I15: {} goes through {visited} entries in one step", id(who));
        p.visited += visited;
        let done = p.member.node().work_done() + p.visited / VISITS_A_UNIT;
        let step = done - std::mem::replace(&mut p.stepped, done);
        assert!(step <= LONGEST_STEP, "I15: {} works {step} units in one step", id(who));
        let spent = (done - p.work) * UNIT;
        let felt = spent > STEP_FELT;
        if !felt || machine.paused <= now {
            p.work = done;
        }
        if felt {
            if machine.paused <= now {
                machine.paused = now + spent;
            }
            self.heap.at(machine.paused, Event::Worked { who, life });
        }
        felt
    }

    /// Carries out everything that a member wants.
    pub(super) fn drain(&mut self, who: Who) {
        if self.works(who) {
            return;
        }
        loop {
            let Some(p) = &mut self.machines[who].process else { return };
            let Some(output) = p.member.poll_output() else { break };
            match output {
                MemberOutput::Notify { to, note } => self.notify(who, who_of(to), &note),
                MemberOutput::Heartbeat { to, heartbeat } => self.heartbeat(who, who_of(to), &heartbeat),
                MemberOutput::Promoted(report) => self.promoted(who, &report),
                MemberOutput::Dial { link, to, relay } => self.dial(who, link.0, who_of(to), relay),
                MemberOutput::Send { link, item } => self.send(who, link.0, item),
                MemberOutput::Hangup { link, why } => {
                    self.say(|| format!("{} hangs up {link}: {why}", id(who)));
                    self.hang_up(who, link.0);
                }
                MemberOutput::Disk(op) => self.hand_over(who, op),
                MemberOutput::Warning(warning) => self.warned(who, &warning),
                MemberOutput::Role(change) => self.role(who, &change),
                MemberOutput::NewConfig { ensemble, active } => self.new_config(who, ensemble, active),
                MemberOutput::Transferred(result) => {
                    self.say(|| format!("{} hands over: {result:?}", id(who)));
                }
            }
        }
        self.deliver(who);
        self.collect(who);
        self.set_timer(who);
    }

    fn set_timer(&mut self, who: Who) {
        let (now, life) = (self.heap.now(), self.machines[who].life);
        let drift = self.machines[who].drift;
        let pause = if self.plan.shape.small_steps && self.plan.shape.crowd == 0 { SMALL_STEP } else { 0 };
        let Some(p) = &mut self.machines[who].process else { return };
        let at = reached(p.member.poll_timeout().0.saturating_sub(MONO), drift).max(now + pause);
        if at < p.timer {
            p.timer = at;
            self.heap.at(at, Event::Timer { who, life });
        }
    }

    fn role(&mut self, who: Who, change: &RoleChange) {
        self.say(|| {
            let RoleChange { role, leader, epoch, serving, why } = change;
            format!("{} is {role:?} of {leader:?} in epoch {epoch}, serving {serving}: {why}", id(who))
        });
        // What it applied before its role ended it served.
        self.deliver(who);
        if change.role == ServerRole::Leader && change.serving {
            self.site_leads(who, change.epoch);
        }
        self.see(&Seen::Role { who, change });
        let page = &mut self.book.pages[who];
        (page.role, page.epoch) = (change.role, change.epoch);
        page.serving = change.serving && change.role != ServerRole::Looking;
        page.reads = change.serving && change.role == ServerRole::Looking;
        page.leader = change.leader.map(who_of);
        if change.role == ServerRole::Leader && change.serving {
            self.book.leaders.insert(change.epoch, who);
        }
    }

    fn new_config(&mut self, who: Who, ensemble: Ensemble, active: bool) {
        self.say(|| format!("{}: configuration {:x}, active {active}", id(who), ensemble.version));
        if self.plan.shape.second_site {
            // A promotion writes no configuration file.
            if !self.book.ensembles.contains(&ensemble) {
                self.book.ensembles.push(ensemble);
            }
            return;
        }
        let known = self.book.ensembles.iter().any(|e| e.version == ensemble.version);
        if !known {
            self.book.ensembles.insert(0, ensemble.clone());
            self.book.ensembles.sort_by_key(|e| std::cmp::Reverse(e.version));
            self.summary.reconfigurations += 1;
        }
        let machine = &mut self.machines[who];
        // A file that cannot be written is no reason to stop: its member starts with the older one.
        let folder = Path::new("/conf");
        let written = machine.disk.create_dir_all(folder);
        if let Err(e) = written.and_then(|()| machine.disk.replace(&folder.join("dynamic"), b"").map(drop)) {
            return self.say(|| format!("{} cannot write its configuration: {e}", id(who)));
        }
        match active {
            true => (machine.ensemble, machine.next) = (ensemble, None),
            false => machine.next = Some(ensemble),
        }
    }
}

#[test]
fn a_timer_fires_when_its_clock_has_reached_it_and_not_before() {
    for drift in [-50_000, -1, 0, 7, 50_000] {
        for shown in [0, 1, 999, 1_000_003, 120_000_000_000] {
            let at = reached(shown, drift);
            assert!(drifted(at, drift) >= shown, "{shown} {drift}");
            assert!(at == 0 || drifted(at - 1, drift) < shown, "{shown} {drift}");
        }
    }
    assert_eq!(reached(u64::MAX - 1, -50_000), Time::MAX, "never is never");
}
