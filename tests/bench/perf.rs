//! Implements `--perf`, which profiles the server with Linux `perf` while a row runs.
//!
//! Profiling distorts the measurements, so the results of such a run are printed but never written to the
//! report.

use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::servers::{Kind, Programs};

/// Functions with less than this percentage of the samples are not shown.
const LIMIT: &str = "0.7";

/// Runs `load`, and profiles the servers `pids` meanwhile if `--perf` was given.
pub fn profile<T>(
    programs: &Programs,
    id: &str,
    kind: Kind,
    pids: &[u32],
    load: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    if !programs.is_profiled {
        return load();
    }
    let profiler = Profiler::attach(pids, programs.base.join(format!("perf-{id}-{}.data", kind.name())))?;
    let outcome = load();
    profiler.report()?;
    outcome
}

/// A profiler attached to servers.
struct Profiler {
    child: Child,
    file: PathBuf,
}

impl Profiler {
    fn attach(pids: &[u32], file: PathBuf) -> io::Result<Self> {
        let pids: Vec<_> = pids.iter().map(u32::to_string).collect();
        let child = Command::new("perf")
            .args(["record", "-q", "-F", "1999", "-p", &pids.join(","), "-o"])
            .arg(&file)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|e| io::Error::other(format!("cannot start perf (package linux-perf): {e}")))?;
        std::thread::sleep(Duration::from_millis(300));
        Ok(Self { child, file })
    }

    /// Stops the profiler and prints the hot spots by thread and by function.
    fn report(mut self) -> io::Result<()> {
        if let Some(pid) = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw) {
            kill_process(pid, Signal::INT)?;
        }
        self.child.wait()?;
        for sort in ["comm", "symbol,dso"] {
            let output = Command::new("perf")
                .args(["report", "--stdio", "-q", "--no-children", "--percent-limit", LIMIT])
                .args(["--sort", sort, "-i"])
                .arg(&self.file)
                .output()?;
            let text = String::from_utf8_lossy(&output.stdout);
            for line in text.lines().filter(|l| !l.trim().is_empty()).take(45) {
                println!("      {}", line.trim_end());
            }
            println!();
        }
        println!("      samples: {}", self.file.display());
        Ok(())
    }
}
