//! Tests how sessions are resumed, closed and expired.

use super::*;

#[test]
fn a_session_can_be_resumed_only_with_its_password() {
    let mut w = ReplicaHarness::plain();
    let a = w.connect();
    let id = a.session_id();
    let (_, refused) = w.connect_as(id.0, vec![9; 16]);
    assert_eq!(refused.unwrap().session_id, 0);
    assert_eq!(
        a.phase(),
        ConnPhase::Established,
        "a wrong password must not affect the session's current connection"
    );
    let (b, taken) = w.connect_as(id.0, crate::session::password(id).to_vec());
    assert_eq!(taken.unwrap().session_id, id.0);
    assert_eq!((a.phase(), b.phase()), (ConnPhase::Closed, ConnPhase::Established));
    let (_, unknown) = w.connect_as(12345, crate::session::password(crate::types::SessionId(12345)).to_vec());
    assert_eq!(unknown.unwrap().session_id, 0);
}

#[test]
fn a_client_that_has_seen_a_later_zxid_is_disconnected_without_a_response() {
    let mut w = ReplicaHarness::plain();
    let conn = w.dial();
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 1000,
        timeout: 4000,
        session_id: 0,
        password: vec![],
        read_only: None,
    };
    let mut frame = Vec::new();
    request.encode(&mut frame);
    w.feed(&conn, &frame[4..]);
    w.sync();
    assert!(w.frames(&conn).is_empty());
    assert_eq!(conn.phase(), ConnPhase::Closed);
}

#[test]
fn closing_a_session_also_deletes_its_ephemerals_in_flight() {
    let mut w = ReplicaHarness::plain();
    let a = w.connect();
    let b = w.connect();
    w.create(&a, "/e1", 1);
    w.send(&a, 1, OpCode::Create, &create("/e2", 1));
    w.send(&a, 2, OpCode::CloseSession, &Request::CloseSession);
    w.send(&a, 3, OpCode::Create, &create("/e3", 1));
    w.sync();
    assert_eq!(headers(&w.frames(&a)), vec![(1, 0), (2, 0)]);
    assert_eq!(a.phase(), ConnPhase::Closed);
    for path in ["/e1", "/e2", "/e3"] {
        assert_eq!(w.ask(&b, OpCode::GetData, &get(path, false)).0.err, Code::NoNode.number(), "{path}");
    }
}

#[test]
fn closing_a_session_keeps_a_znode_that_another_session_has_recreated() {
    let mut w = ReplicaHarness::plain();
    let a = w.connect();
    let b = w.connect();
    w.create(&a, "/e", 1);
    w.send(&b, 1, OpCode::Delete, &Request::Delete { path: "/e".into(), version: -1 });
    w.send(&b, 2, OpCode::Create, &create("/e", 1));
    w.send(&a, 3, OpCode::CloseSession, &Request::CloseSession);
    w.sync();
    let owner = w.shared.store().tree.get("/e").map(|node| node.persisted().ephemeral_owner);
    assert_eq!(owner, Some(b.session_id().0));
    assert!(w.notes.0.lock().is_empty(), "the tree's digest matches the one predicted at admission");
}

#[test]
fn a_silent_session_expires_and_its_connection_is_closed() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    w.create(&c, "/e", 1);
    for _ in 0..8 {
        w.now.mono = w.replica.poll_timeout();
        w.replica.handle_timeout(w.now);
        w.sync();
    }
    assert_eq!(c.phase(), ConnPhase::Closed);
    assert!(w.shared.store().tree.find("/e").is_none());
    assert!(w.shared.store().sessions.is_empty());
}
