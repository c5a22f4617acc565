//! Tests of links on loopback, with real learners and with learners simulated on raw sockets.

use super::*;
use crate::config::quorum::{ConfiguredMember, MemberAddress, MemberKind};
use crate::config::settings::IpStack;
use crate::net::peering::listen::PeerAddress;
use crate::net::ports;
use crate::peer_proto::{LearnerInfo, Packet, PacketKind};
use crate::types::Zxid;
use bytes::{Bytes, BytesMut};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(60);

/// A packet with this zxid blocks the link thread that delivers it, like a long step of the core loop on that thread.
const BLOCKING: Zxid = Zxid(0xb10c);
const BLOCKED_FOR: Duration = Duration::from_secs(10);

/// A fake snapshot store. A snapshot ends at the first `!`, and is invalid if it contains a `?`.
struct FakeSnapshotStore;

struct FakeStaging(u64);

impl StagingProvider for FakeSnapshotStore {
    fn receive(&self, _: LinkId, _: Zxid) -> Box<dyn Staging> {
        Box::new(FakeStaging(0))
    }
}

impl Staging for FakeStaging {
    fn feed(&mut self, from: &mut BytesMut) -> Result<bool, StreamError> {
        let end = from.iter().position(|b| *b == b'!');
        let taken = from.split_to(end.map_or(from.len(), |at| at + 1));
        self.0 += taken.len() as u64;
        if taken.contains(&b'?') { Err("no snapshot".into()) } else { Ok(end.is_some()) }
    }
}

/// A stream that yields the given chunks.
struct FixedChunks(Vec<Vec<u8>>);

impl Chunks for FixedChunks {
    fn next(&mut self, out: &mut Vec<u8>) -> Result<bool, StreamError> {
        if self.0.is_empty() {
            return Err("nothing to send".into());
        }
        out.extend(self.0.remove(0));
        Ok(!self.0.is_empty())
    }
}

struct Node {
    links: Links,
    events: UnboundedReceiver<LinkEvent>,
    port: u16,
    observers: u16,
}

impl Node {
    /// Starts member `me` on `127.0.0.<me>`. Each member needs its own address, because all use the same
    /// observer port.
    fn start(me: i64, port: u16, observers: u16, members: &Arc<Ensemble>) -> Node {
        let host = format!("127.0.0.{me}");
        let config = LinksConfig {
            other_site: Default::default(),
            site_bandwidth: None,
            files: Vec::new(),
            learner_addresses: Vec::new(),
            admits_joiners: false,
            outbox_bytes: crate::limits::LINK_OUTBOX_BYTES,
            me: ServerId(me),
            listen: vec![PeerAddress { host: Some(host.clone()), port, stack: IpStack::Dual }],
            observers: Some(observers),
            listen_on_all_ips: false,
            stack: IpStack::Dual,
            connect_timeout: Duration::from_secs(20),
            retry_delay: Duration::from_millis(500),
            handshake_timeout: Duration::from_secs(20),
            largest_packet: crate::limits::LINK_PACKET_BYTES,
            leader_nodelay: true,
            follower_nodelay: true,
        };
        let (sender, events) = unbounded_channel();
        let on_event: LinkEvents = Arc::new(move |event| {
            let is_greeting = matches!(&event, LinkEvent::Packets { packets, .. } if packets[0].kind == PacketKind::FollowerInfo);
            let is_blocking =
                matches!(&event, LinkEvent::Packets { packets, .. } if packets[0].zxid == BLOCKING);
            drop(sender.send(event));
            if is_blocking {
                std::thread::sleep(BLOCKED_FOR);
            }
            // Stall the link's thread, as a busy machine would, so that the test acts on the new link before
            // that thread continues.
            if is_greeting {
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        let links = Links::start(
            config,
            Arc::new(PeerAuth::default()),
            Arc::new(FakeSnapshotStore),
            on_event,
            Arc::default(),
        )
        .unwrap();
        links.set_ensembles(members, None);
        Node { links, events, port, observers }
    }

    async fn event(&mut self) -> LinkEvent {
        loop {
            match timeout(LIMIT, self.events.recv()).await.expect("in time").expect("links") {
                LinkEvent::Progress { .. } => {}
                event => return event,
            }
        }
    }

    async fn accepted(&mut self) -> LinkId {
        let LinkEvent::Accepted { link, .. } = self.event().await else {
            panic!("expected an Accepted event")
        };
        assert!(matches!(self.event().await, LinkEvent::Verified { .. }));
        let first = self.packets().await;
        assert!(matches!(first[0].kind, PacketKind::FollowerInfo | PacketKind::ObserverInfo));
        link
    }

    async fn packets(&mut self) -> Vec<Packet> {
        match self.event().await {
            LinkEvent::Packets { packets, .. } => packets,
            other => panic!("{other:?}"),
        }
    }

    async fn down(&mut self) -> String {
        loop {
            match self.event().await {
                LinkEvent::Down { why, .. } => return why.to_string(),
                LinkEvent::Sent { .. } => {}
                other => panic!("{other:?}"),
            }
        }
    }
}

/// Starts two members: 1 to act as the leader and 2 as the learner.
fn pair() -> (Node, Node) {
    let leader = ports::free();
    let learner = ports::free();
    let observers = ports::free();
    let mut ensemble = Ensemble::default();
    for (id, port) in [(1, leader), (2, learner)] {
        let host = format!("127.0.0.{id}");
        let address = MemberAddress { host, quorum_port: port, election_port: 1 };
        ensemble.members.insert(
            id,
            ConfiguredMember {
                addresses: vec![address],
                role: MemberKind::Participant,
                client: None,
                secure_client: None,
            },
        );
    }
    let ensemble = Arc::new(ensemble);
    (Node::start(1, leader, observers, &ensemble), Node::start(2, learner, observers, &ensemble))
}

/// An observer's first packet.
fn observes(id: i64) -> LinkOut {
    let info = LearnerInfo::ours(ServerId(id), 0).encode();
    LinkOut::Bytes(Packet::with(PacketKind::ObserverInfo, Zxid(0), info).to_bytes())
}

fn hello(id: i64) -> Bytes {
    let info = LearnerInfo::ours(ServerId(id), 0).encode();
    Packet::with(PacketKind::FollowerInfo, Zxid(0), info).to_bytes()
}

fn commit(zxid: i64) -> LinkOut {
    LinkOut::Bytes(Packet::bare(PacketKind::Commit, Zxid(zxid)).to_bytes())
}

/// Connects the learner to the leader and returns the link's id on the leader.
async fn linked(leader: &mut Node, learner: &mut Node, link: LinkId) -> LinkId {
    leader.links.lead(true).unwrap();
    learner.links.dial(link, ServerId(1), LinkPort::Quorum);
    assert!(matches!(learner.event().await, LinkEvent::Up { link: up } if up == link));
    learner.links.send(link, LinkOut::Bytes(hello(2)));
    leader.accepted().await
}

#[tokio::test]
async fn packets_go_both_ways_in_order() {
    let (mut leader, mut learner) = pair();
    let up = LinkId(1);
    let down = linked(&mut leader, &mut learner, up).await;
    assert_eq!(down.0 % 2, 0);
    for zxid in 0..500 {
        leader.links.send(down, commit(zxid));
        learner.links.send(up, LinkOut::Bytes(Packet::bare(PacketKind::Ack, Zxid(zxid)).to_bytes()));
    }
    for (node, kind) in [(&mut learner, PacketKind::Commit), (&mut leader, PacketKind::Ack)] {
        let mut got = Vec::new();
        while got.len() < 500 {
            got.extend(node.packets().await);
        }
        assert!(got.iter().enumerate().all(|(i, p)| p.kind == kind && p.zxid.0 == i as i64));
    }
    leader.links.hangup(down, "enough");
    assert!(learner.down().await.contains("closed"));
    assert!(learner.links.is_empty());
}

#[tokio::test]
async fn what_was_sent_before_a_hangup_arrives() {
    let (mut leader, mut learner) = pair();
    let down = linked(&mut leader, &mut learner, LinkId(7)).await;
    let big = Bytes::from(vec![b'x'; 3 << 20]);
    leader
        .links
        .send(down, LinkOut::Bytes(Packet::with(PacketKind::Proposal, Zxid(1), big.clone()).to_bytes()));
    leader.links.send(down, commit(1));
    leader.links.hangup(down, "enough");
    leader.links.send(down, commit(2));
    let mut got = learner.packets().await;
    if got.len() == 1 {
        got.extend(learner.packets().await);
    }
    assert_eq!((got.len(), got[0].data.as_ref()), (2, Some(&big)));
    assert!(learner.down().await.contains("closed"));
}

#[tokio::test]
async fn a_link_that_was_hung_up_says_nothing_and_ends_even_if_the_other_end_is_stuck() {
    let (mut leader, _) = pair();
    leader.links.lead(true).unwrap();
    let mut stuck = TcpStream::connect(("127.0.0.1", leader.port)).await.unwrap();
    stuck.write_all(&hello(2)).await.unwrap();
    let link = leader.accepted().await;
    let much = Packet::with(PacketKind::Proposal, Zxid(1), Bytes::from(vec![0; 32 << 20])).to_bytes();
    leader.links.send(link, LinkOut::Bytes(much));
    leader.links.hangup(link, "enough");
    stuck.write_all(&Packet::bare(PacketKind::Ack, Zxid(1)).to_bytes()).await.unwrap();
    timeout(LIMIT, async {
        while !leader.links.is_empty() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await
    .expect("the link ends");
    assert!(leader.events.try_recv().is_err(), "no event follows a hangup");
}

#[tokio::test]
async fn a_snapshot_is_staged_and_later_packets_are_delivered() {
    let (mut leader, mut learner) = pair();
    let up = LinkId(3);
    let down = linked(&mut leader, &mut learner, up).await;
    let snap = Packet::bare(PacketKind::Snap, Zxid(9)).to_bytes();
    leader.links.send(down, LinkOut::Bytes(snap));
    let body = vec![vec![b'n'; 300_000], vec![b'n'; 700_000], b"end!".to_vec()];
    leader.links.send(down, LinkOut::Stream(Box::new(FixedChunks(body))));
    leader.links.send(down, commit(10));
    assert_eq!(learner.packets().await[0].kind, PacketKind::Snap);
    assert!(
        matches!(learner.event().await, LinkEvent::SnapshotReceived { link, zxid: Zxid(9) } if link == up)
    );
    assert_eq!(learner.packets().await[0].zxid, Zxid(10));
    assert!(matches!(leader.event().await, LinkEvent::Sent { link } if link == down));
    // An invalid snapshot ends the link, and so does a stream that fails to produce its next chunk.
    leader.links.send(down, LinkOut::Bytes(Packet::bare(PacketKind::Snap, Zxid(11)).to_bytes()));
    leader.links.send(down, LinkOut::Stream(Box::new(FixedChunks(vec![b"what?".to_vec()]))));
    assert_eq!(learner.packets().await[0].kind, PacketKind::Snap);
    assert_eq!(learner.down().await, "no snapshot");
    assert!(leader.down().await.contains("closed"));
    let down = linked(&mut leader, &mut learner, LinkId(5)).await;
    leader.links.send(down, LinkOut::Stream(Box::new(FixedChunks(Vec::new()))));
    assert_eq!(leader.down().await, "nothing to send");
}

#[tokio::test]
async fn a_link_that_is_held_is_not_read() {
    let (mut leader, _) = pair();
    let link = LinkId(3);
    leader.links.shared.register(link, None, None);
    leader.links.pause_reading(Some(link));
    let waiting = std::io::Cursor::new(Packet::bare(PacketKind::Commit, Zxid(1)).to_bytes());
    let mut receiver = receive::Receiver::new(Box::new(waiting), BytesMut::new(), true, Arc::default());
    let shared = Arc::clone(&leader.links.shared);
    let mut reading = std::pin::pin!(receiver.run(&shared, link));
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(reading.as_mut().poll(&mut cx).is_pending());
    assert!(leader.events.try_recv().is_err(), "a paused link is not read although data is available");
    leader.links.pause_reading(Some(LinkId(5)));
    assert!(matches!(reading.await, LinkError::Read(e) if e.kind() == std::io::ErrorKind::UnexpectedEof));
    assert_eq!(leader.packets().await[0].zxid, Zxid(1));
}

#[tokio::test]
async fn a_learner_tries_until_the_leader_opens_its_port() {
    let (mut leader, mut learner) = pair();
    assert!(
        TcpStream::connect(("127.0.0.1", leader.port)).await.is_err(),
        "the port is closed until the member leads"
    );
    learner.links.dial(LinkId(1), ServerId(1), LinkPort::Quorum);
    learner.links.dial(LinkId(3), ServerId(9), LinkPort::Quorum);
    assert_eq!(learner.down().await, "server.9 is not in any known configuration");
    leader.links.lead(true).unwrap();
    assert!(matches!(learner.event().await, LinkEvent::Up { link: LinkId(1) }));
    leader.links.lead(false).unwrap();
    // The port is closed asynchronously, on one of the link threads.
    while TcpStream::connect(("127.0.0.1", leader.port)).await.is_ok() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    learner.links.dial(LinkId(5), ServerId(1), LinkPort::Quorum);
    // Closing the port may also end the first link, so skip its events.
    let why = loop {
        if let LinkEvent::Down { link: LinkId(5), why } = learner.event().await {
            break why;
        }
    };
    assert!(why.to_string().contains(&leader.port.to_string()), "{why}");
    linked(&mut leader, &mut learner, LinkId(7)).await;
}

#[tokio::test]
async fn observers_come_to_a_follower_at_a_port_of_their_own() {
    let (mut observer, mut follower) = pair();
    observer.links.dial(LinkId(1), ServerId(2), LinkPort::Observers);
    follower.links.serve_observers(true).unwrap();
    assert!(matches!(observer.event().await, LinkEvent::Up { link: LinkId(1) }));
    observer.links.send(LinkId(1), observes(1));
    let link = follower.accepted().await;
    follower.links.send(link, commit(1));
    assert_eq!(observer.packets().await[0].zxid, Zxid(1));
    // The observer port refuses followers, and the follower's quorum port stays closed.
    let mut unknown = TcpStream::connect(("127.0.0.2", follower.observers)).await.unwrap();
    unknown.write_all(&hello(1)).await.unwrap();
    assert_eq!(timeout(LIMIT, unknown.read_to_end(&mut Vec::new())).await.expect("in time").unwrap_or(0), 0);
    assert!(TcpStream::connect(("127.0.0.2", follower.port)).await.is_err());
    follower.links.serve_observers(false).unwrap();
    follower.links.send(link, commit(2));
    assert_eq!(observer.packets().await[0].zxid, Zxid(2), "an established link stays open");
    assert!(follower.events.try_recv().is_err(), "only the observer was reported");
}

#[tokio::test]
async fn the_quorum_port_moves_with_the_server_line() {
    let (leader, _) = pair();
    leader.links.lead(true).unwrap();
    let moved = ports::free();
    let address = MemberAddress { host: "127.0.0.1".to_owned(), quorum_port: moved, election_port: 1 };
    leader.links.move_to(&ConfiguredMember {
        addresses: vec![address],
        role: MemberKind::Participant,
        client: None,
        secure_client: None,
    });
    assert!(
        TcpStream::connect(("127.0.0.1", leader.port)).await.is_ok(),
        "the old port stays open while the member leads"
    );
    leader.links.lead(false).unwrap();
    leader.links.lead(true).unwrap();
    assert!(TcpStream::connect(("127.0.0.1", moved)).await.is_ok());
    timeout(LIMIT, async {
        while TcpStream::connect(("127.0.0.1", leader.port)).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await
    .expect("the old port is closed");
}

#[tokio::test]
async fn a_stalled_learner_does_not_delay_the_others() {
    let (mut leader, mut learner) = pair();
    leader.links.lead(true).unwrap();
    let mut stalled = TcpStream::connect(("127.0.0.1", leader.port)).await.unwrap();
    stalled.write_all(&hello(2)).await.unwrap();
    let slow = leader.accepted().await;
    let good = linked(&mut leader, &mut learner, LinkId(1)).await;
    let megabyte = Packet::with(PacketKind::Proposal, Zxid(1), Bytes::from(vec![0; 1 << 20])).to_bytes();
    let most = crate::limits::LINK_OUTBOX_BYTES / megabyte.len() + 64;
    let mut sent = 0;
    let mut ended = None;
    while ended.is_none() && sent < most {
        leader.links.send(slow, LinkOut::Bytes(megabyte.clone()));
        sent += 1;
        while let Ok(event) = leader.events.try_recv() {
            if let LinkEvent::Down { link, why } = event {
                ended = Some((link, why));
            }
        }
    }
    let (link, why) = ended.expect("the stalled link ends");
    assert!(link == slow && matches!(why, LinkError::OutboxFull { .. }), "{why}");
    leader.links.send(good, commit(5));
    assert_eq!(learner.packets().await[0].zxid, Zxid(5));
    drop(stalled);
}

#[tokio::test]
async fn a_core_that_is_busy_stops_the_reading() {
    let (mut leader, mut learner) = pair();
    let up = LinkId(1);
    linked(&mut leader, &mut learner, up).await;
    let packet = Packet::with(PacketKind::Request, Zxid(-1), Bytes::from(vec![0; 1 << 20])).to_bytes();
    for _ in 0..64 {
        learner.links.send(up, LinkOut::Bytes(packet.clone()));
    }
    let mut charges = Vec::new();
    let mut held = 0;
    while held < crate::limits::LINK_INBOX_BYTES - 2 * packet.len() {
        let LinkEvent::Packets { packets, permit: charge, .. } = leader.event().await else {
            panic!("packets")
        };
        held += packets.len() * packet.len();
        charges.push(charge);
    }
    assert!(held <= crate::limits::LINK_INBOX_BYTES + packet.len());
    drop(charges);
    let mut rest = 64 - held / packet.len();
    while rest > 0 {
        rest -= leader.packets().await.len();
    }
}

#[tokio::test]
async fn invalid_handshakes_never_reach_the_core() {
    let (mut leader, mut learner) = pair();
    leader.links.lead(true).unwrap();
    let closed = |bytes: Vec<u8>| {
        let port = leader.port;
        async move {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            stream.write_all(&bytes).await.unwrap();
            let mut rest = Vec::new();
            let _ = timeout(LIMIT, stream.read_to_end(&mut rest)).await.expect("in time");
            assert_eq!(rest, Vec::<u8>::new());
        }
    };
    closed(b"GET / HTTP/1.1\r\n\r\n".to_vec()).await;
    closed(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03".to_vec()).await;
    // A first packet of the wrong kind, an oversized one, a truncated one, and missing or invalid ids.
    closed(Packet::bare(PacketKind::Ack, Zxid(1)).to_bytes().to_vec()).await;
    let huge = Packet::with(PacketKind::FollowerInfo, Zxid(0), Bytes::from(vec![0; 2000]));
    closed(huge.to_bytes().to_vec()).await;
    let cut = Packet::with(PacketKind::FollowerInfo, Zxid(0), Bytes::from(vec![0; 5]));
    closed(cut.to_bytes().to_vec()).await;
    closed(Packet::bare(PacketKind::FollowerInfo, Zxid(0)).to_bytes().to_vec()).await;
    for id in [1, -1, i64::MIN] {
        closed(hello(id).to_vec()).await;
    }
    // The first connection reported is the valid learner. A later protocol violation ends only the link that
    // it occurs on.
    let up = LinkId(1);
    let down = linked(&mut leader, &mut learner, up).await;
    assert_eq!(down, LinkId(2));
    let mut other = TcpStream::connect(("127.0.0.1", leader.port)).await.unwrap();
    other.write_all(&hello(2)).await.unwrap();
    leader.accepted().await;
    other.write_all(&Packet::bare(PacketKind::Snap, Zxid(1)).to_bytes()).await.unwrap();
    assert_eq!(leader.down().await, "a learner sent a snapshot, which only a leader may do");
    leader.links.send(down, commit(1));
    assert_eq!(learner.packets().await[0].zxid, Zxid(1));
}

#[tokio::test]
async fn an_address_that_delivered_nothing_goes_last() {
    let (mut leader, mut learner) = pair();
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut ensemble = Ensemble::clone(&learner.links.shared.ensembles.read()[0]);
    let quorum_port = proxy.local_addr().unwrap().port();
    let silent = MemberAddress { host: "127.0.0.1".to_owned(), quorum_port, election_port: 1 };
    ensemble.members.get_mut(&1).unwrap().addresses.insert(0, silent);
    learner.links.set_ensembles(&Arc::new(ensemble), None);

    // The leader's own port is still closed, so the silent address wins.
    learner.links.dial(LinkId(1), ServerId(1), LinkPort::Quorum);
    assert!(matches!(learner.event().await, LinkEvent::Up { .. }));
    learner.links.hangup(LinkId(1), "no answer");
    let history = Arc::clone(&learner.links.shared.histories.lock()[&(ServerId(1), LinkPort::Quorum)]);
    assert!(history.delay(proxy.local_addr().unwrap(), LIMIT).is_some());

    let down = linked(&mut leader, &mut learner, LinkId(3)).await;
    leader.links.send(down, commit(1));
    learner.packets().await;
    assert_eq!(history.delay(([127, 0, 0, 1], leader.port).into(), LIMIT), None);
}

/// Returns a leader and a learner that have recognized each other as Oxkeeper, each with its end of the link.
async fn native_pair() -> [(Node, LinkId); 2] {
    use crate::peer_proto::{Ping, PingRound, Pong};
    let (mut leader, mut learner) = pair();
    let up = LinkId(1);
    let down = linked(&mut leader, &mut learner, up).await;
    let ping = Ping { round: PingRound(1), interval: Duration::from_millis(100), vouched: None }.to_packet();
    let pong = Packet::bare(PacketKind::Ping, Pong { round: PingRound(1), is_native: true }.to_zxid());
    leader.links.send(down, LinkOut::Bytes(ping.to_bytes()));
    assert_eq!(learner.packets().await, std::slice::from_ref(&ping));
    learner.links.send(up, LinkOut::Bytes(pong.to_bytes()));
    assert_eq!(leader.packets().await, [pong]);
    leader.links.send(down, LinkOut::Bytes(ping.to_bytes()));
    assert_eq!(learner.packets().await, [ping]);
    [(leader, down), (learner, up)]
}

#[tokio::test]
async fn links_between_oxkeeper_members_send_keep_alives() {
    // The test is the core loop of both members, and sends nothing more.
    for (node, own) in &mut native_pair().await {
        let event = timeout(LIMIT, node.events.recv()).await.expect("in time");
        assert!(matches!(event, Some(LinkEvent::Progress { link }) if link == *own), "{event:?}");
    }
}

#[tokio::test]
async fn keep_alives_are_sent_while_the_core_loop_blocks_a_link_thread() {
    let [(mut leader, _), (mut learner, up)] = native_pair().await;
    learner.links.send(up, LinkOut::Bytes(Packet::bare(PacketKind::Ack, BLOCKING).to_bytes()));
    leader.packets().await;
    // Two reports are too far apart to come from keep-alives that were sent before the block.
    let reports = async {
        for _ in 0..2 {
            assert!(matches!(learner.events.recv().await, Some(LinkEvent::Progress { .. })));
        }
    };
    timeout(BLOCKED_FOR / 2, reports).await.expect("keep-alives from the blocked leader");
}

#[tokio::test]
async fn a_second_server_with_the_same_id_waits_while_the_first_is_active() {
    let (leader, _learner) = pair();
    let shared = &leader.links.shared;
    let link = shared.allocate_link_id();
    let at = |host| SocketAddr::from(([127, 0, 0, host], 1));
    shared.register(link, Some(ServerId(2)), Some(at(2).ip()));
    let arrive = |id, host| accept::wait_until_id_is_free(shared, ServerId(id), at(host));
    timeout(Duration::ZERO, arrive(2, 2)).await.expect("a restarted learner does not wait");
    timeout(Duration::ZERO, arrive(3, 9)).await.expect("another id does not wait");

    let mut second = std::pin::pin!(arrive(2, 9));
    for _ in 0..crate::limits::SAME_ID_SILENCE_MS / 100 + 5 {
        sleep(Duration::from_millis(100)).await;
        shared.emit_if_open(link, LinkEvent::Progress { link });
        assert!(timeout(Duration::ZERO, &mut second).await.is_err());
    }
    timeout(LIMIT, second).await.expect("a learner that has moved replaces its silent link");
}

#[tokio::test]
async fn the_quorum_port_moves_to_a_new_name_without_waiting_for_the_lookup() {
    let (_host, answers) = crate::net::peering::names::tests::scripted("own.invalid");
    let node = Node::start(1, ports::free(), ports::free(), &Arc::default());
    let port = ports::free();
    node.links.move_to(&crate::config::quorum::parse_member(&format!("own.invalid:{port}:1")).unwrap());
    assert!(node.links.lead(true).is_err());
    answers.send(Ok(vec![([127, 0, 0, 1], 0).into()])).unwrap();
    let listening = async {
        while TcpStream::connect(("127.0.0.1", port)).await.is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(LIMIT, listening).await.expect("the port opens once the name is resolved");
}
