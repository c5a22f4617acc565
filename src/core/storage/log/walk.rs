//! Visits the transactions in a sequence of log segments, in order and once each, while a server may be
//! writing to them.
//!
//! Backups and the offline commands use [`walk`], which starts from a *base*: the zxid of the snapshot that the
//! log continues. A search of the history uses [`LogWalk`] with [`Gaps::Anywhere`], and reports the gaps itself.
//!
//! # Invariants
//!
//! * A gap that [`Gaps`] does not allow is reported as damage. So is an invalid record, unless it belongs to a
//!   torn write at the end of the log.
//! * A duplicate record is visited only once. ZooKeeper followers log a transaction again if the leader sends
//!   it again.
//! * The newest segment ends at its last complete record. The server may append records while the walk
//!   examines the rest of the file. The walk then reads those records too, instead of reporting the
//!   incomplete record before them as damage.

use super::follows;
use super::format::{FRAME, HEADER};
use super::read::{HeaderState, SegmentEnd, SegmentReader, SegmentRecord};
use super::tail::scan_tail;
use crate::disk::Disk;
use crate::limits::LOG_REPEATS;
use crate::storage::names::SegmentFile;
use crate::storage::{Result, StorageError};
use crate::txn::{self, Record, kind};
use crate::types::Zxid;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::path::Path;

/// Number of times that a walk rereads the end of a live log segment if it finds records after a gap. If
/// the gap persists, it counts as damage.
const RESCANS: usize = 8;

/// Where transactions may be missing from the log.
#[derive(Clone, Copy)]
pub enum Gaps {
    /// Up to the zxid of a snapshot. A ZooKeeper learner that receives one keeps appending to its existing log file.
    UpTo(Zxid),
    /// Anywhere. A record that does not have a higher zxid than all before it is skipped. So is everything after
    /// the first zeros in a segment, because searching the padding of every segment would take seconds.
    Anywhere,
}

/// A transaction record and its position in the log.
pub struct WalkedRecord<'a> {
    /// The index of the segment that contains the record.
    pub segment: usize,
    pub entry: SegmentRecord<'a>,
    /// The file offset directly after the record's terminating byte.
    pub end: u64,
}

/// Invalid data at the end of the log.
#[derive(PartialEq, Eq, Debug)]
pub struct TornEnd {
    pub notice: String,
    /// Whether valid records follow, so that it may also be damage to committed transactions.
    pub hides_records: bool,
}

impl WalkedRecord<'_> {
    /// Decodes the transaction. `file` is the name of its segment, for the error.
    pub fn decode(&self, file: &Path) -> Result<Record> {
        let SegmentRecord { bytes, offset, zxid, .. } = self.entry;
        txn::decode(bytes).map_err(|e| StorageError::damage(file, offset, Some(zxid), e.to_string()))
    }
}

/// A callback that is called for each transaction, and can stop the walk.
pub(crate) type RecordVisitor<'v> = dyn FnMut(&WalkedRecord<'_>) -> Result<ControlFlow<()>> + 'v;

/// Visits the transactions in `logs`, oldest first.
///
/// `base` is the zxid of the snapshot that the logs continue, or zero if there is none. Transactions up to
/// `base` are visited too, if the logs contain them.
///
/// Returns a notice for the operator if the log ends with a torn write. A torn write does not count as
/// damage.
pub fn walk<D: Disk>(
    disk: &D,
    logs: &[SegmentFile],
    base: Zxid,
    visit: &mut RecordVisitor<'_>,
) -> Result<Option<TornEnd>> {
    let mut walk = LogWalk::new(disk, logs, Gaps::UpTo(base));
    for segment in 0..logs.len() {
        match walk.read_segment(segment, visit)? {
            SegmentOutcome::Complete => {}
            SegmentOutcome::Stopped => break,
            SegmentOutcome::Torn(end) => return Ok(Some(end)),
        }
    }
    Ok(None)
}

/// How the reading of one segment has ended.
pub enum SegmentOutcome {
    Complete,
    /// The visitor has stopped the walk.
    Stopped,
    /// The segment is the last one, and ends with invalid data.
    Torn(TornEnd),
}

/// A walk whose caller may continue with the next segment after an error.
pub struct LogWalk<'a, D> {
    disk: &'a D,
    logs: &'a [SegmentFile],
    order: OrderChecker,
}

impl<'a, D: Disk> LogWalk<'a, D> {
    pub fn new(disk: &'a D, logs: &'a [SegmentFile], gaps: Gaps) -> LogWalk<'a, D> {
        LogWalk { disk, logs, order: OrderChecker { gaps, recent: VecDeque::new(), previous: None } }
    }

    /// Returns the highest zxid that has been visited.
    pub fn last(&self) -> Option<Zxid> {
        self.order.last()
    }

    /// Visits the transactions of the segment with this index. Segments must be read in ascending order.
    pub fn read_segment(&mut self, segment: usize, visit: &mut RecordVisitor<'_>) -> Result<SegmentOutcome> {
        let path = &self.logs[segment].path;
        let next = self.logs.get(segment + 1).map(|log| log.first);
        // The offset at which a rescan of this segment resumes. Earlier records have already been visited.
        let mut from = 0;
        for attempt in 0..=RESCANS {
            let Some(reader) = self.visit_records(segment, from, visit)? else {
                return Ok(SegmentOutcome::Stopped);
            };
            let end = reader.end().unwrap_or(SegmentEnd { offset: 0, flaw: None });
            let last = self.order.last().unwrap_or_default();
            if next.is_some() && last.next() == next {
                // The next segment starts with the very next zxid, so nothing is missing, whatever the rest
                // of this segment contains.
                break;
            }
            let is_strict = matches!(self.order.gaps, Gaps::UpTo(_));
            if !is_strict && end.flaw.is_none() {
                break;
            }
            // Sequential reading has stopped. Search the rest of the file for valid records, to distinguish
            // the end of the log from damage in the middle of it.
            let tail = scan_tail(&reader, end.offset.max(HEADER as u64), last)?;
            let grew = attempt == 0 || end.offset > from;
            from = end.offset;
            match tail.first {
                None if next.is_none() && (end.flaw.is_some() || tail.dirty) => {
                    return Ok(SegmentOutcome::Torn(torn_end(path, end.offset, false)));
                }
                None => break,
                // The walk probably read this record while the server was still writing it. The write should
                // be complete by now, so scan the segment again.
                Some(_) if next.is_none() && grew && attempt < RESCANS => {}
                // The valid records that follow the invalid one are close enough to belong to the same group
                // commit. A crash can leave any part of a group commit unwritten, so this is a torn write
                // too. A search reports it as damage all the same, because it may miss those records.
                Some(_) if next.is_none() && tail.far.is_none() && (is_strict || grew) => {
                    // A busy server can outrun every rescan.
                    return Ok(SegmentOutcome::Torn(torn_end(path, end.offset, !grew)));
                }
                Some(hidden) => {
                    let why = end.flaw.map_or("there are zeros where a record should be", |f| f.text());
                    let what = format!(
                        "{why}, but a valid record for {} follows at offset {}",
                        hidden.zxid, hidden.offset
                    );
                    return Err(StorageError::damage(
                        path,
                        end.offset,
                        self.order.last().and_then(Zxid::next),
                        what,
                    ));
                }
            }
        }
        Ok(SegmentOutcome::Complete)
    }

    /// Visits the valid records from the offset `from` on. Returns the reader at their end, or `None` if the
    /// visitor has stopped the walk.
    fn visit_records(
        &mut self,
        segment: usize,
        from: u64,
        visit: &mut RecordVisitor<'_>,
    ) -> Result<Option<SegmentReader<D::File>>> {
        let path = &self.logs[segment].path;
        let mut reader = SegmentReader::open(self.disk, path)?;
        if reader.header() == HeaderState::Foreign {
            let what = "the file is not a transaction log: its magic number is wrong";
            return Err(StorageError::damage(path, 0, None, what));
        }
        self.order.previous = None;
        while let Some(entry) = reader.next_entry()? {
            if entry.offset < from || !self.order.accept(&entry, path)? {
                continue;
            }
            let end = entry.offset + (entry.bytes.len() + FRAME) as u64;
            if visit(&WalkedRecord { segment, entry, end })?.is_break() {
                return Ok(None);
            }
        }
        Ok(Some(reader))
    }
}

fn torn_end(path: &Path, offset: u64, hides_records: bool) -> TornEnd {
    let rest = if hides_records { ", and valid transactions that follow it" } else { "" };
    let notice = format!("{}: ignored an incomplete write after offset {offset}{rest}", path.display());
    TornEnd { notice, hides_records }
}

/// Checks that records are in zxid order without gaps, and detects duplicates.
struct OrderChecker {
    gaps: Gaps,
    /// The zxids and checksums of the most recent records, in ascending order.
    recent: VecDeque<(Zxid, u32)>,
    /// The zxid of the previous record in the current file.
    previous: Option<Zxid>,
}

impl OrderChecker {
    fn last(&self) -> Option<Zxid> {
        self.recent.back().map(|(zxid, _)| *zxid)
    }

    /// Returns `true` if the record is the next transaction, and `false` if it is a duplicate that must be
    /// skipped. Fails for a gap or any other violation of the order.
    fn accept(&mut self, entry: &SegmentRecord<'_>, path: &Path) -> Result<bool> {
        let zxid = entry.zxid;
        let before = self.previous.replace(zxid);
        let Some(last) = self.last() else {
            self.recent.push_back((zxid, entry.checksum));
            return Ok(true);
        };
        let is_allowed = match self.gaps {
            Gaps::UpTo(base) => follows(last.max(base), zxid) || follows(last, zxid) || zxid <= base,
            Gaps::Anywhere if zxid <= last => return Ok(false),
            Gaps::Anywhere => true,
        };
        if zxid > last && is_allowed {
            if self.recent.len() == LOG_REPEATS {
                self.recent.pop_front();
            }
            self.recent.push_back((zxid, entry.checksum));
            return Ok(true);
        }
        // ZooKeeper may log a failed request with the same zxid as the request before it.
        let failed = kind::of_encoded(entry.bytes) == Some(kind::ERROR) && before == Some(zxid);
        let position = self.recent.binary_search_by_key(&zxid, |(z, _)| *z).ok();
        let same = position.and_then(|i| self.recent.get(i)).is_some_and(|(_, sum)| *sum == entry.checksum);
        if zxid <= last && (failed || same) {
            return Ok(false);
        }
        let what = format!("transactions are missing or out of order: {zxid} comes after {last}");
        Err(StorageError::damage(path, entry.offset, Some(zxid), what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::DiskFile;
    use crate::disk::mem::MemDisk;
    use crate::storage::log::format;
    use std::path::PathBuf;

    fn entry(zxid: i64, body: u8) -> Vec<u8> {
        let mut e = vec![body; 40];
        e[12..20].copy_from_slice(&zxid.to_be_bytes());
        e[28..32].copy_from_slice(&5i32.to_be_bytes());
        e
    }

    fn segment(disk: &MemDisk, first: i64, zxids: &[(i64, u8)], pad: usize) -> SegmentFile {
        let path = PathBuf::from(format!("/d/log.{first:x}"));
        let mut bytes = format::header().to_vec();
        for (zxid, body) in zxids {
            format::frame(&entry(*zxid, *body), &mut bytes);
        }
        bytes.resize(bytes.len() + pad, 0);
        disk.create_new(&path).unwrap().write_all_at(&bytes, 0).unwrap();
        SegmentFile { first: Zxid(first), path }
    }

    fn all(disk: &MemDisk, logs: &[SegmentFile]) -> Result<(Vec<i64>, Option<TornEnd>)> {
        let mut seen = Vec::new();
        let end = walk(disk, logs, Zxid::ZERO, &mut |step| {
            seen.push(step.entry.zxid.0);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok((seen, end))
    }

    fn disk() -> MemDisk {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/d")).unwrap();
        disk
    }

    #[test]
    fn duplicates_are_visited_once_and_gaps_are_reported() {
        let d = disk();
        let a = segment(&d, 1, &[(1, 1), (2, 2), (2, 2), (3, 3), (2, 2), (3, 3)], 100);
        let b = segment(&d, 4, &[(4, 4), (Zxid::new(1, 1).0, 5)], 100);
        assert_eq!(all(&d, &[a.clone(), b]).unwrap(), (vec![1, 2, 3, 4, Zxid::new(1, 1).0], None));
        let c = segment(&d, 6, &[(6, 6)], 0);
        let e = all(&d, &[a.clone(), c]).unwrap_err();
        assert!(e.message.contains("0x6 comes after 0x3"), "{e}");
        let gap = segment(&d, 8, &[(8, 8), (12, 12), (13, 13), (16, 16)], 0);
        for (base, whole) in
            [(0, false), (10, false), (11, false), (12, false), (15, true), (16, true), (40, true)]
        {
            let walked =
                walk(&d, std::slice::from_ref(&gap), Zxid(base), &mut |_| Ok(ControlFlow::Continue(())));
            assert_eq!(walked.is_ok(), whole, "from a snapshot of {base}");
        }
        let other = segment(&d, 3, &[(3, 9), (4, 4)], 0);
        assert!(all(&d, &[a, other]).is_err(), "a different transaction with the same zxid");
    }

    #[test]
    fn a_walk_that_allows_gaps_continues_after_a_damaged_segment() {
        let d = disk();
        let logs =
            [segment(&d, 1, &[(1, 1), (2, 2), (3, 3)], 0), segment(&d, 7, &[(7, 7), (6, 6), (9, 9)], 0)];
        d.damage(&logs[0].path, |f| f[16 + 53 + 20] ^= 1);
        let mut seen = Vec::new();
        let mut visit = |step: &WalkedRecord<'_>| {
            seen.push(step.entry.zxid.0);
            Ok(ControlFlow::Continue(()))
        };
        let mut walk = LogWalk::new(&d, &logs, Gaps::Anywhere);
        assert!(walk.read_segment(0, &mut visit).is_err());
        assert!(matches!(walk.read_segment(1, &mut visit), Ok(SegmentOutcome::Complete)));
        assert_eq!(seen, [1, 7, 9]);
    }

    #[test]
    fn only_a_strict_walk_searches_the_padding() {
        let d = disk();
        let logs = [segment(&d, 1, &[(1, 1), (2, 2), (3, 3)], 0)];
        d.damage(&logs[0].path, |f| f[16 + 53..16 + 2 * 53].fill(0));
        let read =
            |gaps| LogWalk::new(&d, &logs, gaps).read_segment(0, &mut |_| Ok(ControlFlow::Continue(())));
        assert!(matches!(read(Gaps::UpTo(Zxid::ZERO)), Ok(SegmentOutcome::Torn(end)) if end.hides_records));
        assert!(matches!(read(Gaps::Anywhere), Ok(SegmentOutcome::Complete)));
    }

    #[test]
    fn a_torn_end_is_a_notice_and_a_bad_record_in_the_middle_is_damage() {
        let d = disk();
        let log = segment(&d, 1, &[(1, 1), (2, 2), (3, 3)], 0);
        d.damage(&log.path, |f| f.truncate(130));
        let (seen, end) = all(&d, std::slice::from_ref(&log)).unwrap();
        assert_eq!(seen, [1, 2]);
        assert!(end.is_some_and(|end| end.notice.contains("offset 122") && !end.hides_records));
        let small = segment(&d, 4, &[(4, 4), (5, 5), (6, 6)], 0);
        d.damage(&small.path, |f| f[16 + 53 + 20] ^= 1);
        assert!(all(&d, &[small]).unwrap().1.unwrap().hides_records);
        let big = segment(&d, 9, &(9..60_000).map(|z| (z, 1)).collect::<Vec<_>>(), 0);
        d.damage(&big.path, |f| f[16 + 53 * 10 + 20] ^= 1);
        let e = all(&d, &[big]).unwrap_err();
        assert_eq!(e.location.map(|p| p.offset), Some(16 + 53 * 10));
    }
}
