//! Adapts tokio's clock to the time type used by the state machines in [`crate::zab::dialling`].

use std::time::Duration;

use crate::types::Instant;

/// A monotonic clock that starts at zero.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    start: tokio::time::Instant,
}

impl Clock {
    pub(crate) fn start() -> Clock {
        Clock { start: tokio::time::Instant::now() }
    }

    pub(crate) fn now(self) -> Instant {
        Instant(0) + self.start.elapsed()
    }

    /// Sleeps until the given time on this clock, or forever if it is `None`.
    pub(crate) async fn sleep_until(self, until: Option<Instant>) {
        match until {
            Some(until) => tokio::time::sleep_until(self.start + Duration::from_nanos(until.0)).await,
            None => std::future::pending().await,
        }
    }
}
