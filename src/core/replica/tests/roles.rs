//! Tests a replica in each of its roles (leading, learning, looking and read-only), the changes between them,
//! and the requests that a leader refuses.

use super::ensemble::TestEnsemble;
use super::*;
use crate::peer_proto::{ForwardedRequest, Touch};
use crate::session::password;
use crate::txn::{Record, SubTxn, Txn, TxnDigest, TxnHeader, decode, kind};
use crate::types::SessionId;
use crate::zab::Proposal;
use bytes::Bytes;

const LINK: LearnerLink = learner(9);

fn forwarded(session: i64, op: i32, record: &[u8]) -> ForwardedRequest {
    ForwardedRequest { session: SessionId(session), cxid: 3, op, record: Bytes::copy_from_slice(record) }
}

/// Takes and decodes the transactions that the replica has proposed since the last call.
fn take_records(w: &mut ReplicaHarness) -> Vec<Record> {
    let mut appends = Vec::new();
    w.replica.take_appends(&mut appends);
    appends.iter().map(|a| decode(&a.bytes).unwrap()).collect()
}

fn leader(adjust: impl Fn(&mut ReplicaConfig)) -> ReplicaHarness {
    let mut w = ReplicaHarness::member(1, adjust);
    w.replica.lead(7, w.now);
    w
}

#[test]
fn a_leader_starts_at_counter_one_and_needs_a_quorum_to_commit() {
    let mut w = leader(|_| {});
    let conn = w.send_connect(0, vec![], false);
    let records = take_records(&mut w);
    assert_eq!(records[0].header.zxid, Zxid::new(7, 1));
    w.replica.handle_durable(&durable(Zxid::new(7, 1)), w.now);
    assert!(w.response(&conn).is_none());
    w.replica.handle_committed(Zxid::new(7, 1), w.now);
    assert_ne!(w.response(&conn).unwrap().session_id, 0);
}

#[test]
fn a_new_leader_restarts_timeouts_and_proposes_to_delete_orphaned_ephemerals() {
    let mut w = ReplicaHarness::member(1, |_| {});
    let mut sessions = HashMap::new();
    sessions.insert(5, 4000);
    let mut tree = Tree::new(w.shared.config().tree);
    for (zxid, owner) in [(1, 5), (2, 6)] {
        let header = TxnHeader { client_id: owner, cxid: 1, zxid: Zxid(zxid), time: 1, kind: kind::CREATE };
        let path = format!("/e{owner}");
        let acl = vec![Acl::open()];
        let new =
            crate::txn::CreateTxn { path, data: None, acl, ephemeral: true, parent_cversion: zxid as i32 };
        tree.apply(&header, &Txn::Create(new), &mut Default::default());
    }
    w.replica.replace_database(RecoveredDatabase { tree, sessions }, w.now);
    w.now.mono = Instant::from_millis(60_000);
    w.replica.lead(3, w.now);
    w.replica.handle_timeout(w.now);
    let records = take_records(&mut w);
    assert_eq!(records.len(), 1);
    assert_eq!((records[0].header.client_id, records[0].header.kind), (6, kind::CLOSE_SESSION));
    w.replica.handle_committed(records[0].header.zxid, w.now);
    assert!(w.shared.store().tree.find("/e6").is_none());
    let mut ended = Vec::new();
    for tick in 61..=66 {
        w.now.mono = Instant::from_millis(tick * 1000);
        w.replica.handle_timeout(w.now);
        ended.extend(take_records(&mut w).iter().map(|record| (tick, record.header.client_id)));
    }
    assert_eq!(ended, vec![(65, 5)], "the timeout counts from the start of the role");
}

#[test]
fn the_last_zxid_of_an_epoch_is_not_handed_out() {
    let mut w = ReplicaHarness::member(1, |_| {});
    let mut tree = Tree::new(w.shared.config().tree);
    tree.set_last_zxid(Zxid::new(6, 9));
    w.replica.replace_database(RecoveredDatabase { tree, sessions: HashMap::new() }, w.now);
    w.replica.lead(7, w.now);
    w.replica.skip_to(Zxid::new(7, u32::MAX - 2));
    let conn = w.send_connect(0, vec![], false);
    assert_eq!(take_records(&mut w)[0].header.zxid, Zxid::new(7, u32::MAX - 1));
    assert!(w.replica.step_down_reason().is_none());
    w.replica.handle_committed(Zxid::new(7, u32::MAX - 1), w.now);
    assert_ne!(w.response(&conn).unwrap().session_id, 0);
    w.send(&conn, 1, OpCode::Create, &create("/a", 0));
    w.replica.handle_forwarded(
        LINK,
        forwarded(77, OpCode::CreateSession.number(), &[0, 0, 16, 0]),
        vec![],
        w.now,
    );
    assert!(take_records(&mut w).is_empty());
    assert_eq!(w.replica.step_down_reason(), Some(CannotPropose::EpochExhausted));
    assert_eq!(conn.in_flight(), 1, "it waits for the next leader");
    w.replica.start_looking(w.now);
    assert_eq!(conn.in_flight(), 0);
}

#[test]
fn a_close_that_was_sent_before_the_session_moved_is_refused() {
    let mut w = leader(|_| {});
    w.replica.handle_forwarded(
        LINK,
        forwarded(77, OpCode::CreateSession.number(), &[0, 0, 16, 0]),
        vec![],
        w.now,
    );
    assert!(w.revalidate(learner(8), Touch { session: SessionId(77), timeout: 4096 }));
    take_records(&mut w);
    let close = ForwardedRequest { cxid: 5, ..forwarded(77, OpCode::CloseSession.number(), &[]) };
    w.replica.handle_forwarded(LINK, close.clone(), vec![], w.now);
    assert_eq!(take_records(&mut w)[0].txn, Txn::Error { err: Code::SessionMoved.number() });
    w.replica.handle_forwarded(learner(8), close, vec![], w.now);
    assert!(matches!(take_records(&mut w)[0].txn, Txn::CloseSession { .. }));
}

#[test]
fn a_forwarded_multi_that_is_refused_is_logged_with_an_error_for_each_part() {
    let mut w = leader(|config| config.parts_at_once = 1);
    let forward = |w: &mut ReplicaHarness, op: OpCode, record: &[u8]| {
        w.replica.handle_forwarded(LINK, forwarded(77, op.number(), record), vec![], w.now);
        for _ in 0..10 {
            w.replica.handle_timeout(w.now);
        }
        let record = take_records(w).pop().expect("a transaction");
        w.replica.handle_committed(record.header.zxid, w.now);
        record.txn
    };
    let errors = |codes: [Code; 3]| {
        Txn::Multi(
            codes.map(|code| SubTxn { kind: kind::ERROR, txn: Txn::Error { err: code.number() } }).into(),
        )
    };
    let mut multi = Vec::new();
    super::refusals::multi("/a").encode_record(&mut multi);
    forward(&mut w, OpCode::CreateSession, &[0, 0, 16, 0]);
    w.replica.handle_storage(StorageState::Full);
    let later = Code::RuntimeInconsistency;
    assert_eq!(forward(&mut w, OpCode::Multi, &multi), errors([Code::Ok, Code::SystemError, later]));
    forward(&mut w, OpCode::CloseSession, &[]);
    assert_eq!(forward(&mut w, OpCode::Multi, &multi), errors([Code::SessionExpired, later, later]));
}

#[test]
fn a_forwarded_request_always_ends_in_a_transaction_of_its_own() {
    let mut w = leader(|_| {});
    w.replica.handle_forwarded(
        LINK,
        forwarded(77, OpCode::CreateSession.number(), &[0, 0, 16, 0]),
        vec![],
        w.now,
    );
    let mut record = Vec::new();
    create("/a", 0).encode_record(&mut record);
    let bad = [
        (77, OpCode::Create.number(), &record[..5], Code::MarshallingError),
        (77, OpCode::Multi.number(), &record[..5], Code::MarshallingError),
        (77, OpCode::CreateSession.number(), &record[..2], Code::MarshallingError),
        (77, 4711, &record[..], Code::Unimplemented),
        (77, OpCode::GetData.number(), &record[..], Code::Unimplemented),
        (77, OpCode::DeleteContainer.number(), &record[..], Code::Unimplemented),
        (77, OpCode::Check.number(), &record[..], Code::Unimplemented),
        (78, OpCode::Create.number(), &record[..], Code::SessionExpired),
    ];
    for (session, op, record, _) in &bad {
        w.replica.handle_forwarded(LINK, forwarded(*session, *op, record), vec![], w.now);
    }
    w.replica.handle_forwarded(LINK, forwarded(77, OpCode::Create.number(), &record), vec![], w.now);
    w.replica.handle_forwarded(learner(8), forwarded(77, OpCode::Create.number(), &record), vec![], w.now);
    let records = take_records(&mut w);
    assert_eq!(records.len(), bad.len() + 3);
    for (i, record) in records.iter().enumerate() {
        assert_eq!((record.header.zxid, record.header.cxid), (Zxid::new(7, i as u32 + 1), 3));
    }
    for (record, (session, _, _, code)) in records[1..].iter().zip(bad) {
        assert_eq!(record.header.client_id, session);
        assert_eq!(record.txn, Txn::Error { err: code.number() });
    }
    assert!(matches!(records[bad.len() + 1].txn, Txn::Create(_)));
    assert_eq!(records[bad.len() + 2].txn, Txn::Error { err: Code::SessionMoved.number() });
}

#[test]
fn a_forwarded_write_has_the_rights_of_its_client() {
    let mut w = leader(|c| c.providers.digest = Some(crate::config::settings::DigestAlgorithm::Sha1));
    w.replica.handle_forwarded(
        LINK,
        forwarded(77, OpCode::CreateSession.number(), &[0, 0, 16, 0]),
        vec![],
        w.now,
    );
    let mut record = Vec::new();
    let acl = vec![Acl { perms: perms::ALL, id: Id::new("digest", "me:hash") }];
    let request = Request::Create { kind: CreateKind::Create, path: "/s".into(), data: None, acl, flags: 0 };
    request.encode_record(&mut record);
    w.replica.handle_forwarded(LINK, forwarded(77, OpCode::Create.number(), &record), vec![], w.now);
    let mut record = Vec::new();
    create("/s/child", 0).encode_record(&mut record);
    for auth in [vec![], vec![Id::new("digest", "me:hash")]] {
        w.replica.handle_forwarded(LINK, forwarded(77, OpCode::Create.number(), &record), auth, w.now);
    }
    let records = take_records(&mut w);
    assert_eq!(records[2].txn, Txn::Error { err: Code::NoAuth.number() });
    assert!(matches!(records[3].txn, Txn::Create(_)));
}

#[test]
fn looking_ends_every_connection_and_the_tree_becomes_the_durable_log() {
    let mut e = TestEnsemble::plain(2);
    let c = e.connect(0);
    let last = e.leader().replica.last_proposed();
    for path in ["/a", "/b", "/c"] {
        e.send(0, &c, 1, OpCode::Create, &create(path, 0));
    }
    e.send(0, &c, 2, OpCode::GetData, &get("/a", false));
    let w = e.leader();
    w.replica.start_looking(w.now);
    assert_eq!((c.phase(), c.in_flight(), w.shared.outstanding()), (ConnPhase::Closed, 0, 0));
    w.replica.handle_committed(Zxid(last.0 + 3), w.now);
    assert!(w.shared.store().tree.find("/a").is_none(), "nothing is committed without a role");
    w.replica.fast_forward(&durable(Zxid(last.0 + 2)));
    let found = |w: &ReplicaHarness, path: &str| w.shared.store().tree.find(path).is_some();
    assert!(found(w, "/a") && found(w, "/b") && !found(w, "/c"));
    assert_eq!((w.replica.last_proposed(), w.replica.in_process()), (Zxid(last.0 + 2), 0));
    assert!(w.frames(&c).is_empty(), "the client got no reply");
    let refused = w.send_connect(0, vec![], false);
    assert_eq!(refused.phase(), ConnPhase::Closed);
    w.replica.lead(2, w.now);
    let again = w.send_connect(0, vec![], false);
    assert_eq!(take_records(w)[0].header.zxid, Zxid::new(2, 1));
    assert_eq!(again.phase(), ConnPhase::Connecting);
}

#[test]
fn a_request_from_an_earlier_role_is_dropped() {
    let mut e = TestEnsemble::plain(2);
    for home in [0, 1] {
        let c = e.connect(home);
        let w = &mut e.members[home];
        let mut body = Vec::new();
        let mut writer = Writer::new(&mut body);
        [1, OpCode::Create.number()].into_iter().for_each(|n| writer.i32(n));
        create("/late", 0).encode_record(&mut body);
        let Accepted::ToCore(input) = accept(&w.shared, &c, &body, w.now.mono, w.now, false) else {
            panic!()
        };
        let last = w.replica.last_proposed();
        w.replica.start_looking(w.now);
        w.replica.fast_forward(&durable(last));
        match home {
            0 => w.replica.lead(2, w.now),
            _ => {
                w.replica.start_learning(w.now);
                w.replica.serve(1, w.now);
            }
        }
        w.replica.handle(input, w.now);
        let mut out = Vec::new();
        w.replica.take_to_leader(&mut out);
        assert!(take_records(w).is_empty() && out.is_empty());
        assert_eq!((c.in_flight(), w.shared.outstanding()), (0, 0));
    }
}

#[test]
fn a_learner_that_starts_looking_keeps_its_durable_proposals() {
    let mut e = TestEnsemble::plain(2);
    let c = e.connect(1);
    for path in ["/a", "/b"] {
        e.send(1, &c, 1, OpCode::Create, &create(path, 0));
        e.up(1);
        e.down(1);
    }
    e.send(1, &c, 2, OpCode::Sync, &Request::Sync { path: "/a".into() });
    let last = e.members[1].replica.last_proposed();
    let w = &mut e.members[1];
    w.replica.start_looking(w.now);
    w.replica.fast_forward(&durable(last));
    assert_eq!((c.phase(), c.in_flight(), w.shared.outstanding()), (ConnPhase::Closed, 0, 0));
    assert!(w.shared.store().tree.find("/b").is_some());
    let mut out = Vec::new();
    w.replica.take_to_leader(&mut out);
    assert!(out.is_empty());
}

#[test]
fn a_learner_refuses_clients_until_it_is_up_to_date() {
    let mut w = ReplicaHarness::member(2, |_| {});
    w.replica.start_learning(w.now);
    let early = w.send_connect(0, vec![], false);
    assert_eq!(early.phase(), ConnPhase::Closed);
    w.replica.serve(1, w.now);
    let late = w.send_connect(0, vec![], false);
    assert_eq!(late.phase(), ConnPhase::Connecting);
}

#[test]
fn a_read_only_server_serves_reads_to_those_who_accept_it() {
    let mut w = ReplicaHarness::member(1, |c| c.local_sessions = true);
    let committed = SessionId(5);
    let sessions = HashMap::from([(committed.0, 4000)]);
    w.replica
        .replace_database(RecoveredDatabase { tree: Tree::new(w.shared.config().tree), sessions }, w.now);
    w.replica.start_read_only(w.now);
    assert_eq!(w.send_connect(0, vec![], false).phase(), ConnPhase::Closed);
    let global = w.send_connect(committed.0, password(committed).to_vec(), true);
    assert_eq!((global.phase(), w.frames(&global).len()), (ConnPhase::Closed, 0));
    let c = w.send_connect(0, vec![], true);
    let response = w.response(&c).unwrap();
    assert_eq!(response.read_only, Some(true));
    let sync = Request::Sync { path: "/".into() };
    assert_eq!(w.ask(&c, OpCode::GetData, &get("/", false)).0.err, 0);
    assert_eq!(w.ask(&c, OpCode::Create, &create("/a", 0)).0.err, Code::NotReadOnly.number());
    assert_eq!(w.ask(&c, OpCode::Sync, &sync).0.err, Code::NotReadOnly.number());
    let (again, taken) = {
        let conn = w.send_connect(response.session_id, response.password.to_vec(), true);
        let taken = w.response(&conn);
        (conn, taken)
    };
    assert_eq!((c.phase(), taken.unwrap().session_id), (ConnPhase::Closed, response.session_id));
    assert_eq!(w.ask(&again, OpCode::CloseSession, &Request::CloseSession).0.err, 0);
    w.replica.lead(4, w.now);
    assert!(take_records(&mut w).is_empty(), "read-only mode produced no transaction");
}

#[test]
fn a_read_only_server_without_local_sessions_refuses_new_sessions() {
    let mut w = ReplicaHarness::member(1, |_| {});
    w.replica.start_read_only(w.now);
    let c = w.send_connect(0, vec![], true);
    assert_eq!(headers(&w.frames(&c)), vec![(0, Code::NotReadOnly.number())]);
    assert_eq!(c.phase(), ConnPhase::Closed);
}

#[test]
fn a_sync_at_the_leader_keeps_its_place_until_a_quorum_has_confirmed_it() {
    let mut e = TestEnsemble::new(2, |c| c.linearizable_sync = true);
    let syncer = e.connect(0);
    let reader = e.connect(0);
    let before = e.history.len();
    let sync = Request::Sync { path: "/".into() };
    let exists = Request::Exists { path: "/".into(), watch: false };
    e.send(0, &syncer, 1, OpCode::Sync, &sync);
    e.send(0, &syncer, 2, OpCode::Exists, &exists);
    e.send(0, &syncer, 3, OpCode::Sync, &sync);
    e.send(0, &reader, 1, OpCode::Exists, &exists);
    e.settle();
    assert_eq!(e.headers(0, &syncer), vec![]);
    assert_eq!(e.headers(0, &reader), vec![(1, 0)], "another session does not wait");
    let now = e.leader().now;
    e.leader().replica.handle_sync_confirmed(now);
    assert_eq!(e.headers(0, &syncer), vec![(1, 0), (2, 0)]);
    e.leader().replica.handle_sync_confirmed(now);
    assert_eq!(e.headers(0, &syncer), vec![(3, 0)]);
    assert_eq!(e.history.len(), before, "a sync takes no transaction");
}

#[test]
fn a_sync_of_a_learner_does_not_wait_for_later_writes() {
    let mut e = TestEnsemble::new(2, |c| c.linearizable_sync = true);
    let syncer = e.connect(1);
    let writer = e.connect(1);
    e.send(1, &writer, 1, OpCode::Create, &create("/earlier", 0));
    e.send(1, &syncer, 1, OpCode::Sync, &Request::Sync { path: "/".into() });
    e.send(1, &writer, 2, OpCode::Create, &create("/later", 0));
    while e.up(1) {}
    while e.down(1) {}
    assert_eq!(e.headers(1, &syncer), vec![], "the earlier write is not committed yet");
    e.commit();
    while e.down(1) {}
    assert_eq!(e.headers(1, &syncer), vec![(1, 0)]);
    assert_eq!(e.headers(1, &writer), vec![(1, 0)]);
}

/// Returns a proposal whose digest does not match the tree that results from applying it.
fn with_wrong_digest(zxid: Zxid) -> Proposal {
    let header = TxnHeader { client_id: 1, cxid: 1, zxid, time: 1, kind: kind::CREATE };
    let acl = vec![Acl::open()];
    let path = format!("/lie{}", zxid.counter());
    let new = crate::txn::CreateTxn { path, data: None, acl, ephemeral: false, parent_cversion: 9 };
    let digest = Some(TxnDigest { version: crate::txn::DIGEST_VERSION, digest: 4711 });
    Proposal { zxid, bytes: Record { header, txn: Txn::Create(new), digest }.to_bytes().into() }
}

#[test]
fn a_diverged_replica_serves_no_client_until_its_state_is_replaced() {
    let mut e = TestEnsemble::plain(2);
    let c = e.connect(1);
    assert_eq!(e.ask(1, &c, OpCode::Create, &create("/a", 0)), 0);
    let agreed = e.members[1].replica.last_proposed();
    let w = &mut e.members[1];
    let lies = with_wrong_digest(Zxid(agreed.0 + 1));
    w.replica.handle_proposal(&lies, w.now).unwrap();
    w.replica.handle_committed(lies.zxid, w.now);
    let found = w.replica.divergence().expect("the divergence was detected").clone();
    assert_eq!((found.zxid, found.recorded, found.last_match), (lies.zxid, 4711, Some(agreed)));
    assert_eq!(found.transaction, lies.bytes);
    assert_eq!(found.file_name(), format!("divergence.{:x}", lies.zxid.0));
    assert!(found.report().contains("0x1267") && found.report().ends_with("1267\n"), "{}", found.report());
    assert_eq!(c.phase(), ConnPhase::Closed);
    assert_eq!(w.send_connect(0, vec![], false).phase(), ConnPhase::Closed);
    w.replica.start_looking(w.now);
    w.replica.start_learning(w.now);
    let tree = Tree::new(w.shared.config().tree);
    w.replica.replace_database(RecoveredDatabase { tree, sessions: HashMap::new() }, w.now);
    w.replica.serve(1, w.now);
    w.replica.handle_proposal(&lies, w.now).unwrap();
    w.replica.handle_committed(lies.zxid, w.now);
    assert!(w.replica.divergence().is_some(), "a tree from the local files is not the leader's");
    w.replica.start_looking(w.now);
    w.replica.start_learning(w.now);
    let tree = Tree::new(w.shared.config().tree);
    w.replica.install_snapshot(RecoveredDatabase { tree, sessions: HashMap::new() }, w.now);
    w.replica.serve(1, w.now);
    assert!(w.replica.divergence().is_none());
    assert_eq!(w.send_connect(0, vec![], false).phase(), ConnPhase::Connecting);
    // The new state also differs before it has matched any digest, so another snapshot would not help. The
    // member reports the mismatch and keeps serving, as ZooKeeper does.
    let again = with_wrong_digest(Zxid(agreed.0 + 9));
    w.replica.handle_proposal(&again, w.now).unwrap();
    w.replica.handle_committed(again.zxid, w.now);
    assert!(w.replica.divergence().is_none());
    assert!(w.notes.0.lock().iter().filter(|n| n.starts_with("DigestMismatch")).count() == 3);
}

#[test]
fn only_a_digest_that_oxkeeper_has_computed_ends_the_service() {
    crate::types::mutant::assert_detects(&["difference-served"], || {
        let mut e = TestEnsemble::plain(2);
        let c = e.connect(1);
        let w = &mut e.members[1];
        let last = w.replica.last_proposed();
        w.replica.set_authorship(crate::lineage::Authorship::OxkeeperSince(Zxid(last.0 + 3)));
        for (step, diverges) in [(1, false), (2, false), (3, true)] {
            let lies = with_wrong_digest(Zxid(last.0 + step));
            w.replica.handle_proposal(&lies, w.now).unwrap();
            w.replica.handle_committed(lies.zxid, w.now);
            assert_eq!(w.replica.divergence().is_some(), diverges, "transaction {step}");
            assert_eq!(c.phase() == ConnPhase::Closed, diverges, "transaction {step}");
            assert_eq!(
                w.replica.tree_check() == crate::replica::TreeCheck::InDoubt,
                !diverges,
                "transaction {step}"
            );
        }
    });
}

#[test]
fn digests_of_a_fuzzy_snapshot_are_not_checked_until_the_learner_is_up_to_date() {
    let mut w = ReplicaHarness::member(2, |_| {});
    w.replica.start_learning(w.now);
    let tree = Tree::new(w.shared.config().tree);
    w.replica.replace_database(RecoveredDatabase { tree, sessions: HashMap::new() }, w.now);
    for (counter, judged) in [(1, false), (2, true)] {
        let lies = with_wrong_digest(Zxid::new(1, counter));
        w.replica.handle_proposal(&lies, w.now).unwrap();
        w.replica.handle_committed(lies.zxid, w.now);
        assert_eq!(w.replica.divergence().is_some(), judged);
        w.replica.serve(1, w.now);
    }
}

#[test]
fn a_leader_uses_the_session_timeouts_that_its_learners_report() {
    let mut w = leader(|_| {});
    w.replica.handle_forwarded(
        LINK,
        forwarded(77, OpCode::CreateSession.number(), &[0, 0, 16, 0]),
        vec![],
        w.now,
    );
    let touch = Touch { session: SessionId(77), timeout: 9000 };
    w.replica.handle_touches(&[touch, Touch { session: SessionId(1), timeout: 5 }], w.now);
    w.shared.with_sessions(|s| {
        assert_eq!(s.get(SessionId(77)).unwrap().timeout_ms, 9000);
        assert_eq!(s.len(), 1);
    });
    assert!(w.revalidate(learner(8), touch));
    assert!(!w.revalidate(LINK, Touch { session: SessionId(1), timeout: 5 }));
}
