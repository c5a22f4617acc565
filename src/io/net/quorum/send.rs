//! The sending side of a link.
//!
//! A small amount of data is written directly by the thread that queued it. Waking the link's task would cost
//! as much as the write itself, and a client's update would pay that delay for each of the five messages that
//! it causes between members. The link's task sends everything else.
//!
//! The task combines small packets into one write, and writes large packets without copying them. It produces
//! a stream chunk by chunk on a blocking thread, and no faster than the peer reads it.
//!
//! # Invariants
//!
//! * A thread must have exclusive use of the [`LinkSender`] from taking data out of the outbox until the data
//!   is written. This keeps the data in order.
//! * If the socket accepts only part of a direct write, the link's task is notified and sends the remainder
//!   before anything else.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::AsyncWriteExt as _;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::LinksContext;
use super::error::LinkError;
use super::keep_alive::KeepAliveTimer;
use super::outbox::{LinkOutbox, OutboxBatch};
use super::sender::LinkSender;
use super::types::{Chunks, LinkEvent};
use crate::limits::{LINK_HANGUP_MS, LINK_PROGRESS_MS};
use crate::net::peering::runtime::restore_normal_priority;
use crate::peer_proto::KEEP_ALIVE;
use crate::types::LinkId;

/// Maximum number of bytes that a link takes from its queue, or from a stream, for one write.
const LINK_WRITE_BYTES: usize = 256 << 10;

/// Maximum number of queued bytes that the producing thread writes directly to a link's socket. Larger
/// amounts are left to the link's task.
const LINK_INLINE_SEND_BYTES: usize = 32 << 10;

/// Tries to write the contents of `outbox` on the calling thread, without blocking. Returns false if the
/// caller must notify the link's task.
pub(crate) fn try_send_directly(outbox: &LinkOutbox) -> bool {
    let mut resting = outbox.idle_sender.sender.lock();
    // Leave the work to the task if it is already sending, or if an earlier direct write left bytes behind.
    let Some(sender) = resting.as_mut().filter(|sender| sender.buffer.is_empty()) else { return false };
    outbox.take_if_small(LINK_INLINE_SEND_BYTES).is_some_and(|packets| sender.try_write(&packets))
}

/// The sending task of a link. It runs until the link ends.
///
/// `limited` says whether the link has a bandwidth limit. `is_native` is set once the peer has shown that it
/// understands keep-alives.
pub(crate) async fn run(
    shared: Arc<LinksContext>,
    link: LinkId,
    outbox: Arc<LinkOutbox>,
    limited: bool,
    is_native: Arc<AtomicBool>,
    timer: Arc<KeepAliveTimer>,
) {
    loop {
        let is_tick = tokio::select! {
            biased;
            () = outbox.notified() => false,
            () = timer.tick() => true,
        };
        // Only this task removes the sender, so it is expected to be present. Direct writes are impossible
        // until it is put back.
        let Some(mut sender) = outbox.idle_sender.sender.lock().take() else { continue };
        if is_tick && sender.idleness.tick() && is_native.load(Relaxed) {
            sender.buffer.extend_from_slice(&KEEP_ALIVE.to_bytes());
        }
        let why = match sender.drain(&shared, link, &outbox, limited).await {
            Ok(true) => {
                *outbox.idle_sender.sender.lock() = Some(sender);
                continue;
            }
            Ok(false) => LinkError::HungUp,
            Err(why) => why,
        };
        // End the link while `sender` still exists. Dropping `sender` first would close the connection. The
        // peer would then close its side, and the receiving task could report the peer's close instead of the
        // real reason.
        return shared.close_link(link, why);
    }
}

impl LinkSender {
    /// Sends everything in the outbox. Returns true if the link stays open, and false if it was hung up and
    /// has now been shut down.
    async fn drain(
        &mut self,
        shared: &LinksContext,
        link: LinkId,
        outbox: &LinkOutbox,
        limited: bool,
    ) -> Result<bool, LinkError> {
        // First send whatever is in the buffer: the remainder of a direct write, or a keep-alive.
        self.write_packets(&[]).await.map_err(LinkError::Write)?;
        loop {
            match outbox.take_batch(LINK_WRITE_BYTES) {
                None => return Ok(true),
                Some(OutboxBatch::Bytes(packets)) => {
                    self.idleness.reset();
                    self.write_packets(&packets).await.map_err(LinkError::Write)?;
                    // On a rate-limited link, pings are queued after the backlog, so the peer cannot answer
                    // them yet. Report progress to keep the link from timing out.
                    if limited && packets.iter().map(Bytes::len).sum::<usize>() >= LINK_WRITE_BYTES {
                        self.progress(shared, link);
                    }
                }
                Some(OutboxBatch::Stream(chunks)) => self.write_stream(shared, link, chunks).await?,
                Some(OutboxBatch::End) => {
                    let limit = Duration::from_millis(LINK_HANGUP_MS);
                    // The link ends whether or not the shutdown succeeds.
                    let _ = timeout(limit, self.half.shutdown()).await;
                    return Ok(false);
                }
            }
        }
    }

    /// Sends a stream, producing each chunk only after the previous one has been written.
    async fn write_stream(
        &mut self,
        shared: &LinksContext,
        link: LinkId,
        chunks: Box<dyn Chunks>,
    ) -> Result<(), LinkError> {
        let mut chunks = chunks;
        let mut piece = Vec::new();
        loop {
            let made = spawn_blocking(move || {
                restore_normal_priority();
                let more = chunks.next(&mut piece);
                (chunks, piece, more)
            });
            let more;
            (chunks, piece, more) = made.await?;
            let more = more.map_err(LinkError::Stream)?;
            for part in piece.chunks(LINK_WRITE_BYTES) {
                self.half.write_all(part).await.map_err(LinkError::Write)?;
                self.progress(shared, link);
            }
            piece.clear();
            if !more {
                self.half.flush().await.map_err(LinkError::Write)?;
                shared.emit_if_open(link, LinkEvent::Sent { link });
                return Ok(());
            }
        }
    }

    /// Reports progress to the core loop, at most once every [`LINK_PROGRESS_MS`] milliseconds.
    fn progress(&mut self, shared: &LinksContext, link: LinkId) {
        if self.last_progress.elapsed() >= Duration::from_millis(LINK_PROGRESS_MS) {
            self.last_progress = Instant::now();
            shared.emit_if_open(link, LinkEvent::Progress { link });
        }
    }
}
