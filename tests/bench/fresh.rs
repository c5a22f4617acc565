//! The rows that each need a new process: the time to become ready or to print the help, the growth of memory,
//! and the cost of four-letter words among many sessions.
//!
//! A server counts as ready when it sends `READY=1` to systemd's notification socket. Every start uses its
//! own empty directory, on the same file system as all other rows.

use std::fs;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::results::Results;
use crate::rows::Measurement;
use crate::scenes::Scale;
use crate::servers::{self, Kind, Programs};
use crate::stats::median;
use crate::support::{fourlw, ports};
use crate::{crowd, load, tree};

/// Number of server starts to measure. `HELPS` is the number of `--help` runs.
const STARTS: usize = 20;
const HELPS: usize = 100;
/// How long to wait for a notification from the server.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(20);

/// The four-letter words whose cost must not depend on the number of sessions. Each has a row of that name.
const WORDS: [&str; 2] = ["mntr", "envi"];
const FEW_SESSIONS: usize = 10;

pub fn run(programs: &Programs, kind: Kind, scale: &Scale, results: &mut Results) -> io::Result<()> {
    results.measure("help", kind, || times(HELPS, || help(programs, kind)))?;
    results.measure("ready", kind, || {
        tree::flush_file_system(&programs.base)?;
        times(STARTS, || ready(programs, kind))
    })?;
    results.measure("idle", kind, || {
        let server = servers::start(programs, kind, "")?;
        crowd::idle(server.addr, server.pid(), scale.idle).map(Measurement::one)
    })?;
    results.measure_all(WORDS, kind, || words(programs, kind, scale))?;
    results.measure("grown", kind, || tree::grown(programs, kind, scale))
}

/// Measures the CPU time of each of the [`WORDS`] with many idle sessions, relative to that with few.
fn words(programs: &Programs, kind: Kind, scale: &Scale) -> io::Result<[Measurement; 2]> {
    // The sessions send no pings, whose cost would count as that of the words.
    let server = servers::start(programs, kind, "minSessionTimeout=1800000\nmaxSessionTimeout=1800000\n")?;
    let cpu = |word| {
        let outcome = load::repeat_serially(server.pid(), scale.times, || {
            let is_answered = fourlw::is_answer(&fourlw::ask(server.addr.port(), word)?);
            if is_answered { Ok(()) } else { Err(io::Error::other(format!("{word} was not answered"))) }
        });
        outcome.map(Measurement::from)
    };
    let with_sessions = |count| {
        let sessions = crowd::open_many(server.addr, count)?;
        let measurements = [cpu(WORDS[0])?, cpu(WORDS[1])?];
        crowd::close_all(sessions)?;
        io::Result::Ok(measurements)
    };
    let few = with_sessions(FEW_SESSIONS)?;
    let mut many = with_sessions(scale.idle)?;
    for (many, few) in many.iter_mut().zip(few) {
        let baseline = median(&few.values).unwrap_or(f64::NAN);
        many.values.iter_mut().for_each(|value| *value /= baseline);
        many.warm_up = few.warm_up.zip(many.warm_up).map(|(few, many)| few.followed_by(many));
    }
    Ok(many)
}

/// Calls `once` `count` times and records each duration in milliseconds.
fn times(count: usize, once: impl Fn() -> io::Result<Duration>) -> io::Result<Measurement> {
    let values: io::Result<_> = (0..count).map(|_| Ok(once()?.as_secs_f64() * 1e3)).collect();
    Ok(Measurement { values: values?, ..Measurement::default() })
}

/// Measures the time from spawning a server until it sends `READY=1`.
fn ready(programs: &Programs, kind: Kind) -> io::Result<Duration> {
    let home = tempfile::tempdir_in(&programs.base)?;
    // The length of a Unix socket path is limited, and the path of the data directory may be too long.
    let directory = tempfile::tempdir()?;
    let socket = directory.path().join("notify");
    let manager = UnixDatagram::bind(&socket)?;
    manager.set_read_timeout(Some(NOTIFY_TIMEOUT))?;
    let config = home.path().join("zoo.cfg");
    let data = home.path().join("data");
    let port = ports::free();
    fs::write(&config, format!("dataDir={}\nclientPort={port}\nadmin.enableServer=false\n", data.display()))?;
    let mut command = Command::new(programs.binary(kind));
    command.arg("serve").arg(&config).env("NOTIFY_SOCKET", &socket);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let begun = Instant::now();
    let mut child = command.spawn()?;
    let ready_after = wait_for_ready(&manager).map(|()| begun.elapsed());
    // The data is disposable, so a clean shutdown is unnecessary.
    child.kill()?;
    child.wait()?;
    ready_after
}

/// Waits until `READY=1` arrives on the notification socket.
fn wait_for_ready(manager: &UnixDatagram) -> io::Result<()> {
    let mut bytes = [0; 4096];
    loop {
        let length = manager.recv(&mut bytes)?;
        let message = String::from_utf8_lossy(bytes.get(..length).unwrap_or_default());
        if message.lines().any(|line| line == "READY=1") {
            return Ok(());
        }
    }
}

/// Measures the time from spawning `oxkeeper --help` until it exits.
fn help(programs: &Programs, kind: Kind) -> io::Result<Duration> {
    let mut command = Command::new(programs.binary(kind));
    command.arg("--help").stdin(Stdio::null()).stdout(Stdio::null());
    let begun = Instant::now();
    let status = command.status()?;
    let took = begun.elapsed();
    if status.success() {
        Ok(took)
    } else {
        Err(io::Error::other(format!("oxkeeper --help failed with {status}")))
    }
}
