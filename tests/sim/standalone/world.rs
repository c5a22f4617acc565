//! One run of the standalone simulator: the clients, the replica, its storage and a disk, all driven by one
//! random generator.
//!
//! # Invariants
//!
//! * Only the plan and its seed determine a run. The clock advances only when the world advances it.
//! * Passing transactions to the log, writing them, and reporting them as durable are separate steps. A crash
//!   can occur between any two of them.

use super::check::{self, Answer};
use super::client::Client;
use super::history::{History, dump};
use oxkeeper_core::config::Settings;
use oxkeeper_core::disk::Durable;
use oxkeeper_core::disk::mem::MemDisk;
use oxkeeper_core::disk_worker::{HistoryLock, LogWorker, SnapshotJob, SnapshotPolicy, start};
use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::{ConnectRequest, ConnectResponse, ReplyHeader};
use oxkeeper_core::replica::{
    Accepted, Conn, Event, Input, Observe, Replica, ReplicaConfig, SessionEvent, Shared, StorageState, Wake,
    accept,
};
use oxkeeper_core::storage::{Dirs, SpaceThresholds, StorageRules};
use oxkeeper_core::types::random::SplitMix64;
use oxkeeper_core::types::{ConnId, Instant, Now, Zxid};
use oxkeeper_core::zab::Proposal;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The parameters of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Plan {
    pub seed: u64,
    /// The number of events before the liveness phase.
    pub events: usize,
    /// If set, the server crashes right after the event with this index.
    pub crash_at: Option<usize>,
    /// Whether the server also crashes at random times.
    pub crashes: bool,
    /// Whether to inject full disks, process pauses and clock jumps.
    pub faults: bool,
    pub print: bool,
}

/// The statistics of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    pub acknowledged: u64,
    pub transactions: u64,
    pub crashes: u64,
    pub snapshots: u64,
    pub expired: u64,
    pub full: u64,
    pub simulated_ms: u64,
    /// A hash of all frames that the replica sent to clients.
    pub trace: u64,
}

impl Summary {
    pub fn add(&mut self, o: &Summary) {
        self.acknowledged += o.acknowledged;
        self.transactions += o.transactions;
        self.crashes += o.crashes;
        self.snapshots += o.snapshots;
        self.expired += o.expired;
        self.full += o.full;
        self.simulated_ms += o.simulated_ms;
        self.trace ^= o.trace;
    }
}

struct NoWake;
impl Wake for NoWake {
    fn wake(&self) {}
}

#[derive(Default)]
struct Watcher {
    expired: AtomicU64,
}
impl Observe for Watcher {
    fn note(&self, event: &Event<'_>) {
        match event {
            Event::DigestMismatch { .. } => panic!("I9: {event:?}"),
            Event::Session { event: SessionEvent::Expired, .. } => {
                self.expired.fetch_add(1, Ordering::Relaxed);
            }
            _ => {}
        }
    }
}

/// The simulated log thread, and the work that is in progress between it and the replica.
struct Log {
    worker: LogWorker<MemDisk>,
    /// A batch that the log thread has taken and not yet written.
    unwritten: Option<Vec<Proposal>>,
    /// A result that has not been reported to the replica yet: the durable zxid, the state of the storage, and
    /// whether a snapshot is due.
    completion: Option<(Option<Durable<Zxid>>, StorageState, bool)>,
}

pub struct World {
    plan: Plan,
    rng: SplitMix64,
    disk: MemDisk,
    dirs: Dirs,
    rules: StorageRules,
    settings: Settings,
    config: ReplicaConfig,
    replica: Replica,
    shared: Arc<Shared>,
    log: Log,
    job: Option<SnapshotJob<MemDisk>>,
    appends: Vec<Proposal>,
    clients: Vec<Client>,
    history: History,
    watcher: Arc<Watcher>,
    now: Now,
    next_conn: u64,
    /// The highest zxid that any client has seen in a reply. Recovery must reach at least this zxid (I2).
    highest_replied: i64,
    full: bool,
    hash: DefaultHasher,
    summary: Summary,
}

fn settings() -> Settings {
    let mut s = Settings::default();
    s.session.tick_time = 1000;
    s.session.min_session_timeout = 2000;
    s.session.max_session_timeout = 20_000;
    s.storage.snap_count = 60;
    s.storage.pre_alloc_size = 4096;
    s
}

impl World {
    pub fn new(plan: Plan) -> World {
        let mut rng = SplitMix64::new(plan.seed);
        let settings = settings();
        let config = ReplicaConfig::standalone(&settings, 7);
        let disk = MemDisk::new();
        let dirs = Dirs::new(Path::new("/data"), Path::new("/data"));
        let mut rules = StorageRules::of(&settings.storage);
        rules.room = SpaceThresholds { full_below: 8 << 10, good_from: 16 << 10, reserve: 4 << 10 };
        let now = Now { mono: Instant::from_millis(10_000), wall_ms: 1_700_000_000_000 };
        let watcher = Arc::new(Watcher::default());
        let found = start(&disk, &dirs, &rules, config.tree).expect("a fresh disk");
        let replica = Replica::new(config.clone(), found.recovered, now, watcher.clone());
        let policy = SnapshotPolicy::new(&settings.storage, rng.below(u64::MAX));
        let worker = LogWorker::new(found.storage, policy);
        World {
            shared: replica.shared(),
            history: History::new(config.tree),
            clients: (0..4).map(|_| Client::default()).collect(),
            log: Log { worker, unwritten: None, completion: None },
            job: None,
            appends: Vec::new(),
            next_conn: 0,
            highest_replied: 0,
            full: false,
            hash: DefaultHasher::new(),
            summary: Summary::default(),
            plan,
            rng,
            disk,
            dirs,
            rules,
            settings,
            config,
            replica,
            watcher,
            now,
        }
    }

    pub fn run(mut self) -> Summary {
        for event in 0..self.plan.events {
            self.event();
            if self.plan.crash_at == Some(event) || (self.plan.crashes && self.rng.below(200) == 0) {
                self.crash();
            }
        }
        self.run_liveness_phase();
        self.summary.expired = self.watcher.expired.load(Ordering::Relaxed);
        self.summary.transactions = self.replica.last_proposed().0 as u64;
        self.summary.simulated_ms = self.now.mono.millis() - 10_000;
        self.summary.trace = self.hash.finish();
        self.summary
    }

    /// Performs one random action, and then checks the frames that the replica has sent.
    fn event(&mut self) {
        match self.rng.below(100) {
            0..=54 => self.client_acts(),
            55..=69 => self.take_batch(),
            70..=84 => self.report_completion(),
            85..=90 => self.snapshot_step(),
            91..=96 => self.time_passes(),
            97 => self.connection_breaks(),
            _ if self.plan.faults => self.fault(),
            _ => {}
        }
        self.collect();
    }

    fn trace(&self, what: impl FnOnce() -> String) {
        if self.plan.print {
            println!("{:>8} ms {}", self.now.mono.millis(), what());
        }
    }

    fn client_acts(&mut self) {
        let i = self.rng.below(self.clients.len() as u64) as usize;
        if self.clients[i].conn.is_none() {
            self.dial(i);
        } else if !self.clients[i].connecting && self.clients[i].session.is_some() {
            let body = self.clients[i].draw_request(&mut self.rng);
            self.trace(|| format!("client {i}: {:?}", self.clients[i].sent.back()));
            self.feed(i, &body);
        }
    }

    fn dial(&mut self, i: usize) {
        self.next_conn += 1;
        let peer = "10.0.0.1:5000".parse().expect("an address");
        let conn = Conn::new(ConnId(self.next_conn), peer, false, self.now, Arc::new(NoWake));
        let c = &mut self.clients[i];
        c.conn = Some(conn);
        c.connecting = true;
        let (session_id, password) = c.session.clone().unwrap_or((0, vec![0; 16]));
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: c.last_zxid,
            timeout: 4000,
            session_id,
            password,
            read_only: Some(false),
        };
        let mut frame = Vec::new();
        request.encode(&mut frame);
        self.feed(i, &frame[4..]);
    }

    fn feed(&mut self, i: usize, body: &[u8]) {
        let Some(conn) = self.clients[i].conn.clone() else { return };
        let now = Now { mono: self.now.mono, wall_ms: self.now.wall_ms };
        match accept(&self.shared, &conn, body, now.mono, now, false) {
            Accepted::Answered => {}
            Accepted::ToCore(input) => self.replica.handle(input, now),
            Accepted::Close(why) => panic!("a good client is refused: {why}"),
            Accepted::Sasl { .. } => panic!("nobody logs in here"),
            Accepted::FlushAndClose => {}
        }
        self.take_appends();
    }

    fn take_appends(&mut self) {
        let from = self.appends.len();
        self.replica.take_appends(&mut self.appends);
        for a in &self.appends[from..] {
            self.history.appended(a.zxid, &a.bytes);
        }
    }

    /// The log thread takes the queued transactions, if it is idle.
    fn take_batch(&mut self) {
        if self.log.unwritten.is_none() && self.log.completion.is_none() && !self.appends.is_empty() {
            self.log.unwritten = Some(std::mem::take(&mut self.appends));
        }
        // The batch is sometimes written now and reported later, so that a crash can occur in between.
        if self.rng.below(2) == 0 {
            self.write();
        }
    }

    fn write(&mut self) {
        if let Some(mut batch) = self.log.unwritten.take() {
            let done = self.log.worker.append(&mut batch);
            self.log.completion = Some((done.durable, done.state, done.snapshot_due));
        }
    }

    /// Writes the current batch, if necessary, and reports the result to the replica.
    fn report_completion(&mut self) {
        self.write();
        let Some((durable, state, due)) = self.log.completion.take() else { return };
        self.replica.handle_free_space(self.log.worker.free_space());
        self.replica.handle_storage(state);
        if let Some(proof) = durable {
            self.trace(|| format!("durable up to {}", proof.get()));
            self.replica.handle_durable(&proof, self.now);
        }
        if due && self.job.is_none() {
            let dir = self.dirs.snap();
            self.job =
                SnapshotJob::begin(&self.shared, &self.disk, &dir, &self.rules, &HistoryLock::default())
                    .ok()
                    .flatten();
        }
    }

    fn snapshot_step(&mut self) {
        let Some(mut job) = self.job.take() else { return };
        match job.step(64) {
            Ok(true) => self.job = Some(job),
            Ok(false) => {
                if let Ok(done) = job.finish() {
                    self.summary.snapshots += 1;
                    self.trace(|| format!("snapshot {}", done.get().zxid));
                    if self.rng.below(3) == 0 {
                        let _ = self.log.worker.purge(3);
                    }
                }
            }
            Err(_) => {}
        }
    }

    fn time_passes(&mut self) {
        let ms = 1 + self.rng.below(700);
        self.now.mono = self.now.mono + Duration::from_millis(ms);
        self.now.wall_ms += ms as i64;
        // Each client pings only some of the time, so that sessions occasionally expire.
        for i in 0..self.clients.len() {
            if self.rng.below(3) != 0 && !self.clients[i].connecting && self.clients[i].conn.is_some() {
                let body = self.clients[i].ping();
                self.feed(i, &body);
            }
        }
        if self.replica.poll_timeout() <= self.now.mono {
            self.replica.handle_timeout(self.now);
            self.take_appends();
        }
        self.check_disk();
    }

    /// The log thread checks the free disk space, if it is idle.
    fn check_disk(&mut self) {
        if self.log.unwritten.is_none() && self.log.completion.is_none() {
            let done = self.log.worker.check_space();
            self.full = done.state == StorageState::Full;
            self.log.completion = Some((done.durable, done.state, done.snapshot_due));
        }
    }

    fn connection_breaks(&mut self) {
        let i = self.rng.below(self.clients.len() as u64) as usize;
        self.lose(i);
    }

    fn lose(&mut self, i: usize) {
        if let Some(conn) = self.clients[i].conn.clone() {
            self.clients[i].lose_connection();
            self.replica.handle(Input::Disconnected { conn }, self.now);
            self.take_appends();
        }
    }

    fn fault(&mut self) {
        match self.rng.below(4) {
            0 => self.now.wall_ms += self.rng.below(7_200_000) as i64 - 3_600_000,
            1 => {
                // Simulate a long pause of the process, which must not make any session expire.
                let expired = self.watcher.expired.load(Ordering::Relaxed);
                self.now.mono = self.now.mono + Duration::from_secs(100);
                self.replica.handle_timeout(self.now);
                self.take_appends();
                assert_eq!(
                    self.watcher.expired.load(Ordering::Relaxed),
                    expired,
                    "I10: a pause expired a session"
                );
            }
            2 if !self.full => {
                let room = 1024 + self.rng.below(20 << 10);
                let used: u64 = self.disk.used();
                self.disk.set_capacity(Some(used + room));
                self.summary.full += 1;
            }
            _ => self.disk.set_capacity(None),
        }
    }

    /// Takes all frames that the replica has sent to clients, and checks them.
    fn collect(&mut self) {
        let mut answers = Vec::new();
        let mut closed = Vec::new();
        for i in 0..self.clients.len() {
            let (frames, close) = self.clients[i].frames();
            for frame in frames {
                (i, &frame).hash(&mut self.hash);
                if std::mem::take(&mut self.clients[i].connecting) {
                    self.connected(i, &frame);
                    continue;
                }
                let mut r = Reader::new(&frame);
                let header = ReplyHeader::decode(&mut r).expect("a header");
                answers.push(Answer { client: i, header, body: r.rest().to_vec() });
            }
            if close {
                closed.push(i);
            }
        }
        // The reference tree can only move forward, so the replies of all clients are checked in zxid order.
        answers.sort_by_key(|a| a.header.zxid);
        for a in &answers {
            self.highest_replied = self.highest_replied.max(a.header.zxid.0);
            if check::answer(&mut self.clients[a.client], &mut self.history, a) {
                self.summary.acknowledged += 1;
            }
        }
        self.check_crash_image(!answers.is_empty());
        for i in closed {
            self.closed(i);
        }
    }

    fn connected(&mut self, i: usize, frame: &[u8]) {
        let response = ConnectResponse::decode(frame).expect("a connect response");
        self.trace(|| format!("client {i}: session 0x{:x}", response.session_id));
        let c = &mut self.clients[i];
        c.session = (response.session_id != 0).then(|| (response.session_id, response.password.to_vec()));
    }

    /// Handles a connection that the server has closed, because its session was closed, expired or refused.
    fn closed(&mut self, i: usize) {
        let over = {
            let session = self.clients[i].session.as_ref().map_or(0, |(id, _)| *id);
            !self.shared.store().sessions.contains_key(&session)
        };
        self.lose(i);
        if over {
            self.clients[i].session = None;
        }
    }

    /// Checks, for a sample of the replies, that a crash at this instant would lose nothing that a client has
    /// seen (I4).
    fn check_crash_image(&mut self, answered: bool) {
        if !answered || self.rng.below(16) != 0 {
            return;
        }
        let image = self.disk.crash_losing_all();
        let found = start(&image, &self.dirs, &self.rules, self.config.tree).expect("I4: the image recovers");
        assert!(
            found.last.0 >= self.highest_replied,
            "I4: a client has seen zxid {:#x}, but the log is durable only up to {}",
            self.highest_replied,
            found.last
        );
    }

    fn crash(&mut self) {
        self.summary.crashes += 1;
        self.trace(|| "crash".into());
        self.job = None;
        let rng = &mut self.rng;
        let disk = self.disk.crash(&mut |n| rng.below(n as u64) as usize);
        self.disk = disk;
        let found = start(&self.disk, &self.dirs, &self.rules, self.config.tree)
            .unwrap_or_else(|e| panic!("I14: recovery fails after a crash without disk damage: {e}"));
        assert!(
            found.last.0 >= self.highest_replied,
            "I2: a client has seen zxid {:#x}, but recovery reaches only {}",
            self.highest_replied,
            found.last
        );
        assert!(found.differences.is_empty(), "I9: {:?}", found.differences);
        self.now.mono = self.now.mono + Duration::from_millis(500);
        self.now.wall_ms += 500;
        let replica = Replica::new(self.config.clone(), found.recovered, self.now, self.watcher.clone());
        let policy = SnapshotPolicy::new(&self.settings.storage, self.rng.below(u64::MAX));
        self.log = Log { worker: LogWorker::new(found.storage, policy), unwritten: None, completion: None };
        self.appends.clear();
        self.shared = replica.shared();
        self.replica = replica;
        let (tree, sessions) = self.history.crashed(found.last);
        {
            let mut store = self.shared.store_mut();
            let held = store.sessions.clone();
            assert!(
                dump(&mut store.tree, &held) == dump(tree, sessions),
                "I8: the recovered state differs from a replay of the log"
            );
        }
        for c in &mut self.clients {
            c.lose_connection();
        }
        self.full = false;
    }

    /// The liveness phase: once the faults have ended, every pending request must be answered (I15).
    fn run_liveness_phase(&mut self) {
        self.disk.set_capacity(None);
        for _ in 0..200 {
            self.take_batch();
            self.report_completion();
            self.check_disk();
            self.report_completion();
            self.snapshot_step();
            self.collect();
        }
        for (i, c) in self.clients.iter().enumerate() {
            let open = c.conn.as_ref().is_some_and(|conn| conn.in_flight() > 0);
            assert!(!open && !c.connecting, "I15: client {i} never receives a reply: {:?}", c.sent);
        }
        assert_eq!(self.shared.outstanding(), 0, "I15");
    }
}
