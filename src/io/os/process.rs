//! Statistics about the process and its host: CPU time, memory, file descriptors and the user account.
//!
//! These values are only informational, so one that cannot be read is reported as unknown instead of causing
//! an error. A systemd unit may hide everything in `/proc` except the process directories
//! (`ProcSubset=pid`), so values for the host are obtained through system calls.

use std::fs;
use std::sync::OnceLock;

use rustix::process::{Resource, getrlimit, getuid};
use rustix::time::{ClockId, clock_gettime};

use crate::types::process::{EnvironmentFacts, ProcessStats};

/// Returns the current resource usage of the process.
pub(crate) fn figures() -> ProcessStats {
    let stat = ProcStat::current();
    let ticks = rustix::param::clock_ticks_per_second().max(1) as f64;
    ProcessStats {
        cpu_seconds: stat.map(|s| s.cpu_ticks as f64 / ticks),
        start_time_seconds: stat.map(|s| boot_time() as f64 + s.start_ticks as f64 / ticks),
        open_fds: open_fds(),
        max_fds: getrlimit(Resource::Nofile).current,
        virtual_bytes: stat.map(|s| s.virtual_bytes),
        resident_bytes: stat.map(ProcStat::resident_bytes),
        threads: stat.map(|s| s.threads),
    }
}

/// Returns the number of open file descriptors.
///
/// Since Linux 6.2, this is the size of `/proc/self/fd`. Older kernels report a size of 0, so the directory has to be
/// listed, which takes about a millisecond for each thousand descriptors.
fn open_fds() -> Option<u64> {
    let size = fs::metadata("/proc/self/fd").ok()?.len();
    if size > 0 { Some(size) } else { count_listed_fds() }
}

/// Counts the open file descriptors, excluding the one that is used to list them.
fn count_listed_fds() -> Option<u64> {
    let entries = fs::read_dir("/proc/self/fd").ok()?.count();
    u64::try_from(entries).ok().map(|n| n.saturating_sub(1))
}

/// The fields of `/proc/self/stat` that this module uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ProcStat {
    cpu_ticks: u64,
    threads: u64,
    start_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl ProcStat {
    fn current() -> Option<Self> {
        Self::parse(&read("/proc/self/stat")?)
    }

    fn resident_bytes(self) -> u64 {
        self.resident_pages.saturating_mul(rustix::param::page_size() as u64)
    }

    /// Parses the contents of `/proc/self/stat`. The process name is in parentheses and may itself contain
    /// spaces and parentheses, so fields are counted from the last `)`.
    fn parse(text: &str) -> Option<Self> {
        let (_, after) = text.rsplit_once(')')?;
        let fields: Vec<&str> = after.split_ascii_whitespace().collect();
        // The first field after the name is number 3 in proc(5).
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu_ticks: field(14)?.saturating_add(field(15)?),
            threads: field(20)?,
            start_ticks: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

/// Returns the boot time of the host in seconds since the Unix epoch. The process's start time is derived
/// from it. The boot time is computed only once, because alerting rules interpret any change in the process's
/// start time as a restart.
fn boot_time() -> i64 {
    static BOOT_TIME: OnceLock<i64> = OnceLock::new();
    *BOOT_TIME.get_or_init(|| (clock_gettime(ClockId::Realtime) - clock_gettime(ClockId::Boottime)).tv_sec)
}

/// Returns information about the host and the user account, for the `envi` command.
pub(crate) fn environment() -> EnvironmentFacts {
    let uname = rustix::system::uname();
    let account = read("/etc/passwd").and_then(|text| account(&text, getuid().as_raw()));
    let (user_name, user_home) = account.unzip();
    let limit = super::memory::limit().bytes;
    let resident = ProcStat::current().map(ProcStat::resident_bytes);
    EnvironmentFacts {
        host_name: Some(uname.nodename().to_string_lossy().into_owned()),
        os_version: Some(uname.release().to_string_lossy().into_owned()),
        user_name,
        user_home,
        user_dir: std::env::current_dir().ok().map(|d| d.to_string_lossy().into_owned()),
        temp_dir: Some(std::env::temp_dir().to_string_lossy().into_owned()),
        memory_limit: Some(limit),
        memory_free: Some(free_host_memory().min(limit.saturating_sub(resident.unwrap_or(0)))),
        resident,
    }
}

/// Returns the name and home directory of the user `uid`, given the contents of `/etc/passwd`.
fn account(passwd: &str, uid: u32) -> Option<(String, String)> {
    passwd.lines().find_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        let [name, _, id, _, _, home, ..] = fields.as_slice() else {
            return None;
        };
        (id.parse::<u32>() == Ok(uid)).then(|| ((*name).to_owned(), (*home).to_owned()))
    })
}

/// Returns the value of `key` in bytes, given the contents of `/proc/meminfo`.
fn meminfo(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    let kilobytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kilobytes.checked_mul(1024)
}

fn free_host_memory() -> u64 {
    let info = rustix::system::sysinfo();
    let bytes = |units| u64::saturating_mul(units, info.mem_unit.into());
    // `MemAvailable` is preferred because it includes page cache that can be reclaimed. It requires Linux
    // 3.14 or later.
    let available = read("/proc/meminfo").and_then(|text| meminfo(&text, "MemAvailable:"));
    let unused = bytes(info.freeram.saturating_add(info.bufferram));
    available.unwrap_or(unused)
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_knows_its_own_figures() {
        let figures = figures();
        assert!(figures.resident_bytes.is_some_and(|b| b > 1 << 16), "{figures:?}");
        assert!(figures.virtual_bytes > figures.resident_bytes, "{figures:?}");
        assert!(figures.open_fds.is_some_and(|n| n >= 3), "{figures:?}");
        assert!(figures.max_fds >= figures.open_fds, "{figures:?}");
        assert!(figures.start_time_seconds.is_some_and(|t| t > 1e9), "{figures:?}");
        assert!(figures.cpu_seconds.is_some(), "{figures:?}");
    }

    #[test]
    fn both_ways_of_counting_descriptors_include_open_files() {
        // Other tests open and close descriptors at the same time, so only a lower bound is certain.
        let files: Vec<_> = (0..200).map(|_| fs::File::open("/dev/null").expect("a descriptor")).collect();
        for count in [open_fds(), count_listed_fds()] {
            assert!(count > Some(files.len() as u64), "{count:?}");
        }
    }

    #[test]
    fn a_process_name_with_parentheses_does_not_shift_the_fields() {
        let text = "42 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19000 20 21";
        let stat = ProcStat::parse(text).expect("fields");
        assert_eq!(stat.cpu_ticks, 11 + 12);
        assert_eq!((stat.start_ticks, stat.virtual_bytes, stat.resident_pages), (19000, 20, 21));
        assert_eq!(stat.threads, 17);
        for broken in ["", "42 (x", "42 (x) S 1", "1 (x) S 1 2 3 4 5 6 7 8 9 10 x y z"] {
            assert_eq!(ProcStat::parse(broken), None);
        }
    }

    #[test]
    fn accounts_and_memory_are_found_by_their_lines() {
        let passwd = "root:x:0:0::/root:/bin/sh\nbad line\nzk:x:107:1::/var/lib/zk:/bin/false\n";
        assert_eq!(account(passwd, 107), Some(("zk".to_owned(), "/var/lib/zk".to_owned())));
        assert_eq!(account(passwd, 5), None);
        let memory = "MemTotal:       16384 kB\nMemAvailable:     512 kB\n";
        assert_eq!(meminfo(memory, "MemAvailable:"), Some(512 << 10));
        assert_eq!(meminfo(memory, "SwapTotal:"), None);
    }

    #[test]
    fn the_environment_has_a_host_and_memory() {
        let facts = environment();
        assert!(facts.host_name.is_some_and(|name| !name.is_empty()));
        assert!(facts.memory_limit >= facts.memory_free);
        assert!(facts.resident.is_some());
    }
}
