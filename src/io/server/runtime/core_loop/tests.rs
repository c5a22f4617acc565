//! Tests of the core loop, using a state machine that records its calls.

use std::path::Path;

use parking_lot::Mutex;

use super::*;
use crate::config::Settings;
use crate::disk::mem::MemDisk;
use crate::disk_worker::{MemberWorker, MemberWorkerConfig, SnapshotPolicy, start};
use crate::limits::{CORE_BUDGET_MS, LOG_BATCH_BYTES};
use crate::member::MemberInput;
use crate::replica::{Input, NoopObserver, Replica, ReplicaConfig, Request, Wake};
use crate::server::failure::ConfigNotSaved;
use crate::server::runtime::disk_thread::DiskThread;
use crate::server::runtime::executor::Submit;
use crate::storage::{Dirs, StorageRules};
use crate::tree::TreeConfig;
use crate::types::{ConnId, ServerId, SessionId, Zxid};
use crate::zab::Proposal;

/// A message with this number takes longer than a whole time slice to handle.
const HEAVY: i64 = 0;

struct Recorder {
    replica: Replica,
    seen: Arc<Mutex<Vec<String>>>,
    /// Number of steps of timeout work that are still due.
    due: Arc<Mutex<usize>>,
}

impl Recorder {
    fn note(&self, what: &str, number: i64) {
        if number == HEAVY {
            std::thread::sleep(Duration::from_millis(CORE_BUDGET_MS + 1));
        }
        self.seen.lock().push(format!("{what} {number}"));
    }
}

impl StateMachine for Recorder {
    const APPENDS_INLINE: bool = false;
    const SUPPORTS_RESTORE: bool = false;
    const ON_FAILURE: &'static str = "";
    const ON_LOW_SPACE: &'static str = "";

    fn handle_client(&mut self, input: Input, _: Now) {
        if let Input::CloseSession(SessionId(number)) = input {
            self.note("client", number);
        }
    }

    fn handle_disk(&mut self, _: DiskDone, _: Now) {}

    fn handle_member(&mut self, input: MemberInput, _: Now) {
        if let MemberInput::PeerLost(ServerId(number)) = input {
            self.note("member", number);
        }
    }

    fn handle_timeout(&mut self, _: Now) {
        *self.due.lock() -= 1;
        self.seen.lock().push("portion".to_owned());
    }

    fn poll_timeout(&self) -> Instant {
        if *self.due.lock() > 0 { Instant::default() } else { Instant(u64::MAX) }
    }

    fn take_disk_ops(&mut self, _: &mut Vec<DiskOp>) -> Result<(), ConfigNotSaved> {
        self.seen.lock().push("outputs".to_owned());
        Ok(())
    }

    fn take_dirty_conns(&mut self, _: &mut Vec<Arc<Conn>>) {}

    fn replica(&self) -> &Replica {
        &self.replica
    }

    fn assigns_zxids(&self) -> bool {
        false
    }

    fn in_process(&self) -> usize {
        0
    }

    fn abandon(&mut self, _: Request) {}
}

struct Rig {
    core: CoreLoop<Recorder, MemDisk>,
    inbox: Arc<Queue<CoreMessage>>,
    seen: Arc<Mutex<Vec<String>>>,
    due: Arc<Mutex<usize>>,
}

impl Rig {
    fn new() -> Rig {
        let settings = Settings::default();
        let medium = MemDisk::new();
        let dirs = Dirs::new(Path::new("/data"), Path::new("/data"));
        medium.create_dir_all(Path::new("/data")).expect("a folder");
        let tree = TreeConfig::default();
        let found = start(&medium, &dirs, &StorageRules::default(), tree).expect("an empty database");
        let policy = SnapshotPolicy::new(&settings.storage, 1);
        let rules = MemberWorkerConfig { tree, window: 0, snapshot_size_factor: None };
        let worker = MemberWorker::standalone(found.storage, &found.lineage, found.durable, policy, rules);
        let metrics = Arc::default();
        let disk = DiskService::new(worker, Arc::clone(&metrics), settings.storage.clone(), Arc::default());
        let config = ReplicaConfig::standalone(&settings, 1);
        let replica = Replica::new(config, found.recovered, clock::now(), Arc::new(NoopObserver));
        let inbox = Arc::new(Queue::default());
        let seen = Arc::default();
        let due = Arc::default();
        let core = CoreLoop::new(Core {
            machine: Recorder { replica, seen: Arc::clone(&seen), due: Arc::clone(&due) },
            inbox: Arc::clone(&inbox),
            disk: Arc::new(disk),
            snapshots: Arc::default(),
            behind: Arc::default(),
            throttle: RequestThrottle::new(&settings.throttle, Arc::clone(&metrics)),
            state: Arc::new(ServerState::new(&settings)),
            metrics,
            watchdog: Watchdog::default(),
            on_failure: Box::new(|why| panic!("{why}")),
        });
        seen.lock().clear();
        Rig { core, inbox, seen, due }
    }

    fn client(&self, number: i64) {
        self.inbox.push(CoreMessage::Input(Input::CloseSession(SessionId(number))));
    }

    fn member(&self, number: i64) {
        self.inbox.push(CoreMessage::Member(MemberInput::PeerLost(ServerId(number))));
    }

    /// Runs one batch. Returns the recorded calls, and whether the loop may sleep afterwards.
    fn run_once(&mut self) -> (Vec<String>, bool) {
        self.core.run_once(LoopThread::CoreThread);
        let rests = self.core.deadline() > clock::mono();
        (std::mem::take(&mut *self.seen.lock()), rests)
    }
}

#[test]
fn outputs_leave_when_the_budget_is_spent_and_other_members_go_before_clients() {
    let mut rig = Rig::new();
    rig.client(HEAVY);
    [1, 2].into_iter().for_each(|number| rig.client(number));
    rig.member(3);
    let (seen, rests) = rig.run_once();
    assert_eq!(seen, ["client 0", "outputs"]);
    assert!(!rests, "messages are left");
    rig.client(4);
    rig.member(5);
    let (seen, rests) = rig.run_once();
    assert_eq!(seen, ["member 3", "member 5", "client 1", "client 2", "client 4", "outputs"]);
    assert!(rests);
}

#[test]
fn the_behind_flag_is_set_while_messages_are_left() {
    let mut rig = Rig::new();
    let behind = Arc::clone(&rig.core.core.behind);
    rig.client(HEAVY);
    rig.client(1);
    rig.run_once();
    assert!(behind.load(Ordering::Relaxed));
    rig.run_once();
    assert!(!behind.load(Ordering::Relaxed));
}

#[test]
fn a_heavy_message_of_a_member_does_not_starve_clients() {
    let mut rig = Rig::new();
    rig.member(HEAVY);
    rig.member(HEAVY);
    rig.client(1);
    rig.member(2);
    assert_eq!(rig.run_once().0, ["member 0", "outputs"]);
    assert_eq!(rig.run_once().0, ["member 0", "client 1", "outputs"]);
    assert_eq!(rig.run_once(), (vec!["member 2".to_owned(), "outputs".to_owned()], true));
}

#[test]
fn unfinished_work_resumes_right_after_queued_messages() {
    let mut rig = Rig::new();
    *rig.due.lock() = 2;
    let (seen, rests) = rig.run_once();
    assert_eq!(seen, ["portion", "outputs"]);
    assert!(!rests, "more is due");
    rig.client(1);
    let (seen, rests) = rig.run_once();
    assert_eq!(seen, ["client 1", "portion", "outputs"]);
    assert!(rests);
}

struct SlowWake(u64, Arc<Mutex<Vec<u64>>>);

impl Wake for SlowWake {
    fn wake(&self) {
        if self.0 == 0 {
            std::thread::sleep(Duration::from_millis(CORE_BUDGET_MS));
        }
        self.1.lock().push(self.0);
    }
}

#[test]
fn many_connections_are_woken_in_order_before_the_loop_finishes() {
    let mut rig = Rig::new();
    let woken = Arc::<Mutex<Vec<u64>>>::default();
    let crowd = 0..2 * WOKEN_AT_ONCE as u64;
    let peer = "127.0.0.1:1".parse().expect("an address");
    let conn = |n| Conn::new(ConnId(n), peer, false, clock::now(), Arc::new(SlowWake(n, Arc::clone(&woken))));
    rig.core.dirty_conns.extend(crowd.clone().map(conn));
    rig.inbox.close();
    assert!(!rig.run_once().1 && !rig.core.is_finished());
    assert_eq!(woken.lock().len(), WOKEN_AT_ONCE);
    rig.run_once();
    assert!(woken.lock().iter().copied().eq(crowd) && rig.core.is_finished());
}

impl Submit for Queue<CoreMessage> {
    fn submit(&self, message: CoreMessage) {
        self.push(message);
    }
}

#[test]
fn each_write_of_a_long_group_is_acknowledged_separately() {
    let rig = Rig::new();
    let disk = Arc::clone(&rig.core.core.disk);
    let append = |(zxid, thirds): (i64, usize)| {
        let mut bytes = vec![0; LOG_BATCH_BYTES / 3 * thirds];
        bytes[12..20].copy_from_slice(&zxid.to_be_bytes());
        DiskOp::Append(Proposal { zxid: Zxid(zxid), bytes: bytes.into() })
    };
    let mut ops: Vec<DiskOp> = (1..).zip([1, 1, 1, 4, 1]).map(append).collect();
    assert!(disk.append_now(&mut ops).is_none(), "too much for the core");
    disk.inbox.push_all(&mut ops.into_iter().map(|op| DiskWork::Op(op, clock::mono())).collect());
    disk.inbox.push(DiskWork::Finish);
    DiskThread { disk, core: rig.inbox.clone(), inbox: rig.inbox.clone() }.run();
    let mut reported = Vec::new();
    rig.inbox.take(&mut reported, Some(Duration::ZERO));
    let durable = reported.iter().filter_map(|message| {
        let CoreMessage::Disk(answers) = message else { return None };
        let DiskDone::Logged { durable, .. } = answers.last()? else { return None };
        Some(durable.as_ref()?.get().0)
    });
    assert_eq!(durable.collect::<Vec<_>>(), [2, 3, 4, 5]);
}
