//! Runs `Sessions.java`, which puts load on an ensemble through ZooKeeper's own Java client.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use super::environment::{HOST, SecureEnv};
use crate::kind::Kind;
use crate::load::Outcome;
use crate::procfs::Meter;
use crate::rows::Measurement;
use crate::servers::Programs;
use crate::stats::{Histogram, median};
use crate::syscalls;
use crate::warm::{self, Phase, Times};

const SESSIONS: usize = 120;

/// Time for the servers to finish their snapshots and garbage collections after a load.
const SETTLE: Duration = Duration::from_secs(2);
const IDLE_WINDOWS: usize = 2;

/// The client logs only errors, and not to its standard output, which carries its answers.
const LOGBACK: &str = "<configuration><appender name=\"C\" class=\"ch.qos.logback.core.ConsoleAppender\">\
    <target>System.err</target><encoder><pattern>%p %m%n</pattern></encoder></appender>\
    <root level=\"ERROR\"><appender-ref ref=\"C\"/></root></configuration>\n";

/// The running client, which is killed when this is dropped.
pub struct JavaClient {
    child: Child,
    pipes: RefCell<(ChildStdin, BufReader<ChildStdout>)>,
    log: PathBuf,
}

impl JavaClient {
    /// Starts the load on the TLS ports `members`, whose certificates `authority` has signed.
    pub fn start(
        programs: &Programs,
        kind: Kind,
        secure_env: &SecureEnv,
        authority: &Path,
        members: &[SocketAddr],
    ) -> io::Result<Self> {
        let jaas = format!(
            "Client {{\n  com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
             useTicketCache=false\n  keyTab=\"{}\" principal=\"{}\";\n}};\n",
            secure_env.client_keytab.display(),
            secure_env.client()
        );
        let jaas = secure_env.write("client-jaas.conf", jaas.as_bytes())?;
        let logback = secure_env.write("client-logback.xml", LOGBACK.as_bytes())?;
        let source = secure_env.write("Sessions.java", include_bytes!("Sessions.java"))?;
        let log = source.with_file_name("client.log");
        let members: Vec<String> = members.iter().map(|member| format!("{HOST}:{}", member.port())).collect();
        let mut command = Command::new("java");
        // A fixed heap and a collector without threads of its own leave more of the cores to the servers.
        command.args(["-Xms512m", "-Xmx512m", "-XX:+UseSerialGC"]).args(secure_env.realm.java_flags());
        // The flags that `oxkeeper setup` writes for clients.
        command.args([
            "-Dzookeeper.client.secure=true",
            "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
            "-Dzookeeper.sasl.client.canonicalize.hostname=false",
        ]);
        command.arg(format!("-Dzookeeper.ssl.trustStore.location={}", authority.display()));
        command.arg(format!("-Djava.security.auth.login.config={}", jaas.display()));
        command.arg(format!("-Dzookeeper.sasl.client={}", kind != Kind::Floor));
        command.arg(format!("-Dlogback.configurationFile={}", logback.display()));
        command
            .args(["-cp", &programs.class_path])
            .arg(source)
            .arg(members.join(","))
            .arg(SESSIONS.to_string());
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(&log)?).spawn()?;
        let stdin = child.stdin.take().expect("the input is a pipe");
        let stdout = child.stdout.take().expect("the output is a pipe");
        Ok(Self { child, pipes: RefCell::new((stdin, BufReader::new(stdout))), log })
    }

    /// Limits the load to `per_second` requests of all sessions together.
    pub fn pace(&self, per_second: u32) -> io::Result<()> {
        self.ask(&format!("pace {per_second}")).map(drop)
    }

    /// Measures the CPU time of `servers` per request.
    pub fn measure(&self, servers: &[u32], times: Times) -> io::Result<Measurement> {
        // The first answer comes when all sessions are open.
        self.completed()?;
        let mut last_phase = Phase::WarmUp;
        let series = warm::series(times, |phase, length| {
            if std::mem::replace(&mut last_phase, phase) != phase {
                self.ask("reset")?;
            }
            let before = self.completed()?;
            let meter = Meter::start_with_client(servers, Some(self.child.id()))?;
            std::thread::sleep(length);
            meter.finish(self.completed()? - before)
        })?;
        let mut latency = Histogram::default();
        for &[micros, count] in self.ask("latencies")?.as_chunks::<2>().0 {
            (0..count).for_each(|_| latency.record(Duration::from_micros(micros)));
        }
        let system_calls = syscalls::per_operation(servers, || self.completed().unwrap_or(0));
        Ok(Outcome { series, latency, system_calls }.into())
    }

    /// Ends the load, and opens further sessions until there are `sessions`.
    pub fn rest(&self, sessions: usize) -> io::Result<()> {
        self.ask(&format!("rest {sessions}")).map(drop)
    }

    pub fn close_sessions(&self) -> io::Result<()> {
        self.ask("close").map(drop)
    }

    /// Measures the mean CPU milliseconds per second of `servers`, in windows of `length`. The wake-ups are
    /// also per server and second.
    pub fn measure_idle(&self, servers: &[u32], length: Duration) -> io::Result<Measurement> {
        std::thread::sleep(SETTLE);
        let mut measurement = Measurement::default();
        let mut wake_ups = Vec::new();
        for _ in 0..IDLE_WINDOWS {
            let before = self.completed()?;
            let meter = Meter::start(servers)?;
            std::thread::sleep(length);
            let window = meter.finish(servers.len() as u64)?;
            let seconds = window.length.as_secs_f64();
            measurement.values.push(window.cpu_per_million / 1000.0 / seconds);
            wake_ups.push(window.wake_ups / seconds);
            // This fails if the client has lost a connection.
            measurement.rates.push((self.completed()? - before) as f64 / seconds);
        }
        Ok(Measurement { wake_ups: median(&wake_ups), ..measurement })
    }

    fn completed(&self) -> io::Result<u64> {
        self.ask("count")?.first().copied().ok_or_else(|| io::Error::other("the Java client sent no count"))
    }

    /// Sends a command, and returns the numbers in the answer.
    fn ask(&self, command: &str) -> io::Result<Vec<u64>> {
        let (stdin, stdout) = &mut *self.pipes.borrow_mut();
        let mut line = String::new();
        if stdin.write_all(format!("{command}\n").as_bytes()).is_err() || stdout.read_line(&mut line)? == 0 {
            return Err(io::Error::other(format!(
                "the Java client exited: {}",
                fs::read_to_string(&self.log)?
            )));
        }
        line.split_ascii_whitespace().map(|number| number.parse().map_err(io::Error::other)).collect()
    }
}

impl Drop for JavaClient {
    fn drop(&mut self) {
        // The servers' data is disposable, so the sessions need not be closed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
