//! Drives a child process that reads commands from standard input and reports events on standard output, one
//! per line (see `Actor.java`).
//!
//! Every wait has a timeout, and a failure shows the end of the child's log. The child is killed when its
//! [`Actor`] is dropped.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// Timeout for each wait. It exceeds the time that any command takes, even on a busy machine.
pub const LIMIT: Duration = Duration::from_secs(90);

/// A running child process.
pub struct Actor {
    name: String,
    child: Child,
    input: ChildStdin,
    lines: Receiver<String>,
    /// The lines that the child has printed since the last [`Actor::mark`].
    received: Vec<String>,
    log: PathBuf,
}

impl Actor {
    /// Starts the child and waits until it prints `ready`.
    pub fn start(name: &str, mut command: Command, dir: &Path) -> Actor {
        let log = dir.join(format!("{name}.log"));
        let errors = std::fs::File::options().create(true).append(true).open(&log).expect("its log");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors);
        let mut child = command.spawn().unwrap_or_else(|e| panic!("{name}: {e}"));
        let input = child.stdin.take().expect("piped");
        let output = child.stdout.take().expect("piped");
        let (send, lines) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if send.send(line).is_err() {
                    return;
                }
            }
        });
        let mut actor = Actor { name: name.to_owned(), child, input, lines, received: Vec::new(), log };
        actor.wait_for_line("ready");
        actor
    }

    /// Sends a command without waiting for a reply.
    pub fn send(&mut self, line: &str) {
        let written = writeln!(self.input, "{line}").and_then(|()| self.input.flush());
        written.unwrap_or_else(|e| {
            panic!("cannot send to {} the line {line:?}: {e}\n{}", self.name, self.log_end())
        });
    }

    /// Waits for a line that starts with `wanted` and returns the rest of that line.
    pub fn wait_for_line(&mut self, wanted: &str) -> String {
        let deadline = Instant::now() + LIMIT;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let Ok(line) = self.lines.recv_timeout(left) else {
                panic!(
                    "{} did not print {wanted:?}; it printed {:?}\n{}",
                    self.name,
                    self.received,
                    self.log_end()
                );
            };
            let rest = line.strip_prefix(wanted).map(|rest| rest.trim().to_owned());
            if rest.is_none()
                && let Some(why) = line.strip_prefix("fatal ").or(line.strip_prefix("failed "))
            {
                panic!("{} failed: {why}\n{}", self.name, self.log_end());
            }
            self.received.push(line);
            if let Some(rest) = rest {
                return rest;
            }
        }
    }

    /// Sends a command, waits for a line that starts with `wanted`, and returns the rest of that line.
    pub fn ask(&mut self, line: &str, wanted: &str) -> String {
        self.send(line);
        self.wait_for_line(wanted)
    }

    /// Waits for a line that starts with `back` if the child has printed one that starts with `lost` and no
    /// `back` line since.
    pub fn wait_until_recovered(&mut self, lost: &str, back: &str) {
        self.received.extend(self.lines.try_iter());
        let last = self.received.iter().rfind(|line| line.starts_with(lost) || line.starts_with(back));
        if last.is_some_and(|line| line.starts_with(lost)) {
            self.wait_for_line(back);
        }
    }

    /// Discards everything that the child has printed so far.
    pub fn mark(&mut self) {
        while self.lines.try_recv().is_ok() {}
        self.received.clear();
    }

    /// Returns the lines printed since the last mark, and sets a new mark.
    pub fn take_received(&mut self) -> Vec<String> {
        self.received.extend(self.lines.try_iter());
        std::mem::take(&mut self.received)
    }

    /// Asserts that no line printed since the last mark starts with one of `words`.
    pub fn assert_not_printed(&mut self, words: &[&str]) {
        self.received.extend(self.lines.try_iter());
        let said = self.received.iter().find(|line| words.iter().any(|word| line.starts_with(word)));
        assert!(said.is_none(), "{} said {:?}\n{}", self.name, self.received, self.log_end());
    }

    /// Kills the child with SIGKILL and waits for it to exit.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Suspends the child with SIGSTOP until [`Actor::resume`] is called.
    pub fn pause(&mut self) {
        self.signal(Signal::STOP);
    }

    /// Resumes the child with SIGCONT.
    pub fn resume(&mut self) {
        self.signal(Signal::CONT);
    }

    fn signal(&mut self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(pid, signal).unwrap_or_else(|e| panic!("{}: {e}", self.name));
    }

    fn log_end(&self) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(60)..].join("\n")
    }
}

impl Drop for Actor {
    fn drop(&mut self) {
        self.kill();
    }
}
