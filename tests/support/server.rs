//! Starts and controls a standalone server, either ZooKeeper or Oxkeeper.
//!
//! [`Server::start`] returns only after the server has reported its mode in response to `srvr`. Before
//! Oxkeeper is started, `oxkeeper check` runs on the same configuration, and `start` asserts that it
//! predicted the outcome correctly.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::dirs::Dir;
use super::process::Process;
use super::verdict::Verdict;
use super::{fourlw, ports};

/// How long to wait for a new server to answer `srvr`.
const START: Duration = Duration::from_secs(60);

/// How long [`Server::logged`] waits for a line to appear in the log.
const LOG_TIMEOUT: Duration = Duration::from_secs(20);

/// A server implementation and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Apache ZooKeeper 3.10.0, the newest release.
    Java3100,
    /// Apache ZooKeeper 3.9.7, the last 3.9 release.
    Java397,
    /// Apache ZooKeeper 3.9.6, the reference implementation.
    Java396,
    /// Apache ZooKeeper 3.8.6, the last 3.8 release.
    Java386,
    /// Apache ZooKeeper 3.8.1, which sites migrate from.
    Java381,
    /// Apache ZooKeeper 3.7.2, the last 3.7 release.
    Java372,
    /// Apache ZooKeeper 3.6.4, the last 3.6 release.
    Java364,
    /// Apache ZooKeeper 3.6.3, which sites migrate from.
    Java363,
    /// Apache ZooKeeper 3.5.10, the last 3.5 release.
    Java3510,
    /// Debian's ZooKeeper 3.8.0.
    Debian380,
    /// Apache ZooKeeper 3.4.14, the oldest version whose data Oxkeeper reads. Only its server runs on recent
    /// Java versions.
    Java3414,
    /// Apache ZooKeeper 3.4.12, the oldest client version that is tested.
    Client3412,
    /// The binary under test.
    Oxkeeper,
}

impl Kind {
    /// The releases that the tests of migration start from.
    pub const MIGRATED: [Kind; 3] = [Kind::Java3414, Kind::Java363, Kind::Java381];
}

/// The startup parameters of a server. By default it listens on a free port and uses a new data directory.
#[derive(Clone, Debug, Default)]
pub struct Spec {
    /// Additional zoo.cfg lines. A line that sets the same key as a default line replaces it.
    pub cfg: Vec<String>,
    /// `-Dname=value` flags.
    pub flags: Vec<String>,
    /// An existing data directory to use instead of a new one.
    pub data_dir: Option<PathBuf>,
    /// A fixed client port to use instead of a free one.
    pub port: Option<u16>,
    /// The heap size of a Java server in MiB. 0 means 256.
    pub heap_mib: u32,
    /// Whether to run a Java server with production JVM settings instead of those for fast startup. Used for
    /// benchmarks.
    pub full_jit: bool,
    /// Environment variables of an Oxkeeper server.
    pub env: Vec<(String, String)>,
    /// The variables that select the locale of either kind of server (see `Locale::env`). If there are any,
    /// Java derives its character set from them instead of using UTF-8.
    pub locale: Vec<(String, String)>,
    /// Whether to leave every setting except the data directory and the client port to the server's defaults.
    /// The server then listens on all addresses and may open port 8080, unless `cfg` prevents that.
    pub minimal: bool,
}

impl Spec {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a zoo.cfg line.
    #[must_use]
    pub fn cfg(mut self, line: &str) -> Self {
        self.cfg.push(line.to_owned());
        self
    }

    /// Adds a `-Dname=value` flag.
    #[must_use]
    pub fn flag(mut self, flag: &str) -> Self {
        self.flags.push(flag.to_owned());
        self
    }

    /// Uses an existing data directory.
    #[must_use]
    pub fn data_dir(mut self, dir: &Path) -> Self {
        self.data_dir = Some(dir.to_path_buf());
        self
    }

    /// Sets the client port.
    #[must_use]
    pub fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// Returns the contents of zoo.cfg.
    pub fn zoo_cfg(&self, data_dir: &Path, port: u16) -> String {
        let required = [format!("dataDir={}", data_dir.display()), format!("clientPort={port}")];
        if self.minimal {
            return required.iter().chain(&self.cfg).map(|line| format!("{line}\n")).collect();
        }
        let [data_dir, client_port] = required;
        let defaults = [
            "tickTime=2000".to_owned(),
            data_dir,
            client_port,
            "clientPortAddress=127.0.0.1".to_owned(),
            "admin.enableServer=false".to_owned(),
            "4lw.commands.whitelist=*".to_owned(),
            "maxClientCnxns=0".to_owned(),
        ];
        let key = |line: &str| line.split('=').next().unwrap_or_default().trim().to_owned();
        let own: Vec<_> = self.cfg.iter().map(|line| key(line)).collect();
        let kept = defaults.into_iter().filter(|line| !own.contains(&key(line)));
        kept.chain(self.cfg.iter().cloned()).map(|line| line + "\n").collect()
    }
}

/// A running standalone server.
pub struct Server {
    kind: Kind,
    port: u16,
    data_dir: PathBuf,
    config: PathBuf,
    process: Process,
    verdict: Option<Verdict>,
    home: Dir,
}

impl Server {
    /// Starts a server of `kind` and waits until it is serving.
    ///
    /// # Errors
    /// Fails if that server is not installed. If it does not start, the error contains its log.
    pub fn start(kind: Kind, spec: &Spec) -> Result<Self, String> {
        let mut server = Self::launch(kind, spec)?;
        let deadline = Instant::now() + START;
        while !fourlw::serves(server.port) {
            if let Some(status) = server.process.ended() {
                server.verify_verdict(false);
                return Err(format!("{kind:?} ended with {status}:\n{}", server.log()));
            }
            if Instant::now() > deadline {
                return Err(format!("{kind:?} does not serve after {START:?}:\n{}", server.log()));
            }
            sleep(Duration::from_millis(30));
        }
        server.verify_verdict(true);
        Ok(server)
    }

    /// Starts the process without waiting until it is serving. Used by tests that expect startup to fail.
    ///
    /// # Errors
    /// Fails if that server is not installed.
    pub fn launch(kind: Kind, spec: &Spec) -> Result<Self, String> {
        let home = Dir::new("server");
        let port = spec.port.unwrap_or_else(ports::free);
        let data_dir = spec.data_dir.clone().unwrap_or_else(|| home.path().join("data"));
        std::fs::create_dir_all(&data_dir).map_err(|e| format!("{}: {e}", data_dir.display()))?;
        let config = home.write("zoo.cfg", &spec.zoo_cfg(&data_dir, port));
        let command = command(kind, spec, &config)?;
        let verdict = (kind == Kind::Oxkeeper).then(|| Verdict::before(&command)).transpose()?;
        let process =
            Process::start(command, &home.path().join("log")).map_err(|e| format!("{kind:?}: {e}"))?;
        Ok(Self { kind, port, data_dir, config, process, verdict, home })
    }

    fn verify_verdict(&mut self, serves: bool) {
        if let Some(verdict) = &mut self.verdict {
            verdict.verify(serves, &self.process.log());
        }
    }

    /// Returns the output of the `oxkeeper check` that ran before the server was started.
    ///
    /// # Panics
    /// Panics if this is a Java server.
    pub fn check_output(&self) -> &str {
        self.verdict.as_ref().expect("a server of ours").output()
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the client port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the client address as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Returns the path of zoo.cfg.
    pub fn config(&self) -> &Path {
        &self.config
    }

    /// Returns the server's temporary directory, in which a test may store its own files.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Returns everything that the server has logged so far.
    pub fn log(&self) -> String {
        self.process.log()
    }

    /// Waits until the log contains `what`, and returns the log. Waiting is necessary because a log line may
    /// be written after the client has received its reply.
    ///
    /// # Panics
    /// Panics if the text does not appear in time.
    pub fn logged(&self, what: &str) -> String {
        let deadline = Instant::now() + LOG_TIMEOUT;
        loop {
            let log = self.log();
            if log.contains(what) {
                return log;
            }
            assert!(Instant::now() < deadline, "{what} is not logged:\n{log}");
            sleep(Duration::from_millis(20));
        }
    }

    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// Sends SIGTERM, then SIGKILL after ten seconds. Returns the exit status.
    pub fn stop(&mut self) -> Option<ExitStatus> {
        self.process.stop()
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) -> Option<ExitStatus> {
        self.process.kill()
    }

    /// Suspends the server with SIGSTOP until [`Server::resume`] is called.
    pub fn pause(&mut self) {
        self.process.signal(Signal::STOP);
    }

    /// Resumes the server with SIGCONT.
    pub fn resume(&mut self) {
        self.process.signal(Signal::CONT);
    }

    /// Sends a four-letter word and returns the response, or the error text if the exchange fails.
    pub fn ask(&self, word: &str) -> String {
        fourlw::ask(self.port, word).unwrap_or_else(|e| format!("{word}: {e}"))
    }
}

fn command(kind: Kind, spec: &Spec, config: &Path) -> Result<Command, String> {
    match kind {
        Kind::Oxkeeper => Ok(super::ox::serve_command(spec, config)),
        java => Ok(super::java::serve_command(java, spec, config)?),
    }
}
