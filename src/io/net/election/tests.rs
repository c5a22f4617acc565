//! Tests of the election network on loopback, with real members and with peers simulated on raw sockets.

use super::*;
use crate::config::Settings;
use crate::config::jaas::parse_jaas;
use crate::config::quorum::{ConfiguredMember, MemberAddress, MemberKind};
use crate::config::settings::IpStack;
use crate::net::peering::listen::PeerAddress;
use crate::net::ports;
use crate::peer_proto::{ElectionAddress, InitialMessage, InitialProtocol, PeerState};
use crate::types::Zxid;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(60);

fn ensemble(members: &[(u64, u16)]) -> Arc<Ensemble> {
    let mut ensemble = Ensemble::default();
    for (id, port) in members {
        let address = MemberAddress { host: "127.0.0.1".to_owned(), quorum_port: 1, election_port: *port };
        ensemble.members.insert(
            *id,
            ConfiguredMember {
                addresses: vec![address],
                role: MemberKind::Participant,
                client: None,
                secure_client: None,
            },
        );
    }
    Arc::new(ensemble)
}

struct Node {
    network: ElectionNetwork,
    events: UnboundedReceiver<ElectionEvent>,
    port: u16,
}

impl Node {
    fn start(me: u64, members: &Arc<Ensemble>) -> Node {
        Node::with(me, members, |_| ())
    }

    fn with(me: u64, members: &Arc<Ensemble>, change: impl FnOnce(&mut ElectionConfig)) -> Node {
        Node::with_auth(me, members, PeerAuth::default(), change)
    }

    fn with_auth(
        me: u64,
        members: &Arc<Ensemble>,
        auth: PeerAuth,
        change: impl FnOnce(&mut ElectionConfig),
    ) -> Node {
        let port = members.members[&me].addresses[0].election_port;
        let host = "127.0.0.1".to_owned();
        let mut config = ElectionConfig {
            me: ServerId(i64::try_from(me).unwrap()),
            own: vec![ElectionAddress { host: host.clone(), port }],
            listen: vec![PeerAddress { host: Some(host), port, stack: IpStack::Dual }],
            listen_on_all_ips: false,
            stack: IpStack::Dual,
            bind_tries: Some(1),
            multi_address: false,
            connect_timeout: Duration::from_secs(5),
            redial_delay: Duration::from_millis(crate::limits::ELECTION_REDIAL_MS),
            handshake_timeout: Duration::from_secs(20),
            keep_alive: false,
        };
        change(&mut config);
        let (sender, events) = unbounded_channel();
        let on_event: ElectionEvents = Arc::new(move |event| drop(sender.send(event)));
        let network = ElectionNetwork::start(config, Arc::new(auth), on_event).unwrap();
        network.set_ensembles(members, None);
        Node { network, events, port }
    }

    /// Returns the sender and election epoch of the next notification, skipping other events.
    async fn heard(&mut self) -> (i64, i64) {
        loop {
            match timeout(LIMIT, self.events.recv()).await.expect("in time").expect("an event") {
                ElectionEvent::Notification { from, note } => return (from.0, note.election_epoch),
                ElectionEvent::PeerLost(_)
                | ElectionEvent::Heartbeat { .. }
                | ElectionEvent::Probe { .. } => {}
            }
        }
    }

    async fn lost(&mut self, peer: i64) {
        loop {
            let event = timeout(LIMIT, self.events.recv()).await.expect("in time").expect("an event");
            if event == ElectionEvent::PeerLost(ServerId(peer)) {
                return;
            }
        }
    }
}

fn note(round: i64) -> Notification {
    let state = PeerState::Looking;
    let config = Some("version=0".to_owned());
    Notification {
        state,
        leader: ServerId(1),
        zxid: Zxid(7),
        election_epoch: round,
        peer_epoch: 0,
        config,
        history: None,
    }
}

/// Connects to `node` and sends an initial message with server id `id` and election port `own`.
async fn call(node: &Node, id: i64, own: u16) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", node.port)).await.unwrap();
    let addresses = vec![ElectionAddress { host: "127.0.0.1".to_owned(), port: own }];
    let mut hello = Vec::new();
    InitialMessage { protocol: InitialProtocol::One, server: ServerId(id), addresses }.encode(&mut hello);
    stream.write_all(&hello).await.unwrap();
    stream
}

async fn say(stream: &mut TcpStream, note: &Notification) {
    let mut body = Vec::new();
    note.encode(&mut body);
    stream.write_all(&u32::try_from(body.len()).unwrap().to_be_bytes()).await.unwrap();
    stream.write_all(&body).await.unwrap();
}

/// Returns the next notification, which may follow the filler of a new connection.
async fn hear(stream: &mut TcpStream) -> Notification {
    for _ in 0..2 {
        let length = timeout(LIMIT, stream.read_u32()).await.expect("in time").expect("a frame");
        let mut body = vec![0; length as usize];
        stream.read_exact(&mut body).await.unwrap();
        if let Some(note) = Notification::decode(&body).unwrap() {
            return note;
        }
    }
    panic!("two messages in a row were not notifications");
}

/// Asserts that the other end closes the connection without sending anything more.
async fn closed(mut stream: TcpStream) {
    let mut rest = Vec::new();
    let _ = timeout(LIMIT, stream.read_to_end(&mut rest)).await.expect("in time");
    assert_eq!(rest, Vec::<u8>::new());
}

#[tokio::test]
async fn members_exchange_notifications_whichever_connects_first() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free()), (3, ports::free())]);
    let mut nodes = [1, 2, 3].map(|id| Node::start(id, &members));
    let until = tokio::time::Instant::now() + LIMIT;
    for round in 1..4 {
        notify_all(&nodes, round);
        for i in 0..nodes.len() {
            let mut senders = BTreeSet::new();
            while senders.len() < 2 {
                // Resend, as a real election does: a notification can be lost when its connection is
                // replaced.
                let Ok((from, heard)) = timeout(Duration::from_secs(1), nodes[i].heard()).await else {
                    assert!(tokio::time::Instant::now() < until, "in time");
                    notify_all(&nodes, round);
                    continue;
                };
                assert!(heard <= round);
                if heard == round {
                    senders.insert(from);
                }
            }
        }
    }
}

#[tokio::test]
async fn a_member_with_optional_sasl_reaches_a_peer_that_has_nothing_to_send() {
    let jaas = "QuorumServer { org.apache.zookeeper.server.auth.DigestLoginModule required user_zk=\"p\"; };";
    let mut settings = Settings::default();
    settings.quorum.sasl.enable = true;
    settings.jaas = Some(Arc::new(parse_jaas(jaas, &|_| None).unwrap()));
    let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
    let mut larger = Node::start(2, &members);
    let smaller = Node::with_auth(1, &members, PeerAuth::new(&settings).unwrap(), |_| ());
    smaller.network.send(ServerId(2), &note(1));
    assert_eq!(larger.heard().await, (1, 1));
}

/// Sets a redial delay that is longer than any timeout in these tests.
fn endless_pause(config: &mut ElectionConfig) {
    config.redial_delay = 100 * LIMIT;
}

#[tokio::test]
async fn a_member_that_calls_is_called_back_during_the_pause() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
    let mut larger = Node::with(2, &members, endless_pause);
    larger.network.send(ServerId(1), &note(1));
    larger.lost(1).await;
    let mut smaller = Node::start(1, &members);
    smaller.network.send(ServerId(2), &note(2));
    assert_eq!(smaller.heard().await, (2, 1));
    assert_eq!(larger.heard().await, (1, 2));
}

#[tokio::test]
async fn a_connection_ends_the_pause() {
    let other = ports::free();
    let members = ensemble(&[(1, ports::free()), (2, other)]);
    let mut node = Node::with(1, &members, endless_pause);
    node.network.send(ServerId(2), &note(1));
    node.lost(2).await;
    let mut stream = call(&node, 2, other).await;
    assert_eq!(hear(&mut stream).await, note(1));
    let listener = TcpListener::bind(("127.0.0.1", other)).await.unwrap();
    drop(stream);
    node.lost(2).await;
    node.network.send(ServerId(2), &note(2));
    timeout(LIMIT, listener.accept()).await.expect("the member is dialled again").unwrap();
}

fn notify_all(nodes: &[Node; 3], round: i64) {
    for (i, node) in nodes.iter().enumerate() {
        for to in (1..4).filter(|to| *to != i as i64 + 1) {
            node.network.send(ServerId(to), &note(round));
        }
    }
}

#[tokio::test]
async fn the_smaller_id_identifies_itself_and_is_called_back() {
    let own = ports::free();
    let members = ensemble(&[(1, own), (2, ports::free())]);
    let mut node = Node::start(2, &members);
    let listener = TcpListener::bind(("127.0.0.1", own)).await.unwrap();
    closed(call(&node, 1, own).await).await;
    let (mut back, _) = timeout(LIMIT, listener.accept()).await.expect("in time").unwrap();
    let mut hello = [0; 20];
    back.read_exact(&mut hello).await.unwrap();
    assert_eq!(hello[..16], [(-65536i64).to_be_bytes(), 2i64.to_be_bytes()].concat());
    let mut address = vec![0; usize::from(hello[19])];
    back.read_exact(&mut address).await.unwrap();
    assert_eq!(address, format!("127.0.0.1:{}", node.port).as_bytes());
    say(&mut back, &note(5)).await;
    assert_eq!(node.heard().await, (1, 5));
    node.network.send(ServerId(1), &note(6));
    assert_eq!(hear(&mut back).await, note(6));
}

#[tokio::test]
async fn the_larger_id_keeps_its_connection_and_the_last_vote_is_resent_on_a_new_one() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
    let mut node = Node::start(1, &members);
    let mut first = call(&node, 2, 1).await;
    say(&mut first, &note(1)).await;
    assert_eq!(node.heard().await, (2, 1));
    node.network.send(ServerId(2), &note(2));
    assert_eq!(hear(&mut first).await, note(2));
    let mut second = call(&node, 2, 1).await;
    assert_eq!(hear(&mut second).await, note(2));
    closed(first).await;
    drop(second);
    node.lost(2).await;
}

#[tokio::test]
async fn a_superseded_notification_is_never_sent() {
    let later = ports::free();
    let members = ensemble(&[(1, later), (2, ports::free())]);
    let mut node = Node::start(2, &members);
    node.network.send(ServerId(1), &note(1));
    node.lost(1).await;
    node.network.send(ServerId(1), &note(2));
    node.network.send(ServerId(1), &note(3));
    let listener = TcpListener::bind(("127.0.0.1", later)).await.unwrap();
    node.network.send(ServerId(1), &note(4));
    let (mut back, _) = timeout(LIMIT, listener.accept()).await.expect("in time").unwrap();
    let mut hello = vec![0; 20 + format!("127.0.0.1:{}", node.port).len()];
    back.read_exact(&mut hello).await.unwrap();
    assert_eq!(hear(&mut back).await.election_epoch, 4);
}

#[tokio::test]
async fn invalid_input_closes_only_its_own_connection() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free()), (3, ports::free())]);
    let mut node = Node::start(1, &members);
    let mut good = call(&node, 3, 1).await;
    say(&mut good, &note(1)).await;
    assert_eq!(node.heard().await, (3, 1));
    let raw = |bytes: Vec<u8>| {
        let port = node.port;
        async move {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            stream.write_all(&bytes).await.unwrap();
            closed(stream).await;
        }
    };
    raw(b"GET / HTTP/1.1\r\n\r\n".to_vec()).await;
    raw((-65534i64).to_be_bytes().to_vec()).await;
    raw([&(-65536i64).to_be_bytes()[..], &2i64.to_be_bytes(), &i32::MAX.to_be_bytes()].concat()).await;
    raw([&(-65536i64).to_be_bytes()[..], &2i64.to_be_bytes(), &3i32.to_be_bytes(), b"abc"].concat()).await;
    // This member's own id, a negative id, and the wildcard id of old observers.
    for id in [1, -5, i64::MAX] {
        closed(call(&node, id, 1).await).await;
    }
    // A valid member that sends an invalid message length.
    for bytes in [i32::MAX.to_be_bytes(), 0i32.to_be_bytes(), (-1i32).to_be_bytes()] {
        let mut stream = call(&node, 2, 1).await;
        stream.write_all(&bytes).await.unwrap();
        closed(stream).await;
        node.lost(2).await;
    }
    let mut cut = call(&node, 2, 1).await;
    cut.write_all(&[&30i32.to_be_bytes()[..], &[0; 30]].concat()).await.unwrap();
    closed(cut).await;
    node.lost(2).await;
    // A message that ZooKeeper ignores as too short is ignored here too.
    let mut short = call(&node, 2, 1).await;
    short.write_all(&[&3i32.to_be_bytes()[..], &[0; 3]].concat()).await.unwrap();
    say(&mut short, &note(9)).await;
    assert_eq!(node.heard().await, (2, 9));
    say(&mut good, &note(2)).await;
    assert_eq!(node.heard().await, (3, 2), "the connection of member 3 was not affected");
}

#[tokio::test]
async fn the_oldest_handshake_and_notification_formats_are_accepted() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
    let mut node = Node::start(1, &members);
    let mut old = TcpStream::connect(("127.0.0.1", node.port)).await.unwrap();
    old.write_all(&2i64.to_be_bytes()).await.unwrap();
    let mut body = Vec::new();
    note(4).encode(&mut body);
    old.write_all(&[&28i32.to_be_bytes()[..], &body[..28]].concat()).await.unwrap();
    assert_eq!(node.heard().await, (2, 4));
    node.network.send(ServerId(2), &note(5));
    assert_eq!(hear(&mut old).await, note(5));
}

#[tokio::test]
async fn a_silent_caller_is_closed_in_time_and_others_come_in_meanwhile() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
    let mut node = Node::with(1, &members, |c| c.handshake_timeout = Duration::from_secs(2));
    let silent = TcpStream::connect(("127.0.0.1", node.port)).await.unwrap();
    let mut good = call(&node, 2, 1).await;
    say(&mut good, &note(1)).await;
    assert_eq!(node.heard().await, (2, 1));
    closed(silent).await;
    say(&mut good, &note(2)).await;
    assert_eq!(
        node.heard().await,
        (2, 2),
        "the handshake timeout does not apply to a peer that has identified itself"
    );
}

#[tokio::test]
async fn all_addresses_of_a_member_are_announced_and_tried() {
    let dead = ports::free();
    let alive = ports::free();
    let mut members = Ensemble::clone(&ensemble(&[(1, dead), (2, ports::free())]));
    let second = MemberAddress { host: "localhost".to_owned(), quorum_port: 1, election_port: alive };
    members.members.get_mut(&1).unwrap().addresses.push(second);
    let members = Arc::new(members);
    let elsewhere = ElectionAddress { host: "::1".to_owned(), port: 9 };
    let reached = elsewhere.clone();
    let node = Node::with(2, &members, |c| {
        c.multi_address = true;
        c.own.push(reached);
    });
    let listener = TcpListener::bind(("127.0.0.1", alive)).await.unwrap();
    node.network.send(ServerId(1), &note(1));
    let (mut back, _) = timeout(LIMIT, listener.accept()).await.expect("in time").unwrap();
    let addresses = format!("127.0.0.1:{}|{elsewhere}", node.port);
    let mut hello = vec![0; 20 + addresses.len()];
    back.read_exact(&mut hello).await.unwrap();
    assert_eq!((&hello[..8], &hello[20..]), (&(-65535i64).to_be_bytes()[..], addresses.as_bytes()));
    assert_eq!(hear(&mut back).await, note(1));
}

#[tokio::test]
async fn the_handshake_limit_refuses_new_connections_but_keeps_established_ones() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
    let mut node = Node::start(1, &members);
    let mut good = call(&node, 2, 1).await;
    say(&mut good, &note(1)).await;
    assert_eq!(node.heard().await, (2, 1));
    let mut silent = Vec::new();
    for _ in 0..crate::limits::PEER_HANDSHAKES_PER_ADDRESS {
        silent.push(TcpStream::connect(("127.0.0.1", node.port)).await.unwrap());
    }
    closed(TcpStream::connect(("127.0.0.1", node.port)).await.unwrap()).await;
    say(&mut good, &note(2)).await;
    assert_eq!(node.heard().await, (2, 2));
}

#[tokio::test]
async fn the_election_port_follows_the_server_line_unless_the_new_port_is_in_use() {
    let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
    let mut node = Node::start(1, &members);
    let before = node.port;
    let mut good = call(&node, 2, 1).await;
    say(&mut good, &note(1)).await;
    assert_eq!(node.heard().await, (2, 1));
    let line = |port| {
        members.members[&1].addresses.iter().map(move |a| MemberAddress { election_port: port, ..a.clone() })
    };
    let own = |port| ConfiguredMember {
        addresses: line(port).collect(),
        role: MemberKind::Participant,
        client: None,
        secure_client: None,
    };
    node.port = ports::free();
    node.network.move_to(&own(node.port));
    timeout(LIMIT, async {
        while TcpStream::connect(("127.0.0.1", before)).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await
    .expect("the old port is closed");
    say(&mut good, &note(2)).await;
    assert_eq!(node.heard().await, (2, 2), "an established connection stays open");
    let mut second = call(&node, 2, 1).await;
    say(&mut second, &note(3)).await;
    assert_eq!(node.heard().await, (2, 3));
    // If the new port is in use, the listener stays on the current one.
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let there = PeerAddress {
        host: Some("127.0.0.1".to_owned()),
        port: taken.local_addr().unwrap().port(),
        stack: IpStack::Dual,
    };
    accept::move_to(Arc::clone(&node.network.shared), vec![there]).await;
    let mut third = call(&node, 2, 1).await;
    say(&mut third, &note(4)).await;
    assert_eq!(node.heard().await, (2, 4));
}

#[tokio::test]
async fn a_port_in_use_is_named() {
    let members = ensemble(&[(1, ports::free())]);
    let node = Node::start(1, &members);
    let on_event: ElectionEvents = Arc::new(|_| ());
    let config = node.network.shared.config.clone();
    let failure =
        ElectionNetwork::start(config, Arc::new(PeerAuth::default()), on_event).unwrap_err().to_string();
    assert!(failure.contains(&format!("127.0.0.1:{}", node.port)), "{failure}");
}

#[tokio::test]
async fn a_member_is_reached_although_its_first_address_accepts_and_stays_silent() {
    // The larger id keeps its connection, and the smaller one asks for a call-back.
    for (caller, called) in [(2, 1), (1, 2)] {
        let members = ensemble(&[(1, ports::free()), (2, ports::free())]);
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let election_port = proxy.local_addr().unwrap().port();
        let silent = MemberAddress { host: "127.0.0.1".to_owned(), quorum_port: 1, election_port };
        let mut with_proxy = Ensemble::clone(&members);
        with_proxy.members.get_mut(&called).unwrap().addresses.insert(0, silent);
        let node = Node::with(caller, &Arc::new(with_proxy), |config| {
            config.connect_timeout = Duration::from_secs(1)
        });
        let to = ServerId(i64::try_from(called).unwrap());

        // The member is still down, so the silent address wins.
        node.network.send(to, &note(1));
        let _held = timeout(LIMIT, proxy.accept()).await.expect("in time").unwrap();
        let mut other = Node::start(called, &members);
        let repeat = async {
            loop {
                node.network.send(to, &note(1));
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::select! {
            heard = timeout(LIMIT, other.heard()) => assert_eq!(heard, Ok((i64::try_from(caller).unwrap(), 1))),
            () = repeat => {}
        }
    }
}

#[tokio::test]
async fn idle_connections_send_keepalives_more_than_once_a_minute_by_default() {
    use rustix::net::sockopt::{socket_keepalive, tcp_keepidle};
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    notifications::set_socket_options(
        &stream,
        &ElectionConfig::of(&crate::config::Settings::default(), ServerId(1)),
    );
    assert!(socket_keepalive(&stream).unwrap());
    assert!(tcp_keepidle(&stream).unwrap() < Duration::from_secs(60));
}
