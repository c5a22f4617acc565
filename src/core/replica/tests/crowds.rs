//! Tests that bursts of commits, reads and expiries are processed over several steps without changing what
//! clients observe.

use super::ensemble::TestEnsemble;
use super::*;
use crate::limits::{CLOSES_IN_FLIGHT, REAPED_AT_ONCE, REAPED_IN_FLIGHT, STEP_WORK};
use crate::peer_proto::Touch;
use crate::session::EXPIRED_TIMEOUT;
use crate::types::SessionId;

/// Returns a multi that creates so many znodes under `/` that it uses up the budget of a step.
fn large_multi() -> Request<'static> {
    let part = |n| {
        let request = Request::Create {
            kind: CreateKind::Create,
            path: format!("/m{n}").into(),
            data: None,
            acl: vec![Acl::open()],
            flags: 0,
        };
        MultiOp { op: OpCode::Create, request }
    };
    Request::Multi((0..=STEP_WORK).map(part).collect())
}

/// Raises the batch size so that [`large_multi`] is admitted and applied in one piece, which fills a whole
/// step.
fn multis_at_once(config: &mut ReplicaConfig) {
    config.parts_at_once = 2 * STEP_WORK as usize;
}

#[test]
fn what_is_committed_is_applied_step_by_step_and_answered_in_order() {
    let mut w = ReplicaHarness::new(multis_at_once);
    let a = w.connect();
    let b = w.connect();
    w.send(&a, 1, OpCode::Multi, &large_multi());
    w.send(&a, 2, OpCode::Create, &create("/a", 0));
    w.sync();
    assert!(w.replica.is_behind() && w.replica.poll_timeout() <= w.now.mono);
    assert!(w.shared.store().tree.find("/m0").is_some() && w.shared.store().tree.find("/a").is_none());
    w.send(&b, 1, OpCode::Sync, &Request::Sync { path: "/".into() });
    w.send(&a, 3, OpCode::GetData, &get("/a", false));
    assert_eq!((headers(&w.frames(&a)), headers(&w.frames(&b))), (vec![(1, 0)], vec![]));
    w.replica.handle_timeout(w.now);
    assert!(!w.replica.is_behind() && w.replica.poll_timeout() > w.now.mono);
    assert_eq!((headers(&w.frames(&a)), headers(&w.frames(&b))), (vec![(2, 0), (3, 0)], vec![(1, 0)]));
}

#[test]
fn a_learner_that_is_behind_answers_a_sync_later_and_stops_where_a_snapshot_begins() {
    let mut e = TestEnsemble::new(2, multis_at_once);
    let a = e.connect(0);
    let c = e.connect(1);
    e.send(0, &a, 1, OpCode::Multi, &large_multi());
    e.send(0, &a, 2, OpCode::Create, &create("/a", 0));
    e.send(0, &a, 3, OpCode::Create, &create("/b", 0));
    while e.down(1) {}
    let last = e.leader().replica.last_proposed();
    let w = &mut e.members[1];
    w.replica.handle_committed(last, w.now);
    w.send(&c, 1, OpCode::Sync, &Request::Sync { path: "/".into() });
    w.replica.handle_sync_response(w.now);
    assert!(w.replica.is_behind() && w.frames(&c).is_empty());
    let stop = Zxid(last.0 - 1);
    assert!(!w.replica.has_applied(stop));
    w.replica.stop_at(Some(stop));
    for _ in 0..3 {
        w.replica.handle_timeout(w.now);
        assert_eq!((w.shared.store().tree.last_zxid(), w.replica.is_behind()), (stop, true));
    }
    assert!(w.replica.has_applied(stop) && w.frames(&c).is_empty());
    w.replica.stop_at(None);
    w.replica.handle_timeout(w.now);
    assert_eq!((headers(&w.frames(&c)), w.replica.is_behind()), (vec![(1, 0)], false));
}

#[test]
fn queued_reads_let_other_commits_pass_but_precede_their_own_next_write() {
    let mut e = TestEnsemble::plain(2);
    let other = e.connect(0);
    let c = e.connect(1);
    let last = 6 * STEP_WORK as i32;
    e.send(1, &c, 0, OpCode::Create, &create("/a", 0));
    assert!(e.up(1));
    e.send(0, &other, 1, OpCode::Create, &create("/other", 0));
    (1..last).for_each(|xid| e.send(1, &c, xid, OpCode::GetData, &get("/a", false)));
    e.send(1, &c, last, OpCode::Delete, &Request::Delete { path: "/a".into(), version: -1 });
    assert!(e.up(1));
    while e.down(1) {}
    let all = e.leader().replica.last_proposed();
    let w = &mut e.members[1];
    w.replica.handle_committed(all, w.now);
    let mut answers = headers(&w.frames(&c));
    assert!(answers.len() as u64 <= STEP_WORK);
    for _ in 0..8 {
        w.replica.handle_timeout(w.now);
        let step = headers(&w.frames(&c));
        assert!(step.len() as u64 <= 2 * STEP_WORK && w.shared.store().tree.find("/other").is_some());
        answers.extend(step);
    }
    assert!(answers.into_iter().eq((0..=last).map(|xid| (xid, 0))) && !w.replica.is_behind());
}

#[test]
fn the_number_of_long_multis_in_flight_is_limited() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    (0..16).for_each(|xid| assert!(w.send(&c, xid, OpCode::Multi, &large_multi())));
    assert!(w.shared.is_full(usize::MAX));
    w.run_until_idle();
    assert!(!w.shared.is_full(usize::MAX));
}

#[test]
fn fast_forward_applies_a_long_log_tail_in_steps() {
    let mut w = ReplicaHarness::member(1, multis_at_once);
    w.replica.lead(1, w.now);
    let conn = w.send_connect(0, vec![], false);
    w.replica.handle_committed(w.replica.last_proposed(), w.now);
    w.send(&conn, 1, OpCode::Multi, &large_multi());
    w.send(&conn, 2, OpCode::Create, &create("/a", 0));
    let last = durable(w.replica.last_proposed());
    w.replica.start_looking(w.now);
    assert!(!w.replica.fast_forward(&last) && w.shared.store().tree.find("/a").is_none());
    assert!(w.replica.fast_forward(&last) && w.shared.store().tree.find("/a").is_some());
}

#[test]
fn sessions_that_expire_together_are_closed_in_batches() {
    let mut w = ReplicaHarness::plain();
    let crowd = 3 * CLOSES_IN_FLIGHT;
    for n in 0..crowd {
        let c = w.connect();
        w.create(&c, &format!("/e{n}"), 1);
    }
    let mut most = 0;
    for _ in 0..40 {
        w.now.mono = w.replica.poll_timeout().max(w.now.mono);
        (0..3).for_each(|_| w.replica.handle_timeout(w.now));
        most = most.max(w.replica.txns_in_flight());
        assert!(w.replica.poll_timeout() > w.now.mono || w.replica.txns_in_flight() < CLOSES_IN_FLIGHT);
        w.sync();
    }
    assert_eq!(most, CLOSES_IN_FLIGHT);
    let store = w.shared.store();
    assert_eq!((store.sessions.len(), store.tree.ephemerals_count()), (0, 0));
}

/// Leaders of earlier Oxkeeper releases mark a large session as expired before they close it in several
/// transactions.
#[test]
fn a_new_leader_closes_a_session_marked_as_expired_instead_of_renewing_it() {
    let mut w = ReplicaHarness::member(1, |_| {});
    let sessions = HashMap::from([(5, EXPIRED_TIMEOUT), (6, 4000)]);
    w.replica
        .replace_database(RecoveredDatabase { tree: Tree::new(w.shared.config().tree), sessions }, w.now);
    w.replica.lead(3, w.now);
    let lives = [5, 6].map(|id| w.revalidate(learner(2), Touch { session: SessionId(id), timeout: 4000 }));
    assert_eq!((lives, ticks_until_expiry(&mut w)), ([false, true], 1));
}

#[test]
fn ttl_nodes_that_expire_together_wait_for_the_deletes_before_them() {
    let mut w = with_expired_ttl_nodes(REAPED_IN_FLIGHT + 10);
    (0..REAPED_IN_FLIGHT).for_each(|_| w.replica.handle_timeout(w.now));
    assert_eq!(w.replica.txns_in_flight(), REAPED_IN_FLIGHT);
    assert!(w.replica.poll_timeout() > w.now.mono, "the core sleeps until the next commit");
    w.sync();
    assert!(w.replica.poll_timeout() <= w.now.mono);
    w.replica.handle_timeout(w.now);
    assert_eq!(w.replica.txns_in_flight(), 10);
}

fn with_expired_ttl_nodes(count: usize) -> ReplicaHarness {
    let mut w = ReplicaHarness::new(|config| config.container_spacing = std::time::Duration::ZERO);
    let c = w.connect();
    for n in 0..count {
        let kind = CreateKind::Ttl(50);
        let path = format!("/t{n}").into();
        let request = Request::Create { kind, path, data: None, acl: vec![Acl::open()], flags: 5 };
        assert_eq!(w.ask(&c, kind.op(), &request).0.err, 0);
    }
    w.now.wall_ms += 70_000;
    w.now.mono = Instant::from_millis(70_000);
    w
}

#[test]
fn ttl_nodes_that_expire_together_are_deleted_in_batches() {
    let mut w = with_expired_ttl_nodes(3 * REAPED_AT_ONCE);
    for left in (0..3).rev() {
        w.replica.handle_timeout(w.now);
        assert_eq!(w.replica.txns_in_flight(), REAPED_AT_ONCE);
        w.sync();
        assert_eq!(w.shared.store().tree.descendants(""), Some(4 + left * REAPED_AT_ONCE));
    }
}

/// Advances the leader's clock one tick at a time until it proposes to close session 5, and returns the
/// number of ticks.
fn ticks_until_expiry(w: &mut ReplicaHarness) -> usize {
    (1..20)
        .find(|_| {
            w.now.mono = Instant::from_millis(w.now.mono.millis() + 1000);
            w.replica.handle_timeout(w.now);
            let mut appends = Vec::new();
            w.replica.take_appends(&mut appends);
            !appends.is_empty()
        })
        .expect("the session expires")
}

#[test]
fn a_reelected_leader_gives_inactive_sessions_a_full_timeout() {
    for next in [4, 5] {
        let mut w = ReplicaHarness::member(1, |_| {});
        let sessions = HashMap::from([(5, 4000)]);
        w.replica
            .replace_database(RecoveredDatabase { tree: Tree::new(w.shared.config().tree), sessions }, w.now);
        w.now.mono = Instant::from_millis(60_000);
        w.replica.lead(3, w.now);
        for tick in 61..=63 {
            w.now.mono = Instant::from_millis(tick * 1000);
            w.replica.renew_lease(crate::replica::Contact::confirmed_at(w.now.mono));
            w.replica.handle_timeout(w.now);
        }
        w.replica.start_looking(w.now);
        assert!(w.replica.fast_forward(&durable(Zxid::ZERO)));
        w.now.mono = Instant::from_millis(90_000);
        w.replica.lead(next, w.now);
        assert_eq!(ticks_until_expiry(&mut w), 5, "epoch {next}");
        assert!(w.shared.with_sessions(|s| s.get(SessionId(5)).is_some_and(|s| s.is_closing)));
    }
}
