//! `oxkeeper purge`: deletes snapshots and logs that are no longer needed.
//!
//! The arguments, messages and exit codes are those of ZooKeeper's `PurgeTxnLog` (`zkCleanup.sh`), except
//! that several logs without any snapshot are an error.
//! It is safe to run this command while the server does its own purging (`autopurge.*`).
//!
//! # Invariants
//!
//! * At least three valid snapshots are kept, as well as every log that may contain a transaction after the
//!   oldest of them.

use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::common::owner::act_as_owner;
use crate::os::disk::RealDisk;
use crate::os::zone::{self, LocalTime};
use crate::storage::purge::{MIN_KEPT, outdated, remove_all};
use crate::storage::{Dirs, StorageError, names, replaced};

const USAGE: &str = "Usage:\nPurgeTxnLog dataLogDir [snapDir] -n count\n\tdataLogDir -- path to the txn log directory\n\t\
                     snapDir -- path to the snapshot directory\n\tcount -- the number of old snaps/logs you want to \
                     keep, value should be greater than or equal to 3";

#[derive(Debug, thiserror::Error)]
enum PurgeError {
    #[error("{} has no snapshots, so nothing was purged; pass the dataDir after the dataLogDir", .0.display())]
    NoSnapshots(PathBuf),
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// Runs `oxkeeper purge` and returns the exit status.
pub(crate) fn run(words: &[OsString]) -> ExitStatus {
    if matches!(words, [word] if word == "-h" || word == "--help") {
        println!("{USAGE}");
        return ExitStatus::Success;
    }
    let (dirs, count) = match parse(words) {
        Ok(asked) => asked,
        Err(why) => {
            why.iter().for_each(|why| eprintln!("{why}"));
            println!("{USAGE}");
            return ExitStatus::Failure;
        }
    };
    match purge(&dirs, count, &mut output::stdout()) {
        Ok(()) => ExitStatus::Success,
        Err(why) => {
            eprintln!("{why}");
            ExitStatus::Failure
        }
    }
}

/// Parses the directories and the number of snapshots to keep. The error is the message, if any, to print
/// before the usage text.
fn parse(words: &[OsString]) -> Result<(Dirs, usize), Option<String>> {
    let (directories, option, count) = match words {
        [log, option, count] => ((log, log), option, count),
        [log, snapshots, option, count] => ((log, snapshots), option, count),
        _ => return Err(None),
    };
    let log = existing(directories.0)?;
    let snapshots = existing(directories.1)?;
    let count = count.to_string_lossy();
    let count: i64 = count.parse().map_err(|_| Some(format!("'{count}' can not be parsed to integer.")))?;
    let count = usize::try_from(count).ok().filter(|&count| count >= MIN_KEPT);
    let count = count.ok_or_else(|| Some(format!("count should be greater than or equal to {MIN_KEPT}")))?;
    if option != "-n" {
        return Err(None);
    }
    Ok((Dirs::new(&snapshots, &log), count))
}

fn existing(path: &OsStr) -> Result<PathBuf, Option<String>> {
    let whole = std::path::absolute(path).unwrap_or_else(|_| PathBuf::from(path));
    match whole.exists() {
        true => Ok(whole),
        false => Err(Some(format!("Path '{}' does not exist. ", whole.display()))),
    }
}

fn purge(dirs: &Dirs, keep: usize, out: &mut dyn Write) -> Result<(), PurgeError> {
    let _owner = act_as_owner(dirs)?;
    let disk = RealDisk::new();
    // A server starts a second log only with a snapshot, so the snapshots must be elsewhere.
    if names::snapshots(&disk, &dirs.snap()).is_ok_and(|found| found.is_empty())
        && names::logs(&disk, &dirs.log()).is_ok_and(|found| found.len() > 1)
    {
        return Err(PurgeError::NoSnapshots(dirs.snap()));
    }
    let old = outdated(&disk, dirs, keep)?;
    for path in old.logs.iter().chain(&old.snapshots) {
        // A full disk or a closed pipe must not stop the purge.
        let written = writeln!(out, "Removing file: {}\t{}", format_mtime(path), path.display());
        output::report_write_error("purge", written);
    }
    remove_all(&disk, dirs, old)?;
    for deletion in replaced::purge(&disk, dirs, keep) {
        output::report_write_error("purge", writeln!(out, "{deletion}"));
    }
    Ok(())
}

/// Formats a file's modification time in the local time zone, as in `Nov 20, 2026, 5:40:12 PM`.
fn format_mtime(path: &Path) -> String {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let since = std::fs::metadata(path).and_then(|m| m.modified()).ok();
    let since = since.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    zone::select(None);
    let iso = LocalTime::of(i64::try_from(since.as_millis()).unwrap_or(0)).iso8601();
    let number =
        |from: usize, to: usize| iso.get(from..to).and_then(|t| t.parse::<usize>().ok()).unwrap_or(0);
    let month = number(5, 7).checked_sub(1).and_then(|month| MONTHS.get(month)).unwrap_or(&"Jan");
    let hour = number(11, 13);
    let half = if number(11, 13) < 12 { "AM" } else { "PM" };
    let hour = if hour % 12 == 0 { 12 } else { hour % 12 };
    let year = iso.get(..4).unwrap_or("");
    let rest = iso.get(14..19).unwrap_or("");
    format!("{month} {}, {year}, {hour}:{rest} {half}", number(8, 10))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn words(words: &[&str]) -> Vec<OsString> {
        words.iter().map(OsString::from).collect()
    }

    #[test]
    fn arguments_are_validated_like_purge_txn_log() {
        let dir = tempfile::tempdir().unwrap();
        let here = dir.path().to_str().unwrap();
        assert!(parse(&words(&[here, "-n", "3"])).is_ok());
        assert!(parse(&words(&[here, here, "-n", "30"])).is_ok());
        for (given, why) in [
            (&[here, "-n", "2"][..], Some("count should be greater than or equal to 3")),
            (&[here, "-n", "-1"], Some("count should be greater than or equal to 3")),
            (&[here, "-n", "x"], Some("'x' can not be parsed to integer.")),
            (&[here, "-m", "3"], None),
            (&["-n", "3"], None),
            (&[], None),
        ] {
            assert_eq!(parse(&words(given)).unwrap_err().as_deref(), why, "{given:?}");
        }
        let missing = parse(&words(&["/nowhere", "-n", "3"])).unwrap_err();
        assert_eq!(missing.as_deref(), Some("Path '/nowhere' does not exist. "));
    }

    #[test]
    fn removed_files_are_listed_and_nothing_is_removed_without_snapshots() {
        let dir = tempfile::tempdir().unwrap();
        let version = dir.path().join("version-2");
        fs::create_dir(&version).unwrap();
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/disk/java-3.9.5/snapshot.1b");
        fs::write(version.join("log.1"), b"ZKLG").unwrap();
        let dirs = Dirs::new(dir.path(), dir.path());
        let mut out = Vec::new();
        purge(&dirs, 3, &mut out).unwrap();
        assert!(out.is_empty() && version.join("log.1").exists());
        fs::write(version.join("log.50"), b"ZKLG").unwrap();
        assert!(purge(&dirs, 3, &mut out).unwrap_err().to_string().contains("pass the dataDir"));
        fs::remove_file(version.join("log.50")).unwrap();
        for zxid in ["1b", "2b", "3b", "4b"] {
            fs::copy(&source, version.join(format!("snapshot.{zxid}"))).unwrap();
        }
        purge(&dirs, 3, &mut out).unwrap();
        let said = String::from_utf8(out).unwrap();
        assert_eq!(said.lines().count(), 1, "{said}");
        let (when, what) = said.trim_end().split_once('\t').unwrap();
        assert!(when.starts_with("Removing file: ") && when.ends_with('M'), "{when}");
        assert_eq!(Path::new(what), version.join("snapshot.1b"));
        assert!(!version.join("snapshot.1b").exists() && version.join("snapshot.2b").exists());
    }
}
