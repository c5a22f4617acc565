//! Tests that the log and `status` say which client a server has turned away, and why.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use oxkeeper_core::proto::OpCode;
use socket2::{Domain, Socket, Type};

use crate::support::digest_md5::Answer;
use crate::support::dirs::Dir;
use crate::support::raw_client::{Timeout, Wire, connect_frame, dial, request_frame, set_record};
use crate::support::{Server, Spec, fourlw, ox, wait};

const PATIENCE: Duration = Duration::from_secs(30);
const HIVE: &str = "principal=\"digest:hive";
const SESSION: &str = "session=0x1";

fn start(lines: &[&str]) -> Server {
    let spec = lines.iter().fold(Spec::new(), |spec, line| spec.cfg(line));
    ox::start(&spec).unwrap_or_else(|why| panic!("{why}"))
}

/// Connects from a loopback address that the test's other connections do not use.
fn dial_from(source: Ipv4Addr, port: u16) -> std::io::Result<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from((source, 0)).into())?;
    socket.connect(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
    socket.set_read_timeout(Some(PATIENCE))?;
    Ok(socket.into())
}

pub fn log_in_from(source: Ipv4Addr, port: u16, user: &str, timeout_ms: i32) -> std::io::Result<Wire> {
    let mut wire = Wire::handshake(dial_from(source, port)?, timeout_ms, 0, [0; 16])?;
    wire.add_auth("digest", format!("{user}:a secret").as_bytes())?;
    Ok(wire)
}

fn hive(port: u16) -> Wire {
    log_in_from(Ipv4Addr::new(127, 0, 0, 2), port, "hive", 30_000).unwrap()
}

fn await_close(stream: &mut TcpStream) {
    let _ = stream.read_to_end(&mut Vec::new());
}

fn send_first(port: u16, bytes: &[u8]) {
    let mut stream = dial(port, Timeout::Read(PATIENCE)).unwrap();
    stream.write_all(bytes).unwrap();
    await_close(&mut stream);
}

fn send_as_hive(port: u16, bytes: &[u8]) {
    let mut wire = hive(port);
    wire.send(bytes).unwrap();
    await_close(wire.stream());
}

fn write(wire: &mut Wire, path: &str, bytes: usize) -> bool {
    wire.ask(OpCode::SetData, |w| set_record(w, path, &vec![0; bytes])).is_ok()
}

/// A way to be turned away, and the parts of the line that it must cause.
struct Case {
    settings: &'static [&'static str],
    provoke: fn(u16),
    line: &'static [&'static str],
}

const CASES: &[Case] = &[
    Case {
        settings: &["maxClientCnxns=3"],
        provoke: |port| {
            drop([(); 4].map(|()| log_in_from(Ipv4Addr::new(127, 0, 0, 2), port, "hive", 30_000)))
        },
        line: &["connection refused", "maxClientCnxns is 3", "peer=127.0.0.2:"],
    },
    Case {
        settings: &["maxCnxns=3"],
        provoke: |port| drop([(); 4].map(|()| Wire::connect(port, 30_000))),
        line: &["connection refused", "maxCnxns is 3"],
    },
    Case {
        settings: &["connection_throttle_tokens=2", "connection_throttle_fill_time=600000"],
        provoke: |port| drop([(); 3].map(|()| Wire::resume(port, 30_000, 0x77, [0; 16]))),
        line: &["2 of 2 connection_throttle_tokens", "session=0x77"],
    },
    Case {
        settings: &[],
        provoke: |port| send_first(port, b"GET / HTTP/1.1\r\n\r\n"),
        line: &["frame length 1195725856", "not a ZooKeeper client"],
    },
    Case {
        settings: &[],
        provoke: |port| assert!(!write(&mut hive(port), "/app\" forged=\"\nWARN x", 2_000_000)),
        line: &[
            "bytes is larger than jute.maxbuffer, which is 1048575",
            r#"operation="setData" path="/app\" forged=\"\nWARN x""#,
            SESSION,
            HIVE,
        ],
    },
    Case {
        settings: &["largeRequestThreshold=1000", "largeRequestMaxBytes=2000"],
        provoke: |port| assert!(!write(&mut hive(port), "/", 3000)),
        line: &["a request of 30", "largeRequestMaxBytes is 2000", SESSION, HIVE],
    },
    Case {
        settings: &[],
        provoke: |port| send_as_hive(port, &[0, 0, 0, 1, 0]),
        line: &["too short for a request header", SESSION, HIVE],
    },
    Case {
        settings: &[],
        provoke: |port| send_as_hive(port, &request_frame(1, 9999, &[])),
        line: &["unknown operation 9999", SESSION, HIVE],
    },
    Case {
        settings: &[],
        provoke: |port| assert_ne!(hive(port).add_auth("nothing", b"x").unwrap().err, 0),
        line: &["AUTH_SCHEME", SESSION, HIVE],
    },
    Case {
        settings: &["nio.sessionlessCnxnTimeout=1000"],
        provoke: |port| send_first(port, b""),
        line: &["idle for longer", "nio.sessionlessCnxnTimeout"],
    },
    Case {
        settings: &[],
        provoke: |port| send_first(port, &connect_frame(0x5_0000_0009, 30_000, 0x77, &[0; 16], None)),
        line: &["(0x500000009, and this server is at 0x", "must be restarted", "session=0x77"],
    },
    Case {
        settings: &[],
        provoke: |port| assert_eq!(Wire::resume(port, 30_000, 0x77, [0; 16]).unwrap().session, 0),
        line: &["session refused: its password is wrong", "session=0x77"],
    },
    Case {
        settings: &[],
        provoke: |port| {
            let old = hive(port);
            let (session, password) = (old.session, old.password);
            old.close().unwrap();
            assert_eq!(Wire::resume(port, 30_000, session, password).unwrap().session, 0);
        },
        line: &["session refused: it is unknown or has expired", SESSION],
    },
    Case {
        settings: &[],
        provoke: |port| {
            let old = hive(port);
            Wire::resume(port, 30_000, old.session, old.password).unwrap();
        },
        line: &["taken over by another connection", SESSION, HIVE],
    },
    Case {
        settings: &["limit.hosts.who=ip:*", "limit.hosts.sessions=2"],
        provoke: |port| drop([(); 3].map(|()| Wire::connect(port, 30_000))),
        line: &["connection closed", "limit.hosts.sessions is 2"],
    },
    Case {
        settings: &["tickTime=200", "maxSessionTimeout=2000"],
        provoke: |port| await_close(hive(port).stream()),
        line: &[
            "session expired",
            "maxSessionTimeout",
            "timeout_ms=2000 requested_ms=30000",
            SESSION,
            "digest:hive",
        ],
    },
    Case {
        settings: &["jute.maxbuffer=4000000"],
        provoke: |port| {
            let mut wire = hive(port);
            assert_eq!(wire.create("/large", &vec![0; 2_000_000], 0).unwrap(), 0);
            wire.get("/large").unwrap();
        },
        line: &["a reply of 2000088 bytes", "default jute.maxbuffer", "path=\"/large\"", SESSION, HIVE],
    },
];

#[test]
fn each_reason_is_logged_with_the_client_the_setting_and_the_figures() {
    for case in CASES {
        let server = start(case.settings);
        (case.provoke)(server.port());
        let is_complete = |line: &str| line.contains("=127.0.0.") || line.contains("=\"127.0.0.");
        let matches = |line: &str| is_complete(line) && case.line.iter().all(|part| line.contains(part));
        let is_logged = wait::within(PATIENCE, || server.log().lines().any(matches));
        let log = server.log();
        assert!(is_logged, "no line has {:?}:\n{log}", case.line);
        assert!(!log.contains("a secret") && !log.contains("\nWARN x"), "{log}");
    }
}

#[test]
fn an_idle_connection_counts_towards_its_users_limit_and_other_users_are_spared() {
    let server = start(&["limit.each.who=digest:*", "limit.each.sessions=1"]);
    let pings = |wire: &mut Wire| wire.ask(OpCode::Ping, |_| {}).is_ok();
    let mut first = hive(server.port());
    assert!(pings(&mut first));
    assert!(!pings(&mut hive(server.port())));
    let mut neighbor = log_in_from(Ipv4Addr::new(127, 0, 0, 2), server.port(), "hdfs", 30_000).unwrap();
    assert!(pings(&mut neighbor) && pings(&mut first));
    let log = server.logged("session ended: its client has too many connections, limit.each.sessions is 1");
    assert!(!log.contains("authentication failed"), "{log}");
}

#[test]
fn a_new_session_over_its_principals_limit_ends_at_the_login_and_a_resumed_one_can_be_closed() {
    let dir = Dir::new("limited");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let jaas = dir.write("jaas.conf", &format!("Server {{ {module} user_hive=\"a secret\"; }};\n"));
    let spec = Spec::new()
        .cfg("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .cfg("limit.each.who=sasl:*")
        .cfg("limit.each.sessions=1")
        .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()))
        .flag("-Dzookeeper.fips-mode=false");
    let server = ox::start(&spec).unwrap();
    let connect = || Wire::connect(server.port(), 40_000).unwrap();
    let log_in = |mut wire: Wire| {
        let mut send = |token: &[u8]| wire.ask(OpCode::Sasl, |w| w.buffer(Some(token))).unwrap();
        let challenge = send(b"");
        assert_eq!(send(&Answer::to(&challenge.body[4..], "hive", "a secret").token()).err, 0);
        wire
    };
    let mut first = log_in(connect());
    first.get("/").unwrap();
    let _silent = log_in(connect());
    server.logged("session ended: its client has too many connections, limit.each.sessions is 1");
    let old = connect();
    log_in(Wire::resume(server.port(), 40_000, old.session, old.password).unwrap()).close().unwrap();
    first.get("/").unwrap();
}

#[test]
fn a_shortened_timeout_is_logged_once_for_each_client() {
    let server = start(&["maxSessionTimeout=40000"]);
    for (user, timeout_ms) in [("hbase", 90_000), ("hbase", 90_000), ("hdfs", 40_000), ("yarn", 60_000)] {
        log_in_from(Ipv4Addr::LOCALHOST, server.port(), user, timeout_ms).unwrap().close().unwrap();
    }
    Wire::connect(server.port(), 50_000).unwrap().close().unwrap();
    let log = server.logged("requested_ms=50000 granted_ms=40000");
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("timeout shortened")).collect();
    assert!(lines.len() == 3 && lines[0].contains("hbase") && lines[1].contains("yarn"), "{log}");
}

fn status(server: &Server, options: &[&str]) -> (bool, String) {
    let mut command = ox::command(&["status", "--config", server.config().to_str().unwrap()]);
    let output = command.args(options).output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn status_warns_of_refusals_but_stays_healthy() {
    let server = start(&["maxClientCnxns=5"]);
    send_first(server.port(), b"GET / HTTP/1.1\r\n\r\n");
    assert!(!status(&server, &["--ensemble"]).1.contains("has refused"));
    // The playbooks search the output of `status` for such patterns.
    let user = "rm (keytab_rejected); (-1765328360)";
    assert!(!write(
        &mut log_in_from(Ipv4Addr::new(127, 0, 0, 3), server.port(), user, 30_000).unwrap(),
        "/",
        2 << 20
    ));
    let _leaked = [(); 5].map(|()| hive(server.port()));
    assert!(log_in_from(Ipv4Addr::new(127, 0, 0, 2), server.port(), "hdfs", 30_000).is_err());
    server.logged("larger than jute.maxbuffer");

    let (is_healthy, text) = status(&server, &["--ensemble"]);
    assert!(is_healthy, "{text}");
    assert!(text.contains("has refused 1 connection from hosts that have reached maxClientCnxns"), "{text}");
    assert!(text.contains("has refused 1 request larger than jute.maxbuffer"), "{text}");
    assert!(text.contains("addresses refused because of maxClientCnxns: 127.0.0.2 (1)"), "{text}");
    assert!(text.contains("open connections of these addresses: digest:hive at 127.0.0.2 (5)"), "{text}");
    assert!(text.contains("principals refused because of jute.maxbuffer: digest:rm "), "{text}");
    let json = status(&server, &["--json"]).1;
    let member = &serde_json::from_str::<serde_json::Value>(&json).unwrap()["members"][0];
    assert_eq!(member["turned_away"]["connection_limit"]["count"], 1, "{json}");
    assert!(!member["warnings"].to_string().contains("refused"), "{json}");
    assert!(
        ![text, json]
            .iter()
            .any(|said| said.contains("(keytab_rejected);") || said.contains("(-1765328360)"))
    );
    let health = fourlw::ask(server.port(), "hlth").unwrap();
    let line = health.lines().find(|line| line.starts_with("Turned away: ")).unwrap();
    assert!(!line.contains(['\t', '.']), "{line}");
}

#[test]
fn status_suspects_the_limit_if_its_own_connections_are_closed() {
    let server = start(&["maxClientCnxns=2"]);
    let connect = || wait::retry(PATIENCE, || Wire::connect(server.port(), 30_000)).unwrap();
    let _leaked = [connect(), connect()];
    let (is_healthy, text) = status(&server, &["--ensemble"]);
    assert!(!is_healthy && text.contains("probably because the host has reached maxClientCnxns"), "{text}");
    assert!(text.contains("unauthenticated clients at 127.0.0.1 (2)"), "{text}");
}

#[test]
fn a_flood_from_many_addresses_is_counted_in_full_and_logged_at_a_limited_rate() {
    let server = start(&["maxClientCnxns=1"]);
    let begun = Instant::now();
    for n in 0..=u8::MAX {
        let source = Ipv4Addr::new(127, 0, 1, n);
        let mut held = log_in_from(source, server.port(), "hive", 30_000).unwrap();
        assert!(log_in_from(source, server.port(), "hive", 30_000).is_err());
        held.send(&i32::MAX.to_be_bytes()).unwrap();
        await_close(held.stream());
    }
    let health = wait::retry(PATIENCE, || fourlw::ask(server.port(), "hlth")).unwrap();
    assert!(health.contains(" request_size=256 "), "{health}");
    let log = server.log();
    for kind in ["connection refused", "connection closed"] {
        let lines = log.matches(kind).count() as u64;
        assert!(lines <= 10 * (begun.elapsed().as_secs() + 2), "{lines} lines have {kind}");
    }
}
