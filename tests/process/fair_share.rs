//! Tests the per-client and per-path limits (`limit.*`) on a running server.
//!
//! These tests do not measure performance. They assert only the time bounds that follow from a configured
//! limit.

use std::net::Shutdown;
use std::time::{Duration, Instant};

use oxkeeper_core::auth::generate_digest;
use oxkeeper_core::config::settings::DigestAlgorithm;
use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{AddWatchMode, AuthSecret, CreateKind, MultiOp, OpCode, Request, SetWatches};
use oxkeeper_core::types::Acl;
use rustix::process::Signal;

use crate::support::raw_client::{Wire, set_record};
use crate::support::{Server, Spec, fourlw, ox, wait};

const EPHEMERAL: i32 = 1;
const BATCH: &str = "batch:a secret";

/// Returns the `limit.<name>.who` value that matches the limited client.
fn batch() -> String {
    format!("digest:{}", generate_digest(DigestAlgorithm::Sha1, BATCH))
}

fn start(lines: &[String]) -> Server {
    let spec = lines.iter().fold(Spec::new(), |spec, line| spec.cfg(line));
    ox::start(&spec).unwrap_or_else(|why| panic!("{why}"))
}

fn log_in(server: &Server) -> Wire {
    let mut wire = Wire::connect(server.port(), 10_000).unwrap();
    let auth = Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(BATCH.as_bytes())) };
    assert_eq!(wire.request(OpCode::Auth, &auth).unwrap().err, 0);
    wire
}

/// Encodes `count` `setData` requests for `/n`.
fn encode_sets(wire: &mut Wire, count: usize) -> Vec<u8> {
    let mut out = Vec::new();
    for _ in 0..count {
        wire.put(&mut out, OpCode::SetData, |w| {
            w.string(Some("/n"));
            w.buffer(Some(b"x"));
            w.i32(-1);
        });
    }
    out
}

/// Returns the error codes of the next `count` replies, and asserts that they arrive in order and that
/// none is a ping reply.
fn codes(wire: &mut Wire, count: usize) -> Vec<i32> {
    let replies = std::iter::repeat_with(|| wire.reply().unwrap());
    let replies: Vec<_> = replies.take(count).collect();
    assert!(replies.iter().all(|reply| reply.xid >= 0));
    assert!(replies.is_sorted_by_key(|reply| reply.xid));
    replies.iter().map(|reply| reply.err).collect()
}

/// Starts a server that limits the `batch` user to `writes` writes per second, and creates `/n`. Also returns
/// a client that has no limit.
fn with_write_limit(writes: u32, more: &[&str]) -> (Server, Wire) {
    let mut lines = vec![format!("limit.batch.who={}", batch()), format!("limit.batch.writes={writes}")];
    lines.extend(more.iter().map(|line| (*line).to_owned()));
    let server = start(&lines);
    let mut other = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(other.create("/n", b"", 0).unwrap(), 0);
    (server, other)
}

fn wait_until_deleted(wire: &mut Wire, path: &str) {
    assert!(
        wait::within(Duration::from_secs(30), || wire.get(path).unwrap().is_none()),
        "{path} still exists"
    );
}

#[test]
fn a_client_over_its_rate_is_slowed_down_without_errors_and_no_other_client_is() {
    let (server, mut other) = with_write_limit(20, &[]);
    let mut batch = log_in(&server);
    let mut out = encode_sets(&mut batch, 70);
    batch.put(&mut out, OpCode::Ping, |_| {});
    let begun = Instant::now();
    batch.send(&out).unwrap();
    let out = encode_sets(&mut other, 2000);
    other.send(&out).unwrap();
    assert_eq!(codes(&mut other, 2000), [0; 2000]);
    let replies: Vec<_> = (0..71).map(|_| batch.reply().unwrap()).collect();
    assert!(replies.iter().all(|reply| reply.err == 0));
    assert!(replies.iter().filter(|reply| reply.xid >= 0).is_sorted_by_key(|reply| reply.xid));
    assert!(replies[..60].iter().any(|reply| reply.xid < 0), "the ping skips the queue");
    assert!(begun.elapsed() >= Duration::from_secs(2), "50 writes were beyond the burst");
    server.logged("limit.batch: a rate limit was reached");
}

#[test]
fn closing_a_session_completes_its_queued_requests() {
    let (server, _other) = with_write_limit(20, &[]);
    let mut batch = log_in(&server);
    let mut out = encode_sets(&mut batch, 50);
    batch.put(&mut out, OpCode::CloseSession, |_| {});
    batch.send(&out).unwrap();
    assert_eq!(codes(&mut batch, 51), [0; 51]);
}

#[test]
fn a_queued_close_takes_effect_when_the_client_disconnects() {
    let (server, mut other) = with_write_limit(1, &["minSessionTimeout=600000", "maxSessionTimeout=600000"]);
    let mut batch = log_in(&server);
    assert_eq!(batch.create("/lock", b"", EPHEMERAL).unwrap(), 0);
    let mut out = encode_sets(&mut batch, 1000);
    batch.put(&mut out, OpCode::CloseSession, |_| {});
    batch.send(&out).unwrap();
    batch.stream().shutdown(Shutdown::Write).unwrap();
    wait_until_deleted(&mut other, "/lock");
}

#[test]
fn a_long_queue_does_not_block_other_connections_under_the_same_limit() {
    let (server, _other) = with_write_limit(20, &[]);
    let mut flood = log_in(&server);
    let out = encode_sets(&mut flood, 20_000);
    flood.send(&out).unwrap();
    server.logged("limit.batch: a rate limit was reached");
    let mut modest = log_in(&server);
    let out = encode_sets(&mut modest, 5);
    modest.send(&out).unwrap();
    assert_eq!(codes(&mut modest, 5), [0; 5]);
}

#[test]
fn a_long_queue_does_not_preserve_the_session_of_a_silent_client() {
    let (server, mut other) = with_write_limit(20, &["tickTime=200", "maxSessionTimeout=2000"]);
    let mut batch = log_in(&server);
    assert_eq!(batch.create("/lock", b"", EPHEMERAL).unwrap(), 0);
    let out = encode_sets(&mut batch, 20_000);
    batch.send(&out).unwrap();
    wait_until_deleted(&mut other, "/lock");
}

#[test]
fn a_client_that_never_pings_gets_all_its_replies() {
    let (server, _other) = with_write_limit(1, &["tickTime=200", "maxSessionTimeout=3000"]);
    let mut batch = log_in(&server);
    // This multi uses the allowance of many session timeouts.
    let request = Request::SetData { path: "/n".into(), data: None, version: -1 };
    let multi = Request::Multi(vec![MultiOp { op: OpCode::SetData, request }; 100]);
    assert_eq!(batch.request(OpCode::Multi, &multi).unwrap().err, 0);
    let out = encode_sets(&mut batch, 200);
    batch.send(&out).unwrap();
    assert_eq!(codes(&mut batch, 200), [0; 200]);
}

#[test]
fn a_queued_addauth_is_answered_after_the_writes_before_it() {
    let (server, _other) = with_write_limit(5, &[]);
    let mut batch = log_in(&server);
    let mut out = encode_sets(&mut batch, 12);
    batch.put(&mut out, OpCode::Auth, |w| {
        w.i32(0);
        w.string(Some("digest"));
        w.buffer(Some(b"another:secret"));
    });
    batch.send(&out).unwrap();
    assert_eq!(codes(&mut batch, 13), [0; 13]);
}

#[test]
fn a_full_queue_stops_reading_and_the_session_survives_without_unrequested_replies() {
    let (server, _other) = with_write_limit(1, &["tickTime=200", "maxSessionTimeout=3000"]);
    let mut batch = log_in(&server);
    assert_eq!(batch.create("/lock", b"", EPHEMERAL).unwrap(), 0);
    let mut frame = Vec::new();
    batch.put(&mut frame, OpCode::SetData, |w| set_record(w, "/n", &[b'x'; 100_000]));
    batch.stream().set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    let accepted = (0..2000).take_while(|_| batch.send(&frame).is_ok()).count();
    assert!(accepted < 1000, "the server buffered {accepted} requests of 100 kB");
    // At one write per second, these replies take longer than the session timeout.
    assert_eq!(codes(&mut batch, 6), [0; 6]);
    assert!(Wire::connect(server.port(), 3000).unwrap().get("/lock").unwrap().is_some());
}

#[test]
fn compatible_error_codes_replace_those_of_authentication_and_reconfiguration() {
    let compatible = "compatibleErrorCodes=true".to_owned();
    let server =
        start(&[compatible, "enforce.auth.enabled=true".into(), "enforce.auth.schemes=digest".into()]);
    let mut anonymous = Wire::connect(server.port(), 10_000).unwrap();
    assert_eq!(anonymous.create("/n", b"", 0).unwrap(), Code::AuthFailed.number());
    let mut wire = log_in(&server);
    let mut out = Vec::new();
    wire.put(&mut out, OpCode::Reconfig, |w| {
        [None, Some("1"), None].into_iter().for_each(|servers| w.string(servers));
        w.i64(-1);
    });
    wire.send(&out).unwrap();
    assert_eq!(codes(&mut wire, 1), [Code::Unimplemented.number()]);
}

#[test]
fn connections_watches_and_znodes_are_limited() {
    let lines =
        ["limit.hosts.who=ip:*", "limit.hosts.sessions=3", "limit.hosts.watches=2", "limit.jobs.path=/jobs"];
    let mut lines: Vec<String> = lines.into_iter().map(str::to_owned).collect();
    lines.push("limit.jobs.znodes=3".to_owned());
    let server = start(&lines);
    let mut all: Vec<Wire> = (0..3).map(|_| Wire::connect(server.port(), 10_000).unwrap()).collect();
    assert!(Wire::connect(server.port(), 10_000).is_err(), "the fourth one");
    all.pop().unwrap().close().unwrap();
    let again = (0..100).find_map(|_| {
        std::thread::sleep(Duration::from_millis(20));
        Wire::connect(server.port(), 10_000).ok()
    });
    assert!(again.is_some(), "there is room for another one");
    let wire = &mut all[0];
    let codes: Vec<i32> = ["/jobs", "/jobs/1", "/jobs/2", "/jobs/3", "/jobsother"]
        .map(|p| wire.create(p, b"", 0).unwrap())
        .into();
    assert_eq!(codes, [0, 0, 0, Code::QuotaExceeded.number(), 0]);
    let log = server.logged("Quota exceeded");
    assert!(log.contains("/jobs"));
    assert!(!log.contains("connection throttle"), "the sessions limit refused the connection:\n{log}");
    let watch =
        |path: &'static str| Request::AddWatch { path: path.into(), mode: AddWatchMode::PersistentRecursive };
    let codes = ["/a", "/b", "/c"].map(|path| wire.request(OpCode::AddWatch, &watch(path)).unwrap().err);
    assert_eq!(codes, [0, 0, Code::ThrottledOp.number()]);
}

#[test]
fn a_reload_changes_limits_without_closing_connections() {
    let who = format!("limit.batch.who={}", batch());
    let mut server = start(&[who, "limit.batch.writes=1".to_owned()]);
    let mut batch = log_in(&server);
    assert_eq!(batch.create("/n", b"", 0).unwrap(), 0);
    let out = encode_sets(&mut batch, 500);
    batch.send(&out).unwrap();
    let config = std::fs::read_to_string(server.config()).unwrap();
    let more = config.replace("limit.batch.writes=1", "limit.batch.writes=100000");
    std::fs::write(server.config(), more).unwrap();
    server.process().signal(Signal::HUP);
    server.logged("now in effect: limit.batch.writes");
    assert_eq!(codes(&mut batch, 500), [0; 500], "the new limit applies to queued requests");
}

#[test]
fn the_limit_of_a_path_spares_the_super_user() {
    let digest = generate_digest(DigestAlgorithm::Sha1, BATCH);
    let super_user = format!("DigestAuthenticationProvider.superDigest={digest}");
    let server = start(&[super_user, "limit.all.path=/".to_owned(), "limit.all.writes=1".to_owned()]);
    let mut root = log_in(&server);
    let mut other = Wire::connect(server.port(), 10_000).unwrap();
    assert_eq!(root.create("/n", b"", 0).unwrap(), 0);
    for wire in [&mut other, &mut root] {
        let out = encode_sets(wire, 500);
        wire.send(&out).unwrap();
    }
    assert_eq!(codes(&mut root, 500), [0; 500]);
    server.logged("limit.all: a rate limit was reached");
}

#[test]
fn a_connection_that_goes_over_its_limit_again_and_again_loses_no_answer() {
    let server = start(&[format!("limit.batch.who={}", batch()), "limit.batch.writes=200".to_owned()]);
    let mut batch = log_in(&server);
    assert_eq!(batch.create("/n", b"", 0).unwrap(), 0);
    for count in std::iter::once(300).chain([20, 1].repeat(10)) {
        let out = encode_sets(&mut batch, count);
        batch.send(&out).unwrap();
        let replies: Vec<_> = (0..count).map(|_| batch.reply().unwrap()).collect();
        assert!(replies.iter().all(|reply| reply.err == 0) && replies.is_sorted_by_key(|reply| reply.xid));
    }
    server.logged("limit.batch: a rate limit was reached");
}

/// Appends a request with `extra` bytes after its record.
fn put(wire: &mut Wire, out: &mut Vec<u8>, op: OpCode, request: &Request<'_>, extra: &[u8]) {
    let mut frame = Vec::new();
    wire.put(&mut frame, op, |_| {});
    request.encode_record(&mut frame);
    frame.extend_from_slice(extra);
    out.extend_from_slice(&u32::try_from(frame.len() - 4).unwrap().to_be_bytes());
    out.extend_from_slice(&frame[4..]);
}

fn with_five_watches() -> (Server, Wire) {
    let server = start(&["limit.w.who=ip:*".to_owned(), "limit.w.watches=5".to_owned()]);
    let wire = Wire::connect(server.port(), 30_000).unwrap();
    (server, wire)
}

fn watch_count(server: &Server) -> usize {
    fourlw::value(&server.ask("mntr"), "zk_watch_count").unwrap().parse().unwrap()
}

#[test]
fn watches_are_limited_however_they_are_encoded_or_pipelined() {
    let (server, mut setup) = with_five_watches();
    let paths: Vec<String> = (0..20).map(|n| format!("/n{n}")).collect();
    for path in paths.iter().map(String::as_str).chain(["/n"]) {
        assert_eq!(setup.create(path, b"", 0).unwrap(), 0);
    }
    let reads = [OpCode::Exists, OpCode::GetData, OpCode::GetChildren, OpCode::GetChildren2];
    let endings = reads.into_iter().flat_map(|op| [(op, &[1][..]), (op, &[2]), (op, &[1, 0])]);
    let recursive = (OpCode::AddWatch, &[0, 0, 0, 1][..]);
    for (op, ending) in endings.chain([recursive]) {
        let mut wire = Wire::connect(server.port(), 30_000).unwrap();
        // The reads queue up after this write, so none of them has set its watch yet when the last one
        // arrives.
        let mut out = encode_sets(&mut wire, 1);
        for path in &paths {
            put(&mut wire, &mut out, op, &Request::GetAcl { path: path.into() }, ending);
        }
        wire.send(&out).unwrap();
        let expected = [vec![0; 1 + 5], vec![Code::ThrottledOp.number(); 15]].concat();
        assert_eq!(codes(&mut wire, 21), expected, "{op:?} {ending:?}");
    }
}

#[test]
fn pipelined_reads_that_repeat_a_watch_are_not_refused() {
    let (_server, mut wire) = with_five_watches();
    assert_eq!(wire.create("/n", b"", 0).unwrap(), 0);
    let mut out = encode_sets(&mut wire, 1);
    for _ in 0..30 {
        put(&mut wire, &mut out, OpCode::GetData, &Request::GetData { path: "/n".into(), watch: true }, &[]);
    }
    wire.send(&out).unwrap();
    assert_eq!(codes(&mut wire, 31), [0; 31]);
}

#[test]
fn a_multi_read_sets_no_watches() {
    let (server, mut wire) = with_five_watches();
    let part = MultiOp { op: OpCode::GetData, request: Request::GetData { path: "/".into(), watch: true } };
    assert_eq!(wire.request(OpCode::MultiRead, &Request::MultiRead(vec![part])).unwrap().err, 0);
    assert_eq!(watch_count(&server), 0);
}

#[test]
fn a_connection_may_restore_twice_its_watches_and_is_closed_beyond_that() {
    let (server, mut wire) = with_five_watches();
    let restore = |numbers: std::ops::Range<u32>| {
        let exist = numbers.map(|n| format!("/missing{n}").into()).collect();
        Request::SetWatches(SetWatches { exist, ..SetWatches::default() })
    };
    assert_eq!(wire.request(OpCode::SetWatches2, &restore(0..6)).unwrap().err, 0);
    assert_eq!(wire.request(OpCode::SetWatches2, &restore(6..10)).unwrap().err, 0);
    assert_eq!(watch_count(&server), 10);
    assert!(wire.request(OpCode::SetWatches2, &restore(10..11)).is_err());
    server.logged("limit.w: closing a connection that tried to restore more watches");
    let resumed = Wire::resume(server.port(), 30_000, wire.session, wire.password).unwrap();
    assert_eq!(resumed.session, wire.session, "the session survives");
}

fn with_limited_subtree(limit: &str) -> (Server, Wire) {
    let server = start(&["limit.j.path=/jobs", limit, "extendedTypesEnabled=true"].map(str::to_owned));
    let mut wire = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(wire.create("/jobs", b"", 0).unwrap(), 0);
    (server, wire)
}

fn create_job(kind: CreateKind, flags: i32, number: usize) -> MultiOp<'static> {
    let path = format!("/jobs/{number}").into();
    let request = Request::Create { kind, path, data: Some(&[0; 100]), acl: vec![Acl::open()], flags };
    MultiOp { op: kind.op(), request }
}

#[test]
fn every_kind_of_create_counts_in_a_multi_and_in_a_pipeline() {
    let plain = [0, EPHEMERAL, 2, 3].map(|flags| (CreateKind::Create, flags));
    let others = [(CreateKind::Create2, 0), (CreateKind::Container, 4), (CreateKind::Ttl(3_600_000), 5)];
    for limit in ["limit.j.znodes=11", "limit.j.stored=1000"] {
        let (_server, mut wire) = with_limited_subtree(limit);
        for (kind, flags) in plain.into_iter().chain(others) {
            let parts = |count| (0..count).map(move |n| create_job(kind, flags, n));
            for count in [11, 3000] {
                wire.request(OpCode::Multi, &Request::Multi(parts(count).collect())).unwrap();
                assert_eq!(wire.children("/jobs").unwrap().len(), 0, "{limit} {kind:?} {flags}");
            }
            let mut out = Vec::new();
            parts(30).for_each(|part| put(&mut wire, &mut out, part.op, &part.request, &[]));
            wire.send(&out).unwrap();
            let expected = [vec![0; 10], vec![Code::QuotaExceeded.number(); 20]].concat();
            assert_eq!(codes(&mut wire, 30), expected, "{limit} {kind:?} {flags}");
            let deletes = wire.children("/jobs").unwrap().iter().map(|name| delete_job(name)).collect();
            wire.request(OpCode::Multi, &Request::Multi(deletes)).unwrap();
        }
    }
}

fn delete_job(name: &str) -> MultiOp<'static> {
    MultiOp {
        op: OpCode::Delete,
        request: Request::Delete { path: format!("/jobs/{name}").into(), version: -1 },
    }
}

#[test]
fn a_multi_may_use_the_space_that_it_frees_and_no_more() {
    let (_server, mut wire) = with_limited_subtree("limit.j.stored=200");
    let create = |number| create_job(CreateKind::Create, 0, number);
    wire.request(OpCode::Multi, &Request::Multi(vec![create(0), create(1)])).unwrap();
    wire.request(OpCode::Multi, &Request::Multi(vec![delete_job("0"), create(2)])).unwrap();
    assert_eq!(wire.children("/jobs").unwrap(), ["1", "2"]);

    let set = |path: &'static str, data: &'static [u8]| MultiOp {
        op: OpCode::SetData,
        request: Request::SetData { path: path.into(), data: Some(data), version: -1 },
    };
    let too_much = vec![set("/jobs/1", b""), set("/jobs/2", &[0; 160]), set("/jobs", &[0; 60])];
    wire.request(OpCode::Multi, &Request::Multi(too_much)).unwrap();
    assert_eq!(wire.get("/jobs/2").unwrap().unwrap().len(), 100);
    wire.request(OpCode::Multi, &Request::Multi(vec![set("/jobs/1", b""), set("/jobs/2", &[0; 200])]))
        .unwrap();
    assert_eq!(wire.get("/jobs/2").unwrap().unwrap().len(), 200);
}
