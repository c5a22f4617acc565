//! Replays the log segments that follow a snapshot, and checks how each segment ends.
//!
//! Three irregularities are tolerated because no transaction is lost in any of them:
//!
//! * The log may have a gap that the snapshot covers. A ZooKeeper learner that receives a snapshot from its
//!   leader keeps appending to the segment that it already had open.
//! * An older segment may end in invalid data if the next segment starts with the very next zxid.
//! * The first segment may be damaged in any way if the snapshot [covers](is_covered) it. No record after the
//!   damage is replayed.
//!
//! # Invariants
//!
//! * The transactions passed to the loader follow the snapshot and each other without a gap.
//! * Any other gap, and any invalid record that cannot be explained by an interrupted final write, is
//!   reported as damage together with its location.

use crate::disk::{Disk, DiskFile};
use crate::limits::LOG_REPEATS;
use crate::storage::error::{Notice, Result, StorageError, StorageErrorKind};
use crate::storage::log::coverage::{has_records, is_covered};
use crate::storage::log::follows;
use crate::storage::log::format::{HEADER, RecordFlaw};
use crate::storage::log::index::LogIndex;
use crate::storage::log::read::{HeaderState, SegmentEnd, SegmentReader, SegmentRecord};
use crate::storage::log::tail::scan_tail;
use crate::storage::mark::{MarkSet, MarkVerdict, SegmentMark, SegmentScan};
use crate::storage::names::{SegmentFile, logs_after};
use crate::txn;
use crate::types::{Zxid, mutant};
use std::collections::VecDeque;
use std::path::PathBuf;

/// What the replay found in one segment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ReplayedSegment {
    /// The zxid in the file name.
    pub(super) name: Zxid,
    pub(super) path: PathBuf,
    /// Length of the file.
    pub(super) len: u64,
    /// Offset of the end of the last valid record, or 0 if the header is invalid.
    pub(super) end: u64,
    /// Adler-32 checksum of the file up to `end`.
    pub(super) sum: u32,
    /// Checksum of the first record.
    pub(super) first: Option<u32>,
    /// The highest zxid in the segment, or `None` if it has no records.
    pub(super) last: Option<Zxid>,
    /// What the file contains after `end`.
    pub(super) tail: Tail,
    /// The offset up to which a mark shows the segment to be durable, or 0 if no mark applies.
    pub(super) marked: u64,
    /// Whether another server has recreated or truncated the file, so that its mark no longer applies.
    pub(super) foreign: bool,
}

impl ReplayedSegment {
    fn unread(log: &SegmentFile, len: u64) -> ReplayedSegment {
        ReplayedSegment {
            name: log.first,
            path: log.path.clone(),
            len,
            end: 0,
            sum: 0,
            first: None,
            last: None,
            tail: Tail::Kept,
            marked: 0,
            foreign: false,
        }
    }

    /// Returns whether `next` is the very next zxid. No transaction is missing then, however this segment ends.
    fn is_continued_by(&self, next: Option<Zxid>) -> bool {
        next.is_some() && self.last.and_then(Zxid::next) == next
    }
}

/// The bytes after the last valid record of a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Tail {
    /// Nothing but zeros, whose space can be released.
    Zeros,
    /// The remains of a torn write at the end of the log, which have to be removed.
    Torn,
    /// Bytes of an older segment that are not known to be zeros. They may include valid records, so they stay.
    Kept,
    /// Damage in a segment that the snapshot makes unnecessary. Neither the file nor its mark may be changed, because
    /// they are the evidence that transactions are missing, should anything older than the snapshot be read later.
    Damaged,
}

/// The result of the replay.
pub(super) struct Replay {
    /// The last zxid of the database after the replay.
    pub(super) last: Zxid,
    /// Number of transactions passed to the loader.
    pub(super) delivered: u64,
    pub(super) segments: Vec<ReplayedSegment>,
    /// Whether the `floor` of the marks still applies. It does not if another server has changed the logs.
    pub(super) marks_apply: bool,
    /// Whether the end of the log could be either a torn write or damage, so that acknowledged transactions
    /// may be missing.
    pub(super) doubtful: bool,
    /// The zxid of the snapshot, or zero if there is none.
    pub(super) base: Zxid,
    /// Whether the tail of a segment is [`Tail::Damaged`].
    pub(super) has_unneeded_damage: bool,
}

/// What is known about the segments before they are read.
#[derive(Clone, Copy)]
pub(super) struct SegmentExpectations<'a> {
    pub(super) marks: Option<&'a MarkSet>,
    /// The length to which Oxkeeper preallocates a new segment (`preAllocSize`).
    pub(super) pre_alloc_size: u64,
    pub(super) writer: LogWriter,
}

/// Whether the newest segment can grow while it is being read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LogWriter {
    Stopped,
    Running,
}

/// The state of a replay in progress.
struct Replayer<'a, L> {
    /// The zxid of the snapshot, or zero if there is none. Transactions up to this one are not applied.
    base: Zxid,
    expected: SegmentExpectations<'a>,
    loader: &'a mut L,
    notices: &'a mut Vec<Notice>,
    /// The zxid of the last transaction that was applied. Initially it is `base`.
    last: Zxid,
    /// The zxids and checksums of the most recent records in ascending order, used to recognize duplicates.
    recent: VecDeque<(Zxid, u32)>,
    delivered: u64,
    doubtful: bool,
    has_unneeded_damage: bool,
}

/// Passes every transaction after `snapshot` to `loader`, in order. Does not change any file.
pub(super) fn replay<D: Disk, L: super::DatabaseLoader>(
    disk: &D,
    snapshot: Option<Zxid>,
    logs: &[SegmentFile],
    expected: SegmentExpectations<'_>,
    loader: &mut L,
    index: &LogIndex,
    notices: &mut Vec<Notice>,
) -> Result<Replay> {
    let base = snapshot.unwrap_or(Zxid::ZERO);
    let plan = logs_after(logs, base);
    let newest = newest_with_records(disk, plan)?;
    let mut pass = Replayer {
        base,
        expected,
        loader,
        notices,
        last: base,
        recent: VecDeque::new(),
        delivered: 0,
        doubtful: false,
        has_unneeded_damage: false,
    };
    let mut segments = Vec::new();
    for (i, log) in plan.iter().enumerate() {
        // A crash can leave segments without records at the end of the log. The last segment that has records
        // is still the one that may end in a torn write, so it is treated as having no successor.
        let is_older = newest.is_some_and(|n| i < n);
        segments.push(pass.replay_segment(disk, log, index, plan.get(i + 1), is_older)?);
    }
    let marks_apply = expected.marks.is_some_and(|m| pass.marks_still_apply(m, logs, &segments));
    let Replayer { last, delivered, doubtful, has_unneeded_damage, .. } = pass;
    Ok(Replay { last, delivered, segments, marks_apply, doubtful, base, has_unneeded_damage })
}

/// Returns the position in `plan` of the last segment that has at least one valid record.
fn newest_with_records<D: Disk>(disk: &D, plan: &[SegmentFile]) -> Result<Option<usize>> {
    for (i, log) in plan.iter().enumerate().rev() {
        if has_records(disk, log)? {
            return Ok(Some(i));
        }
    }
    Ok(None)
}

impl<L: super::DatabaseLoader> Replayer<'_, L> {
    /// Replays one segment, and tolerates damage in it if the snapshot covers it. `is_older` says whether
    /// `following` or a later segment has records.
    fn replay_segment<D: Disk>(
        &mut self,
        disk: &D,
        log: &SegmentFile,
        index: &LogIndex,
        following: Option<&SegmentFile>,
        is_older: bool,
    ) -> Result<ReplayedSegment> {
        let mut reader = SegmentReader::from_start(disk, log, index)?;
        let mut segment = ReplayedSegment::unread(log, reader.len());
        let next = following.filter(|_| is_older).map(|next| next.first);
        let checked = self.read_segment(&mut reader, &mut segment, next);
        let mark = self.expected.marks.and_then(|m| m.get(log.first));
        let is_before_snapshot = log.first <= self.base && segment.last < Some(self.base);
        let is_covered = || is_covered(disk, log, following, self.expected.marks, self.base);
        let is_damaged = match checked {
            Err(e) if e.kind == StorageErrorKind::Damage && self.delivered == 0 && is_covered()? => true,
            Err(e) => return Err(e),
            // These findings have never prevented a start, but they must not be mistaken for a complete segment.
            Ok(()) if !is_before_snapshot || segment.is_continued_by(next) => false,
            Ok(()) if !segment.foreign && mark.is_some_and(|mark| mark.size > segment.end) => is_covered()?,
            Ok(()) => is_older && segment.tail == Tail::Kept,
        };
        if is_damaged {
            segment.tail = Tail::Damaged;
            // A learner that has less than the snapshot cannot be synchronized from this segment.
            index.record_gap(segment.last.unwrap_or(Zxid(log.first.0 - 1)));
            self.notices.push(Notice::warning(format!(
                "{} is damaged after offset {}, but snapshot {} makes that part unnecessary; the file is left \
                 unchanged, and a purge will remove it in due course; check the disk",
                log.path.display(),
                segment.end,
                self.base
            )));
            self.has_unneeded_damage = true;
        }
        Ok(segment)
    }

    /// Replays the records of a segment, checks how it ends, and describes it in `segment`, also if that fails.
    /// `next` is the first zxid of the following segment, or `None` if no later segment has records.
    fn read_segment<F: DiskFile>(
        &mut self,
        reader: &mut SegmentReader<F>,
        segment: &mut ReplayedSegment,
        next: Option<Zxid>,
    ) -> Result<()> {
        let mark = self.expected.marks.and_then(|m| m.get(segment.name)).copied();
        // Capture the running checksum at the marked offset. The mark of a newly created segment covers only
        // the header.
        let mut sum_at_mark = mark.filter(|m| m.size == HEADER as u64).map(|_| reader.sum());
        let mut before = None;
        while let Some(entry) = reader.next_entry()? {
            let zxid = entry.zxid;
            self.replay_record(&segment.path, &entry, before)?;
            before = Some(zxid);
            segment.last = segment.last.max(before);
            segment.end = reader.position();
            if mark.is_some_and(|m| m.size == reader.position()) {
                sum_at_mark = Some(reader.sum());
            }
        }
        let good = reader.header() == HeaderState::Good;
        let end = reader.end().unwrap_or(SegmentEnd { offset: 0, flaw: None });
        (segment.end, segment.sum, segment.first) = (end.offset, reader.sum(), reader.first_checksum());
        let reading = SegmentScan {
            len: reader.len(),
            end: end.offset,
            clean_end: good && end.flaw.is_none(),
            first: reader.first_checksum(),
            sum_at_mark,
        };
        let verdict = mark.map(|mark| self.check_mark(reader, mark, &reading, next)).transpose()?;
        let mark = mark.filter(|_| verdict == Some(MarkVerdict::Intact));
        segment.foreign = verdict == Some(MarkVerdict::Foreign);
        segment.marked = mark.map_or(0, |m| m.size);
        segment.tail = match next {
            None => self.check_newest_tail(reader, end, segment.last, mark)?,
            Some(_) if !segment.is_continued_by(next) => self.check_older_tail(reader, end, segment.last)?,
            // Oxkeeper has released the padding of a segment that it has closed, and reading that padding again
            // would delay every start.
            Some(_) if segment.marked == end.offset => Tail::Kept,
            Some(_) if scan_tail(reader, end.offset, Zxid::ZERO)?.dirty => Tail::Kept,
            Some(_) => Tail::Zeros,
        };
        Ok(())
    }

    /// Checks that a record is in sequence, and passes it to the loader if it comes after the snapshot.
    /// `before` is the zxid of the previous record in the same segment.
    fn replay_record(
        &mut self,
        path: &std::path::Path,
        entry: &SegmentRecord<'_>,
        before: Option<Zxid>,
    ) -> Result<()> {
        let zxid = entry.zxid;
        let newest = self.recent.back().map(|(newest, _)| *newest);
        // A record is in sequence if the snapshot covers it, or if it follows the last applied transaction.
        // Within a run of duplicates it may instead follow the previous record, and directly after such a run
        // it may follow the highest zxid read so far.
        let in_place = zxid <= self.base
            || follows(self.last, zxid)
            || before.is_some_and(|b| follows(b, zxid) || newest.is_some_and(|n| follows(n, zxid)));
        // Skip duplicates. Only the first record in a run of duplicates is out of sequence, so each run is
        // reported once.
        if newest.is_some_and(|n| zxid <= n) && self.is_duplicate(entry, before) {
            if !in_place {
                self.notices.push(Notice::info(format!(
                    "{}: transaction {zxid} appears twice; ignoring the duplicate",
                    path.display()
                )));
            }
            return Ok(());
        }
        if !in_place || newest.is_some_and(|n| zxid <= n) {
            let known = before.unwrap_or(self.last);
            let what = "transactions are missing or out of order";
            let what = format!("{what}: {zxid} follows {known}");
            return Err(StorageError::damage(path, entry.offset, Some(zxid), what));
        }
        if self.recent.len() == LOG_REPEATS {
            self.recent.pop_front();
        }
        self.recent.push_back((zxid, entry.checksum));
        if zxid <= self.base {
            self.loader.covered(zxid, entry.bytes);
            return Ok(());
        }
        let damage = |what: String| StorageError::damage(path, entry.offset, Some(zxid), what);
        let record = txn::decode(entry.bytes).map_err(|e| damage(e.to_string()))?;
        self.loader.txn(record).map_err(|e| damage(e.to_string()))?;
        self.last = zxid;
        self.delivered += 1;
        Ok(())
    }

    /// Returns whether `entry` is one of the harmless duplicates that ZooKeeper can write.
    ///
    /// When a ZooKeeper follower rejoins a leader, it may receive transactions that it already has, and it
    /// logs them a second time with identical bytes. ZooKeeper may also log a failed request under the zxid
    /// of the preceding request.
    fn is_duplicate(&self, entry: &SegmentRecord<'_>, before: Option<Zxid>) -> bool {
        let failed =
            txn::kind::of_encoded(entry.bytes) == Some(txn::kind::ERROR) && before == Some(entry.zxid);
        let position = self.recent.binary_search_by_key(&entry.zxid, |(zxid, _)| *zxid);
        let first = position.ok().and_then(|i| self.recent.get(i));
        failed || first.is_some_and(|(_, checksum)| *checksum == entry.checksum)
    }

    /// Compares a segment with its mark, and fails if marked data is corrupt. `next` names the following segment.
    fn check_mark<F: DiskFile>(
        &mut self,
        reader: &SegmentReader<F>,
        mark: SegmentMark,
        reading: &SegmentScan,
        next: Option<Zxid>,
    ) -> Result<MarkVerdict> {
        let verdict = mark.check(reading);
        let is_damaged = match verdict {
            MarkVerdict::Intact => false,
            MarkVerdict::Foreign => {
                let path = reader.path().display();
                self.notices.push(Notice::info(format!(
                    "{path} was rewritten or truncated by another server, such as ZooKeeper"
                )));
                false
            }
            MarkVerdict::Shorter => {
                // The replay would not notice a gap before the first transaction of an epoch.
                let is_own = |name| self.expected.marks.is_some_and(|marks| marks.get(name).is_some());
                let leaves_gap = mark.last > self.last && next.is_some_and(is_own);
                let tail = scan_tail(reader, reading.end, Zxid::ZERO)?;
                leaves_gap || tail.dirty || tail.first.is_some()
            }
            MarkVerdict::Damaged => true,
        };
        match is_damaged {
            false => Ok(verdict),
            true if mutant::on("damage-cut") => Ok(MarkVerdict::Foreign),
            true => {
                let what = format!(
                    "part of the log is missing or corrupt: it had been synced up to offset {} (zxid {})",
                    mark.size, mark.last
                );
                Err(StorageError::damage(reader.path(), reading.end, self.last.next(), what))
            }
        }
    }

    /// Checks the bytes after the last valid record of the newest segment.
    ///
    /// Fails if they show damage. If the segment has a valid `mark`, Oxkeeper wrote it.
    fn check_newest_tail<F: DiskFile>(
        &mut self,
        reader: &SegmentReader<F>,
        end: SegmentEnd,
        last: Option<Zxid>,
        mark: Option<SegmentMark>,
    ) -> Result<Tail> {
        let ours = mark.is_some();
        let from = end.offset.max(HEADER as u64);
        let behind = scan_tail(reader, from, last.unwrap_or(Zxid::ZERO))?;
        // A server appends in order. If the scan has seen one of its new records, a second one finds the first of them.
        if self.expected.writer == LogWriter::Running && behind.first.is_some() {
            let again = scan_tail(reader, from, last.unwrap_or(Zxid::ZERO))?;
            if again.first.is_some_and(|record| record.offset == from) {
                return Ok(Tail::Kept);
            }
        }
        let foreign = reader.header() == HeaderState::Foreign;
        // The sectors of a group commit can reach the disk in any order, so a crash can leave valid records
        // after a hole, but only within one batch. A valid record further away proves that the invalid data
        // had been synced, so it is damage. Without a mark there is no record of what had been synced, so any
        // valid record after invalid data is treated as damage. With `forceSync=no`, a hole can be anywhere.
        let far = behind.far.filter(|_| mark.is_none_or(|mark| mark.size > 0));
        let hidden = far.or(behind.first.filter(|_| !ours || foreign));
        if let Some(hidden) = hidden.filter(|_| !mutant::on("damage-cut")) {
            let why = end.flaw.map_or("found zeros instead of a record", |f| f.text());
            let what = format!(
                "{why}, but the valid transaction {} follows at offset {}",
                hidden.zxid, hidden.offset
            );
            return Err(StorageError::damage(reader.path(), end.offset, self.last.next(), what));
        }
        if foreign && last.is_none() && !reader.is_empty() {
            return Err(StorageError::damage(
                reader.path(),
                0,
                None,
                "the file is not a transaction log: wrong magic number",
            ));
        }
        let torn = end.flaw.is_some() || behind.dirty;
        if torn && mutant::on("torn-tail-refused") {
            return Err(StorageError::damage(reader.path(), from, self.last.next(), "a bad record"));
        }
        // Valid records follow the invalid data within one batch. This may be an interrupted group commit,
        // which was never acknowledged. But the marks lag behind the log, so it may also be damage to
        // acknowledged records. Recovery continues with the shorter history, and the member has to
        // synchronize with a leader before it votes.
        if let Some(hidden) = behind.first.filter(|_| !mutant::on("damage-cut")) {
            self.doubtful = true;
            let text = format!(
                "{}: the valid transaction {} at offset {} follows an invalid record and is dropped, \
                 although it may have been acknowledged; if this server is in an ensemble, it will \
                 synchronize with the leader before it votes",
                reader.path().display(),
                hidden.zxid,
                hidden.offset
            );
            self.notices.push(Notice::info(text));
        }
        // A segment's preallocated length is synced before its first record is written, so a crash does not
        // normally leave a shorter file that ends in the middle of a record. That can happen only if the disk
        // was too full to preallocate, or if `preAllocSize` was smaller at the time. In those cases the
        // `doubtful` flag is a false alarm, which only makes the member wait for a leader.
        if ours && end.flaw == Some(RecordFlaw::Short) && reader.len() < self.expected.pre_alloc_size {
            self.doubtful = true;
            let text = "is shorter than preAllocSize and ends in the middle of a record, so it may be damaged; \
                 if this server is in an ensemble, it will synchronize with the leader before it votes";
            self.notices.push(Notice::info(format!("{} {text}", reader.path().display())));
        }
        if torn {
            let text = format!(
                "{}: discarding the remains of an interrupted write after offset {from}",
                reader.path().display()
            );
            self.notices.push(Notice::info(text));
        }
        Ok(if torn { Tail::Torn } else { Tail::Zeros })
    }

    /// Checks that an older segment has no valid record with a new zxid after the point where reading
    /// stopped.
    ///
    /// Such a record would be lost unnoticed if the next segment starts a new epoch. A gap before the next
    /// segment is detected when that segment is read.
    fn check_older_tail<F: DiskFile>(
        &mut self,
        reader: &SegmentReader<F>,
        end: SegmentEnd,
        last: Option<Zxid>,
    ) -> Result<Tail> {
        let known = last.unwrap_or(Zxid::ZERO).max(self.base);
        let behind = scan_tail(reader, end.offset.max(HEADER as u64), known)?;
        if let Some(hidden) = behind.first {
            let why = end.flaw.map_or("found zeros instead of a record", |f| f.text());
            let what = format!(
                "{why}, but the valid transaction {} follows at offset {}",
                hidden.zxid, hidden.offset
            );
            return Err(StorageError::damage(reader.path(), end.offset, known.next(), what));
        }
        Ok(if behind.dirty { Tail::Kept } else { Tail::Zeros })
    }

    /// Returns whether the marks still apply, which is the case unless the files show signs of a deliberate
    /// change by another server.
    fn marks_still_apply(
        &mut self,
        marks: &MarkSet,
        logs: &[SegmentFile],
        segments: &[ReplayedSegment],
    ) -> bool {
        // Oxkeeper marks a segment before writing records to it, so a segment with records but no mark comes
        // from another server. Recovery then marks it, unless it is damaged.
        let is_unmarked =
            |s: &ReplayedSegment| s.last.is_some() && s.tail != Tail::Damaged && marks.get(s.name).is_none();
        let foreign = segments.iter().any(|s| s.foreign || is_unmarked(s));
        let live = marks.segments.iter().rev().find(|m| m.size > HEADER as u64);
        let Some(live) = live.filter(|m| !logs.iter().any(|l| l.first == m.name)) else { return !foreign };
        // The newest marked segment with records is gone. That is data loss, unless ZooKeeper has truncated the
        // log, which removes the segment and leaves the previous one without padding.
        let cut = segments.iter().rev().find(|s| s.name < live.name).is_some_and(|s| s.len == s.end);
        !(foreign || cut)
    }
}
