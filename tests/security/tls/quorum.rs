//! Tests TLS between servers: against ZooKeeper's own socket classes in both directions, and between two
//! Oxkeeper endpoints.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use oxkeeper::net::peering::PeerAuth;
use oxkeeper::tls::quorum::{PeerStream, QuorumTls};
use oxkeeper_core::auth::reason::Reason;
use oxkeeper_core::config::quorum::{ConfiguredMember, MemberAddress, MemberKind};
use oxkeeper_core::config::{Secret, Settings};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::need;
use crate::support::pki::{PASSWORD, Pki, require_tool};
use crate::support::process::{self, Process};
use crate::support::skip::Missing;
use crate::support::wait::eventually;
use crate::support::{Kind, java, ports};

const LIMIT: Duration = Duration::from_secs(60);

/// Returns the settings of a server with the key store `key`, in an ensemble whose only member is on `host`.
pub fn settings(pki: &Pki, key: &str, host: &str, change: impl FnOnce(&mut Settings)) -> Settings {
    let mut settings = Settings::default();
    let address = MemberAddress { host: host.to_owned(), quorum_port: 1, election_port: 2 };
    let member = ConfiguredMember {
        addresses: vec![address],
        role: MemberKind::Participant,
        client: None,
        secure_client: None,
    };
    settings.quorum.ensemble.members.insert(1, member);
    settings.quorum.ssl_quorum = true;
    settings.tls.quorum.key_store.location = Some(pki.path(key));
    settings.tls.quorum.trust_store.location = Some(pki.path("ca.pem"));
    change(&mut settings);
    settings
}

fn quorum(settings: &Settings) -> QuorumTls {
    QuorumTls::new(settings).expect("good stores").expect("TLS").0
}

/// Returns a command that runs ZooKeeper's side of a connection between servers.
fn peer(pki: &Pki, args: &[&str]) -> Result<Command, Missing> {
    peer_with(pki, ["client.pem", "ca.pem"], args)
}

/// Like [`peer`], but with the given key store and trust store.
fn peer_with(pki: &Pki, stores: [&str; 2], args: &[&str]) -> Result<Command, Missing> {
    let mut command = java::java(Kind::Java396)?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/security/tls/QuorumPeerTls.java");
    for (key, file) in ["keyStore", "trustStore"].iter().zip(stores) {
        command.arg(format!("-Dzookeeper.ssl.quorum.{key}.location={}", pki.path(file).display()));
        if !file.ends_with(".pem") {
            command.arg(format!("-Dzookeeper.ssl.quorum.{key}.password={PASSWORD}"));
        }
    }
    command.arg(source).args(args);
    Ok(command)
}

pub async fn listener() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    (listener, port.to_string())
}

async fn exchange(mut stream: PeerStream, say: &[u8; 4], hear: &[u8; 4]) {
    stream.write_all(say).await.expect("sent");
    stream.flush().await.expect("sent");
    let mut four = [0; 4];
    stream.read_exact(&mut four).await.expect("heard");
    assert_eq!(&four, hear);
}

#[tokio::test(flavor = "multi_thread")]
async fn javas_servers_connect_to_us() {
    let pki = Pki::new();
    let tls = quorum(&settings(&pki, "server.pem", "127.0.0.1", |_| ()));
    let (listener, port) = listener().await;
    let command = need!("TLS between servers: Java", peer(&pki, &["connect", &port, "127.0.0.1"]));
    java_connects(&tls, listener, command, "CN=client").await;
}

/// Accepts a connection from the Java peer, checks that its identity is `name`, and exchanges a message.
async fn java_connects(tls: &QuorumTls, listener: TcpListener, command: Command, name: &str) {
    let java = std::thread::spawn(move || process::run(command, None, LIMIT));
    let (stream, from) =
        tokio::time::timeout(LIMIT, listener.accept()).await.expect("in time").expect("a peer");
    let (stream, identity) = tls.accept(stream, from.ip()).await.expect("Java is one of the hosts");
    assert_eq!(identity.expect("a certificate").name, name);
    exchange(stream, b"pong", b"ping").await;
    let (_, output) = java.join().expect("the thread ends").expect("Java ends");
    // ZooKeeper offers only TLS 1.2 between servers while its FIPS mode is on, as it is by default.
    assert!(output.contains("pong by TLSv1.2"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn we_connect_to_javas_servers() {
    let pki = Pki::new();
    for unified in [false, true] {
        let ssl = quorum(&settings(&pki, "server.pem", "127.0.0.1", |s| s.quorum.port_unification = unified));
        let port = ports::free().to_string();
        let command =
            need!("TLS between servers: Java", peer(&pki, &["accept", &port, &unified.to_string()]));
        we_connect(&ssl, &pki, command, &port, "127.0.0.1").await;
    }
}

/// Connects to the Java peer, verifies its certificate against `host`, and exchanges a message.
async fn we_connect(tls: &QuorumTls, pki: &Pki, command: Command, port: &str, host: &str) {
    let mut java = Process::start(command, &pki.path(&format!("java-{port}.log"))).expect("Java starts");
    eventually("Java listens", || java.log().contains("listening"));
    let stream = TcpStream::connect(format!("127.0.0.1:{port}")).await.expect("a connection");
    let stream = tls.connect(stream, host).await.expect("Java's certificate is for this host");
    assert!(stream.is_encrypted());
    exchange(stream, b"ping", b"pong").await;
    java.wait(LIMIT).expect("Java ends");
    assert!(java.log().contains("ping by TLS"), "{}", java.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_a_malformed_host_is_verified_by_its_address() {
    let pki = Pki::new();
    let acceptor = quorum(&settings(&pki, "server.pem", "127.0.0.1", |_| ()));
    let connector = quorum(&settings(&pki, "client.pem", "127.0.0.001", |_| ()));
    // The acceptor's certificate names only the first address.
    for (address, expected) in [("127.0.0.1", Ok(())), ("127.0.0.2", Err(Reason::TlsHost))] {
        let listener = TcpListener::bind((address, 0)).await.expect("a port");
        let outgoing =
            TcpStream::connect(listener.local_addr().expect("an address")).await.expect("a connection");
        let (incoming, from) = listener.accept().await.expect("a peer");
        let (connected, _) =
            tokio::join!(connector.connect(outgoing, "127.0.0.001"), acceptor.accept(incoming, from.ip()));
        assert_eq!(connected.map(drop).map_err(|refusal| refusal.reason), expected, "{address}");
    }
}

#[test]
fn a_malformed_host_stops_only_its_own_member_and_only_if_hosts_are_verified() {
    let pki = Pki::new();
    let error = |id, is_verified| {
        let settings = settings(&pki, "server.pem", "127.0.0.001", |s| {
            s.quorum.my_id = Some(id);
            s.tls.quorum.hostname_verification = is_verified;
        });
        QuorumTls::new(&settings).err()
    };
    assert_eq!(error(1, true).expect("the own host is refused").remedy, "correct server.1 on every member");
    assert_eq!(error(1, false), None);
    assert_eq!(error(2, true), None);
}

/// More than the ten seconds that a handshake gets at first.
const SLOW: Duration = Duration::from_secs(11);

fn patient_settings(pki: &Pki) -> Settings {
    settings(pki, "server.pem", "127.0.0.1", |s| s.quorum.init_limit = 60)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_slow_to_connect_is_accepted() {
    let pki = Pki::new();
    let tls = quorum(&patient_settings(&pki));
    let (listener, port) = listener().await;
    let outgoing = TcpStream::connect(format!("127.0.0.1:{port}")).await.expect("a connection");
    let (incoming, from) = listener.accept().await.expect("a peer");
    // The first poll sends the ClientHello.
    let mut connecting = Box::pin(tls.connect(outgoing, "127.0.0.1"));
    assert!(tokio::time::timeout(Duration::from_millis(100), &mut connecting).await.is_err());
    let (accepted, connected) = tokio::join!(tls.accept(incoming, from.ip()), async {
        tokio::time::sleep(SLOW).await;
        connecting.await
    });
    assert!(accepted.expect("the acceptor waits").0.is_encrypted());
    assert!(connected.expect("the connector waits").is_encrypted());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_always_slow_to_accept_is_reached_by_the_second_attempt() {
    let pki = Pki::new();
    let settings = patient_settings(&pki);
    let tls = quorum(&settings);
    let auth = PeerAuth::new(&settings).expect("good stores");
    let (listener, port) = listener().await;
    let attempt = async || {
        let outgoing = TcpStream::connect(format!("127.0.0.1:{port}")).await.expect("a connection");
        let (incoming, from) = listener.accept().await.expect("a peer");
        let (dialled, _) = tokio::join!(auth.encrypt_dialled(outgoing, "127.0.0.1"), async {
            tokio::time::sleep(SLOW).await;
            tls.accept(incoming, from.ip()).await
        });
        dialled.map(drop).map_err(|refusal| refusal.detail)
    };
    assert_eq!(attempt().await, Err("the handshake did not complete within 10000 ms".to_owned()));
    assert_eq!(attempt().await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_made_by_following_zookeepers_guide_are_accepted() {
    need!("TLS between servers: keytool", require_tool("keytool"));
    let pki = Pki::new();
    pki.stores_from_zookeeper_guide(&["one", "two"], "localhost").expect("keytool makes them");
    let of = |key: &str| {
        quorum(&settings(&pki, key, "localhost", |s| {
            let side = &mut s.tls.quorum;
            side.trust_store.location = Some(pki.path("all.jks"));
            (side.key_store.password, side.trust_store.password) =
                (Secret::new(PASSWORD), Secret::new(PASSWORD));
        }))
    };
    let one = of("one.jks");
    let two = of("two.jks");
    assert_eq!(handshake_at(&one, &two, "localhost").await, Ok(true));
    let (listener, port) = listener().await;
    let command = need!(
        "the guide's TLS: Java",
        peer_with(&pki, ["two.jks", "all.jks"], &["connect", &port, "localhost"])
    );
    java_connects(&one, listener, command, "CN=localhost").await;
    let port = ports::free().to_string();
    let mut command =
        need!("the guide's TLS: Java", peer_with(&pki, ["two.jks", "all.jks"], &["accept", &port, "false"]));
    // These certificates contain no IP address, and in FIPS mode ZooKeeper 3.9.6 does not look up the host
    // name of a connecting peer.
    command.env("JAVA_TOOL_OPTIONS", "-Dzookeeper.fips-mode=false");
    we_connect(&one, &pki, command, &port, "localhost").await;
}

#[tokio::test]
async fn one_certificate_may_be_shared_by_all_members() {
    let pki = Pki::new();
    let shared = |p: &mut rcgen::CertificateParams| p.subject_alt_names.clear();
    pki.write("shared.pem", &pki.ca.issue("cluster", 8, shared));
    pki.write("other.pem", &pki.ca.issue("cluster", 9, shared));
    let of = |key: &str| quorum(&settings(&pki, key, "127.0.0.1", |_| ()));
    assert_eq!(handshake(&of("shared.pem"), &of("shared.pem")).await, Ok(true));
    assert!(
        handshake(&of("shared.pem"), &of("other.pem")).await.is_err(),
        "a certificate with a different key must be rejected"
    );
    // The same list of allowed names on both sides admits both certificates.
    let listed = |key: &str| {
        quorum(&settings(&pki, key, "127.0.0.1", |s| s.tls.quorum.allowed_names = vec!["cluster".to_owned()]))
    };
    assert_eq!(handshake(&listed("shared.pem"), &listed("other.pem")).await, Ok(true));
}

/// Opens a connection between two Oxkeeper endpoints. Returns whether it is encrypted, or the reason why it
/// failed on the accepting side.
async fn handshake(accepting: &QuorumTls, connecting: &QuorumTls) -> Result<bool, Reason> {
    handshake_at(accepting, connecting, "127.0.0.1").await
}

/// Like [`handshake`], but the connecting side expects a certificate for `host`.
async fn handshake_at(accepting: &QuorumTls, connecting: &QuorumTls, host: &str) -> Result<bool, Reason> {
    let (listener, port) = listener().await;
    let connect = async {
        let stream = TcpStream::connect(format!("127.0.0.1:{port}")).await.expect("a connection");
        let mut stream = connecting.connect(stream, host).await.map_err(|refusal| refusal.reason)?;
        let _ = stream.write_all(b"ping").await;
        let _ = stream.flush().await;
        let mut rest = Vec::new();
        let _ = stream.read_to_end(&mut rest).await;
        Ok::<(), Reason>(())
    };
    let accept = async {
        let (stream, from) = listener.accept().await.expect("a peer");
        let (mut stream, _) = accepting.accept(stream, from.ip()).await.map_err(|refusal| refusal.reason)?;
        stream.read_exact(&mut [0; 4]).await.map_err(|_| Reason::TlsHandshake)?;
        Ok(stream.is_encrypted())
    };
    tokio::time::timeout(LIMIT, async { tokio::join!(accept, connect).0 }).await.expect("in time")
}

#[tokio::test]
async fn adjacent_steps_of_a_rolling_switch_to_tls_interoperate() {
    let pki = Pki::new();
    let step = |ssl, unified| {
        quorum(&settings(&pki, "server.pem", "127.0.0.1", |s| {
            (s.quorum.ssl_quorum, s.quorum.port_unification) = (ssl, unified);
        }))
    };
    let first = step(false, true);
    let second = step(true, true);
    let last = step(true, false);
    assert_eq!(handshake(&first, &first).await, Ok(false));
    assert_eq!(handshake(&first, &second).await, Ok(true));
    assert_eq!(handshake(&second, &first).await, Ok(false));
    assert_eq!(handshake(&second, &last).await, Ok(true));
    assert_eq!(handshake(&last, &second).await, Ok(true));
    assert_eq!(handshake(&last, &first).await, Err(Reason::TlsPlaintext));
    let off = settings(&pki, "server.pem", "127.0.0.1", |s| s.quorum.ssl_quorum = false);
    assert!(QuorumTls::new(&off).expect("nothing to read").is_none());
}

#[tokio::test]
async fn a_client_certificate_is_not_accepted_as_a_member() {
    let pki = Pki::new();
    let elsewhere = |p: &mut rcgen::CertificateParams| {
        p.subject_alt_names = vec![rcgen::SanType::DnsName("app.example".try_into().expect("a name"))];
    };
    pki.write("app.pem", &pki.ca.issue("app", 9, elsewhere));
    let server = quorum(&settings(&pki, "server.pem", "127.0.0.1", |_| ()));
    let intruder = quorum(&settings(&pki, "app.pem", "127.0.0.1", |_| ()));
    assert_eq!(handshake(&server, &intruder).await, Err(Reason::TlsHost));
    let listed = settings(&pki, "server.pem", "127.0.0.1", |s| {
        s.tls.quorum.allowed_names = vec!["app.example".to_owned()];
    });
    assert_eq!(handshake(&quorum(&listed), &intruder).await, Ok(true));
    let moved = quorum(&settings(&pki, "server.pem", "zk1.example", |_| ()));
    let member = quorum(&settings(&pki, "client.pem", "127.0.0.1", |_| ()));
    assert_eq!(handshake(&moved, &member).await, Err(Reason::TlsHost), "no host of the list is 127.0.0.1");
}
