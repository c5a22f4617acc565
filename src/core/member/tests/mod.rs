//! Tests in which members elect a leader, serve clients, fail and restart, connected by the in-memory network
//! in `net`.

mod discarded;
mod founding;
mod full_disks;
mod hold;
mod lag;
mod last_copy;
mod last_copy_model;
mod lease;
mod memory;
mod moves;
mod net;
mod observers;
mod outages;
mod reconfig;
mod sites;
mod unrecorded_copy;
mod wrong_leader;

use super::*;
use crate::jute::Reader;
use crate::proto::{ConnectRequest, ConnectResponse, CreateKind, OpCode, ReplyHeader, Request as Asked};
use crate::replica::{Accepted, Conn, DiskDone, StorageState, TreeCheck, Wake, accept};
use crate::types::{Acl, ConnId, ServerId, ServerRole, SessionId, Zxid, mutant};
use net::Cluster;
use std::sync::Arc;
use std::time::Duration;

struct NoWake;
impl Wake for NoWake {
    fn wake(&self) {}
}

/// A client that is connected to one member.
struct Client {
    server: i64,
    conn: Arc<Conn>,
    xid: i32,
}

impl Cluster {
    fn feed(&mut self, server: i64, conn: &Arc<Conn>, body: &[u8]) {
        let shared = self.servers[&server].member.shared();
        match accept(&shared, conn, body, self.now.mono, self.now, false) {
            Accepted::ToCore(input) => self.deliver(server, MemberInput::Client(input)),
            Accepted::Answered => {}
            other => panic!("{other:?}"),
        }
        self.settle();
    }

    fn connect(&mut self, server: i64) -> Client {
        self.open(server, SessionId::NONE, 20_000)
    }

    /// Resumes `session`, or opens a new session if it is `SessionId::NONE`.
    fn open(&mut self, server: i64, session: SessionId, timeout: i32) -> Client {
        self.try_open(server, session, timeout, false).expect("an answer to connect").0
    }

    /// Like [`Cluster::open`], but returns `None` if the member does not respond.
    fn try_open(
        &mut self,
        server: i64,
        session: SessionId,
        timeout: i32,
        accepts_read_only: bool,
    ) -> Option<(Client, ConnectResponse)> {
        let peer = "127.0.0.1:4000".parse().unwrap();
        let conn = Conn::new(ConnId(self.now.mono.0), peer, false, self.now, Arc::new(NoWake));
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout,
            session_id: session.0,
            password: crate::session::password(session).to_vec(),
            read_only: Some(accepts_read_only),
        };
        let mut frame = Vec::new();
        request.encode(&mut frame);
        self.feed(server, &conn, &frame[4..]);
        let response = ConnectResponse::decode(&frames(&conn).pop()?).unwrap();
        assert_ne!(response.session_id, 0);
        if session != SessionId::NONE {
            // A learner lifts the barrier in the step after the one that applies the move.
            self.advance(1);
        }
        self.now.mono = self.now.mono + std::time::Duration::from_millis(1);
        Some((Client { server, conn, xid: 0 }, response))
    }

    /// Sends one request, and returns the error code of its reply, or `None` if there is no reply yet.
    fn request(&mut self, client: &mut Client, op: OpCode, request: &Asked<'_>) -> Option<i32> {
        client.xid += 1;
        let mut body = Vec::new();
        let mut w = crate::jute::Writer::new(&mut body);
        w.i32(client.xid);
        w.i32(op.number());
        request.encode_record(&mut body);
        self.feed(client.server, &client.conn, &body);
        let frame = frames(&client.conn).pop()?;
        let header = ReplyHeader::decode(&mut Reader::new(&frame)).unwrap();
        assert_eq!(header.xid, client.xid);
        Some(header.err)
    }

    fn create(&mut self, client: &mut Client, path: &str) -> Option<i32> {
        let acl = vec![Acl::open()];
        let kind = CreateKind::Create;
        let request = Asked::Create { kind, path: path.into(), data: Some(b"d"), acl, flags: 0 };
        self.request(client, OpCode::Create, &request)
    }

    fn exists(&self, server: i64, path: &str) -> bool {
        self.servers[&server].member.shared().store().tree.find(path).is_some()
    }

    /// Asserts that all members have the same last zxid, digest and number of sessions.
    fn assert_converged(&mut self) {
        self.advance(50);
        let shown = |s: &net::Server| {
            let shared = s.member.shared();
            let store = shared.store();
            (store.tree.last_zxid(), store.tree.digest(), store.sessions.len())
        };
        let all: Vec<_> = self.servers.values().map(shown).collect();
        assert!(all.windows(2).all(|w| w[0] == w[1]), "{all:?}");
    }
}

fn frames(conn: &Conn) -> Vec<Vec<u8>> {
    let mut bytes = Vec::new();
    conn.take_outgoing(&mut bytes);
    let mut out = Vec::new();
    let mut r = Reader::new(&bytes);
    while !r.is_empty() {
        out.push(r.buffer().unwrap().unwrap().to_vec());
    }
    out
}

/// Returns the xid and the error code of every frame that the client has received.
fn received(client: &Client) -> Vec<(i32, i32)> {
    let header = |frame: Vec<u8>| ReplyHeader::decode(&mut Reader::new(&frame)).unwrap();
    frames(&client.conn).into_iter().map(header).map(|header| (header.xid, header.err)).collect()
}

#[test]
fn three_members_elect_write_through_followers_lose_the_leader_and_go_on() {
    let mut cluster = Cluster::new(3, |_| {});
    let leader = cluster.elect();
    assert_eq!(leader, 3, "with equal histories, the highest server id wins");
    let mut one = cluster.connect(1);
    let mut three = cluster.connect(3);
    assert_eq!(cluster.create(&mut one, "/a"), Some(0), "through a follower");
    assert_eq!(cluster.create(&mut three, "/b"), Some(0), "at the leader");
    assert_eq!(cluster.create(&mut one, "/b"), Some(-110));
    assert_eq!(cluster.request(&mut one, OpCode::Sync, &Asked::Sync { path: "/".into() }), Some(0));
    cluster.assert_converged();
    assert!(cluster.exists(2, "/a") && cluster.exists(2, "/b"));

    cluster.kill(3);
    let leader = cluster.elect();
    assert_eq!(leader, 2);
    let mut one = cluster.connect(1);
    assert_eq!(cluster.create(&mut one, "/c"), Some(0));
    cluster.start(3);
    cluster.elect();
    cluster.assert_converged();
    assert!(cluster.exists(3, "/a") && cluster.exists(3, "/c"), "the restarted member has caught up");
}

#[test]
fn a_new_leader_needs_no_timer() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    let before = cluster.now.mono;
    cluster.kill(3);
    cluster.settle();
    assert_eq!(
        cluster.leader(),
        Some(2),
        "after kill -9, the election needs only messages and syncs, and no timeout"
    );
    cluster.start(3);
    cluster.elect();
    let before_transfer = cluster.now.mono;
    cluster.deliver(2, MemberInput::Transfer { to: Some(ServerId(1)) });
    cluster.settle();
    assert_eq!(cluster.leader(), Some(1), "after a leadership transfer with all members running");
    cluster.deliver(1, MemberInput::Stop);
    cluster.settle();
    cluster.kill(1);
    cluster.settle();
    assert!(cluster.leader().is_some(), "after a stop");
    assert_eq!(cluster.now.mono, before_transfer);
    assert!(before < before_transfer);
}

#[test]
fn without_a_quorum_nothing_is_acknowledged() {
    let mut cluster = Cluster::new(3, |_| {});
    let leader = cluster.elect();
    let mut client = cluster.connect(leader);
    let others: Vec<i64> = (1..=3).filter(|id| *id != leader).collect();
    for id in &others {
        cluster.kill(*id);
    }
    assert_eq!(cluster.create(&mut client, "/lost"), None);
    cluster.advance(10_000);
    assert_eq!(cluster.servers[&leader].member.role(), ServerRole::Looking, "it stepped down");
    for id in &others {
        cluster.start(*id);
    }
    let leader = cluster.elect();
    cluster.assert_converged();
    let mut client = cluster.connect(leader);
    // The old leader had logged the write durably, so it became part of the history. A write that was never
    // acknowledged may still take effect.
    assert_eq!(cluster.create(&mut client, "/lost"), Some(-110));
}

#[test]
fn a_member_whose_tree_is_in_doubt_leads_only_if_the_others_are_in_doubt_too() {
    for (doubted, leaders) in [(&[3][..], 1..=2), (&[1, 2, 3], 1..=3)] {
        let mut cluster = Cluster::new(3, |_| {});
        cluster.elect();
        let mut client = cluster.connect(1);
        assert_eq!(cluster.create(&mut client, "/before"), Some(0));
        (1..=3).for_each(|id| cluster.kill(id));
        (1..=3).for_each(|id| cluster.start(id));
        doubted.iter().for_each(|id| {
            cluster.servers.get_mut(id).unwrap().member.replica_mut().set_tree_check(TreeCheck::InDoubt)
        });
        cluster.elect();
        cluster.advance(1000);
        assert!(leaders.contains(&cluster.elect()), "{doubted:?}");
        assert!(cluster.servers[&3].roles.iter().any(|change| change.role == ServerRole::Leader));
        let mut client = cluster.connect(1);
        assert_eq!(cluster.create(&mut client, "/after"), Some(0));
        cluster.assert_converged();
    }
}

#[test]
fn two_members_whose_trees_are_in_doubt_do_not_hand_the_leadership_to_each_other() {
    mutant::assert_detects(&["doubted-successor"], || {
        let mut cluster = Cluster::mixed(5, 0, &[5], |_| {});
        assert_eq!(cluster.elect(), 5);
        for id in [3, 4] {
            cluster.servers.get_mut(&id).unwrap().member.replica_mut().set_tree_check(TreeCheck::InDoubt);
        }
        cluster.kill(1);
        cluster.kill(5);
        cluster.advance(5000);
        assert_eq!(cluster.leader(), Some(2));
    });
}

#[test]
fn a_quorum_whose_trees_are_all_in_doubt_needs_only_one_election() {
    let mut cluster = Cluster::mixed(3, 0, &[3], |_| {});
    assert_eq!(cluster.elect(), 3);
    for id in [1, 2] {
        cluster.servers.get_mut(&id).unwrap().member.replica_mut().set_tree_check(TreeCheck::InDoubt);
    }
    cluster.kill(3);
    cluster.advance(5000);
    assert_eq!(cluster.leader(), Some(2));
    assert_eq!(cluster.servers[&2].member.status().epoch, 2);
}

#[test]
fn only_a_confirmed_successor_repairs_a_tree_in_doubt_without_a_client() {
    use crate::disk::Disk;
    for is_confirmed in [true, false] {
        let mut cluster = Cluster::new(3, |_| {});
        cluster.elect();
        let mut client = cluster.connect(1);
        assert_eq!(cluster.create(&mut client, "/a"), Some(0));
        (1..=3).for_each(|id| cluster.kill(id));
        // Without a lineage, ZooKeeper may have written the history.
        for disk in cluster.disks.values() {
            disk.remove("/data/version-2/oxkeeper.lineage".as_ref()).unwrap();
        }
        (1..=3).for_each(|id| cluster.start(id));
        corrupt_tree(&cluster, 3);
        for (id, server) in &mut cluster.servers {
            if *id == 3 {
                server.member.replica_mut().set_tree_check(TreeCheck::InDoubt);
            } else if !is_confirmed {
                server.member.replica_mut().set_tree_check(TreeCheck::Undecided);
            }
        }
        cluster.elect();
        cluster.advance(1000);
        assert_ne!(cluster.elect(), 3);
        assert_eq!(cluster.servers[&3].roles.iter().any(has_diverged), is_confirmed);
        if is_confirmed {
            cluster.assert_converged();
        }
    }
}

#[test]
fn a_single_voter_becomes_the_leader() {
    let mut cluster = Cluster::new(1, |_| {});
    assert_eq!(cluster.elect(), 1);
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/a"), Some(0));
    cluster.kill(1);
    cluster.start(1);
    cluster.elect();
    assert!(cluster.exists(1, "/a"));
}

#[test]
fn a_transfer_is_answered_when_the_role_ends_before_it_completes() {
    for request in [MemberInput::Transfer { to: None }, MemberInput::Stop] {
        let mut cluster = Cluster::new(3, |_| {});
        let leader = cluster.elect();
        cluster.deliver(leader, request);
        cluster.deliver(leader, MemberInput::Disk(DiskDone::Failed("I/O error".into())));
        cluster.settle();
        let expected = TransferError::Interrupted(RoleEnd::DiskError("I/O error".into()));
        assert_eq!(cluster.servers[&leader].transferred, [Err(expected)]);
    }
}

#[test]
fn a_second_transfer_request_does_not_take_the_result_of_the_first() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    cluster.deliver(3, MemberInput::Transfer { to: Some(ServerId(1)) });
    cluster.deliver(3, MemberInput::Transfer { to: Some(ServerId(2)) });
    cluster.settle();
    assert_eq!(cluster.servers[&3].transferred, [Err(TransferError::EarlierRequestPending), Ok(())]);
    assert_eq!(cluster.elect(), 1);
}

#[test]
fn a_shutdown_during_a_transfer_answers_both_requests() {
    let mut cluster = Cluster::new(3, |_| {});
    let leader = cluster.elect();
    cluster.deliver(leader, MemberInput::Transfer { to: None });
    cluster.deliver(leader, MemberInput::Stop);
    cluster.settle();
    let interrupted = TransferError::Interrupted(RoleEnd::Stopping);
    assert_eq!(cluster.servers[&leader].transferred, [Err(interrupted), Ok(())]);
}

#[test]
fn the_leadership_is_handed_over_on_request_and_at_stop() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/a"), Some(0));
    cluster.deliver(3, MemberInput::Transfer { to: Some(ServerId(1)) });
    cluster.settle();
    assert_eq!(cluster.servers[&3].transferred, [Ok(())]);
    assert_eq!(cluster.elect(), 1, "the requested member leads, although it has the lowest id");
    cluster.deliver(2, MemberInput::Transfer { to: None });
    cluster.settle();
    assert_eq!(cluster.servers[&2].transferred, [Err(TransferError::NotLeader)]);
    cluster.deliver(1, MemberInput::Stop);
    cluster.settle();
    assert_eq!(cluster.servers[&1].member.role(), ServerRole::Stopped);
    cluster.kill(1);
    assert_ne!(cluster.elect(), 1);
    cluster.assert_converged();
}

#[test]
fn a_member_with_a_full_disk_rejoins_when_its_log_can_be_written_again() {
    let mut cluster = Cluster::new(3, |_| {});
    cluster.elect();
    let word = |waiting| {
        let state = StorageState::Full;
        MemberInput::Disk(DiskDone::Logged {
            durable: None,
            state,
            snapshot_due: false,
            written: (0, 0),
            waiting,
        })
    };
    cluster.deliver(1, word(1));
    cluster.settle();
    assert_eq!(cluster.servers[&1].member.role(), ServerRole::Stopped);
    cluster.advance(10_000);
    assert_eq!(cluster.servers[&1].member.role(), ServerRole::Stopped, "nothing can be logged");
    cluster.deliver(1, word(0));
    cluster.advance(100);
    assert_eq!(
        cluster.servers[&1].member.role(),
        ServerRole::Follower,
        "space is still low, but the log can be written, so the member follows"
    );
    let mut one = cluster.connect(1);
    assert_eq!(cluster.create(&mut one, "/a"), Some(0));
    cluster.assert_converged();
}

#[test]
fn a_leader_whose_disk_fails_leaves_and_others_go_on() {
    let mut cluster = Cluster::new(3, |_| {});
    let leader = cluster.elect();
    let mut client = cluster.connect(leader);
    assert_eq!(cluster.create(&mut client, "/a"), Some(0));
    let disk = cluster.disks[&leader].clone();
    disk.fail_at(disk.ops() + 1, crate::disk::mem::InjectedIoError::Io, true);
    cluster.create(&mut client, "/b");
    cluster.advance(100);
    assert_eq!(cluster.servers[&leader].member.role(), ServerRole::Stopped);
    cluster.kill(leader);
    cluster.elect();
    let other = *cluster.servers.keys().next().unwrap();
    let mut client = cluster.connect(other);
    assert_eq!(cluster.create(&mut client, "/c"), Some(0));
    assert!(cluster.exists(other, "/a"));
}

#[test]
fn a_wiped_member_synchronizes_before_it_votes() {
    let mut cluster = Cluster::new(3, |_| {});
    cluster.elect();
    let mut client = cluster.connect(1);
    for i in 0..20 {
        assert_eq!(cluster.create(&mut client, &format!("/n{i}")), Some(0));
    }
    cluster.kill(1);
    cluster.disks.insert(1, crate::disk::mem::MemDisk::new());
    cluster.start(1);
    cluster.elect();
    cluster.assert_converged();
    assert!(cluster.exists(1, "/n19"));
    cluster.kill(1);
    cluster.start(1);
    cluster.elect();
    cluster.assert_converged();
}

#[test]
fn lagging_members_catch_up_from_the_log_or_a_snapshot() {
    let mut cluster = Cluster::new(3, |c| c.window = 5);
    cluster.elect();
    let mut client = cluster.connect(2);
    cluster.create(&mut client, "/base");
    cluster.kill(1);
    for i in 0..30 {
        assert_eq!(cluster.create(&mut client, &format!("/n{i}")), Some(0));
    }
    cluster.start(1);
    cluster.elect();
    cluster.assert_converged();
    assert!(cluster.exists(1, "/n0") && cluster.exists(1, "/n29"));
}

fn has_diverged(change: &RoleChange) -> bool {
    matches!(change.why, RoleChangeReason::Ended(RoleEnd::Diverged(_)))
}

/// Modifies the tree of one member directly, without a transaction in the log.
fn corrupt_tree(cluster: &Cluster, server: i64) {
    let shared = cluster.servers[&server].member.shared();
    let tree = &mut shared.store_mut().tree;
    let header = crate::txn::TxnHeader { zxid: tree.last_zxid(), time: 7, ..Default::default() };
    let txn = crate::txn::Txn::SetData { path: "/a".into(), data: Some("wrong".into()), version: 9 };
    tree.apply(&header, &txn, &mut crate::tree::Changes::default());
}

#[test]
fn a_member_with_a_diverged_tree_replaces_it() {
    let mut cluster = Cluster::new(3, |_| {});
    assert_eq!(cluster.elect(), 3);
    let mut client = cluster.connect(2);
    assert_eq!(cluster.create(&mut client, "/a"), Some(0));
    corrupt_tree(&cluster, 1);
    assert_eq!(cluster.create(&mut client, "/b"), Some(0));
    cluster.elect();
    cluster.assert_converged();
    assert!(cluster.servers[&1].roles.iter().any(has_diverged), "{:?}", cluster.servers[&1].roles);

    assert_eq!(cluster.create(&mut client, "/agreed"), Some(0));
    for server in 1..=3 {
        corrupt_tree(&cluster, server);
    }
    cluster.create(&mut client, "/c");
    cluster.elect();
    cluster.assert_converged();
    let mut client = cluster.connect(1);
    assert_eq!(
        cluster.create(&mut client, "/d"),
        Some(0),
        "the members serve again after reloading their trees from disk"
    );
}

#[test]
fn an_uncommitted_tail_is_truncated() {
    let mut cluster = Cluster::new(3, |_| {});
    let leader = cluster.elect();
    let mut client = cluster.connect(leader);
    assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.servers.get_mut(&id).unwrap().stalled = true;
    }
    assert_eq!(cluster.create(&mut client, "/cut"), None, "the write is durable only on the leader");
    cluster.kill(leader);
    for s in cluster.servers.values_mut() {
        s.stalled = false;
    }
    // Killing the followers discards the proposal that they had received but not synced.
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.kill(id);
        cluster.start(id);
    }
    let new = cluster.elect();
    let mut client = cluster.connect(new);
    assert_eq!(cluster.create(&mut client, "/after"), Some(0));
    cluster.start(leader);
    cluster.elect();
    cluster.assert_converged();
    assert!(!cluster.exists(leader, "/cut") && cluster.exists(leader, "/after"));
}
