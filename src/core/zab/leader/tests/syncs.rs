//! Tests of `sync` requests that a quorum has to confirm.

use super::*;

impl Rig {
    /// Creates an established leader whose followers have answered every ping so far.
    fn confirmed(voters: &[u64]) -> Rig {
        let mut rig = Rig::serving(voters);
        for link in [A, B] {
            rig.echo(link, 1);
        }
        rig
    }

    fn sync(&mut self, origin: SyncOrigin, after: Zxid) -> Vec<String> {
        self.leader.sync(origin, after, self.now);
        self.out()
    }

    /// Answers a ping like a ZooKeeper learner, which echoes the ping's zxid.
    fn echo(&mut self, link: LinkId, round: i64) -> Vec<String> {
        self.packet(link, Packet::with(PacketKind::Ping, Zxid(round), Bytes::new()))
    }
}

#[test]
fn a_sync_waits_for_a_round_that_began_after_it() {
    let mut rig = Rig::confirmed(&[1, 2, 3]);
    assert_eq!(rig.pass(500), ["2< Ping 0x2"]);
    assert_eq!(rig.sync(SyncOrigin::Learner(A), z(5, 0)), ["2< Ping 0x3"]);
    assert_eq!(rig.echo(A, 2), [""; 0], "the follower may have left since it answered this");
    assert_eq!(rig.echo(A, 3), ["2< Sync 0x0"]);
}

#[test]
fn syncs_that_arrive_during_a_round_share_the_next_one() {
    let mut rig = Rig::confirmed(&[1, 2, 3]);
    assert_eq!(rig.sync(SyncOrigin::Leader, z(5, 0)), ["2< Ping 0x2"]);
    for origin in [SyncOrigin::Learner(A), SyncOrigin::Leader, SyncOrigin::Learner(A)] {
        assert_eq!(rig.sync(origin, z(5, 0)), [""; 0]);
    }
    assert_eq!(rig.echo(A, 2), ["2< Ping 0x3", "sync confirmed"]);
    assert_eq!(rig.echo(A, 3), ["2< Sync 0x0", "sync confirmed", "2< Sync 0x0"]);
}

#[test]
fn a_minority_confirms_no_sync() {
    let mut rig = Rig::confirmed(&[1, 2, 3, 4, 5]);
    rig.sync(SyncOrigin::Leader, z(5, 0));
    assert_eq!(rig.echo(A, 2), [""; 0]);
    assert_eq!(rig.echo(B, 2), ["sync confirmed"]);
}

#[test]
fn a_confirmed_sync_still_waits_for_earlier_writes() {
    let mut rig = Rig::confirmed(&[1, 2, 3]);
    rig.propose(z(5, 1));
    rig.feed(LeaderInput::Logged(durable(z(5, 1))));
    rig.sync(SyncOrigin::Learner(A), z(5, 1));
    assert_eq!(rig.echo(A, 2), [""; 0]);
    assert_eq!(rig.ack(A, z(5, 1)), ["2< Commit 0x500000001", "2< Sync 0x0", "commit 0x500000001"]);
}

#[test]
fn only_a_later_proposal_confirms_a_sync_and_its_commit_follows_the_answer() {
    let mut rig = Rig::confirmed(&[1, 2, 3]);
    rig.propose(z(5, 1));
    rig.sync(SyncOrigin::Learner(A), z(5, 1));
    rig.sync(SyncOrigin::Leader, z(5, 1));
    rig.propose(z(5, 2));
    rig.feed(LeaderInput::Logged(durable(z(5, 2))));
    assert_eq!(rig.ack(A, z(5, 1)), ["2< Commit 0x500000001", "commit 0x500000001"]);
    let expected = ["2< Sync 0x0", "sync confirmed", "2< Commit 0x500000002", "commit 0x500000002"];
    assert_eq!(rig.ack(A, z(5, 2)), expected);
}

#[test]
fn during_a_reconfiguration_a_sync_needs_both_quorums() {
    let mut rig = Rig::confirmed(&[1, 2, 3]);
    rig.leader.set_quorums(Quorums::new(quorum(&[1, 2, 3], &[], 0), Some(quorum(&[1, 3, 4], &[], 1))));
    rig.sync(SyncOrigin::Leader, z(5, 0));
    assert_eq!(rig.echo(A, 2), [""; 0]);
}
