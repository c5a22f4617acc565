//! Starts and stops the servers under comparison, all with the same configuration.
//!
//! # Invariants
//!
//! * Each server has its own directory under the benchmark's base directory. It is removed when the
//!   [`RunningServer`] is dropped.
//! * Every child process is waited for, even after an error.
//! * Syncing is never disabled.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

pub use crate::kind::Kind;
use crate::support::launcher::{Launcher, Purpose};
use crate::support::{cache, fourlw, ports};
use crate::warm::History;

/// The locations of the server programs and their data.
#[derive(Clone)]
pub struct Programs {
    /// Class path of [`Kind::Java`], and of the Java clients of all servers.
    pub class_path: String,
    /// Name and version of the Java server, for the report.
    pub java_version: String,
    /// The server under test.
    pub oxkeeper: PathBuf,
    /// An earlier build of Oxkeeper, if `--before` was given.
    pub previous: Option<PathBuf>,
    /// Parent directory of the data directories.
    pub base: PathBuf,
    /// Whether `--perf` was given.
    pub is_profiled: bool,
}

/// The release of [`Kind::Java310`].
pub const JAVA_310: &str = "3.10.0";

/// JVM options. The heap is larger than any row needs, and everything else keeps its default.
pub const JVM: &[&str] = &["-Xmx3g"];

/// How long a server may take to start serving.
const START_LIMIT: Duration = Duration::from_secs(120);

/// Console logging at INFO level, as both Java distributions ship it. `LOGBACK` is the same configuration for
/// Logback. Its audit records omit the source line, which would be expensive to find for every write.
const LOG4J: &str = "log4j.rootLogger=INFO, C\nlog4j.appender.C=org.apache.log4j.ConsoleAppender\n\
    log4j.appender.C.layout=org.apache.log4j.PatternLayout\n\
    log4j.appender.C.layout.ConversionPattern=%d{ISO8601} %-5p [%t:%C{1}@%L] - %m%n\n";
const LOGBACK: &str = "<configuration><appender name=\"C\" class=\"ch.qos.logback.core.ConsoleAppender\">\
    <encoder><pattern>%d{ISO8601} %-5p [%t:%C{1}@%L] - %m%n</pattern></encoder></appender>\
    <appender name=\"A\" class=\"ch.qos.logback.core.ConsoleAppender\">\
    <encoder><pattern>%d{ISO8601} %p %c{2}: %m%n</pattern></encoder></appender>\
    <logger name=\"org.apache.zookeeper.audit\" additivity=\"false\"><appender-ref ref=\"A\"/></logger>\
    <root level=\"INFO\"><appender-ref ref=\"C\"/></root></configuration>\n";

impl Programs {
    /// Returns the Oxkeeper binary to run for `kind`.
    pub fn binary(&self, kind: Kind) -> &Path {
        self.previous.as_ref().filter(|_| kind == Kind::Previous).unwrap_or(&self.oxkeeper)
    }

    /// Returns the class path of a release of ZooKeeper.
    fn jars(&self, kind: Kind) -> io::Result<String> {
        if kind == Kind::Java {
            return Ok(self.class_path.clone());
        }
        let dir =
            cache::jars(&format!("zookeeper-{JAVA_310}")).map_err(|e| io::Error::other(e.to_string()))?;
        Ok(format!("{}/*", dir.display()))
    }

    /// Locates the Java server, preferring the cache that `packaging/setup.sh` fills over Debian's package.
    pub fn find(oxkeeper: PathBuf, base: PathBuf) -> io::Result<Self> {
        let cache = std::env::var_os("OXKEEPER_CACHE")
            .map(PathBuf::from)
            .or_else(|| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".cache/oxkeeper")));
        let jars = cache.map(|c| c.join("java/zookeeper-3.9.6")).filter(|d| d.is_dir());
        let debian = Path::new("/usr/share/java/zookeeper.jar");
        let (class_path, java_version) = match jars {
            Some(dir) => (format!("{}/*", dir.display()), "Apache ZooKeeper 3.9.6".to_string()),
            None if debian.is_file() => {
                (debian.display().to_string(), "Apache ZooKeeper 3.8.0 (Debian)".to_string())
            }
            None => return Err(io::Error::other("no Java ZooKeeper found: run packaging/setup.sh")),
        };
        fs::create_dir_all(&base)?;
        Ok(Self { class_path, java_version, oxkeeper, previous: None, base, is_profiled: false })
    }
}

/// A running server.
pub struct RunningServer {
    pub kind: Kind,
    /// The client address.
    pub addr: SocketAddr,
    /// Time from spawning the process until `srvr` reported a mode.
    pub startup_time: Duration,
    /// The data directory.
    pub data: PathBuf,
    pub warm_ups: History,
    dir: PathBuf,
    launcher: Launcher,
}

/// Creates a working directory for `kind` with an empty data directory inside, and returns the working
/// directory.
pub fn prepare(programs: &Programs, kind: Kind) -> io::Result<PathBuf> {
    let name = format!("{}-{}", kind.name(), std::process::id());
    let dir = programs.base.join(name);
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    fs::create_dir_all(dir.join("data/version-2"))?;
    Ok(dir)
}

/// Starts `kind` on a fresh directory. `extra` is appended to its `zoo.cfg`.
pub fn start(programs: &Programs, kind: Kind, extra: &str) -> io::Result<RunningServer> {
    let dir = prepare(programs, kind)?;
    start_in(programs, kind, dir, extra)
}

/// Starts `kind` on a prepared directory.
pub fn start_in(programs: &Programs, kind: Kind, dir: PathBuf, extra: &str) -> io::Result<RunningServer> {
    launch(programs, kind, dir, extra, &[])
}

/// Like [`start`], but passes additional options to the JVM if the server is Java.
pub fn start_with(programs: &Programs, kind: Kind, extra: &str, jvm: &[String]) -> io::Result<RunningServer> {
    let dir = prepare(programs, kind)?;
    launch(programs, kind, dir, extra, jvm)
}

fn launch(
    programs: &Programs,
    kind: Kind,
    dir: PathBuf,
    extra: &str,
    jvm: &[String],
) -> io::Result<RunningServer> {
    let port = ports::free();
    let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let data = dir.join("data");
    let config = dir.join("zoo.cfg");
    let text = format!(
        "tickTime=2000\ndataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\n\
         maxClientCnxns=0\nadmin.enableServer=false\n4lw.commands.whitelist=*\n{extra}",
        data.display()
    );
    fs::write(&config, text)?;
    let command = command(programs, kind, &dir, &config, port, jvm)?;
    let mut launcher = Launcher::new(Purpose::Measurement, dir.join("server.log"));
    let begun = Instant::now();
    launcher.start(command).map_err(|e| io::Error::other(format!("cannot start {}: {e}", kind.name())))?;
    let mut running = RunningServer {
        kind,
        addr,
        startup_time: Duration::ZERO,
        data,
        warm_ups: History::default(),
        dir,
        launcher,
    };
    wait_serving(&mut running.launcher, addr, START_LIMIT, kind.name())?;
    running.startup_time = begun.elapsed();
    Ok(running)
}

/// Returns the mode that `srvr` reports, or `None` if the server is not serving.
pub fn mode(address: SocketAddr) -> Option<String> {
    fourlw::mode(address, Duration::from_secs(2))
}

/// Waits until the server at `address` is serving. An error starts with `name`, and includes the end of the log.
pub fn wait_serving(
    launcher: &mut Launcher,
    address: SocketAddr,
    limit: Duration,
    name: &str,
) -> io::Result<()> {
    let outcome = launcher.wait_serving(limit, || mode(address));
    outcome.map(drop).map_err(|why| io::Error::other(format!("{name} {why}:\n{}", launcher.log_end())))
}

/// Builds the command line of a server. For Java, this also writes the logging configuration into `dir`.
pub fn command(
    programs: &Programs,
    kind: Kind,
    dir: &Path,
    config: &Path,
    port: u16,
    jvm: &[String],
) -> io::Result<Command> {
    Ok(match kind {
        Kind::Java | Kind::Java310 => {
            fs::write(dir.join("log4j.properties"), LOG4J)?;
            fs::write(dir.join("logback.xml"), LOGBACK)?;
            let mut c = Command::new("java");
            c.args(JVM).args(jvm).arg("-cp").arg(format!("{}:{}", dir.display(), programs.jars(kind)?));
            c.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(config);
            c
        }
        Kind::Oxkeeper | Kind::Previous => {
            let mut c = Command::new(programs.binary(kind));
            c.arg("serve").arg(config);
            c
        }
        Kind::Floor if dir.join("data/myid").exists() => {
            let mut c = Command::new(std::env::current_exe()?);
            c.arg("--floor-member").arg(config);
            c
        }
        Kind::Floor => {
            let mut c = Command::new(std::env::current_exe()?);
            c.arg("--floor").arg(port.to_string()).arg(dir.join("data/floor.log"));
            c
        }
    })
}

impl RunningServer {
    /// The process id.
    pub fn pid(&self) -> u32 {
        self.launcher.pid().expect("the server has a process until it is dropped")
    }
}

impl Drop for RunningServer {
    fn drop(&mut self) {
        // The data is disposable, so it needs no clean shutdown, and a failure to remove it is not an error.
        self.launcher.kill();
        let _ = fs::remove_dir_all(&self.dir);
    }
}
