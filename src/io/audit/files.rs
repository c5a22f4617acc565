//! Writes the audit files: appends records to the hash chain, rotates the files, and repairs them after a
//! crash.
//!
//! | file | content |
//! |---|---|
//! | `<path>` | the current file |
//! | `<path>.1`, `<path>.2`, ... | the rotated files, from newest to oldest |
//! | `<path>.head` | the last link written, which reveals records that are missing from the end |
//! | `<path>.kept` | a second chain, for records saved from a flood (see `retention`) |
//!
//! # Invariants
//!
//! * If a write fails, the file is restored to its previous length, so it does not keep part of a record.
//! * The chain continues across rotations and restarts. Each file starts with a header record (`auditFile`)
//!   that contains the last link of the previous file.
//! * A partial line left by a crash is never removed. The next record (`auditRepair`) gives its length and
//!   hash, so that verification can distinguish it from a later modification.
//! * No record is written after a loss until an `auditLost` record has reported that loss.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions, remove_file};
use std::io::{self, BufReader, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tracing::{error, info, warn};

use super::chain::{ChainLink, ChainedLine, append};
use super::fields::RecordFields;
use super::layout::Layout;
use super::retention::{Flood, KeepReason, UsageByCause};
use super::scan::{Scan, fragment_fingerprint, scan};
use crate::disk::is_full;
use crate::error::Code;
use crate::limits::AUDIT_LINE;
use crate::os::clock;
use crate::os::log::{numbered, rotate};
use crate::types::audit_event::{AuditSubject, Decision, Operation};

/// Number of bytes of records after which a batch is written to the audit file. This bounds the memory that a
/// batch takes.
const AUDIT_BATCH: usize = 1 << 20;

/// The approximate number of bytes that the `chain` field adds to a record.
pub(super) const CHAIN_FIELD_BYTES: usize = 96;

/// The location, layout and rotation settings of the audit files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilesConfig {
    /// The path of the current file. The names of the other files are derived from it.
    pub path: PathBuf,
    /// The layout of the records that this module writes itself, such as the header of a file.
    pub layout: Layout,
    /// The maximum size of a file, in bytes. The file is rotated when the next record would exceed it.
    pub max_bytes: u64,
    /// The number of rotated files to keep, in addition to the current file.
    pub keep: u32,
}

/// The writer of one chain of audit files.
#[derive(Debug)]
pub struct AuditFiles {
    config: FilesConfig,
    /// The current file. `None` during a rotation, and after a failed rotation until the next attempt
    /// succeeds.
    file: Option<File>,
    /// The `<path>.head` file. `None` if the disk had no room to create it.
    head: Option<File>,
    /// The size of the current file, which is also the offset of the next write.
    size: u64,
    /// The size of the current file when it contained only its header record. It is 0 for a file that already
    /// existed at startup.
    header_size: u64,
    /// The link of the last record written.
    last: ChainLink,
    unmarked: UnmarkedDamage,
    retention: Retention,
    /// The age that the newest deleted record had when a rotation removed it.
    deleted_age: Option<Duration>,
    rotation_sync: RotationSync,
}

/// Which thread syncs the old file and the directory after a rotation.
#[derive(Clone, Copy, Debug)]
enum RotationSync {
    /// The caller, so that [`AuditFiles::sync`] covers all records.
    Inline,
    /// A thread of its own. Syncing a whole file can take seconds, during which replies would wait for their records.
    Background,
}

impl RotationSync {
    fn sync(self, file: &File) -> io::Result<()> {
        if let RotationSync::Background = self
            && let Ok(file) = file.try_clone()
        {
            let sync = move || {
                if let Err(e) = file.sync_all() {
                    error!(
                        "disk: cannot sync the audit files after a rotation: {e}; check the disk that holds audit.file"
                    );
                }
            };
            if std::thread::Builder::new().name("audit-sync".to_owned()).spawn(sync).is_ok() {
                return Ok(());
            }
        }
        file.sync_all()
    }
}

/// What has to be written before the next record. It waits here while the disk is full.
#[derive(Debug, Default)]
struct UnmarkedDamage {
    /// Whether the file ends without a newline.
    lacks_newline: bool,
    /// The length and hash of a partial last line.
    partial_line: Option<String>,
    /// The first and last number of the records that were found to be missing at startup.
    missing_records: Option<(u64, u64)>,
    /// The number of records that could not be written.
    lost_records: u64,
}

/// What happens to the records in the oldest file when a rotation removes that file.
#[derive(Debug)]
enum Retention {
    /// The records are discarded. The kept files use this policy.
    Plain,
    /// If one client has flooded the files, the records of everyone else are first copied to the kept files.
    Fair {
        /// The bytes appended to the current file since it was opened, broken down by who caused them.
        usage: UsageByCause,
        /// The writer of the kept files. It is opened when the first flood is detected.
        kept: Option<Box<AuditFiles>>,
    },
}

impl AuditFiles {
    /// Opens or creates the current file, and continues the chain from its last record.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read, opened or created. The error message includes the path.
    pub fn open(config: FilesConfig) -> io::Result<AuditFiles> {
        let retention = Retention::Fair { usage: UsageByCause::default(), kept: None };
        let mut files = AuditFiles::open_with(config, retention)?;
        if files.file.is_none() {
            files.prepare().map_err(|e| with_path(&files.config.path, e))?;
        }
        Ok(files)
    }

    /// Like [`AuditFiles::open`], for a server that serves without its audit files if it has to. On a full disk,
    /// creating the file is left to the first record, and a rotation does not wait for its syncs.
    pub(super) fn open_optional(config: FilesConfig) -> io::Result<AuditFiles> {
        let retention = Retention::Fair { usage: UsageByCause::default(), kept: None };
        Ok(AuditFiles {
            rotation_sync: RotationSync::Background,
            ..AuditFiles::open_with(config, retention)?
        })
    }

    fn open_with(config: FilesConfig, retention: Retention) -> io::Result<AuditFiles> {
        let mut files = AuditFiles {
            head: unless_full(open_head(&config.path))?,
            config,
            file: None,
            size: 0,
            header_size: 0,
            last: ChainLink::START,
            unmarked: UnmarkedDamage::default(),
            retention,
            deleted_age: None,
            rotation_sync: RotationSync::Inline,
        };
        files
            .resume()
            .and_then(|()| unless_full(files.prepare()))
            .map_err(|e| with_path(&files.config.path, e))?;
        Ok(files)
    }

    /// Returns the link of the last record written.
    pub(crate) fn last_link(&self) -> ChainLink {
        self.last
    }

    /// Returns the age of the newest record that rotation has deleted since the previous call.
    pub(super) fn take_deleted_age(&mut self) -> Option<Duration> {
        self.deleted_age.take()
    }

    /// Appends `records` in order, rotating the files as needed, and removes each record from the queue once
    /// it is written. It does not sync the current file.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error. The records that remain in the queue were not written, so the caller can retry
    /// with them.
    pub(crate) fn append(&mut self, records: &mut VecDeque<String>) -> io::Result<()> {
        self.check_removal();
        let written = self.write_records(records);
        self.update_head_file();
        written
    }

    /// The part of [`AuditFiles::append`] that every batch needs. It normally takes one system call.
    pub(super) fn write_records(&mut self, records: &mut VecDeque<String>) -> io::Result<()> {
        self.prepare()?;
        while !records.is_empty() {
            // Collect as many records as fit into the current file and into one write.
            let mut out = Vec::new();
            let mut last = self.last;
            let mut taken = 0;
            for record in records.iter() {
                let before = out.len();
                let at = last;
                // Use each record's own layout, because a record that is copied to the kept files may predate
                // a change of `audit.layout`.
                append(&mut out, RecordFields::of(record).layout(), record, &mut last);
                let full = self.size + out.len() as u64 > self.config.max_bytes;
                // The first record after the header is written even if it exceeds the size limit. Otherwise
                // an oversized record would cause rotations forever.
                let alone = taken == 0 && self.has_only_header();
                if full && !alone {
                    out.truncate(before);
                    last = at;
                    break;
                }
                taken += 1;
                if out.len() >= AUDIT_BATCH {
                    break;
                }
            }
            if taken == 0 {
                self.rotate()?;
                continue;
            }
            self.write(&out, last)?;
            for record in records.drain(..taken) {
                if let Retention::Fair { usage, .. } = &mut self.retention {
                    usage.count(&record);
                }
            }
        }
        Ok(())
    }

    /// Notes that the caller has given up `count` records, so that the files show the gap.
    pub(super) fn record_loss(&mut self, count: u64) {
        self.unmarked.lost_records += count;
        self.update_head_file();
    }

    /// Gives up the current file if it has been removed, so that the next record starts a new one.
    fn check_removal(&mut self) {
        if self.is_file_removed() {
            warn!(
                file = %self.config.path.display(),
                "the current audit file was removed; a new one continues from the chain value {}", self.last
            );
            self.file = None;
            // A rotated file shows the gap, because the new header does not continue it. Without one, the removal
            // would look like an ordinary rotation.
            if !numbered(&self.config.path, 1).exists() && self.last.number > 0 {
                let to = self.unmarked.missing_records.map_or(self.last.number, |(_, to)| to);
                self.unmarked.missing_records = Some((1, to));
            }
        }
    }

    /// Makes sure that there is a current file, and that it is ready for the next record.
    fn prepare(&mut self) -> io::Result<()> {
        if self.file.is_none() {
            self.start_new_file()?;
        }
        self.mark_damage()
    }

    /// Returns whether the current file has no name left. A renamed file still keeps its records.
    fn is_file_removed(&self) -> bool {
        let Some(Ok(open)) = self.file.as_ref().map(File::metadata) else { return false };
        // Some network file systems report no links for any file.
        open.nlink() == 0 && !self.config.path.metadata().is_ok_and(|named| named.ino() == open.ino())
    }

    /// Syncs the current file, which makes all records written so far durable.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.as_ref().map_or(Ok(()), File::sync_data)
    }

    /// Returns whether the current file contains nothing but its header record.
    fn has_only_header(&self) -> bool {
        self.size == self.header_size
    }

    /// Appends `bytes`, which must be complete lines. `last` is the link of the final line. On failure, the
    /// file is truncated to its previous length.
    fn write(&mut self, bytes: &[u8], last: ChainLink) -> io::Result<()> {
        let Some(file) = &self.file else { return Err(ErrorKind::NotFound.into()) };
        if let Err(e) = file.write_all_at(bytes, self.size) {
            // If this fails too, the next write overwrites the leftover bytes.
            let _ = file.set_len(self.size);
            return Err(e);
        }
        self.size += bytes.len() as u64;
        self.last = last;
        Ok(())
    }

    /// Stores the last link in the head file, padded to a fixed width so that it can be overwritten in place.
    /// Errors are ignored, because the head file is only used to detect truncation.
    ///
    /// The link's number also counts the losses that have no `auditLost` record yet. Overwriting needs no space, so
    /// they show as records missing from the end even if the server stops while the disk is full.
    pub(super) fn update_head_file(&self) {
        let Some(head) = &self.head else { return };
        let missing = self.unmarked.missing_records.map_or(0, |(from, to)| to - from + 1);
        let number = self.last.number.saturating_add(missing).saturating_add(self.unmarked.lost_records);
        let link = ChainLink { number, ..self.last }.to_string();
        let _ = head.write_all_at(format!("{link:<86}\n").as_bytes(), 0);
    }

    /// Writes a record about the audit log itself, such as a file header or a report of lost records.
    fn write_internal_record(
        &mut self,
        operation: Operation,
        extra: &[(&'static str, &str)],
    ) -> io::Result<()> {
        let decision = Decision {
            extra,
            ..Decision::new(AuditSubject::default(), operation, Code::Ok, clock::wall_ms())
        };
        let mut out = Vec::new();
        let mut last = self.last;
        append(&mut out, self.config.layout, &self.config.layout.line(&decision), &mut last);
        self.write(&out, last)?;
        self.update_head_file();
        Ok(())
    }

    /// Finds the end of the chain in the existing files, and any damage there. Writes nothing.
    fn resume(&mut self) -> io::Result<()> {
        let path = self.config.path.clone();
        let found = scan_if_present(&path)?;
        // If the current file has no complete record, the chain ends in the previous file.
        self.last = match found.last {
            Some(last) => last,
            None => scan_if_present(&numbered(&path, 1))?.last.unwrap_or(ChainLink::START),
        };
        if found.bytes > 0 {
            self.file = Some(open_or_create(&path)?);
            self.size = found.bytes;
            log_first_problem(&path, &found);
        }
        if found.bytes > found.records_end {
            self.examine_partial_line(&found)?;
        }
        self.check_head_file();
        Ok(())
    }

    /// Notes how to mark the partial line that a crash left at the end of the file.
    fn examine_partial_line(&mut self, found: &Scan) -> io::Result<()> {
        let length = usize::try_from(found.bytes - found.records_end).unwrap_or(usize::MAX);
        let mut rest = vec![0; length.min(AUDIT_LINE)];
        read_up_to(&self.config.path, found.records_end, &mut rest)?;
        self.unmarked.lacks_newline = rest.last() != Some(&b'\n');
        if let Some(line) = ChainedLine::parse(&rest).filter(|line| line.follows(&self.last)) {
            // Only the newline is missing. The record itself is intact, so it needs no repair record.
            self.last = line.link;
            return Ok(());
        }
        self.unmarked.partial_line = Some(fragment_fingerprint(rest.strip_suffix(b"\n").unwrap_or(&rest)));
        warn!(
            file = %self.config.path.display(),
            bytes = length,
            "the audit file ended with an incomplete line, probably because of a crash; the line is \
             kept and marked with an auditRepair record"
        );
        Ok(())
    }

    /// Compares the head file with the last record that was found. If the head file has a later link, records
    /// are missing from the end: this is logged and noted in `missing_records`.
    fn check_head_file(&mut self) {
        let mut text = [0; 86];
        let read = self.head.as_ref().and_then(|head| head.read_at(&mut text, 0).ok()).unwrap_or(0);
        let text = text.get(..read).and_then(|t| std::str::from_utf8(t).ok()).unwrap_or_default();
        if let Some(head) = ChainLink::parse(text.trim_end())
            && head.number > self.last.number
        {
            error!(
                file = %self.config.path.display(),
                "audit records {} to {} are missing from the audit file; unless its disk was full or failing, \
                 find out why the file was truncated",
                self.last.number + 1,
                head.number
            );
            self.unmarked.missing_records = Some((self.last.number + 1, head.number));
        }
    }

    /// Writes what [`UnmarkedDamage`] holds. After a failure, the next call continues with the rest.
    fn mark_damage(&mut self) -> io::Result<()> {
        if self.unmarked.lacks_newline {
            self.write(b"\n", self.last)?;
            self.unmarked.lacks_newline = false;
        }
        if let Some(cut) = self.unmarked.partial_line.clone() {
            self.write_internal_record(Operation::AuditRepair, &[("cut", &cut)])?;
            self.unmarked.partial_line = None;
        }
        if let Some((from, to)) = self.unmarked.missing_records {
            let from = from.to_string();
            let to = to.to_string();
            self.write_internal_record(
                Operation::AuditLost,
                &[("from", &from), ("to", &to), ("why", "cut")],
            )?;
            self.unmarked.missing_records = None;
            self.update_head_file();
        }
        if self.unmarked.lost_records > 0 {
            let count = self.unmarked.lost_records.to_string();
            self.write_internal_record(Operation::AuditLost, &[("count", &count), ("why", "unwritable")])?;
            self.unmarked.lost_records = 0;
            self.update_head_file();
        }
        Ok(())
    }

    fn rotate(&mut self) -> io::Result<()> {
        // `sync` only covers the current file, so this is the last chance to make the old file durable.
        self.file.iter().try_for_each(|file| self.rotation_sync.sync(file))?;
        self.file = None;
        self.start_new_file()?;
        info!(file = %self.config.path.display(), "rotated the audit log; the new file continues from the chain value {}", self.last);
        Ok(())
    }

    /// Starts a new current file and writes its header record. If a current file exists, it is rotated first.
    fn start_new_file(&mut self) -> io::Result<()> {
        let path = self.config.path.clone();
        // An empty file has no header record, and is not worth a place among the rotated ones.
        if path.metadata().is_ok_and(|file| file.len() == 0) {
            remove_file(&path)?;
        }
        if path.try_exists()? {
            self.preserve_records_from_flood();
            if let Ok(written) =
                path_by_age(&path, self.config.keep).metadata().and_then(|file| file.modified())
            {
                self.deleted_age = Some(written.elapsed().unwrap_or_default());
            }
            match self.config.keep {
                0 => remove_file(&path)?,
                keep => rotate(&path, keep)?,
            }
        }
        // The head file may have been removed together with the current one.
        self.head = open_head(&path).ok().or(self.head.take());
        let file = options().create_new(true).open(&path)?;
        // Sync the directory, so that the renames and the new file survive a power failure.
        if let Some(folder) = path.parent().filter(|p| !p.as_os_str().is_empty()) {
            self.rotation_sync.sync(&File::open(folder)?)?;
        }
        self.size = 0;
        self.file = Some(file);
        self.unmarked.lacks_newline = false;
        self.unmarked.partial_line = None;
        let previous = self.last.to_string();
        // The header stores the usage summary of the previous file, which flood detection needs later.
        let usage = match &mut self.retention {
            Retention::Fair { usage, .. } => Some(std::mem::take(usage).summary()),
            Retention::Plain => None,
        };
        let mut extra = vec![("previous", previous.as_str())];
        extra.extend(usage.as_deref().map(|usage| ("usage", usage)));
        let begun = self.write_internal_record(Operation::AuditFile, &extra);
        if begun.is_err() {
            self.file = None;
            remove_file(&path)?;
        }
        self.header_size = self.size;
        begun
    }

    /// If one client has flooded the files, copies the other records from the oldest file to the kept files.
    /// Called before a rotation removes the oldest file.
    ///
    /// A failure is logged but does not stop the rotation, because removing that file may be the only way to
    /// free space on the disk.
    fn preserve_records_from_flood(&mut self) {
        let Retention::Fair { usage, kept } = &mut self.retention else { return };
        let config = &self.config;
        let oldest = path_by_age(&config.path, config.keep);
        if !oldest.exists() {
            return;
        }
        // Add up the usage of all files. The current file's usage is in memory, and each header holds the
        // summary of the next older file.
        let mut usage = usage.clone();
        for age in 0..config.keep {
            usage.add_summary_in(&path_by_age(&config.path, age));
        }
        let Some(flood) = usage.flood() else { return };
        let opened = kept.take().map_or_else(
            || {
                let config =
                    FilesConfig { path: kept_path(&config.path), keep: config.keep.div_ceil(2), ..*config };
                AuditFiles::open_with(config, Retention::Plain).map(Box::new)
            },
            Ok,
        );
        let address = flood.address.as_deref();
        match opened.and_then(|files| kept.insert(files).copy_from(&oldest, &flood)) {
            Ok(records) => {
                info!(
                    address,
                    records,
                    "one client is flooding the audit log; copied the records of other clients from the \
                     oldest file to the .kept files"
                );
            }
            Err(e) => error!(
                address,
                "disk: one client is flooding the audit log, and the records of other clients could not \
                 be copied to the .kept files: {e}; check the disk"
            ),
        }
    }

    /// Appends the records of `file` that should survive `flood`, and syncs them. Returns the number of
    /// records copied.
    fn copy_from(&mut self, file: &Path, flood: &Flood) -> io::Result<u64> {
        let mut batch = VecDeque::new();
        let mut batch_bytes = 0;
        let mut copied = 0;
        let damaged = flood.select(file, |record, claim| {
            // Records of light users (see `KeepReason::LightUser`) may fill only the first half of a kept
            // file. A flood that keeps changing its user name therefore cannot make the kept files rotate.
            if claim == KeepReason::LightUser && self.size + batch_bytes > self.config.max_bytes / 2 {
                return Ok(());
            }
            batch.push_back(record.to_owned());
            batch_bytes += (record.len() + CHAIN_FIELD_BYTES) as u64;
            copied += 1;
            if batch_bytes >= AUDIT_BATCH as u64 {
                batch_bytes = 0;
                self.append(&mut batch)?;
            }
            Ok(())
        })?;
        self.append(&mut batch)?;
        if damaged > 0 {
            // The copies get new, valid hashes. Record the damage, because a modified record would otherwise
            // appear to be intact.
            self.write_internal_record(
                Operation::AuditLost,
                &[("count", &damaged.to_string()), ("why", "damaged")],
            )?;
        }
        self.sync()?;
        Ok(copied)
    }
}

/// Logs the first problem that the scan of the current file found. A partial last line alone is not logged
/// here, because it is expected after a crash and is repaired separately.
fn log_first_problem(path: &Path, found: &Scan) {
    let rest = found.bytes > found.records_end;
    let inside = found.problems.iter().filter(|_| !rest || found.problems.len() > 1);
    if let Some((line, problem)) = inside.clone().next() {
        error!(
            file = %path.display(),
            line,
            "the audit file does not match its hash chain ({problem}); run `oxkeeper audit verify` for \
             details"
        );
    }
}

/// Scans a file. One that does not exist counts as empty.
fn scan_if_present(path: &Path) -> io::Result<Scan> {
    match File::open(path) {
        Ok(file) => scan(BufReader::with_capacity(1 << 18, file)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(Scan::default()),
        Err(e) => Err(e),
    }
}

/// Turns the error of a full disk into `None`.
fn unless_full<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(e) if is_full(&e) => Ok(None),
        other => other.map(Some),
    }
}

fn with_path(path: &Path, e: io::Error) -> io::Error {
    io::Error::new(e.kind(), format!("{}: {e}", path.display()))
}

fn open_head(path: &Path) -> io::Result<File> {
    let path = head_path(path);
    open_or_create(&path).map_err(|e| with_path(&path, e))
}

/// Reads at most `bytes.len()` bytes at offset `at`, and truncates `bytes` to the number of bytes read.
fn read_up_to(path: &Path, at: u64, bytes: &mut Vec<u8>) -> io::Result<()> {
    let read = File::open(path)?.read_at(bytes, at)?;
    bytes.truncate(read);
    Ok(())
}

/// Opens a file for reading and writing without truncating it, and creates it if it does not exist.
pub(super) fn open_or_create(path: &Path) -> io::Result<File> {
    options().create(true).truncate(false).open(path)
}

/// Returns the options for opening an audit file. A newly created file is accessible only to its owner.
fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}

/// Returns the path of the file that was current `age` rotations ago. Age 0 is the current file.
pub(super) fn path_by_age(path: &Path, age: u32) -> PathBuf {
    if age == 0 { path.to_owned() } else { numbered(path, age) }
}

/// Returns `<path>.kept`, the current file of the second chain.
pub(super) fn kept_path(path: &Path) -> PathBuf {
    with_suffix(path, "kept")
}

/// Returns `<path>.head`, the file that stores the last link written.
pub(crate) fn head_path(path: &Path) -> PathBuf {
    with_suffix(path, "head")
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.to_owned().into_os_string();
    name.push(format!(".{suffix}"));
    name.into()
}

#[cfg(test)]
#[path = "files_tests.rs"]
mod tests;
