//! The outgoing direction of a link.
//!
//! Little is sent by whoever has it, on the spot: to wake the link's task would cost as much as the write itself, and
//! each of the five steps of a write through the ensemble would wait for that thread. Everything else is the task's.
//!
//! # Invariants
//!
//! * Whoever takes something out of the outbox has the sending half in hand, until the connection has the bytes: they
//!   leave in order.
//! * What the connection did not take on the spot is sent first by the task, which is notified for it.
//! * Small packets leave together, in one write; large ones are not copied.
//! * A stream is made on a thread that may block, piece by piece, never ahead of what the other end takes.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::Shared;
use super::keep_alive::Idleness;
use super::outbox::{Outbox, Taken};
use super::types::{Chunks, LinkEvent};
use crate::limits::{
    KEEP_ALIVE_TICK_MS, LINK_COPY_BYTES, LINK_HANGUP_MS, LINK_PROGRESS_MS, LINK_SPOT_BYTES, LINK_WRITE_BYTES,
};
use crate::net::peering::runtime::step_back;
use crate::peer::KEEP_ALIVE;
use crate::types::LinkId;

/// The sending half of a connection.
pub type Half = Box<dyn AsyncWrite + Send + Unpin>;

/// Where the sending half of a link rests while its task has nothing to do.
#[derive(Default)]
pub struct IdleSender {
    resting: Mutex<Option<Sender>>,
}

impl IdleSender {
    /// The connection stands.
    pub fn open(&self, half: Half) {
        *self.resting.lock() = Some(Sender {
            half,
            buffer: BytesMut::new(),
            told: Instant::now(),
            idleness: Idleness::default(),
        });
    }
}

/// Sends what waits in `outbox` on the calling thread; false if the link's task has to.
pub fn on_the_spot(outbox: &Outbox) -> bool {
    let mut resting = outbox.idle_sender.resting.lock();
    let Some(sender) = resting.as_mut().filter(|sender| sender.buffer.is_empty()) else { return false };
    outbox.take_little(LINK_SPOT_BYTES).is_some_and(|packets| sender.at_once(&packets))
}

/// The task of a link: sends until the link ends. `limited`: it has a bandwidth limit. `is_native`: the other end
/// understands keep-alives.
pub async fn run(
    shared: Arc<Shared>,
    link: LinkId,
    outbox: Arc<Outbox>,
    limited: bool,
    is_native: Arc<AtomicBool>,
) {
    loop {
        let is_tick = timeout(Duration::from_millis(KEEP_ALIVE_TICK_MS), outbox.notified()).await.is_err();
        // Nobody else takes it away.
        let Some(mut sender) = outbox.idle_sender.resting.lock().take() else { continue };
        if is_tick && sender.idleness.tick() && is_native.load(Relaxed) {
            sender.buffer.extend_from_slice(&KEEP_ALIVE.to_bytes());
        }
        let why = match sender.all(&shared, link, &outbox, limited).await {
            Ok(true) => {
                *outbox.idle_sender.resting.lock() = Some(sender);
                continue;
            }
            Ok(false) => "hung up".to_owned(),
            Err(why) => why,
        };
        // While the sending half is still open: once it closes, the other end closes too, and the link would end for
        // that reason.
        return shared.over(link, why);
    }
}

struct Sender {
    half: Half,
    /// Packets on their way.
    buffer: BytesMut,
    told: Instant,
    idleness: Idleness,
}

impl Sender {
    /// Sends `packets`; false if some bytes are left.
    fn at_once(&mut self, packets: &[Bytes]) -> bool {
        self.idleness.reset();
        packets.iter().for_each(|packet| self.buffer.extend_from_slice(packet));
        // An error is met again, and told, by the task.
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

    /// Sends everything that waits; false if nothing will come behind it.
    async fn all(
        &mut self,
        shared: &Shared,
        link: LinkId,
        outbox: &Outbox,
        limited: bool,
    ) -> Result<bool, String> {
        self.packets(&[]).await.map_err(|e| e.to_string())?; // what was left on the spot
        loop {
            match outbox.take_now(LINK_WRITE_BYTES) {
                None => return Ok(true),
                Some(Taken::Bytes(packets)) => {
                    self.idleness.reset();
                    self.packets(&packets).await.map_err(|e| e.to_string())?;
                    // Pings wait behind a backlog, so the other end cannot answer them yet.
                    if limited && packets.iter().map(Bytes::len).sum::<usize>() >= LINK_WRITE_BYTES {
                        self.progress(shared, link);
                    }
                }
                Some(Taken::Stream(chunks)) => self.stream(shared, link, chunks).await?,
                Some(Taken::End) => {
                    let limit = Duration::from_millis(LINK_HANGUP_MS);
                    // It is over either way.
                    let _ = timeout(limit, self.half.shutdown()).await;
                    return Ok(false);
                }
            }
        }
    }

    async fn packets(&mut self, packets: &[Bytes]) -> io::Result<()> {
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

    async fn stream(&mut self, shared: &Shared, link: LinkId, chunks: Box<dyn Chunks>) -> Result<(), String> {
        let mut chunks = chunks;
        let mut piece = Vec::new();
        loop {
            let made = spawn_blocking(move || {
                step_back();
                let more = chunks.next(&mut piece);
                (chunks, piece, more)
            });
            let more;
            (chunks, piece, more) = made.await.map_err(|e| e.to_string())?;
            let more = more?;
            for part in piece.chunks(LINK_WRITE_BYTES) {
                self.half.write_all(part).await.map_err(|e| e.to_string())?;
                self.progress(shared, link);
            }
            piece.clear();
            if !more {
                self.half.flush().await.map_err(|e| e.to_string())?;
                shared.tell_of(link, LinkEvent::Sent { link });
                return Ok(());
            }
        }
    }

    fn progress(&mut self, shared: &Shared, link: LinkId) {
        if self.told.elapsed() >= Duration::from_millis(LINK_PROGRESS_MS) {
            self.told = Instant::now();
            shared.tell_of(link, LinkEvent::Progress { link });
        }
    }
}
