//! Reads the records of one log segment in order.
//!
//! # Invariants
//!
//! * The buffer never grows beyond the remaining size of the file, whatever length a record claims. It grows
//!   beyond [`UNVERIFIED_BYTES`] only for a record whose checksum matches.
//! * The running checksum covers exactly the bytes from the start of the file to the end of the last record
//!   returned. Recovery compares it with the segment's durable mark.
//! * A reader that starts at an index entry returns the same records and running checksums from there on as
//!   one that starts at the beginning.

use super::format::{self, HEADER, ParsedRecord, RecordFlaw, entry_zxid};
use super::index::{LogIndex, LogIndexEntry};
use crate::disk::{Disk, DiskFile};
use crate::limits::{LOG_INDEX_BYTES, STORAGE_READ_BUFFER};
use crate::storage::error::{Result, StorageError};
use crate::storage::names::SegmentFile;
use crate::types::Zxid;
use simd_adler32::Adler32;
use std::path::{Path, PathBuf};

/// The size above which a record is verified in pieces first, because one flipped bit in its length can claim more than
/// the free memory. Records that large are rare, so reading them twice costs little.
const UNVERIFIED_BYTES: usize = 8 << 20;

/// A valid record of a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentRecord<'a> {
    pub zxid: Zxid,
    /// Offset of the record in the file.
    pub offset: u64,
    /// Adler-32 checksum of `bytes`.
    pub checksum: u32,
    /// The encoded transaction: header, body and digest.
    pub bytes: &'a [u8],
}

/// The state of a segment's header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HeaderState {
    /// The header is complete and has the right magic number.
    Good,
    /// The file is empty.
    Empty,
    /// The write of the header was interrupted: the file is shorter than a header, or bytes of the magic
    /// number are zero.
    Torn,
    /// The magic number is wrong, so the file is not a transaction log.
    Foreign,
}

/// Where and why reading stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentEnd {
    /// Offset of the end of the last valid record.
    pub offset: u64,
    /// The problem with the next record, or `None` if reading stopped at zero padding or at the end of the
    /// file.
    pub flaw: Option<RecordFlaw>,
}

/// A reader of one segment.
pub struct SegmentReader<F: DiskFile> {
    file: F,
    path: PathBuf,
    len: u64,
    buf: Vec<u8>,
    /// Position in the file of the first byte of `buf`.
    buf_at: u64,
    /// Position in the file of the next record.
    pos: u64,
    sum: Adler32,
    first: Option<u32>,
    header: HeaderState,
    end: Option<SegmentEnd>,
    /// The largest zxid read so far.
    newest: Zxid,
    /// The index that this reader adds entries to, and the zxid in this segment's file name.
    index: Option<(LogIndex, Zxid)>,
    /// The offset from which the next index entry is due.
    next_index_offset: u64,
}

impl<F: DiskFile> SegmentReader<F> {
    /// Opens a segment and checks its header.
    pub fn open<D: Disk<File = F>>(disk: &D, path: &Path) -> Result<SegmentReader<F>> {
        let file = disk.open_read(path).map_err(|e| StorageError::io("cannot open", path, &e))?;
        let len = file.len().map_err(|e| StorageError::io("cannot read", path, &e))?;
        let mut reader = SegmentReader {
            file,
            path: path.to_owned(),
            len,
            buf: Vec::new(),
            buf_at: 0,
            pos: HEADER as u64,
            sum: Adler32::new(),
            first: None,
            header: HeaderState::Good,
            end: None,
            newest: Zxid(i64::MIN),
            index: None,
            next_index_offset: u64::MAX,
        };
        reader.fill(0, HEADER)?;
        reader.header = reader.classify_header();
        if let Some(head) = reader.buf.get(..HEADER) {
            reader.sum.write(head);
        }
        Ok(reader)
    }

    /// Opens a segment at the last index entry at or before `zxid`, or at its first record if there is no
    /// such entry. The reader adds entries to `index` as it goes.
    pub(crate) fn near<D: Disk<File = F>>(
        disk: &D,
        log: &SegmentFile,
        index: &LogIndex,
        zxid: Zxid,
    ) -> Result<SegmentReader<F>> {
        let mut reader = SegmentReader::open(disk, &log.path)?;
        let mut from = None;
        if let Some(checkpoint) =
            index.find(log.first, zxid).filter(|checkpoint| checkpoint.offset < reader.len)
        {
            // The index entry may be outdated, so read one record to check it, then seek back.
            reader.seek(&checkpoint);
            if reader.next_entry()?.is_some_and(|entry| entry.zxid == checkpoint.zxid) {
                reader.seek(&checkpoint);
                from = Some(checkpoint.offset);
            } else {
                // The file has been truncated or replaced since it was indexed. Start from the beginning.
                reader = SegmentReader::open(disk, &log.path)?;
            }
        }
        reader.attach_index(index, log, from.unwrap_or(HEADER as u64));
        Ok(reader)
    }

    /// Opens a segment at its first record. The reader adds entries to `index` as it goes.
    pub(crate) fn from_start<D: Disk<File = F>>(
        disk: &D,
        log: &SegmentFile,
        index: &LogIndex,
    ) -> Result<SegmentReader<F>> {
        let mut reader = SegmentReader::open(disk, &log.path)?;
        reader.attach_index(index, log, HEADER as u64);
        Ok(reader)
    }

    /// Makes the reader add entries to `index`. `known` is the offset at which reading starts, which needs no
    /// new entry.
    fn attach_index(&mut self, index: &LogIndex, log: &SegmentFile, known: u64) {
        self.index = Some((index.clone(), log.first));
        self.next_index_offset = known + LOG_INDEX_BYTES;
    }

    fn seek(&mut self, checkpoint: &LogIndexEntry) {
        (self.pos, self.end) = (checkpoint.offset, None);
        (self.sum, self.first) = (Adler32::from_checksum(checkpoint.sum), Some(checkpoint.first));
        self.newest = checkpoint.zxid;
    }

    fn classify_header(&self) -> HeaderState {
        match self.buf.get(..HEADER) {
            None if self.buf.is_empty() => HeaderState::Empty,
            None => HeaderState::Torn,
            Some(h) if h.starts_with(&format::MAGIC) => HeaderState::Good,
            // Only some bytes of the header reached the disk, and the others read as zeros.
            Some(h) if h.iter().zip(&format::MAGIC).all(|(b, m)| *b == 0 || b == m) => HeaderState::Torn,
            Some(_) => HeaderState::Foreign,
        }
    }

    /// Returns the state of the header. The reader returns no records unless it is [`HeaderState::Good`].
    pub fn header(&self) -> HeaderState {
        self.header
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the length of the file, including preallocated space.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Returns whether the file has a length of zero.
    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the offset of the end of the last record that was returned.
    pub fn position(&self) -> u64 {
        self.pos
    }

    /// Returns the Adler-32 checksum of the file up to [`SegmentReader::position`].
    pub(crate) fn sum(&self) -> u32 {
        self.sum.finish()
    }

    /// Returns the checksum of the segment's first record, once it is known.
    pub(crate) fn first_checksum(&self) -> Option<u32> {
        self.first
    }

    /// Returns where and why reading stopped, once [`SegmentReader::next_entry`] has returned `None`. Returns
    /// `None` for a segment with an invalid header.
    pub fn end(&self) -> Option<SegmentEnd> {
        self.end
    }

    /// Moves the buffer to offset `at` and fills it with at least `want` bytes, or with the rest of the file
    /// if that is shorter.
    fn fill(&mut self, at: u64, want: usize) -> Result<()> {
        let skip = usize::try_from(at.saturating_sub(self.buf_at)).unwrap_or(usize::MAX);
        self.buf.drain(..skip.min(self.buf.len()));
        self.buf_at = at;
        let have = self.buf.len();
        let target = want.max(STORAGE_READ_BUFFER);
        let left = self.len.saturating_sub(at);
        let target = usize::try_from(left).map_or(target, |l| target.min(l));
        if target <= have {
            return Ok(());
        }
        self.buf.resize(target, 0);
        let rest = self.buf.get_mut(have..).unwrap_or(&mut []);
        let n = self.file.read_at(rest, at + have as u64);
        let n = n.map_err(|e| StorageError::io("cannot read", &self.path, &e).at_offset(at))?;
        self.buf.truncate(have + n);
        Ok(())
    }

    /// Returns the next valid record, or `None` at the end of the segment.
    ///
    /// An invalid record also ends the segment, and is not an error. Use [`SegmentReader::end`] to
    /// distinguish the two cases.
    pub fn next_entry(&mut self) -> Result<Option<SegmentRecord<'_>>> {
        if self.end.is_some() || self.header != HeaderState::Good {
            return Ok(None);
        }
        let (len, sum) = loop {
            let start = usize::try_from(self.pos - self.buf_at).unwrap_or(usize::MAX);
            let bytes = self.buf.get(start..).unwrap_or(&[]);
            match format::parse(bytes, self.len - self.pos) {
                ParsedRecord::Record(sum, entry) => break (entry.len(), sum),
                ParsedRecord::NeedMore(want) => {
                    let before = bytes.len();
                    if want > UNVERIFIED_BYTES
                        && let Some(sum) = bytes.first_chunk().copied().map(u64::from_be_bytes)
                        && let Some(flaw) = self.flaw_of_large_record(sum, want)?
                    {
                        return self.finish(Some(flaw));
                    }
                    self.fill(self.pos, want)?;
                    if self.buf.len() <= before {
                        // The file has shrunk since it was opened.
                        return self.finish(Some(RecordFlaw::Short));
                    }
                }
                ParsedRecord::End => return self.finish(None),
                ParsedRecord::Invalid(flaw) => return self.finish(Some(flaw)),
            }
        };
        let start = usize::try_from(self.pos - self.buf_at).unwrap_or(usize::MAX);
        let offset = self.pos;
        // Index the record before the running checksum includes it, because a reader that starts here needs
        // the checksum of the preceding bytes.
        if offset >= self.next_index_offset {
            self.index_record(start + format::FRAME_HEAD);
        }
        let record = self.buf.get(start..start + len + format::FRAME).unwrap_or(&[]);
        self.sum.write(record);
        self.pos += record.len() as u64;
        self.first.get_or_insert(sum);
        let bytes = record.get(format::FRAME_HEAD..format::FRAME_HEAD + len).unwrap_or(&[]);
        let zxid = entry_zxid(bytes).unwrap_or_default();
        self.newest = self.newest.max(zxid);
        Ok(Some(SegmentRecord { zxid, offset, checksum: sum, bytes }))
    }

    /// Verifies the record at the current position, which has the checksum `expected` and `size` bytes with its frame.
    fn flaw_of_large_record(&self, expected: u64, size: usize) -> Result<Option<RecordFlaw>> {
        let read = |piece: &mut [u8], at: u64| {
            self.file
                .read_at(piece, at)
                .map_err(|e| StorageError::io("cannot read", &self.path, &e).at_offset(at))
        };
        let end = self.pos + size as u64 - 1;
        let mut last = [0];
        if read(&mut last, end)? == 0 {
            return Ok(Some(RecordFlaw::Short));
        }
        if last != [format::END] {
            return Ok(Some(RecordFlaw::Unclosed));
        }
        let mut sum = Adler32::new();
        let mut piece = vec![0; STORAGE_READ_BUFFER];
        for at in (self.pos + format::FRAME_HEAD as u64..end).step_by(STORAGE_READ_BUFFER) {
            piece.truncate(usize::try_from(end - at).unwrap_or(usize::MAX));
            read(&mut piece, at)?;
            sum.write(&piece);
        }
        Ok((u64::from(sum.finish()) != expected).then_some(RecordFlaw::Checksum))
    }

    /// Adds the record at the current position to the index. `entry` is the offset of its transaction bytes
    /// in the buffer.
    fn index_record(&mut self, entry: usize) {
        let zxid = self.buf.get(entry..).and_then(entry_zxid).unwrap_or_default();
        // Never index a duplicate that ZooKeeper logged. A reader that started there would miss earlier
        // records with greater zxids.
        if let (Some((index, segment)), Some(first)) = (&self.index, self.first)
            && zxid > self.newest
        {
            index.add(*segment, LogIndexEntry { zxid, offset: self.pos, sum: self.sum.finish(), first });
            self.next_index_offset = self.pos + LOG_INDEX_BYTES;
        }
    }

    fn finish(&mut self, flaw: Option<RecordFlaw>) -> Result<Option<SegmentRecord<'_>>> {
        self.end = Some(SegmentEnd { offset: self.pos, flaw });
        Ok(None)
    }

    /// Returns the underlying file, for inspecting the bytes after the last valid record.
    pub(super) fn file(&self) -> &F {
        &self.file
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;

    /// Builds an error transaction with the given zxid and a body of `extra` bytes.
    pub(crate) fn entry(zxid: i64, extra: usize) -> Vec<u8> {
        let mut e = vec![0; 32 + extra];
        e[12..20].copy_from_slice(&zxid.to_be_bytes());
        e[28..32].copy_from_slice(&(-1i32).to_be_bytes());
        e
    }

    /// Creates a disk with one segment that holds these zxids, followed by `pad` zero bytes.
    pub(crate) fn segment(zxids: &[i64], pad: usize) -> (MemDisk, PathBuf) {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/d")).unwrap();
        let path = PathBuf::from("/d/log.1");
        let mut bytes = format::header().to_vec();
        for z in zxids {
            format::frame(&entry(*z, 4), &mut bytes);
        }
        bytes.resize(bytes.len() + pad, 0);
        disk.create_new(&path).unwrap().write_all_at(&bytes, 0).unwrap();
        (disk, path)
    }

    #[test]
    fn a_large_record_is_buffered_only_if_it_is_valid() {
        let (disk, path) = segment(&[], 0);
        let mut record = Vec::new();
        format::frame(&entry(1, UNVERIFIED_BYTES + 5), &mut record);
        let last = record.len() - 1;
        for (flipped, flaw) in [
            (None, None),
            (Some(last - 1), Some(RecordFlaw::Checksum)),
            (Some(last), Some(RecordFlaw::Unclosed)),
        ] {
            let mut bytes = record.clone();
            flipped.into_iter().for_each(|at| bytes[at] ^= 1);
            disk.open_write(&path).unwrap().write_all_at(&bytes, HEADER as u64).unwrap();
            let mut reader = SegmentReader::open(&disk, &path).unwrap();
            assert_eq!(reader.next_entry().unwrap().is_some(), flaw.is_none());
            assert_eq!(reader.end().and_then(|end| end.flaw), flaw);
            assert_eq!(reader.buf.len() > UNVERIFIED_BYTES, flaw.is_none());
        }
    }

    fn read_all(disk: &MemDisk, path: &Path) -> (Vec<i64>, SegmentEnd) {
        let mut r = SegmentReader::open(disk, path).unwrap();
        let mut zxids = Vec::new();
        while let Some(e) = r.next_entry().unwrap() {
            zxids.push(e.zxid.0);
        }
        (zxids, r.end().unwrap())
    }

    #[test]
    fn padding_and_the_end_of_the_file_are_regular_ends() {
        for pad in [0, 1, 11, 12, 13, 5000] {
            let (disk, path) = segment(&[1, 2, 3], pad);
            let (zxids, end) = read_all(&disk, &path);
            assert_eq!(
                (zxids, end),
                (vec![1, 2, 3], SegmentEnd { offset: 16 + 3 * 49, flaw: None }),
                "pad {pad}"
            );
        }
    }

    #[test]
    fn a_torn_record_ends_reading_with_its_flaw() {
        let (disk, path) = segment(&[1, 2], 100);
        disk.damage(&path, |f| f[16 + 49 + 20] ^= 1);
        assert_eq!(
            read_all(&disk, &path),
            (vec![1], SegmentEnd { offset: 65, flaw: Some(RecordFlaw::Checksum) })
        );
        let (disk, path) = segment(&[1, 2], 0);
        disk.damage(&path, |f| f.truncate(100));
        assert_eq!(
            read_all(&disk, &path),
            (vec![1], SegmentEnd { offset: 65, flaw: Some(RecordFlaw::Short) })
        );
    }

    #[test]
    fn headers_are_told_apart() {
        let state = |bytes: &[u8]| {
            let (disk, path) = segment(&[], 0);
            disk.damage(&path, |f| *f = bytes.to_vec());
            SegmentReader::open(&disk, &path).unwrap().header()
        };
        assert_eq!(state(b""), HeaderState::Empty);
        assert_eq!(state(b"ZKLG"), HeaderState::Torn);
        assert_eq!(state(&[0; 100]), HeaderState::Torn);
        assert_eq!(state(b"\0KL\0............"), HeaderState::Torn);
        assert_eq!(state(b"ZKSN............"), HeaderState::Foreign);
        assert_eq!(state(&format::header()), HeaderState::Good);
    }

    #[test]
    fn the_running_checksum_covers_the_returned_records() {
        let (disk, path) = segment(&[1, 2], 50);
        let mut r = SegmentReader::open(&disk, &path).unwrap();
        assert!(r.next_entry().unwrap().is_some());
        let whole = disk.read_small(&path, 1000).unwrap();
        assert_eq!(r.sum(), simd_adler32::adler32(&&whole[..65]));
    }
}
