//! Tests an ensemble under network partitions and slow links. Each member runs in its own network namespace.

use std::time::{Duration, Instant};

use super::{LoadedGroup, plan, rounds};
use crate::need;
use crate::support::ensemble::member::Mode;
use crate::support::ensemble::network::Network;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::turns::run_beside_others;

/// A network fault that the test injects.
#[derive(Clone, Copy, Debug)]
enum NetworkFault {
    /// The leader is unreachable for all members and clients.
    LeaderIsolated,
    /// One follower is unreachable for all members and clients.
    FollowerIsolated,
    /// The leader and one follower cannot reach each other, but both can reach the third member.
    LeaderCutFromFollower,
    /// The bandwidth of one follower's link is limited.
    SlowFollower,
    /// The bandwidth of the leader's link is limited.
    SlowLeader,
}

const FAULTS: [NetworkFault; 5] = [
    NetworkFault::LeaderIsolated,
    NetworkFault::LeaderCutFromFollower,
    NetworkFault::SlowFollower,
    NetworkFault::FollowerIsolated,
    NetworkFault::SlowLeader,
];

/// Bandwidth of a slow link in kbit/s. It is enough for pings, but not for the load.
const SLOW_LINK_KBIT: u32 = 200;

#[test]
fn ensemble_partitions_lose_nothing_and_heal() {
    let _turn = run_beside_others();
    need!("ensemble: partitions in network namespaces", Network::new(1).map(drop));
    // The KDC listens on the host's loopback interface, which is unreachable from a namespace, so this test
    // uses DIGEST-MD5 instead of Kerberos.
    let security = Security { tls: true, ..Security::DIGEST };
    let plan = Plan { in_namespaces: true, ..plan().secured(security) };
    let mut loaded = LoadedGroup::start(&plan).unwrap_or_else(|why| panic!("{why}"));
    for shape in FAULTS.iter().cycle().take(rounds(3, 20)) {
        let leader = loaded.leader();
        let follower = loaded.follower();
        loaded.record_event(format!("{shape:?}: leader {leader}, follower {follower}"));
        let network = loaded.group.network();
        let hurt = match shape {
            NetworkFault::LeaderIsolated => network.isolate(leader),
            NetworkFault::FollowerIsolated => network.isolate(follower),
            NetworkFault::LeaderCutFromFollower => network.cut(leader, follower),
            NetworkFault::SlowFollower => network.slow(follower, SLOW_LINK_KBIT),
            NetworkFault::SlowLeader => network.slow(leader, SLOW_LINK_KBIT),
        };
        hurt.unwrap_or_else(|why| panic!("{why}"));
        if matches!(shape, NetworkFault::LeaderIsolated) {
            wait_for_new_leader(&mut loaded.group, leader);
        }
        loaded.wait_for_progress();
        loaded.group.network().heal().unwrap_or_else(|why| panic!("{why}"));
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        loaded.wait_for_progress();
    }
    // No session may expire: a client whose server is cut off moves to another server, and no outage in this
    // test lasts as long as the session timeout.
    loaded.finish(0);
}

/// Waits until a member other than `old` is the leader.
fn wait_for_new_leader(group: &mut Group, old: u64) {
    let deadline = Instant::now() + super::SETTLE;
    loop {
        let leads =
            |m: &&crate::support::ensemble::member::Member| m.id != old && m.mode() == Some(Mode::Leader);
        if group.members.iter().any(|m| leads(&m)) {
            return;
        }
        assert!(Instant::now() < deadline, "no other member became the leader:\n{}", group.logs());
        std::thread::sleep(Duration::from_millis(50));
    }
}
