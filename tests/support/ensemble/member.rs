//! One member of an ensemble: its configuration, its files and its process.
//!
//! A member keeps its id, ports and directory when its server kind changes, so a test can replace a server in
//! place. `myid` and zoo.cfg are rewritten before each start.

use std::ffi::OsStr;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::process::Signal;

use super::network::Namespace;
use super::site::Site;
use crate::dirs::Dir;
use crate::launcher::{Launcher, NotServing, Purpose};
use crate::verdict::Verdict;
use crate::{Kind, Spec, fourlw, java, ox, ports};

/// Timeout for a four-letter word.
const FOURLW_TIMEOUT: Duration = Duration::from_secs(2);

/// The role that a member reports in `srvr`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    Leader,
    Follower,
    Observer,
}

impl Mode {
    fn at(address: SocketAddr) -> Option<Mode> {
        match fourlw::mode(address, FOURLW_TIMEOUT)?.as_str() {
            "leader" => Some(Mode::Leader),
            "follower" => Some(Mode::Follower),
            "observer" => Some(Mode::Observer),
            _ => None,
        }
    }
}

/// A member of an ensemble.
pub struct Member {
    /// The server id, starting at 1.
    pub id: u64,
    /// The server implementation that this member runs.
    pub kind: Kind,
    /// An earlier release of Oxkeeper that runs instead of the binary under test.
    pub binary: Option<PathBuf>,
    /// Whether this member is configured as an observer.
    pub observer: bool,
    /// The member's host as it appears in the `server.N` lines.
    pub host: String,
    /// zoo.cfg lines for this member only, in addition to those that all members share.
    pub lines: Vec<String>,
    /// The member's resource limits as options of `prlimit`, such as `--nofile=256`.
    pub resource_limits: Vec<String>,
    /// The member's network namespace, or `None` if it runs on the machine's loopback interface.
    pub namespace: Option<Namespace>,
    ip: IpAddr,
    client: u16,
    quorum: u16,
    election: u16,
    home: Dir,
    data: PathBuf,
    launcher: Launcher,
    verdict: Option<Verdict>,
}

impl Member {
    /// Allocates ports and a directory for a member, without starting it. Its host is the address of
    /// `namespace` if there is one, a loopback address of its own if `allow_peer_address` is set, and
    /// `localhost` otherwise.
    pub fn new(
        id: u64,
        kind: Kind,
        observer: bool,
        namespace: Option<Namespace>,
        own_address: bool,
    ) -> Member {
        let home = Dir::new(&format!("member{id}"));
        let last = if own_address { u8::try_from(id).expect("a small number") } else { 1 };
        let ip = namespace.as_ref().map_or(IpAddr::from([127, 0, 0, last]), |n| n.address);
        let named = namespace.is_none() && !own_address;
        let host = if named { "localhost".to_owned() } else { ip.to_string() };
        let [client, quorum, election] = [ports::free(), ports::free(), ports::free()];
        let data = home.path().join("data");
        let launcher = Launcher::new(Purpose::Test, home.path().join("log"));
        Member {
            id,
            kind,
            binary: None,
            observer,
            host,
            lines: Vec::new(),
            resource_limits: Vec::new(),
            namespace,
            ip,
            client,
            quorum,
            election,
            home,
            data,
            launcher,
            verdict: None,
        }
    }

    /// Returns the member's `server.N` line, without the client address.
    pub fn server_line(&self) -> String {
        format!("server.{}={}", self.id, self.server_value())
    }

    /// Returns the part of the server line after `server.N=`.
    pub fn server_value(&self) -> String {
        let role = if self.observer { ":observer" } else { "" };
        format!("{}:{}:{}{role}", self.host, self.quorum, self.election)
    }

    /// Returns the client address as `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.client)
    }

    /// Returns the client port.
    pub fn port(&self) -> u16 {
        self.client
    }

    /// Returns the quorum port and the election port.
    pub fn peer_ports(&self) -> [u16; 2] {
        [self.quorum, self.election]
    }

    /// Allocates new client, quorum and election ports. A running server learns about them only through a
    /// reconfiguration.
    pub fn take_new_ports(&mut self) {
        [self.client, self.quorum, self.election] = [ports::free(), ports::free(), ports::free()];
    }

    /// Returns whether anything is listening on this port of the member's host.
    pub fn listens(&self, port: u16) -> bool {
        std::net::TcpStream::connect_timeout(&SocketAddr::new(self.ip, port), FOURLW_TIMEOUT).is_ok()
    }

    pub fn data_dir(&self) -> &Path {
        &self.data
    }

    /// Uses `dir`, such as a small file system, as the data directory from the next start on.
    pub fn put_data_in(&mut self, dir: &Path) {
        self.data = dir.to_path_buf();
    }

    /// Returns the path of zoo.cfg. The file exists once the member has been started.
    pub fn config(&self) -> PathBuf {
        self.home.path().join("zoo.cfg")
    }

    /// Returns the member's temporary directory, in which a test may store its own files.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Writes `myid` and zoo.cfg, and returns the path of zoo.cfg.
    ///
    /// # Errors
    /// Fails if the data directory or `myid` cannot be written.
    pub fn write_config(&self, site: &Site, servers: &[String], more: &[String]) -> Result<PathBuf, String> {
        std::fs::create_dir_all(&self.data).map_err(|e| format!("{}: {e}", self.data.display()))?;
        let myid = self.data.join("myid");
        std::fs::write(&myid, self.id.to_string()).map_err(|e| format!("{}: {e}", myid.display()))?;
        let mut spec = Spec::new();
        let fixed = [
            "tickTime=500".to_owned(),
            "initLimit=40".to_owned(),
            "syncLimit=10".to_owned(),
            "maxSessionTimeout=120000".to_owned(),
            format!("clientPortAddress={}", self.ip),
        ];
        let lines = fixed.into_iter().chain(site.lines(&self.host)).chain(servers.iter().cloned());
        spec.cfg = lines.collect();
        if self.observer {
            spec.cfg.push("peerType=observer".to_owned());
        }
        // A line from the test replaces a default line with the same key. `{home}` in it expands to the
        // member's directory.
        let home = self.home.path().display().to_string();
        let more = more.iter().chain(&self.lines).map(|line| line.replace("{home}", &home));
        let more: Vec<String> = more.collect();
        let key = |line: &str| line.split('=').next().unwrap_or_default().trim().to_owned();
        spec.cfg.retain(|line| !more.iter().any(|own| key(own) == key(line)));
        spec.cfg.extend(more);
        Ok(self.home.write("zoo.cfg", &spec.zoo_cfg(&self.data, self.client)))
    }

    /// Starts the server with the configuration that [`Member::write_config`] wrote, without waiting until it
    /// is serving.
    ///
    /// # Errors
    /// Fails if that server is not installed.
    pub fn launch(&mut self, site: &Site, config: &Path) -> Result<(), String> {
        let spec = Spec { flags: site.flags(&self.host), env: site.env(), heap_mib: 192, ..Spec::default() };
        let command = match (self.kind, &self.binary) {
            (Kind::Oxkeeper, None) => ox::serve_command(&spec, config),
            (Kind::Oxkeeper, Some(binary)) => ox::serve_command_of(binary, &spec, config),
            (java, _) => java::serve_command(java, &spec, config)?,
        };
        let command = self.in_namespace(self.with_resource_limits(command));
        self.verdict = (self.kind == Kind::Oxkeeper).then(|| Verdict::before(&command)).transpose()?;
        self.spawn(command)
    }

    /// Like [`Member::launch`], but with the caller's command line, and without running `oxkeeper check`.
    ///
    /// # Errors
    /// Fails if the command cannot be started.
    pub fn launch_command(&mut self, command: Command) -> Result<(), String> {
        self.verdict = None;
        self.spawn(self.in_namespace(self.with_resource_limits(command)))
    }

    fn spawn(&mut self, command: Command) -> Result<(), String> {
        self.launcher.start(command).map_err(|e| format!("{:?}: {e}", self.kind))
    }

    /// Wraps `command` so that it runs in the member's namespace. `ip netns exec` replaces itself with the
    /// command, so the process id is the server's.
    fn in_namespace(&self, command: Command) -> Command {
        let Some(namespace) = &self.namespace else { return command };
        wrap("ip", &["netns", "exec", &namespace.name], &command)
    }

    fn with_resource_limits(&self, command: Command) -> Command {
        if self.resource_limits.is_empty() {
            command
        } else {
            wrap("prlimit", &self.resource_limits, &command)
        }
    }

    /// Returns a value from `mntr`, which omits Oxkeeper's own metrics while they are zero.
    pub fn metric(&self, name: &str) -> Option<u64> {
        fourlw::value(&self.ask("mntr").ok()?, &format!("zk_{name}"))?.parse().ok()
    }

    /// Sends a four-letter word and returns the response.
    pub fn ask(&self, word: &str) -> Result<String, String> {
        let address = SocketAddr::new(self.ip, self.client);
        fourlw::ask_at(address, word, FOURLW_TIMEOUT)
            .map_err(|e| format!("{word} of server {}: {e}", self.id))
    }

    /// Returns the member's role, or `None` if it is not serving.
    pub fn mode(&self) -> Option<Mode> {
        Mode::at(SocketAddr::new(self.ip, self.client))
    }

    /// Returns the last zxid that the member has applied, according to `srvr`.
    pub fn zxid(&self) -> Option<i64> {
        let answer = self.ask("srvr").ok()?;
        i64::from_str_radix(fourlw::value(&answer, "Zxid")?.strip_prefix("0x")?, 16).ok()
    }

    /// Waits until the member is serving, and returns its role.
    ///
    /// # Errors
    /// Fails if the process exits or is not serving within `limit`. The error contains the end of its log.
    pub fn wait_serving(&mut self, limit: Duration) -> Result<Mode, String> {
        let address = SocketAddr::new(self.ip, self.client);
        let outcome = self.launcher.wait_serving(limit, || Mode::at(address));
        if let Some(verdict) = &mut self.verdict
            && !matches!(outcome, Err(NotServing::TimedOut(_)))
        {
            verdict.verify(outcome.is_ok(), &self.launcher.log_end());
        }
        outcome.map_err(|why| format!("server {} ({:?}) {why}:\n{}", self.id, self.kind, self.log_end()))
    }

    /// Returns whether the member's process is running.
    pub fn is_running(&mut self) -> bool {
        self.launcher.is_running()
    }

    /// Returns the process id, or `None` if the member has not been started or was stopped.
    pub fn pid(&self) -> Option<u32> {
        self.launcher.pid()
    }

    /// Sends SIGTERM, then SIGKILL after ten seconds. Returns the exit status.
    pub fn stop(&mut self) -> Option<ExitStatus> {
        self.launcher.stop()
    }

    /// Kills the process with SIGKILL and waits for it to exit.
    pub fn kill(&mut self) {
        self.launcher.kill();
    }

    /// Sends a signal to the process, if there is one.
    pub fn signal(&mut self, signal: Signal) {
        self.launcher.signal(signal);
    }

    /// Waits up to `limit` for the process to exit by itself.
    pub fn wait_end(&mut self, limit: Duration) -> Option<ExitStatus> {
        self.launcher.wait_end(limit)
    }

    /// Returns the output of the `oxkeeper check` that ran before the member's last start.
    ///
    /// # Panics
    /// Panics if this is a Java server or has never been started.
    pub fn check_output(&self) -> &str {
        self.verdict.as_ref().expect("a server of ours that was started").output()
    }

    /// Returns the member's log, which includes the output of all its earlier runs.
    pub fn log(&self) -> String {
        self.launcher.log()
    }

    /// Returns the last 40 lines of the log.
    pub fn log_end(&self) -> String {
        self.launcher.log_end()
    }
}

/// Returns a command that runs `command` through `program`.
fn wrap(program: &str, options: &[impl AsRef<OsStr>], command: &Command) -> Command {
    let mut outer = Command::new(program);
    outer.args(options).arg(command.get_program()).args(command.get_args());
    outer.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    outer
}
