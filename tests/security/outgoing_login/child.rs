//! Runs the Oxkeeper side of each test in a child process. libkrb5 reads its configuration from environment
//! variables, which a process that runs many tests in parallel must not change.
//!
//! The child reports to its parent on standard output, with lines that start with `port` or `outcome`.

use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper::config::Secret;
use oxkeeper::config::jaas::parse_jaas;
use oxkeeper::kerberos::GssapiConfig;
use oxkeeper::kerberos::digest_md5::{CLIENTS, DigestConfig, QUORUM};
use oxkeeper::kerberos::initiator::{
    Initiator, InitiatorConfig, InitiatorCredentials, InitiatorStep, ServiceRule,
};
use oxkeeper::kerberos::quorum::{
    AllowedPrincipals, DriveError, LearnerAdmission, drive_learner, drive_server, member_name_mapper,
    token_verifier,
};
use oxkeeper::kerberos::server::{DigestMode, NoKerberosMetrics, SaslServer, SaslServerConfig};
use oxkeeper::kerberos::tickets::{TicketSource, Tickets};
use oxkeeper::kerberos::token;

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
        ["server", keytab, principal, hosts, users] => server(keytab, principal, hosts, users),
        ["asks", host] => requested_service(host),
        ["tickets", cache] => wait_for_renewal(cache),
        ["keytab", keytab, principal] => wait_for_second_login(keytab, principal),
        _ => return assert_eq!(task, "", "an unknown task"),
    };
    println!("\noutcome {}", done.map_or_else(|why| format!("refused {why}"), |name| format!("in {name}")));
}

fn refused(e: DriveError) -> String {
    match e {
        DriveError::Io(e) => e.to_string(),
        DriveError::Refused(refusal) => format!("{}: {}", refusal.reason, refusal.detail),
    }
}

fn learner(port: u16, service: &str, login: &[&str]) -> Result<String, String> {
    let credentials = match login {
        ["keytab", path, principal] => {
            InitiatorCredentials::Keytab { path: PathBuf::from(path), principal: (*principal).to_owned() }
        }
        [user, password] => {
            InitiatorCredentials::Password { user: (*user).to_owned(), password: Secret::new(*password) }
        }
        other => panic!("no login: {other:?}"),
    };
    let service = ServiceRule::between_servers(service, "localhost", None);
    let outward = InitiatorConfig { credentials, service, names: QUORUM, mutual: true, fips: None };
    let speak = Initiator::new(outward).begin("localhost").map_err(|r| r.detail)?;
    let mut stream = TcpStream::connect(("127.0.0.1", port)).map_err(|e| e.to_string())?;
    stream.set_read_timeout(Some(LIMIT)).map_err(|e| e.to_string())?;
    drive_learner(&mut stream, speak).map(|()| String::new()).map_err(refused)
}

fn server(keytab: &str, principal: &str, hosts: &str, users: &str) -> Result<String, String> {
    let members = AllowedPrincipals::for_hosts(principal, hosts.split(','))?;
    let text = format!("S {{ org.apache.zookeeper.server.auth.DigestLoginModule required {users}; }};");
    let jaas = parse_jaas(&text, &|_| None).map_err(|e| e.expected)?;
    let digest = DigestConfig::of_quorum(&jaas.sections[0].modules[0])?;
    let config = SaslServerConfig {
        gssapi: Some(GssapiConfig {
            keytab: keytab.into(),
            principal: principal.to_owned(),
            replay_cache: Some(format!("{keytab}.rcache").into()),
        }),
        digest: Some(DigestMode::Users(Arc::new(digest))),
        names: member_name_mapper(members),
        meters: Arc::new(NoKerberosMetrics),
    };
    let server = SaslServer::new(config).map_err(|e| e.to_string())?;
    let listener = TcpListener::bind("127.0.0.1:0").map_err(|e| e.to_string())?;
    println!("\nport {}", listener.local_addr().map_err(|e| e.to_string())?.port());
    let (mut stream, _) = listener.accept().map_err(|e| e.to_string())?;
    stream.set_read_timeout(Some(LIMIT)).map_err(|e| e.to_string())?;
    match drive_server(&mut stream, token_verifier(&server), true) {
        Ok((LearnerAdmission::Authenticated(name), _)) => Ok(name),
        Ok((LearnerAdmission::Unauthenticated, _)) => Err("let in without a login".to_owned()),
        Err(e) => Err(refused(e)),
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
