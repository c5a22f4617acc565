//! Reads the CPU time, context switches and resident memory of a server process from `/proc`.
//!
//! CPU time is the sum of the scheduler's nanosecond counters (`schedstat`) over all threads. The counter of
//! a thread disappears when the thread exits. For an interval in which that happened, the process-wide
//! counter in `stat` is used as a fallback: it includes exited threads, but has a resolution of only 10 ms.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Instant;

use rustix::process::{Pid, setpriority_process};

use crate::warm::Window;

/// A sample of the CPU time a process has used since it started.
pub struct Cpu {
    threads: HashMap<i32, Thread>,
    ticks: u64,
}

/// The counters of one thread.
#[derive(Clone, Copy, Default)]
struct Thread {
    running_ns: u64,
    /// Time for which the thread was runnable, but waited for a processor.
    waiting_ns: u64,
    voluntary_switches: u64,
    /// Whether this is one of a JVM's just-in-time compilers.
    is_compiler: bool,
}

/// Length of a clock tick in `/proc/<pid>/stat`. The kernel's ABI fixes it at 100 ticks per second.
const TICK_NS: u64 = 1_000_000_000 / 100;
/// The nice value that a JVM's compiler threads get.
const COMPILER_NICE: i32 = -20;

impl Thread {
    fn read(dir: &std::path::Path) -> Option<Self> {
        let schedstat = fs::read_to_string(dir.join("schedstat")).ok()?;
        let mut times = schedstat.split_ascii_whitespace().map(str::parse);
        let status = fs::read_to_string(dir.join("status")).ok()?;
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        Some(Self {
            running_ns: times.next()?.ok()?,
            waiting_ns: times.next()?.ok()?,
            voluntary_switches: field("voluntary_ctxt_switches:")?.parse().ok()?,
            // The kernel truncates "C1 CompilerThread0" and "C2 CompilerThread0".
            is_compiler: field("Name:")?.ends_with(" CompilerThre"),
        })
    }
}

impl Cpu {
    /// Samples the process `pid`.
    pub fn of(pid: u32) -> io::Result<Self> {
        let mut threads = HashMap::new();
        for entry in fs::read_dir(format!("/proc/{pid}/task"))? {
            let entry = entry?;
            let Ok(tid) = entry.file_name().to_string_lossy().parse() else { continue };
            // A thread may end between the listing and the read.
            threads.extend(Thread::read(&entry.path()).map(|thread| (tid, thread)));
        }
        let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The command name may contain spaces and parentheses, so count the fields from its end.
        let after = stat.rsplit(')').next().unwrap_or_default();
        let field = |n: usize| -> u64 {
            after.split_ascii_whitespace().nth(n).and_then(|t| t.parse().ok()).unwrap_or(0)
        };
        Ok(Self { threads, ticks: field(11) + field(12) })
    }

    /// Sums the growth of a counter over all threads.
    fn growth(&self, earlier: &Self, counter: impl Fn(&Thread) -> u64) -> u64 {
        let growth =
            |(tid, thread)| counter(thread).saturating_sub(earlier.threads.get(tid).map_or(0, &counter));
        self.threads.iter().map(growth).sum()
    }

    /// CPU seconds used from `earlier` to this sample, without a JVM's compiler threads.
    pub fn since(&self, earlier: &Self) -> f64 {
        let lost = earlier.threads.keys().any(|tid| !self.threads.contains_key(tid));
        let exact = self.growth(earlier, |thread| thread.running_ns);
        let coarse = self.ticks.saturating_sub(earlier.ticks) * TICK_NS;
        // A thread that began and ended between the samples shows only in the ticks of the process, where user and
        // system time are each rounded down.
        let ns = if lost || coarse > exact + 2 * TICK_NS { exact.max(coarse) } else { exact };
        let compiling = self.growth(earlier, |thread| if thread.is_compiler { thread.running_ns } else { 0 });
        (ns - compiling) as f64 / 1e9
    }

    /// Seconds for which the compiler threads were runnable since `earlier`, or `None` if this is not a JVM.
    fn compiling_since(&self, earlier: &Self) -> Option<f64> {
        let runnable =
            |thread: &Thread| if thread.is_compiler { thread.running_ns + thread.waiting_ns } else { 0 };
        let is_jvm = self.threads.values().any(|thread| thread.is_compiler);
        is_jvm.then(|| self.growth(earlier, runnable) as f64 / 1e9)
    }

    /// Raises the priority of the compiler threads. They compete with hundreds of busy threads, and would
    /// otherwise need minutes for their work. Without the permission, the warm-up only takes longer.
    fn prefer_compilers(&self) {
        for (tid, _) in self.threads.iter().filter(|(_, thread)| thread.is_compiler) {
            let _ = setpriority_process(Pid::from_raw(*tid), COMPILER_NICE);
        }
    }
}

/// Measures the servers during one window.
pub struct Meter {
    /// The first sample of each server, followed by that of the client process if there is one.
    samples: Vec<(u32, Cpu)>,
    servers: usize,
    begun: Instant,
}

impl Meter {
    pub fn start(servers: &[u32]) -> io::Result<Self> {
        Self::start_with_client(servers, None)
    }

    /// Like [`Meter::start`], but also watches the compilers of a client. Its CPU time is not counted.
    pub fn start_with_client(servers: &[u32], client: Option<u32>) -> io::Result<Self> {
        let mut samples = Vec::new();
        // Read the client first. It has many threads, and the window must begin right after the servers'
        // samples.
        for pid in client.iter().chain(servers) {
            let sample = Cpu::of(*pid)?;
            sample.prefer_compilers();
            samples.push((*pid, sample));
        }
        samples.rotate_left(usize::from(client.is_some()));
        Ok(Self { samples, servers: servers.len(), begun: Instant::now() })
    }

    /// Ends the window, in which `operations` were completed.
    pub fn finish(self, operations: u64) -> io::Result<Window> {
        let length = self.begun.elapsed();
        let mut cpu = 0.0;
        let mut switches = 0;
        let mut compiling = Vec::new();
        for (index, (pid, earlier)) in self.samples.iter().enumerate() {
            let now = Cpu::of(*pid)?;
            compiling.extend(now.compiling_since(earlier));
            if index < self.servers {
                cpu += now.since(earlier);
                switches += now.growth(earlier, |thread| thread.voluntary_switches);
            }
        }
        let operations = operations.max(1) as f64;
        Ok(Window {
            length,
            cpu_per_million: cpu / operations * 1e6,
            rate: operations / length.as_secs_f64(),
            wake_ups: switches as f64 / operations,
            compiling: compiling.into_iter().reduce(f64::max).map(|seconds| seconds / length.as_secs_f64()),
        })
    }
}

/// Resident set size of a process in bytes.
pub fn rss(pid: u32) -> io::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    status
        .lines()
        .find_map(|l| l.strip_prefix("VmRSS:"))
        .and_then(|l| l.split_ascii_whitespace().next())
        .and_then(|kb| kb.parse::<u64>().ok())
        .map(|kb| kb * 1024)
        .ok_or_else(|| io::Error::other("no VmRSS line in the status of the server process"))
}

/// A description of the machine, for the header of the report.
pub struct Machine {
    /// Processor model and logical cores.
    pub cpu: String,
    /// Kernel release.
    pub kernel: String,
    /// Memory in GiB.
    pub memory: String,
    /// File system type of the data directories, and whether it has a journal.
    pub filesystem: String,
}

impl Machine {
    /// Inspects this machine. `dir` is the parent of the data directories.
    pub fn read(dir: &std::path::Path) -> Self {
        let cores = std::thread::available_parallelism().map_or(0, usize::from);
        let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let model = info
            .lines()
            .find_map(|l| l.strip_prefix("model name"))
            .map_or("unknown processor", |l| l.trim_start_matches([' ', '\t', ':']));
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        let mem = fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let kib: u64 = mem
            .lines()
            .find_map(|l| l.strip_prefix("MemTotal:"))
            .and_then(|l| l.split_ascii_whitespace().next())
            .and_then(|n| n.parse().ok())
            .unwrap_or(0);
        Self {
            cpu: format!("{model}, {cores} logical cores"),
            kernel: kernel.trim().split('-').next().unwrap_or_default().to_string(),
            memory: format!("{} GiB", (kib + (1 << 19)) >> 20),
            filesystem: describe_filesystem(dir),
        }
    }
}

/// A sync can have to wait for the journal, so latencies with and without one are not comparable.
fn describe_filesystem(dir: &std::path::Path) -> String {
    let kind = filesystem(dir).unwrap_or_else(|| "an unknown file system".into());
    let has_journal = match kind.as_str() {
        "ext3" | "ext4" => ext4_has_journal(dir),
        "xfs" => Some(true),
        _ => None,
    };
    match has_journal {
        Some(true) => format!("{kind} with a journal"),
        Some(false) => format!("{kind} without a journal"),
        None => format!("{kind} (not checked for a journal)"),
    }
}

fn ext4_has_journal(dir: &std::path::Path) -> Option<bool> {
    let name = fs::canonicalize(block_device(dir).ok()?).ok()?.file_name()?.to_str()?.to_owned();
    let task = fs::read_to_string(format!("/sys/fs/ext4/{name}/journal_task")).ok()?;
    Some(task.trim() != "<none>")
}

/// Returns the directory in `/sys` of the block device that holds `dir`.
pub fn block_device(dir: &std::path::Path) -> io::Result<PathBuf> {
    let device = rustix::fs::stat(dir)?.st_dev;
    Ok(format!("/sys/dev/block/{}:{}", rustix::fs::major(device), rustix::fs::minor(device)).into())
}

/// Returns the type of the file system that contains `dir`, which is the one with the longest matching mount
/// point.
fn filesystem(dir: &std::path::Path) -> Option<String> {
    let dir = dir.canonicalize().ok()?;
    let mounts = fs::read_to_string("/proc/self/mounts").ok()?;
    mounts
        .lines()
        .filter_map(|line| {
            let mut f = line.split_ascii_whitespace().skip(1);
            Some((f.next()?, f.next()?))
        })
        .filter(|(point, _)| dir.starts_with(point))
        .max_by_key(|(point, _)| point.len())
        .map(|(_, kind)| kind.to_string())
}
