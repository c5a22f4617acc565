//! Tests that closing a session with many ephemerals takes several steps but remains a single transaction.

use super::ensemble::TestEnsemble;
use super::*;
use crate::txn::{self, kind};

const EPHEMERALS: usize = 35;

/// Returns a leader and a follower that process 10 ephemerals per step, and a connection to `member` whose
/// session owns [`EPHEMERALS`] ephemerals.
fn with_a_large_session(member: usize) -> (TestEnsemble, Arc<Conn>) {
    let mut e = TestEnsemble::new(2, |config| config.parts_at_once = 10);
    let conn = e.connect(member);
    for n in 0..EPHEMERALS {
        assert_eq!(e.ask(member, &conn, OpCode::Create, &create(&format!("/e{n:02}"), 1)), 0);
    }
    (e, conn)
}

fn step(e: &mut TestEnsemble) {
    e.members.iter_mut().for_each(|w| w.replica.handle_timeout(w.now));
    e.settle();
}

fn kinds_since(e: &TestEnsemble, first: usize) -> Vec<i32> {
    e.history[first..].iter().map(|proposal| txn::decode(&proposal.bytes).unwrap().header.kind).collect()
}

#[test]
fn clients_see_all_ephemerals_of_a_closing_session_or_none() {
    let (mut e, owner) = with_a_large_session(1);
    let watcher = e.connect(1);
    e.ask(1, &watcher, OpCode::Exists, &Request::Exists { path: "/e00".into(), watch: true });
    let first = e.history.len();
    e.send(1, &owner, 99, OpCode::CloseSession, &Request::CloseSession);
    let mut partial_steps = 0;
    for _ in 0..20 {
        step(&mut e);
        let w = &mut e.members[1];
        let seen = w.shared.store_for_clients().map(|store| store.tree.ephemerals_count());
        assert!(matches!(seen, None | Some(0 | EPHEMERALS)), "{seen:?}");
        if !w.shared.store().tree.is_at_txn_boundary() {
            partial_steps += 1;
            w.send(&watcher, xid::PING, OpCode::Ping, &Request::Ping);
            assert_eq!(headers(&w.frames(&watcher)), [(xid::PING, 0)], "a ping is answered, an event waits");
        }
    }
    assert_eq!(partial_steps, EPHEMERALS.div_ceil(10));
    assert_eq!(kinds_since(&e, first), [kind::CLOSE_SESSION]);
    assert_eq!(e.headers(1, &owner), [(99, 0)]);
    assert_eq!(e.headers(1, &watcher), [(xid::NOTIFICATION, 0)]);
    e.assert_equal();
}

#[test]
fn later_requests_do_not_overtake_a_large_close() {
    for member in 0..2 {
        let (mut e, owner) = with_a_large_session(member);
        let other = e.connect(member);
        let first = e.history.len();
        e.send(member, &owner, 1, OpCode::CloseSession, &Request::CloseSession);
        e.send(member, &owner, 2, OpCode::GetData, &get("/e00", false));
        e.send(member, &other, 1, OpCode::Create, &create("/e00", 0));
        e.run_until_idle();
        assert_eq!(kinds_since(&e, first), [kind::CLOSE_SESSION, kind::CREATE]);
        assert_eq!(e.headers(member, &owner), [(1, 0)]);
        assert_eq!(e.headers(member, &other), [(1, 0)]);
        e.assert_equal();
    }
}

#[test]
fn a_close_takes_outstanding_changes_of_its_ephemerals_into_account() {
    for steps_before_commit in 0..8 {
        let (mut e, owner) = with_a_large_session(0);
        let other = e.connect(0);
        for n in 0..15 {
            e.send(0, &owner, 1, OpCode::Create, &create(&format!("/late{n}"), 1));
        }
        e.send(0, &other, 1, OpCode::SetData, &set("/e30", b"changed"));
        e.send(0, &other, 2, OpCode::Delete, &Request::Delete { path: "/e31".into(), version: -1 });
        e.send(0, &other, 3, OpCode::Create, &create("/e31", 1));
        let w = e.leader();
        w.replica.handle(Input::CloseSession(owner.session_id()), w.now);
        w.replica.handle(Input::CloseSession(owner.session_id()), w.now);
        (0..steps_before_commit).for_each(|_| w.replica.handle_timeout(w.now));
        e.run_until_idle();
        e.assert_equal();
        let w = e.leader();
        w.replica.handle_timeout(w.now);
        assert!(w.replica.divergence().is_none() && w.replica.outstanding_changes() == 0);
        let store = w.shared.store();
        assert!(store.tree.ephemerals_count() == 1 && store.tree.find("/e31").is_some());
    }
}

#[test]
fn a_close_is_atomic_even_if_the_leader_stops_midway() {
    let mut outcomes = Vec::new();
    for steps in 0..10 {
        let (mut e, owner) = with_a_large_session(0);
        e.send(0, &owner, 1, OpCode::CloseSession, &Request::CloseSession);
        (0..steps).for_each(|_| step(&mut e));
        let w = e.leader();
        let last = durable(w.replica.last_proposed());
        w.replica.start_looking(w.now);
        assert!((0..10).any(|_| w.replica.fast_forward(&last)));
        assert!(w.shared.outstanding() == 0 && w.replica.divergence().is_none());
        let store = w.shared.store_for_clients().expect("the tree is whole");
        outcomes.push((store.sessions.len(), store.tree.ephemerals_count()));
    }
    outcomes.dedup();
    assert_eq!(outcomes, [(1, EPHEMERALS), (0, 0)]);
}
