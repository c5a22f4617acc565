//! Where records lie in the log: one place per [`LOG_INDEX_BYTES`], so that a look-up reads no more than that.
//!
//! The index is in memory alone. The writer adds to it, and so does everybody who reads a segment: what was read once
//! is found at once from then on.
//!
//! # Invariants
//!
//! * Places of a segment ascend by zxid and by offset, and every record before a place has a smaller zxid. So reading
//!   from the last place at or before a zxid finds what reading from the first record finds.
//! * A place is a hint: whoever reads from it checks that its record is there ([`super::read::SegmentReader::near`]).

use crate::limits::LOG_INDEX_BYTES;
use crate::types::{Zxid, mutant};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Where a record begins, and what a reader has to know to go on from there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Place {
    /// The record's zxid.
    pub zxid: Zxid,
    /// Where it begins in the file.
    pub offset: u64,
    /// Adler-32 of the file up to there.
    pub sum: u32,
    /// Checksum of the segment's first record.
    pub first: u32,
}

/// The places of all segments; clones share them.
#[derive(Clone, Debug, Default)]
pub struct LogIndex(Arc<Mutex<BTreeMap<Zxid, Vec<Place>>>>);

impl LogIndex {
    /// The last place at or before `zxid` in the segment named `segment`.
    pub fn find(&self, segment: Zxid, zxid: Zxid) -> Option<Place> {
        let segments = self.0.lock();
        let places = segments.get(&segment).filter(|_| !mutant::on("log-searched-from-start"))?;
        let behind = places.partition_point(|p| p.zxid <= zxid);
        places.get(behind.checked_sub(1)?).copied()
    }

    /// Adds a place behind those that are known; others tell nothing new.
    pub fn add(&self, segment: Zxid, place: Place) {
        let mut segments = self.0.lock();
        let places = segments.entry(segment).or_default();
        let far = |last: &Place| place.zxid > last.zxid && place.offset >= last.offset + LOG_INDEX_BYTES;
        if places.last().is_none_or(far) {
            places.push(place);
        }
    }

    /// Forgets the segments for which `stays` says no.
    pub fn retain(&self, stays: impl Fn(Zxid) -> bool) {
        self.0.lock().retain(|segment, _| stays(*segment));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_at_or_before_a_zxid_is_found_and_places_are_few() {
        let index = LogIndex::default();
        for n in 1..=1000i64 {
            let offset = n as u64 * LOG_INDEX_BYTES / 10;
            index.add(Zxid(1), Place { zxid: Zxid(n), offset, sum: 0, first: 1 });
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
