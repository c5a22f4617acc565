//! The timing of a hard disk with a write cache.
//!
//! The disk writes its cache to the platter in the background, in the order of arrival. A write returns as soon as
//! it fits into the cache, and a flush returns when the cache is empty.

use std::time::{Duration, Instant};

/// The time for a seek, including the rotational delay.
const SEEK: Duration = Duration::from_millis(8);
const BYTES_PER_SECOND: f64 = 150e6;
/// The size of the cache, as the time that the disk needs to empty it.
const CACHE: Duration = Duration::from_millis(100);

pub struct Model {
    /// When the cache will be empty.
    busy_until: Instant,
    /// The offset at which a write needs no seek. After a flush there is none, because the platter has turned on.
    head: Option<usize>,
}

impl Model {
    pub fn new(now: Instant) -> Self {
        Self { busy_until: now, head: None }
    }

    /// Accepts a write, and returns how long it takes.
    pub fn write(&mut self, now: Instant, offset: usize, length: usize) -> Duration {
        let seek = if self.head == Some(offset) { Duration::ZERO } else { SEEK };
        let transfer = Duration::from_secs_f64(length as f64 / BYTES_PER_SECOND);
        self.busy_until = self.busy_until.max(now) + seek + transfer;
        self.head = Some(offset + length);
        self.busy_until.saturating_duration_since(now + CACHE)
    }

    /// Accepts a flush, and returns how long it takes.
    pub fn flush(&mut self, now: Instant) -> Duration {
        self.head = None;
        self.busy_until.saturating_duration_since(now)
    }
}
