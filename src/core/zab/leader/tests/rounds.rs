//! Tests of ping rounds, and of a quorum that goes silent.

use super::*;
use crate::peer_proto::{KEEP_ALIVE, Ping, PingRound, Pong};
use crate::zab::leader::FollowerRoom;

impl Rig {
    /// Answers a round, and returns the pings that this causes.
    fn pong(&mut self, link: LinkId, round: u64, is_native: bool) -> Vec<(LinkId, Ping)> {
        let zxid = Pong { round: PingRound(round), is_native }.to_zxid();
        let packet = Packet::with(PacketKind::Ping, zxid, Bytes::new());
        self.leader.handle(LeaderInput::Packet { link, packet }, self.now);
        self.pings()
    }

    fn pings(&mut self) -> Vec<(LinkId, Ping)> {
        let ping = |output| match output {
            LeaderOutput::Send { link, item: ToLearner::Packet(packet) } => {
                Some((link, Ping::from_packet(&packet)?))
            }
            _ => None,
        };
        std::iter::from_fn(|| self.leader.poll_output()).filter_map(ping).collect()
    }

    /// Starts the next regular round, and returns the round that its ping on link `A` vouches for.
    fn next_vouched(&mut self) -> Option<PingRound> {
        self.now = self.now + TICK / 2;
        self.leader.timeout(self.now);
        self.pings()[0].1.vouched
    }

    fn confirmed_round(&self) -> u64 {
        self.leader.confirmed_round().unwrap().round.0
    }
}

#[test]
fn a_round_is_confirmed_by_a_quorum_with_the_time_of_its_sending() {
    let mut rig = Rig::serving(&[1, 2, 3, 4, 5]);
    rig.pass(500);
    let sent = rig.now;
    rig.now = rig.now + Duration::from_millis(300);
    rig.pong(A, 2, true);
    rig.pong(B, 3, false);
    assert_eq!(rig.confirmed_round(), 0, "round 3 has not begun");
    rig.pong(B, 2, false);
    assert_eq!(rig.leader.confirmed_round(), Some(ConfirmedRound { round: PingRound(2), sent }));
}

#[test]
fn an_observer_confirms_nothing() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.join(C, PacketKind::ObserverInfo, 9, z(3, 2));
    rig.ack(C, z(5, 0));
    assert_eq!(rig.pong(C, 2, true), []);
    assert_eq!(rig.confirmed_round(), 0);
}

#[test]
fn requests_share_the_round_after_the_one_in_flight() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.pong(A, 1, true);
    assert_eq!(rig.leader.request_round(rig.now), PingRound(2));
    assert_eq!(rig.pings().len(), 1);
    for _ in 0..2 {
        assert_eq!(rig.leader.request_round(rig.now), PingRound(3));
        assert_eq!(rig.pings(), []);
    }
    assert_eq!(rig.pong(A, 2, true)[0].1.round, PingRound(3));
    assert_eq!(rig.pong(A, 3, true), []);
    assert_eq!(rig.confirmed_round(), 3);
}

#[test]
fn an_answer_is_vouched_for_once_a_later_round_is_confirmed() {
    let mut rig = Rig::serving(&[1, 2, 3, 4, 5]);
    assert_eq!(rig.pong(A, 1, true), []);
    let first = rig.pong(B, 1, true);
    assert_eq!(
        first.iter().map(|(_, ping)| ping.vouched).collect::<Vec<_>>(),
        [Some(PingRound::NEWLEADER); 2]
    );
    assert_eq!(rig.next_vouched(), Some(PingRound::NEWLEADER));
    rig.pong(A, 2, true);
    assert_eq!(rig.next_vouched(), Some(PingRound::NEWLEADER), "round 2 has no quorum");
    rig.pong(B, 2, true);
    assert_eq!(rig.next_vouched(), Some(PingRound(1)));
}

#[test]
fn a_zookeeper_follower_counts_as_heard_until_it_has_answered_a_ping() {
    let heard = |rig: &Rig| rig.leader.quorum_heard(&rig.leader.followers_heard(|_| None, rig.now), rig.now);
    let mut rig = Rig::with(Quorums::from(quorum(&[1, 2, 3], &[], 0)), |_| {});
    rig.establish(&[(A, 2)]);
    rig.wait(2000);
    assert_eq!(heard(&rig), Some(rig.now));
    rig.pong(A, 1, false);
    let answered = rig.now;
    rig.wait(2000);
    assert_eq!(heard(&rig), Some(answered));
}

#[test]
fn the_room_of_a_follower_comes_from_its_last_answer_to_a_round() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.pass(500);
    let answer = Pong { round: PingRound(2), is_native: true }.to_zxid();
    for (zxid, room) in [
        (Pong::with_room(answer, false), FollowerRoom::Lacking),
        (KEEP_ALIVE.zxid, FollowerRoom::Lacking),
        (answer, FollowerRoom::Unknown),
    ] {
        let packet = Packet::with(PacketKind::Ping, zxid, Bytes::new());
        rig.leader.handle(LeaderInput::Packet { link: A, packet }, rig.now);
        assert_eq!(rig.leader.successors(rig.now), [(ServerId(2), room)]);
    }
}
