//! The buffered write half of a link. [`super::send`] decides which thread writes to it, and when.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::Instant;

use super::keep_alive::Idleness;
use crate::limits::LINK_COPY_BYTES;

/// The write half of a link's connection.
pub(crate) type LinkWriteHalf = Box<dyn AsyncWrite + Send + Unpin>;

/// Holds a link's [`LinkSender`] while the sending task is idle, so that other threads can use it for direct
/// writes. It is empty while the task is sending, and before the link is connected.
#[derive(Default)]
pub(crate) struct IdleSender {
    pub(super) sender: Mutex<Option<LinkSender>>,
}

impl IdleSender {
    /// Creates the sender once the connection is established.
    pub(crate) fn open(&self, half: LinkWriteHalf, idleness: Idleness) {
        *self.sender.lock() =
            Some(LinkSender { half, buffer: BytesMut::new(), last_progress: Instant::now(), idleness });
    }
}

/// The write half of a link and the state needed to write to it.
pub(super) struct LinkSender {
    pub(super) half: LinkWriteHalf,
    /// Small packets that are being combined into one write, or the remainder of a partial direct write.
    pub(super) buffer: BytesMut,
    /// The time of the last progress report.
    pub(super) last_progress: Instant,
    pub(super) idleness: Idleness,
}

impl LinkSender {
    /// Writes `packets` without blocking. Returns false if the write is incomplete or failed.
    pub(super) fn try_write(&mut self, packets: &[Bytes]) -> bool {
        self.idleness.reset();
        packets.iter().for_each(|packet| self.buffer.extend_from_slice(packet));
        // Poll once with a no-op waker. If the write is incomplete or fails, the task retries it and reports
        // any error.
        matches!(self.poll_buffer(&mut Context::from_waker(Waker::noop())), Poll::Ready(Ok(())))
    }

    fn poll_buffer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.buffer.is_empty() {
            match ready!(Pin::new(&mut self.half).poll_write(cx, &self.buffer))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.buffer.advance(sent),
            }
        }
        Pin::new(&mut self.half).poll_flush(cx)
    }

    /// Writes and flushes `packets`. Small packets are combined in the buffer, and large ones are written
    /// without copying.
    pub(super) async fn write_packets(&mut self, packets: &[Bytes]) -> io::Result<()> {
        if let [one] = packets {
            self.half.write_all(one).await?;
            return self.half.flush().await;
        }
        for packet in packets {
            if packet.len() >= LINK_COPY_BYTES {
                self.write_buffer().await?;
                self.half.write_all(packet).await?;
            } else {
                self.buffer.extend_from_slice(packet);
            }
        }
        self.write_buffer().await?;
        self.half.flush().await
    }

    async fn write_buffer(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.half.write_all(&self.buffer).await?;
            self.buffer.clear();
        }
        Ok(())
    }
}
