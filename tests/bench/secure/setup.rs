//! The rows for three members as `oxkeeper setup` configures them, with Kerberos, TLS and the audit log.
//!
//! The files come from the binary under test, so the rows follow its defaults. `localhost` is the only name
//! that resolves on every machine, so all members use the files of that one host, with their own ports.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::environment::{HOST, SecureEnv};
use super::java_client::JavaClient;
use super::login::Clients;
use super::tls::{self, Client, TlsSession};
use crate::results::Results;
use crate::rows::Measurement;
use crate::servers::{Kind, Programs};
use crate::support::dirs::Dir;
use crate::support::ports;
use crate::trio::members::Trio;
use crate::warm::Times;
use crate::wire::{self, op};

/// The rows that use ZooKeeper's Java client.
const SITE_ROWS: [&str; 5] = ["site", "site-paced", "site-quiet", "site-idle", "site-empty"];
/// The sessions of an idle member.
const IDLE_SESSIONS: usize = 50;
/// An idle window covers a whole period of the clients' pings or, without clients, of the servers' timers.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const TWO_TICKS: Duration = Duration::from_secs(4);
/// Two sessions for each member.
const SESSIONS: usize = 6;
/// A load that every server sustains on two cores, in requests per second.
const PACED_PER_SECOND: u32 = 2000;
/// The load of a nearly idle ensemble, in requests per second.
const QUIET_PER_SECOND: u32 = 30;
/// Size of an encoded `Stat`, in bytes.
const STAT: usize = 68;
/// The beginnings of the lines that are taken from the `zoo.cfg` of [`Trio`] instead of the generated one.
const LOCAL_KEYS: [&str; 4] = ["dataDir=", "clientPort", "server.", "admin.enableServer="];

/// Runs the pending rows on ensembles of `kind`.
pub fn run(
    programs: &Programs,
    kind: Kind,
    secure_env: &SecureEnv,
    times: Times,
    results: &mut Results,
) -> io::Result<()> {
    let files = HostFiles::generate(programs.binary(kind), secure_env)?;
    let client = Client::new(&files.conf.join("ca.pem"), false)?;
    let clients = Clients::new(secure_env);
    let open = |address: &SocketAddr| {
        let session = TlsSession::open(&client, *address)?;
        if kind == Kind::Floor { Ok(session) } else { session.authenticate(&clients) }
    };
    let start = |audit_required| {
        let mut addresses = Vec::new();
        let trio = Trio::start_configured(programs, kind, files.java_flags(), |member| {
            addresses.push(files.configure(member, audit_required)?);
            Ok(())
        })?;
        io::Result::Ok((trio, addresses))
    };
    let pipelined = |(trio, addresses): &(Trio, Vec<SocketAddr>), path, request: &[u8], least| {
        open(&addresses[0])?.call(&wire::create(path, &[b'g'; 1024]), 1, 0)?;
        let sessions = addresses.iter().cycle().take(SESSIONS).map(open).collect::<io::Result<_>>()?;
        tls::pipelined(sessions, &trio.pids(), times, request, least)
    };
    let sets = |ensemble: &_| pipelined(ensemble, "/set", &wire::set("/set", &[b's'; 100]), STAT);

    let ensemble = start(false)?;
    if results.wants(&SITE_ROWS, kind) {
        let (trio, addresses) = &ensemble;
        let client = JavaClient::start(programs, kind, secure_env, &files.conf.join("ca.pem"), addresses)?;
        site_rows(&client, &trio.pids(), kind, times, results)?;
    }
    if kind.is_java() {
        // ZooKeeper ignores `audit.required`, so one measurement serves both rows.
        results.measure_all(["setup-set", "required-set"], kind, || {
            sets(&ensemble).map(|cpu| [cpu.clone(), cpu])
        })?;
    } else {
        results.measure("setup-set", kind, || sets(&ensemble))?;
    }
    results.measure("setup-get", kind, || {
        pipelined(&ensemble, "/get", &wire::read(op::GET, "/get", false), 1024)
    })?;
    drop(ensemble);
    results.measure("required-set", kind, || sets(&start(true)?))
}

/// Runs the [`SITE_ROWS`], and closes the client's sessions.
fn site_rows(
    client: &JavaClient,
    pids: &[u32],
    kind: Kind,
    times: Times,
    results: &mut Results,
) -> io::Result<()> {
    // The other rows depend on this load, because they would need many minutes to warm up the JVMs.
    let full_speed = client.measure(pids, times).inspect_err(|e| results.fail(&SITE_ROWS, kind, e))?;
    results.add("site", kind, &full_speed);
    results.measure("site-paced", kind, || {
        client.pace(PACED_PER_SECOND)?;
        client.measure(pids, times.continued())
    })?;
    let after_load = |idle| Measurement { warm_up: full_speed.warm_up, ..idle };
    results.measure("site-quiet", kind, || {
        client.pace(QUIET_PER_SECOND)?;
        client.measure_idle(pids, PING_INTERVAL).map(after_load)
    })?;
    results.measure("site-idle", kind, || {
        client.rest(IDLE_SESSIONS * pids.len())?;
        client.measure_idle(pids, PING_INTERVAL).map(after_load)
    })?;
    client.close_sessions().inspect_err(|e| results.fail(&SITE_ROWS, kind, e))?;
    results.measure("site-empty", kind, || client.measure_idle(pids, TWO_TICKS).map(after_load))
}

/// The files that `install.sh` would put into `/etc/oxkeeper`.
struct HostFiles<'a> {
    secure_env: &'a SecureEnv,
    dir: Dir,
    conf: PathBuf,
}

impl<'a> HostFiles<'a> {
    fn generate(binary: &Path, secure_env: &'a SecureEnv) -> io::Result<Self> {
        let dir = Dir::new("bench-setup");
        let out = dir.path().join("out");
        let mut command = Command::new(binary);
        command.args(["setup", HOST, "--realm", secure_env.realm.name(), "--out"]).arg(&out);
        let output = command.output()?;
        if !output.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned()));
        }
        let conf = out.join("hosts").join(HOST);
        let store = [fs::read(conf.join("server.key"))?, fs::read(conf.join("server.crt"))?].concat();
        // The store keeps the strict permissions of the key.
        fs::rename(conf.join("server.key"), conf.join("server.pem"))?;
        fs::write(conf.join("server.pem"), store)?;
        fs::copy(&secure_env.server_keytab, conf.join("zookeeper.keytab"))?;
        for file in [conf.join("zoo.cfg"), conf.join("jaas.conf")] {
            let text = fs::read_to_string(&file)?.replace("/etc/oxkeeper", &conf.to_string_lossy());
            fs::write(file, text)?;
        }
        Ok(Self { secure_env, dir, conf })
    }

    fn java_flags(&self) -> Vec<String> {
        let mut flags = self.secure_env.realm.java_flags();
        flags.push(format!("-Djava.security.auth.login.config={}/jaas.conf", self.conf.display()));
        flags.push(
            "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned(),
        );
        // The certificates contain no address, so Java must look up the name of a member that connects.
        flags.push("-Dzookeeper.fips-mode=false".to_owned());
        flags.push("-Dzookeeper.ssl.quorum.allowReverseDnsLookup=true".to_owned());
        flags
    }

    /// Rewrites the `zoo.cfg` in the directory of a member, and returns the address of its TLS port.
    fn configure(&self, member: &Path, audit_required: bool) -> io::Result<SocketAddr> {
        let file = member.join("zoo.cfg");
        let port = ports::free();
        let own = [
            ("secureClientPort=", port.to_string()),
            // The member's directory may be too long for the path of a socket.
            ("rescue.socket=", format!("{}/{port}.sock", self.dir.path().display())),
            ("audit.file=", format!("{}/audit.log", member.display())),
            ("audit.required=", audit_required.to_string()),
            ("java.security.krb5.conf=", self.secure_env.realm.krb5_conf().display().to_string()),
        ];
        let is_local = |line: &str| LOCAL_KEYS.iter().any(|key| line.starts_with(key));
        let is_own = |line: &str| own.iter().any(|(key, _)| line.starts_with(key));
        let generated = fs::read_to_string(self.conf.join("zoo.cfg"))?;
        let local = fs::read_to_string(&file)?.replace("127.0.0.1:", &format!("{HOST}:"));
        let mut lines: Vec<String> = own.iter().map(|(key, value)| format!("{key}{value}")).collect();
        lines.extend(generated.lines().filter(|line| !is_local(line) && !is_own(line)).map(str::to_owned));
        lines.extend(local.lines().filter(|line| is_local(line)).map(str::to_owned));
        // All servers keep the default provider. Prometheus is costly in ZooKeeper, and has a row of its own.
        lines.retain(|line| !line.starts_with("metricsProvider."));
        fs::write(file, lines.join("\n"))?;
        Ok(SocketAddr::from(([127, 0, 0, 1], port)))
    }
}
