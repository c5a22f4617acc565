//! Verifies individual logs and snapshots for `oxkeeper fsck`, without changing them.
//!
//! A file is checked in a single pass. Each record is verified against its checksum and decoded, and the
//! first problem is reported.

use crate::disk::Disk;
use crate::storage::error::{Result, StorageError};
use crate::storage::log::follows;
use crate::storage::log::format::{FRAME, HEADER};
use crate::storage::log::read::{HeaderState, SegmentEnd, SegmentReader};
use crate::storage::log::tail::scan_tail;
use crate::storage::names::SnapshotFile;
use crate::storage::snapshot::{SnapshotInfo, SnapshotVisitor, looks_valid, read_snapshot};
use crate::txn;
use crate::types::Zxid;
use std::path::Path;

/// The result of verifying one file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FileCondition {
    /// The file is intact.
    Intact,
    /// A write to the file was interrupted, which recovery tolerates. The string describes what was found.
    Interrupted(String),
    /// The file is corrupt or lacks transactions.
    Damaged(StorageError),
}

/// The result of verifying a log segment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogReport {
    /// Number of valid transactions before the first problem.
    pub transactions: u64,
    /// Zxid of the first valid transaction.
    pub first: Option<Zxid>,
    /// The highest zxid among the valid transactions.
    pub last: Option<Zxid>,
    /// Offset of the end of the last valid transaction.
    pub used: u64,
    /// Length of the file.
    pub len: u64,
    /// The zxid of the first valid record that follows invalid data, if there is one.
    pub hidden: Option<Zxid>,
    /// The last gap in the file that a snapshot covers, given as the zxids before and after the gap.
    pub bridged: Option<(Zxid, Zxid)>,
    pub finding: FileCondition,
}

/// The result of verifying a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotReport {
    /// A summary of the snapshot, if it is intact.
    pub info: Option<SnapshotInfo>,
    pub finding: FileCondition,
}

/// Verifies a log segment, and calls `progress` periodically with the current offset.
///
/// `snapshots` holds the zxids of the intact snapshots. A gap in the log is not damage if one of them covers
/// it: a ZooKeeper learner that receives a snapshot from its leader keeps appending to the segment that it
/// already had open.
pub fn verify_log<D: Disk>(
    disk: &D,
    path: &Path,
    snapshots: &[Zxid],
    progress: &mut dyn FnMut(u64),
) -> Result<LogReport> {
    let mut reader = SegmentReader::open(disk, path)?;
    let mut report = LogReport {
        transactions: 0,
        first: None,
        last: None,
        used: 0,
        len: reader.len(),
        hidden: None,
        bridged: None,
        finding: FileCondition::Intact,
    };
    let bridges = |last: Zxid, next: Zxid| {
        next > last && snapshots.iter().any(|s| *s >= last && (*s >= next || follows(*s, next)))
    };
    while let Some(entry) = reader.next_entry()? {
        // A ZooKeeper follower may log a transaction a second time. The zxid then goes backward, which is not
        // a gap.
        let again = report.first <= Some(entry.zxid) && Some(entry.zxid) <= report.last;
        if let Some(last) = report.last.filter(|l| !follows(*l, entry.zxid) && !again) {
            if !bridges(last, entry.zxid) {
                let what = format!("transactions are missing after {last}");
                report.finding =
                    FileCondition::Damaged(StorageError::damage(path, entry.offset, Some(entry.zxid), what));
                return Ok(report);
            }
            report.bridged = Some((last, entry.zxid));
        }
        if let Err(e) = txn::decode(entry.bytes) {
            let e = StorageError::damage(path, entry.offset, Some(entry.zxid), e.to_string());
            report.finding = FileCondition::Damaged(e);
            return Ok(report);
        }
        report.first.get_or_insert(entry.zxid);
        report.last = report.last.max(Some(entry.zxid));
        report.transactions += 1;
        report.used = entry.offset + (entry.bytes.len() + FRAME) as u64;
        if report.transactions.is_multiple_of(1024) {
            progress(report.used);
        }
    }
    classify_end(&reader, path, &mut report)?;
    progress(report.len);
    Ok(report)
}

/// Classifies the file by its header and by the bytes after its last valid record.
fn classify_end<F: crate::disk::DiskFile>(
    reader: &SegmentReader<F>,
    path: &Path,
    report: &mut LogReport,
) -> Result<()> {
    let end = reader.end().unwrap_or(SegmentEnd { offset: 0, flaw: None });
    let last = report.last.unwrap_or(Zxid::ZERO);
    let behind = scan_tail(reader, end.offset.max(HEADER as u64), last)?;
    // A running server appends in order. If the scan has seen one of its new records, a second one finds the first.
    if behind.first.is_some()
        && reader.header() == HeaderState::Good
        && scan_tail(reader, end.offset, last)?.first.is_some_and(|record| record.offset == end.offset)
    {
        return Ok(());
    }
    let next = report.last.and_then(Zxid::next);
    let damaged = |what: String| FileCondition::Damaged(StorageError::damage(path, end.offset, next, what));
    report.hidden = behind.first.map(|h| h.zxid);
    report.finding = match (reader.header(), end.flaw, behind.first) {
        (HeaderState::Foreign, ..) => damaged("the file is not a transaction log: wrong magic number".into()),
        (_, flaw, Some(h)) => {
            let why = flaw.map_or("found zeros instead of a record", |f| f.text());
            damaged(format!("{why}, but the valid transaction {} follows at offset {}", h.zxid, h.offset))
        }
        (HeaderState::Empty, ..) => FileCondition::Interrupted("the file is empty".into()),
        (HeaderState::Torn, ..) => FileCondition::Interrupted("the file header is incomplete".into()),
        (HeaderState::Good, None, None) if !behind.dirty => FileCondition::Intact,
        (HeaderState::Good, ..) => FileCondition::Interrupted(format!(
            "the data after offset {} is not a valid record, as after an interrupted write",
            end.offset
        )),
    };
    Ok(())
}

/// Verifies a snapshot. `visitor` may build a tree from the nodes to check that they are consistent.
pub fn verify_snapshot<D: Disk, V: SnapshotVisitor>(
    disk: &D,
    snapshot: &SnapshotFile,
    visitor: &mut V,
) -> Result<SnapshotReport> {
    if !looks_valid(disk, &snapshot.path, snapshot.compression)? {
        let finding = FileCondition::Interrupted("the file is incomplete".into());
        return Ok(SnapshotReport { info: None, finding });
    }
    Ok(match read_snapshot(disk, snapshot, visitor) {
        Ok(info) => SnapshotReport { info: Some(info), finding: FileCondition::Intact },
        Err(e) => SnapshotReport { info: None, finding: FileCondition::Damaged(e) },
    })
}
