//! Starts and stops etcd members on loopback, with etcd's default settings.

use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::client::Client;
use crate::support::ports;

const START_LIMIT: Duration = Duration::from_secs(60);

/// The name and version of `program`, such as "etcd 3.4.23".
pub fn version(program: &Path) -> io::Result<String> {
    let output = Command::new(program).arg("--version").output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().next().unwrap_or("etcd").replace(" Version:", ""))
}

/// The members are killed, and their data is removed, when this is dropped.
pub struct Cluster {
    program: PathBuf,
    dir: TempDir,
    /// The client port and the peer port of each member.
    ports: Vec<(u16, u16)>,
    processes: Vec<Child>,
}

impl Cluster {
    pub fn start(program: &Path, base: &Path, members: usize) -> io::Result<Cluster> {
        let mut cluster = Cluster {
            program: program.to_owned(),
            dir: TempDir::with_prefix_in("etcd-", base)?,
            ports: (0..members).map(|_| (ports::free(), ports::free())).collect(),
            processes: Vec::new(),
        };
        for member in 0..members {
            let process = cluster.launch(member)?;
            cluster.processes.push(process);
        }
        Ok(cluster)
    }

    fn launch(&self, member: usize) -> io::Result<Child> {
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let peers: Vec<_> =
            self.ports.iter().enumerate().map(|(n, (_, peer))| format!("m{n}={}", url(*peer))).collect();
        let (client, peer) = self.ports[member];
        let log = File::create(self.dir.path().join(format!("m{member}.log")))?;
        Command::new(&self.program)
            .current_dir(self.dir.path())
            .args(["--name", &format!("m{member}"), "--initial-cluster", &peers.join(",")])
            .args(["--listen-client-urls", &url(client), "--advertise-client-urls", &url(client)])
            .args(["--listen-peer-urls", &url(peer), "--initial-advertise-peer-urls", &url(peer)])
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
    }

    /// The client address of a member. The numbers wrap around.
    pub fn address(&self, member: usize) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.ports[member % self.ports.len()].0).into()
    }

    pub fn pids(&self) -> Vec<u32> {
        self.processes.iter().map(Child::id).collect()
    }

    pub fn signal(&self, member: usize, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.processes[member]), signal)?)
    }

    /// Kills a member and starts it again on its data.
    pub fn restart(&mut self, member: usize) -> io::Result<()> {
        self.processes[member].kill()?;
        self.processes[member].wait()?;
        self.processes[member] = self.launch(member)?;
        Ok(())
    }

    /// Waits until all members agree on a leader, and returns its number.
    pub async fn leader(&self) -> io::Result<usize> {
        let deadline = Instant::now() + START_LIMIT;
        while Instant::now() < deadline {
            if let Ok(Ok(Some(leader))) =
                tokio::time::timeout(Duration::from_secs(2), self.agreed_leader()).await
            {
                return Ok(leader);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let log = std::fs::read_to_string(self.dir.path().join("m0.log"))?;
        Err(io::Error::other(format!("etcd has no leader: {}", log.lines().last().unwrap_or_default())))
    }

    async fn agreed_leader(&self) -> io::Result<Option<usize>> {
        let mut views = Vec::new();
        for member in 0..self.ports.len() {
            views.push(Client::connect(self.address(member)).await?.member_and_leader().await?);
        }
        Ok(views.iter().position(|(id, _)| views.iter().all(|(_, leader)| leader == id)))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // Both fail only if the process has already ended.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
