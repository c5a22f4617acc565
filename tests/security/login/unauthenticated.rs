//! Tests the limits on the number, lifetime and request bytes of unauthenticated sessions when authentication
//! is required.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::login::site::{Site, start};
use crate::need;
use crate::support::fourlw;
use crate::support::raw_client::Wire;
use crate::support::server::{Kind, Server};
use crate::support::wait::eventually;
use oxkeeper_core::proto::OpCode;

/// Starts a server that requires authentication and has low limits for unauthenticated sessions.
fn start_strict_server(site: &Site) -> Server {
    start_with_login_timeout(site, Duration::from_secs(8))
}

fn start_with_login_timeout(site: &Site, timeout: Duration) -> Server {
    let spec = site
        .spec()
        .cfg("sessionRequireClientSASLAuth=true")
        .cfg("sessionsWithoutLogin.maxPerSource=5")
        .cfg(&format!("sessionsWithoutLogin.timeoutMs={}", timeout.as_millis()))
        .cfg("sessionsWithoutLogin.maxBytes=2000");
    start(Kind::Oxkeeper, &spec)
}

/// Reads until the end of the stream, and returns whether the server closed the connection before the
/// 40-second read timeout.
fn closed_by_server(stream: &mut TcpStream) -> bool {
    stream.set_read_timeout(Some(Duration::from_secs(40))).expect("set");
    let mut rest = Vec::new();
    match stream.read_to_end(&mut rest) {
        Ok(_) => true,
        Err(e) => e.kind() == std::io::ErrorKind::ConnectionReset,
    }
}

#[test]
fn their_number_lifetime_and_bytes_are_bounded() {
    let site = need!("sessions without a login", Site::new("STRANGE.TEST", &[]));
    let server = start_strict_server(&site);
    let mut held: Vec<Wire> =
        (0..5).map(|_| Wire::connect(server.port(), 40_000).expect("a session within the limit")).collect();
    assert!(Wire::connect(server.port(), 10_000).is_err(), "the sixth session is rejected");
    server.logged("AUTH_CAP");

    let mut loud = held.pop().expect("one of five");
    let head = [2100_i32.to_be_bytes(), 1_i32.to_be_bytes(), OpCode::Sasl.number().to_be_bytes()].concat();
    loud.send(&head).expect("sent");
    assert!(closed_by_server(loud.stream()), "a frame over the byte limit is rejected from its header");
    server.logged("AUTH_BUDGET");

    for mut quiet in held {
        assert!(closed_by_server(quiet.stream()), "a client that does not log in is disconnected");
    }
    server.logged("AUTH_TIMEOUT");
    server.logged("the client has sent no SASL token");
    assert!(Wire::connect(server.port(), 10_000).is_ok(), "closed connections hold no slots");
}

/// Sends a request without having authenticated, and waits until the server has closed the connection.
fn get_refused(wire: &mut Wire) {
    assert_ne!(wire.create("/n", b"", 0).expect("a reply"), 0);
    assert!(closed_by_server(wire.stream()));
}

#[test]
fn a_job_that_retries_without_credentials_does_not_lock_out_its_host() {
    let site = need!("retries without a ticket", Site::new("RETRY.TEST", &[]));
    let server = start_strict_server(&site);
    let connect = || Wire::connect(server.port(), 40_000).expect("a new session");
    let mut first = connect();
    get_refused(&mut first);
    let resume = || Wire::resume(server.port(), 40_000, first.session, first.password).expect("resumed");
    for _ in 0..20 {
        get_refused(&mut resume());
        get_refused(&mut connect());
    }
    let _all_slots: Vec<_> = (0..5).map(|_| connect()).collect();
    assert_eq!(resume().session, first.session, "resuming needs no slot");
    let mntr = server.ask("mntr");
    let sessions: u32 = fourlw::value(&mntr, "zk_global_sessions").unwrap().parse().unwrap();
    assert!(sessions <= 10, "{sessions} sessions exceed five connected and five abandoned ones");
}

#[test]
fn an_idle_unauthenticated_connection_gives_way_to_a_new_client() {
    let site = need!("idle connections without a ticket", Site::new("IDLE.TEST", &[]));
    let timeout = Duration::from_secs(30);
    let server = start_with_login_timeout(&site, timeout);
    let begun = Instant::now();
    let mut idle: Vec<_> = (0..5).map(|_| Wire::connect(server.port(), 40_000).unwrap()).collect();
    eventually("a sixth client is admitted", || Wire::connect(server.port(), 40_000).is_ok());
    let waited = begun.elapsed();
    assert!((timeout / 2..timeout).contains(&waited), "a connection gave way after {waited:?}");
    assert!(closed_by_server(idle[0].stream()));
    let resumed = Wire::resume(server.port(), 40_000, idle[0].session, idle[0].password).unwrap();
    assert_eq!(resumed.session, idle[0].session, "a client with a slow KDC keeps its session");
}

#[test]
fn half_open_connections_are_closed_in_time() {
    let site = need!("half-open connections", Site::new("HALF.TEST", &[]));
    let server = start_strict_server(&site);
    let mut silent = TcpStream::connect(("127.0.0.1", server.port())).expect("connected");
    let mut dripping = TcpStream::connect(("127.0.0.1", server.port())).expect("connected");
    dripping.write_all(&[0, 0, 0, 44, 0]).expect("sent");
    assert!(closed_by_server(&mut silent) && closed_by_server(&mut dripping));
}
