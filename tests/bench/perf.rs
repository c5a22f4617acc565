//! Implements `--perf`, which profiles the server with Linux `perf` while a row runs.
//!
//! Profiling distorts the measurements, so the results of such a run are printed but never written to the
//! report.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// Functions with less than this percentage of the samples are not shown.
const LIMIT: &str = "0.7";

/// A profiler attached to a server.
pub struct Profiler {
    child: Child,
    file: PathBuf,
}

impl Profiler {
    /// Attaches to `pid`. The samples go to a file in `dir` that is named after the row `id`.
    pub fn attach(pid: u32, dir: &Path, id: &str) -> io::Result<Self> {
        let file = dir.join(format!("perf-{id}.data"));
        let child = Command::new("perf")
            .args(["record", "-q", "-F", "1999", "-p", &pid.to_string(), "-o"])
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
    pub fn report(mut self) -> io::Result<()> {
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
