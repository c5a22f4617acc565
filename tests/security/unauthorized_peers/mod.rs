//! Checks that a server which requires TLS and Kerberos refuses ten kinds of unauthorized peer ("intruders")
//! on its quorum and election ports, while it still accepts real members.
//!
//! Each intruder tries both ports. After as much of the handshake as it can complete, it sends what a member
//! would send next. The tests check that the server logs the expected reason and that none of those messages
//! reaches its core. The tests in [`whole`] repeat this against a running ensemble.

use crate::need;
use crate::support;

mod child;
mod site;
mod whole;

use std::thread::sleep;
use std::time::{Duration, Instant};

use site::Site;
use support::process::{self, Process};

const LIMIT: Duration = Duration::from_secs(60);
/// How long an intruder waits to be disconnected, in milliseconds. The server should close the connection
/// long before that.
const INTRUDER_WAIT_MS: &str = "30000";
/// How long a real member waits to see that it is not disconnected, in milliseconds. This can be short,
/// because the test also checks that its message reaches the core.
const MEMBER_WAIT_MS: &str = "300";

/// The intruders. Each has a description, a connection mode (see `child::intrude`), a certificate and
/// principal, and the reason code that the server must log.
const PROFILES: [(&str, &str, &[&str], &str); 10] = [
    ("no TLS at all", "plain", &["server.pem", "none"], "TLS_PLAINTEXT"),
    ("TLS without a certificate", "nameless", &["server.pem", "none"], "TLS_NO_CERTIFICATE"),
    ("a certificate of a foreign authority", "tls", &["foreign.pem", "none"], "TLS_UNKNOWN_CA"),
    ("a valid certificate of a client", "tls", &["client.pem", "none"], "TLS_HOST"),
    ("a server's certificate and no credentials", "tls", &["server.pem", "none"], "AUTH_REQUIRED"),
    (
        "the principal of the host's web server",
        "tls",
        &["server.pem", "HTTP/localhost@ZK.TEST"],
        "AUTH_REFUSED",
    ),
    (
        "the servers' name in a foreign realm",
        "tls",
        &["server.pem", "zkquorum/localhost@OTHER.TEST"],
        "AUTH_REFUSED",
    ),
    ("a user of the realm", "tls", &["server.pem", "alice@ZK.TEST"], "AUTH_REFUSED"),
    (
        "a server of a host outside of the ensemble",
        "tls",
        &["server.pem", "zkquorum/elsewhere@ZK.TEST"],
        "AUTH_REFUSED",
    ),
    ("the recorded login of a member", "replay", &["server.pem", "zkquorum/localhost@ZK.TEST"], "KRB_REPLAY"),
];

/// The server under test. It runs in a child process and logs to a file.
struct ServerUnderTest {
    process: Process,
}

impl ServerUnderTest {
    fn start(site: &Site) -> ServerUnderTest {
        let log = site.dir.path().join("victim.log");
        let mut process = Process::start(site.child(&["victim"], &site.realm), &log).expect("a server");
        let deadline = Instant::now() + LIMIT;
        while !process.log().contains("ready") {
            assert!(process.ended().is_none() && Instant::now() < deadline, "no server:\n{}", process.log());
            sleep(Duration::from_millis(20));
        }
        ServerUnderTest { process }
    }

    /// Returns the events that have reached the server's core so far.
    fn events(&self) -> Vec<String> {
        let log = self.process.log();
        log.lines().filter_map(|line| line.strip_prefix("event ")).map(str::to_owned).collect()
    }

    /// Calls [`wait_for_log_line`] on this server's process.
    fn wait_for_log(&self, behind: usize, words: &[&str]) -> String {
        wait_for_log_line(&self.process, behind, words)
    }
}

/// Waits until the log has a line after the byte offset `behind` that contains all of `words`, and returns
/// that line.
fn wait_for_log_line(process: &Process, behind: usize, words: &[&str]) -> String {
    let deadline = Instant::now() + LIMIT;
    loop {
        let log = process.log();
        let fresh = log.get(behind..).unwrap_or_default();
        if let Some(line) = fresh.lines().find(|line| words.iter().all(|word| line.contains(word))) {
            return line.to_owned();
        }
        assert!(Instant::now() < deadline, "the log does not say {words:?}:\n{fresh}");
        sleep(Duration::from_millis(20));
    }
}

/// Runs a peer in a child process until the server disconnects it or `patience` milliseconds have passed.
/// Returns the outcome, which begins with `closed` or `stays`.
fn run_peer(site: &Site, how: &str, port: &str, patience: &str, what: &[&str]) -> String {
    let realm = if what.iter().any(|w| w.ends_with("@OTHER.TEST")) { &site.other } else { &site.realm };
    let command = site.child(&[&["intruder", how, port, patience], what].concat(), realm);
    let (_, output) = process::run(command, None, LIMIT).expect("it ends");
    let outcome = output.lines().find_map(|line| line.strip_prefix("outcome "));
    outcome.unwrap_or_else(|| panic!("no outcome:\n{output}")).to_owned()
}

#[test]
fn ten_intruders_are_refused_at_both_ports_and_members_come_in_beside_them() {
    let site = need!("intruders at the quorum ports", Site::new());
    let victim = ServerUnderTest::start(&site);
    let member = ["server.pem", "zkquorum/localhost@ZK.TEST"];
    for (name, how, what, reason) in PROFILES {
        for port in ["election", "quorum"] {
            let before = victim.events();
            let log = victim.process.log().len();
            let outcome = run_peer(&site, how, port, INTRUDER_WAIT_MS, what);
            assert!(outcome.starts_with("closed"), "{name} at the {port} port: {outcome}");
            println!("{port}: {name}: outcome {outcome}");
            let line = victim.wait_for_log(log, &[reason, &format!("port=\"{port}\"")]);
            assert!(line.contains("refused a connection on a port for ensemble members"), "{line}");
            let after = victim.events();
            let expected =
                if how == "replay" { before.len() + site::FIRST_LOGIN_EVENTS } else { before.len() };
            assert_eq!(after.len(), expected, "{name} at the {port} port reached the core: {after:?}");
            println!("{port}: {name}: refused, {reason}");
        }
        for (port, event) in [("election", "event notification server.3"), ("quorum", "event accepted")] {
            let log = victim.process.log().len();
            let outcome = run_peer(&site, "tls", port, MEMBER_WAIT_MS, &member);
            assert!(outcome.starts_with("stays"), "a member at the {port} port after {name}: {outcome}");
            victim.wait_for_log(log, &[event]);
        }
    }
}

/// A host's principal may only claim the ids of the members on that host. If an authenticated member sends
/// invalid data, only its own connection is closed.
#[test]
fn a_false_server_id_or_invalid_data_closes_only_that_connection() {
    let site = need!("members that claim to be others", Site::new());
    let victim = ServerUnderTest::start(&site);
    let other = ["server.pem", "zkquorum/127.0.0.1@ZK.TEST"];
    for port in ["election", "quorum"] {
        let log = victim.process.log().len();
        // The peer authenticates as the host of server.1 (127.0.0.1), but claims to be server.3 (localhost).
        let outcome = run_peer(&site, "tls", port, INTRUDER_WAIT_MS, &other);
        assert!(outcome.starts_with("closed"), "{outcome}");
        victim.wait_for_log(
            log,
            &["AUTH_REFUSED", "not one of the hosts of server.3", &format!("port=\"{port}\"")],
        );
        for how in ["garbage", "length", "version", "own-id", "foreign-id"] {
            let log = victim.process.log().len();
            let outcome =
                run_peer(&site, how, port, INTRUDER_WAIT_MS, &["server.pem", "zkquorum/localhost@ZK.TEST"]);
            assert!(outcome.starts_with("closed"), "{how} at the {port} port: {outcome}");
            victim.wait_for_log(log, &["other connections are not affected", &format!("port=\"{port}\"")]);
        }
        let outcome =
            run_peer(&site, "tls", port, MEMBER_WAIT_MS, &["server.pem", "zkquorum/localhost@ZK.TEST"]);
        assert!(outcome.starts_with("stays"), "{outcome}");
    }
    assert!(victim.events().iter().all(|e| !e.contains("server.2 ")), "nobody came in as the server itself");
}
