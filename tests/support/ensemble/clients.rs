//! Generates load with Oxkeeper's own client.
//!
//! The load runs in a child process, because libkrb5 reads its configuration from the environment, and
//! because a load that stalls or is killed must not take the test with it. A write that gets no reply is
//! always recorded, with an unknown outcome.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use oxkeeper::client::{
    Client, ClientAuthenticator, ClientConfig, ClientError, EventType, Events, KeeperState, LoginOptions,
    SessionState,
};
use oxkeeper_core::error::Code;
use oxkeeper_core::types::{Acl, CreateMode};

use super::history::{Act, Op, now};
use super::load::{KEYS, ROOT, stop_file};
use super::site::{REALM, Site, USER};

const TASK: &str = "OXKEEPER_LOAD";
const KEYTAB: &str = "OXKEEPER_LOAD_KEYTAB";

/// Returns a command that runs this test program as the load generator. The program must call
/// [`load_generator!`](crate::load_generator).
pub fn command(args: &[String]) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("this binary"));
    command.args(["--exact", "load_generator", "--nocapture"]).env(TASK, args.join("\t"));
    command
}

/// Returns the environment variables that tell the load generator where its keytab is.
pub fn login_env(site: &Site) -> Vec<(String, String)> {
    site.client_keytab().map(|path| (KEYTAB.to_owned(), path.display().to_string())).into_iter().collect()
}

/// Declares the entry point of the child process. A test program that uses
/// [`LoadDriver::Rust`](crate::ensemble::load::LoadDriver::Rust) calls this in its root module.
#[macro_export]
macro_rules! load_generator {
    () => {
        #[test]
        fn load_generator() {
            $crate::ensemble::clients::generate_load();
        }
    };
}

/// Runs the task that [`command`] has put into the environment. Outside a child process, there is none.
pub fn generate_load() {
    let task = std::env::var(TASK).unwrap_or_default();
    let words: Vec<&str> = task.split('\t').collect();
    let [name, servers, clients, pause, session, file, create] = words.as_slice() else {
        return assert_eq!(task, "", "an unknown task");
    };
    let number = |text: &str| text.parse::<u64>().expect("a number");
    let plan = LoadTask {
        name: (*name).to_owned(),
        servers: servers.split(',').map(str::to_owned).collect(),
        pause: Duration::from_millis(number(pause)),
        session: Duration::from_millis(number(session)),
        create2: *create == "create2",
        stop: stop_file(Path::new(file)),
        out: Arc::new(Mutex::new(BufWriter::new(File::create(file).expect("the history's file")))),
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("a runtime").block_on(async {
        Worker { plan: plan.clone(), n: 0, seed: 0, done: 0 }.prepare().await;
        let clients: Vec<_> = (0..number(clients) as usize)
            .map(|n| tokio::spawn(Worker { plan: plan.clone(), n, seed: n as u64 + 1, done: 0 }.run()))
            .collect();
        for client in clients {
            client.await.expect("a client");
        }
    });
}

#[derive(Clone)]
struct LoadTask {
    name: String,
    servers: Vec<String>,
    pause: Duration,
    session: Duration,
    create2: bool,
    stop: PathBuf,
    out: Arc<Mutex<BufWriter<File>>>,
}

impl LoadTask {
    fn record(&self, op: &Op) {
        let mut line = serde_json::to_string(op).expect("JSON");
        line.push('\n');
        let mut out = self.out.lock().expect("the writer");
        // Flush immediately, because the parent reads the file while the load is running.
        out.write_all(line.as_bytes()).and_then(|()| out.flush()).expect("the history's file");
    }
}

/// One client of the load.
struct Worker {
    plan: LoadTask,
    n: usize,
    seed: u64,
    done: u64,
}

impl Worker {
    async fn run(mut self) {
        while !self.plan.stop.exists() {
            let (client, events) = Client::start(self.config());
            let follow =
                tokio::spawn(record_connects(self.plan.clone(), self.name(), client.clone(), events));
            let expired = self.run_session(&client).await;
            if !expired {
                client.close().await;
            }
            follow.abort();
        }
    }

    /// Creates the load's znodes, unless another load has already created them.
    async fn prepare(&self) {
        let (client, _) = Client::start(self.config());
        let names = (0..KEYS).map(|n| format!("{ROOT}/r{n}"));
        for path in [ROOT.to_owned(), format!("{ROOT}/c")].into_iter().chain(names) {
            while !self.plan.stop.exists() {
                match client.create(&path, Some(b""), &[Acl::open()], CreateMode::Persistent).await {
                    Ok(_) | Err(ClientError::Refused { code: Code::NodeExists, .. }) => break,
                    Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
                }
            }
        }
        client.close().await;
    }

    fn name(&self) -> String {
        format!("{}-{}", self.plan.name, self.n)
    }

    fn config(&self) -> ClientConfig {
        let mut servers = self.plan.servers.clone();
        let count = servers.len().max(1);
        servers.rotate_left(self.n % count);
        let config = ClientConfig::new(&servers.join(",")).expect("addresses");
        let mut config = config.timeout(self.plan.session);
        config.shuffle = false;
        if let Ok(keytab) = std::env::var(KEYTAB) {
            let login = LoginOptions {
                keytab: Some(keytab.into()),
                principal: Some(format!("{USER}@{REALM}")),
                ..LoginOptions::default()
            };
            let outward = login.sasl_settings(&|path: &Path| std::fs::read(path)).expect("a login");
            config.sasl = outward.map(|outward| Arc::new(ClientAuthenticator::new(outward)) as _);
        }
        config
    }

    /// Runs operations in one session. Returns false when the load is stopped, and true if the session
    /// expires.
    async fn run_session(&mut self, client: &Client) -> bool {
        while !self.plan.stop.exists() {
            if client.wait_connected(Duration::from_millis(500)).await.is_err() {
                match client.state() {
                    SessionState::Ended(why) => return self.record_expiry(&why),
                    _ => continue,
                }
            }
            self.step(client).await;
            tokio::time::sleep(self.plan.pause).await;
        }
        false
    }

    fn record_expiry(&self, why: &ClientError) -> bool {
        let op = Op { failure: why.to_string(), end: Some(now()), ..self.op(Act::Expired, String::new(), 0) };
        self.plan.record(&op);
        true
    }

    fn random(&mut self, below: u64) -> u64 {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.seed >> 33) % below
    }

    fn op(&self, act: Act, key: String, session: i64) -> Op {
        let client = self.name();
        let begin = now();
        let value = String::new();
        let failure = String::new();
        Op { client, session, act, key, value, begin, end: None, zxid: 0, version: 0, failure }
    }

    async fn step(&mut self, client: &Client) {
        let session = session_of(client);
        let key = format!("{ROOT}/r{}", self.random(KEYS as u64));
        let choice = self.random(100);
        self.done += 1;
        let value = format!("{}-{}", self.name(), self.done);
        let done = match choice {
            0..45 => self.read(client, key, session).await,
            45..80 => {
                let mut op = Op { value, ..self.op(Act::Set, key, session) };
                let answer = client.set(&op.key, Some(op.value.as_bytes()), -1).await;
                set_outcome(&mut op, answer.map(|stat| (stat.mzxid, stat.version)));
                op
            }
            80..90 => self.compare_and_set(client, key, value, session).await,
            _ => {
                let path = format!("{ROOT}/c/{value}");
                let mut op = Op { value: path.clone(), ..self.op(Act::Create, path, session) };
                let made = self.create(client, &op.key).await;
                set_outcome(&mut op, made.map(|czxid| (czxid, 0)));
                op
            }
        };
        self.plan.record(&done);
    }

    /// Creates a znode and returns its czxid. A plain `create` does not return the stat, so without `create2`
    /// it is read separately.
    async fn create(&self, client: &Client, path: &str) -> Result<i64, ClientError> {
        let data = Some(&b"c"[..]);
        let open = [Acl::open()];
        let mode = CreateMode::Persistent;
        if self.plan.create2 {
            return client.create2(path, data, &open, mode).await.map(|(_, stat)| stat.czxid);
        }
        client.create(path, data, &open, mode).await?;
        // If the stat cannot be read, the outcome is recorded as unknown.
        let lost = |why: String| ClientError::ConnectionLost(why);
        let stat = client.exists(path, false).await.map_err(|e| lost(e.to_string()))?;
        stat.map(|stat| stat.czxid).ok_or_else(|| lost(format!("{path} is gone")))
    }

    async fn read(&self, client: &Client, key: String, session: i64) -> Op {
        let mut op = self.op(Act::Get, key, session);
        let answer = client.get(&op.key, false).await;
        if let Ok((data, _)) = &answer {
            op.value = String::from_utf8_lossy(data.as_deref().unwrap_or_default()).into_owned();
        }
        set_outcome(&mut op, answer.map(|(_, stat)| (stat.mzxid, stat.version)));
        op
    }

    /// Reads the znode and records the read, then writes to it on the condition that its version has not
    /// changed.
    async fn compare_and_set(&self, client: &Client, key: String, value: String, session: i64) -> Op {
        let read = self.read(client, key.clone(), session).await;
        if !read.done() {
            return read;
        }
        self.plan.record(&read);
        let mut op = Op { value, ..self.op(Act::Cas, key, session) };
        let answer = client.set(&op.key, Some(op.value.as_bytes()), read.version).await;
        set_outcome(&mut op, answer.map(|stat| (stat.mzxid, stat.version)));
        // The reply carries the stat that this write produced, so neither a stale read nor a concurrent
        // writer can explain any other version. The panic fails the load's process, which `Load::stop`
        // reports.
        assert!(
            !op.done() || op.version == read.version + 1,
            "a write that required version {} succeeded on another version: {op:?}",
            read.version
        );
        op
    }
}

/// Stores the result of a request in `op`.
fn set_outcome(op: &mut Op, answer: Result<(i64, i32), ClientError>) {
    let at = now();
    match answer {
        Ok((zxid, version)) => (op.end, op.zxid, op.version) = (Some(at), zxid, version),
        Err(ClientError::Refused { code, .. }) if code != Code::ConnectionLoss => {
            (op.end, op.failure) = (Some(at), format!("{code:?}"));
        }
        // The request was never sent, so it definitely failed.
        Err(ClientError::Unreachable(why)) => (op.end, op.failure) = (Some(at), why),
        Err(why) => op.failure = why.to_string(),
    }
}

fn session_of(client: &Client) -> i64 {
    match client.state() {
        SessionState::Connected { credentials, .. } => credentials.id.0,
        _ => 0,
    }
}

/// Records each time the session connects, so that a test can distinguish a session that moved from one that
/// ended.
async fn record_connects(plan: LoadTask, name: String, client: Client, mut events: Events) {
    while let Some(event) = events.recv().await {
        if event.kind == EventType::None && event.state == KeeperState::SyncConnected {
            let begin = now();
            let session = session_of(&client);
            let key = String::new();
            let value = String::new();
            let failure = String::new();
            let act = Act::Connected;
            let client = name.clone();
            let end = Some(begin);
            plan.record(&Op { client, session, act, key, value, begin, end, zxid: 0, version: 0, failure });
        }
    }
}
