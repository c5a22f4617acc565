//! Reads a snapshot one record at a time, and verifies it.
//!
//! # Invariants
//!
//! * The read buffer grows only as data actually arrives, so a corrupt length field cannot cause a huge
//!   allocation.
//! * A small compressed file can expand to a huge amount of data. Once a file has expanded to far more than
//!   its own size, its structure and checksum are verified in constant memory before any more of it is
//!   loaded.
//! * Every checksum in the file is verified, and any bytes after the last seal are reported as damage.

use super::unpack::SnapshotDecompressor;
use super::{MAGIC, SEAL, SnapshotKind, VERSION, ZxidDigest};
use crate::disk::{Disk, DiskFile};
use crate::jute::Reader;
use crate::limits::{SNAPSHOT_ACL_ENTRIES, SNAPSHOT_RECORD_BYTES, STORAGE_READ_BUFFER};
use crate::storage::error::{Result, StorageError};
use crate::storage::names::SnapshotFile;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode, decode_acl, decode_node, decode_session};
use crate::types::{Zxid, mutant};
use simd_adler32::Adler32;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The compression ratio up to which a snapshot is loaded without being verified first.
///
/// Once a snapshot has expanded to this multiple of its file size plus [`SNAPSHOT_UNVERIFIED_BYTES`], the
/// whole file is verified in constant memory before loading continues. Such a file is decompressed twice, so
/// the value is set above typical compression ratios.
const SNAPSHOT_UNVERIFIED_RATIO: u64 = 32;

/// Number of decompressed bytes that any snapshot may load without verification, in addition to those allowed
/// by [`SNAPSHOT_UNVERIFIED_RATIO`].
const SNAPSHOT_UNVERIFIED_BYTES: u64 = 4 << 20;

/// Size of a session record: the session id and the timeout.
const SESSION_BYTES: usize = 8 + 4;

/// Size of the fields that follow a node's data: the ACL id and the stat.
const NODE_TAIL_BYTES: usize = 8 + 60;

/// Receives the records of a snapshot as they are read. An error returned by a method is reported as damage
/// to the file.
pub trait SnapshotVisitor {
    /// Why the visitor rejects a record.
    type Error: std::fmt::Display;

    /// Receives the sessions and the ACL table, before any node.
    fn head(&mut self, head: SnapshotHead) -> std::result::Result<(), Self::Error>;
    /// Receives one node. Parents come before their children.
    fn node(&mut self, node: &SnapshotNode<'_>) -> std::result::Result<(), Self::Error>;
}

/// A summary of a snapshot that has been read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotInfo {
    /// The zxid in the file name. Replay starts with the transaction after it.
    pub zxid: Zxid,
    /// The digest trailer, if present.
    pub digest: Option<ZxidDigest>,
    /// The trailer with the last processed zxid, if present.
    pub last_zxid: Option<Zxid>,
    /// Number of nodes.
    pub nodes: u64,
    /// Uncompressed size in bytes, including the seals.
    pub bytes: u64,
}

/// Reads a snapshot, passes its records to `visitor`, and verifies its checksums.
pub fn read_snapshot<D: Disk, V: SnapshotVisitor>(
    disk: &D,
    snapshot: &SnapshotFile,
    visitor: &mut V,
) -> Result<SnapshotInfo> {
    let verify = || verify_structure(disk, snapshot);
    let mut w = open(disk, snapshot, Some(&verify))?;
    header(&mut w)?;
    let sessions = sessions(&mut w)?;
    let acls = acls(&mut w)?;
    visitor.head(SnapshotHead { sessions, acls }).map_err(|e| w.damage(e.to_string()))?;
    let mut nodes = 0;
    while let Some(len) = w.node_len()? {
        let mut r = Reader::new(w.bytes(len));
        let node = decode_node(&mut r).map_err(|e| w.damage(e.to_string()))?;
        let node = node.ok_or_else(|| w.damage("found the end marker where a node was expected"))?;
        visitor.node(&node).map_err(|e| w.damage(e.to_string()))?;
        w.advance(len);
        nodes += 1;
    }
    // Skip the end marker of the node list, which has the same encoding as `SEAL`. The checksum follows it.
    w.advance(SEAL.len());
    w.seal()?;
    let (digest, last_zxid) = trailers(&mut w)?;
    Ok(SnapshotInfo { zxid: snapshot.zxid, digest, last_zxid, nodes, bytes: w.offset() })
}

/// Reads the kind from the header. A file that cannot be read counts as regular.
pub(crate) fn kind_of<D: Disk>(disk: &D, snapshot: &SnapshotFile) -> SnapshotKind {
    let header = open(disk, snapshot, None).and_then(|mut w| w.array::<16>().copied());
    if header == Ok(SnapshotKind::Interim.header()) { SnapshotKind::Interim } else { SnapshotKind::Regular }
}

fn open<'a, D: Disk>(
    disk: &D,
    snapshot: &SnapshotFile,
    verify: Option<&'a dyn Fn() -> Result<()>>,
) -> Result<SnapshotReadBuffer<'a, SnapshotDecompressor<D::File>>> {
    let path = &snapshot.path;
    let io = |e: std::io::Error| StorageError::io("cannot read", path, &e);
    let file = disk.open_read(path).map_err(io)?;
    let len = file.len().map_err(io)?;
    Ok(SnapshotReadBuffer {
        source: SnapshotDecompressor::new(file, snapshot.compression).map_err(|e| read_error(path, 0, &e))?,
        path: path.clone(),
        // Use a smaller read size for a small file, to avoid allocating the full buffer.
        step: usize::try_from(len).unwrap_or(usize::MAX).clamp(4096, STORAGE_READ_BUFFER),
        buf: Vec::new(),
        at: 0,
        summed: 0,
        sum: Adler32::new(),
        before: 0,
        ended: false,
        verify,
        verify_at: len.saturating_mul(SNAPSHOT_UNVERIFIED_RATIO).saturating_add(SNAPSHOT_UNVERIFIED_BYTES),
    })
}

/// Converts an error of the decompressor. Invalid or truncated compressed data is reported as damage, and any
/// other error as an I/O failure.
fn read_error(path: &Path, offset: u64, e: &std::io::Error) -> StorageError {
    use std::io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
    match e.kind() {
        InvalidData | InvalidInput | UnexpectedEof => {
            StorageError::damage(path, offset, None, format!("the file cannot be decompressed: {e}"))
        }
        _ => StorageError::io("cannot read", path, e),
    }
}

/// Verifies the structure of a snapshot up to and including its first checksum, in constant memory.
fn verify_structure<D: Disk>(disk: &D, snapshot: &SnapshotFile) -> Result<()> {
    let mut w = open(disk, snapshot, None)?;
    header(&mut w)?;
    let sessions = w.count()?;
    w.skip(sessions.saturating_mul(SESSION_BYTES))?;
    for _ in 0..w.count()? {
        w.skip(size_of::<i64>())?; // ACL id
        for _ in 0..w.count()? {
            w.skip(size_of::<i32>())?; // permissions
            w.skip_buffer()?; // scheme
            w.skip_buffer()?; // id
        }
    }
    while !w.is_at_end_mark()? {
        w.skip_buffer()?; // path
        w.skip_buffer()?; // data
        w.skip(NODE_TAIL_BYTES)?;
    }
    w.advance(SEAL.len());
    w.seal()
}

fn header<R: Read>(w: &mut SnapshotReadBuffer<'_, R>) -> Result<()> {
    let head = *w.array::<16>()?;
    if !head.starts_with(&MAGIC) {
        return Err(w.damage("the file is not a snapshot: wrong magic number"));
    }
    let [.., v0, v1, v2, v3, _, _, _, _, _, _, _, _] = head;
    let version = i32::from_be_bytes([v0, v1, v2, v3]);
    if version > VERSION {
        let what = format!(
            "the snapshot has format version {version}, but this server only supports versions up to \
             {VERSION}"
        );
        return Err(w
            .damage(what)
            .with_remedy("run the newer server version that wrote the snapshot, or remove the file"));
    }
    w.advance(head.len());
    Ok(())
}

fn sessions<R: Read>(w: &mut SnapshotReadBuffer<'_, R>) -> Result<Vec<(i64, i32)>> {
    let mut all = Vec::new();
    let mut ids = BTreeSet::new();
    for _ in 0..w.count()? {
        let bytes = *w.array::<SESSION_BYTES>()?;
        let (id, timeout) = decode_session(&mut Reader::new(&bytes)).map_err(|e| w.damage(e.to_string()))?;
        // Sessions and ACLs are written from maps, so a valid snapshot has no duplicate ids. Repeated entries
        // also compress so well that a small file could exhaust memory.
        if !ids.insert(id) {
            return Err(w.damage(format!("session {id:#x} appears twice")));
        }
        all.push((id, timeout));
        w.advance(bytes.len());
    }
    Ok(all)
}

type Acls = Vec<(i64, Vec<crate::types::Acl>)>;

fn acls<R: Read>(w: &mut SnapshotReadBuffer<'_, R>) -> Result<Acls> {
    let mut all = Vec::new();
    let mut ids = BTreeSet::new();
    for _ in 0..w.count()? {
        let len = w.acl_len()?;
        let (id, list) = decode_acl(&mut Reader::new(w.bytes(len))).map_err(|e| w.damage(e.to_string()))?;
        if !ids.insert(id) {
            return Err(w.damage(format!("ACL {id} appears twice")));
        }
        all.push((id, list));
        w.advance(len);
    }
    Ok(all)
}

/// Reads the optional trailers. Nothing in the file says which ones are present, so that is inferred from the
/// number of remaining bytes.
fn trailers<R: Read>(w: &mut SnapshotReadBuffer<'_, R>) -> Result<(Option<ZxidDigest>, Option<Zxid>)> {
    const DIGEST: usize = 20 + 8 + SEAL.len();
    const ZXID: usize = 8 + 8 + SEAL.len();
    // Ask for one byte more than both trailers need, so that extra data at the end is noticed.
    w.ensure(DIGEST + ZXID + 1)?;
    let left = w.left();
    if ![0, DIGEST, ZXID, DIGEST + ZXID].contains(&left) {
        return Err(w.damage(format!("{left} unexpected bytes after the last node")));
    }
    let digest = if left >= DIGEST { Some(digest(w)?) } else { None };
    let zxid = if w.left() == ZXID {
        let zxid = Zxid(i64::from_be_bytes(*w.array()?));
        w.advance(8);
        w.seal()?;
        Some(zxid)
    } else {
        None
    };
    Ok((digest, zxid))
}

fn digest<R: Read>(w: &mut SnapshotReadBuffer<'_, R>) -> Result<ZxidDigest> {
    let bytes = *w.array::<20>()?;
    let mut r = Reader::new(&bytes);
    let fields = r.i64().and_then(|zxid| Ok((zxid, r.i32()?, r.i64()?)));
    let (zxid, version, digest) = fields.map_err(|e| w.damage(e.to_string()))?;
    w.advance(bytes.len());
    w.seal()?;
    Ok(ZxidDigest { zxid: Zxid(zxid), version, digest })
}

/// A sliding buffer over the uncompressed bytes of a snapshot, with a running checksum of the bytes consumed.
struct SnapshotReadBuffer<'a, R> {
    source: R,
    path: PathBuf,
    /// Number of bytes to request from `source` per read.
    step: usize,
    buf: Vec<u8>,
    /// Index of the first unconsumed byte in `buf`.
    at: usize,
    /// Index of the first byte in `buf` that `sum` does not cover yet.
    summed: usize,
    sum: Adler32,
    /// Number of bytes that have been consumed and dropped from `buf`.
    before: u64,
    /// Whether `source` has reached its end.
    ended: bool,
    /// Verifies the whole file in constant memory. It is called at most once, when more than `verify_at`
    /// bytes have been decompressed.
    verify: Option<&'a dyn Fn() -> Result<()>>,
    verify_at: u64,
}

impl<R: Read> SnapshotReadBuffer<'_, R> {
    fn damage(&self, what: impl Into<String>) -> StorageError {
        StorageError::damage(&self.path, self.offset(), None, what)
    }

    /// Returns the position of the first unconsumed byte in the uncompressed data.
    fn offset(&self) -> u64 {
        self.before + self.at as u64
    }

    fn left(&self) -> usize {
        self.buf.len() - self.at
    }

    fn bytes(&self, n: usize) -> &[u8] {
        self.buf.get(self.at..self.at + n).unwrap_or(&[])
    }

    fn advance(&mut self, n: usize) {
        assert!(n <= self.left(), "only buffered bytes are consumed");
        self.at += n;
    }

    /// Extends the running checksum over all consumed bytes.
    fn update_sum(&mut self) {
        self.sum.write(self.buf.get(self.summed..self.at).unwrap_or(&[]));
        self.summed = self.at;
    }

    /// Reads until at least `n` unconsumed bytes are buffered. Returns `false` if the file ends first.
    ///
    /// The buffer grows by one read at a time, so a corrupt length cannot allocate much more memory than the
    /// file really contains.
    fn ensure(&mut self, n: usize) -> Result<bool> {
        while self.left() < n && !self.ended {
            // The consumed bytes are about to be dropped, so add them to the checksum first.
            self.update_sum();
            self.before += self.at as u64;
            self.buf.drain(..self.at);
            self.at = 0;
            self.summed = 0;
            let have = self.buf.len();
            if self.before + have as u64 > self.verify_at
                && let Some(verify) = self.verify.take()
            {
                verify()?;
            }
            if self.buf.try_reserve(self.step).is_err() {
                return Err(self.out_of_memory(n));
            }
            self.buf.resize(have + self.step, 0);
            let got = self.source.read(self.buf.get_mut(have..).unwrap_or(&mut []));
            self.buf.truncate(have + *got.as_ref().unwrap_or(&0));
            match got {
                Ok(0) => self.ended = true,
                Ok(_) => {}
                Err(e) if e.kind() == std::io::ErrorKind::Interrupted => {}
                Err(e) => return Err(read_error(&self.path, self.offset(), &e)),
            }
        }
        Ok(self.left() >= n)
    }

    /// This is no evidence of damage, because the record may be valid.
    fn out_of_memory(&self, bytes: usize) -> StorageError {
        let cause =
            std::io::Error::other(format!("there is not enough memory for a record of {bytes} bytes"));
        StorageError::io("cannot read", &self.path, &cause)
            .with_remedy("raise the memory limit, or use a host with more memory")
    }

    /// Like `ensure`, but reports damage if `n` is implausibly large or the file ends first.
    fn need(&mut self, n: usize) -> Result<()> {
        if n > SNAPSHOT_RECORD_BYTES {
            return Err(self.damage(format!("a record claims an implausible size of {n} bytes")));
        }
        if self.ensure(n)? { Ok(()) } else { Err(self.damage("the file ends in the middle of a record")) }
    }

    fn array<const N: usize>(&mut self) -> Result<&[u8; N]> {
        self.need(N)?;
        match self.buf.get(self.at..).and_then(|b| b.first_chunk::<N>()) {
            Some(a) => Ok(a),
            None => Err(StorageError::bug("the snapshot read buffer holds fewer bytes than were requested")),
        }
    }

    /// Returns the length field that starts `at` bytes after the current position, without consuming it. A
    /// null length (-1) counts as 0, as it does when ZooKeeper reads a count.
    fn length_at(&mut self, at: usize) -> Result<usize> {
        self.need(at + 4)?;
        let field = self.buf.get(self.at + at..).and_then(|b| b.first_chunk::<4>());
        let n = i32::from_be_bytes(*field.unwrap_or(&[0; 4]));
        if n < -1 {
            return Err(self.damage(format!("invalid length {n}")));
        }
        Ok(usize::try_from(n).unwrap_or(0))
    }

    fn count(&mut self) -> Result<usize> {
        let n = self.length_at(0)?;
        self.advance(4);
        Ok(n)
    }

    /// Buffers the whole ACL table entry at the current position, and returns its size.
    fn acl_len(&mut self) -> Result<usize> {
        let entries = self.length_at(8)?;
        if entries > SNAPSHOT_ACL_ENTRIES {
            return Err(self.damage(format!(
                "an ACL has {entries} entries, which exceeds the limit of {SNAPSHOT_ACL_ENTRIES}"
            )));
        }
        // The ACL id and the count take 12 bytes. Each element then has its permissions, a scheme and an id.
        let mut len = 12;
        for _ in 0..entries {
            len += 4;
            len += 4 + self.length_at(len)?;
            len += 4 + self.length_at(len)?;
        }
        self.need(len)?;
        Ok(len)
    }

    /// Consumes `n` bytes without buffering them all at once.
    fn skip(&mut self, mut n: usize) -> Result<()> {
        while n > 0 {
            self.need(1)?;
            let part = n.min(self.left());
            self.advance(part);
            n -= part;
        }
        Ok(())
    }

    /// Consumes a length-prefixed string or buffer.
    fn skip_buffer(&mut self) -> Result<()> {
        let len = self.count()?;
        self.skip(len)
    }

    fn is_at_end_mark(&mut self) -> Result<bool> {
        Ok(self.length_at(0)? == 1 && *self.array()? == SEAL)
    }

    /// Returns the size of the node at the current position in the common case: its lengths are valid, it
    /// cannot be the end marker, and all of it is buffered.
    #[inline]
    fn buffered_node_len(&self) -> Option<usize> {
        let bytes = self.buf.get(self.at..)?;
        let length_at = |at: usize| match i32::from_be_bytes(*bytes.get(at..)?.first_chunk::<4>()?) {
            -1 => Some(0),
            n => usize::try_from(n).ok(),
        };
        let path = length_at(0)?;
        let len = 4 + path + 4 + length_at(4 + path)? + NODE_TAIL_BYTES;
        (path != 1 && len <= bytes.len().min(SNAPSHOT_RECORD_BYTES)).then_some(len)
    }

    /// Buffers the whole node at the current position, and returns its size. Returns `None` at the end
    /// marker.
    fn node_len(&mut self) -> Result<Option<usize>> {
        if let Some(len) = self.buffered_node_len() {
            return Ok(Some(len));
        }
        if self.is_at_end_mark()? {
            return Ok(None);
        }
        let path = self.length_at(0)?;
        let data = self.length_at(4 + path)?;
        let len = 4 + path + 4 + data + NODE_TAIL_BYTES;
        self.need(len)?;
        Ok(Some(len))
    }

    /// Consumes a seal, and checks its checksum against all bytes consumed before it.
    fn seal(&mut self) -> Result<()> {
        self.update_sum();
        let sum = u64::from(self.sum.finish());
        let stored = u64::from_be_bytes(*self.array()?);
        if stored != sum && !mutant::on("snapshot-sum-ignored") {
            return Err(self.damage("the checksum of the snapshot does not match"));
        }
        self.advance(8);
        if *self.array::<5>()? != SEAL {
            return Err(self.damage("the end marker after a checksum of the snapshot is missing"));
        }
        self.advance(SEAL.len());
        Ok(())
    }
}
