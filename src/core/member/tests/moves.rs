//! Tests of clients that resume their session elsewhere, and number their requests from the start again.

use super::*;
use crate::proto::MultiOp;
use crate::txn::kind;

#[test]
fn a_write_that_was_left_at_an_observer_does_not_answer_one_at_its_relay() {
    mutant::assert_detects(&["relay-ignores-moves"], || {
        let mut cluster = Cluster::with_observers(3, 1, |config| config.relays = true);
        let leader = cluster.elect();
        let relay = cluster.servers[&4].member.status().master.unwrap().0;
        let mut old = cluster.connect(4);
        let session = old.conn.session_id();
        cluster.delay_packets_of(Some(4));
        assert_eq!(cluster.create(&mut old, "/earlier"), None);
        let mut new = cluster.open(relay, session, 20_000);
        cluster.delay_packets_of(Some(leader));
        assert_eq!(cluster.create(&mut new, "/zookeeper"), None);
        cluster.delay_packets_of(None);
        assert!(!received(&new).contains(&(1, 0)) && !cluster.exists(leader, "/earlier"));

        for (member, path) in [(4, "/a"), (relay, "/b")] {
            let mut back = cluster.open(member, session, 20_000);
            assert_eq!(cluster.create(&mut back, path), Some(0), "no stale request blocks the session");
        }
    });
}

#[test]
fn a_stale_write_that_needs_no_session_check_does_not_answer_a_newer_one() {
    mutant::assert_detects(&["stale-write-examined"], || {
        let mut cluster = Cluster::new(3, |_| {});
        assert_eq!(cluster.elect(), 3);
        let mut old = cluster.connect(1);
        cluster.delay_packets_of(Some(1));
        cluster.request(&mut old, OpCode::Multi, &Asked::Multi(Vec::new()));
        let mut new = cluster.open(2, old.conn.session_id(), 20_000);
        cluster.delay_packets_of(Some(3));
        let request = Asked::SetData { path: "/none".into(), data: None, version: -1 };
        cluster.request(
            &mut new,
            OpCode::Multi,
            &Asked::Multi(vec![MultiOp { op: OpCode::SetData, request }]),
        );
        cluster.delay_packets_of(None);
        assert_eq!(received(&new), []);
    });
}

#[test]
fn the_transactions_of_a_resumed_session_have_an_xid_that_no_request_has() {
    mutant::assert_detects(&["longer-timeout-has-xid"], || {
        let mut cluster = Cluster::new(3, |_| {});
        let leader = cluster.elect();
        let session = cluster.open(1, SessionId::NONE, 4000).conn.session_id();
        cluster.open(2, session, 20_000);
        let own = cluster.logged(leader).into_iter().filter(|header| header.client_id == session.0);
        let logged: Vec<_> = own.map(|header| (header.kind, header.cxid)).collect();
        assert_eq!(logged, [(kind::CREATE_SESSION, 0), (kind::CREATE_SESSION, -1), (kind::ERROR, -1)]);
    });
}
