//! Runs the Oxkeeper side of each test in a child process. libkrb5 reads its configuration from environment
//! variables, which a process that runs many tests in parallel must not change.
//!
//! The child reports to its parent on standard output, with lines that start with `port` or `outcome`.

use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper::kerberos::digest_md5::CLIENTS;
use oxkeeper::kerberos::initiator::{
    Initiator, InitiatorConfig, InitiatorCredentials, InitiatorStep, ServiceRule,
};
use oxkeeper::kerberos::tickets::{TicketSource, Tickets};
use oxkeeper::kerberos::token;
use oxkeeper::net::peering::{PeerAuth, PeerAuthStatus, PeerConnection};
use oxkeeper::tls::quorum::PeerStream;
use oxkeeper_core::auth::sasl::AuthRefusal;
use oxkeeper_core::config::Settings;
use oxkeeper_core::config::jaas::parse_jaas;
use oxkeeper_core::config::quorum::parse_member;
use tokio::net::{TcpListener, TcpStream};

use crate::support::dirs::Dir;

/// The environment variable that holds the child's task, as tab-separated words.
const TASK: &str = "OXKEEPER_OUTWARD_TASK";
const LIMIT: Duration = Duration::from_secs(20);

/// Returns a command that runs this test binary as a child with the given task.
pub fn command(task: &[&str]) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("this binary"));
    command
        .args(["--exact", "outgoing_login::child::does_its_task", "--nocapture"])
        .env(TASK, task.join("\t"));
    command
}

/// The entry point of the child process. It does nothing when it runs as an ordinary test, without a task.
#[test]
fn does_its_task() {
    let task = std::env::var(TASK).unwrap_or_default();
    let words: Vec<&str> = task.split('\t').collect();
    let done = match words.as_slice() {
        ["learner", port, service, login @ ..] => learner(port.parse().expect("a port"), service, login),
        ["server", login @ ..] => server(login),
        ["asks", host] => requested_service(host),
        ["tickets", cache] => wait_for_renewal(cache),
        ["keytab", keytab, principal] => wait_for_second_login(keytab, principal),
        _ => return assert_eq!(task, "", "an unknown task"),
    };
    println!("\noutcome {}", done.map_or_else(|why| format!("refused {why}"), |name| format!("in {name}")));
}

fn refused(refusal: AuthRefusal) -> String {
    format!("{}: {}", refusal.reason, refusal.detail)
}

/// Returns the settings of a member on localhost that uses `login` as both learner and server.
fn member_settings(login: &[&str], data: &Dir) -> Settings {
    let digest = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let module = match login {
        ["keytab", path, principal] => format!(
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
             keyTab=\"{path}\" principal=\"{principal}\""
        ),
        [user, password] => {
            format!("{digest} username=\"{user}\" password=\"{password}\" user_{user}=\"{password}\"")
        }
        other => panic!("no login: {other:?}"),
    };
    let jaas = format!(
        "QuorumServer {{ {module}; }}; QuorumLearner {{ {module}; }}; Unused {{ {digest} user_a=\"b\"; }};"
    );
    let mut settings = Settings::default();
    settings.quorum.sasl.enable = true;
    settings.quorum.sasl.learner_require = true;
    settings.quorum.sasl.server_require = true;
    settings.quorum.ensemble.members.insert(1, parse_member("localhost:2888:3888").expect("a member"));
    settings.jaas = Some(Arc::new(parse_jaas(&jaas, &|_| None).expect("sections")));
    settings.storage.data_dir = data.path().to_owned();
    settings
}

#[tokio::main(flavor = "current_thread")]
async fn learner(port: u16, service: &str, login: &[&str]) -> Result<String, String> {
    let data = Dir::new("learner");
    let mut settings = member_settings(login, &data);
    settings.quorum.sasl.service_principal = service.to_owned();
    // This member accepts no connections, so its own principal need not be usable by a server.
    settings.quorum.sasl.server_login_context = "Unused".to_owned();
    let auth = PeerAuth::new(&settings).expect("credentials");
    let stream = TcpStream::connect(("127.0.0.1", port)).await.expect("a connection");
    let mut conn = PeerConnection::new(PeerStream::Plain(stream));
    auth.log_in(&mut conn, "localhost").await.map(|()| String::new()).map_err(refused)
}

#[tokio::main(flavor = "current_thread")]
async fn server(login: &[&str]) -> Result<String, String> {
    let data = Dir::new("server");
    let auth = PeerAuth::new(&member_settings(login, &data)).expect("credentials");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    println!("\nport {}", listener.local_addr().expect("an address").port());
    let (stream, _) = listener.accept().await.expect("a connection");
    let mut conn = PeerConnection::new(PeerStream::Plain(stream));
    match auth.authenticate_peer(&mut conn).await.map_err(refused)? {
        PeerAuthStatus::Authenticated(name) => Ok(name),
        other => panic!("admitted without authentication: {other:?}"),
    }
}

/// Starts a login to `host`, and returns the service principal that the ticket was issued for.
fn requested_service(host: &str) -> Result<String, String> {
    let credentials = InitiatorCredentials::TicketCache { name: None, principal: None };
    let service = ServiceRule::default();
    let outward = InitiatorConfig { credentials, service, names: CLIENTS, mutual: true, fips: None };
    let mut login = Initiator::new(outward).begin(host).map_err(|r| r.detail)?;
    match login.step(None).map_err(|r| r.detail)? {
        InitiatorStep::Send(token) => {
            let request = token::ap_req(&token)?;
            Ok(format!("{}@{}", request.service, request.realm))
        }
        other => Err(format!("no ticket: {other:?}")),
    }
}

/// Waits until a short-lived ticket has been renewed. Returns the principal, the number of seconds that the
/// renewal added, and the name of the cache that holds the new ticket.
fn wait_for_renewal(cache: &str) -> Result<String, String> {
    let tickets = Tickets::new(TicketSource::Cache { name: Some(cache.to_owned()), principal: None });
    let first = tickets.ready().map_err(|r| r.detail)?;
    let deadline = Instant::now() + 2 * LIMIT;
    loop {
        let now = tickets.ready().map_err(|r| r.detail)?;
        if now.ends > first.ends {
            // Report the cache, so that the parent can check that the renewed ticket is kept in memory.
            let own = now.cache().unwrap_or_default().to_owned();
            return Ok(format!("{} {} {own}", now.principal, now.ends - first.ends));
        }
        if Instant::now() > deadline {
            return Err("never renewed".to_owned());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Polls the tickets from a keytab until one expires later than any renewal of the first could, which proves
/// a second login. Every poll must return a valid ticket.
fn wait_for_second_login(keytab: &str, principal: &str) -> Result<String, String> {
    let source = TicketSource::Keytab { path: keytab.into(), principal: principal.to_owned() };
    let tickets = Tickets::new(source);
    let first = tickets.ready().map_err(|r| r.detail)?;
    // Renewal ends 20 s after the login, which is 10 s after the first ticket expires.
    let beyond = first.ends + 10 + 2;
    let mut seen = vec![first.ends];
    let deadline = Instant::now() + 6 * LIMIT;
    while seen.last().is_none_or(|ends| *ends <= beyond) {
        let now = tickets.ready().map_err(|r| r.detail)?;
        if !seen.contains(&now.ends) {
            seen.push(now.ends);
        }
        if Instant::now() > deadline {
            return Err(format!("no new login: {seen:?}"));
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(format!("{principal}, {} tickets", seen.len()))
}
