//! Tests of an established leader: requests, timeouts, hand-over and reconfiguration.

use super::*;
use crate::peer_proto::payload::encode_designated;
use crate::peer_proto::{Activation, ForwardedRequest, Touch};
use crate::types::SessionId;

#[test]
fn syncs_wait_for_what_was_proposed() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.leader.sync_unconfirmed(SyncOrigin::Learner(A), z(5, 0));
    assert_eq!(rig.out(), ["2< Sync 0x0"]);
    rig.propose(z(5, 1));
    rig.leader.sync_unconfirmed(SyncOrigin::Learner(A), z(5, 1));
    assert_eq!(rig.out(), [""; 0]);
    rig.feed(LeaderInput::Logged(durable(z(5, 1))));
    assert_eq!(rig.ack(A, z(5, 1)), ["2< Commit 0x500000001", "2< Sync 0x0", "commit 0x500000001"]);
}

#[test]
fn a_sync_is_answered_between_the_commits_of_its_neighbours() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.propose(z(5, 1));
    rig.propose(z(5, 2));
    rig.leader.sync_unconfirmed(SyncOrigin::Learner(A), z(5, 0));
    rig.leader.sync_unconfirmed(SyncOrigin::Learner(A), z(5, 1));
    assert_eq!(rig.out(), ["2< Sync 0x0"], "the first one was admitted before both proposals");
    rig.feed(LeaderInput::Logged(durable(z(5, 2))));
    let expected = ["2< Commit 0x500000001", "2< Sync 0x0", "2< Commit 0x500000002", "commit 0x500000002"];
    assert_eq!(rig.ack(A, z(5, 2)), expected);
}

#[test]
fn a_sync_does_not_overtake_a_transaction_that_was_never_proposed() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.leader.sync_unconfirmed(SyncOrigin::Learner(A), z(5, 1));
    assert_eq!(rig.out(), [""; 0]);
}

#[test]
fn pings_revalidations_and_requests_of_learners_are_handled() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    let touch = Touch { session: SessionId(7), timeout: 4000 };
    let pong = Packet::with(PacketKind::Ping, z(5, 0), Touch::encode_list(&[touch, touch]));
    assert_eq!(rig.packet(A, pong), ["server.2 touches 2"]);
    let asked = Packet::with(PacketKind::Revalidate, Zxid(-1), touch.encode());
    assert_eq!(rig.packet(A, asked), ["2 revalidates 0x7"]);
    rig.leader.revalidated(A, Revalidation { session: SessionId(7), valid: true, moved: None }, Zxid::ZERO);
    assert_eq!(rig.out(), ["2< Revalidate 0xffffffffffffffff"]);
    let request = ForwardedRequest { session: SessionId(7), cxid: 5, op: 1, record: Bytes::new() };
    let request = Packet::with(PacketKind::Request, Zxid(-1), request.encode());
    assert_eq!(rig.packet(A, request), ["2 asks 5"]);
    let cut = Packet::with(PacketKind::Request, Zxid(-1), Bytes::from_static(b"short"));
    assert!(rig.packet(A, cut)[0].starts_with("2 closed: "), "a malformed packet closes the connection");
}

/// Followers that run ZooKeeper 3.5.10 to 3.9.0 log outstanding proposals before they acknowledge NEWLEADER
/// (ZOOKEEPER-4685).
#[test]
fn a_proposal_may_be_acknowledged_before_newleader_and_counts_after_it() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.propose(z(5, 1));
    rig.join(B, PacketKind::FollowerInfo, 3, z(3, 2));
    rig.feed(LeaderInput::Logged(durable(z(5, 1))));
    assert_eq!(rig.ack(B, z(5, 1)), [""; 0], "it has not adopted the epoch");
    let counted = [
        "4< UpToDate 0xffffffffffffffff",
        "2< Ping 0x2",
        "4< Ping 0x2",
        "2< Commit 0x500000001",
        "4< Commit 0x500000001",
        "commit 0x500000001",
    ];
    assert_eq!(rig.ack(B, z(5, 0)), counted);
    rig.join(C, PacketKind::FollowerInfo, 3, z(3, 2));
    let early = rig.ack(C, z(5, 2));
    assert_eq!(
        early,
        ["6 closed: expected the ACK of NEWLEADER, but received Ack 0x500000002"],
        "never proposed"
    );
}

#[test]
fn a_pause_of_the_leader_does_not_count_as_silence_of_its_learners() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.propose(z(5, 1));
    assert_eq!(rig.pass(60_000), ["2< Ping 0x2"], "the leader sent no pings during its pause");
    assert_eq!(rig.wait(4_000).len(), 8, "pings alone");
    let late = rig.wait(1_500);
    assert!(late.iter().any(|line| line.starts_with("2 closed: ")), "they are silent now: {late:?}");
}

#[test]
fn the_counter_never_carries_into_the_epoch() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.leader.proposed = z(5, u32::MAX - 1);
    let down = ["down: the zxid counter of this epoch is exhausted, so a new epoch has to begin"];
    assert_eq!(rig.propose(z(5, u32::MAX)), down);
    assert!(!rig.leader.propose(&entry(z(5, 1)), rig.now), "the leader has stepped down");
}

#[test]
fn silence_ends_connections_and_a_lost_quorum_ends_the_leader() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    assert_eq!(rig.pass(500), ["2< Ping 0x2"]);
    rig.packet(A, Packet::with(PacketKind::Ping, z(5, 0), Bytes::new()));
    let mut out = Vec::new();
    for _ in 0..14 {
        out.extend(rig.pass(500));
    }
    assert!(
        out.contains(
            &"2 closed: the learner was silent for too long (see initLimit and syncLimit)".to_owned()
        ),
        "{out:?}"
    );
    assert_eq!(out.last().unwrap(), "down: no quorum of voters responded within syncLimit");

    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.propose(z(5, 1));
    for _ in 0..9 {
        rig.pass(500);
        rig.packet(A, Packet::with(PacketKind::Ping, z(5, 0), Bytes::new()));
    }
    let late = rig.pass(500);
    assert!(late[0].starts_with("2 closed: the learner did not acknowledge 0x500000001"), "{late:?}");
}

#[test]
fn stages_time_out_unless_a_sync_stream_makes_progress() {
    let mut rig = Rig::new(&[1, 2, 3]);
    assert_eq!(rig.pass(9_999), [""; 0]);
    assert_eq!(rig.pass(1), ["down: no quorum of voters connected within initLimit"]);

    let mut rig = Rig::new(&[1, 2, 3]);
    rig.introduce(A, 2, 4);
    rig.feed(LeaderInput::Accepted(durable(5)));
    rig.feed(LeaderInput::Current(durable(5)));
    assert!(rig.ack_epoch(A, 0, z(1, 7)).contains(&"2 find 0x100000007".to_owned()));
    let view = LogView { floor: None, next: None, affordable: false, is_short: false };
    rig.feed(LeaderInput::LogSearched { link: A, view });
    for _ in 0..5 {
        assert_eq!(rig.wait(6_000), [""; 0], "the snapshot is making progress");
        rig.feed(LeaderInput::Progress { link: A });
    }
    assert_eq!(rig.wait(39_500), [""; 0], "a snapshot that took 30 s to send may take as long to install");
    assert!(rig.wait(500).contains(&"down: no quorum finished synchronizing within initLimit".to_owned()));
}

#[test]
fn a_hand_over_sends_an_extra_transaction_to_the_successor() {
    let mut rig = Rig::serving(&[1, 2, 3, 4, 5]);
    rig.propose(z(5, 1));
    rig.leader.hand_over(Some(ServerId(2)), 0, rig.now).unwrap();
    assert_eq!(rig.out(), [""; 0], "not everything is committed");
    rig.feed(LeaderInput::Logged(durable(z(5, 1))));
    rig.ack(B, z(5, 1));
    let request = ForwardedRequest { session: SessionId(7), cxid: 5, op: 1, record: Bytes::new() };
    let request = Packet::with(PacketKind::Request, Zxid(-1), request.encode());
    assert_eq!(rig.packet(B, request), [""; 0], "nothing is admitted");
    let committed = ["2< Commit 0x500000001", "4< Commit 0x500000001", "commit 0x500000001"];
    let mut expected = committed.to_vec();
    expected.push("2< Proposal 0x500000002");
    assert_eq!(rig.ack(A, z(5, 1)), expected, "only the chosen follower gets the extra transaction");
    assert!(!rig.leader.propose(&entry(z(5, 2)), rig.now), "its zxid is used up");
    assert_eq!(
        rig.ack(A, z(5, 2)),
        ["handed over to server.2", "down: the leadership was handed over to server.2"]
    );
}

#[test]
fn a_hand_over_that_fails_early_changes_nothing() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    let nobody = rig.leader.hand_over(Some(ServerId(7)), 0, rig.now);
    assert_eq!(nobody, Err(HandOverRefusal::Ineligible { to: ServerId(7) }));
    rig.propose(z(5, 1));
    rig.leader.hand_over(None, 0, rig.now).unwrap();
    let request = ForwardedRequest { session: SessionId(7), cxid: 5, op: 1, record: Bytes::new() };
    rig.packet(A, Packet::with(PacketKind::Request, Zxid(-1), request.encode()));
    let lost = rig.feed(LeaderInput::LinkLost { link: A });
    assert_eq!(lost, ["2 asks 5", "kept: server.2 could not take over: its connection was lost"]);
    assert!(!rig.leader.is_paused());
}

#[test]
fn a_reconfiguration_needs_both_quorums() {
    let old = quorum(&[1, 2, 3], &[], 0x100);
    let new = quorum(&[1, 4, 5], &[], 0x500000001);
    let mut rig = Rig::with(Quorums::from(old), |c| c.reconfig = true);
    rig.establish(&[(A, 2)]);
    rig.join(B, PacketKind::FollowerInfo, 4, z(3, 2));
    rig.ack(B, z(5, 0));
    rig.leader.propose(&reconfiguration(z(5, 1), &new), rig.now);
    assert_eq!(rig.out(), ["config 500000001 seen", "2< Proposal 0x500000001", "4< Proposal 0x500000001"]);
    rig.propose(z(5, 2));
    rig.feed(LeaderInput::Logged(durable(z(5, 2))));
    assert_eq!(rig.ack(A, z(5, 2)), [""; 0], "a quorum of the old one");
    assert_eq!(
        rig.ack(B, z(5, 1)),
        [
            "config 500000001 active",
            "2< CommitAndActivate 0x500000001",
            "4< CommitAndActivate 0x500000001",
            "commit 0x500000001"
        ]
    );
    assert_eq!(rig.ack(B, z(5, 2)).last().unwrap(), "commit 0x500000002");
}

/// Removed servers may be stopped as soon as the reconfiguration is committed.
#[test]
fn proposals_after_a_reconfiguration_do_not_wait_for_removed_members() {
    let old = quorum(&[1, 2, 3], &[], 0x100);
    let new = quorum(&[1, 4, 5], &[], 0x500000001);
    let mut rig = Rig::with(Quorums::from(old), |c| c.reconfig = true);
    rig.establish(&[(A, 2)]);
    rig.join(B, PacketKind::FollowerInfo, 4, z(3, 2));
    rig.ack(B, z(5, 0));
    rig.leader.propose(&reconfiguration(z(5, 1), &new), rig.now);
    rig.propose(z(5, 2));
    rig.feed(LeaderInput::Logged(durable(z(5, 2))));
    rig.ack(A, z(5, 1));
    assert_eq!(rig.ack(B, z(5, 1)).last().unwrap(), "commit 0x500000001");
    rig.feed(LeaderInput::LinkLost { link: A });
    assert_eq!(rig.ack(B, z(5, 2)).last().unwrap(), "commit 0x500000002");
}

#[test]
fn activation_payloads_match_zookeeper() {
    assert_eq!(encode_designated(ServerId(3))[..], [0, 0, 0, 0, 0, 0, 0, 3]);
    let both = Activation { leader: ServerId(3), txn: Bytes::from_static(b"txn") }.encode();
    assert_eq!(both[8..], *b"txn");
}

#[test]
fn a_first_configuration_is_numbered_by_the_epoch() {
    let mut rig = Rig::with(Quorums::from(quorum(&[1], &[], 0)), |c| c.reconfig = true);
    assert_eq!(rig.out(), ["accepted 5"]);
    let numbered = rig.feed(LeaderInput::Accepted(durable(5)));
    assert_eq!(numbered, ["config 500000000 seen", "current 5"]);
    let established = rig.feed(LeaderInput::Current(durable(5)));
    assert_eq!(established, ["established 5", "config 500000000 active"]);
}

/// A log written by ZooKeeper may have a gap where that server received a snapshot. The gap is discovered
/// only while the log is being sent, and the link is then closed.
#[test]
fn a_learner_gets_a_snapshot_after_a_failed_sync_from_the_log() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    let view = LogView { floor: Some(z(2, 7)), next: Some(z(3, 1)), affordable: true, is_short: false };
    assert_eq!(rig.join(B, PacketKind::FollowerInfo, 3, z(2, 7)), ["4 find 0x200000007"]);
    rig.feed(LeaderInput::LogSearched { link: B, view });
    rig.feed(LeaderInput::LinkLost { link: B });
    assert_eq!(rig.join(C, PacketKind::FollowerInfo, 3, z(2, 7)), ["6< snapshot 0x300000002"]);
    rig.feed(LeaderInput::Sent { link: C });
    rig.ack(C, z(5, 0));
    rig.feed(LeaderInput::LinkLost { link: C });
    assert_eq!(rig.join(B, PacketKind::FollowerInfo, 3, z(2, 7)), ["4 find 0x200000007"], "once");
}
