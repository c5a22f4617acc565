//! Takes a connection's output from the service, and writes it to the stream.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::AsyncWrite;

use super::scratch::Scratch;
use crate::limits::OUTGOING_HIGH_WATER;
use crate::net::OutputStatus;

/// Maximum number of bytes that a TLS stream accepts beyond what its socket takes. This is the default of rustls.
const STREAM_BUFFER_BYTES: usize = 64 << 10;

/// Size of the blocks in which output waits for a full socket. One growing buffer would be copied each time it doubles,
/// and the allocator keeps the old pages for seconds, so the process would grow much faster than its budget says.
const BLOCK_BYTES: usize = 16 << 10;

/// The output that has left the service, but that the socket has not accepted yet.
#[derive(Default)]
pub(super) struct Writer {
    buffer: Vec<u8>,
    /// Number of bytes at the start of `buffer` that the stream has already accepted.
    offset: usize,
    /// The output after `buffer`. All blocks but the last are full.
    blocks: VecDeque<Vec<u8>>,
    /// An upper bound on the written bytes that the stream still buffers. Only TLS streams buffer any.
    unflushed: usize,
    status: OutputStatus,
    has_written: bool,
}

impl Writer {
    /// Returns what the service reported when output was last taken from it.
    pub(super) fn status(&self) -> OutputStatus {
        self.status
    }

    /// Returns the number of bytes that the stream has not accepted.
    pub(super) fn unwritten(&self) -> usize {
        let in_blocks =
            self.blocks.back().map_or(0, |last| (self.blocks.len() - 1) * BLOCK_BYTES + last.len());
        self.buffer.len() - self.offset + in_blocks
    }

    /// Returns the number of bytes that the socket has not accepted.
    pub(super) fn unsent(&self) -> usize {
        self.unwritten() + self.unflushed
    }

    pub(super) fn memory(&self) -> usize {
        // The unused capacity of a large buffer has never been touched, so it takes no memory.
        let buffer = self.buffer.len().max(self.buffer.capacity().min(OUTGOING_HIGH_WATER));
        buffer + self.blocks.len() * BLOCK_BYTES + self.unflushed
    }

    /// Returns whether the stream has accepted bytes since the last call.
    pub(super) fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_written)
    }

    /// Counts bytes that a direct write has left in the stream's own buffer.
    pub(super) fn add_unflushed(&mut self, bytes: usize) {
        self.unflushed += bytes;
    }

    /// Appends output, and returns a buffer that is no longer needed.
    #[inline]
    pub(super) fn append(&mut self, bytes: Vec<u8>) -> Vec<u8> {
        // The common case: adopt the buffer instead of copying it.
        if self.buffer.is_empty() && !bytes.is_empty() {
            return std::mem::replace(&mut self.buffer, bytes);
        }
        let last = self.blocks.back_mut().unwrap_or(&mut self.buffer);
        let (head, rest) = bytes.split_at(BLOCK_BYTES.saturating_sub(last.len()).min(bytes.len()));
        last.extend_from_slice(head);
        for part in rest.chunks(BLOCK_BYTES) {
            let mut block = Vec::with_capacity(BLOCK_BYTES);
            block.extend_from_slice(part);
            self.blocks.push_back(block);
        }
        bytes
    }

    /// Appends the output that `take` moves out of the service's queue.
    #[inline]
    pub(super) fn collect(
        &mut self,
        is_throttled: bool,
        scratch: &mut Scratch,
        take: impl FnOnce(&mut Vec<u8>) -> OutputStatus,
    ) {
        let waiting = if is_throttled { self.unsent() } else { self.unwritten() };
        if self.status.has_more_chunks && waiting > 0 {
            // Leave the rest of a long reply with the service, where it is shared with other connections.
            return;
        }
        let mut taken = Vec::new();
        self.status = take(&mut taken);
        scratch.recycle(self.append(taken));
    }

    /// Writes the buffer to the stream, and flushes the stream.
    pub(super) fn flush(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
    ) -> Poll<io::Result<()>> {
        let written = self.write(stream, cx, scratch)?;
        // A TLS stream may still buffer records that the socket has not accepted. For plain TCP, flushing
        // does nothing.
        if Pin::new(&mut *stream).poll_flush(cx)?.is_pending() {
            self.unflushed = self.unflushed.min(STREAM_BUFFER_BYTES);
            return Poll::Pending;
        }
        self.has_written |= std::mem::take(&mut self.unflushed) > 0;
        written.map(Ok)
    }

    /// Writes the buffer to the stream. Once all of it is written, the buffer is returned to the worker
    /// thread.
    #[inline]
    fn write(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
    ) -> Poll<io::Result<()>> {
        while let Some(rest) = self.buffer.get(self.offset..).filter(|rest| !rest.is_empty()) {
            match ready!(Pin::new(&mut *stream).poll_write(cx, rest)) {
                Err(e) => return Poll::Ready(Err(e)),
                Ok(0) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Ok(n) => {
                    self.offset += n;
                    self.unflushed += n;
                    self.has_written = true;
                }
            }
            if self.offset == self.buffer.len()
                && let Some(block) = self.blocks.pop_front()
            {
                scratch.recycle(std::mem::replace(&mut self.buffer, block));
                self.offset = 0;
            }
        }
        self.offset = 0;
        self.blocks = VecDeque::new();
        scratch.recycle(std::mem::take(&mut self.buffer));
        Poll::Ready(Ok(()))
    }

    /// Moves a small remainder out of a large buffer, which would keep all of its memory until its last byte is
    /// written.
    pub(super) fn shrink(&mut self, scratch: &mut Scratch) {
        let unwritten = &self.buffer[self.offset..];
        if unwritten.len() < self.buffer.capacity() / 4 {
            let unwritten = unwritten.to_vec();
            scratch.recycle(std::mem::replace(&mut self.buffer, unwritten));
            self.offset = 0;
        }
    }
}
