//! Unit tests for the leader. Each test feeds it inputs and compares its outputs, which are rendered as lines
//! of text.

mod catch_up;
mod flow_control;
mod rounds;
mod service;
mod syncs;

use super::*;
use crate::config::quorum::Ensemble;
use crate::disk::Synced;
use crate::peer_proto::LearnerInfo;
use crate::peer_proto::payload::encode_number;
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::zab::quorum::Quorum;
use crate::zab::types::LogView;
use bytes::Bytes;
use std::sync::Arc;

const TICK: Duration = Duration::from_millis(1000);
const A: LinkId = LinkId(2);
const B: LinkId = LinkId(4);
const C: LinkId = LinkId(6);

const fn z(epoch: u32, counter: u32) -> Zxid {
    Zxid::new(epoch, counter)
}

fn durable<T>(value: T) -> Durable<T> {
    Durable::new(value, &Synced::by_disk())
}

pub(super) fn quorum(voters: &[u64], observers: &[u64], version: u64) -> Arc<Quorum> {
    let line = |id: &u64, role: &str| format!("server.{id}=h{id}:2888:3888:{role}\n");
    let voters: String = voters.iter().map(|id| line(id, "participant")).collect();
    let observers: String = observers.iter().map(|id| line(id, "observer")).collect();
    let text = format!("{voters}{observers}version={version:x}");
    Arc::new(Quorum::new(&Ensemble::parse(&text, false).unwrap()))
}

fn entry(zxid: Zxid) -> Proposal {
    let header = TxnHeader { client_id: 1, cxid: 1, zxid, time: 0, kind: kind::ERROR };
    let record = Record { header, txn: Txn::Error { err: -1 }, digest: None };
    Proposal { zxid, bytes: record.to_bytes().into() }
}

/// Returns a proposal that reconfigures the ensemble to `quorum`.
fn reconfiguration(zxid: Zxid, quorum: &Quorum) -> Proposal {
    let header = TxnHeader { client_id: 1, cxid: 1, zxid, time: 0, kind: kind::RECONFIG };
    let data = Some(Bytes::copy_from_slice(quorum.text().as_bytes()));
    let txn = Txn::SetData { path: "/zookeeper/config".into(), data, version: -1 };
    Proposal { zxid, bytes: Record { header, txn, digest: None }.to_bytes().into() }
}

struct Rig {
    leader: Leader,
    now: Instant,
}

impl Rig {
    /// Creates a leader with id 1, the transactions (3,1) and (3,2) in its log, and accepted epoch 4.
    fn new(voters: &[u64]) -> Rig {
        Rig::with(Quorums::from(quorum(voters, &[9], 0)), |_| {})
    }

    fn with(quorums: Quorums, adjust: impl FnOnce(&mut LeaderConfig)) -> Rig {
        let mut config = LeaderConfig {
            me: ServerId(1),
            tick: TICK,
            init_limit: 10,
            sync_limit: 5,
            ping_interval: TICK / 2,
            silence: None,
            force_snapshot: false,
            from_log: true,
            max_snap_syncs: 1,
            max_diff_syncs: 1,
            epoch_end: Zxid::EPOCH_END,
            reconfig: false,
            max_epoch_wait: None,
        };
        adjust(&mut config);
        let promises = DurableState {
            last_zxid: durable(z(3, 2)),
            current_epoch: durable(3),
            accepted_epoch: durable(4),
        };
        let window = CommitWindow::new(500, z(3, 2), vec![entry(z(3, 1)), entry(z(3, 2))]);
        let now = Instant::from_millis(1000);
        Rig { leader: Leader::new(config, quorums, promises, window, now), now }
    }

    fn feed(&mut self, input: LeaderInput) -> Vec<String> {
        self.leader.handle(input, self.now);
        self.out()
    }

    fn packet(&mut self, link: LinkId, packet: Packet) -> Vec<String> {
        self.feed(LeaderInput::Packet { link, packet })
    }

    fn out(&mut self) -> Vec<String> {
        let outputs = std::iter::from_fn(|| self.leader.poll_output()).map(show).collect();
        self.leader.check();
        outputs
    }

    fn introduce(&mut self, link: LinkId, id: i64, accepted: u32) -> Vec<String> {
        self.introduce_as(link, PacketKind::FollowerInfo, id, accepted, 0)
    }

    fn introduce_as(
        &mut self,
        link: LinkId,
        kind: PacketKind,
        id: i64,
        accepted: u32,
        version: i64,
    ) -> Vec<String> {
        self.feed(LeaderInput::Linked { link });
        let info = LearnerInfo::ours(ServerId(id), version).encode();
        self.packet(link, Packet::with(kind, z(accepted, 0), info))
    }

    fn ack_epoch(&mut self, link: LinkId, current: i32, last: Zxid) -> Vec<String> {
        self.packet(link, Packet::with(PacketKind::AckEpoch, last, encode_number(current)))
    }

    fn ack(&mut self, link: LinkId, zxid: Zxid) -> Vec<String> {
        self.packet(link, Packet::bare(PacketKind::Ack, zxid))
    }

    fn propose(&mut self, zxid: Zxid) -> Vec<String> {
        self.leader.propose(&entry(zxid), self.now);
        self.out()
    }

    /// Creates an established leader of epoch 5, with just enough followers for a quorum: server 2 on link
    /// `A` and, if needed, server 3 on link `B`.
    fn serving(voters: &[u64]) -> Rig {
        let mut rig = Rig::new(voters);
        rig.establish(&[(A, 2), (B, 3)][..(voters.len() / 2)]);
        rig
    }

    fn establish(&mut self, followers: &[(LinkId, i64)]) {
        for (link, id) in followers {
            self.introduce(*link, *id, 4);
        }
        self.feed(LeaderInput::Accepted(durable(5)));
        for (link, _) in followers {
            self.ack_epoch(*link, 3, z(3, 2));
        }
        self.feed(LeaderInput::Current(durable(5)));
        for (link, _) in followers {
            self.ack(*link, z(5, 0));
        }
        assert!(self.leader.is_serving());
        self.out();
    }

    /// Connects another learner to an established leader. The learner has not acknowledged NEWLEADER when
    /// this returns.
    fn join(&mut self, link: LinkId, kind: PacketKind, id: i64, last: Zxid) -> Vec<String> {
        self.introduce_as(link, kind, id, 5, 0);
        self.ack_epoch(link, -1, last)
    }

    /// Advances time by `ms` in steps of half a tick, and returns the outputs of all timers.
    fn wait(&mut self, ms: u64) -> Vec<String> {
        (0..ms / 500).flat_map(|_| self.pass(500)).collect()
    }

    fn pass(&mut self, ms: u64) -> Vec<String> {
        self.now = self.now + Duration::from_millis(ms);
        self.leader.timeout(self.now);
        self.out()
    }
}

fn show(output: LeaderOutput) -> String {
    match output {
        LeaderOutput::Send { link, item: ToLearner::Packet(p) } => {
            format!("{}< {:?} {}", link.0, p.kind, p.zxid)
        }
        LeaderOutput::Send { link, item: ToLearner::Log { after, upto } } => {
            format!("{}< log ({after}, {upto}]", link.0)
        }
        LeaderOutput::Send { link, item: ToLearner::Snapshot { zxid } } => {
            format!("{}< snapshot {zxid}", link.0)
        }
        LeaderOutput::Hangup { link, why } => format!("{} closed: {why}", link.0),
        LeaderOutput::PersistAccepted(e) => format!("accepted {e}"),
        LeaderOutput::PersistCurrent(e) => format!("current {e}"),
        LeaderOutput::FindInLog { link, zxid } => format!("{} find {zxid}", link.0),
        LeaderOutput::Established { epoch } => format!("established {epoch}"),
        LeaderOutput::Commit(z) => format!("commit {z}"),
        LeaderOutput::Request { link, request, .. } => format!("{} asks {}", link.0, request.cxid),
        LeaderOutput::Revalidate { link, touch, .. } => format!("{} revalidates {}", link.0, touch.session),
        LeaderOutput::Touched { server, touches } => format!("{server} touches {}", touches.len()),
        LeaderOutput::NewConfig { ensemble, active, .. } => {
            format!("config {:x} {}", ensemble.version, if active { "active" } else { "seen" })
        }
        LeaderOutput::HandedOver { to } => format!("handed over to {to}"),
        LeaderOutput::SyncConfirmed => "sync confirmed".to_owned(),
        LeaderOutput::HandOverFailed(why) => format!("kept: {why}"),
        LeaderOutput::StepDown(why) => format!("down: {why}"),
    }
}

#[test]
fn an_epoch_is_opened_and_established() {
    let mut rig = Rig::new(&[1, 2, 3]);
    assert_eq!(rig.out(), [""; 0]);
    assert_eq!(rig.introduce(A, 2, 6), ["accepted 7"], "one more than the highest accepted epoch");
    assert_eq!(rig.feed(LeaderInput::Accepted(durable(7))), ["2< LeaderInfo 0x700000000"]);
    assert_eq!(
        rig.ack_epoch(A, 3, z(3, 1)),
        [
            "current 7",
            "2< Diff 0x300000002",
            "2< Proposal 0x300000002",
            "2< Commit 0x300000002",
            "2< NewLeader 0x700000000"
        ]
    );
    assert_eq!(rig.ack(A, z(7, 0)), [""; 0], "the leader's own epoch is not durable");
    assert_eq!(
        rig.feed(LeaderInput::Current(durable(7))),
        ["established 7", "2< UpToDate 0xffffffffffffffff", "2< Ping 0x1"]
    );
    assert_eq!(rig.ack(A, z(7, 0)), [""; 0], "the second ACK of NEWLEADER is ignored");
}

#[test]
fn a_single_voter_waits_only_for_its_own_disk() {
    let mut rig = Rig::new(&[1]);
    assert_eq!(rig.out(), ["accepted 5"]);
    assert_eq!(rig.feed(LeaderInput::Accepted(durable(5))), ["current 5"]);
    assert_eq!(rig.feed(LeaderInput::Current(durable(5))), ["established 5"]);
    assert_eq!(rig.propose(z(5, 1)), [""; 0]);
    assert_eq!(rig.feed(LeaderInput::Logged(durable(z(5, 1)))), ["commit 0x500000001"]);
}

#[test]
fn a_learner_that_is_ahead_is_disconnected_and_not_counted() {
    let mut rig = Rig::new(&[1, 2, 3, 4, 5]);
    for (link, id) in [(A, 2), (B, 3), (C, 4)] {
        rig.introduce(link, id, 4);
    }
    rig.feed(LeaderInput::Accepted(durable(5)));
    let ahead = "the learner is ahead of this leader: it has zxid 0x300000003 with currentEpoch 3, and the \
                 leader has zxid 0x300000002 with currentEpoch 3";
    assert_eq!(rig.ack_epoch(A, 3, z(3, 3)), [format!("2 closed: {ahead}")]);
    assert_eq!(rig.ack_epoch(B, -1, z(3, 2)), [""; 0], "accepted before: not counted");
    assert_eq!(rig.ack_epoch(C, 0, Zxid(-1)), [""; 0], "a database that is not to be trusted");
    rig.introduce(A, 2, 4);
    assert_eq!(rig.ack_epoch(A, 2, z(3, 2)), [""; 0], "two of five");
    let out = {
        let d = LinkId(8);
        rig.introduce(d, 5, 4);
        rig.ack_epoch(d, 3, z(2, 9))
    };
    assert_eq!(out[0], "current 5");
    assert!(out.contains(&"6< snapshot 0x300000002".to_owned()), "{out:?}");
}

#[test]
fn invalid_and_duplicate_learners_are_disconnected() {
    let mut rig = Rig::new(&[1, 2, 3]);
    let later = rig.introduce_as(A, PacketKind::FollowerInfo, 2, 4, 0x300000009);
    assert_eq!(later, ["2 closed: the learner has a newer configuration than this member"]);
    assert_eq!(
        rig.introduce(A, 1, 4),
        ["2 closed: the learner identifies itself as server.1, which is the id of this member"]
    );
    rig.feed(LeaderInput::Linked { link: B });
    assert_eq!(
        rig.packet(B, Packet::bare(PacketKind::Request, Zxid(-1))),
        ["4 closed: expected FOLLOWERINFO or OBSERVERINFO as the first packet, but received Request"]
    );
    assert_eq!(rig.introduce(A, 2, 4), ["accepted 5"]);
    assert_eq!(
        rig.introduce(B, 2, 4),
        ["2 closed: server.2 opened a new connection, which replaces this one"]
    );
}

#[test]
fn a_proposal_goes_to_every_learner_whose_stream_has_begun() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.propose(z(5, 1));
    assert_eq!(
        rig.join(B, PacketKind::FollowerInfo, 3, z(3, 2)),
        ["4< Diff 0x300000002", "4< Proposal 0x500000001", "4< NewLeader 0x500000000"],
        "outstanding proposals are part of the sync stream"
    );
    assert_eq!(
        rig.propose(z(5, 2)),
        ["2< Proposal 0x500000002", "4< Proposal 0x500000002"],
        "before it acknowledged NEWLEADER"
    );
    rig.feed(LeaderInput::Logged(durable(z(5, 2))));
    assert_eq!(rig.ack(A, z(5, 1)), ["2< Commit 0x500000001", "4< Commit 0x500000001", "commit 0x500000001"]);
    assert_eq!(rig.ack(B, z(5, 0)), ["4< UpToDate 0xffffffffffffffff", "2< Ping 0x2", "4< Ping 0x2"]);
    let both = ["2< Commit 0x500000002", "4< Commit 0x500000002", "commit 0x500000002"];
    assert_eq!(rig.ack(B, z(5, 2)), both);
}

#[test]
fn commits_need_a_quorum_and_go_in_order() {
    let mut rig = Rig::serving(&[1, 2, 3, 4, 5]);
    for counter in 1..=3 {
        rig.propose(z(5, counter));
    }
    assert_eq!(rig.ack(A, z(5, 3)), [""; 0]);
    assert_eq!(rig.ack(B, z(5, 1)), [""; 0], "two of five");
    let first = ["2< Commit 0x500000001", "4< Commit 0x500000001", "commit 0x500000001"];
    assert_eq!(rig.feed(LeaderInput::Logged(durable(z(5, 2)))), first);
    assert_eq!(
        rig.ack(B, z(5, 3)).last().unwrap(),
        "commit 0x500000002",
        "commits stop at the last zxid that three members have"
    );
    let beyond = "4 closed: the learner acknowledged 0x500000004, which was never proposed";
    assert_eq!(rig.ack(B, z(5, 4)), [beyond]);
}

#[test]
fn observers_are_informed_and_not_counted() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    rig.join(B, PacketKind::ObserverInfo, 9, z(3, 2));
    assert_eq!(rig.ack(B, z(5, 0)), ["4< UpToDate 0xffffffffffffffff", "2< Ping 0x2", "4< Ping 0x2"]);
    assert_eq!(rig.propose(z(5, 1)), ["2< Proposal 0x500000001"]);
    assert_eq!(rig.ack(B, z(5, 1)), [""; 0]);
    rig.feed(LeaderInput::Logged(durable(z(5, 1))));
    assert_eq!(rig.ack(A, z(5, 1)), ["2< Commit 0x500000001", "4< Inform 0x500000001", "commit 0x500000001"]);
}

#[test]
fn streams_from_disk_and_snapshots() {
    let mut rig = Rig::serving(&[1, 2, 3]);
    assert_eq!(rig.join(B, PacketKind::FollowerInfo, 3, z(2, 7)), ["4 find 0x200000007"]);
    let view = LogView { floor: Some(z(2, 7)), next: Some(z(3, 1)), affordable: true, is_short: false };
    assert_eq!(
        rig.feed(LeaderInput::LogSearched { link: B, view }),
        [
            "4< Diff 0x300000002",
            "4< log (0x200000007, 0x300000001]",
            "4< Proposal 0x300000002",
            "4< Commit 0x300000002"
        ]
    );
    assert_eq!(rig.feed(LeaderInput::Sent { link: B }), ["4< NewLeader 0x500000000"]);
    assert_eq!(
        rig.join(B, PacketKind::FollowerInfo, 3, z(4, 7)),
        ["4< Trunc 0x300000002", "4< NewLeader 0x500000000"]
    );
    assert_eq!(rig.join(B, PacketKind::FollowerInfo, 3, Zxid(-1)), ["4< snapshot 0x300000002"]);
    assert_eq!(rig.feed(LeaderInput::Sent { link: B }), ["4< NewLeader 0x500000000"]);
    assert_eq!(
        rig.join(C, PacketKind::ObserverInfo, 9, Zxid(-1)),
        ["6 closed: too many learners are synchronizing at the same time (the limit is 1)"],
        "followers count towards the limit, but only observers are rejected"
    );
}

#[test]
fn a_looking_supporter_deposes_the_leader_only_after_max_epoch_wait() {
    let disloyal = |after: Option<u64>| {
        let quorums = Quorums::from(quorum(&[1, 2, 3], &[], 0));
        let mut rig = Rig::with(quorums, |c| c.max_epoch_wait = after.map(Duration::from_millis));
        rig.leader.set_supporters([1, 2].map(ServerId).into());
        rig
    };
    let looks = |rig: &mut Rig, voter: i64, ms: u64| {
        rig.now = rig.now + Duration::from_millis(ms);
        let _gave_up = rig.leader.report_looking_voter(ServerId(voter), rig.now);
        rig.out()
    };
    let mut rig = disloyal(Some(500));
    assert_eq!(looks(&mut rig, 2, 500), [""; 0], "the limit has not been exceeded yet");
    assert_eq!(looks(&mut rig, 3, 100), [""; 0], "it did not vote for this member");
    let why = "down: server.2 voted for this member but has started a new election, and no quorum connected \
        within maxTimeToWaitForEpoch";
    assert_eq!(looks(&mut rig, 2, 100), [why]);
    assert_eq!(looks(&mut disloyal(None), 2, 9_000), [""; 0], "off by default");
    let mut rig = Rig::serving(&[1, 2, 3]);
    assert_eq!(looks(&mut rig, 2, 9_000), [""; 0], "a quorum follows");
}
