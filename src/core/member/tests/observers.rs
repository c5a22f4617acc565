//! Tests of observers that connect to relaying followers.

use super::*;

fn relays(config: &mut MemberConfig) {
    config.relays = true;
}

/// Returns the member that the observer is connected to.
fn master(cluster: &Cluster, observer: i64) -> i64 {
    cluster.servers[&observer].member.status().master.expect("it observes").0
}

fn sync(cluster: &mut Cluster, client: &mut Client) -> Option<i32> {
    cluster.request(client, OpCode::Sync, &Asked::Sync { path: "/".into() })
}

#[test]
fn an_observer_learns_from_a_follower_and_its_clients_write_through_it() {
    let mut cluster = Cluster::with_observers(3, 1, relays);
    let leader = cluster.elect();
    let through = master(&cluster, 4);
    assert_ne!(through, leader, "the observer is connected to a follower");
    assert_eq!(cluster.servers[&through].member.status().synced_observers, 1);
    let mut four = cluster.connect(4);
    let mut other = cluster.connect(leader);
    assert_eq!(cluster.create(&mut four, "/a"), Some(0));
    assert_eq!(cluster.create(&mut other, "/b"), Some(0));
    assert_eq!(sync(&mut cluster, &mut four), Some(0));
    assert!(cluster.exists(4, "/a") && cluster.exists(4, "/b"));
    assert_eq!(cluster.create(&mut four, "/b"), Some(-110));
    cluster.assert_converged();
    // The session of the observer's client stays alive only because the follower forwards its activity to the
    // leader.
    for round in 0..12 {
        cluster.advance(2_000);
        assert_eq!(sync(&mut cluster, &mut four), Some(0), "{round}");
    }
}

#[test]
fn an_observer_that_loses_its_follower_tries_another_one_and_finally_the_leader() {
    let mut cluster = Cluster::with_observers(3, 1, relays);
    let leader = cluster.elect();
    let first = master(&cluster, 4);
    cluster.kill(first);
    assert_eq!(cluster.elect(), leader);
    let second = master(&cluster, 4);
    assert!(second != first && second != leader);
    let mut four = cluster.connect(4);
    assert_eq!(cluster.create(&mut four, "/a"), Some(0));
    cluster.start(first);
    cluster.elect();
    cluster.kill(leader);
    let leader = cluster.elect();
    let mut four = cluster.connect(4);
    assert_eq!(cluster.create(&mut four, "/b"), Some(0));
    cluster.assert_converged();
    let follower = (1..4).find(|id| cluster.servers.contains_key(id) && *id != leader).unwrap();
    assert!([leader, follower].contains(&master(&cluster, 4)));
}

#[test]
fn a_restarted_observer_catches_up_from_a_follower() {
    let mut cluster = Cluster::with_observers(3, 1, |config| {
        config.relays = true;
        config.window = 3;
    });
    cluster.elect();
    cluster.kill(4);
    let mut one = cluster.connect(1);
    for n in 0..20 {
        assert_eq!(cluster.create(&mut one, &format!("/{n}")), Some(0));
    }
    cluster.start(4);
    let leader = cluster.elect();
    assert_ne!(master(&cluster, 4), leader);
    cluster.assert_converged();
    assert!(cluster.exists(4, "/19"));
}

#[test]
fn without_the_port_observers_learn_from_the_leader() {
    let mut cluster = Cluster::with_observers(3, 1, |_| {});
    let leader = cluster.elect();
    assert_eq!(master(&cluster, 4), leader);
}

#[test]
fn an_observer_that_changes_its_follower_keeps_no_connection_that_cannot_write() {
    crate::types::mutant::assert_detects(&["observer-keeps-old-owner"], || {
        let mut cluster = Cluster::with_observers(3, 1, relays);
        cluster.elect();
        let client = cluster.connect(4);
        cluster.kill(master(&cluster, 4));
        cluster.elect();
        assert_eq!(client.conn.phase(), crate::replica::ConnPhase::Closed);
        let mut resumed = cluster.open(4, client.conn.session_id(), 20_000);
        assert_eq!(cluster.create(&mut resumed, "/a"), Some(0));
    });
}
