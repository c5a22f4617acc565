//! Tests the election and quorum connections against running Java servers, in both roles. In one test a Java
//! server elects Oxkeeper's network layer as its leader and follows it. In the other, that layer follows a
//! Java leader.
//!
//! The messages are scripted by hand. The election and replication logic is tested elsewhere.

use crate::need;
use crate::support::dirs::Dir;
use crate::support::java;
use crate::support::skip::Missing;
use crate::support::{Kind, Server, Spec, fourlw, ports};
use bytes::{Bytes, BytesMut};
use oxkeeper::net::election::{ElectionConfig, ElectionEvent, ElectionNetwork};
use oxkeeper::net::peering::PeerAuth;
use oxkeeper::net::quorum::{LinkEvent, LinkOut, LinkPort, Links, LinksConfig, Staging, StagingProvider};
use oxkeeper_core::config::Settings;
use oxkeeper_core::config::quorum::Ensemble;
use oxkeeper_core::peer_proto::payload::{decode_number, encode_number};
use oxkeeper_core::peer_proto::{LearnerInfo, Notification, Packet, PacketKind, PeerState, Touch};
use oxkeeper_core::types::{LinkId, ServerId, Zxid};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(60);

/// A snapshot receiver that discards the data and finds its end by searching for ZooKeeper's signature.
struct DiscardingStore;

impl StagingProvider for DiscardingStore {
    fn receive(&self, _: LinkId, _: Zxid) -> Box<dyn Staging> {
        Box::new(DiscardingStore)
    }
}

impl Staging for DiscardingStore {
    fn feed(&mut self, from: &mut BytesMut) -> Result<bool, oxkeeper::net::quorum::StreamError> {
        let Some(at) = from.windows(10).position(|w| w == b"BenWasHere") else { return Ok(false) };
        let _ = from.split_to(at + 10);
        Ok(true)
    }
}

/// Oxkeeper's network layer, acting as server 2 of three. The other two are Java servers or are not running.
struct ScriptedMember {
    election: ElectionNetwork,
    links: Links,
    notes: UnboundedReceiver<ElectionEvent>,
    events: UnboundedReceiver<LinkEvent>,
    packets: VecDeque<Packet>,
    text: String,
    lines: Vec<String>,
    _home: Dir,
}

impl ScriptedMember {
    fn start() -> ScriptedMember {
        let first = ports::block(6);
        let line =
            |n: u16| format!("server.{n}=127.0.0.1:{}:{}:participant", first + 2 * n - 2, first + 2 * n - 1);
        let lines: Vec<String> = (1..4).map(line).collect();
        let text = format!("{}\nversion=0", lines.join("\n"));
        let mut settings = Settings::default();
        settings.quorum.ensemble = Ensemble::parse(&text, false).expect("three members");
        (settings.quorum.init_limit, settings.quorum.sync_limit) = (20, 20);
        (settings.quorum.cnx_timeout, settings.quorum.quorum_cnxn_timeout_ms) = (5000, 20_000);
        let (note, notes) = unbounded_channel();
        let (event, events) = unbounded_channel();
        let me = ServerId(2);
        let auth = Arc::new(PeerAuth::default());
        let heard = move |e| drop(note.send(e));
        let election =
            ElectionNetwork::start(ElectionConfig::of(&settings, me), Arc::clone(&auth), Arc::new(heard))
                .expect("a election");
        let linked = move |e| drop(event.send(e));
        let config = LinksConfig::of(&settings, me);
        let links = Links::start(config, auth, Arc::new(DiscardingStore), Arc::new(linked), Arc::default())
            .expect("links");
        let ensemble = Arc::new(settings.quorum.ensemble);
        election.set_ensembles(&ensemble, None);
        links.set_ensembles(&ensemble, None);
        ScriptedMember {
            election,
            links,
            notes,
            events,
            packets: VecDeque::new(),
            text,
            lines,
            _home: Dir::new("members"),
        }
    }

    /// Starts a Java member.
    fn start_java(&self, id: u16) -> Result<Server, Missing> {
        let dir = self._home.path().join(id.to_string());
        std::fs::create_dir_all(&dir).expect("a directory");
        std::fs::write(dir.join("myid"), format!("{id}\n")).expect("a file");
        let mut spec = Spec::new().data_dir(&dir).cfg("initLimit=20").cfg("syncLimit=20");
        for line in &self.lines {
            spec = spec.cfg(line);
        }
        java::installed(Kind::Java396)?;
        Ok(Server::launch(Kind::Java396, &spec).unwrap())
    }

    /// Waits for a notification from member `from` that satisfies `wanted`.
    async fn wait_for_notification(
        &mut self,
        from: i64,
        wanted: impl Fn(&Notification) -> bool,
    ) -> Notification {
        loop {
            let event =
                timeout(LIMIT, self.notes.recv()).await.expect("a notification in time").expect("a election");
            match event {
                ElectionEvent::Notification { from: sid, note } if sid.0 == from && wanted(&note) => {
                    return note;
                }
                ElectionEvent::Notification { .. }
                | ElectionEvent::Heartbeat { .. }
                | ElectionEvent::Probe { .. }
                | ElectionEvent::PeerLost(_) => {}
            }
        }
    }

    fn send_notification(&self, to: i64, state: PeerState, round: i64) {
        let leader = ServerId(2);
        let zxid = Zxid(0);
        let config = Some(self.text.clone());
        let note =
            Notification { state, leader, zxid, election_epoch: round, peer_epoch: 0, config, history: None };
        self.election.send(ServerId(to), &note);
    }

    /// Returns the next link event other than packets and progress reports. Packets that arrive in the
    /// meantime are queued.
    async fn event(&mut self) -> LinkEvent {
        loop {
            match timeout(LIMIT, self.events.recv()).await.expect("an event in time").expect("links") {
                LinkEvent::Packets { packets, .. } => self.packets.extend(packets),
                LinkEvent::Progress { .. } | LinkEvent::Verified { .. } => {}
                other => return other,
            }
        }
    }

    /// Returns the next packet, which must be of this kind. Pings that precede it are skipped.
    async fn packet(&mut self, kind: PacketKind) -> Packet {
        loop {
            while let Some(packet) = self.packets.pop_front() {
                match packet.kind {
                    found if found == kind => return packet,
                    PacketKind::Ping => {}
                    other => panic!("{other:?} instead of {kind:?}"),
                }
            }
            match timeout(LIMIT, self.events.recv()).await.expect("a packet in time").expect("links") {
                LinkEvent::Packets { packets, .. } => self.packets.extend(packets),
                LinkEvent::Down { why, .. } => panic!("{kind:?}: the link ended: {why}"),
                _ => {}
            }
        }
    }

    fn send(&self, link: LinkId, packet: &Packet) {
        self.links.send(link, LinkOut::Bytes(packet.to_bytes()));
    }
}

fn first_epoch() -> Zxid {
    Zxid::new(1, 0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_java_server_elects_us_and_follows_our_links() {
    let mut ours = ScriptedMember::start();
    let java = need!("members against Java", ours.start_java(1));
    ours.links.lead(true).expect("a port");
    // The server with the smaller id connects first, and the one with the larger id then connects back.
    let note = ours.wait_for_notification(1, |n| n.state == PeerState::Looking).await;
    assert!(note.config.is_some_and(|c| c.starts_with("server.1=127.0.0.1:")));
    ours.send_notification(1, PeerState::Looking, 1);
    ours.wait_for_notification(1, |n| n.leader == ServerId(2)).await;
    ours.send_notification(1, PeerState::Leading, 1);
    let LinkEvent::Accepted { link, .. } = ours.event().await else { panic!("nobody came") };
    let info = ours.packet(PacketKind::FollowerInfo).await;
    assert_eq!(LearnerInfo::decode(info.payload().unwrap()), Ok(LearnerInfo::ours(ServerId(1), 0)));
    ours.send(link, &Packet::with(PacketKind::LeaderInfo, first_epoch(), encode_number(0x1_0000)));
    let ack = ours.packet(PacketKind::AckEpoch).await;
    assert_eq!((ack.zxid, decode_number(ack.payload().unwrap())), (Zxid(0), Ok(0)));
    ours.send(link, &Packet::bare(PacketKind::Diff, Zxid(0)));
    let config = Bytes::from(ours.text.clone());
    ours.send(link, &Packet::with(PacketKind::NewLeader, first_epoch(), config));
    assert_eq!(ours.packet(PacketKind::Ack).await.zxid, first_epoch());
    ours.send(link, &Packet::bare(PacketKind::UpToDate, Zxid(-1)));
    assert_eq!(ours.packet(PacketKind::Ack).await.zxid, first_epoch());
    ours.send(link, &Packet::bare(PacketKind::Ping, Zxid(0)));
    assert_eq!(ours.packet(PacketKind::Ping).await.zxid, Zxid(0));
    let answer = tokio::task::spawn_blocking(move || {
        let deadline = std::time::Instant::now() + LIMIT;
        loop {
            let answer = fourlw::ask(java.port(), "srvr").unwrap_or_default();
            if answer.contains("Mode: follower") || std::time::Instant::now() > deadline {
                return answer;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    let answer = answer.await.expect("no panic");
    assert!(answer.contains("Mode: follower"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn our_links_follow_a_java_leader() {
    let mut ours = ScriptedMember::start();
    let first = need!("members against Java", ours.start_java(1));
    let third = need!("members against Java", ours.start_java(3));
    ours.wait_for_notification(3, |n| n.leader == ServerId(3)).await;
    // The two Java servers elect a leader by themselves. They report it to any LOOKING member, over the
    // connection that the larger id opened.
    let mut tries = 0;
    loop {
        ours.send_notification(3, PeerState::Looking, 1);
        let announced =
            timeout(Duration::from_secs(1), ours.wait_for_notification(3, |n| n.state == PeerState::Leading))
                .await;
        if let Ok(note) = announced {
            assert_eq!(note.leader, ServerId(3));
            break;
        }
        tries += 1;
        assert!(tries < 60, "no leader:\n{}{}", first.log(), third.log());
    }
    let link = LinkId(1);
    ours.links.dial(link, ServerId(3), LinkPort::Quorum);
    assert!(matches!(ours.event().await, LinkEvent::Up { link: up } if up == link));
    let info = LearnerInfo::ours(ServerId(2), 0).encode();
    ours.send(link, &Packet::with(PacketKind::FollowerInfo, Zxid(0), info));
    let epoch = ours.packet(PacketKind::LeaderInfo).await.zxid;
    assert_eq!((epoch.epoch(), epoch.counter()), (1, 0));
    ours.send(link, &Packet::with(PacketKind::AckEpoch, Zxid(0), encode_number(0)));
    // The empty log is already up to date, so a DIFF would do, but ZooKeeper may send a snapshot instead.
    let how = loop {
        match ours.packets.pop_front() {
            Some(packet) => break packet.kind,
            None => match timeout(LIMIT, ours.events.recv()).await.expect("in time").expect("links") {
                LinkEvent::Packets { packets, .. } => ours.packets.extend(packets),
                other => panic!("{other:?}"),
            },
        }
    };
    if how == PacketKind::Snap {
        assert!(matches!(ours.event().await, LinkEvent::SnapshotReceived { .. }));
    } else {
        assert_eq!(how, PacketKind::Diff);
    }
    let news = ours.packet(PacketKind::NewLeader).await;
    assert!(news.zxid == epoch && news.payload().unwrap().starts_with(b"server.1="));
    ours.send(link, &Packet::bare(PacketKind::Ack, epoch));
    ours.packet(PacketKind::UpToDate).await;
    ours.send(link, &Packet::bare(PacketKind::Ack, epoch));
    // ZooKeeper's leader requires a session list in the reply to a ping, even if the list is empty.
    let ping = ours.packet(PacketKind::Ping).await;
    ours.send(link, &Packet::with(PacketKind::Ping, ping.zxid, Touch::encode_list(&[])));
    assert_eq!(ours.packet(PacketKind::Ping).await.kind, PacketKind::Ping, "the leader goes on with us");
    ours.links.hangup(link, "enough");
}
