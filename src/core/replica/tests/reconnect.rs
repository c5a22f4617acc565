//! Tests how `setWatches` interacts with ACLs and policies. A client gets only the missed events that it may read.
//! It gets them whether it authenticates before or after `setWatches`, and however late its groups become known.

use super::policies::configure;
use super::*;
use crate::auth::sasl::{Mechanism, SaslLogin, SaslStep};
use crate::limits::WITHHELD_EVENTS_BYTES;
use crate::proto::{EventKind, SetWatches};

/// Returns a server on which only `hdfs@R` and the digest user `owner` may read `/secret`, together with the
/// owner's connection.
fn with_secret() -> (ReplicaHarness, Arc<Conn>) {
    let mut w = ReplicaHarness::new(|config| config.providers.sasl = true);
    let owner = w.connect();
    add_auth(&mut w, &owner, "owner:pw");
    let acl =
        [Id::new("auth", ""), Id::new("sasl", "hdfs@R")].map(|id| Acl { perms: perms::ALL, id }).to_vec();
    let request =
        Request::Create { kind: CreateKind::Create, path: "/secret".into(), data: None, acl, flags: 0 };
    assert_eq!(w.ask(&owner, OpCode::Create, &request).0.err, 0);
    (w, owner)
}

fn add_auth(w: &mut ReplicaHarness, conn: &Arc<Conn>, login: &str) {
    let request = Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(login.as_bytes())) };
    assert!(w.send(conn, xid::AUTH, OpCode::Auth, &request));
}

fn sasl_step(w: &mut ReplicaHarness, conn: &Arc<Conn>, step: SaslStep) {
    assert!(w.send(conn, 1, OpCode::Sasl, &Request::Sasl { token: None }));
    finish_sasl(&w.shared, conn, 1, step);
}

fn log_in(w: &mut ReplicaHarness, conn: &Arc<Conn>, principal: &str) {
    let name = principal.to_owned();
    let login = SaslLogin {
        mechanism: Mechanism::Gssapi,
        principal: name.clone(),
        id: name,
        service: None,
        expires_at: None,
        key: None,
    };
    sasl_step(w, conn, SaslStep::Done { last: None, login });
}

/// Sends a `setWatches` request with a data watch, an exists watch and a child watch on each path.
fn set_watches(w: &mut ReplicaHarness, conn: &Arc<Conn>, seen: i64, paths: &[&str]) {
    let paths = || paths.iter().map(|path| (*path).into()).collect();
    let lists = SetWatches {
        relative_zxid: seen,
        data: paths(),
        exist: paths(),
        child: paths(),
        persistent: Vec::new(),
        recursive: Vec::new(),
    };
    assert!(w.send(conn, 2, OpCode::SetWatches, &Request::SetWatches(lists)));
    w.run_until_idle();
}

fn events(w: &mut ReplicaHarness, conn: &Conn) -> Vec<i32> {
    let frames = w.frames(conn);
    let event = |frame: &Vec<u8>| {
        let mut r = Reader::new(frame);
        (ReplyHeader::decode(&mut r).unwrap().xid == -1).then(|| r.i32().unwrap())
    };
    frames.iter().filter_map(event).collect()
}

const MISSED: [i32; 3] =
    [EventKind::DataChanged as i32, EventKind::Created as i32, EventKind::ChildrenChanged as i32];

#[test]
fn missed_events_of_an_unreadable_znode_are_withheld_and_leave_no_watch() {
    let (mut w, owner) = with_secret();
    let other = w.connect();
    set_watches(&mut w, &other, 0, &["/secret"]);
    assert_eq!(w.shared.with_watches(|watches| watches.count()), 0);
    log_in(&mut w, &other, "other@R");
    assert!(events(&mut w, &other).is_empty());
    set_watches(&mut w, &other, 0, &["/gone"]);
    assert_eq!(events(&mut w, &other), [EventKind::Deleted as i32; 2]);
    set_watches(&mut w, &owner, 0, &["/secret"]);
    assert_eq!(events(&mut w, &owner), MISSED);
}

#[test]
fn a_client_that_authenticates_after_set_watches_gets_its_events_once() {
    let (mut w, _) = with_secret();
    let by_sasl = w.connect();
    set_watches(&mut w, &by_sasl, 0, &["/secret"]);
    w.send(&by_sasl, xid::PING, OpCode::Ping, &Request::Ping);
    sasl_step(&mut w, &by_sasl, SaslStep::Challenge(Vec::new()));
    w.send(&by_sasl, 3, OpCode::GetData, &get("/", false));
    assert!(events(&mut w, &by_sasl).is_empty());
    log_in(&mut w, &by_sasl, "hdfs@R");
    assert_eq!(events(&mut w, &by_sasl), MISSED);

    let by_digest = w.connect();
    set_watches(&mut w, &by_digest, 0, &["/secret"]);
    add_auth(&mut w, &by_digest, "other:pw");
    assert!(events(&mut w, &by_digest).is_empty());
    add_auth(&mut w, &by_digest, "owner:pw");
    log_in(&mut w, &by_digest, "hdfs@R");
    assert_eq!(events(&mut w, &by_digest), MISSED);
}

#[test]
fn an_auth_packet_after_sasl_releases_events_too() {
    let (mut w, _) = with_secret();
    for is_sasl_first in [true, false] {
        let client = w.connect();
        if is_sasl_first {
            log_in(&mut w, &client, "other@R");
        }
        set_watches(&mut w, &client, 0, &["/secret"]);
        if !is_sasl_first {
            log_in(&mut w, &client, "other@R");
        }
        add_auth(&mut w, &client, "owner:pw");
        assert_eq!(events(&mut w, &client), MISSED, "{is_sasl_first}");
    }
}

#[test]
fn a_change_between_set_watches_and_authentication_is_not_lost() {
    let (mut w, owner) = with_secret();
    let client = w.connect();
    set_watches(&mut w, &client, i64::MAX, &["/secret"]);
    assert_eq!(w.ask(&owner, OpCode::SetData, &set("/secret", b"new")).0.err, 0);
    assert!(events(&mut w, &client).is_empty());
    log_in(&mut w, &client, "hdfs@R");
    assert_eq!(events(&mut w, &client), [EventKind::Created as i32, EventKind::DataChanged as i32]);
}

#[test]
fn overload_does_not_refuse_watches_that_wait_for_a_write() {
    let (mut w, owner) = with_secret();
    w.send(&owner, 1, OpCode::Create, &create("/a", 0));
    let mut body = [xid::SET_WATCHES, OpCode::SetWatches.number()].map(i32::to_be_bytes).concat();
    body.extend(read::set_watches::WITHOUT_PATHS);
    let accepted = accept(&w.shared, &owner, &body, w.now.mono, w.now, false);
    let Accepted::ToCore(Input::Request(mut request)) = accepted else { panic!("{accepted:?}") };
    assert!(!request.throttle());
}

#[test]
fn withheld_events_end_with_the_first_ordinary_request() {
    let (mut w, _) = with_secret();
    let late = w.connect();
    set_watches(&mut w, &late, 0, &["/secret"]);
    w.send(&late, 3, OpCode::GetData, &get("/", false));
    log_in(&mut w, &late, "hdfs@R");
    assert!(events(&mut w, &late).is_empty());
}

#[test]
fn a_client_that_misses_events_is_disconnected_but_makes_progress() {
    let (mut w, _) = with_secret();
    let mut watches = 6000;
    let reconnects = (0..10).find(|_| {
        let conn = w.connect();
        set_watches(&mut w, &conn, 0, &vec!["/secret"; watches]);
        log_in(&mut w, &conn, "hdfs@R");
        let received = events(&mut w, &conn).len();
        assert!(received < WITHHELD_EVENTS_BYTES / 100, "{received}");
        watches -= received / MISSED.len();
        assert_eq!(conn.phase() == ConnPhase::Closed, watches > 0);
        watches == 0
    });
    assert!(reconnects.is_some_and(|count| count > 0), "{reconnects:?}");
}

#[test]
fn a_full_list_disconnects_only_a_client_that_may_see_an_event() {
    let (mut w, owner) = with_secret();
    let acl = vec![Acl { perms: perms::ALL, id: Id::new("sasl", "yarn@R") }];
    let request =
        Request::Create { kind: CreateKind::Create, path: "/yarn".into(), data: None, acl, flags: 0 };
    assert_eq!(w.ask(&owner, OpCode::Create, &request).0.err, 0);
    for (principal, received, phase) in
        [("other@R", 0, ConnPhase::Established), ("yarn@R", 1, ConnPhase::Closed)]
    {
        let conn = w.connect();
        set_watches(&mut w, &conn, 0, &["/secret"; 6000]);
        set_watches(&mut w, &conn, 0, &["/yarn"]);
        log_in(&mut w, &conn, principal);
        w.send(&conn, 3, OpCode::GetData, &get("/", false));
        assert_eq!((events(&mut w, &conn).len(), conn.phase()), (received, phase), "{principal}");
    }
}

/// Returns a server on which `/app` belongs to the group `hadoop`, with a connection of `owner` and one of `hdfs`.
/// The groups of `hdfs` are unknown, and its lookup may be overdue.
fn with_unknown_groups(is_overdue: bool) -> (ReplicaHarness, Arc<Conn>, Arc<Conn>) {
    let mut w = ReplicaHarness::new(|config| config.providers.sasl = true);
    configure(&w, "policy.a.path=/app\npolicy.a.all=group:hadoop, sasl:owner");
    if is_overdue {
        w.shared.config().access.set_lookup_overdue("hdfs");
    }
    let [owner, client] = ["owner", "hdfs"].map(|name| {
        let conn = w.connect();
        log_in(&mut w, &conn, name);
        conn
    });
    (w, owner, client)
}

fn answer_lookup(w: &ReplicaHarness, groups: &[&str]) {
    let groups: Vec<_> = groups.iter().map(|name| (*name).to_owned()).collect();
    w.shared.config().access.set_system_groups("hdfs", &groups);
    w.shared.config().access.set_lookup_finished("hdfs");
}

fn watch_all(w: &mut ReplicaHarness, conn: &Arc<Conn>) {
    let request = Request::AddWatch { path: "/".into(), mode: AddWatchMode::PersistentRecursive };
    assert_eq!(w.ask(conn, OpCode::AddWatch, &request).0.err, 0);
}

#[test]
fn missed_events_wait_for_the_groups_and_precede_the_next_reply() {
    for is_overdue in [true, false] {
        let (mut w, _, client) = with_unknown_groups(is_overdue);
        set_watches(&mut w, &client, 0, &["/app/lock"]);
        w.send(&client, xid::PING, OpCode::Ping, &Request::Ping);
        w.send(&client, 3, OpCode::GetData, &get("/", false));
        assert!(events(&mut w, &client).is_empty());
        answer_lookup(&w, &["hadoop"]);
        w.send(&client, 4, OpCode::GetData, &get("/app/lock", false));
        assert_eq!(headers(&w.frames(&client)), [(-1, 0), (-1, 0), (4, Code::NoNode.number())]);
    }
}

#[test]
fn events_that_waited_for_the_groups_precede_later_ones() {
    let (mut w, owner, client) = with_unknown_groups(true);
    watch_all(&mut w, &client);
    assert_eq!(w.create(&owner, "/app", 0), 0);
    answer_lookup(&w, &["hadoop"]);
    assert_eq!(w.ask(&owner, OpCode::SetData, &set("/app", b"new")).0.err, 0);
    assert_eq!(events(&mut w, &client), [EventKind::Created as i32, EventKind::DataChanged as i32]);
}

#[test]
fn an_answer_without_the_group_discards_the_events() {
    let (mut w, _, client) = with_unknown_groups(true);
    set_watches(&mut w, &client, 0, &["/app/lock"; 20_000]);
    w.send(&client, xid::PING, OpCode::Ping, &Request::Ping);
    for groups in [["users"], ["hadoop"]] {
        answer_lookup(&w, &groups);
        client.release_events(&w.shared);
        assert_eq!((events(&mut w, &client).len(), client.phase()), (0, ConnPhase::Established));
    }
}

#[test]
fn a_client_without_an_account_holds_few_events_and_stays_connected_until_it_may_see_them() {
    let (mut w, owner, client) = with_unknown_groups(false);
    watch_all(&mut w, &client);
    assert_eq!(w.create(&owner, "/app", 0), 0);
    for _ in 0..200 {
        assert_eq!(w.ask(&owner, OpCode::SetData, &set("/app", b"new")).0.err, 0);
    }
    assert_eq!(w.ask(&client, OpCode::GetData, &get("/", false)).0.err, 0);
    answer_lookup(&w, &["hadoop"]);
    client.release_events(&w.shared);
    assert!((10..50).contains(&events(&mut w, &client).len()));
    assert_eq!(client.phase(), ConnPhase::Closed);
}
