//! A sparse in-memory index from zxids to offsets in log segments.
//!
//! The index has about one entry per [`LOG_INDEX_BYTES`] of log, which limits how much a lookup has to read.
//! It is never stored on disk. The log writer adds entries as it appends, and readers add entries for the
//! parts that they scan, so only the first lookup in an old segment is slow.
//!
//! # Invariants
//!
//! * The entries of a segment ascend by both zxid and offset, and every record before an indexed record has a
//!   smaller zxid. Starting at the last entry at or before a zxid therefore finds the same record as starting
//!   at the beginning of the segment.
//! * An entry is only a hint, because the file may have been truncated since.
//!   [`super::read::SegmentReader::near`] checks that the expected record is there.

use crate::limits::LOG_INDEX_BYTES;
use crate::types::{Zxid, mutant};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The position of a record, with the state that a reader needs in order to start there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LogIndexEntry {
    /// The record's zxid.
    pub zxid: Zxid,
    /// Offset of the record in the file.
    pub offset: u64,
    /// Adler-32 checksum of all bytes of the file before the record.
    pub sum: u32,
    /// Checksum of the segment's first record.
    pub first: u32,
}

/// The index of all segments, keyed by the zxid in each segment's file name. Clones share the same index.
#[derive(Clone, Debug, Default)]
pub struct LogIndex {
    segments: Arc<Mutex<BTreeMap<Zxid, Vec<LogIndexEntry>>>>,
    /// The highest zxid after which a reader could not continue.
    last_gap: Arc<Mutex<Option<Zxid>>>,
}

impl LogIndex {
    pub(in crate::storage) fn record_gap(&self, after: Zxid) {
        let mut last_gap = self.last_gap.lock();
        *last_gap = last_gap.max(Some(after));
    }

    pub(super) fn has_gap_after(&self, zxid: Zxid) -> bool {
        *self.last_gap.lock() >= Some(zxid)
    }

    /// Returns the last entry at or before `zxid` in the given segment.
    pub(crate) fn find(&self, segment: Zxid, zxid: Zxid) -> Option<LogIndexEntry> {
        let segments = self.segments.lock();
        let checkpoints = segments.get(&segment).filter(|_| !mutant::on("log-searched-from-start"))?;
        let behind = checkpoints.partition_point(|p| p.zxid <= zxid);
        checkpoints.get(behind.checked_sub(1)?).copied()
    }

    /// Appends an entry for the given segment. It is ignored unless it has a greater zxid than the segment's
    /// last entry and lies at least [`LOG_INDEX_BYTES`] after it.
    pub(crate) fn add(&self, segment: Zxid, checkpoint: LogIndexEntry) {
        let mut segments = self.segments.lock();
        let checkpoints = segments.entry(segment).or_default();
        let far = |last: &LogIndexEntry| {
            checkpoint.zxid > last.zxid && checkpoint.offset >= last.offset + LOG_INDEX_BYTES
        };
        if checkpoints.last().is_none_or(far) {
            checkpoints.push(checkpoint);
        }
    }

    /// Removes the entries of all segments for which `stays` returns `false`.
    pub(crate) fn retain(&self, stays: impl Fn(Zxid) -> bool) {
        self.segments.lock().retain(|segment, _| stays(*segment));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_is_sparse_and_finds_the_entry_at_or_before_a_zxid() {
        let index = LogIndex::default();
        for n in 1..=1000i64 {
            let offset = n as u64 * LOG_INDEX_BYTES / 10;
            index.add(Zxid(1), LogIndexEntry { zxid: Zxid(n), offset, sum: 0, first: 1 });
        }
        let found = |zxid| index.find(Zxid(1), Zxid(zxid)).map(|p| p.zxid.0);
        assert_eq!(
            (found(0), found(1), found(10), found(11), found(25)),
            (None, Some(1), Some(1), Some(11), Some(21))
        );
        assert_eq!(found(5000), Some(991));
        assert_eq!(index.find(Zxid(2), Zxid(5000)), None);
        index.retain(|segment| segment > Zxid(1));
        assert_eq!(found(5000), None);
    }
}
