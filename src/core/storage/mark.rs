//! Durable marks, which record how much of each log segment has been synced to disk.
//!
//! A record's Adler-32 checksum shows that the record is invalid, but not why. A crash may have interrupted
//! the write (a *torn* write), in which case the record was never acknowledged and can be dropped.
//! Alternatively, the record was synced, perhaps acknowledged, and damaged later. A mark separates the two
//! cases: an invalid record before the marked offset is damage, while one after it may be a torn write.
//!
//! The marks are stored in two files of one page each, `oxkeeper/mark.0` and `oxkeeper/mark.1`. The files are
//! overwritten alternately, so a torn write of one leaves the other intact. Of the copies with a valid
//! checksum, the one with the higher sequence number is used.
//!
//! # Invariants
//!
//! * A mark covers only bytes that a completed sync of its segment has covered. It may lag behind the log,
//!   but is never ahead of it.
//! * A segment that Oxkeeper creates has a durable mark before its first record is written, unless
//!   `forceSync=no`.
//! * A mark is ignored once another server, such as ZooKeeper, has truncated or recreated its segment.
//!   [`SegmentMark::check`] detects this.

use super::error::{Result, StorageError};
use super::log::format::HEADER;
use super::names::{self, Dirs, log_name, log_zxid};
use crate::disk::{Disk, DiskFile};
use crate::limits::MARK_FILE_BYTES;
use crate::types::Zxid;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// Maximum number of log segments for which durable marks are kept. The marks of the oldest segments are
/// dropped first.
const MARK_SEGMENTS: usize = 24;

/// The durable mark of one log segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentMark {
    /// The zxid in the segment's file name.
    pub name: Zxid,
    /// Length of the prefix of the file that is durable. The prefix ends at a record boundary.
    ///
    /// It is 0 if the segment is written without syncs (`forceSync=no`). The mark then only records that
    /// Oxkeeper created the segment.
    pub size: u64,
    /// Adler-32 checksum of the first `size` bytes.
    pub sum: u32,
    /// Checksum of the segment's first record, or 0 if it has no record yet.
    pub first: u32,
    /// Zxid of the last durable record. If the segment has no record yet, this is the last zxid before the
    /// segment.
    pub last: Zxid,
}

/// The result of comparing a mark with its segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MarkVerdict {
    /// The segment contains all the data that the mark covers.
    Intact,
    /// Another server has truncated the file at a record boundary or recreated it, so the mark no longer
    /// applies.
    Foreign,
    /// The records end before the marked offset, and none is corrupt. The file may be an earlier copy, or the
    /// file of the same name from a member that began its next segment sooner.
    Shorter,
    /// Data that the mark covers is corrupt.
    Damaged,
}

/// The result of reading a segment to its end, for comparison with its mark.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SegmentScan {
    /// Length of the file, including preallocated space.
    pub len: u64,
    /// Offset of the end of the last valid record.
    pub end: u64,
    /// Whether reading stopped at zero padding or at the end of the file, rather than at invalid data.
    pub clean_end: bool,
    /// Checksum of the first valid record.
    pub first: Option<u32>,
    /// Adler-32 checksum of the bytes that the mark covers, or `None` if no record ends exactly at the marked
    /// offset.
    pub sum_at_mark: Option<u32>,
}

impl SegmentMark {
    /// Compares this mark with the contents of its segment.
    pub(crate) fn check(&self, r: &SegmentScan) -> MarkVerdict {
        // The segment was written without syncs, so the mark guarantees nothing.
        if self.size == 0 {
            return MarkVerdict::Intact;
        }
        // The records have valid checksums but are not the ones that were marked. Damage would have
        // invalidated them, so another server must have written them.
        let renewed = self.first != 0 && r.first.is_some_and(|f| f != self.first);
        if renewed || r.sum_at_mark.is_some_and(|s| s != self.sum) {
            return MarkVerdict::Foreign;
        }
        if r.end >= self.size {
            // The valid records reach the marked offset. If none of them ends exactly there, they are not the
            // records that were synced.
            return if r.sum_at_mark.is_some() { MarkVerdict::Intact } else { MarkVerdict::Foreign };
        }
        // The valid records end before the marked offset. ZooKeeper's truncation leaves a file that ends
        // exactly at the end of a record, without padding.
        match r.clean_end {
            true if r.len == r.end && r.end > HEADER as u64 => MarkVerdict::Foreign,
            true => MarkVerdict::Shorter,
            false => MarkVerdict::Damaged,
        }
    }
}

/// The contents of a mark file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MarkSet {
    /// Sequence number, incremented on every write.
    pub number: u64,
    /// Snapshots and logs together are durable at least up to this zxid.
    /// While `doubtful` is set, they may have been shortened since.
    pub floor: Zxid,
    /// The zxid of a leader's snapshot that is being installed. Once a snapshot with this zxid exists, all
    /// logs are obsolete.
    pub installing: Option<Zxid>,
    /// Whether recovery may have cut acknowledged transactions off the end of the log.
    ///
    /// Recovery sets this flag when, for example, it finds valid records after an invalid one that no mark
    /// covers. Both damage and an interrupted group commit can leave such a log. While the flag is set, the
    /// member must synchronize with a leader before it votes.
    pub doubtful: bool,
    /// The marks of the most recent segments, oldest first. The last one belongs to the live segment.
    pub segments: Vec<SegmentMark>,
}

impl MarkSet {
    /// Returns the mark of the segment whose file name contains the zxid `name`.
    pub fn get(&self, name: Zxid) -> Option<&SegmentMark> {
        self.segments.iter().find(|s| s.name == name)
    }

    /// Adds or replaces the mark of a segment. The oldest marks are dropped if there are more than
    /// `MARK_SEGMENTS`.
    pub(crate) fn put(&mut self, mark: SegmentMark) {
        match self.segments.iter_mut().find(|s| s.name == mark.name) {
            Some(s) => *s = mark,
            None => self.segments.push(mark),
        }
        // With `forceSync=no` the earlier segments are not known to be durable either, so the floor must not
        // rise.
        if mark.size > 0 {
            self.floor = self.floor.max(mark.last);
        }
        let excess = self.segments.len().saturating_sub(MARK_SEGMENTS);
        self.segments.drain(..excess);
    }

    fn encode(&self) -> Vec<u8> {
        let mut t = format!("oxkeeper-mark 1\nnumber {}\nfloor {:x}\n", self.number, self.floor.0);
        if let Some(z) = self.installing {
            let _ = writeln!(t, "installing {:x}", z.0);
        }
        if self.doubtful {
            t.push_str("doubtful\n");
        }
        for s in &self.segments {
            let name = log_name(s.name);
            let _ = writeln!(t, "{name} {} {:08x} {:08x} {:x}", s.size, s.sum, s.first, s.last.0);
        }
        let _ = writeln!(t, "sum {:08x}", crc32fast::hash(t.as_bytes()));
        let mut bytes = t.into_bytes();
        // Pad to a fixed size, so that each write overwrites the previous contents completely.
        bytes.resize(MARK_FILE_BYTES, b'\n');
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<MarkSet> {
        let text = std::str::from_utf8(bytes).ok()?;
        let body_len = text.find("\nsum ")? + 1;
        let (body, rest) = text.split_at_checked(body_len)?;
        let sum = rest.trim_end_matches('\n').strip_prefix("sum ")?;
        if sum.len() != 8 || u32::from_str_radix(sum, 16).ok()? != crc32fast::hash(body.as_bytes()) {
            return None;
        }
        let mut lines = body.lines();
        if lines.next()? != "oxkeeper-mark 1" {
            return None;
        }
        // Reject a sequence number that is close to overflowing. After an overflow, newer copies would have
        // lower numbers and would never be chosen.
        let number = lines.next()?.strip_prefix("number ")?.parse().ok().filter(|n| *n < u64::MAX / 2)?;
        let floor = zxid(lines.next()?.strip_prefix("floor ")?)?;
        let mut lines = lines.peekable();
        let installing = lines.peek().and_then(|l| l.strip_prefix("installing ")).and_then(zxid);
        if installing.is_some() {
            lines.next();
        }
        let doubtful = lines.next_if_eq(&"doubtful").is_some();
        let segments = lines.map(segment).collect::<Option<Vec<_>>>()?;
        if segments.len() > MARK_SEGMENTS {
            return None;
        }
        Some(MarkSet { number, floor, installing, doubtful, segments })
    }
}

/// Parses a hexadecimal zxid. Negative values are rejected, because a mark never contains one.
fn zxid(hex: &str) -> Option<Zxid> {
    i64::from_str_radix(hex, 16).ok().filter(|z| *z >= 0).map(Zxid)
}

fn segment(line: &str) -> Option<SegmentMark> {
    let mut w = line.split(' ');
    Some(SegmentMark {
        name: log_zxid(w.next()?)?,
        size: w.next()?.parse().ok()?,
        sum: u32::from_str_radix(w.next()?, 16).ok()?,
        first: u32::from_str_radix(w.next()?, 16).ok()?,
        last: zxid(w.next()?)?,
    })
}

/// The two mark files, together with the in-memory marks that are written to them.
pub struct MarkFiles<D: Disk> {
    disk: D,
    dirs: Dirs,
    set: MarkSet,
    files: Option<[D::File; 2]>,
    /// Whether the last write was not synced.
    unsynced: bool,
    /// Whether `set` has changed since it was last written.
    dirty: bool,
    /// Whether the directory entries of the files are durable.
    are_names_synced: bool,
    idle_step: IdleStep,
    /// Receives the result of the [`MarkSync`] that is in progress.
    idle_result: Option<Arc<OnceLock<Result<()>>>>,
}

/// The next step in making both copies durable while the log is idle. The older copy is overwritten only when the
/// newer one is durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum IdleStep {
    NewerCopy,
    OlderCopy,
    Done,
}

/// The sync of one copy, for another thread. It writes nothing, so the marks may change while it runs.
pub struct MarkSync<D: Disk> {
    file: D::File,
    path: PathBuf,
    /// Set if the directory entries have to be synced too.
    names: Option<(D, Dirs)>,
    result: Arc<OnceLock<Result<()>>>,
}

impl<D: Disk> MarkSync<D> {
    pub(crate) fn run(mut self) {
        self.result.get_or_init(|| {
            let _contents = self
                .file
                .sync()
                .map_err(|e| StorageError::io("cannot sync the durable mark", &self.path, &e))?;
            self.names.map_or(Ok(()), |(disk, dirs)| sync_names(&disk, &dirs))
        });
    }
}

impl<D: Disk> MarkFiles<D> {
    /// Reads both files and returns the newer valid copy. A copy that is unreadable or corrupt is ignored.
    pub fn load(disk: &D, dirs: &Dirs) -> Option<MarkSet> {
        paths(dirs)
            .iter()
            .filter_map(|p| MarkSet::decode(&disk.read_small(p, MARK_FILE_BYTES).ok()?))
            .max_by_key(|s| s.number)
    }

    /// Creates a writer that continues from `set`. The files are opened on the first write.
    pub fn new(disk: D, dirs: Dirs, set: MarkSet) -> MarkFiles<D> {
        MarkFiles {
            disk,
            dirs,
            set,
            files: None,
            unsynced: false,
            dirty: true,
            are_names_synced: false,
            idle_step: IdleStep::NewerCopy,
            idle_result: None,
        }
    }

    /// Returns the in-memory marks, including changes that have not been written yet.
    pub(crate) fn set(&self) -> &MarkSet {
        &self.set
    }

    /// Changes the marks in memory. Call [`MarkFiles::write`] to store them.
    pub(crate) fn change(&mut self, edit: impl FnOnce(&mut MarkSet)) {
        edit(&mut self.set);
        self.dirty = true;
        self.idle_step = IdleStep::NewerCopy;
    }

    /// Writes the marks over the older of the two copies. If `sync` is set, that copy is durable on return.
    pub(crate) fn write(&mut self, sync: bool) -> Result<()> {
        if !self.are_names_synced {
            self.files()?;
            sync_names(&self.disk, &self.dirs)?;
            self.are_names_synced = true;
        }
        self.write_copy(sync)
    }

    fn write_copy(&mut self, sync: bool) -> Result<()> {
        self.set.number += 1;
        let turn = self.newer_copy();
        let path = self.path(turn);
        let bytes = self.set.encode();
        let io = |e: &std::io::Error| StorageError::io("cannot write the durable mark", &path, e);
        let Some(file) = self.files()?.get_mut(turn) else {
            return Err(StorageError::bug("the mark file index is out of range"));
        };
        file.write_all_at(&bytes, 0).map_err(|e| io(&e))?;
        if sync {
            let _synced = file.sync().map_err(|e| io(&e))?;
        }
        self.unsynced = !sync;
        self.dirty = false;
        Ok(())
    }

    /// Writes the marks if they have changed, without a sync.
    pub(crate) fn refresh(&mut self) -> Result<()> {
        if self.dirty { self.write(false) } else { Ok(()) }
    }

    /// Writes and syncs both copies, unless the latest marks have already been synced.
    pub fn sync(&mut self) -> Result<()> {
        if self.dirty || self.unsynced {
            self.write(true)?;
            self.write(true)?;
            self.idle_step = IdleStep::Done;
        }
        Ok(())
    }

    /// Like [`MarkFiles::sync`], but handles one copy per call, and returns its sync instead of waiting for it.
    /// Returns `None` if both copies are durable, or until [`MarkFiles::finish_sync`] has taken the last result.
    pub(crate) fn begin_sync(&mut self) -> Result<Option<MarkSync<D>>> {
        if self.idle_step == IdleStep::Done || self.idle_result.is_some() {
            return Ok(None);
        }
        let is_last = std::mem::replace(&mut self.idle_step, IdleStep::NewerCopy) == IdleStep::OlderCopy;
        self.dirty |= is_last;
        if self.dirty {
            self.write_copy(false)?;
        }
        let path = self.path(self.newer_copy());
        // A lack of descriptors or a deleted file only postpones the sync, because the marks may lag.
        let Ok(file) = self.disk.open_read(&path) else { return Ok(None) };
        self.idle_step = if is_last { IdleStep::Done } else { IdleStep::OlderCopy };
        let names = (!self.are_names_synced).then(|| (self.disk.clone(), self.dirs.clone()));
        Ok(Some(MarkSync { file, path, names, result: Arc::clone(self.idle_result.insert(Arc::default())) }))
    }

    /// Takes the result of the last [`MarkSync`], if it has completed.
    pub(crate) fn finish_sync(&mut self) -> Result<()> {
        let Some(result) = self.idle_result.as_ref().and_then(|result| result.get()).cloned() else {
            return Ok(());
        };
        self.idle_result = None;
        if result.is_ok() {
            self.are_names_synced = true;
            self.unsynced &= self.idle_step != IdleStep::Done;
        } else {
            // The kernel may have dropped the page, so the marks have to be written again.
            self.dirty = true;
            self.idle_step = IdleStep::NewerCopy;
        }
        result
    }

    fn newer_copy(&self) -> usize {
        usize::from(self.set.number % 2 == 1)
    }

    fn path(&self, turn: usize) -> PathBuf {
        paths(&self.dirs).into_iter().nth(turn).unwrap_or_default()
    }

    fn files(&mut self) -> Result<&mut [D::File; 2]> {
        let files = match self.files.take() {
            Some(files) => files,
            None => self.open()?,
        };
        Ok(self.files.insert(files))
    }

    /// Opens both files, creating them and their directory if necessary.
    fn open(&self) -> Result<[D::File; 2]> {
        let own = self.dirs.oxkeeper();
        let folder = |e: std::io::Error| StorageError::io("cannot create", &own, &e);
        if !self.disk.exists(&own).map_err(folder)? {
            self.disk.create_dir_all(&own).map_err(folder)?;
        }
        let [a, b] = paths(&self.dirs);
        Ok([self.open_one(&a)?, self.open_one(&b)?])
    }

    fn open_one(&self, path: &Path) -> Result<D::File> {
        let io = |e: std::io::Error| StorageError::io("cannot open the durable mark", path, &e);
        if self.disk.exists(path).map_err(io)? {
            self.disk.open_write(path).map_err(io)
        } else {
            self.disk.create_new(path).map_err(io)
        }
    }
}

/// Makes the directory entries of both files durable. That includes the entry of their directory, which may have been
/// created for the lock or the reserve file, without a sync.
fn sync_names<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    for dir in [dirs.data_log(), &dirs.oxkeeper()] {
        let _named = disk.sync_dir(dir).map_err(|e| StorageError::io("cannot sync", dir, &e))?;
    }
    Ok(())
}

fn paths(dirs: &Dirs) -> [PathBuf; 2] {
    names::MARKS.map(|name| dirs.oxkeeper().join(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;

    fn mark(name: i64, size: u64) -> SegmentMark {
        SegmentMark { name: Zxid(name), size, sum: 7, first: 9, last: Zxid(name + 5) }
    }

    fn reading(len: u64, end: u64) -> SegmentScan {
        let sum_at_mark = (end >= 500).then_some(7);
        SegmentScan { len, end, clean_end: true, first: Some(9), sum_at_mark }
    }

    #[test]
    fn marks_round_trip_and_every_bit_flip_is_detected() {
        let installing = Some(Zxid(0xabc));
        let mut set = MarkSet { number: 3, installing, doubtful: true, ..MarkSet::default() };
        (1..40).for_each(|i| set.put(mark(i * 10, 100)));
        assert_eq!(set.segments.len(), MARK_SEGMENTS);
        assert_eq!(set.floor, Zxid(395));
        let bytes = set.encode();
        assert_eq!(bytes.len(), MARK_FILE_BYTES);
        assert_eq!(MarkSet::decode(&bytes).as_ref(), Some(&set));
        let text_end = bytes.iter().rposition(|b| *b != b'\n').unwrap();
        for i in 0..=text_end {
            let mut bad = bytes.clone();
            bad[i] ^= 1;
            assert!(MarkSet::decode(&bad).is_none_or(|s| s == set), "byte {i}");
        }
    }

    #[test]
    fn out_of_range_values_are_rejected() {
        let text = |number: u64, floor: &str| {
            let body = format!("oxkeeper-mark 1\nnumber {number}\nfloor {floor}\n");
            format!("{body}sum {:08x}\n", crc32fast::hash(body.as_bytes()))
        };
        assert!(MarkSet::decode(text(5, "3").as_bytes()).is_some());
        assert_eq!(MarkSet::decode(text(u64::MAX, "3").as_bytes()), None);
        assert_eq!(MarkSet::decode(text(5, "-3").as_bytes()), None);
    }

    #[test]
    fn the_newer_copy_counts_and_a_damaged_one_falls_back_to_the_other() {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/z")).unwrap();
        let dirs = Dirs::new(Path::new("/z"), Path::new("/z"));
        assert_eq!(MarkFiles::load(&disk, &dirs), None);
        let mut marks = MarkFiles::new(disk.clone(), dirs.clone(), MarkSet::default());
        for size in [100, 200] {
            marks.change(|s| s.put(mark(1, size)));
            marks.write(true).unwrap();
        }
        let size = |d: &MemDisk| MarkFiles::load(d, &dirs).unwrap().segments[0].size;
        assert_eq!(size(&disk), 200);
        disk.damage(Path::new("/z/oxkeeper/mark.0"), |f| f[20] ^= 0xff);
        assert_eq!(size(&disk), 100);
    }

    #[test]
    fn a_truncation_by_zookeeper_is_distinguished_from_damage() {
        let m = mark(1, 500);
        assert_eq!(m.check(&reading(1000, 500)), MarkVerdict::Intact);
        assert_eq!(m.check(&reading(1000, 700)), MarkVerdict::Intact);
        assert_eq!(m.check(&reading(300, 300)), MarkVerdict::Foreign, "cut");
        assert_eq!(m.check(&reading(1000, 300)), MarkVerdict::Shorter, "zeros where records were");
        assert_eq!(m.check(&SegmentScan { clean_end: false, ..reading(300, 300) }), MarkVerdict::Damaged);
        assert_eq!(m.check(&SegmentScan { first: Some(1), ..reading(300, 200) }), MarkVerdict::Foreign);
        assert_eq!(
            m.check(&SegmentScan { sum_at_mark: Some(1), ..reading(1000, 600) }),
            MarkVerdict::Foreign
        );
        assert_eq!(m.check(&SegmentScan { sum_at_mark: None, ..reading(1000, 600) }), MarkVerdict::Foreign);
        assert_eq!(m.check(&SegmentScan { first: None, ..reading(16, 16) }), MarkVerdict::Shorter);
    }
}
