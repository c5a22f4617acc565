//! Describes the host, the server's process and its data files for a report.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use jiff::Timestamp;

use super::bundle::Bundle;
use crate::host::local_server::{ServerProcess, system_file};
use crate::os::clock;
use crate::version::LONG_VERSION;

/// Maximum number of files that a report lists for one directory, which may never have been purged.
const REPORT_LISTED_FILES: usize = 10_000;

/// Returns the environments of this process and of the server. They are searched for secrets, not reported.
pub(super) fn environments(process: Option<&ServerProcess>) -> String {
    let mut variables: Vec<String> =
        std::env::vars_os().map(|(name, value)| format!("{}={}", name.display(), value.display())).collect();
    variables.extend(process.map(|process| system_file(process.file("environ"))));
    variables.join("\n")
}

pub(super) fn name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

pub(super) fn now() -> Timestamp {
    Timestamp::from_millisecond(clock::wall_ms()).unwrap_or_default()
}

pub(super) fn versions() -> String {
    format!(
        "oxkeeper {LONG_VERSION}\n\nCollected on {} ({}) at {}\n\n{}\n{}",
        name(),
        std::env::consts::ARCH,
        now(),
        system_file("/proc/version"),
        system_file("/etc/os-release")
    )
}

pub(super) fn resources(process: Option<&ServerProcess>) -> String {
    let of_host = ["uptime", "loadavg", "meminfo", "pressure/cpu", "pressure/io", "diskstats"];
    let mut files = Vec::from(of_host.map(|name| Path::new("/proc").join(name)));
    let mut sections =
        vec![format!("Processors: {}", std::thread::available_parallelism().map_or(0, usize::from))];
    match process {
        Some(process) => files.extend(["status", "limits", "cgroup"].map(|name| process.file(name))),
        None => sections.push("No oxkeeper serve process was found for this configuration.".to_owned()),
    }
    sections.extend(files.iter().map(|file| format!("{}:\n{}", file.display(), system_file(file))));
    sections.join("\n")
}

/// Adds the names, sizes and owners of the data files, without opening them.
pub(super) fn list_data_files(bundle: &mut Bundle, directories: [&Path; 2]) {
    let mut lines = Vec::new();
    for directory in
        BTreeSet::from(directories).into_iter().flat_map(|top| [top.to_owned(), top.join("version-2")])
    {
        match list(&directory) {
            Ok(listing) => lines.extend(listing),
            Err(error) => bundle.add_problem(directory.display(), error),
        }
    }
    bundle.add("data-files.txt", &lines.join("\n"));
}

fn list(directory: &Path) -> io::Result<Vec<String>> {
    let mut entries = fs::read_dir(directory)?;
    let mut lines = Vec::new();
    for entry in entries.by_ref().take(REPORT_LISTED_FILES) {
        let entry = entry?;
        let details = entry.metadata().map(|file| {
            let modified = Timestamp::from_second(file.mtime()).unwrap_or_default();
            format!("{modified} {:o} {}:{} {:>12}", file.mode(), file.uid(), file.gid(), file.len())
        });
        lines.push(format!(
            "  {} {}",
            details.unwrap_or_else(|error| error.to_string()),
            entry.file_name().display()
        ));
    }
    lines.sort();
    let space = rustix::fs::statvfs(directory)?;
    let free = space.f_bavail.saturating_mul(space.f_frsize) >> 20;
    let heading = format!(
        "{}: {} listed, {} omitted, {free} MiB free",
        directory.display(),
        lines.len(),
        entries.count()
    );
    lines.insert(0, heading);
    Ok(lines)
}
