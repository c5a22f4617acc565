//! Tests of a member that has elected a candidate which does not become the leader.

use super::*;
use crate::limits::REDIAL_LEADER_MS;
use crate::peer_proto::{Notification, PeerState};
use crate::types::LinkId;

fn vote(from: i64, leader: i64, round: i64) -> MemberInput {
    let note = Notification {
        state: PeerState::Looking,
        leader: ServerId(leader),
        zxid: Zxid::ZERO,
        election_epoch: round,
        peer_epoch: 0,
        config: None,
        history: None,
    };
    MemberInput::Notification { from: ServerId(from), note }
}

/// Returns an ensemble in which member 1 has elected member 2 in round 1, and the link on which it is
/// connecting to member 2.
fn dialling_two() -> (Cluster, LinkId) {
    let mut cluster = Cluster::new(3, |_| {});
    cluster.kill(2);
    cluster.kill(3);
    cluster.deliver(1, vote(2, 2, 1));
    let member = &mut cluster.servers.get_mut(&1).unwrap().member;
    let dial = std::iter::from_fn(|| member.poll_output()).find_map(|output| match output {
        MemberOutput::Dial { link, to: ServerId(2), .. } => Some(link),
        _ => None,
    });
    (cluster, dial.expect("a dial"))
}

fn role(cluster: &Cluster) -> ServerRole {
    cluster.servers[&1].member.role()
}

#[test]
fn a_leader_that_votes_for_another_member_is_left_at_once() {
    let (mut cluster, _) = dialling_two();
    for harmless in [vote(2, 2, 1), vote(2, 3, 0), vote(3, 3, 1)] {
        cluster.deliver(1, harmless);
        assert_eq!(role(&cluster), ServerRole::Follower);
    }
    cluster.deliver(1, vote(2, 3, 1));
    assert_eq!(role(&cluster), ServerRole::Looking);
}

#[test]
fn a_dial_that_fails_late_is_not_repeated() {
    for (after_ms, expected) in [(1, ServerRole::Follower), (REDIAL_LEADER_MS, ServerRole::Looking)] {
        let (mut cluster, link) = dialling_two();
        cluster.now.mono = cluster.now.mono + Duration::from_millis(after_ms);
        cluster.deliver(1, MemberInput::LinkDown { link, why: "refused".into() });
        assert_eq!(role(&cluster), expected);
    }
}

#[test]
fn an_observer_keeps_dialling_a_follower_that_is_not_ready() {
    let mut cluster = Cluster::with_observers(3, 1, |config| config.relays = true);
    for (from, state) in [(1, PeerState::Following), (2, PeerState::Leading)] {
        let MemberInput::Notification { from, note } = vote(from, 2, 1) else { unreachable!() };
        cluster.deliver(4, MemberInput::Notification { from, note: Notification { state, ..note } });
    }
    let member = &mut cluster.servers.get_mut(&4).unwrap().member;
    let dial = std::iter::from_fn(|| member.poll_output()).find_map(|output| match output {
        MemberOutput::Dial { link, relay: true, .. } => Some(link),
        _ => None,
    });
    cluster.now.mono = cluster.now.mono + Duration::from_millis(REDIAL_LEADER_MS);
    cluster.deliver(4, MemberInput::LinkDown { link: dial.expect("a dial"), why: "refused".into() });
    assert_eq!(cluster.servers[&4].member.role(), ServerRole::Observer);
}
