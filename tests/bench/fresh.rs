//! What an operator waits for on an empty machine: the first READY of a server, and the help text.
//!
//! # Invariants
//!
//! * Ready is what systemd is told by the notification socket, not what a client finds out later.
//! * Every start has a directory of its own, with nothing in it, on the file system of all other rows.

use std::fs;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::rows::Seen;
use crate::servers::{Kind, Programs};
use crate::support::ports;
use crate::tree::Results;

/// Starts of a server, and of the program for its help.
const STARTS: usize = 20;
const HELPS: usize = 100;
/// How long a server may take until it says something.
const SILENCE: Duration = Duration::from_secs(20);

/// Runs the rows that `wanted` selects.
pub fn run(programs: &Programs, kind: Kind, wanted: &dyn Fn(&str) -> bool) -> io::Result<Results> {
    let mut results = Vec::new();
    if wanted("ready") {
        results.push(("ready", times(STARTS, || ready(programs, kind))?));
    }
    if wanted("help") {
        results.push(("help", times(HELPS, || help(programs, kind))?));
    }
    Ok(results)
}

/// Each of `count` times is a value of its own, ms.
fn times(count: usize, once: impl Fn() -> io::Result<Duration>) -> io::Result<Seen> {
    let values: io::Result<_> = (0..count).map(|_| Ok(once()?.as_secs_f64() * 1e3)).collect();
    Ok(Seen { values: values?, ..Seen::default() })
}

/// From the start of a server's process to its `READY=1`.
fn ready(programs: &Programs, kind: Kind) -> io::Result<Duration> {
    let home = tempfile::tempdir_in(&programs.base)?;
    // The name of a socket is short, which that of the data need not be.
    let place = tempfile::tempdir()?;
    let socket = place.path().join("notify");
    let manager = UnixDatagram::bind(&socket)?;
    manager.set_read_timeout(Some(SILENCE))?;
    let (config, data) = (home.path().join("zoo.cfg"), home.path().join("data"));
    let port = ports::free();
    fs::write(&config, format!("dataDir={}\nclientPort={port}\nadmin.enableServer=false\n", data.display()))?;
    let mut command = Command::new(programs.binary(kind));
    command.arg("serve").arg(&config).env("NOTIFY_SOCKET", &socket);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let begun = Instant::now();
    let mut child = command.spawn()?;
    let told = told(&manager).map(|()| begun.elapsed());
    // Nobody needs what it wrote.
    child.kill()?;
    child.wait()?;
    told
}

/// Waits until the manager is told that the server serves.
fn told(manager: &UnixDatagram) -> io::Result<()> {
    let mut bytes = [0; 4096];
    loop {
        let length = manager.recv(&mut bytes)?;
        let message = String::from_utf8_lossy(bytes.get(..length).unwrap_or_default());
        if message.lines().any(|line| line == "READY=1") {
            return Ok(());
        }
    }
}

/// From the start of `oxkeeper --help` to its end.
fn help(programs: &Programs, kind: Kind) -> io::Result<Duration> {
    let mut command = Command::new(programs.binary(kind));
    command.arg("--help").stdin(Stdio::null()).stdout(Stdio::null());
    let begun = Instant::now();
    let status = command.status()?;
    let took = begun.elapsed();
    if status.success() { Ok(took) } else { Err(io::Error::other(format!("--help ended with {status}"))) }
}
