//! Tests writes: multis, a full disk, the expiry of containers and TTL nodes, and ACLs. Also tests that
//! admission correctly predicts the result of applying each write.

use super::*;
use crate::types::mutant::assert_detects;
use crate::types::room::{FreeSpace, Room};
use proptest::prelude::*;

#[test]
fn a_multi_is_all_or_nothing() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    let ops = vec![
        MultiOp { op: OpCode::Create, request: create("/m", 0) },
        MultiOp { op: OpCode::Create, request: create("/m/s-", 2) },
        MultiOp { op: OpCode::Delete, request: Request::Delete { path: "/nope".into(), version: -1 } },
        MultiOp { op: OpCode::Delete, request: Request::Delete { path: "/m".into(), version: -1 } },
    ];
    let (header, body) = w.ask(&c, OpCode::Multi, &Request::Multi(ops.clone()));
    assert_eq!(header.err, 0);
    let mut r = Reader::new(&body);
    for want in [0, 0, Code::NoNode.number(), Code::RuntimeInconsistency.number()] {
        let h = crate::proto::MultiHeader::decode(&mut r).unwrap();
        assert_eq!((h.kind, h.done, h.err), (-1, false, want));
        assert_eq!(r.i32().unwrap(), want);
    }
    assert!(w.shared.store().tree.find("/m").is_none());
    let (_, body) = w.ask(&c, OpCode::Multi, &Request::Multi(ops[..2].to_vec()));
    let mut r = Reader::new(&body);
    assert_eq!(crate::proto::MultiHeader::decode(&mut r).unwrap().kind, 1);
    assert_eq!(r.string().unwrap().as_deref(), Some("/m"));
    assert_eq!(crate::proto::MultiHeader::decode(&mut r).unwrap().kind, 1);
    assert_eq!(r.string().unwrap().as_deref(), Some("/m/s-0000000000"));
}

#[test]
fn children_are_named_and_counted_as_in_zookeeper() {
    assert_detects(&["error-code", "sequence-without-padding", "cversion-skips-delete"], || {
        let mut w = ReplicaHarness::plain();
        let c = w.connect();
        assert_eq!(w.create(&c, "/a/s-", 2), Code::NoNode.number());
        assert_eq!(w.create(&c, "/a", 0), 0);
        assert_eq!(w.create(&c, "/a/s-", 2), 0);
        let delete = Request::Delete { path: "/a/s-0000000000".into(), version: -1 };
        assert_eq!(w.ask(&c, OpCode::Delete, &delete).0.err, 0);
        assert_eq!(w.shared.store().tree.get("/a").unwrap().stat().cversion, 2);
    });
}

#[test]
fn a_hard_quota_refuses_a_create() {
    assert_detects(&["quota-ignored"], || {
        let mut w = ReplicaHarness::new(|config| config.enforce_quota = true);
        let c = w.connect();
        for (path, data) in [
            ("/q", ""),
            ("/zookeeper/quota/q", ""),
            ("/zookeeper/quota/q/zookeeper_limits", "count=-1,bytes=-1=;countHardLimit=2"),
            ("/zookeeper/quota/q/zookeeper_stats", "count=0,bytes=0"),
            ("/q/a", ""),
        ] {
            let data = Some(data.as_bytes());
            let acl = vec![Acl::open()];
            let request =
                Request::Create { kind: CreateKind::Create, path: path.into(), data, acl, flags: 0 };
            assert_eq!(w.ask(&c, OpCode::Create, &request).0.err, 0, "{path}");
        }
        assert_eq!(w.create(&c, "/q/b", 0), Code::QuotaExceeded.number());
    });
}

#[test]
fn the_reply_to_an_auth_packet_has_no_zxid() {
    assert_detects(&["zxid-in-auth-reply"], || {
        let mut w = ReplicaHarness::plain();
        let c = w.connect();
        assert_eq!(w.create(&c, "/a", 0), 0);
        let auth = Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(b"bob:pw")) };
        let (header, _) = w.ask(&c, OpCode::Auth, &auth);
        assert_eq!((header.err, header.zxid), (0, Zxid::ZERO));
    });
}

#[test]
fn a_full_disk_refuses_growth_but_allows_deletes_and_reads() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    w.create(&c, "/a", 0);
    w.replica.handle_storage(StorageState::Full);
    assert_eq!(w.create(&c, "/b", 0), Code::SystemError.number());
    assert_eq!(w.ask(&c, OpCode::SetData, &set("/a", b"x")).0.err, Code::SystemError.number());
    assert_eq!(w.ask(&c, OpCode::GetData, &get("/a", false)).0.err, 0);
    let delete = Request::Delete { path: "/a".into(), version: -1 };
    assert_eq!(w.ask(&c, OpCode::Delete, &delete).0.err, 0);
    w.replica.handle_storage(StorageState::Good);
    assert_eq!(w.create(&c, "/b", 0), 0);
}

const ROOM_FOR_ELECTIONS: FreeSpace = FreeSpace { room_to_lead: Room::Lacking, has_election_room: true };

#[test]
fn a_full_disk_admits_only_the_writes_of_an_election_and_only_while_it_has_room() {
    const BREADCRUMB: &str = "/ha/ActiveBreadCrumb";
    let refused = Code::SystemError.number();
    let mut w = ReplicaHarness::plain();
    w.replica.handle_free_space(ROOM_FOR_ELECTIONS);
    let c = w.connect();
    w.create(&c, "/ha", 0);
    w.replica.handle_storage(StorageState::Full);
    assert_eq!(w.create(&c, BREADCRUMB, 0), refused, "without the lock");
    assert_eq!(w.create(&c, "/ha/lock", 1), 0);
    assert_eq!(w.create(&c, BREADCRUMB, 0), 0);
    assert_eq!(w.create(&c, "/ha/other", 0), refused);
    assert_eq!(w.ask(&c, OpCode::SetData, &set(BREADCRUMB, &[7; 5000])).0.err, refused);
    for (path, code) in [("/ha", refused), (BREADCRUMB, 0)] {
        let parts =
            [BREADCRUMB, path].map(|path| MultiOp { op: OpCode::SetData, request: set(path, b"nn1") });
        let (_, results) = w.ask(&c, OpCode::Multi, &Request::Multi(parts.into()));
        assert_eq!(w.shared.store().tree.get(BREADCRUMB).unwrap().data_len() == 3, code == 0);
        assert!(code == 0 || result_codes(&results) == [0, code]);
    }
    w.replica.handle_free_space(FreeSpace::default());
    assert_eq!(w.create(&c, "/ha/second", 1), refused);
}

#[test]
fn a_leader_with_a_full_disk_admits_less_than_the_reserve_of_its_followers() {
    const BREADCRUMB: &str = "/ActiveBreadCrumb";
    let mut e = super::ensemble::TestEnsemble::plain(2);
    e.leader().replica.handle_free_space(ROOM_FOR_ELECTIONS);
    let c = e.connect(1);
    assert_eq!(e.ask(1, &c, OpCode::Create, &create("/lock", 1)), 0);
    assert_eq!(e.ask(1, &c, OpCode::Create, &create(BREADCRUMB, 0)), 0);
    for _ in 0..2 {
        e.leader().replica.handle_storage(StorageState::Full);
        let write = set(BREADCRUMB, &[7; 2048]);
        let admitted = (0..3000).take_while(|_| e.ask(1, &c, OpCode::SetData, &write) == 0).count();
        assert!((1500..2048).contains(&admitted), "{admitted}");
        e.leader().replica.handle_storage(StorageState::Good);
    }
}

#[test]
fn container_and_ttl_nodes_are_reaped() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    let acl = vec![Acl::open()];
    let kinds = [(CreateKind::Container, "/c", 4), (CreateKind::Ttl(50), "/t", 5)];
    for (kind, path, flags) in kinds {
        let request = Request::Create { kind, path: path.into(), data: None, acl: acl.clone(), flags };
        assert_eq!(w.ask(&c, kind.op(), &request).0.err, 0);
    }
    w.create(&c, "/c/child", 0);
    w.ask(&c, OpCode::Delete, &Request::Delete { path: "/c/child".into(), version: -1 });
    w.now.mono = Instant::from_millis(70_000);
    w.now.wall_ms += 70_000;
    w.replica.handle_timeout(w.now);
    w.now.mono = Instant::from_millis(70_100);
    w.replica.handle_timeout(w.now);
    w.sync();
    assert!(w.shared.store().tree.find("/c").is_none());
    assert!(w.shared.store().tree.find("/t").is_none());
}

#[test]
fn get_acl_masks_digest_hashes_for_other_clients() {
    let mut w = ReplicaHarness::plain();
    let a = w.connect();
    let b = w.connect();
    w.ask(&a, OpCode::Auth, &Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(b"bob:pw")) });
    let list = vec![
        Acl { perms: perms::ALL, id: Id::new("auth", "") },
        Acl { perms: perms::READ, id: Id::new("world", "anyone") },
    ];
    let request =
        Request::Create { kind: CreateKind::Create2, path: "/x".into(), data: None, acl: list, flags: 0 };
    assert_eq!(w.ask(&a, OpCode::Create2, &request).0.err, 0);
    let (_, body) = w.ask(&b, OpCode::GetAcl, &Request::GetAcl { path: "/x".into() });
    let seen = records::read_acls(&mut Reader::new(&body)).unwrap();
    assert_eq!(seen[0].id, Id::new("digest", "bob:x"));
    let (_, body) = w.ask(&a, OpCode::GetAcl, &Request::GetAcl { path: "/x".into() });
    let seen = records::read_acls(&mut Reader::new(&body)).unwrap();
    assert!(seen[0].id.id.starts_with("bob:") && seen[0].id.id.len() > 8);
}

/// Generates writes on a small set of paths, so that they often conflict.
fn arbitrary_write() -> impl Strategy<Value = (OpCode, Request<'static>)> {
    let path = prop_oneof![
        Just("/a"),
        Just("/b"),
        Just("/a/x"),
        Just("/a/y"),
        Just("/a/x/z"),
        Just("/"),
        Just("/zookeeper/q"),
        Just("/a/s-")
    ];
    let single = (path, 0u8..7, 0i32..5, -1i32..3).prop_map(|(path, what, flags, version)| {
        let request = match what {
            0..=2 => create(path, flags),
            3 => Request::Delete { path: path.into(), version },
            4 => Request::SetData { path: path.into(), data: Some(b"data"), version },
            5 => Request::SetAcl { path: path.into(), acl: vec![Acl::open(), Acl::read_only()], version },
            _ => Request::Check { path: path.into(), version },
        };
        let op = match what {
            0..=2 => OpCode::Create,
            3 => OpCode::Delete,
            4 => OpCode::SetData,
            5 => OpCode::SetAcl,
            _ => OpCode::Check,
        };
        (op, request)
    });
    let multi = proptest::collection::vec(single.clone(), 0..5).prop_map(|parts| {
        let ops = parts.into_iter().filter(|(op, _)| *op != OpCode::SetAcl);
        let ops = ops.map(|(op, request)| MultiOp { op, request }).collect();
        (OpCode::Multi, Request::Multi(ops))
    });
    prop_oneof![4 => single.prop_filter("check is valid only inside a multi", |(op, _)| *op != OpCode::Check), 1 => multi]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    /// The digest that admission predicts for each transaction must match the tree after that transaction is
    /// applied. This holds for any mix of writes in flight, including while sessions are being closed.
    #[test]
    fn admission_and_apply_agree(
        writes in proptest::collection::vec((arbitrary_write(), 0usize..4, 0u8..8, any::<bool>()), 1..60)
    ) {
        let mut w = ReplicaHarness::plain();
        let clients = [w.connect(), w.connect(), w.connect(), w.connect()];
        let mut sent = [0; 4];
        let mut ended = [false; 4];
        for ((op, request), who, end, sync) in &writes {
            if ended[*who] {
                continue;
            }
            w.now.wall_ms += 1;
            sent[*who] += 1;
            ended[*who] = *end == 0;
            let (op, request) = if *end == 0 { (&OpCode::CloseSession, &Request::CloseSession) } else { (op, request) };
            w.send(&clients[*who], sent[*who], *op, request);
            if *sync {
                w.sync();
            }
        }
        w.sync();
        for (client, sent) in clients.iter().zip(sent) {
            let xids: Vec<i32> = headers(&w.frames(client)).iter().map(|(xid, _)| *xid).collect();
            prop_assert_eq!(xids, (1..=sent).collect::<Vec<_>>());
        }
        let notes = w.notes.0.lock();
        prop_assert!(notes.is_empty(), "{:?}", notes);
    }
}
