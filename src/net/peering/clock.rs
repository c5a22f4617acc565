//! The time of the network layer, in the form that the state machines of [`crate::zab::dialling`] take.

use std::time::Duration;

use crate::types::Instant;

/// A monotonic clock that starts at zero.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: tokio::time::Instant,
}

impl Clock {
    pub fn start() -> Clock {
        Clock { start: tokio::time::Instant::now() }
    }

    pub fn now(self) -> Instant {
        Instant(0) + self.start.elapsed()
    }

    /// Sleeps until a time on this clock, or for ever if there is none.
    pub async fn sleep_until(self, until: Option<Instant>) {
        match until {
            Some(until) => tokio::time::sleep_until(self.start + Duration::from_nanos(until.0)).await,
            None => std::future::pending().await,
        }
    }
}
