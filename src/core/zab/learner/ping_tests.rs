//! Tests of how a learner and a relay handle the pings of an Oxkeeper leader.

use super::relay_tests::{A, rig};
use super::tests::{Rig, z};
use super::*;
use crate::limits::TOUCHES_PER_STEP;
use crate::peer_proto::{Ping, PingRound, Pong};
use crate::types::SessionId;
use crate::zab::leader::ToLearner;

const INTERVAL: Duration = Duration::from_millis(100);

impl Rig {
    /// Advances time by one interval, delivers a ping, and returns the outputs.
    fn ping(&mut self, round: u64, vouched: Option<u64>) -> Vec<LearnerOutput> {
        self.now = self.now + INTERVAL;
        let ping = Ping { round: PingRound(round), interval: INTERVAL, vouched: vouched.map(PingRound) };
        self.learner.handle(LearnerInput::Packet(ping.to_packet()), self.now);
        std::iter::from_fn(|| self.learner.poll_output()).collect()
    }
}

#[test]
fn the_confirmed_time_is_that_of_the_answer_that_the_leader_vouches_for() {
    let mut rig = rig();
    let joined = rig.now;
    rig.bare(PacketKind::Ping, z(5, 0));
    assert!(!rig.learner.has_native_leader());
    rig.ping(1, None);
    assert!(rig.learner.has_native_leader());
    assert_eq!(rig.learner.confirmed(), None);
    rig.ping(2, Some(0));
    assert_eq!(rig.learner.confirmed(), Some(joined));
    for round in 3..1000 {
        rig.ping(round, Some(2));
    }
    assert_eq!(rig.learner.confirmed(), Some(joined + 2 * INTERVAL), "pings alone prove nothing");
    rig.ping(1000, Some(999));
    assert_eq!(rig.learner.confirmed(), Some(joined + 999 * INTERVAL));
}

#[test]
fn sessions_are_collected_twice_a_tick_and_only_a_complete_report_names_the_round() {
    let mut rig = rig();
    let outputs = (1..=20).flat_map(|round| rig.ping(round, None));
    assert_eq!(outputs.filter(|output| matches!(output, LearnerOutput::WantTouches { .. })).count(), 4);

    let touches: Vec<Touch> =
        (0..=TOUCHES_PER_STEP as i64).map(|id| Touch { session: SessionId(id), timeout: 1 }).collect();
    rig.learner.pong(Pong { round: PingRound(20), is_native: true }.to_zxid(), &touches);
    assert_eq!(rig.out(), ["> Ping 0x4000000000000000", "> Ping 0x4000000000000014"]);
}

#[test]
fn the_silence_limit_applies_only_to_oxkeeper_leaders_and_is_at_least_four_pings() {
    for (silence, is_native, expected) in
        [(1000, true, Some(1000)), (1, true, Some(400)), (1000, false, None)]
    {
        let mut rig = rig();
        rig.learner.config.silence = Some(Duration::from_millis(silence));
        if is_native {
            rig.ping(1, None);
        }
        assert_eq!(rig.learner.silence_limit(), expected.map(Duration::from_millis));
    }
}

#[test]
fn part_of_a_packet_is_a_sign_of_life_in_both_directions() {
    let mut rig = rig();
    assert_eq!(rig.feed(LearnerInput::Progress), [""; 0], "a ZooKeeper leader gets no unsolicited pings");
    rig.ping(1, None);
    rig.now = rig.now + 2 * INTERVAL;
    assert_eq!(rig.feed(LearnerInput::Progress), ["> Ping 0x4000000000000000"]);
    assert_eq!(rig.learner.last_sign_of_life(), rig.now);
}

#[test]
fn a_relay_vouches_only_for_answers_that_precede_its_own_vouched_one() {
    let relayed = |outputs: Vec<LearnerOutput>| {
        let ping = |output| match output {
            LearnerOutput::ToObserver { item: ToLearner::Packet(packet), .. } => Ping::from_packet(&packet),
            _ => None,
        };
        outputs.into_iter().find_map(ping).unwrap()
    };
    let mut rig = rig();
    rig.add_observer(A, 9);
    let first = relayed(rig.ping(1, None)).round;
    let zxid = Pong { round: first, is_native: true }.to_zxid();
    rig.feed(LearnerInput::Observer { link: A, packet: Packet::bare(PacketKind::Ping, zxid) });
    assert_eq!(relayed(rig.ping(2, Some(0))).vouched, None);
    assert_eq!(relayed(rig.ping(3, Some(1))).vouched, Some(PingRound::NEWLEADER));
    assert_eq!(relayed(rig.ping(4, Some(2))).vouched, Some(first));
}

#[test]
fn the_room_is_reported_only_to_a_leader_that_asks() {
    let mut rig = rig();
    rig.learner.set_room(crate::types::room::Room::Enough);
    rig.ping(1, None);
    for (asks_for_room, pong) in [(false, "> Ping 0x4000000000000002"), (true, "> Ping 0x4004000000000002")] {
        let ping = Ping { round: PingRound(2), interval: INTERVAL, vouched: None };
        let report = crate::peer_proto::LeaderReport { asks_for_room, ..Default::default() };
        rig.learner.handle(LearnerInput::Packet(report.append_to(ping)), rig.now);
        assert_eq!(rig.out(), [pong]);
    }
}
