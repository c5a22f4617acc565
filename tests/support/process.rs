//! Runs a child process with its output redirected to a file.
//!
//! A process never outlives its [`Process`] handle. Dropping the handle sends SIGTERM, followed by SIGKILL if
//! the process does not exit.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::platform;
use super::skip::Missing;

/// How long a process may take to exit after SIGTERM before it is killed.
const GRACE: Duration = Duration::from_secs(10);
/// The interval at which a running process is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a [`probe`] may take.
const PROBE_LIMIT: Duration = Duration::from_secs(120);

/// A handle to a child process.
pub struct Process {
    child: Child,
    log: PathBuf,
    ended: Option<ExitStatus>,
}

impl Process {
    /// Starts `command` with no input. Standard output and standard error are appended to `log`.
    pub fn start(mut command: Command, log: &Path) -> io::Result<Self> {
        command.stdin(Stdio::null());
        Self::start_with_input(command, log)
    }

    /// Like [`Process::start`], but keeps the standard input that `command` already has.
    pub fn start_with_input(command: Command, log: &Path) -> io::Result<Self> {
        Self::start_by(platform::spawn, command, log)
    }

    /// Like [`Process::start`], but never on the simulated old kernel.
    pub fn start_on_real_kernel(mut command: Command, log: &Path) -> io::Result<Self> {
        command.stdin(Stdio::null());
        Self::start_by(Command::spawn, command, log)
    }

    fn start_by(
        spawn: fn(&mut Command) -> io::Result<Child>,
        mut command: Command,
        log: &Path,
    ) -> io::Result<Self> {
        let out = File::options().create(true).append(true).open(log)?;
        let err = out.try_clone()?;
        let child = spawn(command.stdout(out).stderr(err))?;
        Ok(Self { child, log: log.to_path_buf(), ended: None })
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns everything that the process has printed so far.
    pub fn log(&self) -> String {
        std::fs::read(&self.log).map_or_else(|e| e.to_string(), |b| String::from_utf8_lossy(&b).into_owned())
    }

    /// Returns the exit status if the process has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        if self.ended.is_none() {
            self.ended = self.child.try_wait().ok().flatten();
        }
        self.ended
    }

    /// Waits up to `limit` for the process to exit.
    pub fn wait(&mut self, limit: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + limit;
        while self.ended().is_none() && Instant::now() < deadline {
            sleep(POLL_INTERVAL);
        }
        self.ended
    }

    /// Sends `signal`, unless the process has already exited.
    pub fn signal(&mut self, signal: Signal) {
        if self.ended().is_none()
            && let Some(pid) = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw)
        {
            let _ = kill_process(pid, signal);
        }
    }

    /// Sends SIGTERM, then SIGKILL if the process has not exited within ten seconds.
    pub fn stop(&mut self) -> Option<ExitStatus> {
        self.signal(Signal::TERM);
        self.wait(GRACE).or_else(|| self.kill())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) -> Option<ExitStatus> {
        if self.ended().is_none() {
            let _ = self.child.kill();
            self.ended = self.child.wait().ok();
        }
        self.ended
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Runs `command` to completion, with standard input read from the file `input`. Returns the exit status and
/// the combined standard output and standard error.
///
/// # Errors
/// Fails if the command cannot be started or does not exit within `limit`. In the latter case it is stopped,
/// and the error contains its output.
pub fn run(
    mut command: Command,
    input: Option<&Path>,
    limit: Duration,
) -> Result<(ExitStatus, String), String> {
    let named = format!("{:?}", command.get_program());
    let fail = |e: io::Error| format!("{named}: {e}");
    let out = tempfile::NamedTempFile::new().map_err(fail)?;
    let stdin = match input {
        Some(path) => Stdio::from(File::open(path).map_err(fail)?),
        None => Stdio::null(),
    };
    let stdout = File::options().append(true).open(out.path()).map_err(fail)?;
    let stderr = stdout.try_clone().map_err(fail)?;
    let child = platform::spawn(command.stdin(stdin).stdout(stdout).stderr(stderr)).map_err(fail)?;
    let mut process = Process { child, log: out.path().to_path_buf(), ended: None };
    match process.wait(limit) {
        Some(status) => Ok((status, process.log())),
        None => Err(format!("{named} did not end within {limit:?}; it printed:\n{}", process.log())),
    }
}

/// Runs a command that only finds out whether the machine has something, and returns its output. The command must
/// not run Oxkeeper, because its failure skips the test.
pub fn probe(command: Command) -> Result<String, Missing> {
    let program = command.get_program().display().to_string();
    let (status, output) = run(command, None, PROBE_LIMIT).map_err(Missing::new)?;
    if status.success() { Ok(output) } else { Err(Missing::new(format!("{program}: {output}"))) }
}
