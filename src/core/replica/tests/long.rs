//! Tests that multis and reads that take several steps produce the same replies, events and log entries as
//! they would in a single step.

use super::ensemble::TestEnsemble;
use super::*;
use crate::limits::{CHANGES_AT_ONCE, OUTGOING_HARD, PARTS_AT_ONCE, STEP_WORK};
use crate::types::audit_event::Decision;
use crate::zab::Proposal;
use proptest::prelude::*;

const EVENT: i32 = xid::NOTIFICATION;

fn two_at_once(config: &mut ReplicaConfig) {
    config.parts_at_once = 2;
}

fn xids(w: &mut ReplicaHarness, conn: &Conn) -> Vec<i32> {
    headers(&w.frames(conn)).into_iter().map(|(xid, _)| xid).collect()
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("/n{n}")).collect()
}

fn creates(paths: &[String], flags: i32) -> Request<'_> {
    Request::Multi(
        paths.iter().map(|path| MultiOp { op: OpCode::Create, request: create(path, flags) }).collect(),
    )
}

fn list(path: &str) -> MultiOp<'_> {
    let request = Request::GetChildren { path: path.into(), watch: false, with_stat: false };
    MultiOp { op: OpCode::GetChildren, request }
}

/// Runs the replica until a multi is partly applied to the tree.
fn until_midway(w: &mut ReplicaHarness) {
    for _ in 0..100 {
        if !w.shared.store().tree.is_at_txn_boundary() {
            return;
        }
        w.sync();
        w.replica.handle_timeout(w.now);
    }
    panic!("no multi was applied in several steps");
}

#[derive(Default)]
struct AuditRecorder(Mutex<Vec<String>>);
impl Observe for AuditRecorder {
    fn note(&self, event: &Event<'_>) {
        assert!(!matches!(event, Event::DigestMismatch { .. }), "{event:?}");
    }
    fn audits(&self) -> bool {
        true
    }
    fn decided(&self, _: Option<&Conn>, decision: &Decision<'_>) {
        self.0.lock().push(format!("{decision:?}"));
    }
}

/// Maps a number to a part of a multi. Only a few paths are used, so that parts conflict and many multis
/// fail.
fn part(n: u8) -> MultiOp<'static> {
    let path = ["/a", "/b", "/a/c", "/s-"][usize::from(n % 4)];
    let (op, request) = match n / 4 {
        0..=5 => (OpCode::Create, create("/s-", 2 + i32::from(n % 2))),
        6 => (OpCode::Create, create(path, 0)),
        7 => (OpCode::Delete, Request::Delete { path: path.into(), version: -1 }),
        8 => (OpCode::Check, Request::Check { path: path.into(), version: -1 }),
        9 if n.is_multiple_of(4) => (OpCode::GetData, get(path, false)),
        _ => (OpCode::SetData, set(["/", "/a"][usize::from(n % 4 == 1)], b"new")),
    };
    MultiOp { op, request }
}

/// Runs the multis on a standalone server and returns all of its output: the replies and events, the log
/// entries, and the audit decisions. Each element of `multis` holds the parts of a multi and the number of
/// steps to run after sending it.
fn outputs(parts_at_once: usize, multis: &[(Vec<u8>, u8)]) -> (Vec<Vec<u8>>, Vec<Proposal>, Vec<String>) {
    let audit = Arc::new(AuditRecorder::default());
    let node = |config, recovered, now, _| Replica::new(config, recovered, now, audit.clone());
    let mut w =
        ReplicaHarness::build(ReplicaConfig::standalone, node, |config| config.parts_at_once = parts_at_once);
    let conn = w.connect();
    let mut log = Vec::<Proposal>::new();
    w.ask(
        &conn,
        OpCode::AddWatch,
        &Request::AddWatch { path: "/".into(), mode: AddWatchMode::PersistentRecursive },
    );
    let mut step = |w: &mut ReplicaHarness| {
        w.replica.take_appends(&mut log);
        log.last().iter().for_each(|last| w.replica.handle_durable(&durable(last.zxid), w.now));
        w.replica.handle_timeout(w.now);
    };
    let read =
        Request::MultiRead(vec![list("/"), MultiOp { op: OpCode::GetData, request: get("/a", false) }]);
    for (xid, (parts, steps)) in (1..).step_by(3).zip(multis) {
        w.send(&conn, xid, OpCode::Multi, &Request::Multi(parts.iter().copied().map(part).collect()));
        w.send(&conn, xid + 1, OpCode::MultiRead, &read);
        w.send(&conn, xid + 2, OpCode::GetEphemerals, &Request::GetEphemerals { prefix: "/s-".into() });
        (0..*steps).for_each(|_| step(&mut w));
    }
    w.send(&conn, i32::MAX, OpCode::CloseSession, &Request::CloseSession);
    (0..1000).for_each(|_| step(&mut w));
    assert_eq!((w.replica.in_process(), w.shared.outstanding()), (0, 0));
    let decisions = audit.0.lock().clone();
    (w.frames(&conn), log, decisions)
}

proptest! {
    #[test]
    fn the_step_size_does_not_affect_any_output(
        multis in prop::collection::vec((prop::collection::vec(0u8..56, 0..9), 0u8..12), 1..12),
        parts_at_once in 1usize..4,
    ) {
        prop_assert_eq!(outputs(parts_at_once, &multis), outputs(1000, &multis));
    }
}

#[test]
fn every_step_of_a_very_long_multi_is_bounded() {
    let mut w = ReplicaHarness::plain();
    let conn = w.connect();
    let paths = names(5 * CHANGES_AT_ONCE);
    w.send(&conn, 1, OpCode::Multi, &creates(&paths, 1));
    w.send(&conn, 2, OpCode::GetEphemerals, &Request::GetEphemerals { prefix: "/".into() });
    w.send(&conn, 3, OpCode::CloseSession, &Request::CloseSession);
    for _ in 0..200 {
        let before = w.replica.work_done();
        let mut log = Vec::new();
        w.replica.handle_timeout(w.now);
        w.replica.take_appends(&mut log);
        log.last().iter().for_each(|last| w.replica.handle_durable(&durable(last.zxid), w.now));
        assert!(w.replica.work_done() - before <= 3 * STEP_WORK + PARTS_AT_ONCE as u64);
    }
    let frames = w.frames(&conn);
    assert_eq!(headers(&frames), [(1, 0), (2, 0), (3, 0)]);
    assert_eq!(Reader::new(&frames[1][16..]).vector(|r| r.string()).unwrap().unwrap().len(), paths.len());
    assert_eq!((w.shared.store().tree.ephemerals_count(), w.replica.in_process()), (0, 0));
}

#[test]
fn nobody_sees_a_part_of_a_multi() {
    let mut w = ReplicaHarness::new(two_at_once);
    let writer = w.connect();
    let reader = w.connect();
    w.ask(&reader, OpCode::Exists, &Request::Exists { path: "/n0".into(), watch: true });
    w.send(&writer, 1, OpCode::Multi, &creates(&names(7), 0));
    w.send(&reader, 2, OpCode::GetData, &get("/n0", false));
    assert_eq!(
        headers(&w.frames(&reader)),
        [(2, Code::NoNode.number())],
        "reads are still answered during admission"
    );
    until_midway(&mut w);
    w.send(&reader, 3, OpCode::GetData, &get("/n6", false));
    assert!(xids(&mut w, &reader).is_empty() && w.shared.begin_snapshot().is_none());
    w.run_until_idle();
    assert_eq!((headers(&w.frames(&reader)), xids(&mut w, &writer)), (vec![(EVENT, 0), (3, 0)], vec![1]));
    let task = w.shared.begin_snapshot().expect("the tree is whole");
    w.shared.end_snapshot(task);
}

#[test]
fn a_session_moves_only_after_its_open_multi() {
    let mut e = TestEnsemble::new(3, two_at_once);
    let (old, session) = e.connect_as(1, 0, vec![0; 16]);
    let session = session.expect("an answer");
    e.send(1, &old, 1, OpCode::Multi, &creates(&names(7), 0));
    e.up(1);
    let new = e.members[2].send_connect(session.session_id, session.password.to_vec(), false);
    e.settle();
    assert!(e.leader().replica.is_admitting() && e.members[2].response(&new).is_none());
    e.run_until_idle();
    assert_eq!(e.members[2].response(&new).expect("an answer").session_id, session.session_id);
    assert_eq!(e.headers(1, &old), [(1, 0)]);
    e.assert_equal();
}

#[test]
fn a_session_whose_client_waits_behind_an_open_multi_does_not_expire() {
    for (member, knows_password) in [(0, true), (1, true), (0, false)] {
        let mut e = TestEnsemble::new(2, two_at_once);
        let session = e.connect_as(0, 0, vec![0; 16]).1.expect("an answer");
        let pass = |e: &mut TestEnsemble, ms| {
            let w = e.leader();
            w.now.mono = w.now.mono + std::time::Duration::from_millis(ms);
        };
        for _ in 0..4 {
            pass(&mut e, 990);
            let w = e.leader();
            w.replica.handle_timeout(w.now);
        }
        let writer = e.connect(0);
        e.send(0, &writer, 1, OpCode::Multi, &creates(&names(7), 0));
        let password = if knows_password { session.password } else { [0; 16] };
        e.members[member].send_connect(session.session_id, password.to_vec(), false);
        e.settle();
        pass(&mut e, 1100);
        e.run_until_idle();
        let w = e.leader();
        w.replica.handle_timeout(w.now);
        e.settle();
        assert_eq!(e.leader().shared.store().sessions.contains_key(&session.session_id), knows_password);
    }
}

#[test]
fn ending_a_role_abandons_an_open_multi_and_finishes_a_partly_applied_one() {
    let mut e = TestEnsemble::new(1, two_at_once);
    let conn = e.connect(0);
    let paths = names(14);
    e.send(0, &conn, 1, OpCode::Multi, &creates(&paths[..7], 0));
    e.send(0, &conn, 2, OpCode::Multi, &creates(&paths[7..], 0));
    let late = e.leader().send_connect(0, vec![0; 16], false);
    while e.leader().shared.store().tree.is_at_txn_boundary() {
        let w = e.leader();
        w.replica.handle_timeout(w.now);
        e.settle();
    }
    let w = e.leader();
    let last = durable(w.replica.last_proposed());
    w.replica.start_looking(w.now);
    assert!(xids(w, &conn).is_empty() && late.phase() == ConnPhase::Closed && w.shared.outstanding() == 0);
    assert!((0..10).any(|_| w.replica.fast_forward(&last)));
    let store = w.shared.store_for_clients().expect("the tree is whole");
    assert!(store.tree.find("/n6").is_some() && store.tree.find("/n7").is_none());
    assert_eq!((store.tree.last_zxid(), w.replica.in_process()), (*last.get(), 0));
}

#[test]
fn a_long_read_before_a_write_of_its_session_does_not_see_it() {
    for member in 0..2 {
        let mut e = TestEnsemble::new(2, two_at_once);
        let conn = e.connect(member);
        e.send(member, &conn, 1, OpCode::Multi, &creates(&names(30), 1));
        e.send(member, &conn, 2, OpCode::Sync, &Request::Sync { path: "/".into() });
        e.send(member, &conn, 3, OpCode::MultiRead, &Request::MultiRead(vec![list("/")]));
        e.send(member, &conn, 4, OpCode::Create, &create("/late", 0));
        e.run_until_idle();
        let frames = e.members[member].frames(&conn);
        assert_eq!(headers(&frames), [(1, 0), (2, 0), (3, 0), (4, 0)]);
        assert_eq!(Reader::new(&frames[2][16 + 9..]).vector(|r| r.string()).unwrap().unwrap().len(), 31);
        e.assert_equal();
    }
}

#[test]
fn continuous_long_reads_do_not_block_commits() {
    let mut e = TestEnsemble::new(2, two_at_once);
    let writer = e.connect(0);
    let reader = e.connect(1);
    e.send(0, &writer, 1, OpCode::Multi, &creates(&names(30), 0));
    e.run_until_idle();
    let read = Request::MultiRead(vec![list("/")]);
    e.send(1, &reader, 0, OpCode::MultiRead, &read);
    assert!(reader.awaits_long_answer());
    (1..50).for_each(|xid| e.send(1, &reader, xid, OpCode::MultiRead, &read));
    e.send(0, &writer, 2, OpCode::Create, &create("/late", 0));
    e.settle();
    let w = &mut e.members[1];
    (0..10).for_each(|_| w.replica.handle_timeout(w.now));
    assert!(w.shared.store().tree.find("/late").is_some() && xids(w, &reader) == [0, 1]);
}

#[test]
fn long_answers_that_nobody_reads_end_their_connection() {
    let mut w = ReplicaHarness::plain();
    let conn = w.connect();
    w.create(&conn, "/a", 0);
    w.ask(&conn, OpCode::SetData, &set("/a", &vec![7; 1 << 20]));
    let part = MultiOp { op: OpCode::GetData, request: get("/a", false) };
    let read = Request::MultiRead(vec![part; 8]);
    (0..OUTGOING_HARD >> 22).for_each(|xid| _ = w.send(&conn, xid as i32, OpCode::MultiRead, &read));
    w.run_until_idle();
    assert!(conn.phase() == ConnPhase::Closed && conn.unsent_pieces() < OUTGOING_HARD + (9 << 20));
    assert_eq!(w.shared.outstanding(), 0);
}

#[test]
fn a_create2_in_a_multi_is_logged_as_a_create_and_answered_with_its_stat() {
    use crate::txn::{self, kind};
    let part = |kind: CreateKind, path: &'static str| {
        let request =
            Request::Create { kind, path: path.into(), data: None, acl: vec![Acl::open()], flags: 0 };
        MultiOp { op: kind.op(), request }
    };
    let parts = vec![
        part(CreateKind::Create2, "/a"),
        part(CreateKind::Create, "/b"),
        part(CreateKind::Create2, "/c"),
    ];
    for (member, parts_at_once) in [(0, 1), (0, 1000), (1, 1), (1, 1000)] {
        let mut e = TestEnsemble::new(2, |config| config.parts_at_once = parts_at_once);
        let conn = e.connect(member);
        e.send(member, &conn, 1, OpCode::Multi, &Request::Multi(parts.clone()));
        e.run_until_idle();
        let logged = txn::decode(&e.history.last().expect("a transaction").bytes).unwrap();
        assert_eq!(logged.txn.parts_of_kind(kind::CREATE), [0, 1, 2]);
        let reply = e.members[member].frames(&conn).pop().expect("a reply");
        let mut r = Reader::new(&reply[16..]);
        for (expected, path) in [(kind::CREATE2, "/a"), (kind::CREATE, "/b"), (kind::CREATE2, "/c")] {
            assert_eq!((r.i32().unwrap(), r.bool().unwrap(), r.i32().unwrap()), (expected, false, 0));
            assert_eq!(r.string().unwrap().as_deref(), Some(path));
            if expected == kind::CREATE2 {
                assert_eq!(records::read_stat(&mut r).unwrap().czxid, logged.header.zxid.0);
            }
        }
        e.assert_equal();
    }
}

#[test]
fn sequence_numbers_wrap_within_a_multi() {
    use crate::txn::{CreateTxn, Txn, TxnHeader, kind};
    let mut w = ReplicaHarness::plain();
    let mut tree = Tree::new(w.shared.config().tree);
    let last = CreateTxn { path: "/last".into(), parent_cversion: i32::MAX - 1, ..CreateTxn::default() };
    let header = TxnHeader { zxid: Zxid(1), kind: kind::CREATE, ..TxnHeader::default() };
    tree.apply(&header, &Txn::Create(last), &mut crate::tree::Changes::discarding());
    w.replica.restore_database(RecoveredDatabase { tree, sessions: HashMap::new() }, w.now);
    let conn = w.connect();
    w.ask(&conn, OpCode::Multi, &creates(&vec!["/n".to_owned(); 4], 2));
    for path in ["/n2147483646", "/n2147483647", "/n-2147483648", "/n-2147483647"] {
        assert!(w.shared.store().tree.find(path).is_some(), "{path}");
    }
    assert!(w.replica.divergence().is_none());
}
