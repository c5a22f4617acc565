//! A disk whose syncs are slow or never return. It needs root and `strace`.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::ensemble::group::SETTLE;
use super::skip::Missing;
use super::{process, skip};

/// How long a sync takes on a slow disk.
pub const SYNC_DELAY: Duration = Duration::from_secs(2);

/// Uses `strace` to delay the syncs of a process, normally by [`SYNC_DELAY`], until it is dropped.
pub struct SlowDisk(Child);

impl SlowDisk {
    fn trace(process: &[&str], calls: &str, delay: Duration) -> Command {
        let mut command = Command::new("strace");
        let slowly = format!("inject={calls}:delay_exit={}", delay.as_micros());
        let traced = format!("trace={calls}");
        command.args(["-f", "-qq", "-o", "/dev/null", "-e", &traced, "-e", &slowly]).args(process);
        command
    }

    pub fn possible() -> Result<(), Missing> {
        // The server is not dumpable, so even its own user cannot attach to it.
        skip::root()?;
        process::probe(SlowDisk::trace(&["true"], "fdatasync", SYNC_DELAY)).map(drop)
    }

    pub fn of(pid: u32) -> SlowDisk {
        SlowDisk::attach(pid, "fdatasync", SYNC_DELAY)
    }

    /// Simulates a disk on which syncs of files and directories never return.
    pub fn frozen(pid: u32) -> SlowDisk {
        SlowDisk::attach(pid, "fsync,fdatasync", Duration::from_secs(1000))
    }

    fn attach(pid: u32, calls: &str, delay: Duration) -> SlowDisk {
        let child = SlowDisk::trace(&["-p", &pid.to_string()], calls, delay)
            .stdin(Stdio::null())
            .spawn()
            .expect("strace");
        let is_untraced = |thread: std::fs::DirEntry| {
            std::fs::read_to_string(thread.path().join("status"))
                .is_ok_and(|status| status.contains("TracerPid:\t0\n"))
        };
        // strace attaches to one thread after another, and the first is not the one that syncs.
        let traced = || {
            std::fs::read_dir(format!("/proc/{pid}/task")).is_ok_and(|all| !all.flatten().any(is_untraced))
        };
        let deadline = Instant::now() + SETTLE;
        while !traced() {
            assert!(Instant::now() < deadline, "strace did not attach to the server");
            std::thread::sleep(Duration::from_millis(10));
        }
        SlowDisk(child)
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // On SIGTERM, strace detaches from the server before it exits.
        let pid = rustix::process::Pid::from_child(&self.0);
        let _ = rustix::process::kill_process(pid, Signal::TERM);
        let _ = self.0.wait();
    }
}
