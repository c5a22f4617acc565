//! Counts the system calls of the servers with Linux `perf`.
//!
//! The tracepoint makes every system call slower, so the count is taken after the windows that measure CPU
//! time.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

const EVENT: &str = "raw_syscalls:sys_enter";
const LENGTH: Duration = Duration::from_secs(1);

/// Returns the system calls of `pids` per operation, while a load whose progress `completed` reports is
/// running. Returns `None` if `perf` is missing or may not use the tracepoint.
pub fn per_operation(pids: &[u32], completed: impl Fn() -> u64) -> Option<f64> {
    let pids: Vec<String> = pids.iter().map(u32::to_string).collect();
    // `perf` counts while this shell runs: from the line that it prints until its input is closed.
    let mut perf = Command::new("perf")
        .args(["stat", "-x", ",", "-e", EVENT, "-p", &pids.join(",")])
        .args(["--", "sh", "-c", "echo; read -r line || true"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .ok()?;
    let is_counting = perf.stdout.take().and_then(|stdout| BufReader::new(stdout).lines().next()).is_some();
    let before = completed();
    if is_counting {
        std::thread::sleep(LENGTH);
    }
    let operations = completed().saturating_sub(before);
    let output = perf.wait_with_output().ok()?;
    let text = String::from_utf8_lossy(&output.stderr);
    let line = text.lines().find(|line| line.contains(EVENT))?;
    let calls: f64 = line.split(',').next()?.parse().ok()?;
    (operations > 0).then(|| calls / operations as f64)
}
