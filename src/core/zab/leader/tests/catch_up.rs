//! Tests of learners that synchronize while the ensemble is committing writes.

use super::*;

/// The encoded size of an [`entry`], in bytes.
const ENTRY: usize = 36;

/// Creates an established leader with follower 2. A learner may have two transactions queued, and goes live
/// with a backlog of at most two.
fn writing() -> Rig {
    let mut rig = Rig::serving(&[1, 2, 3]);
    assert_eq!(entry(z(5, 1)).bytes.len(), ENTRY);
    rig.leader.set_lag_limits(LagLimits { queue: 2 * ENTRY, gap: 2 * ENTRY as u64, ..LagLimits::default() });
    rig
}

impl Rig {
    /// Commits the transactions with these counters, and returns what is sent to the learner on link `B`.
    fn write(&mut self, counters: std::ops::RangeInclusive<u32>) -> Vec<String> {
        let mut out = Vec::new();
        for counter in counters {
            out.extend(self.propose(z(5, counter)));
            out.extend(self.feed(LeaderInput::Logged(durable(z(5, counter)))));
            out.extend(self.ack(A, z(5, counter)));
        }
        out.retain(|line| line.starts_with("4"));
        out
    }

    fn sent(&mut self) -> Vec<String> {
        self.feed(LeaderInput::Sent { link: B })
    }
}

#[test]
fn writes_during_a_snapshot_are_sent_from_the_log_before_newleader() {
    let mut rig = writing();
    assert_eq!(rig.join(B, PacketKind::FollowerInfo, 3, Zxid(-1)), ["4< snapshot 0x300000002"]);
    assert_eq!(rig.write(1..=90), [""; 0], "nothing waits for it in memory");
    assert_eq!(rig.sent(), ["4< log (0x300000002, 0x50000005a]"]);
    assert_eq!(rig.write(91..=93), [""; 0]);
    assert_eq!(rig.sent(), ["4< log (0x50000005a, 0x50000005d]"], "the backlog is still too large");
    assert_eq!(rig.write(94..=94), [""; 0]);
    rig.propose(z(5, 95));
    let rest = [
        "4< Proposal 0x50000005e",
        "4< Commit 0x50000005e",
        "4< Proposal 0x50000005f",
        "4< NewLeader 0x500000000",
    ];
    assert_eq!(rig.sent(), rest);
    assert_eq!(rig.propose(z(5, 96)), ["2< Proposal 0x500000060", "4< Proposal 0x500000060"]);
    assert_eq!(rig.ack(B, z(5, 0)), ["4< UpToDate 0xffffffffffffffff", "2< Ping 0x2", "4< Ping 0x2"]);
    rig.feed(LeaderInput::Logged(durable(z(5, 96))));
    assert_eq!(
        rig.ack(B, z(5, 96)).last().unwrap(),
        "commit 0x500000060",
        "the ACKs of the new follower count"
    );
}

#[test]
fn a_learner_that_lags_after_newleader_catches_up_from_the_log_before_uptodate() {
    let mut rig = writing();
    rig.join(B, PacketKind::FollowerInfo, 3, z(3, 2));
    for counter in 1..=4 {
        rig.propose(z(5, counter));
    }
    rig.feed(LeaderInput::Logged(durable(z(5, 4))));
    let commits: Vec<String> = rig.ack(A, z(5, 4)).into_iter().filter(|line| line.starts_with('4')).collect();
    let expected = [
        "4< Commit 0x500000001",
        "4< Commit 0x500000002",
        "4< Commit 0x500000003",
        "4< log (0x500000003, 0x500000004]",
    ];
    assert_eq!(commits, expected, "commits of what it was sent, then the log");
    assert_eq!(rig.ack(B, z(5, 0)), [""; 0], "it lacks what clients wrote");
    assert_eq!(rig.write(5..=5), [""; 0]);
    let rest = [
        "4< Proposal 0x500000005",
        "4< Commit 0x500000005",
        "4< UpToDate 0xffffffffffffffff",
        "2< Ping 0x2",
        "4< Ping 0x2",
    ];
    assert_eq!(rig.sent(), rest);
    assert_eq!(rig.write(6..=6), ["4< Proposal 0x500000006", "4< Commit 0x500000006"]);
}

#[test]
fn a_learner_without_a_backlog_goes_live_when_it_acknowledges_newleader() {
    let mut rig = writing();
    rig.join(B, PacketKind::FollowerInfo, 3, z(3, 2));
    assert_eq!(rig.write(1..=3).len(), 6, "the queue is full, and nothing is written any more");
    assert_eq!(rig.ack(B, z(5, 0)), ["4< UpToDate 0xffffffffffffffff", "2< Ping 0x2", "4< Ping 0x2"]);
}

#[test]
fn observers_that_lag_are_informed_later() {
    let mut rig = writing();
    rig.join(B, PacketKind::ObserverInfo, 9, z(3, 2));
    let reported = rig.write(1..=4);
    let expected = [
        "4< Inform 0x500000001",
        "4< Inform 0x500000002",
        "4< Inform 0x500000003",
        "4< log (0x500000003, 0x500000004]",
    ];
    assert_eq!(reported, expected);
    assert_eq!(rig.sent(), [""; 0]);
    assert_eq!(rig.write(5..=5), ["4< Inform 0x500000005"]);
}

/// A commit that is read from the log does not name the designated leader.
#[test]
fn a_reconfiguration_disconnects_a_lagging_learner() {
    let old = quorum(&[1, 2, 3], &[], 0x100);
    let new = quorum(&[1, 2, 3], &[9], 0x500000005);
    let mut rig = Rig::with(Quorums::from(old), |c| c.reconfig = true);
    rig.establish(&[(A, 2)]);
    rig.leader.set_lag_limits(LagLimits { queue: 2 * ENTRY, gap: 0, ..LagLimits::default() });
    rig.join(B, PacketKind::FollowerInfo, 3, z(3, 2));
    rig.write(1..=4);
    rig.leader.propose(&reconfiguration(z(5, 5), &new), rig.now);
    rig.feed(LeaderInput::Logged(durable(z(5, 5))));
    let out = rig.ack(A, z(5, 5));
    assert!(
        out.contains(&"4 closed: the configuration changed while the learner was catching up".to_owned()),
        "{out:?}"
    );
}
