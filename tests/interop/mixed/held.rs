//! Client state that must survive while servers are replaced: ephemeral znodes, watches and locks.
//!
//! The checks verify that every ephemeral keeps its owner, that a change fires each watch exactly once, and
//! that a lock never has two holders at the same time.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use oxkeeper::client::{Blocking, ClientConfig, ClientError, EventType, Events};
use oxkeeper_core::proto::AddWatchMode;
use oxkeeper_core::types::{Acl, CreateMode};
use serde::Deserialize;

use crate::support::cache;
use crate::support::ensemble::load::stop_file;
use crate::support::process::Process;

const EPHEMERALS: usize = 10;
const WATCHED: usize = 5;
const LIMIT: Duration = Duration::from_secs(60);

/// Three sessions: one owns ephemerals, one sets watches, and one modifies the watched znodes.
pub struct ClientState {
    owner: Blocking,
    watcher: Blocking,
    events: Events,
    changer: Blocking,
    /// The id of the session that owns the ephemerals.
    session: i64,
    changes: u32,
    /// Whether the children are watched with a persistent watch. ZooKeeper 3.4 and 3.5 do not support those,
    /// so one-shot watches are used there.
    persistent: bool,
}

impl ClientState {
    /// Opens the sessions, creates the znodes and sets the watches. `persistent` says whether the servers
    /// support persistent watches.
    ///
    /// # Errors
    /// Fails if any request fails.
    pub fn new(servers: &str, persistent: bool) -> Result<ClientState, String> {
        let connect = || {
            let config = ClientConfig::new(servers)?.timeout(Duration::from_secs(30));
            Blocking::connect(config)
        };
        let (owner, _) = connect().map_err(|e| e.to_string())?;
        let (watcher, events) = connect().map_err(|e| e.to_string())?;
        let (changer, _) = connect().map_err(|e| e.to_string())?;
        let mut held = ClientState { owner, watcher, events, changer, session: 0, changes: 0, persistent };
        held.set_up().map_err(|e| e.to_string())?;
        Ok(held)
    }

    fn set_up(&mut self) -> Result<(), ClientError> {
        let open = [Acl::open()];
        let owner = self.owner.client();
        let changer = self.changer.client();
        self.owner.wait(async {
            owner.create("/held", None, &open, CreateMode::Persistent).await?;
            for n in 0..EPHEMERALS {
                owner.create(&format!("/held/e{n}"), Some(b"mine"), &open, CreateMode::Ephemeral).await?;
            }
            owner.create("/held/queue-", None, &open, CreateMode::EphemeralSequential).await
        })?;
        self.changer.wait(async {
            for n in 0..WATCHED {
                changer.create(&format!("/held/w{n}"), None, &open, CreateMode::Persistent).await?;
            }
            Ok::<_, ClientError>(())
        })?;
        // The watcher may be connected to a member that has not applied the other sessions' writes yet.
        self.retry(|held| held.watcher.wait(held.watcher.client().sync("/held")))?;
        if self.persistent {
            self.watcher.wait(self.watcher.client().add_watch("/held", AddWatchMode::Persistent))?;
        }
        let stat = self.retry(|held| held.owner.wait(held.owner.client().exists("/held/e0", false)))?;
        self.session = stat.map_or(0, |s| s.ephemeral_owner);
        self.arm()
    }

    /// Sets the one-shot watches.
    fn arm(&self) -> Result<(), ClientError> {
        if !self.persistent {
            self.retry(|held| held.watcher.wait(held.watcher.client().children("/held", true)))?;
        }
        (0..WATCHED).try_for_each(|n| {
            let path = format!("/held/w{n}");
            self.retry(|held| held.watcher.wait(held.watcher.client().get(&path, true))).map(drop)
        })
    }

    /// Retries a request after connection errors, which are expected while a server is being replaced.
    fn retry<T>(&self, ask: impl Fn(&ClientState) -> Result<T, ClientError>) -> Result<T, ClientError> {
        let deadline = Instant::now() + LIMIT;
        loop {
            match ask(self) {
                Err(ClientError::ConnectionLost(_) | ClientError::Unreachable(_))
                    if Instant::now() < deadline =>
                {
                    std::thread::sleep(Duration::from_millis(50));
                }
                other => return other,
            }
        }
    }

    /// Verifies that every ephemeral still exists with its original owner, and that a change fires each watch
    /// once.
    ///
    /// # Errors
    /// Describes the first check that failed.
    pub fn verify(&mut self) -> Result<(), String> {
        for n in 0..EPHEMERALS {
            let path = format!("/held/e{n}");
            let stat = self.retry(|held| held.changer.wait(held.changer.client().exists(&path, false)));
            match stat.map_err(|e| e.to_string())? {
                Some(stat) if stat.ephemeral_owner == self.session => {}
                other => return Err(format!("{path} of session 0x{:x}: {other:?}", self.session)),
            }
        }
        while self.events.try_recv().is_ok() {}
        self.changes += 1;
        let value = self.changes.to_string();
        for n in 0..WATCHED {
            let path = format!("/held/w{n}");
            let set = |held: &ClientState| {
                held.changer.wait(held.changer.client().set(&path, Some(value.as_bytes()), -1)).map(drop)
            };
            self.retry(set).map_err(|e| e.to_string())?;
        }
        // Create a child to trigger the child watch.
        let path = format!("/held/child-{value}");
        let made = self.retry(|held| {
            let open = [Acl::open()];
            let make = held.changer.client().create(&path, None, &open, CreateMode::Persistent);
            match held.changer.wait(make) {
                Err(ClientError::Refused { code: oxkeeper_core::error::Code::NodeExists, .. }) | Ok(_) => {
                    Ok(())
                }
                Err(e) => Err(e),
            }
        });
        made.map_err(|e| e.to_string())?;
        self.expect_events()?;
        self.arm().map_err(|e| e.to_string())
    }

    /// Waits for exactly one event from each data watch, and at least one from the child watch.
    fn expect_events(&mut self) -> Result<(), String> {
        let (mut seen, mut children) = (BTreeMap::<String, usize>::new(), 0);
        let deadline = Instant::now() + LIMIT;
        while seen.len() < WATCHED || children == 0 {
            match self.events.try_recv() {
                Ok(event) if event.kind == EventType::NodeDataChanged => {
                    *seen.entry(event.path.unwrap_or_default()).or_default() += 1;
                }
                Ok(event) if event.kind == EventType::NodeChildrenChanged => children += 1,
                Ok(_) => {}
                Err(_) if Instant::now() > deadline => {
                    return Err(format!(
                        "events of change {}: {seen:?}, of children {children}",
                        self.changes
                    ));
                }
                Err(_) => std::thread::sleep(Duration::from_millis(10)),
            }
        }
        let twice: Vec<_> = seen.iter().filter(|(_, count)| **count != 1).collect();
        if twice.is_empty() { Ok(()) } else { Err(format!("a watch fired more than once: {twice:?}")) }
    }

    /// Closes the sessions, and verifies that the ephemerals are deleted with their owner's session.
    ///
    /// # Errors
    /// Fails if an ephemeral still exists.
    pub fn end(self) -> Result<(), String> {
        // A disconnected client cannot close its session. The owner has been idle since the last election, so
        // make sure that it has reconnected.
        self.retry(|held| held.owner.wait(held.owner.client().sync("/held"))).map_err(|e| e.to_string())?;
        self.owner.close();
        for n in 0..EPHEMERALS {
            let path = format!("/held/e{n}");
            // Sync first, so that the read reflects everything that has been committed.
            let look = || {
                self.changer.wait(async {
                    self.changer.client().sync("/held").await?;
                    self.changer.client().exists(&path, false).await
                })
            };
            if let Some(stat) = look().map_err(|e| e.to_string())? {
                return Err(format!("{path} outlives its session: {stat:?}"));
            }
        }
        self.watcher.close();
        self.changer.close();
        Ok(())
    }
}

/// A process in which several kazoo clients contend for one lock.
pub struct Locks {
    process: Process,
    file: PathBuf,
}

/// An interval during which one client held the lock.
#[derive(Deserialize)]
struct LockInterval {
    who: String,
    begin: u64,
    end: u64,
}

impl Locks {
    /// Starts the clients against `servers`.
    ///
    /// # Errors
    /// Fails if kazoo is not available on this machine.
    pub fn start(servers: &str, dir: &Path) -> Result<Locks, String> {
        let file = dir.join("locks");
        let mut command = Command::new(cache::kazoo_python()?);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/mixed/locks.py"));
        command.arg(servers).arg(&file).arg(stop_file(&file));
        let process = Process::start(command, &dir.join("locks.log")).map_err(|e| format!("locks: {e}"))?;
        Ok(Locks { process, file })
    }

    /// Stops the clients, and returns how many times the lock was acquired.
    ///
    /// # Errors
    /// Fails if two clients held the lock at the same time, a session was lost, or a client failed.
    pub fn stop(mut self) -> Result<usize, String> {
        std::fs::write(stop_file(&self.file), "").map_err(|e| e.to_string())?;
        match self.process.wait(LIMIT) {
            Some(status) if status.success() => {}
            other => return Err(format!("locks: {other:?}\n{}", self.process.log())),
        }
        let text = std::fs::read_to_string(&self.file).map_err(|e| e.to_string())?;
        let turns: Result<Vec<LockInterval>, _> = text.lines().map(serde_json::from_str).collect();
        let mut turns = turns.map_err(|e| format!("{e}:\n{text}"))?;
        turns.sort_by_key(|turn| turn.begin);
        match turns.windows(2).find(|pair| pair[0].end > pair[1].begin) {
            Some([a, b]) => {
                Err(format!("{} held the lock until {} and {} from {}", a.who, a.end, b.who, b.begin))
            }
            Some(_) => Err("windows(2) always yields two elements".to_owned()),
            None => Ok(turns.len()),
        }
    }
}
