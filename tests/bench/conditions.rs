//! Describes the binary, the machine and the timing of a run.

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

use sha2::{Digest, Sha256};

use crate::alone;
use crate::format::number;
use crate::procfs::Machine;
use crate::scenes::Scale;
use crate::servers::{JAVA_310, JVM, Programs};

/// Returns the lines for the published page. A run is resumed only if all of them are unchanged.
pub fn describe(programs: &Programs, scale: &Scale) -> io::Result<Vec<String>> {
    let Machine { cpu, memory, kernel, filesystem } = Machine::read(&programs.base);
    let jvm = Command::new("java").arg("-version").output()?.stderr;
    let jvm = String::from_utf8_lossy(&jvm).lines().next().unwrap_or("an unknown JVM").replace('"', "");
    let mut lines = vec![
        format!("{cpu}, {memory}, Linux {kernel}, {filesystem}, every commit synced"),
        format!("Oxkeeper {}", build(&programs.oxkeeper)?),
        format!("{} and {JAVA_310} on {jvm}, {}", programs.java_version, JVM.join(" ")),
        format!(
            "{} windows of {} s per run, after a warm-up of at most {} s; the large tree has {} leaves",
            scale.times.windows,
            scale.times.window.as_secs_f64(),
            scale.times.warm_up_limit.as_secs(),
            number(Some(scale.leaves as f64))
        ),
    ];
    if let Some(previous) = &programs.previous {
        lines.push(format!("Before: Oxkeeper {}", build(previous)?));
    }
    if !alone::realtime_permitted() {
        lines.push("Without real-time scheduling, so other processes affect the latency rows".to_owned());
    }
    Ok(lines)
}

/// Distinguishes hosts of the same model, which may share a home directory, and their disks. It is not published.
pub fn location(programs: &Programs) -> io::Result<String> {
    let host = fs::read_to_string("/proc/sys/kernel/hostname")?;
    Ok(format!("{host}{}", programs.base.canonicalize()?.display()))
}

/// Returns the version, the commit and the checksum of an Oxkeeper binary.
fn build(binary: &Path) -> io::Result<String> {
    let output = Command::new(binary).arg("--version").output();
    let output = output.map_err(|e| io::Error::other(format!("cannot run {}: {e}", binary.display())))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.split_once("-oxkeeper-").and_then(|(_, rest)| rest.split_ascii_whitespace().next());
    let checksum = hex::encode(Sha256::digest(fs::read(binary)?));
    Ok(format!("{}, SHA-256 of the binary `{checksum}`", version.unwrap_or("of an unknown version")))
}
