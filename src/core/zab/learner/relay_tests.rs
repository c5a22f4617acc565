//! Unit tests for a follower that serves observers. Each test feeds it inputs and compares its outputs, which
//! are rendered as lines of text.

use super::tests::{Rig, entry, z};
use super::*;
use crate::config::quorum::Ensemble;
use crate::peer_proto::payload::{decode_designated, encode_designated, encode_number};
use crate::peer_proto::{Activation, LearnerInfo, Revalidation};
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::{LinkId, SessionId};
use crate::zab::leader::ToLearner;
use crate::zab::types::LogView;
use bytes::Bytes;

pub(super) const A: LinkId = LinkId(2);
const B: LinkId = LinkId(4);
const NOTHING: [&str; 0] = [];

fn config() -> RelayConfig {
    let text = "server.1=a:1:2:participant\nversion=0".into();
    RelayConfig { force_snapshot: false, from_log: true, max_snap_syncs: 1, max_diff_syncs: 2, text }
}

pub(super) fn rig() -> Rig {
    Rig::relaying(config())
}

impl Rig {
    fn from(&mut self, link: LinkId, packet: Packet) -> Vec<String> {
        self.feed(LearnerInput::Observer { link, packet })
    }

    fn connect_learner(&mut self, link: LinkId, kind: PacketKind, id: i64, version: i64) -> Vec<String> {
        self.feed(LearnerInput::ObserverLinked { link });
        let info = LearnerInfo::ours(ServerId(id), version).encode();
        self.from(link, Packet::with(kind, z(3, 0), info))
    }

    /// Registers an observer whose last zxid is `last`, and returns what the relay sends to it.
    fn registers(&mut self, link: LinkId, id: i64, last: Zxid) -> Vec<String> {
        let sent = self.connect_learner(link, PacketKind::ObserverInfo, id, 0);
        assert_eq!(sent, [format!("{}< LeaderInfo 0x500000000", link.0)]);
        self.from(link, Packet::with(PacketKind::AckEpoch, last, encode_number(3)))
    }

    /// Connects an observer and takes it all the way to UPTODATE.
    pub(super) fn add_observer(&mut self, link: LinkId, id: i64) {
        self.registers(link, id, z(3, 2));
        let sent = self.from(link, Packet::bare(PacketKind::Ack, z(5, 0)));
        assert_eq!(sent, [format!("{}< UpToDate 0xffffffffffffffff", link.0)]);
    }

    fn request(&mut self, link: LinkId, op: i32) -> Vec<String> {
        let record = Bytes::new();
        let data = ForwardedRequest { session: SessionId(7), cxid: 1, op, record }.encode();
        self.from(link, Packet::with(PacketKind::Request, Zxid(-1), data))
    }
}

#[test]
fn an_observer_is_synchronized_and_receives_commits() {
    let mut rig = rig();
    assert_eq!(
        rig.registers(A, 9, z(3, 1)),
        [
            "2< Diff 0x300000002",
            "2< Proposal 0x300000002",
            "2< Commit 0x300000002",
            "2< NewLeader 0x500000000"
        ]
    );
    rig.proposal(z(5, 1));
    let sent = ["2< Inform 0x500000001", "commit 0x500000001"];
    assert_eq!(rig.bare(PacketKind::Commit, z(5, 1)), sent, "its stream has begun");
    assert_eq!(rig.from(A, Packet::bare(PacketKind::Ack, z(5, 0))), ["2< UpToDate 0xffffffffffffffff"]);
    assert_eq!(
        rig.from(A, Packet::bare(PacketKind::Ack, z(5, 0))),
        NOTHING,
        "the second ACK, after UPTODATE, is ignored"
    );
    assert_eq!((rig.learner.synced_observers(), rig.learner.observers()), (1, vec![A]));
    rig.feed(LearnerInput::ObserverLost { link: A });
    rig.proposal(z(5, 2));
    assert_eq!(rig.bare(PacketKind::Commit, z(5, 2)), ["commit 0x500000002"]);
}

#[test]
fn observers_older_than_the_window_get_the_log_or_a_snapshot() {
    let mut rig = rig();
    assert_eq!(rig.registers(A, 9, z(2, 7)), ["2 find 0x200000007"]);
    let view = LogView { floor: Some(z(2, 7)), next: Some(z(3, 1)), affordable: true, is_short: false };
    assert_eq!(
        rig.feed(LearnerInput::LogSearched { link: A, view }),
        [
            "2< Diff 0x300000002",
            "2< log (0x200000007, 0x300000001]",
            "2< Proposal 0x300000002",
            "2< Commit 0x300000002",
            "2< NewLeader 0x500000000"
        ]
    );
    rig.learner.handle(
        LearnerInput::Packet(Packet::with(PacketKind::Proposal, z(5, 1), entry(z(5, 1)).bytes)),
        rig.now,
    );
    rig.learner.handle(LearnerInput::Packet(Packet::bare(PacketKind::Commit, z(5, 1))), rig.now);
    rig.out();
    let whole = ["4< snapshot 0x500000001", "4< NewLeader 0x500000000"];
    assert_eq!(rig.registers(B, 8, Zxid(-1)), whole);
    let more = rig.registers(LinkId(6), 7, Zxid(-1));
    assert_eq!(more, ["6 closed: too many observers are synchronizing at the same time (the limit is 1)"]);
}

#[test]
fn followers_and_invalid_observers_are_rejected() {
    let mut rig = rig();
    let why = "2 closed: expected OBSERVERINFO as the first packet, but received FollowerInfo: this port \
        serves only observers";
    assert_eq!(rig.connect_learner(A, PacketKind::FollowerInfo, 3, 0), [why]);
    assert_eq!(
        rig.connect_learner(A, PacketKind::ObserverInfo, 9, 1),
        ["2 closed: the observer has a newer configuration than this member"]
    );
    let own = "2 closed: the observer identifies itself as server.2, which is the id of this member";
    assert_eq!(rig.connect_learner(A, PacketKind::ObserverInfo, 2, 0), [own]);
    // The observer got these commits from a faster follower, and must not be made to truncate them.
    let ahead = "2 closed: the observer has zxid 0x500000009 and is ahead of this member, which has \
        committed only up to 0x300000002";
    assert_eq!(rig.registers(A, 9, z(5, 9)), [ahead]);
    rig.add_observer(A, 9);
    assert_eq!(
        rig.from(A, Packet::bare(PacketKind::Commit, z(5, 1))),
        ["2 closed: the observer sent an unexpected Commit packet"]
    );
    rig.add_observer(A, 9);
    let again = rig.connect_learner(B, PacketKind::ObserverInfo, 9, 0);
    assert_eq!(
        again,
        ["2 closed: server.9 opened a new connection, which replaces this one", "4< LeaderInfo 0x500000000"]
    );
}

#[test]
fn replies_are_matched_to_requests_in_order() {
    let mut rig = rig();
    rig.add_observer(A, 9);
    assert_eq!(rig.request(A, 1), ["> Request 0xffffffffffffffff"]);
    assert_eq!(rig.request(A, 9), ["> Request 0xffffffffffffffff"]);
    let own = ForwardedRequest { session: SessionId(1), cxid: 1, op: 9, record: Bytes::new() };
    rig.learner.request(&own, Vec::new());
    rig.request(A, 9);
    rig.out();
    let sync = |rig: &mut Rig| rig.bare(PacketKind::Sync, Zxid::ZERO);
    assert_eq!(sync(&mut rig), ["2< Sync 0x0"]);
    assert_eq!(sync(&mut rig), ["synced"]);
    rig.feed(LearnerInput::ObserverLost { link: A });
    assert_eq!(sync(&mut rig), NOTHING, "the observer has disconnected");

    rig.add_observer(B, 8);
    let touch = |session| Touch { session: SessionId(session), timeout: 30 };
    rig.learner.revalidate(touch(5));
    let asks = |rig: &mut Rig, session| {
        rig.from(B, Packet::with(PacketKind::Revalidate, Zxid(-1), touch(session).encode()))
    };
    asks(&mut rig, 5);
    asks(&mut rig, 6);
    let word = |rig: &mut Rig, session, valid| {
        let data = Revalidation { session: SessionId(session), valid, moved: None }.encode();
        rig.with(PacketKind::Revalidate, Zxid(-1), data)
    };
    assert_eq!(
        word(&mut rig, 6, true),
        ["4< Revalidate 0xffffffffffffffff"],
        "sessions do not wait for each other"
    );
    assert_eq!(word(&mut rig, 5, true), ["revalidated 0x5 true"]);
    assert_eq!(word(&mut rig, 5, false), ["4< Revalidate 0xffffffffffffffff"]);
    assert_eq!(word(&mut rig, 5, false), ["revalidated 0x5 false"]);
}

#[test]
fn observers_are_pinged_and_their_sessions_are_reported_to_the_leader() {
    let mut rig = rig();
    rig.add_observer(A, 9);
    let touches = |list: &[(i64, i32)]| -> Vec<Touch> {
        list.iter().map(|&(id, timeout)| Touch { session: SessionId(id), timeout }).collect()
    };
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), ["2< Ping 0x300000002"]);
    let data = Touch::encode_list(&touches(&[(3, 30), (4, 40)]));
    assert_eq!(rig.from(A, Packet::with(PacketKind::Ping, z(3, 2), data)), NOTHING);
    rig.learner.pong(z(5, 0), &touches(&[(4, 44), (5, 50)]));
    let Some(LearnerOutput::Send(pong)) = rig.learner.poll_output() else { panic!("a pong") };
    let sent = Touch::decode_list(&pong.data.unwrap()).unwrap();
    assert_eq!(sent, touches(&[(3, 30), (4, 44), (5, 50)]));
    rig.learner.pong(z(5, 0), &[]);
    let Some(LearnerOutput::Send(pong)) = rig.learner.poll_output() else { panic!("a pong") };
    assert_eq!(pong.data, Some(Bytes::new()), "once");

    rig.now = rig.now + Duration::from_millis(4_999);
    rig.bare(PacketKind::Ping, z(5, 0));
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), ["2< Ping 0x300000002"]);
    rig.now = rig.now + Duration::from_millis(501);
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), ["2 closed: the observer was silent for too long (see initLimit and syncLimit)"]);
    assert!(rig.learner.poll_timeout() > Some(rig.now + Duration::from_millis(1000)), "nobody to ping");
}

#[test]
fn observers_are_not_pinged_while_a_zookeeper_leader_is_silent() {
    let mut rig = rig();
    rig.add_observer(A, 9);
    rig.now = rig.now + Duration::from_millis(1500);
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), NOTHING);
    rig.now = rig.now + Duration::from_millis(500);
    rig.bare(PacketKind::Ping, z(5, 0));
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), ["2< Ping 0x300000002"]);
}

#[test]
fn a_reconfiguration_is_relayed_to_observers() {
    let mut rig = rig();
    rig.add_observer(A, 9);
    let ensemble = Ensemble::parse("server.1=a:1:2:participant\nversion=500000001", false).unwrap();
    let header = TxnHeader { client_id: 1, cxid: 1, zxid: z(5, 1), time: 0, kind: kind::RECONFIG };
    let data = Some(Bytes::from(ensemble.to_string()));
    let txn = Txn::SetData { path: "/zookeeper/config".into(), data, version: -1 };
    let bytes: Bytes = Record { header, txn, digest: None }.to_bytes().into();
    rig.with(PacketKind::Proposal, z(5, 1), bytes.clone());
    let designated = encode_designated(ServerId(3));
    assert_eq!(decode_designated(&designated).unwrap(), ServerId(3));
    rig.learner.handle(
        LearnerInput::Packet(Packet::with(PacketKind::CommitAndActivate, z(5, 1), designated)),
        rig.now,
    );
    let Some(LearnerOutput::ToObserver { link: A, item: ToLearner::Packet(sent) }) =
        rig.learner.poll_output()
    else {
        panic!("the observer is told")
    };
    assert_eq!(sent.kind, PacketKind::InformAndActivate);
    let activation = Activation::decode(&sent.data.unwrap()).unwrap();
    assert_eq!(activation, Activation { leader: ServerId(3), txn: bytes });
    rig.learner.set_configuration(0x5_0000_0001, ensemble.to_string().into());
    let known = rig.connect_learner(B, PacketKind::ObserverInfo, 8, 0x5_0000_0001);
    assert_eq!(known, ["4< LeaderInfo 0x500000000"]);
}

#[test]
fn observers_are_accepted_only_while_the_follower_serves() {
    let mut rig = rig();
    rig.add_observer(A, 9);
    rig.bare(PacketKind::NewLeader, z(6, 0));
    assert!(!rig.learner.serves_observers());
    assert_eq!(rig.learner.observers(), [A], "their connections are closed with the role");
}

#[test]
fn an_observer_gets_a_snapshot_after_a_failed_sync_from_the_log() {
    let mut rig = rig();
    let view = LogView { floor: Some(z(2, 7)), next: Some(z(3, 1)), affordable: true, is_short: false };
    assert_eq!(rig.registers(A, 9, z(2, 7)), ["2 find 0x200000007"]);
    rig.feed(LearnerInput::LogSearched { link: A, view });
    rig.feed(LearnerInput::ObserverLost { link: A });
    let whole = ["4< snapshot 0x300000002", "4< NewLeader 0x500000000"];
    assert_eq!(rig.registers(B, 9, z(2, 7)), whole);
}

#[test]
fn only_an_observer_with_held_clients_gets_a_log_that_is_larger_than_a_snapshot() {
    let ack = Packet::with(PacketKind::AckEpoch, z(2, 7), encode_number(3)).with_truncation_offer();
    for (ack, gets_log) in [(ack.clone(), false), (ack.with_held_clients(), true)] {
        let mut rig = rig();
        rig.connect_learner(A, PacketKind::ObserverInfo, 9, 0);
        rig.from(A, ack);
        let view = LogView { floor: Some(z(2, 7)), next: Some(z(3, 1)), affordable: false, is_short: true };
        let sent = rig.feed(LearnerInput::LogSearched { link: A, view });
        assert_eq!(sent[0] == "2< Diff 0x300000002", gets_log, "{sent:?}");
    }
}
