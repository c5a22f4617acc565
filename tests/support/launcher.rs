//! Starts, watches and stops one server, any number of times, and keeps its log.
//!
//! The ensembles of all suites run their members through a [`Launcher`]. A suite supplies only what is particular to
//! it: the configuration, the command line, and the order in which its members start.

use std::io;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::process::Process;

#[derive(Clone, Copy)]
pub enum Purpose {
    /// The server runs under the conditions of [`super::platform`].
    Test,
    /// The server runs on the real kernel, and is polled often enough to time its start.
    Measurement,
}

/// Why a server did not reach the state that a test has waited for.
#[derive(Debug, thiserror::Error)]
pub enum NotServing {
    #[error("ended: {0}")]
    Ended(ExitStatus),
    #[error("does not serve within {0:?}")]
    TimedOut(Duration),
}

/// A server that may be running. Dropping the launcher stops it.
pub struct Launcher {
    purpose: Purpose,
    log: PathBuf,
    /// The length of the log before the last start.
    log_offset: usize,
    process: Option<Process>,
}

impl Launcher {
    pub fn new(purpose: Purpose, log: PathBuf) -> Launcher {
        Launcher { purpose, log, log_offset: 0, process: None }
    }

    /// Starts the server without waiting for it. Its output is appended to the log.
    pub fn start(&mut self, command: Command) -> io::Result<()> {
        self.log_offset = self.log.metadata().map_or(0, |file| file.len() as usize);
        self.process = Some(match self.purpose {
            Purpose::Test => Process::start(command, &self.log)?,
            Purpose::Measurement => Process::start_on_real_kernel(command, &self.log)?,
        });
        Ok(())
    }

    /// Waits until `mode` returns a value, the process exits, or `limit` has passed.
    pub fn wait_serving<T>(
        &mut self,
        limit: Duration,
        mut mode: impl FnMut() -> Option<T>,
    ) -> Result<T, NotServing> {
        let outcome = self.poll(limit, |launcher| match mode() {
            Some(mode) => Some(Ok(mode)),
            None => launcher.ended().map(|status| Err(NotServing::Ended(status))),
        });
        outcome.unwrap_or(Err(NotServing::TimedOut(limit)))
    }

    /// Waits up to `limit` for the process to exit, if there is one.
    pub fn wait_end(&mut self, limit: Duration) -> Option<ExitStatus> {
        self.process.as_ref()?;
        self.poll(limit, Launcher::ended)
    }

    fn poll<T>(&mut self, limit: Duration, mut check: impl FnMut(&mut Launcher) -> Option<T>) -> Option<T> {
        let deadline = Instant::now() + limit;
        loop {
            let found = check(self);
            if found.is_some() || Instant::now() >= deadline {
                return found;
            }
            sleep(match self.purpose {
                Purpose::Test => Duration::from_millis(25),
                Purpose::Measurement => Duration::from_millis(2),
            });
        }
    }

    fn ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.ended()
    }

    pub fn is_running(&mut self) -> bool {
        self.process.is_some() && self.ended().is_none()
    }

    /// Returns the process id, or `None` if the server has not been started or was stopped.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::pid)
    }

    /// Sends a signal to the process, if there is one.
    pub fn signal(&mut self, signal: Signal) {
        if let Some(process) = &mut self.process {
            process.signal(signal);
        }
    }

    /// Sends SIGTERM, then SIGKILL after ten seconds. Returns the exit status.
    pub fn stop(&mut self) -> Option<ExitStatus> {
        self.process.take()?.stop()
    }

    /// Kills the process with SIGKILL and waits for it to exit.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill();
        }
    }

    /// Returns the log of all runs.
    pub fn log(&self) -> String {
        self.log_from(0)
    }

    pub fn log_since_start(&self) -> String {
        self.log_from(self.log_offset)
    }

    /// Returns the last 40 lines of the log.
    pub fn log_end(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    fn log_from(&self, offset: usize) -> String {
        match std::fs::read(&self.log) {
            Ok(bytes) => String::from_utf8_lossy(bytes.get(offset..).unwrap_or_default()).into_owned(),
            Err(e) => e.to_string(),
        }
    }
}
