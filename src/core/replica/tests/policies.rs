//! Tests what the access rules do to sessions, and what they record in report mode.

use super::login::{done, log_in, world};
use super::*;
use crate::config::access::AccessSettings;
use crate::limits::WATCHES_LISTED_AT_ONCE;
use crate::session::SessionSecrets;
use crate::watch::WatchKind;

const SURVEY: &str = "policy.s.path=/, /tree/inner\npolicy.s.mode=report";

pub(super) fn configure(w: &ReplicaHarness, lines: &str) {
    let pairs = lines.lines().filter_map(|line| line.split_once('='));
    let (settings, errors) = AccessSettings::parse(pairs.map(|(key, value)| (key.to_owned(), value)));
    assert_eq!(errors, []);
    w.shared.config().access.configure(&settings);
}

fn connect_user(w: &mut ReplicaHarness, principal: &str) -> Arc<Conn> {
    let conn = w.connect();
    log_in(w, &conn, principal);
    conn
}

/// Closes `conn`, and resumes its session if that still exists.
fn reconnect(w: &mut ReplicaHarness, conn: &Arc<Conn>) -> Option<Arc<Conn>> {
    let id = conn.session_id();
    w.replica.handle(Input::Disconnected { conn: conn.clone() }, w.now);
    w.run_until_idle();
    let password = w.shared.config().passwords.issue(id).0.to_vec();
    let (again, response) = w.connect_as(id.0, password);
    (response.unwrap().session_id == id.0).then_some(again)
}

/// Returns the subtree, the permission bits and the count of each row.
fn rows(w: &ReplicaHarness) -> Vec<String> {
    let log = w.shared.config().access.rules().violations.lock().clone();
    let all = log.clients.values().flatten();
    let mut rows: Vec<_> =
        all.map(|row| format!("{} {} {}", row.subtree, row.permissions, row.count)).collect();
    rows.sort();
    rows
}

#[test]
fn an_anonymous_reader_closes_only_a_session_that_it_opened() {
    let close = [1, OpCode::CloseSession.number()].map(i32::to_be_bytes).concat();
    for schemes in [None, Some(["sasl"].as_slice())] {
        let mut w = world(schemes, false);
        configure(&w, "access.anonymous.read=/hbase");
        let owner = connect_user(&mut w, "ann@R");
        let anonymous = reconnect(&mut w, &owner).unwrap();
        assert!(!w.feed(&anonymous, &close));
        let owner = reconnect(&mut w, &anonymous).expect("the session is alive");
        log_in(&mut w, &owner, "ann@R");
        for conn in [owner, w.connect()] {
            assert!(w.feed(&conn, &close));
            w.run_until_idle();
            assert!(reconnect(&mut w, &conn).is_none());
        }
    }
}

#[test]
fn a_denied_principal_loses_a_resumed_session_that_is_known_to_be_its_own() {
    let secret = "s".repeat(32);
    let both = format!("{secret}\nzookeeper");
    for (secrets, holder, ends) in [
        ("zookeeper", Some("eve@R"), true),
        ("zookeeper", Some("ann@R"), false),
        (both.as_str(), None, false),
        (secret.as_str(), None, true),
    ] {
        let mut w = world(None, false);
        w.shared.config().passwords.replace(SessionSecrets::parse(secrets).unwrap());
        let first = w.connect();
        if let Some(principal) = holder {
            log_in(&mut w, &first, principal);
        }
        let second = reconnect(&mut w, &first).unwrap();
        configure(&w, "access.deny.a=sasl:eve@R");
        assert_ne!(finish_sasl(&w.shared, &second, 1, done("eve@R")), SaslProgress::LoggedIn);
        assert_eq!(reconnect(&mut w, &second).is_none(), ends, "{secrets} {holder:?}");
    }
}

#[test]
fn a_request_that_the_acl_refuses_is_not_reported() {
    let mut w = world(None, false);
    let conn = connect_user(&mut w, "ann@R");
    let acl = vec![Acl { perms: perms::READ, ..Acl::open() }];
    let read_only =
        Request::Create { kind: CreateKind::Create, path: "/a".into(), data: None, acl, flags: 0 };
    assert_eq!(w.ask(&conn, OpCode::Create, &read_only).0.err, 0);
    configure(&w, SURVEY);
    assert_eq!(w.ask(&conn, OpCode::SetData, &set("/a", b"")).0.err, Code::NoAuth.number());
    assert_eq!(w.create(&conn, "/a/b", 0), Code::NoAuth.number());
    assert_eq!(w.ask(&conn, OpCode::GetData, &get("/a", false)).0.err, 0);
    assert_eq!(rows(&w), ["/a 1 1"]);
}

#[test]
fn new_and_existing_watches_are_reported_once_as_reads() {
    let mut w = world(None, false);
    let conn = connect_user(&mut w, "ann@R");
    for number in 0..=WATCHES_LISTED_AT_ONCE {
        w.shared.watches.lock().add(conn.id, &format!("/many/{number}"), WatchKind::Data);
    }
    w.shared.watches.lock().add(conn.id, "/last", WatchKind::Data);
    w.shared.watches.lock().add(conn.id, "/child", WatchKind::Child);
    configure(&w, SURVEY);
    let add = Request::AddWatch { path: "/tree".into(), mode: AddWatchMode::PersistentRecursive };
    assert_eq!(w.ask(&conn, OpCode::AddWatch, &add).0.err, 0);
    assert_eq!(rows(&w), ["/tree 1 1", "/tree/inner 1 1"]);
    survey_idle_clients(&w.shared, w.now.wall_ms);
    assert_eq!(rows(&w), ["/child 1 1", "/last 1 1", "/many 1 1", "/tree 1 1", "/tree/inner 1 1"]);
}

#[test]
fn the_owner_of_an_ephemeral_znode_is_reported_as_its_creator() {
    let mut w = world(None, false);
    let conn = connect_user(&mut w, "ann@R");
    assert_eq!(w.create(&conn, "/lock", 1), 0);
    configure(&w, SURVEY);
    for _ in 0..2 {
        survey_idle_clients(&w.shared, w.now.wall_ms);
    }
    assert_eq!(rows(&w), ["/lock 4 1"]);
    assert_eq!(w.shared.config.access.rules().violations.lock().since_ms, Some(w.now.wall_ms));
}
