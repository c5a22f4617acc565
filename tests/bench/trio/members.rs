//! Runs three servers of one kind as an ensemble.
//!
//! Members keep their ports and directories across restarts. Dropping the [`Trio`] kills them and removes the
//! directories.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::scrape;
use crate::servers::{self, Kind, Programs, mode};
use crate::support::launcher::{Launcher, Purpose};
use crate::support::ports;
use crate::warm::History;

/// How long a member may take to start serving.
const START_LIMIT: Duration = Duration::from_secs(180);
/// How long a member may take to exit after SIGTERM.
const STOP_LIMIT: Duration = Duration::from_secs(30);

/// The metrics provider of an ensemble.
#[derive(Clone, Copy)]
pub enum Provider {
    Default,
    Null,
    Prometheus,
}

impl Provider {
    fn zoo_cfg(self, port: u16) -> String {
        match self {
            Self::Default => String::new(),
            Self::Null => {
                "metricsProvider.className=org.apache.zookeeper.metrics.impl.NullMetricsProvider\n".into()
            }
            Self::Prometheus => scrape::zoo_cfg(port),
        }
    }
}

/// One member.
struct Member {
    dir: PathBuf,
    address: SocketAddr,
    /// The port for [`Provider::Prometheus`].
    metrics: u16,
    launcher: Launcher,
}

/// An ensemble of three.
pub struct Trio {
    programs: Programs,
    pub kind: Kind,
    /// The warm-ups since the last start of a member.
    pub warm_ups: History,
    provider: Provider,
    dir: PathBuf,
    members: Vec<Member>,
    /// Additional options for the JVM.
    jvm: Vec<String>,
}

impl Trio {
    /// Starts three servers of `kind`, from the snapshot `seed` if there is one, and waits until all are
    /// serving.
    pub fn start(
        programs: &Programs,
        kind: Kind,
        provider: Provider,
        seed: Option<&Path>,
    ) -> io::Result<Trio> {
        Trio::create(programs, kind, provider, seed, "", 3)?.launch_all()
    }

    /// Like [`Trio::start`], but with Prometheus, extra `zoo.cfg` lines and a given number of servers. A
    /// single server runs in standalone mode.
    pub fn start_with(
        programs: &Programs,
        kind: Kind,
        seed: Option<&Path>,
        config: &str,
        servers: usize,
    ) -> io::Result<Trio> {
        Trio::create(programs, kind, Provider::Prometheus, seed, config, servers)?.launch_all()
    }

    /// Like [`Trio::start`], but first calls `configure` with the directory of each member, in which it can
    /// rewrite `zoo.cfg`.
    pub fn start_configured(
        programs: &Programs,
        kind: Kind,
        jvm: Vec<String>,
        mut configure: impl FnMut(&Path) -> io::Result<()>,
    ) -> io::Result<Trio> {
        let mut trio = Trio::create(programs, kind, Provider::Default, None, "", 3)?;
        trio.jvm = jvm;
        for member in &trio.members {
            configure(&member.dir)?;
        }
        trio.launch_all()
    }

    fn create(
        programs: &Programs,
        kind: Kind,
        provider: Provider,
        seed: Option<&Path>,
        config: &str,
        servers: usize,
    ) -> io::Result<Trio> {
        let dir = programs.base.join(format!("trio-{}-{}", kind.name(), std::process::id()));
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        let mut trio = Trio {
            programs: programs.clone(),
            kind,
            warm_ups: History::default(),
            provider,
            dir,
            members: Vec::new(),
            jvm: Vec::new(),
        };
        let mut lines = config.to_owned();
        for n in (1..=servers).filter(|_| servers > 1) {
            let quorum = ports::free();
            let election = ports::free();
            lines += &format!("server.{n}=127.0.0.1:{quorum}:{election}\n");
        }
        for n in 1..=servers {
            trio.prepare(n, &lines, seed)?;
        }
        Ok(trio)
    }

    fn launch_all(mut self) -> io::Result<Trio> {
        for n in 0..self.members.len() {
            self.launch(n)?;
        }
        for n in 0..self.members.len() {
            self.wait(n)?;
        }
        Ok(self)
    }

    fn prepare(&mut self, n: usize, servers: &str, seed: Option<&Path>) -> io::Result<()> {
        let dir = self.dir.join(n.to_string());
        let data = dir.join("data");
        fs::create_dir_all(data.join("version-2"))?;
        fs::write(data.join("myid"), n.to_string())?;
        if let Some(seed) = seed {
            fs::hard_link(seed, data.join("version-2").join(seed.file_name().unwrap_or_default()))?;
        }
        let port = ports::free();
        let metrics = ports::free();
        let text = format!(
            "tickTime=2000\ninitLimit=30\nsyncLimit=10\ndataDir={}\nclientPort={port}\n\
             clientPortAddress=127.0.0.1\nmaxClientCnxns=0\nadmin.enableServer=false\n\
             4lw.commands.whitelist=*\n{servers}{}",
            data.display(),
            self.provider.zoo_cfg(metrics)
        );
        fs::write(dir.join("zoo.cfg"), text)?;
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        let launcher = Launcher::new(Purpose::Measurement, dir.join("server.log"));
        self.members.push(Member { dir, address, metrics, launcher });
        Ok(())
    }

    fn member(&mut self, n: usize) -> io::Result<&mut Member> {
        self.members.get_mut(n).ok_or_else(|| io::Error::other("no member has this index"))
    }

    /// Starts a member without waiting for it.
    pub fn launch(&mut self, n: usize) -> io::Result<()> {
        self.warm_ups = History::default();
        let programs = self.programs.clone();
        let jvm = self.jvm.clone();
        let kind = self.kind;
        let member = self.member(n)?;
        let config = member.dir.join("zoo.cfg");
        let command = servers::command(&programs, kind, &member.dir, &config, member.address.port(), &jvm)?;
        member.launcher.start(command)
    }

    /// Waits until a member is serving.
    pub fn wait(&mut self, n: usize) -> io::Result<()> {
        let name = format!("{} {}", self.kind.name(), n + 1);
        let member = self.member(n)?;
        servers::wait_serving(&mut member.launcher, member.address, START_LIMIT, &name)
    }

    /// Client addresses of all members.
    pub fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        Ok(self.members.iter().map(|m| m.address).collect())
    }

    /// Returns the ports that serve Oxkeeper's own metrics.
    pub fn metrics(&self) -> Vec<u16> {
        match (self.kind, self.provider) {
            (Kind::Oxkeeper | Kind::Previous, Provider::Prometheus) => {
                self.members.iter().map(|m| m.metrics).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Process ids of all members.
    pub fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(|m| m.launcher.pid()).collect()
    }

    /// Waits until there is a leader and returns its index.
    pub fn leader(&self) -> io::Result<usize> {
        let begun = Instant::now();
        loop {
            let leads =
                |m: &Member| mode(m.address).is_some_and(|mode| mode == "leader" || mode == "standalone");
            if let Some(n) = self.members.iter().position(leads) {
                return Ok(n);
            }
            if begun.elapsed() > START_LIMIT {
                return Err(io::Error::other("no leader was elected in time"));
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Returns the client address of a follower.
    pub fn follower(&self) -> io::Result<SocketAddr> {
        let leader = self.leader()?;
        let follower = self.members.iter().enumerate().find(|(n, _)| *n != leader);
        follower.map(|(_, m)| m.address).ok_or_else(|| io::Error::other("the ensemble has no follower"))
    }

    /// Kills a member with SIGKILL.
    pub fn kill(&mut self, n: usize) -> io::Result<()> {
        self.member(n)?.launcher.kill();
        Ok(())
    }

    /// Returns the directory with a member's logs and snapshots.
    pub fn data_dir(&mut self, n: usize) -> io::Result<PathBuf> {
        Ok(self.member(n)?.dir.join("data/version-2"))
    }

    /// Deletes the data of a stopped member, but keeps its `myid`.
    pub fn empty(&mut self, n: usize) -> io::Result<()> {
        let data = self.data_dir(n)?;
        fs::remove_dir_all(&data)?;
        fs::create_dir(&data)
    }

    /// Sends SIGTERM to a member without waiting for it to exit.
    pub fn terminate(&mut self, n: usize) -> io::Result<()> {
        self.signal(n, Signal::TERM)
    }

    /// Freezes a member with SIGSTOP. Its connections stay open, but it sends nothing more.
    pub fn silence(&mut self, n: usize) -> io::Result<()> {
        self.signal(n, Signal::STOP)
    }

    fn signal(&mut self, n: usize, signal: Signal) -> io::Result<()> {
        self.member(n)?.launcher.signal(signal);
        Ok(())
    }

    /// Waits for a member to exit after [`Trio::terminate`].
    pub fn wait_for_exit(&mut self, n: usize) -> io::Result<()> {
        let launcher = &mut self.member(n)?.launcher;
        let is_stuck = launcher.is_running() && launcher.wait_end(STOP_LIMIT).is_none();
        launcher.kill();
        if is_stuck {
            return Err(io::Error::other(format!("member {} did not exit within {STOP_LIMIT:?}", n + 1)));
        }
        Ok(())
    }
}

impl Drop for Trio {
    fn drop(&mut self) {
        for n in 0..self.members.len() {
            let _ = self.kill(n); // no clean shutdown is needed, since the data is deleted
        }
        let _ = fs::remove_dir_all(&self.dir);
    }
}
