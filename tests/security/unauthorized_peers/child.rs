//! The child processes of the intruder tests: the server under test and the peers that connect to it. Each
//! needs its own process, because libkrb5 reads its configuration from the environment.
//!
//! The server prints a line that begins with `event` for each event that its core would receive. A peer
//! prints its result on a line that begins with `outcome`.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use oxkeeper::kerberos::quorum::{AuthLearner, LearnerStep, learner_login};
use oxkeeper::net::election::{ElectionConfig, ElectionEvent, ElectionNetwork};
use oxkeeper::net::peering::{PeerAuth, PeerConnection};
use oxkeeper::net::quorum::{LinkEvent, Links, LinksConfig, Staging, StagingProvider};
use oxkeeper::tls::quorum::PeerStream;
use oxkeeper::tls::revocable::Revocable;
use oxkeeper_core::peer_proto::{
    ElectionAddress, InitialMessage, InitialProtocol, LearnerInfo, Notification, Packet, PacketKind,
    PeerState,
};
use oxkeeper_core::types::{LinkId, ServerId, Zxid};
use rustls::pki_types::pem::PemObject as _;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::unauthorized_peers::site::ChildSite;

/// The environment variable that holds a child's task, as tab-separated words.
pub const TASK: &str = "OXKEEPER_INTRUDER_TASK";
const LIMIT: Duration = Duration::from_secs(20);

/// The entry point of a child process. In a normal test run there is no task, and it does nothing.
#[tokio::test(flavor = "multi_thread")]
async fn does_its_task() {
    let task = std::env::var(TASK).unwrap_or_default();
    let words: Vec<&str> = task.split('\t').collect();
    let Some((site_args, rest)) = words.split_at_checked(4) else {
        return assert_eq!(task, "", "an unknown task");
    };
    let known = ChildSite::new(site_args);
    match rest {
        ["victim"] => run_server(&known).await,
        ["intruder", how, port, patience, certificate, principal] => {
            let patience = Duration::from_millis(patience.parse().expect("milliseconds"));
            let outcome = intrude(&known, (how, port), patience, certificate, principal).await;
            println!("\noutcome {}", outcome.unwrap_or_else(|why| format!("closed: {why}")));
        }
        other => panic!("an unknown task: {other:?}"),
    }
}

struct NoSnapshotStore;

impl StagingProvider for NoSnapshotStore {
    fn receive(&self, _: LinkId, _: Zxid) -> Box<dyn Staging> {
        Box::new(NoSnapshotStore)
    }
}

impl Staging for NoSnapshotStore {
    fn feed(&mut self, _: &mut BytesMut) -> Result<bool, oxkeeper::net::quorum::StreamError> {
        Err("a leader receives no snapshot".into())
    }
}

/// Runs the network layer of server 2: its election port, and its quorum port as a leader that accepts
/// learners.
async fn run_server(known: &ChildSite) {
    tracing_subscriber::fmt().with_ansi(false).init();
    let settings = known.settings("server.pem", "zkquorum/localhost@ZK.TEST");
    let auth = Arc::new(PeerAuth::new(&settings).expect("keys and keytab"));
    let me = ServerId(2);
    let heard = |event| match event {
        ElectionEvent::Notification { from, note } => {
            println!("event notification {from} round {}", note.election_epoch)
        }
        ElectionEvent::Probe { from, .. } => println!("event probe {from}"),
        ElectionEvent::Heartbeat { from, .. } => println!("event heartbeat {from}"),
        ElectionEvent::PeerLost(_) => {}
    };
    let election =
        ElectionNetwork::start(ElectionConfig::of(&settings, me), Arc::clone(&auth), Arc::new(heard))
            .expect("a election");
    let linked = |event| match event {
        LinkEvent::Accepted { link, from } => println!("event accepted {link} {from}"),
        LinkEvent::Packets { link, packets, .. } => println!("event packets {link} {}", packets.len()),
        LinkEvent::Up { .. }
        | LinkEvent::Verified { .. }
        | LinkEvent::Down { .. }
        | LinkEvent::Progress { .. }
        | LinkEvent::Sent { .. }
        | LinkEvent::SnapshotReceived { .. } => {}
    };
    let links = Links::start(
        LinksConfig::of(&settings, me),
        auth,
        Arc::new(NoSnapshotStore),
        Arc::new(linked),
        Arc::default(),
    );
    let links = links.expect("links");
    let ensemble = Arc::new(settings.quorum.ensemble.clone());
    election.set_ensembles(&ensemble, None);
    links.set_ensembles(&ensemble, None);
    links.lead(true).expect("a port");
    println!("ready");
    // Keep serving until the parent kills this process.
    tokio::time::sleep(Duration::from_secs(600)).await;
}

/// Connects to the server, completes as much of TLS and SASL as the given credentials allow, and then sends
/// what a member would send next. `how` selects a deviation from that, such as a wrong server id or invalid
/// data.
async fn intrude(
    known: &ChildSite,
    (how, port): (&str, &str),
    patience: Duration,
    certificate: &str,
    principal: &str,
) -> Result<String, String> {
    let settings = known.settings(certificate, principal);
    let stream = TcpStream::connect(("127.0.0.1", known.port(port))).await.map_err(|e| e.to_string())?;
    let mut conn = match how {
        "plain" => PeerConnection::new(PeerStream::Plain(stream)),
        "nameless" => tls_without_certificate(known, stream).await?,
        _ => encrypted(&settings, stream).await?,
    };
    let id = match how {
        "own-id" => 2,
        "foreign-id" => -7,
        // A server keeps an incoming election connection only if the peer's id is larger than its own.
        _ => 3,
    };
    if port == "election" {
        let addresses = vec![ElectionAddress { host: "localhost".to_owned(), port: 1 }];
        let mut hello = Vec::new();
        InitialMessage { protocol: InitialProtocol::One, server: ServerId(id), addresses }.encode(&mut hello);
        if how == "version" {
            hello = (-65534i64).to_be_bytes().to_vec();
        }
        conn.write(&hello).await.map_err(|e| e.to_string())?;
        if how == "version" {
            return wait_for_close(conn, patience).await;
        }
    }
    if how == "replay" {
        return replay(known, &settings, conn, port, patience).await;
    }
    if principal != "none" {
        let auth = PeerAuth::new(&settings).map_err(|e| format!("no auth: {e}"))?;
        auth.log_in(&mut conn, "localhost").await.map_err(|r| format!("{}: {}", r.reason, r.detail))?;
    }
    let next = match (how, port) {
        ("garbage", "election") => vec![0xff; 64],
        ("length", "election") => i32::MAX.to_be_bytes().to_vec(),
        ("garbage", _) => b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        ("length", _) => [&11i32.to_be_bytes()[..], &0i64.to_be_bytes(), &i32::MAX.to_be_bytes()].concat(),
        ("version", _) => Packet::bare(PacketKind::Ack, Zxid(1)).to_bytes().to_vec(),
        (_, "election") => notification(),
        _ => {
            let info = LearnerInfo::ours(ServerId(id), 0).encode();
            Packet::with(PacketKind::FollowerInfo, Zxid(0), info).to_bytes().to_vec()
        }
    };
    conn.write(&next).await.map_err(|e| e.to_string())?;
    wait_for_close(conn, patience).await
}

async fn encrypted(
    settings: &oxkeeper_core::config::Settings,
    stream: TcpStream,
) -> Result<PeerConnection, String> {
    let mut tls_alone = settings.clone();
    tls_alone.quorum.sasl.enable = false;
    let auth = PeerAuth::new(&tls_alone).map_err(|e| format!("no auth: {e}"))?;
    auth.encrypt_dialled(stream, "localhost").await.map_err(|r| format!("{}: {}", r.reason, r.detail))
}

/// Performs a TLS handshake without a client certificate.
async fn tls_without_certificate(known: &ChildSite, stream: TcpStream) -> Result<PeerConnection, String> {
    let mut roots = rustls::RootCertStore::empty();
    let authority =
        rustls::pki_types::CertificateDer::from_pem_file(known.authority()).expect("a certificate");
    roots.add(authority).expect("an authority");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = rustls::pki_types::ServerName::try_from("localhost").expect("a name");
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let stream = connector.connect(name, Revocable::new(stream)).await.map_err(|e| e.to_string())?;
    Ok(PeerConnection::new(PeerStream::Tls(Box::new(tokio_rustls::TlsStream::Client(stream)))))
}

fn notification() -> Vec<u8> {
    let note = Notification {
        state: PeerState::Looking,
        leader: ServerId(3),
        zxid: Zxid(0),
        election_epoch: 1,
        peer_epoch: 0,
        config: Some("version=0".to_owned()),
        history: None,
    };
    let mut body = Vec::new();
    note.encode(&mut body);
    [&u32::try_from(body.len()).expect("a short one").to_be_bytes()[..], &body].concat()
}

/// Waits for the server to close the connection. Returns `stays` if it is still open after `patience` without
/// data.
async fn wait_for_close(mut conn: PeerConnection, patience: Duration) -> Result<String, String> {
    loop {
        match timeout(patience, conn.read_more()).await {
            Ok(Ok(())) => {}
            Ok(Err(e)) => return Ok(format!("closed: {e}")),
            Err(_) => return Ok("stays".to_owned()),
        }
    }
}

/// Sends the same first Kerberos token of a member twice: first on a new connection that is then dropped, and
/// then on `conn`.
async fn replay(
    known: &ChildSite,
    settings: &oxkeeper_core::config::Settings,
    mut conn: PeerConnection,
    port: &str,
    patience: Duration,
) -> Result<String, String> {
    let login = learner_login(settings).map_err(|e| e.to_string())?.expect("a login");
    let begun = tokio::task::spawn_blocking(move || {
        let mut learner = AuthLearner::new(login.begin("localhost")?);
        learner.begin()
    });
    let LearnerStep::Send(token) = begun.await.expect("no panic").map_err(|r| r.detail)? else {
        panic!("a token")
    };
    let mut recorded = Vec::new();
    token.encode(&mut recorded);
    let stream = TcpStream::connect(("127.0.0.1", known.port(port))).await.map_err(|e| e.to_string())?;
    let mut first = encrypted(settings, stream).await?;
    if port == "election" {
        let mut hello = Vec::new();
        InitialMessage { protocol: InitialProtocol::Legacy, server: ServerId(3), addresses: Vec::new() }
            .encode(&mut hello);
        first.write(&hello).await.map_err(|e| e.to_string())?;
    }
    first.write(&recorded).await.map_err(|e| e.to_string())?;
    // Wait for the server's reply, which shows that it has processed the token.
    timeout(LIMIT, first.fill(16)).await.map_err(|e| e.to_string())?.map_err(|e| e.to_string())?;
    drop(first);
    conn.write(&recorded).await.map_err(|e| e.to_string())?;
    wait_for_close(conn, patience).await
}
