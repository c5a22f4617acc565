//! Appends to the transaction log. Each batch takes one write and one sync (group commit).
//!
//! # Invariants
//!
//! * A [`Durable`] zxid is returned only after the sync that covers its record has completed, unless
//!   `forceSync=no`.
//! * The header, the directory entry and the mark of a new segment are durable before its first record is
//!   written.
//! * Nothing is appended after a failed write or sync; `Storage` enforces this. The exception is a write that
//!   fails because the disk is full: it leaves the history unchanged and may be retried.
//! * The writer never appends to a segment from an earlier run. Like ZooKeeper, it starts a new segment after
//!   a restart.

use super::follows;
use super::format::{self, FRAME, HEADER};
use super::index::{LogIndex, LogIndexEntry};
use crate::disk::{Disk, DiskFile, Durable, Synced};
use crate::limits::{LOG_BATCH_BYTES, LOG_ENTRY_MIN_BYTES, LOG_INDEX_BYTES};
use crate::storage::error::{Result, StorageError};
use crate::storage::mark::{MarkFiles, MarkSet, SegmentMark};
use crate::storage::names::{Dirs, log_name};
use crate::storage::space::SpaceMonitor;
use crate::types::{Zxid, mutant};
use simd_adler32::Adler32;
use std::path::PathBuf;

/// Bytes of log after which the durable marks are rewritten without a sync. They are synced when a new log
/// segment is created, when the log has been idle, at a clean shutdown, and after [`MARK_SYNC_BYTES`].
const MARK_LAZY_BYTES: u64 = 256 << 10;

/// Bytes of log after which the durable marks are rewritten and synced.
const MARK_SYNC_BYTES: u64 = 16 << 20;

/// Number of bytes by which the log file grows when there is no room to preallocate the full `preAllocSize`.
const DISK_SMALL_STEP: u64 = 1 << 20;

/// The settings of the log writer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogRules {
    /// `preAllocSize`, in bytes. 0 disables preallocation.
    pub pre_alloc_size: u64,
    /// `txnLogSizeLimitInKb`, converted to bytes. A new segment is started once the live one exceeds this
    /// size.
    pub size_limit: Option<u64>,
    /// `forceSync`: whether each append is synced to disk.
    pub force_sync: bool,
}

/// An encoded transaction that can be appended to the log.
pub trait LogEntry {
    /// Returns the transaction's zxid, which must match the zxid in its encoded header.
    fn zxid(&self) -> Zxid;
    /// Returns the encoded header, body and digest (`Record::to_bytes`).
    fn bytes(&self) -> &[u8];
}

impl<B: AsRef<[u8]>> LogEntry for (Zxid, B) {
    fn zxid(&self) -> Zxid {
        self.0
    }
    fn bytes(&self) -> &[u8] {
        self.1.as_ref()
    }
}

/// The result of a successful append.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Appended {
    /// The log is durable up to and including this zxid.
    pub upto: Durable<Zxid>,
    /// Number of entries that were taken from the front of the batch.
    pub count: usize,
    /// Number of bytes written.
    pub bytes: u64,
}

/// The segment that is being appended to.
struct LiveSegment<F> {
    file: F,
    path: PathBuf,
    /// Describes the records written so far. Its `size` is the offset of the next write.
    mark: SegmentMark,
    /// Running checksum of the first `mark.size` bytes.
    sum: Adler32,
    /// Length of the file, including preallocated space.
    size: u64,
    /// Whether a write has failed for lack of space, so that some of its bytes may follow the last record.
    has_partial_write: bool,
    /// The offset from which the next index entry is due.
    next_index_offset: u64,
}

/// The writer of the transaction log.
pub struct LogWriter<D: Disk> {
    disk: D,
    dirs: Dirs,
    rules: LogRules,
    marks: MarkFiles<D>,
    index: LogIndex,
    live: Option<LiveSegment<D::File>>,
    last: Zxid,
    scratch: Vec<u8>,
    /// Bytes appended since an append last wrote the marks.
    since_mark: u64,
    /// Bytes appended since an append last synced the marks.
    since_mark_sync: u64,
}

impl<D: Disk> LogWriter<D> {
    /// Creates a writer that appends after `last` and adds the positions of new records to `index`.
    pub fn new(
        disk: D,
        dirs: Dirs,
        rules: LogRules,
        marks: MarkSet,
        index: LogIndex,
        last: Zxid,
    ) -> LogWriter<D> {
        let marks = MarkFiles::new(disk.clone(), dirs.clone(), marks);
        LogWriter {
            disk,
            dirs,
            rules,
            marks,
            index,
            live: None,
            last,
            scratch: Vec::new(),
            since_mark: 0,
            since_mark_sync: 0,
        }
    }

    /// Returns the zxid of the last durable record.
    pub(crate) fn last(&self) -> Zxid {
        self.last
    }

    /// Returns the size of the live segment without preallocated space, or 0 if no segment is open.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.live.as_ref().map_or(0, |l| l.mark.size)
    }

    /// Returns the file size of the live segment, or 0 if no segment is open.
    pub fn live_file_size(&self) -> u64 {
        self.live.as_ref().map_or(0, |l| l.size)
    }

    /// Returns the current durable marks.
    pub(crate) fn marks_set(&self) -> &MarkSet {
        self.marks.set()
    }

    pub(crate) fn marks(&mut self) -> &mut MarkFiles<D> {
        &mut self.marks
    }

    /// Appends as many entries from the front of `entries` as fit in one write, and always at least one.
    pub fn append<E: LogEntry>(&mut self, entries: &[E], space: &mut SpaceMonitor<D>) -> Result<Appended> {
        let first = entries
            .first()
            .ok_or_else(|| StorageError::bug("attempt to append an empty batch to the log"))?
            .zxid();
        // Validate the batch before touching the disk, so that an invalid batch does not leave an empty
        // segment.
        let count = self.frame(entries)?;
        if self.live.is_none() {
            let created = match self.create(first, space) {
                Err(e) if e.is_full() && space.release_reserve_for(&self.dirs.log()) => {
                    self.create(first, space)
                }
                created => created,
            };
            if created.as_ref().is_err_and(StorageError::is_full) {
                space.record_exhaustion();
            }
            self.live = Some(created?);
        }
        self.discard_partial_write()?;
        let bytes = self.scratch.len() as u64;
        let (synced, last) = self.write(entries, count, space)?;
        self.last = last;
        self.update_marks(bytes)?;
        self.roll_if_long();
        Ok(Appended { upto: Durable::new(last, &synced), count, bytes })
    }

    /// Frames entries into the scratch buffer and checks that their zxids are consecutive. Returns how many
    /// were framed.
    fn frame<E: LogEntry>(&mut self, entries: &[E]) -> Result<usize> {
        self.scratch.clear();
        let mut last = self.last;
        let mut count = 0;
        for e in entries {
            let zxid = e.zxid();
            let entry = e.bytes();
            // Recovery relies on this limit: it treats valid records further than `LOG_BATCH_BYTES` past an
            // invalid one as proof of damage.
            if count > 0 && self.scratch.len() + entry.len() + FRAME > LOG_BATCH_BYTES {
                break;
            }
            if !follows(last, zxid) {
                return Err(StorageError::bug(format!("transaction {zxid} cannot follow {last} in the log")));
            }
            if entry.len() < LOG_ENTRY_MIN_BYTES || format::entry_zxid(entry) != Some(zxid) {
                return Err(StorageError::bug(format!(
                    "the encoded transaction {zxid} is too short or contains a different zxid"
                )));
            }
            format::frame(entry, &mut self.scratch);
            last = zxid;
            count += 1;
        }
        Ok(count)
    }

    /// Writes and syncs the scratch buffer, which holds the first `count` entries. Returns the proof of the
    /// sync and the last zxid.
    fn write<E: LogEntry>(
        &mut self,
        entries: &[E],
        count: usize,
        space: &mut SpaceMonitor<D>,
    ) -> Result<(Synced, Zxid)> {
        let Some(live) = self.live.as_mut() else { return Err(StorageError::bug("no live segment")) };
        let at = live.mark.size;
        assert!(!live.has_partial_write, "the remains of a failed write are removed before the next one");
        assert!(at <= live.size, "the mark is within the segment");
        let need = self.scratch.len() as u64;
        grow(live, at, need, self.rules.pre_alloc_size, space)?;
        if let Err(e) = live.file.write_all_at(&self.scratch, at) {
            let e = StorageError::io("cannot write", &live.path, &e);
            // Part of the batch may have reached the file. `mark.size` has not advanced, so a retry writes at
            // the same offset after removing that part.
            if e.is_full() {
                space.release_reserve();
                live.has_partial_write = true;
            }
            return Err(e);
        }
        let synced = if self.rules.force_sync {
            // A failed sync is fatal even if the cause is a full disk. The kernel may have dropped the
            // unwritten pages, so a second sync could succeed without making them durable.
            match live.file.sync() {
                Err(_) if mutant::on("sync-failure-ignored") => live.file.sync_waived(),
                done => done.map_err(|e| StorageError::io("cannot sync", &live.path, &e).into_fatal())?,
            }
        } else {
            live.file.sync_waived()
        };
        // Advance the index and the mark only now, so that they never describe a batch whose write or sync
        // failed.
        if at >= live.next_index_offset
            && let Some(zxid) = entries.first().map(E::zxid)
        {
            let checkpoint = LogIndexEntry { zxid, offset: at, sum: live.mark.sum, first: live.mark.first };
            self.index.add(live.mark.name, checkpoint);
            live.next_index_offset = at + LOG_INDEX_BYTES;
        }
        live.sum.write(&self.scratch);
        live.size = live.size.max(at + need);
        if live.mark.first == 0 {
            live.mark.first = first_checksum(&self.scratch);
        }
        live.mark.size = at + need;
        live.mark.sum = live.sum.finish();
        live.mark.last =
            count.checked_sub(1).and_then(|i| entries.get(i)).map_or(live.mark.last, |e| e.zxid());
        Ok((synced, live.mark.last))
    }

    /// Truncates the live segment to its last record if a failed write may have left bytes after it.
    ///
    /// The failed batch may be abandoned and a shorter one written in its place. Complete records of the
    /// failed batch could then remain after the new ones, where recovery would find them.
    pub(crate) fn discard_partial_write(&mut self) -> Result<()> {
        let Some(live) = self.live.as_mut().filter(|live| live.has_partial_write) else { return Ok(()) };
        let io = |doing, e: std::io::Error| StorageError::io(doing, &live.path, &e);
        live.file.set_len(live.mark.size).map_err(|e| io("cannot truncate", e))?;
        let _cut = live.file.sync().map_err(|e| io("cannot sync", e).into_fatal())?;
        (live.size, live.has_partial_write) = (live.mark.size, false);
        Ok(())
    }

    /// Updates the marks in memory after an append, and writes them if enough bytes have been appended.
    ///
    /// Writing them after every append would double the I/O. It is safe for the marks to lag behind the log,
    /// as long as they are never ahead of it.
    fn update_marks(&mut self, bytes: u64) -> Result<()> {
        let Some(mark) = self.live.as_ref().map(|l| l.mark) else { return Ok(()) };
        assert_eq!(mark.last, self.last, "the mark ends at the last synced record");
        // With `forceSync=no`, no record is known to be durable.
        if !self.rules.force_sync {
            return Ok(());
        }
        self.marks.change(|s| s.put(mark));
        self.since_mark += bytes;
        self.since_mark_sync += bytes;
        let sync = self.since_mark_sync >= MARK_SYNC_BYTES;
        if sync || self.since_mark >= MARK_LAZY_BYTES {
            match self.marks.write(sync) {
                // The records are already durable, so a full disk must not fail the append. The marks just
                // lag further.
                Err(e) if e.is_full() => {}
                other => other?,
            }
            self.since_mark = 0;
            if sync {
                self.since_mark_sync = 0;
            }
        }
        Ok(())
    }

    fn roll_if_long(&mut self) {
        if self.rules.size_limit.is_some_and(|limit| self.live_bytes() > limit) {
            self.roll();
        }
    }

    /// Closes the live segment, so that the next append starts a new one.
    ///
    /// A segment that may end in a partial write stays open, so that the next append can remove those bytes
    /// first.
    pub(crate) fn roll(&mut self) {
        if let Some(live) = self.live.take_if(|live| !live.has_partial_write) {
            release(live);
        }
    }

    /// Makes the next append start a new segment that follows `last`. Used after a truncation or a snapshot
    /// installation.
    pub(crate) fn restart(&mut self, last: Zxid) {
        self.live.take().into_iter().for_each(release);
        self.last = last;
    }

    /// Creates a segment whose first record will have the zxid `first`.
    fn create(&mut self, first: Zxid, space: &mut SpaceMonitor<D>) -> Result<LiveSegment<D::File>> {
        let path = self.dirs.log().join(log_name(first));
        let io = |doing: &str, e: std::io::Error| StorageError::io(doing, &path, &e);
        // `create_log` may choose direct I/O, where each write waits for the device. That would defeat the
        // purpose of `forceSync=no`.
        let made =
            if self.rules.force_sync { self.disk.create_log(&path) } else { self.disk.create_new(&path) };
        let file = match made {
            Ok(file) => file,
            // An earlier attempt by this process created the file, but ran out of space before it wrote a
            // record.
            Err(e) if e.kind() == std::io::ErrorKind::AlreadyExists => self.reuse(&path)?,
            Err(e) => return Err(io("cannot create the log segment", e)),
        };
        let header = format::header();
        let mut sum = Adler32::new();
        sum.write(&header);
        let size = HEADER as u64;
        let checkpoint_at = size + LOG_INDEX_BYTES;
        let mark = SegmentMark { name: first, size, sum: sum.finish(), first: 0, last: self.last };
        let mut live = LiveSegment {
            file,
            path: path.clone(),
            mark,
            sum,
            size,
            has_partial_write: false,
            next_index_offset: checkpoint_at,
        };
        live.file.write_all_at(&header, 0).map_err(|e| io("cannot write", e))?;
        grow(&mut live, size, 0, self.rules.pre_alloc_size, space)?;
        // Sync the contents, then the directory entry, then the mark. A crash before the mark is written
        // leaves at most a segment without records, which recovery removes. Because the mark precedes the
        // first record, recovery knows that Oxkeeper wrote the segment and can treat a hole in the last batch
        // as an interrupted group commit.
        if self.rules.force_sync {
            let _contents = live.file.sync().map_err(|e| io("cannot sync", e).into_fatal())?;
            let dir = self.dirs.log();
            if !mutant::on("segment-name-unsynced") {
                let _name =
                    self.disk.sync_dir(&dir).map_err(|e| StorageError::io("cannot sync", &dir, &e))?;
            }
            self.marks.change(|s| s.put(mark));
        } else {
            self.marks.change(|s| s.put(SegmentMark { size: 0, ..mark }));
        }
        self.marks.write(self.rules.force_sync)?;
        // Make the first append write the marks immediately. Recovery can detect the loss of this segment
        // only if the marks show that it held records.
        self.since_mark = MARK_LAZY_BYTES;
        self.since_mark_sync = 0;
        Ok(live)
    }

    /// Reopens and empties a segment file that was left over from a failed call to `create`. Fails if the
    /// file contains a record.
    fn reuse(&self, path: &std::path::Path) -> Result<D::File> {
        let mut reader = super::read::SegmentReader::open(&self.disk, path)?;
        if reader.next_entry()?.is_some() {
            return Err(StorageError::damage(
                path,
                0,
                None,
                "a log segment with this name already exists and contains records",
            ));
        }
        let mut file = self.disk.open_write(path).map_err(|e| StorageError::io("cannot open", path, &e))?;
        file.set_len(0).map_err(|e| StorageError::io("cannot truncate", path, &e))?;
        Ok(file)
    }
}

/// Closes a segment and frees its unused preallocated space.
fn release<F: DiskFile>(mut live: LiveSegment<F>) {
    live.file.release(live.mark.size);
}

/// Returns the checksum of the first record in `framed`, which is the low half of an 8-byte field.
fn first_checksum(framed: &[u8]) -> u32 {
    framed.get(4..8).and_then(|b| b.try_into().ok()).map_or(0, u32::from_be_bytes)
}

/// Preallocates space for a write of `need` bytes at offset `at`.
///
/// The file normally grows by `step` (`preAllocSize`), as in ZooKeeper. If there is not enough space for
/// that, it grows by a small step instead, and as a last resort the reserve file is released.
fn grow<D: Disk>(
    live: &mut LiveSegment<D::File>,
    at: u64,
    need: u64,
    step: u64,
    space: &mut SpaceMonitor<D>,
) -> Result<()> {
    let end = at + need;
    let mut target = format::padded_size(at, live.size, step);
    if step > 0 && end > target {
        target = (end + step) - (end + step) % step;
    }
    if target <= live.size {
        return Ok(());
    }
    let small = end.max(live.size) + DISK_SMALL_STEP.min(step);
    // Use a small step if preallocating a full one would itself leave the disk short of space.
    if step > 0 && !space.has_room_for(target - live.size) {
        target = target.min(small);
    }
    let mut attempt = |len: u64| live.file.preallocate(len).map(|()| len);
    let mut grown = attempt(target);
    if is_full(&grown) && small < target {
        grown = attempt(small);
    }
    if is_full(&grown) && space.release_reserve() {
        grown = attempt(small);
    }
    if is_full(&grown) && end <= live.size {
        // The file cannot grow, but this write fits in the space that is already preallocated.
        return Ok(());
    }
    live.size = grown.map_err(|e| StorageError::io("cannot extend", &live.path, &e))?;
    Ok(())
}

fn is_full(r: &std::io::Result<u64>) -> bool {
    r.as_ref().err().is_some_and(crate::disk::is_full)
}
