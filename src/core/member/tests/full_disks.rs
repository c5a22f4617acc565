//! Tests of who leads while disks are full.

use super::*;
use crate::types::room::{FreeSpace, Room};

fn report_little_space(cluster: &mut Cluster, id: i64) {
    cluster.servers.get_mut(&id).unwrap().is_nearly_full = true;
    let state = StorageState::Full;
    let done = DiskDone::Logged { durable: None, state, snapshot_due: false, written: (0, 0), waiting: 0 };
    cluster.deliver(id, MemberInput::Disk(done));
    cluster.settle();
}

#[test]
fn a_leader_with_little_space_hands_over_again_if_its_successor_missed_the_election() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    cluster.advance(1000);
    // The successor's disk holds up the transfer, so that it can crash in the middle.
    cluster.servers.iter_mut().for_each(|(id, server)| server.stalled = *id != 3);
    report_little_space(&mut cluster, 3);
    let successor = [1, 2].into_iter().find(|id| {
        cluster.servers[id].member.replica().last_proposed()
            > cluster.servers[&3].member.replica().last_proposed()
    });
    cluster.kill(successor.expect("a follower has the extra transaction"));
    cluster.servers.values_mut().for_each(|server| server.stalled = false);
    assert_eq!(cluster.elect(), 3);
    cluster.advance(2000);
    assert_ne!(cluster.elect(), 3);
}

fn epoch(cluster: &Cluster, id: i64) -> u32 {
    *cluster.servers[&id].member.promises().current_epoch.get()
}

#[test]
fn full_members_never_keep_the_leadership() {
    mutant::assert_detects(&["full-leader-stays"], || {
        for (voters, full, zookeepers) in [(3, &[3][..], &[][..]), (5, &[4, 5], &[]), (3, &[3], &[1, 2])] {
            let mut cluster = Cluster::mixed(voters, 0, zookeepers, |_| {});
            cluster.elect();
            full.iter().for_each(|id| report_little_space(&mut cluster, *id));
            for _ in 0..12 {
                cluster.advance(5000);
                let leader = cluster.elect();
                assert!(!full.contains(&leader), "{leader} of {voters} leads, beside {zookeepers:?}");
                cluster.kill(leader);
                cluster.start(leader);
            }
        }
    });
}

#[test]
fn a_full_leader_stays_until_a_follower_has_room() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    for id in 1..=3 {
        report_little_space(&mut cluster, id);
        cluster.advance(200);
    }
    cluster.advance(100_000);
    assert_eq!((cluster.elect(), epoch(&cluster, 3)), (3, 1));
    // The new process has room.
    cluster.kill(1);
    cluster.start(1);
    cluster.advance(2000);
    assert_eq!((cluster.elect(), epoch(&cluster, 1)), (1, 2));
}

#[test]
fn a_full_leader_chooses_a_follower_with_little_room_only_if_none_has_enough() {
    for (second, successor) in [(Room::Lacking, 1), (Room::Enough, 2)] {
        let mut cluster = Cluster::new(3, |_| {});
        assert_eq!(cluster.elect(), 3);
        // Both followers have reported enough room before.
        cluster.advance(200);
        for (id, room) in [(1, Room::Little), (2, second)] {
            let space = FreeSpace { room_to_lead: room, has_election_room: true };
            cluster.deliver(id, MemberInput::Disk(DiskDone::SpaceChanged(space)));
        }
        cluster.advance(200);
        report_little_space(&mut cluster, 3);
        cluster.advance(100_000);
        assert_eq!((cluster.elect(), epoch(&cluster, successor)), (successor, 2), "{second:?}");
    }
}

#[test]
fn a_stopping_leader_prefers_a_follower_with_room() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    report_little_space(&mut cluster, 2);
    cluster.advance(200);
    cluster.deliver(3, MemberInput::Stop);
    cluster.settle();
    cluster.kill(3);
    assert_eq!((cluster.elect(), epoch(&cluster, 1)), (1, 2));
}

#[test]
fn a_stopping_leader_prefers_a_full_disk_to_one_that_hangs() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    report_little_space(&mut cluster, 1);
    cluster.servers.get_mut(&2).unwrap().stalled = true;
    cluster.connect(3);
    cluster.advance(500);
    cluster.deliver(3, MemberInput::Stop);
    cluster.settle();
    assert_eq!(cluster.servers[&3].transferred, [Ok(())]);
}

/// Makes the full member 2 win an election, and returns the results of a write that was held on each survivor.
fn writes_held_through_an_election(full: &[i64]) -> Vec<i32> {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    let mut clients = [1, 2].map(|id| cluster.connect(id));
    full.iter().for_each(|id| report_little_space(&mut cluster, *id));
    cluster.advance(200);
    cluster.silence(&[3]);
    for client in &mut clients {
        assert_eq!(cluster.create(client, &format!("/from{}", client.server)), None);
    }
    cluster.kill(3);
    cluster.advance(3000);
    let leader = cluster.elect();
    assert_eq!(epoch(&cluster, leader), if leader == 2 { 2 } else { 3 }, "member 2 wins first");
    clients.iter().flat_map(received).map(|(_, code)| code).collect()
}

#[test]
fn a_full_winner_holds_writes_for_its_successor_and_refuses_them_only_without_one() {
    assert_eq!(writes_held_through_an_election(&[2]), [0, 0]);
    assert_eq!(writes_held_through_an_election(&[1, 2]), [crate::error::Code::SystemError.number(); 2]);
}
