//! Compresses a snapshot while it is written.
//!
//! Gzip output is a single gzip member. Snappy output uses the framing of snappy-java: a 16-byte header,
//! followed by blocks that each hold at most 32 KiB of input and are prefixed with their compressed length.

use super::SNAPPY_MAGIC;
use crate::config::settings::Compression;
use flate2::write::GzEncoder;
use std::io::{self, Write};

/// Uncompressed size of the blocks in which Snappy snapshots are written, in bytes. This is the default of
/// snappy-java.
const SNAPPY_BLOCK_BYTES: usize = 32 << 10;

/// Compresses snapshot data into an in-memory buffer, which the caller writes to the file.
pub(crate) enum SnapshotCompressor {
    /// No compression.
    Plain(Vec<u8>),
    Gzip(Box<GzEncoder<Vec<u8>>>),
    Snappy(Box<Snappy>),
}

/// An encoder for the stream format of snappy-java.
pub(crate) struct Snappy {
    encoder: snap::raw::Encoder,
    /// Input that has not been compressed yet.
    block: Vec<u8>,
    /// Output that the caller has not taken yet.
    out: Vec<u8>,
}

impl SnapshotCompressor {
    /// Creates a compressor for the given method.
    pub(crate) fn new(compression: Compression) -> SnapshotCompressor {
        match compression {
            Compression::None => SnapshotCompressor::Plain(Vec::new()),
            // Use the default compression level, as Java does. The level also shows in the gzip header.
            Compression::Gzip => {
                SnapshotCompressor::Gzip(Box::new(GzEncoder::new(Vec::new(), flate2::Compression::default())))
            }
            Compression::Snappy => SnapshotCompressor::Snappy(Box::new(Snappy::new())),
        }
    }

    /// Adds uncompressed bytes to the stream.
    pub(crate) fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            SnapshotCompressor::Plain(out) => out.extend_from_slice(bytes),
            SnapshotCompressor::Gzip(g) => g.write_all(bytes)?,
            SnapshotCompressor::Snappy(s) => s.put(bytes)?,
        }
        Ok(())
    }

    /// Returns the output that is ready to be written. The caller clears the buffer after writing it.
    pub(crate) fn ready(&mut self) -> &mut Vec<u8> {
        match self {
            SnapshotCompressor::Plain(out) => out,
            SnapshotCompressor::Gzip(g) => g.get_mut(),
            SnapshotCompressor::Snappy(s) => &mut s.out,
        }
    }

    /// Ends the stream, and moves all remaining output to the buffer that [`Self::ready`] returns.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        match self {
            SnapshotCompressor::Plain(_) => Ok(()),
            SnapshotCompressor::Gzip(g) => g.try_finish(),
            SnapshotCompressor::Snappy(s) => s.close_block(),
        }
    }
}

impl Snappy {
    fn new() -> Snappy {
        let mut out = SNAPPY_MAGIC.to_vec();
        // The header continues with the format version and the oldest compatible version, both 1.
        out.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 1]);
        Snappy { encoder: snap::raw::Encoder::new(), block: Vec::with_capacity(SNAPPY_BLOCK_BYTES), out }
    }

    fn put(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let n = bytes.len().min(SNAPPY_BLOCK_BYTES - self.block.len());
            let (now, later) = bytes.split_at(n);
            self.block.extend_from_slice(now);
            bytes = later;
            if self.block.len() == SNAPPY_BLOCK_BYTES {
                self.close_block()?;
            }
        }
        Ok(())
    }

    fn close_block(&mut self) -> io::Result<()> {
        if self.block.is_empty() {
            return Ok(());
        }
        let packed = self.encoder.compress_vec(&self.block).map_err(io::Error::other)?;
        self.out.extend_from_slice(&(packed.len() as u32).to_be_bytes());
        self.out.extend_from_slice(&packed);
        self.block.clear();
        Ok(())
    }
}
