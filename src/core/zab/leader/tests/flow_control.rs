//! Tests of flow control. Follower 2 on link `A` acknowledges bulk writes immediately, and follower 3 on link
//! `B` lags.

use super::*;
use crate::limits::{FLOW_CONTROL_BYTES, FLOW_CONTROL_MS};

const SMALL: usize = 100;
/// The size of a large transaction. A follower may lack two of them without causing a delay.
const LARGE: usize = FLOW_CONTROL_BYTES / 2;

impl Rig {
    /// Creates a leader that has committed three large transactions, none of which the learner on link `B`
    /// has acknowledged.
    fn with_lagging(kind: PacketKind, id: i64) -> Rig {
        let mut rig = Rig::serving(&[1, 2, 3]);
        rig.join(B, kind, id, z(3, 2));
        rig.ack(B, z(5, 0));
        assert_eq!(rig.leader.learners().count(), 2);
        assert!((1..=3).all(|counter| rig.commits(counter, LARGE)));
        rig
    }

    /// Proposes a transaction of `length` bytes, and returns whether it is committed as soon as a majority
    /// has it.
    fn commits(&mut self, counter: u32, length: usize) -> bool {
        let zxid = z(5, counter);
        let mut bytes = entry(zxid).bytes.to_vec();
        bytes.resize(length, 0);
        assert!(self.leader.propose(&Proposal { zxid, bytes: bytes.into() }, self.now));
        self.feed(LeaderInput::Logged(durable(zxid)));
        self.ack(A, zxid);
        self.leader.committed() == zxid
    }
}

#[test]
fn a_large_transaction_waits_until_the_follower_has_caught_up_enough() {
    let mut rig = Rig::with_lagging(PacketKind::FollowerInfo, 3);
    assert!(rig.commits(4, SMALL));
    assert!(!rig.commits(5, LARGE) && !rig.commits(6, LARGE) && !rig.commits(7, SMALL));
    rig.ack(B, z(5, 1));
    assert_eq!(rig.leader.committed(), z(5, 5));
    rig.ack(B, z(5, 2));
    assert_eq!(rig.leader.committed(), z(5, 7));
    assert!(rig.leader.poll_timeout() > rig.now + Duration::from_millis(FLOW_CONTROL_MS));
}

#[test]
fn the_wait_is_limited_even_while_the_follower_makes_progress() {
    let mut rig = Rig::with_lagging(PacketKind::FollowerInfo, 3);
    rig.pass(FLOW_CONTROL_MS);
    assert!(rig.commits(4, LARGE) && rig.commits(5, LARGE), "it has stopped");
    rig.ack(B, z(5, 1));
    assert!(!rig.commits(6, LARGE), "it works again");
    assert_eq!(rig.leader.poll_timeout(), rig.now + Duration::from_millis(FLOW_CONTROL_MS));
    rig.pass(FLOW_CONTROL_MS - 1);
    rig.ack(B, z(5, 2));
    assert_eq!(rig.leader.committed(), z(5, 5));
    rig.pass(1);
    assert_eq!(rig.leader.committed(), z(5, 6));
    assert!(rig.leader.poll_timeout() > rig.now);
}

#[test]
fn nobody_waits_for_an_observer() {
    assert!(Rig::with_lagging(PacketKind::ObserverInfo, 9).commits(4, LARGE));
}
