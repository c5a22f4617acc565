//! Tests local sessions, which are known only to the server that created them.

use super::ensemble::TestEnsemble;
use super::*;
use crate::session::password;
use std::time::Duration;

fn ensemble(upgrade: bool) -> TestEnsemble {
    TestEnsemble::new(2, |c| {
        c.local_sessions = true;
        c.local_sessions_upgrade = upgrade;
    })
}

#[test]
fn a_local_session_writes_without_a_transaction_of_its_own() {
    for home in [0, 1] {
        let mut e = ensemble(true);
        let c = e.connect(home);
        assert!(e.history.is_empty());
        assert_eq!(e.ask(home, &c, OpCode::Create, &create("/a", 0)), 0);
        assert_eq!(e.history.len(), 1);
        let id = c.session_id();
        let (_, elsewhere) = e.connect_as(1 - home, id.0, password(id).to_vec());
        assert_eq!(elsewhere.unwrap().session_id, 0, "no other server knows it");
        e.send(home, &c, 8, OpCode::SetData, &set("/a", b"x"));
        e.send(home, &c, 9, OpCode::CloseSession, &Request::CloseSession);
        assert_eq!(e.headers(home, &c), vec![], "the close waits for the earlier write");
        e.settle();
        assert_eq!((e.headers(home, &c), c.phase()), (vec![(8, 0), (9, 0)], ConnPhase::Closed));
        assert_eq!(e.history.len(), 2);
        assert!(
            format!("{:?}", e.leader().replica.role()).contains("owners: {}"),
            "the leader keeps no owner for the closed session"
        );
        e.assert_equal();
    }
}

#[test]
fn the_first_ephemeral_upgrades_a_local_session() {
    for (home, op) in [(0, OpCode::Create), (1, OpCode::Create), (0, OpCode::Multi), (1, OpCode::Multi)] {
        let mut e = ensemble(true);
        let c = e.connect(home);
        let request = match op {
            OpCode::Multi => {
                let parts = [create("/a", 0), create("/e", 1)];
                Request::Multi(parts.map(|request| MultiOp { op: OpCode::Create, request }).into())
            }
            _ => create("/e", 1),
        };
        assert_eq!(e.ask(home, &c, op, &request), 0);
        assert_eq!(e.history.len(), 2, "one transaction for the upgrade and one for the create");
        let id = c.session_id();
        for member in &e.members {
            assert!(member.shared.store().sessions.contains_key(&id.0));
            assert_eq!(member.shared.store().tree.ephemerals(id.0).count(), 1);
        }
        let (moved, taken) = e.connect_as(1 - home, id.0, password(id).to_vec());
        assert_eq!(taken.unwrap().session_id, id.0, "an upgraded session can move to another server");
        assert_eq!(e.ask(1 - home, &moved, OpCode::CloseSession, &Request::CloseSession), 0);
        assert!(e.leader().shared.store().tree.ephemerals(id.0).next().is_none());
        e.assert_equal();
    }
}

#[test]
fn an_ephemeral_is_refused_if_upgrades_are_disabled() {
    for home in [0, 1] {
        let mut e = ensemble(false);
        let c = e.connect(home);
        let refused = Code::EphemeralOnLocalSession.number();
        assert_eq!(e.ask(home, &c, OpCode::Create, &create("/e", 1)), refused);
        assert_eq!(e.ask(home, &c, OpCode::Create, &create("/a", 0)), 0);
        assert_eq!(e.history.len(), 1);
    }
}

#[test]
fn a_local_session_expires_on_its_own_server_without_a_transaction() {
    for home in [0, 1] {
        let mut e = ensemble(true);
        let c = e.connect(home);
        for _ in 0..12 {
            for member in &mut e.members {
                member.now.mono = member.now.mono + Duration::from_millis(700);
                member.replica.handle_timeout(member.now);
            }
            e.settle();
        }
        assert_eq!(c.phase(), ConnPhase::Closed);
        assert!(e.history.is_empty());
        let id = c.session_id();
        let (_, refused) = e.connect_as(home, id.0, password(id).to_vec());
        assert_eq!(refused.unwrap().session_id, 0);
    }
}

#[test]
fn a_session_counts_as_local_until_it_is_upgraded_or_closed() {
    let mut e = ensemble(true);
    let counts = |e: &mut TestEnsemble| {
        let shared = &e.leader().shared;
        (shared.with_sessions(|all| all.local_count()), shared.store().sessions.len())
    };
    let upgraded = e.connect(0);
    let closed = e.connect(0);
    assert_eq!(counts(&mut e), (2, 0));
    assert_eq!(e.ask(0, &upgraded, OpCode::Create, &create("/e", 1)), 0);
    assert_eq!(counts(&mut e), (1, 1));
    assert_eq!(e.ask(0, &closed, OpCode::CloseSession, &Request::CloseSession), 0);
    assert_eq!(counts(&mut e), (0, 1));
}
