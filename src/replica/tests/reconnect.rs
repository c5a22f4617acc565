//! Tests how `setWatches` interacts with ACLs. A client gets only the missed events that it may read, and it
//! gets them whether it authenticates before or after `setWatches`.

use super::*;
use crate::auth::sasl::{Mechanism, SaslLogin, SaslStep};
use crate::limits::WITHHELD_EVENTS_BYTES;
use crate::proto::{EventKind, SetWatches};

/// Returns a server on which only `hdfs@R` and the digest user `owner` may read `/secret`, together with the
/// owner's connection.
fn with_secret() -> (NodeHarness, Arc<Conn>) {
    let mut w = NodeHarness::new(|config| config.providers.sasl = true);
    let owner = w.connect();
    add_auth(&mut w, &owner, "owner:pw");
    let acl =
        [Id::new("auth", ""), Id::new("sasl", "hdfs@R")].map(|id| Acl { perms: perms::ALL, id }).to_vec();
    let request =
        Request::Create { kind: CreateKind::Create, path: "/secret".into(), data: None, acl, flags: 0 };
    assert_eq!(w.ask(&owner, OpCode::Create, &request).0.err, 0);
    (w, owner)
}

fn add_auth(w: &mut NodeHarness, conn: &Arc<Conn>, login: &str) {
    let request = Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(login.as_bytes())) };
    assert!(w.send(conn, xid::AUTH, OpCode::Auth, &request));
}

fn sasl_step(w: &mut NodeHarness, conn: &Arc<Conn>, step: SaslStep) {
    assert!(w.send(conn, 1, OpCode::Sasl, &Request::Sasl { token: None }));
    finish_sasl(&w.shared, conn, 1, step);
}

fn log_in(w: &mut NodeHarness, conn: &Arc<Conn>, principal: &str) {
    let name = principal.to_owned();
    let login = SaslLogin {
        mechanism: Mechanism::Gssapi,
        principal: name.clone(),
        id: name,
        service: None,
        expires_at: None,
    };
    sasl_step(w, conn, SaslStep::Done { last: None, login });
}

/// Sends a `setWatches` request with a data watch, an exists watch and a child watch on each path.
fn set_watches(w: &mut NodeHarness, conn: &Arc<Conn>, seen: i64, paths: &[&str]) {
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

fn events(w: &mut NodeHarness, conn: &Conn) -> Vec<i32> {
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
fn withheld_events_are_bounded_and_end_with_the_first_ordinary_request() {
    let (mut w, _) = with_secret();
    let greedy = w.connect();
    set_watches(&mut w, &greedy, 0, &["/secret"; 20_000]);
    log_in(&mut w, &greedy, "hdfs@R");
    let kept = events(&mut w, &greedy).len();
    assert!((1000..WITHHELD_EVENTS_BYTES / 100).contains(&kept), "{kept}");

    let late = w.connect();
    set_watches(&mut w, &late, 0, &["/secret"]);
    w.send(&late, 3, OpCode::GetData, &get("/", false));
    log_in(&mut w, &late, "hdfs@R");
    assert!(events(&mut w, &late).is_empty());
}
