//! Runs one client per member. Each client pipelines requests over a connection with Kerberos and TLS, and
//! checks every reply and event.
//!
//! Each client uses the version of its own znode as a counter, so the next reply reveals a write that was
//! lost or applied twice. The client library verifies the order of the replies. After a disconnect the client
//! opens a new session on the same member. The test decides whether that disconnect was acceptable.
//!
//! The clients run in a child process, because libkrb5 takes its configuration from the environment.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper::client::{
    Client, ClientAuthenticator, ClientConfig, ClientError, EventType, Events, KeeperState, LoginOptions,
    MultiOperation, OpResult, SECURE, TlsConnector,
};
use oxkeeper_core::error::Code;
use oxkeeper_core::proto::AddWatchMode;
use oxkeeper_core::types::{Acl, CreateMode, Stat};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::observed::EventChecker;
use super::{LONG_SESSION, RETRY, ensure, runtime};
use crate::support::actor::Actor;
use crate::support::dirs::Dir;
use crate::support::ensemble::Group;
use crate::support::ensemble::site::{REALM, USER};
use crate::support::ports;

/// The environment variable that holds the child's [`Task`].
const TASK: &str = "OXKEEPER_PIPELINE";

/// The parent of the counter znodes. Every client has a persistent recursive watch on it.
const COUNTERS: &str = "/counters";

/// The pause between two batches of a client. It leaves most of the CPU time to members that are restarting.
const THINK_TIME: Duration = Duration::from_millis(10);

/// The number of successful writes in a batch.
const WRITES: usize = 4;
/// The number of writes in a batch that increment the counter.
const INCREMENTS: i32 = 2;

#[derive(Serialize, Deserialize)]
struct Task {
    /// The TLS address of each member.
    addresses: BTreeMap<u64, String>,
    keytab: String,
    /// The directory that contains the certificates.
    pki: String,
}

/// What one client saw since the previous report.
#[derive(Serialize, Deserialize, Default, Debug)]
pub struct Report {
    pub disconnects: usize,
    /// The longest time between two completed batches, which includes [`THINK_TIME`].
    pub longest_pause: Duration,
    pub writes: usize,
    pub events: usize,
    pub faults: Vec<String>,
}

/// The test's handle to the child process.
pub struct Pipelines {
    child: Actor,
    _logs: Dir,
}

/// Gives every member a TLS port and returns the addresses. Must be called before the members are started.
pub fn add_tls_ports(group: &mut Group) -> BTreeMap<u64, String> {
    let pki = group.site.pki().expect("an authority");
    let mut addresses = BTreeMap::new();
    for member in &mut group.members {
        let port = ports::free();
        member.lines.extend([
            format!("secureClientPort={port}"),
            format!("secureClientPortAddress={}", member.host),
            format!("ssl.keyStore.location={}", pki.path(&format!("{}.pem", member.host)).display()),
            format!("ssl.trustStore.location={}", pki.path("ca.pem").display()),
            "ssl.clientAuth=none".to_owned(),
        ]);
        addresses.insert(member.id, format!("{}:{port}", member.host));
    }
    addresses
}

impl Pipelines {
    /// Starts the clients and waits until each has completed a batch.
    pub fn start(group: &Group, addresses: BTreeMap<u64, String>) -> Pipelines {
        let keytab = group.site.client_keytab().expect("clients authenticate").display().to_string();
        let pki = group.site.pki().expect("an authority").path("").display().to_string();
        let task = serde_json::to_string(&Task { addresses, keytab, pki }).expect("JSON");
        let (_crate, test) = concat!(module_path!(), "::child_process").split_once("::").expect("a path");
        let mut command = Command::new(std::env::current_exe().expect("this program"));
        command.args(["--exact", test, "--nocapture"]).env(TASK, task).envs(group.site.env());
        let logs = Dir::new("pipelines");
        let mut pipelines = Pipelines { child: Actor::start("pipelines", command, logs.path()), _logs: logs };
        let first = pipelines.reports(&group.ids());
        assert!(first.values().all(|report| report.faults.is_empty()), "{first:?}");
        pipelines
    }

    /// Waits until the client of each of `members` has started and completed a new batch, then takes their
    /// reports.
    pub fn reports(&mut self, members: &[u64]) -> BTreeMap<u64, Report> {
        let members = serde_json::to_string(members).expect("JSON");
        serde_json::from_str(&self.child.ask(&members, "reports")).expect("reports")
    }

    /// Stops the clients. Returns the faults found in the events of their persistent watches.
    pub fn finish(mut self) -> Vec<String> {
        serde_json::from_str(&self.child.ask("finish", "faults")).expect("faults")
    }
}

/// The entry point of the child process. When it runs as an ordinary test, no task is set and it does
/// nothing.
#[test]
fn child_process() {
    let Ok(task) = std::env::var(TASK) else { return };
    let task: Task = serde_json::from_str(&task).expect("a task");
    let runtime = runtime();
    let ledger = Arc::new(Mutex::new(Ledger::default()));
    for (&member, address) in &task.addresses {
        ledger.lock().clients.insert(member, Progress::default());
        let pipeline = Pipeline::new(member, Arc::clone(&ledger));
        runtime.spawn(pipeline.run(config(&task, address)));
    }
    // Start with a line break, because the test harness may have printed an unfinished line.
    println!("\nready");
    for line in std::io::stdin().lines().map_while(Result::ok) {
        if line == "finish" {
            println!("faults {}", serde_json::to_string(&ledger.lock().event_faults()).expect("JSON"));
            return;
        }
        let members: Vec<u64> = serde_json::from_str(&line).expect("members");
        println!("reports {}", serde_json::to_string(&next_reports(&ledger, &members)).expect("JSON"));
    }
}

fn next_reports(ledger: &Mutex<Ledger>, members: &[u64]) -> BTreeMap<u64, Report> {
    let asked = Some(Instant::now());
    // No deadline is needed here: if a client never makes progress, the parent times out and kills this
    // process.
    while members.iter().any(|member| ledger.lock().clients[member].last_batch_began < asked) {
        std::thread::sleep(RETRY);
    }
    let mut ledger = ledger.lock();
    members.iter().map(|&member| (member, std::mem::take(&mut ledger.of(member).report))).collect()
}

fn config(task: &Task, address: &str) -> ClientConfig {
    let property = |name: &str| match name {
        SECURE => Some("true".to_owned()),
        "zookeeper.ssl.trustStore.location" => Some(format!("{}/ca.pem", task.pki)),
        _ => None,
    };
    let login = LoginOptions {
        keytab: Some(task.keytab.clone().into()),
        principal: Some(format!("{USER}@{REALM}")),
        ..LoginOptions::default()
    };
    let login = login.sasl_settings(&|path: &Path| std::fs::read(path)).expect("a keytab").expect("Kerberos");
    let mut config = ClientConfig::new(address).expect("an address").timeout(LONG_SESSION);
    config.connector = TlsConnector::from_properties(&property).expect("a trust store").expect("TLS");
    config.sasl = Some(Arc::new(ClientAuthenticator::new(login)));
    config
}

/// The results of all clients so far.
#[derive(Default)]
struct Ledger {
    clients: BTreeMap<u64, Progress>,
    observed: EventChecker,
}

#[derive(Default)]
struct Progress {
    report: Report,
    /// When the most recently completed batch started.
    last_batch_began: Option<Instant>,
    /// The version of the client's counter, as far as the client knows.
    version: i32,
}

impl Ledger {
    fn of(&mut self, member: u64) -> &mut Progress {
        self.clients.get_mut(&member).expect("a member with a client")
    }

    fn event_faults(&self) -> Vec<String> {
        // Each client may have a batch in flight whose events the other clients have already received.
        let applied: i32 = self.clients.values().map(|client| client.version + INCREMENTS).sum();
        self.observed.faults(usize::try_from(applied).expect("versions are positive"))
    }
}

/// The reason why a client abandons its session.
enum Interruption {
    Disconnected,
    Fault(String),
}

impl From<ClientError> for Interruption {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::ConnectionLost(_) | ClientError::Unreachable(_) | ClientError::SessionExpired => {
                Interruption::Disconnected
            }
            other => Interruption::Fault(other.to_string()),
        }
    }
}

fn verify(holds: bool, fault: impl FnOnce() -> String) -> Result<(), Interruption> {
    if holds { Ok(()) } else { Err(Interruption::Fault(fault())) }
}

struct Pipeline {
    member: u64,
    ledger: Arc<Mutex<Ledger>>,
    counter: String,
    /// Created and deleted in each batch.
    item: String,
    /// A znode that has a one-shot watch between any two batches. It is outside the persistent watch, whose
    /// events would hide a missing one-shot event.
    flag: String,
    last_batch_ended: Option<Instant>,
}

impl Pipeline {
    fn new(member: u64, ledger: Arc<Mutex<Ledger>>) -> Pipeline {
        Pipeline {
            member,
            ledger,
            counter: format!("{COUNTERS}/{member}"),
            item: format!("/item-{member}"),
            flag: format!("/flag-{member}"),
            last_batch_ended: None,
        }
    }

    async fn run(mut self, config: ClientConfig) {
        loop {
            let (client, mut events) = Client::start(config.clone());
            match self.prepare(&client).await {
                Ok(connection) => {
                    let Err(interruption) = self.run_batches(&client, &mut events, connection).await;
                    self.record(interruption);
                }
                Err(Interruption::Disconnected) => {}
                Err(fault) => self.record(fault),
            }
            drop(client);
            tokio::time::sleep(2 * THINK_TIME).await;
        }
    }

    fn record(&self, interruption: Interruption) {
        let mut ledger = self.ledger.lock();
        let report = &mut ledger.of(self.member).report;
        match interruption {
            Interruption::Disconnected => report.disconnects += 1,
            Interruption::Fault(fault) => report.faults.push(fault),
        }
    }

    /// Checks the outcome of an interrupted batch and sets the watches. Returns the connection's index in
    /// [`EventChecker`].
    async fn prepare(&self, client: &Client) -> Result<usize, Interruption> {
        for path in [COUNTERS, &self.counter, &self.flag, &self.item] {
            ensure(client, path).await?;
        }
        client.delete(&self.item, -1).await?;
        client.add_watch(COUNTERS, AddWatchMode::PersistentRecursive).await?;
        let since = client.set(&self.flag, None, -1).await?.mzxid;
        client.get(&self.flag, true).await?;
        let (_, stat) = client.get(&self.counter, false).await?;
        let mut ledger = self.ledger.lock();
        let known = std::mem::replace(&mut ledger.of(self.member).version, stat.version);
        verify((known..=known + INCREMENTS).contains(&stat.version), || {
            format!("version {known} was acknowledged, and a new session finds {}", stat.version)
        })?;
        Ok(ledger.observed.watch(since))
    }

    async fn run_batches(
        &mut self,
        client: &Client,
        events: &mut Events,
        connection: usize,
    ) -> Result<std::convert::Infallible, Interruption> {
        loop {
            let began = Instant::now();
            let written = self.batch(client).await?;
            self.check_events(events, connection, &written)?;
            let ended = Instant::now();
            let pause = self.last_batch_ended.replace(ended).map_or(Duration::ZERO, |last| ended - last);
            {
                let mut ledger = self.ledger.lock();
                let progress = ledger.of(self.member);
                progress.last_batch_began = Some(began);
                progress.report.writes += WRITES;
                progress.report.longest_pause = progress.report.longest_pause.max(pause);
            }
            tokio::time::sleep(THINK_TIME).await;
        }
    }

    /// Sends all requests of a batch before it reads the first reply.
    async fn batch(&self, client: &Client) -> Result<BatchZxids, Interruption> {
        let open = [Acl::open()];
        let mode = CreateMode::Persistent;
        let multi = [
            MultiOperation::Create {
                path: self.item.clone(),
                data: None,
                acl: open.to_vec(),
                options: mode.into(),
            },
            MultiOperation::Set(self.counter.clone(), None, -1),
        ];
        let (set, read, multi, duplicate, flag, deleted, synced, read_again, watched) = tokio::join!(
            biased;
            client.set(&self.counter, None, -1),
            client.get(&self.counter, false),
            client.multi(&multi),
            client.create(&self.item, None, &open, mode),
            client.set(&self.flag, None, -1),
            client.delete(&self.item, 0),
            client.sync("/"),
            client.get(&self.counter, false),
            client.get(&self.flag, true),
        );
        let first = self.record_increment(set?)?;
        verify(read?.1 == first, || format!("the read after version {} saw another", first.version))?;
        let second = match multi?.as_slice() {
            [OpResult::Created(_), OpResult::Set(stat)] => self.record_increment(*stat)?,
            other => return Err(Interruption::Fault(format!("the multi returned {other:?}"))),
        };
        match duplicate {
            Err(ClientError::Refused { code: Code::NodeExists, .. }) => {}
            other => return Err(Interruption::Fault(format!("{} was created twice", other?))),
        }
        let flag = flag?.mzxid;
        deleted?;
        synced?;
        verify(read_again?.1 == second, || format!("the read after version {} saw another", second.version))?;
        watched?;
        Ok(BatchZxids { counter: second.mzxid, flag })
    }

    /// Records an acknowledged write of the counter and checks that it increased the version by exactly one.
    fn record_increment(&self, stat: Stat) -> Result<Stat, Interruption> {
        let mut ledger = self.ledger.lock();
        ledger.observed.acknowledge(stat.mzxid);
        let before = std::mem::replace(&mut ledger.of(self.member).version, stat.version);
        verify(stat.version == before + 1, || format!("version {} follows {before}", stat.version))?;
        Ok(stat)
    }

    /// Checks the events of a completed batch. They must all have arrived, because an event precedes the
    /// reply to the write that caused it.
    fn check_events(
        &self,
        events: &mut Events,
        connection: usize,
        written: &BatchZxids,
    ) -> Result<(), Interruption> {
        let mut ledger = self.ledger.lock();
        let mut of_flag = Vec::new();
        let mut has_counter = false;
        while let Ok(event) = events.try_recv() {
            match event.path {
                None if event.state == KeeperState::Disconnected => return Err(Interruption::Disconnected),
                None => continue,
                Some(path) if path == self.flag => of_flag.push(event.zxid),
                Some(_) if event.kind == EventType::NodeCreated => continue,
                Some(_) => ledger.observed.event(connection, event.zxid),
            }
            has_counter |= event.zxid == written.counter;
            ledger.of(self.member).report.events += 1;
        }
        verify(has_counter, || format!("the event of {:#x} did not precede its reply", written.counter))?;
        verify(of_flag == [written.flag], || {
            format!("the one-shot watch reported {of_flag:x?} for the write {:x}", written.flag)
        })
    }
}

/// The zxids of a batch's last writes to the counter and to the flag.
struct BatchZxids {
    counter: i64,
    flag: i64,
}
