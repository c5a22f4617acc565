//! Tests of client connections that stay open through a change of leader.

use super::*;
use crate::proto::xid;
use crate::replica::ConnPhase;

fn three() -> (Cluster, i64, [i64; 2]) {
    let mut cluster = Cluster::new(3, |_| {});
    let leader = cluster.elect();
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
    (cluster, leader, followers)
}

fn watch(cluster: &mut Cluster, client: &mut Client, path: &str) -> Option<i32> {
    cluster.request(client, OpCode::Exists, &Asked::Exists { path: path.into(), watch: true })
}

fn stall(cluster: &mut Cluster, members: &[i64], is_stalled: bool) {
    for member in members {
        cluster.servers.get_mut(member).unwrap().stalled = is_stalled;
    }
}

#[test]
fn a_write_in_the_new_history_gets_its_reply_after_its_event() {
    let (mut cluster, leader, followers) = three();
    let mut client = cluster.connect(followers[0]);
    watch(&mut cluster, &mut client, "/a");
    stall(&mut cluster, &followers, true);
    assert_eq!(cluster.create(&mut client, "/a"), None);
    cluster.kill(leader);
    stall(&mut cluster, &followers, false);
    cluster.elect();
    assert_eq!(received(&client), [(xid::NOTIFICATION, 0), (2, 0)]);
    assert_eq!(cluster.create(&mut client, "/b"), Some(0));
    cluster.assert_converged();
}

#[test]
fn a_truncated_write_of_a_former_leader_is_submitted_again() {
    let (mut cluster, leader, followers) = three();
    let mut client = cluster.connect(leader);
    cluster.cut_off(&[leader]);
    assert_eq!(cluster.create(&mut client, "/a"), None);
    assert_eq!(watch(&mut cluster, &mut client, "/a"), None);
    cluster.advance(1000);
    assert!(!cluster.exists(followers[0], "/a"));
    cluster.cut_off(&[]);
    cluster.advance(15_000);
    assert_eq!(received(&client), [(1, 0), (2, 0)]);
    assert!(cluster.exists(followers[0], "/a"));
}

#[test]
fn nothing_is_answered_without_a_leader_and_the_hold_ends_in_time() {
    let (mut cluster, leader, followers) = three();
    let mut client = cluster.connect(followers[0]);
    cluster.kill(followers[1]);
    cluster.kill(leader);
    assert_eq!(watch(&mut cluster, &mut client, "/"), None);
    assert_eq!(cluster.request(&mut client, OpCode::Ping, &Asked::Ping), None);
    cluster.advance(4900);
    assert_eq!(client.conn.phase(), ConnPhase::Established);
    cluster.advance(200);
    assert_eq!(client.conn.phase(), ConnPhase::Closed);
    assert_eq!(received(&client), []);
    assert_eq!(cluster.servers[&followers[0]].member.shared().outstanding(), 0);
}

#[test]
fn a_hold_of_zero_closes_connections_with_the_role() {
    let mut cluster = Cluster::new(3, |config| config.election_hold = Duration::ZERO);
    let leader = cluster.elect();
    let client = cluster.connect(leader % 3 + 1);
    cluster.kill(leader);
    assert_eq!(client.conn.phase(), ConnPhase::Closed);
}

#[test]
fn a_snapshot_ends_the_hold() {
    let mut cluster = Cluster::new(3, |config| config.force_snapshot = true);
    let leader = cluster.elect();
    let clients = [leader % 3 + 1, (leader + 1) % 3 + 1].map(|follower| cluster.connect(follower));
    cluster.kill(leader);
    let next = cluster.elect();
    for client in clients {
        let expected = if client.server == next { ConnPhase::Established } else { ConnPhase::Closed };
        assert_eq!(client.conn.phase(), expected);
    }
}

#[test]
fn a_follower_that_returns_to_its_leader_still_owns_its_sessions() {
    let (mut cluster, leader, followers) = three();
    let mut client = cluster.connect(followers[0]);
    cluster.cut_off(&[followers[0]]);
    assert_eq!(cluster.create(&mut client, "/a"), None);
    cluster.cut_off(&[]);
    assert_eq!(cluster.elect(), leader);
    cluster.advance(10);
    assert_eq!(received(&client), [(1, 0)]);
}

#[test]
fn a_session_that_was_held_by_the_new_leader_lives_while_its_client_pings() {
    let (mut cluster, leader, followers) = three();
    let mut clients = followers.map(|follower| cluster.connect(follower));
    cluster.kill(leader);
    cluster.elect();
    for _ in 0..12 {
        cluster.advance(5000);
        for client in &mut clients {
            assert_eq!(watch(&mut cluster, client, "/"), Some(0));
        }
    }
    cluster.advance(30_000);
    assert!(clients.iter().all(|client| client.conn.phase() == ConnPhase::Closed));
}

#[test]
fn a_longer_timeout_of_a_resumed_session_outlives_the_leader() {
    for at_leader in [false, true] {
        let (mut cluster, leader, followers) = three();
        let session = cluster.open(followers[0], SessionId::NONE, 4000).conn.session_id();
        cluster.open(if at_leader { leader } else { followers[1] }, session, 20_000);
        cluster.kill(leader);
        let next = cluster.elect();
        assert_eq!(cluster.servers[&next].member.shared().store().sessions[&session.0], 20_000);
    }
}

/// Returns an ensemble with local sessions, whose leader is member 3, and a client of member 1.
fn local_client() -> (Cluster, Client) {
    let mut cluster = Cluster::new(3, |config| config.replica.local_sessions = true);
    assert_eq!(cluster.elect(), 3);
    let client = cluster.connect(1);
    (cluster, client)
}

#[test]
fn the_write_of_a_local_session_survives_a_short_pause_but_not_a_long_one() {
    mutant::assert_detects(&["hold-counts-from-waking"], || {
        for (pause, survives) in [(2, true), (8, false), (40, false)] {
            let (mut cluster, mut client) = local_client();
            cluster.now.mono = cluster.now.mono + Duration::from_secs(pause);
            cluster.kill(3);
            assert_eq!(cluster.create(&mut client, "/old"), None);
            let leader = cluster.elect();
            assert_eq!(cluster.exists(leader, "/old"), survives);
            assert_eq!(client.conn.phase() == ConnPhase::Established, survives);
        }
    });
}

#[test]
fn a_pause_just_before_the_end_of_a_hold_does_not_extend_it() {
    mutant::assert_detects(&["overdue-hold-resumes"], || {
        let (mut cluster, mut client) = local_client();
        cluster.kill(3);
        cluster.delay_packets_of(Some(1));
        assert_eq!(cluster.create(&mut client, "/old"), None);
        cluster.advance(1000);
        cluster.now.mono = cluster.now.mono + Duration::from_secs(40);
        cluster.delay_packets_of(None);
        assert!(!cluster.exists(cluster.leader().unwrap(), "/old"));
        assert_eq!(client.conn.phase(), ConnPhase::Closed);
    });
}
