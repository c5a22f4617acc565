//! Tests the checking of long ACLs. A connection checks each ACL only once, yields its thread when it has to
//! check many different ones, and never uses an outdated cached result.

use super::load::with_long_acls;
use super::*;
use crate::limits::{ACL_CACHED_VERDICTS, WATCHES_SET_AT_ONCE};
use crate::proto::SetWatches;

fn with_one_long_acl() -> (ReplicaHarness, Arc<Conn>) {
    with_long_acls(&["/a".to_owned()])
}

fn read(w: &mut ReplicaHarness, conn: &Arc<Conn>, path: &str) -> i32 {
    w.ask(conn, OpCode::GetData, &get(path, false)).0.err
}

/// Reads the paths, and returns how many times the connection's task would have yielded.
fn yields<'p>(w: &mut ReplicaHarness, conn: &Arc<Conn>, paths: impl IntoIterator<Item = &'p str>) -> usize {
    let yields_after = |path: &&str| {
        assert_eq!(read(w, conn, path), 0);
        conn.renew_spent_acl_budget()
    };
    paths.into_iter().filter(yields_after).count()
}

/// Replaces the ACL of `/a` with a long one that `conn` can pass only as a super user.
fn lock_out(w: &mut ReplicaHarness, conn: &Arc<Conn>) {
    let entry = |n| Acl { perms: perms::ALL, id: Id::new("digest", format!("u{n}:x")) };
    let request = Request::SetAcl { path: "/a".into(), acl: (0..8001).map(entry).collect(), version: -1 };
    assert_eq!(w.ask(conn, OpCode::SetAcl, &request).0.err, 0);
}

#[test]
fn repeated_reads_check_a_long_acl_once_until_the_client_is_idle() {
    let (mut w, conn) = with_one_long_acl();
    assert_eq!(yields(&mut w, &conn, ["/"; 1000]), 0);
    assert_eq!(yields(&mut w, &conn, ["/a"; 1000]), 1);
    w.ask(&conn, OpCode::Ping, &Request::Ping);
    assert_eq!(yields(&mut w, &conn, ["/a"; 10]), 1);
}

#[test]
fn a_connection_yields_after_each_long_acl_that_is_not_cached() {
    let paths: Vec<String> = (0..=ACL_CACHED_VERDICTS).map(|n| format!("/a{n}")).collect();
    let (mut w, conn) = with_long_acls(&paths);
    let round_robin = |lists: usize| paths[..lists].iter().map(String::as_str).cycle().take(30);
    assert_eq!(yields(&mut w, &conn, round_robin(ACL_CACHED_VERDICTS)), ACL_CACHED_VERDICTS);
    let other = w.connect();
    assert_eq!(yields(&mut w, &other, round_robin(ACL_CACHED_VERDICTS + 1)), 30);
}

#[test]
fn queued_reads_check_a_long_acl_once() {
    let (mut w, conn) = with_one_long_acl();
    w.send(&conn, 1, OpCode::SetData, &set("/", b"x"));
    (2..102).for_each(|xid| _ = w.send(&conn, xid, OpCode::GetData, &get("/a", false)));
    let steps = w.run_until_idle();
    assert!(steps <= 2, "{steps}");
    assert_eq!(headers(&w.frames(&conn)), (1..102).map(|xid| (xid, 0)).collect::<Vec<_>>());
}

#[test]
fn set_watches_checks_a_long_acl_once() {
    let (mut w, conn) = with_one_long_acl();
    let lists = SetWatches {
        relative_zxid: 0,
        data: vec!["/a".into(); 2 * WATCHES_SET_AT_ONCE],
        exist: Vec::new(),
        child: Vec::new(),
        persistent: Vec::new(),
        recursive: Vec::new(),
    };
    w.send(&conn, 1, OpCode::SetWatches, &Request::SetWatches(lists));
    assert!(conn.renew_spent_acl_budget());
    let steps = w.run_until_idle();
    assert!(steps <= 3, "{steps}");
    assert_eq!(w.frames(&conn).len(), 2 * WATCHES_SET_AT_ONCE + 1);
}

#[test]
fn the_changes_of_a_multi_check_a_long_acl_once_for_each_watcher() {
    let (mut w, conn) = with_one_long_acl();
    let watchers: Vec<_> = (0..30).map(|_| w.connect()).collect();
    for watcher in &watchers {
        w.ask(
            watcher,
            OpCode::AddWatch,
            &Request::AddWatch { path: "/a".into(), mode: AddWatchMode::Persistent },
        );
    }
    let sets = vec![MultiOp { op: OpCode::SetData, request: set("/a", b"x") }; 20];
    w.send(&conn, 1, OpCode::Multi, &Request::Multi(sets));
    let steps = w.run_until_idle();
    assert!(steps <= 6, "expected nine checks per step, but it took {steps} steps");
    assert!(watchers.iter().all(|watcher| w.frames(watcher).len() == 20));
}

#[test]
fn a_verdict_does_not_outlive_its_list_or_its_identities() {
    let (mut w, conn) = with_one_long_acl();
    let denied = Code::NoAuth.number();
    assert_eq!(read(&mut w, &conn, "/a"), 0);
    lock_out(&mut w, &conn);
    assert_eq!(read(&mut w, &conn, "/a"), denied);
    assert!(conn.grant_super());
    assert_eq!(read(&mut w, &conn, "/a"), 0);
    conn.revoke_super();
    assert_eq!(read(&mut w, &conn, "/a"), denied);
    conn.add_identities(vec![Id::new("digest", "u7:x")]);
    assert_eq!(read(&mut w, &conn, "/a"), 0);
}

#[test]
fn the_verdict_of_a_queued_read_is_not_used_for_later_identities() {
    let (mut w, conn) = with_one_long_acl();
    lock_out(&mut w, &conn);
    assert!(conn.grant_super());
    w.send(&conn, 1, OpCode::SetData, &set("/", b"x"));
    w.send(&conn, 2, OpCode::GetData, &get("/a", false));
    conn.revoke_super();
    w.send(&conn, 3, OpCode::GetData, &get("/a", false));
    w.run_until_idle();
    assert_eq!(headers(&w.frames(&conn)), [(1, 0), (2, 0), (3, Code::NoAuth.number())]);
}

#[test]
fn a_verdict_is_cached_for_its_permission_only() {
    let mut w = ReplicaHarness::plain();
    let conn = w.connect();
    let list: Arc<[Acl]> = vec![Acl { perms: perms::READ, ..Acl::open() }; 100].into();
    let check = |perms| conn.check_acl(&w.shared.config().providers, &conn.identities(), &list, perms);
    for is_cached in [false, true] {
        for (perms, is_allowed) in [(perms::READ, true), (perms::ADMIN, false)] {
            let outcome = check(perms);
            assert_eq!((outcome.is_allowed, outcome.cost == 0), (is_allowed, is_cached));
        }
    }
    assert_eq!(Arc::strong_count(&list), 1, "the cache does not keep the entries alive");
}

#[test]
fn a_multi_read_of_a_client_with_many_identities_is_left_to_the_core() {
    let mut w = ReplicaHarness::plain();
    let conn = w.connect();
    let reads = Request::MultiRead(vec![MultiOp { op: OpCode::GetData, request: get("/", false) }; 500]);
    w.send(&conn, 1, OpCode::MultiRead, &reads);
    assert!(!conn.awaits_long_answer());
    conn.add_identities((0..200).map(|n| Id::new("digest", format!("u{n}:x"))).collect());
    w.send(&conn, 2, OpCode::MultiRead, &reads);
    assert!(conn.awaits_long_answer());
    w.run_until_idle();
    assert_eq!(headers(&w.frames(&conn)), [(1, 0), (2, 0)]);
}
