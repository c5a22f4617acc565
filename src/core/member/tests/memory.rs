//! Tests of members that have no memory for two trees.

use super::*;
use crate::disk::Disk as _;
use crate::replica::ConnPhase;
use std::path::Path;

/// Returns an ensemble with the znode `/a`, its leader, and a follower that has received half of a snapshot.
fn stalled_transfer(adjust: fn(&mut MemberConfig)) -> (Cluster, i64, i64) {
    let mut cluster = Cluster::new(3, adjust);
    let leader = cluster.elect();
    let follower = leader % 3 + 1;
    let mut client = cluster.connect(leader);
    assert_eq!(cluster.create(&mut client, "/a"), Some(0));
    cluster.kill(follower);
    assert_eq!(cluster.create(&mut client, "/b"), Some(0));
    cluster.stalls_snapshots = true;
    cluster.start(follower);
    cluster.advance(500);
    cluster.stalls_snapshots = false;
    (cluster, leader, follower)
}

fn without_spare_memory(config: &mut MemberConfig) {
    config.force_snapshot = true;
    config.replica.read_only_mode = true;
    config.replica.memory.assume_no_spare_memory();
}

#[test]
fn a_tree_that_fits_twice_is_kept_during_a_transfer() {
    let (cluster, _, follower) = stalled_transfer(|config| config.force_snapshot = true);
    assert!(cluster.exists(follower, "/a"));
}

#[test]
fn a_released_tree_is_loaded_again_if_the_transfer_fails() {
    let (mut cluster, leader, follower) = stalled_transfer(without_spare_memory);
    assert!(!cluster.exists(follower, "/a"));
    assert!(cluster.servers[&follower].member.shared().begin_snapshot().is_none());

    cluster.cut_off(&[follower]);
    cluster.advance(100);
    assert!(cluster.exists(follower, "/a") && !cluster.exists(follower, "/b"));

    cluster.kill(leader);
    cluster.cut_off(&[]);
    cluster.elect();
    cluster.assert_converged();
    assert!(cluster.exists(follower, "/b"));
}

#[test]
fn a_member_that_cannot_load_its_tree_again_serves_nothing_until_it_has_a_snapshot() {
    let (mut cluster, _, follower) = stalled_transfer(without_spare_memory);
    cluster.disks[&follower].remove(Path::new("/data/version-2/snapshot.0")).unwrap();
    cluster.cut_off(&[follower]);
    cluster.advance(30_000);
    assert!(!cluster.exists(follower, "/a"));
    assert!(!cluster.servers[&follower].roles.iter().any(|role| role.serving));

    cluster.cut_off(&[]);
    cluster.elect();
    cluster.assert_converged();
}

#[test]
fn a_truncation_without_memory_for_two_trees_removes_the_uncommitted_write() {
    let mut cluster = Cluster::new(3, |config| config.replica.memory.assume_no_spare_memory());
    let leader = cluster.elect();
    let mut client = cluster.connect(leader);
    assert_eq!(cluster.create(&mut client, "/a"), Some(0));
    cluster.silence(&[leader]);
    assert_eq!(cluster.create(&mut client, "/lost"), None);
    cluster.cut_off(&[leader]);
    cluster.silence(&[]);
    cluster.advance(1500);
    cluster.cut_off(&[]);
    assert_ne!(cluster.elect(), leader);
    cluster.assert_converged();
    assert!(cluster.exists(leader, "/a") && !cluster.exists(leader, "/lost"));
    assert_eq!(client.conn.phase(), ConnPhase::Closed);
}
