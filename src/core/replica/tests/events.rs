//! Tests that watch events and `setWatches` requests that take several steps reach clients in the same order
//! as they would in a single step.

use super::ensemble::TestEnsemble;
use super::*;
use crate::limits::{STEP_WORK, WATCHES_SET_AT_ONCE};
use crate::proto::SetWatches;

const EVENT: i32 = xid::NOTIFICATION;

fn two_at_once(config: &mut ReplicaConfig) {
    config.events_at_once = 2;
}

fn xids(w: &mut ReplicaHarness, conn: &Conn) -> Vec<i32> {
    headers(&w.frames(conn)).into_iter().map(|(xid, _)| xid).collect()
}

/// Runs the replica until it has no work left, and returns the number of steps.
fn steps(w: &mut ReplicaHarness) -> usize {
    let step = |_: &usize| {
        let was_behind = w.replica.is_behind();
        w.replica.handle_timeout(w.now);
        was_behind
    };
    (0..100).take_while(step).count()
}

fn watch_all(w: &mut ReplicaHarness, conns: &[Arc<Conn>]) {
    let watch = Request::AddWatch { path: "/".into(), mode: AddWatchMode::PersistentRecursive };
    for conn in conns {
        w.send(conn, 1, OpCode::AddWatch, &watch);
        assert_eq!(xids(w, conn), [1]);
    }
}

fn watchers(w: &mut ReplicaHarness, count: usize) -> Vec<Arc<Conn>> {
    let conns: Vec<_> = (0..count).map(|_| w.connect()).collect();
    watch_all(w, &conns);
    conns
}

fn creates<'a>(paths: &[&'a str]) -> Request<'a> {
    Request::Multi(
        paths.iter().map(|path| MultiOp { op: OpCode::Create, request: create(path, 0) }).collect(),
    )
}

/// Returns a `setWatches` request with `count` watches for the creation of a znode. The last path is `/a`.
fn set_watches(count: usize) -> Request<'static> {
    let exist = (1..count).map(|n| format!("/absent{n}").into()).chain(["/a".into()]).collect();
    let none = Vec::new;
    let data = none();
    let child = none();
    let persistent = none();
    let recursive = none();
    Request::SetWatches(SetWatches { relative_zxid: 0, data, exist, child, persistent, recursive })
}

#[test]
fn nobody_is_answered_before_the_last_event_of_a_transaction_is_queued() {
    let mut w = ReplicaHarness::new(two_at_once);
    let all = watchers(&mut w, 5);
    let writer = &all[4];
    let reader = &all[3];
    let pinger = &all[2];
    w.send(writer, 2, OpCode::Multi, &creates(&["/a", "/b"]));
    w.send(writer, 3, OpCode::Create, &create("/c", 0));
    w.sync();
    assert!(w.shared.store().tree.find("/b").is_some() && w.shared.store().tree.find("/c").is_none());
    w.send(reader, 4, OpCode::GetData, &get("/b", false));
    w.send(pinger, xid::PING, OpCode::Ping, &Request::Ping);
    let seen: Vec<_> = all.iter().map(|conn| xids(&mut w, conn)).collect();
    assert_eq!(seen, [vec![EVENT], vec![EVENT], vec![], vec![], vec![]]);
    assert_eq!(w.replica.in_process(), 4);
    assert!(steps(&mut w) >= 6);
    assert_eq!(xids(&mut w, writer), [EVENT, EVENT, 2, EVENT, 3]);
    assert_eq!(xids(&mut w, reader), [EVENT, EVENT, EVENT, 4]);
    assert_eq!(xids(&mut w, pinger), [EVENT, EVENT, EVENT, xid::PING]);
    let mut woken = Vec::new();
    w.replica.take_dirty_conns(&mut woken);
    assert_eq!((woken.len(), w.shared.outstanding()), (5, 0));
}

#[test]
fn a_learner_holds_reads_and_syncs_back_until_the_last_event() {
    let mut e = TestEnsemble::new(2, two_at_once);
    let writer = e.connect(0);
    let all: Vec<_> = (0..5).map(|_| e.connect(1)).collect();
    watch_all(&mut e.members[1], &all);
    e.send(0, &writer, 2, OpCode::Create, &create("/a", 0));
    assert!(e.commit());
    while e.down(1) {}
    let w = &mut e.members[1];
    w.send(&all[4], 3, OpCode::GetData, &get("/a", false));
    w.send(&all[3], 4, OpCode::Sync, &Request::Sync { path: "/".into() });
    w.replica.handle_sync_response(w.now);
    assert!(xids(w, &all[4]).is_empty() && xids(w, &all[3]).is_empty());
    assert_eq!(steps(w), 2);
    assert_eq!((xids(w, &all[4]), xids(w, &all[3])), (vec![EVENT, 3], vec![EVENT, 4]));
}

#[test]
fn a_watch_set_during_event_delivery_fires_only_for_the_next_change() {
    let mut w = ReplicaHarness::new(two_at_once);
    let _watchers = watchers(&mut w, 3);
    let writer = w.connect();
    let late = w.connect();
    w.send(&writer, 2, OpCode::Multi, &creates(&["/b", "/a"]));
    w.sync();
    w.send(&late, 3, OpCode::GetData, &get("/a", true));
    w.send(&writer, 4, OpCode::SetWatches, &set_watches(2));
    steps(&mut w);
    assert_eq!((xids(&mut w, &late), xids(&mut w, &writer)), (vec![3], vec![2, EVENT, 4]));
    w.send(&writer, 5, OpCode::SetData, &set("/a", b"next"));
    w.sync();
    steps(&mut w);
    assert_eq!(xids(&mut w, &late), [EVENT]);
}

#[test]
fn a_set_watches_during_event_delivery_goes_through_the_core() {
    let mut w = ReplicaHarness::new(two_at_once);
    let _watchers = watchers(&mut w, 3);
    let writer = w.connect();
    let back = w.connect();
    w.send(&writer, 2, OpCode::Multi, &creates(&["/b", "/a"]));
    w.sync();
    w.send(&back, 3, OpCode::SetWatches, &set_watches(10));
    assert_eq!((back.in_flight(), w.shared.with_watches(|all| all.count_of(back.id))), (1, 0));
    steps(&mut w);
    assert_eq!(
        (xids(&mut w, &back), w.shared.with_watches(|all| all.count_of(back.id))),
        (vec![EVENT, 3], 9)
    );
}

#[test]
fn the_state_between_two_steps_has_no_session_without_its_ephemerals() {
    let mut w = ReplicaHarness::new(two_at_once);
    let owner = w.connect();
    w.create(&owner, "/e", 1);
    let _watchers = watchers(&mut w, 5);
    w.send(&owner, 2, OpCode::CloseSession, &Request::CloseSession);
    w.sync();
    assert!(w.replica.is_behind() && !w.shared.store().sessions.contains_key(&owner.session_id().0));
    steps(&mut w);
    assert_eq!((xids(&mut w, &owner), w.shared.with_sessions(|all| all.len())), (vec![2], 5));
}

#[test]
fn a_role_that_ends_between_two_steps_leaves_nothing_behind() {
    let mut e = TestEnsemble::new(1, two_at_once);
    let all: Vec<_> = (0..5).map(|_| e.connect(0)).collect();
    watch_all(e.leader(), &all);
    e.send(0, &all[4], 2, OpCode::Create, &create("/a", 0));
    assert!(e.commit());
    let w = e.leader();
    let last = durable(w.replica.last_proposed());
    w.replica.start_looking(w.now);
    assert!(xids(w, &all[4]).is_empty() && all.iter().all(|conn| conn.phase() == ConnPhase::Closed));
    assert_eq!(
        (w.shared.outstanding(), w.replica.in_process(), w.shared.with_watches(|all| all.count())),
        (0, 0, 0)
    );
    assert!(w.replica.fast_forward(&last) && w.shared.store_for_clients().is_some());
}

#[test]
fn notifications_count_as_work_even_if_the_connection_is_already_awake() {
    let mut w = ReplicaHarness::plain();
    let all = watchers(&mut w, 160);
    let writer = w.connect();
    w.create(&writer, "/a", 0);
    (0..1000).for_each(|xid| assert!(w.send(&writer, xid, OpCode::SetData, &set("/a", b""))));
    w.sync();
    assert!(xids(&mut w, &all[0]).len() as u64 <= STEP_WORK / 10);
}

#[test]
fn watchers_are_woken_once_for_transactions_that_commit_together() {
    let mut w = ReplicaHarness::plain();
    let writer = w.connect();
    w.create(&writer, "/a", 0);
    let all = watchers(&mut w, STEP_WORK as usize);
    let mut woken = Vec::new();
    w.replica.take_dirty_conns(&mut woken);
    woken.drain(..).for_each(|conn| conn.wake());
    (0..10).for_each(|xid| assert!(w.send(&writer, xid, OpCode::SetData, &set("/a", b""))));
    w.sync();
    w.replica.take_dirty_conns(&mut woken);
    assert_eq!((woken.len(), xids(&mut w, &all[0])), (all.len() + 1, vec![EVENT; 10]));
}

#[test]
fn a_long_set_watches_after_a_write_takes_several_steps() {
    let count = 6 * WATCHES_SET_AT_ONCE + 5;
    for member in 0..2 {
        let mut e = TestEnsemble::plain(2);
        let conn = e.connect(member);
        e.send(member, &conn, 1, OpCode::Create, &create("/a", 0));
        e.send(member, &conn, 2, OpCode::SetWatches, &set_watches(count));
        e.send(member, &conn, 3, OpCode::GetData, &get("/", false));
        e.up(1);
        assert!(e.commit());
        while e.down(1) {}
        let w = &mut e.members[member];
        assert_eq!(w.shared.with_watches(|all| all.count()), WATCHES_SET_AT_ONCE, "member {member}");
        assert!(xids(w, &conn) == [1] && steps(w) >= 3);
        assert_eq!(
            (xids(w, &conn), w.shared.with_watches(|all| all.count())),
            (vec![EVENT, 2, 3], count - 1)
        );
    }
}

#[test]
fn a_closing_connection_gets_no_reply_without_the_event_before_it() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    assert_eq!(w.create(&c, "/a", 0), 0);
    w.ask(&c, OpCode::GetData, &get("/a", true));
    w.send(&c, 7, OpCode::SetData, &set("/a", b"x"));
    w.replica.handle(Input::Disconnected { conn: Arc::clone(&c) }, w.now);
    w.sync();
    assert_eq!(w.shared.store().tree.get("/a").unwrap().data_len(), 1);
    assert_eq!(headers(&w.frames(&c)), []);
}
