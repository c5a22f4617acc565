//! Shields latency measurements from the other processes on the machine.
//!
//! On a small shared machine, tail latency mostly reflects other workloads: even an echo server shows the
//! same tail. During a latency measurement, the load generator and the server under test therefore run under
//! a real-time scheduling policy, if the user has permission to set one.
//!
//! The CPUs are also kept awake. When a virtual CPU halts, the host gives its time to other guests and
//! resumes it late. Each CPU therefore runs a spinning process under `SCHED_IDLE`, which yields to any other
//! work immediately.
//!
//! # Invariants
//!
//! * Every server and the load generator get the same policy, through the same command, for the same
//!   measurements. Threads that have lowered their own priority are left alone.
//! * The default policy is restored and the spinning processes are stopped when the measurement ends, even if
//!   it fails. They also exit by themselves if this process dies.

use std::os::unix::process::parent_id;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

/// A guard that keeps the load generator and the servers under test at real-time priority until it is
/// dropped.
pub struct RealtimeGuard {
    pids: Vec<u32>,
    spinners: Vec<Child>,
}

impl RealtimeGuard {
    /// Raises the priority of this process and of the processes `servers`. Does nothing without the necessary
    /// permission.
    pub fn acquire(servers: &[u32]) -> Self {
        if !realtime_permitted() {
            return Self { pids: Vec::new(), spinners: Vec::new() };
        }
        let pids = [&[std::process::id()], servers].concat();
        let awake = keep_awake();
        for pid in &pids {
            for thread in threads(*pid) {
                chrt(&["-r", "-p", "5"], thread);
            }
        }
        Self { pids, spinners: awake }
    }
}

/// Returns the threads of a process, except those with a positive nice value.
fn threads(pid: u32) -> Vec<u32> {
    let Ok(entries) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return Vec::new() };
    let is_nice = |path: std::path::PathBuf| {
        let text = std::fs::read_to_string(path.join("stat")).unwrap_or_default();
        // The nice value is field 19. Count from field 3, the first one after the parenthesized command name.
        let niceness = text.rsplit(") ").next().and_then(|rest| rest.split(' ').nth(16));
        niceness.is_some_and(|n| n.parse::<i32>().is_ok_and(|n| n > 0))
    };
    let usual = entries.flatten().filter(|entry| !is_nice(entry.path()));
    usual.filter_map(|entry| entry.file_name().to_string_lossy().parse().ok()).collect()
}

/// Starts one spinning process per CPU under `SCHED_IDLE`.
fn keep_awake() -> Vec<Child> {
    let Ok(own) = std::env::current_exe() else { return Vec::new() };
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let start = |cpu: usize| {
        let mut command = Command::new("taskset");
        command.args(["-c", &cpu.to_string(), "chrt", "-i", "0"]).arg(&own).arg("--awake");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
    };
    (0..cpus).filter_map(|cpu| start(cpu).ok()).collect()
}

/// The main function of a spinning process. It returns when the parent process has exited.
pub fn stay_awake() {
    let parent = parent_id();
    while parent_id() == parent {
        for _ in 0..100_000 {
            std::hint::spin_loop();
        }
    }
}

impl Drop for RealtimeGuard {
    fn drop(&mut self) {
        for child in &mut self.spinners {
            let _ = child.kill();
            let _ = child.wait();
        }
        for pid in &self.pids {
            chrt(&["-a", "-o", "-p", "0"], *pid);
        }
    }
}

/// Returns whether this process has permission to use real-time scheduling.
pub fn realtime_permitted() -> bool {
    static POSSIBLE: OnceLock<bool> = OnceLock::new();
    *POSSIBLE.get_or_init(|| {
        let tried = Command::new("chrt").args(["-r", "5", "true"]).stderr(Stdio::null()).status();
        tried.is_ok_and(|status| status.success())
    })
}

/// Returns a command that runs `program` under the default scheduling policy instead of inheriting a
/// real-time one.
pub fn normal_priority_command(program: &std::path::Path) -> Command {
    if !realtime_permitted() {
        return Command::new(program);
    }
    let mut command = Command::new("chrt");
    command.args(["-o", "0"]).arg(program);
    command
}

/// Runs `chrt` (from util-linux) on a process or thread, and returns whether it succeeded.
fn chrt(options: &[&str], pid: u32) -> bool {
    let mut command = Command::new("chrt");
    command.args(options).arg(pid.to_string()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}
