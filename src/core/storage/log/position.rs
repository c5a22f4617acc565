//! Locates a zxid in the logs. The leader uses the result to decide whether a learner can catch up from the
//! log, and whether the learner has to truncate its log first.
//!
//! Only the immediate neighborhood of the zxid is checked. A gap further on, such as the one that a received
//! snapshot leaves in a ZooKeeper log, is detected when the log is read (see [`super::iter`]). Later lookups
//! know of it, because the failed synchronization may end the leader's term, and the next term would repeat it.
//!
//! # Invariants
//!
//! * The `floor` is the last transaction at or before the zxid. A transaction is reported as `floor` only if
//!   it is in this history and `next` directly follows it.
//! * If damage or a gap hides the records at the zxid, there is no `floor`. Reporting an earlier transaction
//!   would make the learner truncate transactions that are missing only from this server's log.
//! * There is no `floor` either if a segment with transactions after the zxid has been removed. If such a
//!   segment cannot be opened, the lookup fails.
//! * Only durable transactions are considered.

use super::coverage::has_reached_end;
use super::follows;
use super::iter::LogReader;
use crate::disk::{Disk, DiskFile};
use crate::storage::error::{Result, StorageError};
use crate::storage::mark::SegmentMark;
use crate::storage::names::{self, SegmentFile};
use crate::storage::snapshot::find_valid;
use crate::types::{Zxid, mutant};

/// The transactions on either side of a zxid.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct LogPosition {
    /// The last transaction at or before the zxid. It is `None` if the logs start later or are incomplete.
    pub floor: Option<Zxid>,
    /// The first transaction after the zxid.
    pub next: Option<Zxid>,
    /// Approximate size of the log after the zxid, in bytes.
    pub bytes: u64,
}

impl<D: Disk> LogReader<D> {
    /// Looks up `zxid` in the logs, ignoring transactions after `until`. `marks` are the durable marks of the
    /// segments.
    ///
    /// If the index covers the zxid, only a small part of one segment is read. Otherwise that segment is
    /// scanned up to the zxid.
    ///
    /// # Errors
    ///
    /// Fails if the logs cannot be listed, or if a segment that is needed cannot be opened or read.
    pub(crate) fn position(&self, marks: &[SegmentMark], zxid: Zxid, until: Zxid) -> Result<LogPosition> {
        let mut logs = names::logs(&self.disk, &self.dirs.log())?;
        // A mark without a file reveals a removed segment. The remaining file names alone would not show such
        // a gap at an epoch change.
        let removed = |m: &SegmentMark| m.last > zxid && !logs.iter().any(|l| l.first == m.name);
        let incomplete = marks.iter().any(removed);
        logs.retain(|l| l.first <= until);
        let later = logs.partition_point(|l| l.first <= zxid);
        let (before, behind) = logs.split_at(later);
        let mut found = LogPosition { next: behind.first().map(|l| l.first), ..LogPosition::default() };
        for log in behind {
            found.bytes += self.len(marks, log)?;
        }
        match before.last() {
            Some(log) => self.search_segment(marks, log, zxid, until, &mut found)?,
            None => found.floor = self.floor_before_logs(zxid, found.next, until)?,
        }
        if incomplete || found.floor.is_some_and(|floor| self.index.has_gap_after(floor)) {
            found.floor = None;
        }
        Ok(found)
    }

    /// Returns the file size of the newest valid snapshot in bytes, or 0 if there is none.
    ///
    /// # Errors
    ///
    /// Fails if the directory or the snapshot cannot be read.
    pub(crate) fn newest_snapshot_len(&self) -> Result<u64> {
        let Some(s) = find_valid(&self.disk, &self.dirs.snap(), 1)?.into_iter().next() else { return Ok(0) };
        let len = self.disk.open_read(&s.path).and_then(|f| f.len());
        len.map_err(|e| StorageError::io("cannot read", &s.path, &e))
    }

    /// Scans `log`, the last segment that starts at or before `zxid`, and updates `found`.
    fn search_segment(
        &self,
        marks: &[SegmentMark],
        log: &SegmentFile,
        zxid: Zxid,
        until: Zxid,
        found: &mut LogPosition,
    ) -> Result<()> {
        let mut reader = self.open(log, zxid)?;
        let mut passed = 0;
        while let Some(entry) = reader.next_entry()? {
            if entry.zxid > zxid && entry.zxid <= until {
                found.next = Some(entry.zxid);
            }
            if entry.zxid > zxid || entry.zxid > until {
                break;
            }
            found.floor = Some(entry.zxid);
            passed = reader.position();
        }
        // Check whether transactions are missing directly after `floor`, because of damage or because they
        // arrived in a snapshot. Invalid data at the end of an older segment does not matter if the next
        // segment continues without a gap.
        let flaw = reader.end().is_some_and(|end| end.flaw.is_some());
        let hidden = match (found.floor, found.next) {
            (Some(floor), Some(next)) if floor.next() == Some(next) => false,
            // The first transaction of an epoch also follows the last record before damage.
            (Some(floor), Some(next)) if follows(floor, next) => {
                reader.end().is_some() && !has_reached_end(&reader, mark_of(marks, log))?
            }
            (_, Some(_)) => true,
            (_, None) => flaw,
        };
        if hidden && !mutant::on("neighbours-behind-damage") {
            found.floor = None;
        }
        if found.floor < Some(until) {
            found.bytes += self.len(marks, log)?.saturating_sub(passed);
        }
        Ok(())
    }

    /// Determines the floor when no segment starts at or before `zxid`.
    ///
    /// `zxid` is still a valid starting point if it directly precedes the first logged transaction, or if it
    /// is the zxid of the snapshot from which the logs continue.
    fn floor_before_logs(&self, zxid: Zxid, first: Option<Zxid>, until: Zxid) -> Result<Option<Zxid>> {
        let just_before = first.is_some() && zxid.next() == first;
        let snapshots = names::snapshots(&self.disk, &self.dirs.snap())?;
        let newest_before = snapshots.iter().map(|s| s.zxid).find(|z| first.is_none_or(|f| *z < f));
        let goes_on = first.map_or(zxid == until, |first| follows(zxid, first));
        Ok((just_before || newest_before == Some(zxid) && goes_on).then_some(zxid))
    }

    /// Returns the used size of a segment according to its mark, or the file size if it has no mark. Fails if
    /// the file cannot be opened.
    fn len(&self, marks: &[SegmentMark], log: &SegmentFile) -> Result<u64> {
        let file = self.disk.open_read(&log.path).and_then(|f| f.len());
        let len = file.map_err(|e| StorageError::io("cannot read", &log.path, &e))?;
        Ok(mark_of(marks, log).map_or(len, |mark| mark.size))
    }

    /// Fails if a truncation to `to` would cut a segment at damage that the newest snapshot has made harmless so
    /// far. That would destroy the valid records after the damage, and the files might no longer reach `to`.
    pub(in crate::storage) fn check_truncation(&self, marks: &[SegmentMark], to: Zxid) -> Result<()> {
        let Some(snapshot) = find_valid(&self.disk, &self.dirs.snap(), 1)?.pop() else { return Ok(()) };
        let logs = names::logs(&self.disk, &self.dirs.log())?;
        let candidates = logs.iter().enumerate().rev().filter(|(_, log)| log.first <= to);
        for (i, log) in candidates.take_while(|(_, log)| log.first <= snapshot.zxid) {
            let mut reader = self.open(log, to)?;
            let mut last = None;
            while let Some(entry) = reader.next_entry()? {
                if entry.zxid > to.min(snapshot.zxid) {
                    return Ok(());
                }
                last = last.max(Some(entry.zxid));
            }
            let is_continued =
                logs.get(i + 1).is_some_and(|next| last.and_then(Zxid::next) == Some(next.first));
            if !is_continued && !has_reached_end(&reader, mark_of(marks, log))? {
                let path = log.path.display();
                return Err(StorageError::unavailable(format!(
                    "{path} is damaged, and cannot be truncated at {to}"
                )));
            }
            if last.is_some() {
                break;
            }
        }
        Ok(())
    }
}

fn mark_of<'m>(marks: &'m [SegmentMark], log: &SegmentFile) -> Option<&'m SegmentMark> {
    marks.iter().find(|m| m.name == log.first).filter(|m| m.size > 0)
}
