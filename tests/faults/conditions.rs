//! Describes the binaries, the date and the machine of a comparison, for the top of each page of results.

use std::{env, fs, thread};

use crate::release::Release;

/// Returns a Markdown list. `disks/compare.py` writes the same one.
pub fn list() -> String {
    format!(
        "- Binary: Oxkeeper {}\n- Previous release: Oxkeeper {}\n- Date: {}\n- Machine: {}",
        Release::Tested.version(),
        Release::Previous.version(),
        date(),
        machine()
    )
}

/// Returns today's date in UTC. A comparison that has resumed includes earlier runs of the same binaries.
pub fn date() -> String {
    jiff::Timestamp::now().strftime("%Y-%m-%d").to_string()
}

pub fn machine() -> String {
    let processors = thread::available_parallelism().map_or(0, usize::from);
    let model = field("/proc/cpuinfo", "model name").unwrap_or_else(|| env::consts::ARCH.to_owned());
    let memory = field("/proc/meminfo", "MemTotal").unwrap_or_default();
    let kib: f64 = memory.trim_end_matches(" kB").parse().unwrap_or_default();
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    format!(
        "{processors} processors ({model}), {:.1} GiB of memory, Linux {}",
        kib / 1024.0 / 1024.0,
        kernel.trim()
    )
}

/// Returns the value of the first line `name: value` in a file.
fn field(file: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let (_, value) =
        text.lines().filter_map(|line| line.split_once(':')).find(|(key, _)| key.trim() == name)?;
    Some(value.trim().to_owned())
}

#[test]
fn the_list_names_the_version_of_the_binary() {
    let list = list();
    let version = list.strip_prefix("- Binary: Oxkeeper ").unwrap();
    assert!(version.starts_with(|first: char| first.is_ascii_digit()), "{list}");
}
