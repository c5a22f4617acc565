//! Tests which requests a learner forwards to the leader, and the order in which it answers its clients.

use super::ensemble::TestEnsemble;
use super::*;
use crate::peer_proto::{Revalidation, Touch};
use crate::session::password;
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::SessionId;
use crate::zab::Proposal;
use proptest::prelude::*;
use std::time::Duration;

#[test]
fn a_write_goes_to_the_leader_once_and_is_answered_after_its_commit() {
    let mut e = TestEnsemble::plain(2);
    let c = e.connect(1);
    e.send(1, &c, 5, OpCode::Create, &create("/a", 0));
    assert_eq!(e.undelivered_requests(1).len(), 1);
    assert_eq!(
        (e.undelivered_requests(1)[0].cxid, e.undelivered_requests(1)[0].session),
        (5, c.session_id())
    );
    assert!(e.up(1) && !e.up(1));
    assert!(e.down(1), "the proposal");
    assert_eq!(e.headers(1, &c), vec![], "there is no reply before the commit");
    assert!(e.commit() && e.down(1));
    assert_eq!(e.headers(1, &c), vec![(5, 0)]);
    assert_eq!((c.in_flight(), e.members[1].replica.in_process()), (0, 0));
    e.assert_equal();
}

#[test]
fn a_read_waits_only_for_the_writes_of_its_own_session() {
    let mut e = TestEnsemble::plain(2);
    let a = e.connect(1);
    let b = e.connect(1);
    assert_eq!(e.ask(1, &a, OpCode::Create, &create("/a", 0)), 0);
    e.send(1, &a, 1, OpCode::SetData, &set("/a", b"one"));
    e.send(1, &a, 2, OpCode::GetData, &get("/a", false));
    e.send(1, &a, 3, OpCode::SetData, &set("/a", b"two"));
    e.send(1, &a, 4, OpCode::GetData, &get("/a", false));
    e.send(1, &b, 1, OpCode::GetData, &get("/a", false));
    assert_eq!(e.headers(1, &b), vec![(1, 0)], "another session does not wait");
    assert_eq!(e.headers(1, &a), vec![]);
    e.settle();
    let frames = e.members[1].frames(&a);
    assert_eq!(headers(&frames), vec![(1, 0), (2, 0), (3, 0), (4, 0)]);
    let data = |frame: &[u8]| Reader::new(&frame[16..]).buffer().unwrap().unwrap().to_vec();
    assert_eq!((data(&frames[1]), data(&frames[3])), (b"one".to_vec(), b"two".to_vec()));
}

#[test]
fn what_cannot_be_decoded_is_not_forwarded() {
    let mut e = TestEnsemble::plain(2);
    let c = e.connect(1);
    let mut body = Vec::new();
    let mut w = Writer::new(&mut body);
    [5, OpCode::Create.number(), 99].into_iter().for_each(|n| w.i32(n));
    assert!(e.members[1].feed(&c, &body));
    e.collect();
    assert!(e.undelivered_requests(1).is_empty());
    assert_eq!(e.headers(1, &c), vec![(5, Code::MarshallingError.number())]);
}

#[test]
fn syncs_are_answered_in_order_and_after_earlier_commits() {
    let mut e = TestEnsemble::plain(3);
    let a = e.connect(1);
    let b = e.connect(1);
    let far = e.connect(2);
    e.send(2, &far, 1, OpCode::Create, &create("/far", 0));
    assert!(e.up(2));
    let sync = Request::Sync { path: "/far".into() };
    e.send(1, &a, 1, OpCode::Sync, &sync);
    e.send(1, &b, 1, OpCode::Sync, &sync);
    e.send(1, &a, 2, OpCode::GetData, &get("/far", false));
    assert!(e.up(1) && e.up(1));
    assert!(e.down(1), "the proposal");
    assert_eq!(e.headers(1, &a), vec![], "a sync waits for what was proposed before it");
    assert!(e.commit() && e.down(1), "the commit");
    assert!(e.down(1), "the first sync");
    assert_eq!(e.headers(1, &a), vec![(1, 0), (2, 0)]);
    assert_eq!(e.headers(1, &b), vec![]);
    assert!(e.down(1));
    assert_eq!(e.headers(1, &b), vec![(1, 0)]);
}

#[test]
fn a_session_moves_only_after_the_leader_has_revalidated_it() {
    let mut e = TestEnsemble::plain(3);
    let a = e.connect(1);
    let id = a.session_id();
    let (_, refused) = e.connect_as(2, id.0, vec![9; 16]);
    assert_eq!(refused.unwrap().session_id, 0, "the password is wrong");
    let unknown = SessionId(77);
    let (_, refused) = e.connect_as(2, unknown.0, password(unknown).to_vec());
    assert_eq!(refused.unwrap().session_id, 0, "the leader does not know the session");
    let b = e.members[2].send_connect(id.0, password(id).to_vec(), false);
    e.collect();
    assert!(e.members[2].frames(&b).is_empty(), "the client gets no response before the leader has decided");
    e.run_until_idle();
    assert_eq!(e.members[2].response(&b).unwrap().session_id, id.0);
    // A write on the session's old connection has no effect, and that connection is closed.
    e.send(1, &a, 3, OpCode::Create, &create("/late", 0));
    e.settle();
    assert_eq!(e.headers(1, &a), vec![]);
    assert_eq!(a.phase(), ConnPhase::Closed);
    assert!(e.leader().shared.store().tree.find("/late").is_none());
    assert_eq!(e.ask(2, &b, OpCode::Create, &create("/here", 0)), 0);
    e.assert_equal();
}

/// Resumes the session of `old` on member `i` while nothing is committed.
fn resume_without_commit(e: &mut TestEnsemble, i: usize, old: &Conn) -> Arc<Conn> {
    let id = old.session_id();
    while e.up(1) {}
    let conn = e.members[i].send_connect(id.0, password(id).to_vec(), false);
    e.collect();
    while e.up(i) | e.down(i) {}
    assert_eq!(e.members[i].response(&conn).unwrap().session_id, id.0);
    conn
}

#[test]
fn only_pings_are_answered_before_the_move_is_committed() {
    for i in 0..3 {
        let mut e = TestEnsemble::plain(3);
        let old = e.connect(1);
        let new = resume_without_commit(&mut e, i, &old);
        e.send(i, &new, 1, OpCode::GetData, &get("/", false));
        e.send(i, &new, -2, OpCode::Ping, &Request::Ping);
        assert_eq!(e.headers(i, &new), [(-2, 0)]);
        e.run_until_idle();
        assert_eq!(e.headers(i, &new), [(1, 0)]);
        assert_eq!((old.phase(), new.phase()), (ConnPhase::Closed, ConnPhase::Established));
    }
}

#[test]
fn a_resumed_session_reads_the_result_of_its_write_in_flight() {
    for i in 0..3 {
        let mut e = TestEnsemble::plain(3);
        let old = e.connect(1);
        e.send(1, &old, 2, OpCode::Create, &create("/lock", 0));
        let new = resume_without_commit(&mut e, i, &old);
        e.send(i, &new, 1, OpCode::GetData, &get("/lock", false));
        e.send(i, &new, 2, OpCode::Create, &create("/lock", 0));
        assert_eq!(e.headers(i, &new), []);
        e.run_until_idle();
        assert_eq!(e.headers(i, &new), [(1, 0), (2, Code::NodeExists.number())]);
        assert_eq!(new.in_flight(), 0);
    }
}

#[test]
fn a_write_on_the_old_connection_does_not_follow_the_revalidation() {
    let mut e = TestEnsemble::plain(2);
    let old = e.connect(1);
    let id = old.session_id();
    e.members[1].send_connect(id.0, password(id).to_vec(), false);
    e.send(1, &old, 2, OpCode::Create, &create("/late", 0));
    e.run_until_idle();
    assert!(e.leader().shared.store().tree.find("/late").is_none());
}

#[test]
fn a_connection_whose_move_may_be_lost_is_not_held() {
    crate::types::mutant::assert_detects(&["uncommitted-move-held"], || {
        for i in 0..3 {
            let mut e = TestEnsemble::plain(3);
            let bystander = e.connect(i);
            let old = e.connect(1);
            let new = resume_without_commit(&mut e, i, &old);
            let member = &mut e.members[i];
            member.replica.hold(1, Duration::from_secs(5), member.now);
            assert_eq!((bystander.phase(), new.phase()), (ConnPhase::Established, ConnPhase::Closed));
        }
    });
}

#[test]
fn a_session_that_moves_to_the_leader_and_back_has_one_writer() {
    let mut e = TestEnsemble::plain(2);
    let a = e.connect(1);
    let id = a.session_id();
    let (b, taken) = e.connect_as(0, id.0, password(id).to_vec());
    assert_eq!(taken.unwrap().session_id, id.0);
    assert_eq!(e.ask(0, &b, OpCode::Create, &create("/a", 0)), 0);
    e.send(1, &a, 3, OpCode::Delete, &Request::Delete { path: "/a".into(), version: -1 });
    e.settle();
    assert_eq!((e.headers(1, &a), a.phase()), (vec![], ConnPhase::Closed));
    let (c, taken) = e.connect_as(1, id.0, password(id).to_vec());
    assert_eq!(taken.unwrap().session_id, id.0);
    assert_eq!(b.phase(), ConnPhase::Closed, "the leader closes its own connection for the session");
    assert_eq!(e.ask(1, &c, OpCode::Delete, &Request::Delete { path: "/a".into(), version: -1 }), 0);
}

/// Returns a proposal to delete a znode, as if the session's client had requested it through another member.
fn transaction(session: SessionId, cxid: i32, zxid: Zxid) -> Proposal {
    let header = TxnHeader { client_id: session.0, cxid, zxid, time: 1, kind: kind::DELETE };
    let record = Record { header, txn: Txn::Delete { path: "/nothing".into() }, digest: None };
    Proposal { zxid, bytes: record.to_bytes().into() }
}

#[test]
fn a_client_of_an_earlier_epoch_is_accepted_only_after_the_history_is_applied() {
    let mut w = ReplicaHarness::member(2, |_| {});
    w.replica.start_learning(w.now);
    let last = Zxid::new(1, 5000);
    for counter in 1..=last.counter() {
        w.replica.handle_proposal(&transaction(SessionId(9), 1, Zxid::new(1, counter)), w.now).unwrap();
    }
    w.replica.handle_committed(last, w.now);
    w.replica.serve(2, w.now);
    let connect = |w: &mut ReplicaHarness, seen: Zxid| {
        let conn = w.dial();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: seen.0,
            timeout: 4000,
            session_id: 0,
            password: vec![],
            read_only: None,
        };
        w.replica.handle(accept_connect(&conn, request), w.now);
        conn.phase()
    };
    assert!(w.replica.is_behind());
    assert_eq!(connect(&mut w, last), ConnPhase::Closed);
    w.replica.drain_commits(w.now);
    assert_eq!(connect(&mut w, Zxid::new(1, 9000)), ConnPhase::Connecting);
    assert_eq!(connect(&mut w, Zxid::new(2, 1)), ConnPhase::Closed);
}

#[test]
fn a_client_is_refused_if_the_leader_rejects_its_new_session() {
    let mut w = ReplicaHarness::member(2, |_| {});
    w.replica.start_learning(w.now);
    w.replica.serve(1, w.now);
    let conn = w.send_connect(0, vec![], false);
    let zxid = Zxid::new(1, 1);
    let header = TxnHeader { client_id: conn.session_id().0, cxid: 0, zxid, time: 1, kind: kind::ERROR };
    let record = Record { header, txn: Txn::Error { err: Code::MarshallingError.number() }, digest: None };
    w.replica.handle_proposal(&Proposal { zxid, bytes: record.to_bytes().into() }, w.now).unwrap();
    w.replica.handle_committed(zxid, w.now);
    assert_eq!(w.response(&conn).unwrap().session_id, 0);
    assert_eq!(conn.phase(), ConnPhase::Closed);
}

#[test]
fn a_proposal_that_arrived_before_a_request_is_not_matched_to_it() {
    let mut e = TestEnsemble::plain(2);
    let c = e.connect(1);
    let now = e.members[1].now;
    let last = e.members[1].replica.last_proposed();
    let before = transaction(c.session_id(), 1, Zxid(last.0 + 1));
    e.members[1].replica.handle_proposal(&before, now).unwrap();
    e.send(1, &c, 1, OpCode::Delete, &Request::Delete { path: "/x".into(), version: -1 });
    e.members[1].replica.handle_committed(before.zxid, now);
    assert_eq!(
        e.headers(1, &c),
        vec![],
        "the xid and type match, but the proposal arrived before the request"
    );
    // A proposal with a different xid does not match either.
    let other = transaction(c.session_id(), 2, Zxid(last.0 + 2));
    e.members[1].replica.handle_proposal(&other, now).unwrap();
    e.members[1].replica.handle_committed(other.zxid, now);
    assert_eq!(e.headers(1, &c), vec![]);
    let own = transaction(c.session_id(), 1, Zxid(last.0 + 3));
    e.members[1].replica.handle_proposal(&own, now).unwrap();
    e.members[1].replica.handle_committed(own.zxid, now);
    assert_eq!(e.headers(1, &c).len(), 1);
}

#[test]
fn proposals_out_of_order_or_unreadable_end_the_role() {
    let mut e = TestEnsemble::plain(2);
    let now = e.members[1].now;
    let last = e.members[1].replica.last_proposed();
    let node = &mut e.members[1].replica;
    let good = transaction(SessionId(1), 1, Zxid::new(1, 5));
    assert!(node.handle_proposal(&good, now).is_ok());
    assert!(matches!(node.handle_proposal(&good, now), Err(BadProposal::OutOfOrder { .. })));
    let lying = Proposal { zxid: Zxid::new(1, 6), ..good.clone() };
    assert!(node.handle_proposal(&lying, now).is_err());
    let torn = Proposal { zxid: Zxid::new(1, 6), bytes: good.bytes.slice(..20) };
    assert!(node.handle_proposal(&torn, now).is_err());
    assert!(node.last_proposed() > last);
}

#[test]
fn a_learner_reports_each_active_session_once() {
    let mut e = TestEnsemble::plain(2);
    let a = e.connect(1);
    let b = e.connect(1);
    let at = |w: &mut ReplicaHarness, ms| w.now.mono = w.now.mono + Duration::from_millis(ms);
    at(&mut e.members[1], 10);
    let now = e.members[1].now;
    let all = e.members[1].replica.take_touches(now);
    assert_eq!(all.iter().map(|t| t.session).collect::<Vec<_>>(), vec![a.session_id(), b.session_id()]);
    at(&mut e.members[1], 10);
    e.send(1, &b, 1, OpCode::GetData, &get("/", false));
    // The connection closes before the next ping, but its last request must still be reported.
    let conn = b.clone();
    let now = e.members[1].now;
    e.members[1].replica.handle(Input::Disconnected { conn }, now);
    assert_eq!(
        e.members[1].replica.take_touches(now),
        vec![Touch { session: b.session_id(), timeout: 4000 }]
    );
    at(&mut e.members[1], 10);
    let now = e.members[1].now;
    assert_eq!(e.members[1].replica.take_touches(now), vec![]);
}

#[test]
fn touches_keep_a_session_alive_and_silence_ends_it() {
    let mut e = TestEnsemble::plain(2);
    let a = e.connect(1);
    let b = e.connect(1);
    assert_eq!(e.ask(1, &a, OpCode::Create, &create("/a", 1)), 0);
    assert_eq!(e.ask(1, &b, OpCode::Create, &create("/b", 1)), 0);
    for _ in 0..12 {
        let now = {
            e.leader().now.mono = e.leader().now.mono + Duration::from_millis(700);
            e.leader().now
        };
        e.leader().replica.handle_touches(&[Touch { session: a.session_id(), timeout: 4000 }], now);
        e.leader().replica.handle_timeout(now);
        e.members[1].replica.handle_timeout(now);
        e.settle();
    }
    assert_eq!((a.phase(), b.phase()), (ConnPhase::Established, ConnPhase::Closed));
    let found = |w: &ReplicaHarness, path: &str| w.shared.store().tree.find(path).is_some();
    assert!(found(&e.members[1], "/a") && !found(&e.members[1], "/b"));
    e.assert_equal();
}

#[test]
fn unsolicited_revalidation_and_sync_responses_are_ignored() {
    let mut e = TestEnsemble::plain(2);
    let c = e.connect(1);
    e.send(1, &c, 1, OpCode::Create, &create("/a", 0));
    let now = e.members[1].now;
    let unknown = Revalidation { session: SessionId(9), valid: true, moved: None };
    e.members[1].replica.handle_revalidation_response(unknown, now);
    e.members[1].replica.handle_sync_response(now);
    assert_eq!(e.headers(1, &c), vec![], "the pending write was answered");
    e.send(1, &c, 2, OpCode::Sync, &Request::Sync { path: "/a".into() });
    assert!(e.up(1) && e.down(1) && e.commit() && e.down(1));
    assert_eq!(e.headers(1, &c), vec![(1, 0)], "the sync must wait for its own response");
    e.settle();
    assert_eq!(e.headers(1, &c), vec![(2, 0)]);
    e.assert_equal();
}

/// One step of a random schedule: a request from a client, the delivery of one message on a link, or a
/// commit.
#[derive(Clone, Copy, Debug)]
enum ScheduleStep {
    Set(usize),
    Get(usize),
    Sync(usize),
    Up(usize),
    Down(usize),
    Commit,
}

fn steps() -> impl Strategy<Value = Vec<ScheduleStep>> {
    let step = prop_oneof![
        3 => (0usize..5).prop_map(ScheduleStep::Set),
        3 => (0usize..5).prop_map(ScheduleStep::Get),
        1 => (0usize..5).prop_map(ScheduleStep::Sync),
        4 => (1usize..3).prop_map(ScheduleStep::Up),
        6 => (1usize..3).prop_map(ScheduleStep::Down),
        3 => Just(ScheduleStep::Commit),
    ];
    proptest::collection::vec(step, 1..120)
}

/// A request that a client sent, with the data that is needed to check its reply.
struct SentRequest {
    xid: i32,
    op: OpCode,
    value: Vec<u8>,
    /// The last zxid that the leader had applied when the request was sent. Only used for syncs.
    applied: Zxid,
}

/// Returns the data of the test's znode after the transaction `zxid`, by replaying the history.
fn value_at(e: &TestEnsemble, zxid: Zxid) -> Vec<u8> {
    let records = e.history.iter().map(|p| crate::txn::decode(&p.bytes).unwrap());
    let sets = records.filter(|r| r.header.zxid <= zxid).filter_map(|r| match r.txn {
        Txn::SetData { data, .. } => data.map(|d| d.to_vec()),
        _ => None,
    });
    sets.last().unwrap_or_else(|| b"d".to_vec())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]
    /// Checks these properties for any interleaving of messages and commits:
    ///
    /// * Each session gets its replies in order, and their zxids never decrease.
    /// * The reply to a write carries the zxid of that write's transaction.
    /// * A read returns the znode's data as of the zxid in its reply.
    /// * A sync reflects at least what the leader had applied when the sync was sent.
    #[test]
    fn every_answer_is_that_of_a_naive_replay(schedule in steps()) {
        let mut e = TestEnsemble::plain(3);
        let homes = [0usize, 1, 1, 2, 2];
        let conns: Vec<_> = homes.iter().map(|home| e.connect(*home)).collect();
        prop_assert_eq!(e.ask(0, &conns[0], OpCode::Create, &create("/r", 0)), 0);
        let mut asked: Vec<Vec<SentRequest>> = (0..5).map(|_| Vec::new()).collect();
        for (i, step) in schedule.iter().enumerate() {
            let xid = i as i32 + 10;
            let value = format!("v{i}").into_bytes();
            let mut ask = |e: &mut TestEnsemble, who: usize, op, request: Request<'_>| {
                let applied = e.members[0].shared.store().tree.last_zxid();
                asked[who].push(SentRequest { xid, op, value: value.clone(), applied });
                e.send(homes[who], &conns[who], xid, op, &request);
            };
            match step {
                ScheduleStep::Set(who) => ask(&mut e, *who, OpCode::SetData, set("/r", &value)),
                ScheduleStep::Get(who) => ask(&mut e, *who, OpCode::GetData, get("/r", false)),
                ScheduleStep::Sync(who) => ask(&mut e, *who, OpCode::Sync, Request::Sync { path: "/r".into() }),
                ScheduleStep::Up(i) => { e.up(*i); }
                ScheduleStep::Down(i) => { e.down(*i); }
                ScheduleStep::Commit => { e.commit(); }
            }
        }
        e.settle();
        e.assert_equal();
        for (who, asked) in asked.iter().enumerate() {
            let frames = e.members[homes[who]].frames(&conns[who]);
            prop_assert_eq!(frames.len(), asked.len());
            let mut seen = Zxid::ZERO;
            for (frame, asked) in frames.iter().zip(asked) {
                let mut r = Reader::new(frame);
                let header = ReplyHeader::decode(&mut r).unwrap();
                prop_assert_eq!((header.xid, header.err), (asked.xid, 0));
                prop_assert!(header.zxid >= seen, "{} went back in time", asked.op.name());
                seen = header.zxid;
                match asked.op {
                    OpCode::SetData => prop_assert_eq!(value_at(&e, header.zxid), asked.value.clone()),
                    OpCode::GetData => {
                        prop_assert_eq!(r.buffer().unwrap().unwrap_or_default(), &value_at(&e, header.zxid)[..]);
                    }
                    _ => prop_assert!(header.zxid >= asked.applied),
                }
            }
        }
    }
}
