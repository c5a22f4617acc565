//! Unit tests for the learner. Each test feeds it inputs and compares its outputs, which are rendered as
//! lines of text.

use super::*;
use crate::disk::{Durable, Synced};
use crate::peer_proto::Revalidation;
use crate::peer_proto::payload::{PROTOCOL, encode_number};
use crate::txn::{Record, Txn, TxnHeader, kind};
use crate::types::SessionId;
use crate::zab::leader::ToLearner;
use bytes::Bytes;

pub(super) const fn z(epoch: u32, counter: u32) -> Zxid {
    Zxid::new(epoch, counter)
}

pub(super) fn durable<T>(value: T) -> Durable<T> {
    Durable::new(value, &Synced::by_disk())
}

pub(super) fn entry(zxid: Zxid) -> Proposal {
    let header = TxnHeader { client_id: 1, cxid: 1, zxid, time: 0, kind: kind::ERROR };
    let record = Record { header, txn: Txn::Error { err: -1 }, digest: None };
    Proposal { zxid, bytes: record.to_bytes().into() }
}

pub(super) struct Rig {
    pub learner: Learner,
    pub now: Instant,
}

impl Rig {
    /// Creates a learner with id 2, the transactions (3,1) and (3,2) in its log, and accepted epoch 4.
    fn new(observer: bool) -> Rig {
        Rig::with_relay(observer, None)
    }

    fn with_relay(observer: bool, relay: Option<RelayConfig>) -> Rig {
        let config = LearnerConfig {
            me: ServerId(2),
            observer,
            config_version: 0,
            tick: Duration::from_millis(1000),
            init_limit: 10,
            sync_limit: 5,
            silence: None,
            reconfig: false,
            request_snapshot: false,
            relay,
        };
        let promises = DurableState {
            last_zxid: durable(z(3, 2)),
            current_epoch: durable(3),
            accepted_epoch: durable(4),
        };
        let window = CommitWindow::new(500, z(3, 2), vec![entry(z(3, 1)), entry(z(3, 2))]);
        let now = Instant::from_millis(1000);
        Rig { learner: Learner::new(config, promises, window, now), now }
    }

    pub(super) fn feed(&mut self, input: LearnerInput) -> Vec<String> {
        self.learner.handle(input, self.now);
        self.out()
    }

    pub(super) fn out(&mut self) -> Vec<String> {
        let outputs = std::iter::from_fn(|| self.learner.poll_output()).map(show).collect();
        self.learner.check();
        outputs
    }

    pub(super) fn bare(&mut self, kind: PacketKind, zxid: Zxid) -> Vec<String> {
        self.feed(LearnerInput::Packet(Packet::bare(kind, zxid)))
    }

    pub(super) fn with(&mut self, kind: PacketKind, zxid: Zxid, data: Bytes) -> Vec<String> {
        self.feed(LearnerInput::Packet(Packet::with(kind, zxid, data)))
    }

    pub(super) fn proposal(&mut self, zxid: Zxid) -> Vec<String> {
        self.with(PacketKind::Proposal, zxid, entry(zxid).bytes)
    }

    fn leader_info(&mut self, epoch: u32) -> Vec<String> {
        self.with(PacketKind::LeaderInfo, z(epoch, 0), encode_number(PROTOCOL))
    }

    /// Creates a learner that has accepted epoch 5.
    fn registered(observer: bool) -> Rig {
        Rig::new(observer).accepts()
    }

    fn accepts(self) -> Rig {
        let mut rig = self;
        rig.feed(LearnerInput::Linked);
        rig.leader_info(5);
        rig.feed(LearnerInput::Accepted(durable(5)));
        rig
    }

    /// Creates a learner that serves clients and has no pending proposals.
    fn serving(observer: bool) -> Rig {
        Rig::registered(observer).serves()
    }

    /// Creates a follower that serves observers and has no pending proposals.
    pub(super) fn relaying(relay: RelayConfig) -> Rig {
        Rig::with_relay(false, Some(relay)).accepts().serves()
    }

    fn serves(self) -> Rig {
        let mut rig = self;
        rig.bare(PacketKind::Diff, z(3, 2));
        rig.bare(PacketKind::NewLeader, z(5, 0));
        rig.feed(LearnerInput::Current(durable(5)));
        rig.bare(PacketKind::UpToDate, Zxid(-1));
        assert!(rig.learner.is_serving());
        rig
    }
}

pub(super) fn show(output: LearnerOutput) -> String {
    match output {
        LearnerOutput::Send(p) => format!("> {:?} {}", p.kind, p.zxid),
        LearnerOutput::PersistAccepted(e) => format!("accepted {e}"),
        LearnerOutput::PersistCurrent(e) => format!("current {e}"),
        LearnerOutput::Append(p) => format!("append {}", p.zxid),
        LearnerOutput::Truncate(z) => format!("truncate {z}"),
        LearnerOutput::Install(z) => format!("install {z}"),
        LearnerOutput::Commit(z) => format!("commit {z}"),
        LearnerOutput::Serve { epoch } => format!("serve {epoch}"),
        LearnerOutput::Revalidated(r) => format!("revalidated {} {}", r.session, r.valid),
        LearnerOutput::Synced => "synced".into(),
        LearnerOutput::WantTouches { zxid } => format!("touches for {zxid}"),
        LearnerOutput::ConfigSeen(e) => format!("config {:x} seen", e.version),
        LearnerOutput::ConfigActive { ensemble, .. } => format!("config {:x} active", ensemble.version),
        LearnerOutput::ToObserver { link, item: ToLearner::Packet(p) } => {
            format!("{}< {:?} {}", link.0, p.kind, p.zxid)
        }
        LearnerOutput::ToObserver { link, item: ToLearner::Snapshot { zxid } } => {
            format!("{}< snapshot {zxid}", link.0)
        }
        LearnerOutput::ToObserver { link, item: ToLearner::Log { after, upto } } => {
            format!("{}< log ({after}, {upto}]", link.0)
        }
        LearnerOutput::HangUp { link, why } => format!("{} closed: {why}", link.0),
        LearnerOutput::FindInLog { link, zxid } => format!("{} find {zxid}", link.0),
        LearnerOutput::Leave(why) => format!("leave: {why}"),
    }
}

#[test]
fn epochs_are_accepted_once_and_durably() {
    let mut rig = Rig::new(false);
    assert_eq!(rig.feed(LearnerInput::Linked), ["> FollowerInfo 0x400000000"]);
    assert_eq!(rig.leader_info(5), ["accepted 5"]);
    assert_eq!(rig.feed(LearnerInput::Accepted(durable(5))), ["> AckEpoch 0x300000002"]);

    let mut rig = Rig::new(false);
    rig.feed(LearnerInput::Linked);
    rig.learner.handle(
        LearnerInput::Packet(Packet::with(PacketKind::LeaderInfo, z(4, 0), encode_number(PROTOCOL))),
        rig.now,
    );
    let Some(LearnerOutput::Send(ack)) = rig.learner.poll_output() else { panic!("an ACKEPOCH") };
    assert_eq!(ack.data, Some(encode_number(-1)), "accepted before: not to be counted again");

    let mut rig = Rig::new(true);
    assert_eq!(rig.feed(LearnerInput::Linked), ["> ObserverInfo 0x400000000"]);
    assert_eq!(
        rig.leader_info(3),
        ["leave: the leader proposed epoch 3, but this member has already accepted epoch 4"]
    );
}

#[test]
fn newleader_is_acknowledged_when_history_and_then_epoch_are_durable() {
    let mut rig = Rig::registered(false);
    assert_eq!(rig.bare(PacketKind::Diff, z(3, 4)), [""; 0]);
    assert_eq!(rig.proposal(z(3, 3)), ["append 0x300000003"]);
    assert_eq!(rig.bare(PacketKind::Commit, z(3, 3)), ["commit 0x300000003"]);
    assert_eq!(rig.proposal(z(3, 4)), ["append 0x300000004"], "not committed");
    assert_eq!(
        rig.bare(PacketKind::NewLeader, z(5, 0)),
        ["current 5"],
        "the epoch is written after the appends"
    );
    assert_eq!(rig.bare(PacketKind::Ping, z(3, 4)), [""; 0], "pings are not answered yet");
    assert_eq!(rig.feed(LearnerInput::Logged(durable(z(3, 3)))), [""; 0]);
    assert_eq!(rig.feed(LearnerInput::Current(durable(5))), [""; 0], "the history is not durable");
    assert_eq!(
        rig.feed(LearnerInput::Logged(durable(z(3, 4)))),
        ["> Ack 0x500000000", "> Ack 0x300000004"],
        "the committed transaction needs no ACK"
    );
    assert_eq!(rig.bare(PacketKind::Commit, z(3, 4)), ["commit 0x300000004"], "before UPTODATE");
    assert_eq!(rig.bare(PacketKind::UpToDate, Zxid(-1)), ["> Ack 0x500000000", "serve 5"]);
}

#[test]
fn proposals_are_acknowledged_one_by_one_when_durable() {
    let mut rig = Rig::serving(false);
    for counter in 1..=3 {
        assert_eq!(rig.proposal(z(5, counter)), [format!("append {}", z(5, counter))]);
    }
    assert_eq!(rig.bare(PacketKind::Commit, z(5, 1)), ["commit 0x500000001"], "others were faster");
    assert_eq!(rig.feed(LearnerInput::Logged(durable(z(5, 2)))), ["> Ack 0x500000001", "> Ack 0x500000002"]);
    assert_eq!(rig.feed(LearnerInput::Logged(durable(z(5, 3)))), ["> Ack 0x500000003"]);
}

#[test]
fn gaps_and_out_of_order_commits_end_the_role() {
    let mut rig = Rig::serving(false);
    assert_eq!(
        rig.proposal(z(5, 2)),
        ["leave: the leader sent 0x500000002, which does not directly follow the last local transaction, \
             0x300000002"]
    );
    let mut rig = Rig::serving(false);
    rig.proposal(z(5, 1));
    rig.proposal(z(5, 2));
    assert_eq!(
        rig.bare(PacketKind::Commit, z(5, 2)),
        ["leave: the leader committed 0x500000002, but the next uncommitted transaction here is 0x500000001"]
    );
    let mut rig = Rig::serving(false);
    let foreign = rig.with(PacketKind::Proposal, z(5, 1), entry(z(5, 9)).bytes);
    assert_eq!(
        foreign,
        ["leave: the leader sent proposal 0x500000001, but the transaction in it has a different zxid"]
    );
    let mut rig = Rig::serving(false);
    rig.proposal(z(5, 1));
    assert!(rig.proposal(z(5, 1))[0].starts_with("leave: "), "a duplicate in service");
}

#[test]
fn after_trunc_packets_wait_until_the_database_is_reloaded() {
    let mut rig = Rig::registered(false);
    assert_eq!(rig.bare(PacketKind::Trunc, z(3, 1)), ["truncate 0x300000001"]);
    assert_eq!(rig.proposal(z(4, 1)), [""; 0]);
    assert_eq!(rig.bare(PacketKind::NewLeader, z(5, 0)), [""; 0]);
    let last = durable(z(3, 1));
    let window = vec![entry(z(3, 1))];
    assert_eq!(rig.feed(LearnerInput::Reloaded { last, window }), ["append 0x400000001", "current 5"]);

    let mut rig = Rig::registered(false);
    rig.bare(PacketKind::Trunc, z(3, 1));
    let elsewhere = LearnerInput::Reloaded { last: durable(z(2, 9)), window: Vec::new() };
    let why = "leave: the leader asked to truncate the log to 0x300000001, but after truncation it ends at \
        0x200000009";
    assert_eq!(rig.feed(elsewhere), [why]);

    let mut rig = Rig::registered(false);
    rig.bare(PacketKind::Trunc, z(3, 0));
    let before = LearnerInput::Reloaded { last: durable(z(2, 9)), window: Vec::new() };
    assert_eq!(rig.feed(before), [""; 0], "the start of an epoch is never in a log");
    assert_eq!(rig.proposal(z(3, 1)), ["append 0x300000001"]);
}

#[test]
fn transactions_in_the_snapshot_are_not_appended_again() {
    let mut rig = Rig::registered(false);
    assert_eq!(rig.bare(PacketKind::Snap, z(4, 2)), [""; 0]);
    assert_eq!(rig.feed(LearnerInput::SnapshotReceived(z(4, 2))), ["install 0x400000002"]);
    rig.proposal(z(4, 2));
    rig.bare(PacketKind::Commit, z(4, 2));
    rig.proposal(z(4, 3));
    let reloaded = LearnerInput::Reloaded { last: durable(z(4, 2)), window: Vec::new() };
    assert_eq!(rig.feed(reloaded), ["append 0x400000003"]);
    rig.bare(PacketKind::NewLeader, z(5, 0));
    rig.feed(LearnerInput::Current(durable(5)));
    assert_eq!(rig.feed(LearnerInput::Logged(durable(z(4, 3)))), ["> Ack 0x500000000", "> Ack 0x400000003"]);
}

#[test]
fn data_from_a_later_epoch_than_the_leaders_is_rejected() {
    let mut rig = Rig::serving(false);
    let why = "leave: the leader sent 0x600000001, which belongs to a later epoch than its own epoch 5";
    assert_eq!(rig.proposal(z(6, 1)), [why]);
    for zxid in [z(6, 0), Zxid(-1)] {
        let mut rig = Rig::registered(false);
        assert_eq!(
            rig.bare(PacketKind::Snap, zxid),
            [format!(
                "leave: the leader announced a snapshot with zxid {zxid}, which is not valid in epoch 5"
            )]
        );
    }
}

#[test]
fn observers_log_what_is_committed() {
    let mut rig = Rig::serving(true);
    assert_eq!(rig.proposal(z(5, 1)), [""; 0], "observers ignore proposals");
    assert_eq!(
        rig.with(PacketKind::Inform, z(5, 1), entry(z(5, 1)).bytes),
        ["append 0x500000001", "commit 0x500000001"]
    );
    assert_eq!(rig.feed(LearnerInput::Logged(durable(z(5, 1)))), [""; 0]);
}

#[test]
fn a_serving_learner_handles_pings_syncs_and_revalidations() {
    let mut rig = Rig::serving(false);
    assert_eq!(rig.bare(PacketKind::Ping, z(5, 7)), ["touches for 0x500000007"]);
    rig.learner.pong(z(5, 7), &[Touch { session: SessionId(1), timeout: 5 }]);
    assert_eq!(rig.out(), ["> Ping 0x500000007"]);
    rig.proposal(z(5, 1));
    rig.learner.handle(LearnerInput::Packet(Packet::bare(PacketKind::Commit, z(5, 1))), rig.now);
    rig.learner.handle(LearnerInput::Packet(Packet::bare(PacketKind::Sync, Zxid::ZERO)), rig.now);
    assert_eq!(rig.out(), ["commit 0x500000001", "synced"], "a sync sees what came before it");
    let word = Revalidation { session: SessionId(9), valid: false, moved: None };
    assert_eq!(rig.with(PacketKind::Revalidate, Zxid(-1), word.encode()), ["revalidated 0x9 false"]);
    assert!(rig.bare(PacketKind::UpToDate, Zxid(-1))[0].starts_with("leave: "));
}

#[test]
fn the_learner_leaves_a_silent_leader_but_not_during_a_snapshot_transfer() {
    let mut rig = Rig::serving(false);
    rig.now = rig.now + Duration::from_millis(4_999);
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), [""; 0]);
    rig.now = rig.now + Duration::from_millis(1);
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), ["leave: the leader sent nothing within syncLimit"]);

    let mut rig = Rig::registered(false);
    rig.bare(PacketKind::Snap, z(4, 2));
    for _ in 0..5 {
        rig.now = rig.now + Duration::from_millis(9_000);
        rig.learner.timeout(rig.now);
        assert_eq!(rig.feed(LearnerInput::Progress), [""; 0]);
    }
    rig.now = rig.now + Duration::from_millis(10_000);
    rig.learner.timeout(rig.now);
    assert_eq!(rig.out(), ["leave: the leader sent nothing within initLimit"]);
}
