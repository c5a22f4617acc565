//! Tests the limits on how much memory and log space one client's requests can use.

use super::*;
use crate::config::settings::DigestAlgorithm;
use crate::limits::{CLOSE_PATHS_BYTES, IDENTITIES, IDENTITY_BYTES, OUTGOING_HARD, OUTSTANDING_BYTES};

fn with_digest_auth() -> ReplicaHarness {
    ReplicaHarness::new(|config| config.providers.digest = Some(DigestAlgorithm::Sha1))
}

/// Sends an auth packet for the digest user `user`. Returns whether the connection stays open.
fn add_digest_auth(w: &mut ReplicaHarness, conn: &Arc<Conn>, user: &str) -> bool {
    let proof = format!("{user}:p");
    w.send(
        conn,
        xid::AUTH,
        OpCode::Auth,
        &Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(proof.as_bytes())) },
    )
}

#[test]
fn identities_of_a_connection_are_bounded() {
    let mut w = with_digest_auth();
    let c = w.connect();
    // The connection's IP address counts as its first identity.
    for n in 1..IDENTITIES {
        assert!(add_digest_auth(&mut w, &c, &format!("u{n}")), "{n}");
    }
    assert!(
        add_digest_auth(&mut w, &c, "u1"),
        "repeating an existing identity does not count towards the limit"
    );
    w.frames(&c);
    assert!(!add_digest_auth(&mut w, &c, "one more"));
    assert_eq!(headers(&w.frames(&c)), vec![(xid::AUTH, Code::AuthFailed.number())]);
    assert_eq!((c.identities().len(), c.phase()), (IDENTITIES, ConnPhase::Closed));

    let c = w.connect();
    assert!(add_digest_auth(&mut w, &c, &"u".repeat(IDENTITY_BYTES / 2)));
    assert!(!add_digest_auth(&mut w, &c, &"v".repeat(IDENTITY_BYTES / 2)));
}

#[test]
fn a_required_audit_allows_only_the_digest_identities_that_it_names() {
    let mut settings = Settings::default();
    settings.audit.required = true;
    let most = ReplicaConfig::standalone(&settings, 1).max_digest_identities;
    let mut w = ReplicaHarness::new(|config| config.max_digest_identities = most);
    let c = w.connect();
    let added = (0..IDENTITIES).take_while(|n| add_digest_auth(&mut w, &c, &format!("u{n}"))).count();
    assert_eq!(added, crate::limits::AUDIT_DIGEST_IDENTITIES);
}

#[test]
fn auth_entries_do_not_grow_without_bound() {
    let mut w = with_digest_auth();
    let c = w.connect();
    for n in 1..IDENTITIES {
        add_digest_auth(&mut w, &c, &format!("{n}{}", "u".repeat(150)));
    }
    let list = |n: i32| {
        (0..n).map(|n| Acl { perms: (n << 5) | perms::READ, id: Id::new("auth", "") }).collect::<Vec<_>>()
    };
    let new = |path: &'static str, n| {
        let path = path.into();
        let acl = list(n);
        Request::Create { kind: CreateKind::Create, path, data: None, acl, flags: 0 }
    };
    assert_eq!(w.ask(&c, OpCode::Create, &new("/few", 10)).0.err, 0);
    let many = i32::try_from(w.shared.config().max_transaction / IDENTITIES / 150).unwrap();
    assert_eq!(w.ask(&c, OpCode::Create, &new("/many", many)).0.err, Code::InvalidAcl.number());
    let set = Request::SetAcl { path: "/few".into(), acl: list(many), version: -1 };
    assert_eq!(w.ask(&c, OpCode::SetAcl, &set).0.err, Code::InvalidAcl.number());
    // The parts of a multi share one size limit.
    let part = |path| MultiOp { op: OpCode::Create, request: new(path, many / 3) };
    let codes = [vec![part("/a")], vec![part("/b"), part("/c"), part("/d"), part("/e")]].map(|parts| {
        w.ask(&c, OpCode::Multi, &Request::Multi(parts));
        ["/a", "/b"]
            .map(|path| w.ask(&c, OpCode::Exists, &Request::Exists { path: path.into(), watch: false }).0.err)
    });
    assert_eq!(codes, [[0, -101], [0, -101]]);
}

#[test]
fn a_session_with_many_long_ephemerals_ends_by_a_short_transaction() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    let paths = [1, 2, 3, 4].map(|n| format!("/{n}{}", "e".repeat(CLOSE_PATHS_BYTES * 2 / 3)));
    for path in &paths {
        assert_eq!(w.create(&c, path, 1), 0);
    }
    w.send(&c, 9, OpCode::CloseSession, &Request::CloseSession);
    while w.replica.is_admitting() {
        w.replica.handle_timeout(w.now);
    }
    let mut appends = Vec::new();
    w.replica.take_appends(&mut appends);
    let longest = appends.iter().map(|proposal| proposal.bytes.len()).max();
    assert!(longest.is_some_and(|bytes| bytes < CLOSE_PATHS_BYTES * 3 / 2), "{longest:?}");
    w.unsynced = appends.last().map(|last| last.zxid);
    w.run_until_idle();
    assert!(w.notes.0.lock().is_empty(), "the tree's digest matches the one predicted at admission");
    let store = w.shared.store();
    assert!(paths.iter().all(|path| store.tree.get(path).is_none()));
}

/// Sends a request, and returns its error code and the size in bytes of the largest transaction that it
/// produced.
fn send_and_measure(
    w: &mut ReplicaHarness,
    conn: &Arc<Conn>,
    op: OpCode,
    request: &Request<'_>,
) -> (i32, usize) {
    w.send(conn, 9, op, request);
    while w.replica.is_admitting() {
        w.replica.handle_timeout(w.now);
    }
    let mut appends = Vec::new();
    w.replica.take_appends(&mut appends);
    w.unsynced = appends.last().map(|last| last.zxid);
    w.run_until_idle();
    let code = headers(&w.frames(conn)).pop().expect("a reply").1;
    (code, appends.iter().map(|proposal| proposal.bytes.len()).max().expect("a transaction"))
}

fn with_small_buffers() -> ReplicaHarness {
    ReplicaHarness::new(|config| (config.max_request, config.max_transaction) = (4096, 5120))
}

#[test]
fn a_multi_is_accepted_up_to_the_size_that_zookeeper_reads() {
    let mut w = with_small_buffers();
    let c = w.connect();
    add_digest_auth(&mut w, &c, &"u".repeat(100));
    let acl = vec![Acl { perms: perms::ALL, id: Id::new("auth", "") }];
    let sequential =
        Request::Create { kind: CreateKind::Create, path: "/n".into(), data: None, acl, flags: 2 };
    let mut longest = 0;
    for creates in 1..40 {
        let mut parts = vec![MultiOp { op: OpCode::Create, request: sequential.clone() }; creates];
        parts.push(MultiOp { op: OpCode::SetData, request: set("/", &[7; 300]) });
        longest = longest.max(send_and_measure(&mut w, &c, OpCode::Multi, &Request::Multi(parts)).1);
    }
    assert!((5120 - 200..=5120).contains(&longest), "{longest}");
    assert!(w.notes.0.lock().is_empty(), "the refused multis left no changes behind");
}

#[test]
fn an_acl_that_no_client_could_read_back_is_refused() {
    let mut w = with_small_buffers();
    let c = w.connect();
    add_digest_auth(&mut w, &c, &"u".repeat(2100));
    let own = Acl { perms: perms::ALL, id: Id::new("auth", "") };
    let other = Acl { perms: perms::ALL, id: Id::new("digest", format!("{}:x", "v".repeat(2100))) };
    let request = Request::SetAcl { path: "/".into(), acl: vec![own, other], version: -1 };
    assert_eq!(send_and_measure(&mut w, &c, OpCode::SetAcl, &request).0, Code::InvalidAcl.number());
}

#[test]
fn a_close_whose_list_is_too_long_for_zookeeper_has_none() {
    let mut w = with_small_buffers();
    let c = w.connect();
    let paths = [1, 2, 3].map(|n| format!("/{n}{}", "e".repeat(2000)));
    for path in &paths {
        assert_eq!(w.create(&c, path, 1), 0);
    }
    assert_eq!(
        send_and_measure(&mut w, &c, OpCode::CloseSession, &Request::CloseSession),
        (0, 32),
        "only a header"
    );
    assert!(paths.iter().all(|path| w.shared.store().tree.get(path).is_none()));
    let next = w.connect();
    assert_eq!(w.create(&next, "/after", 0), 0);
    assert!(w.notes.0.lock().is_empty(), "later digests still agree");
}

#[test]
fn one_answer_to_many_reads_is_bounded() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    assert_eq!(w.create(&c, "/a", 0), 0);
    let data = vec![7; 1 << 20];
    assert_eq!(w.ask(&c, OpCode::SetData, &set("/a", &data)).0.err, 0);
    let mut read = |parts| {
        let part = MultiOp { op: OpCode::GetData, request: get("/a", false) };
        let (header, body) = w.ask(&c, OpCode::MultiRead, &Request::MultiRead(vec![part; parts]));
        (header.err, body.len() >> 20)
    };
    assert_eq!(read(8), (0, 8));
    assert_eq!(read((OUTGOING_HARD >> 20) + 2), (Code::MarshallingError.number(), 0));
    assert_eq!(read(8), (0, 8), "the connection is still usable");
}

#[test]
fn a_connection_with_too_much_to_send_is_closed() {
    let mut w = ReplicaHarness::plain();
    let c = w.dial();
    assert!(c.push(|out| *out = vec![0; OUTGOING_HARD]).is_some());
    assert!(c.push(|out| out.push(1)).is_some());
    assert!(c.push(|out| out.push(2)).is_none());
    assert_eq!((c.outgoing_len(), c.phase()), (OUTGOING_HARD + 1, ConnPhase::Closed));
    assert!(c.take_outgoing(&mut Vec::new()).close_after);
}

#[test]
fn large_requests_under_way_are_bounded_by_their_bytes() {
    let mut w = ReplicaHarness::plain();
    let conns = [w.connect(), w.connect()];
    assert_eq!(w.create(&conns[0], "/a", 0), 0);
    let data = vec![b'x'; 100_000];
    let set = |data| Request::SetData { path: "/a".into(), data: Some(data), version: -1 };
    let full = |w: &ReplicaHarness| w.shared.is_full(usize::MAX);
    for n in 0..OUTSTANDING_BYTES / data.len() {
        w.send(&conns[n % 2], 1, OpCode::SetData, &set(&data));
        w.send(&conns[n % 2], 1, OpCode::SetData, &set(b"small"));
    }
    assert!(!full(&w));
    w.send(&conns[0], 1, OpCode::SetData, &set(&data));
    assert!(full(&w));
    w.sync();
    assert!(w.replica.is_behind(), "this much data takes more than one step to apply");
    w.replica.drain_commits(w.now);
    assert!(!full(&w), "answered requests free their share of the limit");
    for _ in 0..3 {
        w.send(&conns[1], 1, OpCode::SetData, &set(&data));
        w.sync();
    }
    w.send(&conns[1], 1, OpCode::SetData, &set(&vec![b'x'; OUTSTANDING_BYTES - 100]));
    assert!(!full(&w), "answered requests no longer count towards the limit");
    w.sync();
}

#[test]
fn reads_after_a_write_are_accepted_only_while_their_replies_fit() {
    crate::types::mutant::assert_detects(&["queued-reads-unlimited"], || {
        let mut w = ReplicaHarness::plain();
        let c = w.connect();
        assert_eq!(w.create(&c, "/a", 0), 0);
        let data = vec![7; 300_000];
        let part = MultiOp { op: OpCode::GetData, request: get("/a", false) };
        for (write, op, read, fitting) in [
            (set("/a", &data), OpCode::GetData, get("/a", false), 4),
            (set("/", b""), OpCode::GetData, get("/a", false), 4),
            (set("/", b""), OpCode::MultiRead, Request::MultiRead(vec![part; 2]), 2),
            (set("/", b""), OpCode::GetData, get("/", false), 100),
        ] {
            w.send(&c, 0, OpCode::SetData, &write);
            let accepted = (1..=100).take_while(|xid| !c.awaits_long_answer() && w.send(&c, *xid, op, &read));
            assert_eq!(accepted.count(), fitting);
            w.run_until_idle();
            assert_eq!(w.frames(&c).len(), 1 + fitting);
            assert!(!c.awaits_long_answer());
        }
    });
}
