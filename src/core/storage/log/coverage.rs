//! Decides whether a damaged segment matters: whether a snapshot contains all that the segment ever held, and
//! whether a reader has reached the real end of a segment.
//!
//! Both questions are hard only because the first transaction of an epoch may follow any zxid. Records that are
//! lost directly before it leave no gap in the zxids.

use super::follows;
use super::format::HEADER;
use super::read::{HeaderState, SegmentReader};
use super::tail::scan_tail;
use crate::disk::{Disk, DiskFile};
use crate::storage::error::Result;
use crate::storage::mark::{MarkFiles, MarkSet, SegmentMark};
use crate::storage::names::{Dirs, SegmentFile, logs_after};
use crate::types::Zxid;

/// Returns whether it is proven that `log` has held no transaction after `snapshot`, however damaged it is now.
/// `next` is the segment after it.
pub fn is_covered<D: Disk>(
    disk: &D,
    log: &SegmentFile,
    next: Option<&SegmentFile>,
    marks: Option<&MarkSet>,
    snapshot: Zxid,
) -> Result<bool> {
    if log.first > snapshot {
        return Ok(false);
    }
    // A server starts a segment with the transaction that follows its history. If that is at most the first one
    // after the snapshot, the history continues there.
    let is_succeeded = next.is_some_and(|next| next.first.0 - 1 <= snapshot.0);
    let next_has_records = next.map_or(Ok(false), |next| has_records(disk, next))?;
    if is_succeeded && next_has_records {
        return Ok(true);
    }
    // Every other proof yields to a valid record that contradicts it.
    let mut reader = SegmentReader::open(disk, &log.path)?;
    while let Some(entry) = reader.next_entry()? {
        if entry.zxid > snapshot {
            return Ok(false);
        }
    }
    let tail = scan_tail(&reader, reader.position(), snapshot)?;
    if tail.first.is_some() {
        return Ok(false);
    }
    if is_succeeded {
        return Ok(true);
    }
    let mark = marks.and_then(|marks| marks.get(log.first));
    if mark.is_some_and(|mark| mark.last > snapshot) {
        return Ok(false);
    }
    // The mark of a file that another server has recreated says nothing about where this one ends.
    let mark = mark.filter(|mark| reader.first_checksum().is_none_or(|first| first == mark.first));
    let marked = mark.map_or(0, |mark| mark.size);
    // A mark lags while its segment is written, but is exact once the next segment has been marked. An empty
    // segment does not count, because recovery removes it, and the next start must reach the same verdict.
    let is_next_marked = next.zip(marks).is_some_and(|(next, marks)| marks.get(next.first).is_some());
    if marked > HEADER as u64 && next_has_records && is_next_marked {
        return Ok(true);
    }
    // Otherwise the last record is known in the same way as in an intact segment: only padding follows it.
    let end = reader.position().max(tail.end_of_older).max(marked);
    Ok(end > HEADER as u64 && end <= reader.len() && !scan_tail(&reader, end, snapshot)?.dirty)
}

/// Returns whether the first record of `log` is valid.
pub(crate) fn has_records<D: Disk>(disk: &D, log: &SegmentFile) -> Result<bool> {
    Ok(SegmentReader::open(disk, &log.path)?.next_entry()?.is_some())
}

/// Returns the segments that have the transactions after `snapshot`, without a covered one that may be damaged.
pub fn logs_to_replay<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    logs: &[SegmentFile],
    snapshot: Zxid,
) -> Result<Vec<SegmentFile>> {
    let logs = logs_after(logs, snapshot);
    // A walk notices a gap after the snapshot only if it has read a record before the gap.
    if let Some((first, later)) = logs.split_first()
        && later.first().is_none_or(|next| follows(snapshot, next.first))
        && is_covered(disk, first, later.first(), MarkFiles::load(disk, dirs).as_ref(), snapshot)?
    {
        return Ok(later.to_vec());
    }
    Ok(logs.to_vec())
}

/// Returns whether `reader`, which has no more records, has returned all that its closed segment has held, as far
/// as the file and its `mark` show.
pub(crate) fn has_reached_end<F: DiskFile>(
    reader: &SegmentReader<F>,
    mark: Option<&SegmentMark>,
) -> Result<bool> {
    if reader.header() != HeaderState::Good {
        return Ok(false);
    }
    match mark {
        Some(mark) if mark.size >= reader.position() => Ok(mark.size == reader.position()),
        _ => Ok(!scan_tail(reader, reader.position(), Zxid::ZERO)?.dirty),
    }
}
