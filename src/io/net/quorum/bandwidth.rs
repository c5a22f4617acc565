//! Limits the bandwidth of links to the other site (`secondSite.bandwidth`).
//!
//! Each write is charged to a shared token bucket after it completes. If the links together have sent more
//! than the rate allows, the writer pauses before its next write.
//!
//! # Invariants
//!
//! * All links that use one [`Bandwidth`] share its rate. Each can get ahead of the rate by at most one
//!   burst.
//! * No link waits while the traffic stays below the limit.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::AsyncWrite;
use tokio::time::{Instant, Sleep, sleep};

use crate::os::clock;
use crate::types::{Rate, TokenBucket};

/// The burst size of a link with a bandwidth limit, expressed as milliseconds' worth of that bandwidth. Data
/// has to be sent in bursts, because timers have a resolution of only one millisecond.
const BANDWIDTH_BURST_MS: u64 = 20;

const BURST: Duration = Duration::from_millis(BANDWIDTH_BURST_MS);

/// A rate limit shared by several links.
pub(crate) struct Bandwidth {
    bytes_per_second: u64,
    bucket: Mutex<TokenBucket>,
}

impl Bandwidth {
    pub(crate) fn new(bytes_per_second: u64) -> Bandwidth {
        Bandwidth { bytes_per_second, bucket: Mutex::default() }
    }

    fn burst_bytes(&self) -> usize {
        usize::try_from(self.bytes_per_second * BANDWIDTH_BURST_MS / 1000).unwrap_or(usize::MAX).max(1)
    }

    /// Accounts for bytes that have been written. Returns the time until which the writer must pause, if it
    /// must.
    fn charge(&self, bytes: usize) -> Option<Instant> {
        let rate = Rate::with_burst_time(self.bytes_per_second, BURST);
        let now = clock::mono();
        let mut bucket = self.bucket.lock();
        bucket.take(bytes as u64, rate, now);
        let wait = bucket.wait(rate, now);
        (!wait.is_zero()).then(|| Instant::now() + wait)
    }
}

/// A writer whose throughput is limited by a [`Bandwidth`].
pub(crate) struct RateLimitedWriter<W> {
    writer: W,
    bandwidth: Arc<Bandwidth>,
    /// The timer is created once and then reset for each pause, because a timer can only be created inside
    /// the runtime, and threads outside the runtime also write to the link.
    timer: Pin<Box<Sleep>>,
    is_paused: bool,
}

impl<W> RateLimitedWriter<W> {
    pub(crate) fn new(writer: W, bandwidth: Arc<Bandwidth>) -> RateLimitedWriter<W> {
        RateLimitedWriter { writer, bandwidth, timer: Box::pin(sleep(Duration::ZERO)), is_paused: false }
    }
}

impl<W: AsyncWrite + Unpin> AsyncWrite for RateLimitedWriter<W> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.is_paused {
            ready!(self.timer.as_mut().poll(cx));
            self.is_paused = false;
        }
        let burst = &bytes[..bytes.len().min(self.bandwidth.burst_bytes())];
        let written = ready!(Pin::new(&mut self.writer).poll_write(cx, burst))?;
        if let Some(until) = self.bandwidth.charge(written) {
            self.timer.as_mut().reset(until);
            self.is_paused = true;
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt as _;

    #[tokio::test]
    async fn two_links_share_the_rate_and_lose_nothing() {
        let begun = Instant::now();
        let bandwidth = Arc::new(Bandwidth::new(1_000_000));
        let bytes: Vec<u8> = (0..=250).cycle().take(150_000).collect();
        let [mut a, mut b] = [(); 2].map(|()| RateLimitedWriter::new(Vec::new(), Arc::clone(&bandwidth)));
        tokio::try_join!(a.write_all(&bytes), b.write_all(&bytes)).unwrap();
        assert!(a.writer == bytes && b.writer == bytes);
        assert!(begun.elapsed() >= Duration::from_millis(300) - 3 * BURST);
    }
}
