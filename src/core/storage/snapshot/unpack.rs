//! Decompresses a snapshot while it is read.
//!
//! # Invariants
//!
//! * The compressed and the uncompressed size of a snappy block are checked against a limit before memory is
//!   allocated for them.

use super::SNAPPY_MAGIC;
use crate::config::settings::Compression;
use crate::disk::DiskFile;
use crate::limits::STORAGE_READ_BUFFER;
use flate2::read::MultiGzDecoder;
use std::io::{self, Read};

/// Maximum uncompressed size of a block when a Snappy snapshot is read, in bytes. A snapshot with a larger
/// block counts as damaged.
const SNAPPY_MAX_BLOCK_BYTES: usize = 64 << 20;

/// A reader that yields the uncompressed bytes of a snapshot file.
pub(crate) enum SnapshotDecompressor<F: DiskFile> {
    /// No compression.
    Plain(DiskFileReader<F>),
    /// Gzip. Concatenated gzip members are read as one stream, as in Java.
    Gzip(Box<MultiGzDecoder<DiskFileReader<F>>>),
    /// Snappy, in the framing format of snappy-java.
    Snappy(SnappyBlocks<F>),
}

impl<F: DiskFile> SnapshotDecompressor<F> {
    /// Creates a reader that starts at the beginning of `file`.
    pub(crate) fn new(file: F, compression: Compression) -> io::Result<SnapshotDecompressor<F>> {
        let source = DiskFileReader { file, at: 0 };
        Ok(match compression {
            Compression::None => SnapshotDecompressor::Plain(source),
            Compression::Gzip => SnapshotDecompressor::Gzip(Box::new(MultiGzDecoder::new(source))),
            Compression::Snappy => SnapshotDecompressor::Snappy(SnappyBlocks::new(source)?),
        })
    }
}

impl<F: DiskFile> Read for SnapshotDecompressor<F> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            SnapshotDecompressor::Plain(s) => s.read(buf),
            SnapshotDecompressor::Gzip(g) => g.read(buf),
            SnapshotDecompressor::Snappy(s) => s.read(buf),
        }
    }
}

/// Adapts the positional reads of a [`DiskFile`] to [`Read`].
pub(crate) struct DiskFileReader<F: DiskFile> {
    file: F,
    at: u64,
}

impl<F: DiskFile> Read for DiskFileReader<F> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let n = self.file.read_at(buf, self.at)?;
        self.at += n as u64;
        Ok(n)
    }
}

/// A decoder for the stream format of snappy-java: a header, followed by blocks that are each prefixed with
/// their compressed length.
///
/// Streams may be concatenated, in which case another header appears in place of a block length.
pub(crate) struct SnappyBlocks<F: DiskFile> {
    source: io::BufReader<DiskFileReader<F>>,
    packed: Vec<u8>,
    block: Vec<u8>,
    at: usize,
}

/// Creates an error for invalid data. The caller uses the error kind to distinguish damage from a failing
/// disk.
fn bad(what: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("snappy stream: {what}"))
}

impl<F: DiskFile> SnappyBlocks<F> {
    fn new(source: DiskFileReader<F>) -> io::Result<SnappyBlocks<F>> {
        let mut source = io::BufReader::with_capacity(STORAGE_READ_BUFFER, source);
        let mut head = [0; 16];
        source.read_exact(&mut head)?;
        if !head.starts_with(&SNAPPY_MAGIC) {
            return Err(bad("wrong magic number"));
        }
        Ok(SnappyBlocks { source, packed: Vec::new(), block: Vec::new(), at: 0 })
    }

    /// Decompresses the next block. Returns `false` at the end of the stream.
    fn next_block(&mut self) -> io::Result<bool> {
        let mut length = [0; 4];
        let mut have = 0;
        while have < length.len() {
            match self.source.read(length.get_mut(have..).unwrap_or(&mut []))? {
                0 if have == 0 => return Ok(false),
                0 => return Err(bad("the data ends in the middle of a block length")),
                n => have += n,
            }
        }
        // These four bytes start the header of a concatenated stream. Skip the rest of that header.
        if SNAPPY_MAGIC.starts_with(&length) {
            let mut rest = [0; 12];
            self.source.read_exact(&mut rest)?;
            self.block.clear();
            self.at = 0;
            return Ok(true);
        }
        let length = u32::from_be_bytes(length) as usize;
        if length > snap::raw::max_compress_len(SNAPPY_MAX_BLOCK_BYTES) {
            return Err(bad("a block is too long"));
        }
        self.packed.clear();
        let got = (&mut self.source).take(length as u64).read_to_end(&mut self.packed)?;
        if got != length {
            return Err(bad("the data ends in the middle of a block"));
        }
        let size = snap::raw::decompress_len(&self.packed).map_err(bad)?;
        // Snappy needs at least two bytes of input for every 64 bytes of output, so a factor of 64 is a safe
        // upper bound on the expansion of a valid block.
        if size > SNAPPY_MAX_BLOCK_BYTES || size > 64 * length {
            return Err(bad("a block claims an implausible uncompressed size"));
        }
        self.block.resize(size, 0);
        snap::raw::Decoder::new().decompress(&self.packed, &mut self.block).map_err(bad)?;
        self.at = 0;
        Ok(true)
    }
}

impl<F: DiskFile> Read for SnappyBlocks<F> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.at >= self.block.len() {
            if !self.next_block()? {
                return Ok(0);
            }
        }
        let rest = self.block.get(self.at..).unwrap_or(&[]);
        let n = rest.len().min(buf.len());
        if let (Some(to), Some(from)) = (buf.get_mut(..n), rest.get(..n)) {
            to.copy_from_slice(from);
        }
        self.at += n;
        Ok(n)
    }
}
