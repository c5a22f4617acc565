//! The receiving task of a link: decodes packets and passes them to the core loop.
//!
//! # Invariants
//!
//! * The total size of the packets that the core loop has not handled yet is limited. While the limit is
//!   reached, the link is not read.
//! * Progress is reported for as long as a snapshot is being staged, however long the final step takes, so
//!   that the link does not time out.
//! * Snapshot data bypasses the core loop and goes directly to a staging area. Only a learner accepts a
//!   snapshot.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::error::LinkError;
use super::types::{InboxPermit, LinkEvent};
use super::{LinksContext, keep_alive};
use crate::limits::{LINK_INBOX_BYTES, LINK_PROGRESS_MS};
use crate::net::peering::runtime::restore_normal_priority;
use crate::peer_proto::{BadPacket, KEEP_ALIVE, Packet, PacketKind};
use crate::types::{LinkId, Zxid};

/// Size of the buffer that a link allocates for reading, in bytes.
const LINK_READ_BYTES: usize = 256 << 10;

/// The read half of a link's connection.
pub(crate) type LinkReadHalf = Box<dyn AsyncRead + Send + Unpin>;

/// The state of a link's receiving task.
pub(crate) struct Receiver {
    half: LinkReadHalf,
    read_buffer: BytesMut,
    /// Has one permit for each byte of packets that may be waiting for the core loop.
    capacity: Arc<Semaphore>,
    /// The time of the last rate-limited progress report.
    last_progress: Instant,
    /// Whether this member is the learner on this link. Only then may the peer send a snapshot.
    is_learner: bool,
    /// Set once the peer has shown that it understands keep-alives. The sending task reads it.
    is_native: Arc<AtomicBool>,
}

impl Receiver {
    /// Creates a receiver. `inbox` holds any bytes that were already read during the handshake. `learns` is
    /// true if this member is the learner on the link.
    pub(crate) fn new(
        half: LinkReadHalf,
        inbox: BytesMut,
        learns: bool,
        is_native: Arc<AtomicBool>,
    ) -> Receiver {
        let capacity = Arc::new(Semaphore::new(LINK_INBOX_BYTES));
        Receiver {
            half,
            read_buffer: inbox,
            capacity,
            last_progress: Instant::now(),
            is_learner: learns,
            is_native,
        }
    }

    /// Reads until the link ends, and returns the reason.
    pub(crate) async fn run(&mut self, shared: &LinksContext, link: LinkId) -> LinkError {
        let mut held = shared.paused.subscribe();
        loop {
            match self.deliver_packets(shared, link).await {
                Ok(None) => {}
                Ok(Some(zxid)) => {
                    if let Err(why) = self.receive_snapshot(shared, link, zxid).await {
                        return why;
                    }
                    // Packets that follow the snapshot may already be buffered, so decode again before
                    // reading.
                    continue;
                }
                Err(bad) => return LinkError::Malformed(bad),
            }
            // Wait while reading from this link is paused. The wait could fail only if the channel's sender
            // were dropped, but the sender outlives the link.
            let _ = held.wait_for(|held| *held != Some(link)).await;
            if let Err(why) = self.read_more().await {
                return why;
            }
        }
    }

    async fn read_more(&mut self) -> Result<(), LinkError> {
        if self.read_buffer.capacity() - self.read_buffer.len() < LINK_READ_BYTES / 4 {
            self.read_buffer.reserve(LINK_READ_BYTES);
        }
        match self.half.read_buf(&mut self.read_buffer).await {
            Ok(0) => Err(LinkError::Read(io::ErrorKind::UnexpectedEof.into())),
            Ok(_) => Ok(()),
            Err(e) => Err(LinkError::Read(e)),
        }
    }

    /// Decodes the complete packets in the read buffer and passes them to the core loop as one event.
    ///
    /// Decoding stops after a SNAP packet, because raw snapshot data follows it. In that case the snapshot's
    /// zxid is returned.
    async fn deliver_packets(
        &mut self,
        shared: &LinksContext,
        link: LinkId,
    ) -> Result<Option<Zxid>, BadPacket> {
        let mut packets = Vec::new();
        let before = self.read_buffer.len();
        let mut snapshot = None;
        let mut is_native = self.is_native.load(Relaxed);
        while let Some(packet) = Packet::decode(&mut self.read_buffer, shared.config.largest_packet)? {
            let kind = packet.kind;
            let zxid = packet.zxid;
            if !is_native && keep_alive::is_understood(&packet, self.is_learner) {
                is_native = true;
                self.is_native.store(true, Relaxed);
            }
            if is_native && packet == KEEP_ALIVE {
                continue;
            }
            packets.push(packet);
            if kind == PacketKind::Snap {
                if !self.is_learner {
                    return Err(BadPacket::Form("a learner sent a snapshot, which only a leader may do"));
                }
                snapshot = Some(zxid);
                break;
            }
        }
        if !packets.is_empty() {
            // Cap the cost at the semaphore's size. Otherwise a very large packet could never be delivered.
            let cost = (before - self.read_buffer.len()).clamp(1, LINK_INBOX_BYTES);
            let cost = u32::try_from(cost).unwrap_or(u32::MAX);
            // This waits while the core loop is behind. It cannot fail, because the semaphore is never
            // closed.
            let Ok(permit) = Arc::clone(&self.capacity).acquire_many_owned(cost).await else {
                return Ok(None);
            };
            shared.emit_if_open(link, LinkEvent::Packets { link, packets, permit: InboxPermit::new(permit) });
        } else if is_native && before > 0 {
            // Only a keep-alive or part of a large packet has arrived. The core loop must still learn that
            // the peer is alive.
            self.progress(shared, link);
        }
        Ok(snapshot)
    }

    /// Feeds the snapshot data that follows a SNAP packet to a staging area until the snapshot is complete.
    async fn receive_snapshot(
        &mut self,
        shared: &LinksContext,
        link: LinkId,
        zxid: Zxid,
    ) -> Result<(), LinkError> {
        let mut staging = shared.store.receive(link, zxid);
        loop {
            let mut inbox = std::mem::take(&mut self.read_buffer);
            let mut fed = spawn_blocking(move || {
                restore_normal_priority();
                let complete = staging.feed(&mut inbox);
                (staging, inbox, complete)
            });
            // Staging can block on the disk for a long time. Keep reporting progress, so that the core loop
            // does not mistake the delay for a silent leader.
            let done = loop {
                match timeout(Duration::from_millis(LINK_PROGRESS_MS), &mut fed).await {
                    Ok(done) => break done,
                    Err(_) => shared.emit_if_open(link, LinkEvent::Progress { link }),
                }
            };
            let complete;
            (staging, self.read_buffer, complete) = done?;
            if complete.map_err(LinkError::Stream)? {
                shared.emit_if_open(link, LinkEvent::SnapshotReceived { link, zxid });
                return Ok(());
            }
            self.progress(shared, link);
            self.read_more().await?;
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
