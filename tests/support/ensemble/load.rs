//! Generates load with real clients. Each load runs in its own process and writes its history to a file. It
//! stops when the file `<history>.stop` appears or its process is terminated.
//!
//! # Invariants
//!
//! * Each client performs one operation at a time and records every one. No operation is retried.
//! * Each value and each path is written only once, even when several loads run.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::history::History;
use super::site::Site;
use crate::process::Process;
use crate::{Kind, cache, java};

/// The client library that generates the load.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoadDriver {
    /// Oxkeeper's own client.
    Rust,
    Kazoo,
    /// The Java client of ZooKeeper 3.9.6.
    Java,
}

/// The parent znode of everything that a load writes.
pub const ROOT: &str = "/load";
/// The number of znodes that a load sets and reads.
pub const KEYS: usize = 8;
/// How long a load may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a load may take to get its first write acknowledged.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// The parameters of a load.
#[derive(Clone, Debug)]
pub struct LoadSpec {
    /// The number of clients. Each has its own session.
    pub clients: usize,
    /// The pause between two operations of a client.
    pub pause: Duration,
    /// The session timeout.
    pub session: Duration,
    /// Whether to use `create2`, which returns the stat. ZooKeeper 3.4 does not support it, so if this is
    /// false the stat is read separately.
    pub create2: bool,
}

impl Default for LoadSpec {
    fn default() -> LoadSpec {
        LoadSpec {
            clients: 3,
            pause: Duration::from_millis(3),
            session: Duration::from_secs(60),
            create2: true,
        }
    }
}

/// A running load.
pub struct Load {
    process: Process,
    file: PathBuf,
    by: LoadDriver,
}

impl Load {
    /// Starts a load on `servers` (each `host:port`) and waits for its first acknowledged write. Client `n`
    /// prefers server `n`.
    ///
    /// # Errors
    /// Fails if the client is not installed or no write is acknowledged within a minute.
    pub fn start(
        by: LoadDriver,
        site: &Site,
        servers: &[String],
        shape: &LoadSpec,
        dir: &Path,
    ) -> Result<Load, String> {
        let mut load = Load::begin(by, site, servers, shape, dir)?;
        let deadline = Instant::now() + FIRST_WRITE_TIMEOUT;
        while load.so_far().acknowledged() == 0 {
            if load.process.ended().is_some() || Instant::now() > deadline {
                return Err(format!("nothing was acknowledged to {by:?}:\n{}", load.process.log()));
            }
            sleep(Duration::from_millis(50));
        }
        Ok(load)
    }

    /// Like [`Load::start`], but does not wait for the first write.
    ///
    /// # Errors
    /// Fails if the client is not installed.
    pub fn begin(
        by: LoadDriver,
        site: &Site,
        servers: &[String],
        shape: &LoadSpec,
        dir: &Path,
    ) -> Result<Load, String> {
        let name =
            format!("{by:?}-{}", NEXT.fetch_add(1, std::sync::atomic::Ordering::Relaxed)).to_lowercase();
        let file = dir.join(format!("{name}.history"));
        let args = [
            name.clone(),
            servers.join(","),
            shape.clients.to_string(),
            shape.pause.as_millis().to_string(),
            shape.session.as_millis().to_string(),
            file.display().to_string(),
            if shape.create2 { "create2" } else { "create" }.to_owned(),
        ];
        let mut command = match by {
            LoadDriver::Rust => super::clients::command(&args),
            LoadDriver::Kazoo => {
                let mut command = Command::new(cache::kazoo_python()?);
                command.arg(source("load.py")).args(&args);
                command
            }
            LoadDriver::Java => java_command(site, &args)?,
        };
        command.envs(site.env());
        if by != LoadDriver::Java {
            command.envs(super::clients::login_env(site));
        }
        let log = dir.join(format!("{name}.log"));
        let process = Process::start(command, &log).map_err(|e| format!("{name}: {e}"))?;
        Ok(Load { process, file, by })
    }

    /// Returns the client library that generates this load.
    pub fn by(&self) -> LoadDriver {
        self.by
    }

    /// Returns the history recorded so far, without an incomplete last line.
    pub fn so_far(&self) -> History {
        History::read(&self.file).unwrap_or_default()
    }

    /// Stops the load after each client has finished its current operation, and returns the history.
    ///
    /// # Errors
    /// If the process fails or does not exit in time, the error contains its output.
    pub fn stop(mut self) -> Result<History, String> {
        std::fs::write(stop_file(&self.file), "").map_err(|e| e.to_string())?;
        match self.process.wait(STOP_TIMEOUT) {
            Some(status) if status.success() => History::read(&self.file),
            other => Err(format!("the load by {:?} ended with {other:?}:\n{}", self.by, self.process.log())),
        }
    }
}

static NEXT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);

/// Returns the path of the file whose creation stops the load that writes `history`.
pub fn stop_file(history: &Path) -> PathBuf {
    PathBuf::from(format!("{}.stop", history.display()))
}

fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("ensemble").join(name)
}

fn java_command(site: &Site, args: &[String]) -> Result<Command, String> {
    let mut command = java::java(Kind::Java396)?;
    if let Some(jaas) = site.client_jaas() {
        command.arg(format!("-Djava.security.auth.login.config={}", jaas.display()));
        command.args(site.realm().map(|r| r.java_flags()).unwrap_or_default());
    }
    command.arg("-Doxkeeper.log=OFF").arg(source("Load.java")).args(args);
    Ok(command)
}
