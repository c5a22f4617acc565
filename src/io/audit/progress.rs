//! The progress file, which says up to which zxid the audit files are complete.
//!
//! The file exists from the time when a server first serves until it has closed its audit files. A server that finds
//! one at startup therefore knows that records may be missing, and reports them in an `auditGap` record.
//!
//! The zxid cannot come from the records, because only the `json` layout has it. The file's name begins with a dot, so
//! that a pattern such as `audit.log*` does not match it.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use super::fields::parse_zxid;
use super::files::open_or_create;
use crate::types::Zxid;

/// The content of a progress file. Each zxid is one up to which every transaction has its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The number of the last record in the chain when `latest` was stored.
    records: u64,
    latest: Zxid,
    /// The zxid with which the server began to serve.
    first: Zxid,
}

impl Progress {
    /// Reads the progress file of the chain `audit_file`, if it has one. An invalid file promises nothing.
    pub(super) fn read(audit_file: &Path) -> Option<Progress> {
        let bytes = fs::read(progress_path(audit_file)).ok()?;
        Some(Progress::parse(&String::from_utf8_lossy(&bytes)).unwrap_or_default())
    }

    fn parse(text: &str) -> Option<Progress> {
        let mut words = text.split_whitespace();
        let records = words.next()?.parse().ok()?;
        Some(Progress { records, latest: parse_zxid(words.next()?)?, first: parse_zxid(words.next()?)? })
    }

    /// Returns the zxid up to which a chain with this many records is complete. Neither file is synced, so after a
    /// power failure the progress file can be newer than the chain.
    pub(super) fn complete_up_to(self, records: u64) -> Zxid {
        if records >= self.records { self.latest } else { self.first }
    }
}

/// The writer of a progress file.
pub(super) struct ProgressFile {
    path: PathBuf,
    /// The open file and its content. `None` until the first write has succeeded.
    written: Option<(File, Progress)>,
}

impl ProgressFile {
    /// Also returns the zxid after which records may be missing, if the previous server has left a progress file.
    /// `records` is the number of the chain's last record.
    pub(super) fn open(audit_file: &Path, records: u64) -> (ProgressFile, Option<Zxid>) {
        let mut file = ProgressFile { path: progress_path(audit_file), written: None };
        let left = Progress::read(audit_file).map(|progress| progress.complete_up_to(records));
        if let Some(zxid) = left {
            // This server may end too before it can report the gap, and its own records must not hide a loss.
            let _ = file.store(0, zxid);
        }
        (file, left)
    }

    pub(super) fn exists(&self) -> bool {
        self.written.is_some()
    }

    /// Notes that the first `records` records of the chain cover all transactions up to `latest`.
    pub(super) fn store(&mut self, records: u64, latest: Zxid) -> io::Result<()> {
        let (file, first) = match self.written.take() {
            Some((file, old)) if old.latest == latest => {
                self.written = Some((file, old));
                return Ok(());
            }
            // A restore can take the zxid back.
            Some((file, old)) => (file, old.first.min(latest)),
            None => (open_or_create(&self.path)?, latest),
        };
        // The fixed width allows overwriting in place, which needs no space.
        file.write_all_at(format!("{:<60}\n", format!("{records} {latest} {first}")).as_bytes(), 0)?;
        self.written = Some((file, Progress { records, latest, first }));
        Ok(())
    }

    /// Removes the file, which declares that no record is missing.
    pub(super) fn remove(&self) -> io::Result<()> {
        match fs::remove_file(&self.path) {
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

fn progress_path(audit_file: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(audit_file.file_name().unwrap_or_default());
    name.push(".zxid");
    audit_file.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_progress_file_that_is_newer_than_the_chain_falls_back_to_the_start() {
        let home = tempfile::tempdir().expect("a directory");
        let path = home.path().join("audit.log");
        for (records, expected) in [(9, Zxid(40)), (8, Zxid(10))] {
            let (mut file, left) = ProgressFile::open(&path, 1);
            assert_eq!(left, None);
            file.store(2, Zxid(10)).expect("stored");
            file.store(9, Zxid(40)).expect("stored");
            assert_eq!(ProgressFile::open(&path, records).1, Some(expected));
            assert_eq!(ProgressFile::open(&path, 20).1, Some(expected), "later records change nothing");
            file.remove().expect("removed");
        }
        fs::write(progress_path(&path), "").expect("written");
        assert_eq!(ProgressFile::open(&path, 1).1, Some(Zxid::ZERO));
    }
}
