//! What a connection records for the [rule about latches](crate::replica::latches).

use super::Conn;
use crate::types::{Instant, mutant};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

/// Requests count only if they arrive this long after the one that ended a silence. A client that has given up leaves
/// its last requests in the network, and they arrive together. Its close may never follow, so an open connection
/// proves nothing.
const SETTLING_TIME: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct Service {
    /// The arrival of the connect request.
    greeted: AtomicU64,
    /// The arrival of the last request, or 0 before the first.
    last_request: AtomicU64,
    /// The arrival of the first request after the latest silence, or 0 if there has been none.
    since: AtomicU64,
    is_parked: AtomicBool,
}

impl Conn {
    pub(super) fn record_connect_request(&self, now: Instant) {
        self.service.greeted.store(now.0, Relaxed);
    }

    /// Called for each frame after the connect response.
    #[inline]
    pub(super) fn record_request(&self, now: Instant) {
        let previous =
            Instant(self.service.last_request.load(Relaxed).max(self.service.greeted.load(Relaxed)));
        let patience =
            Duration::from_millis(u64::from(self.session().map_or(0, |it| it.timeout_ms())) * 2 / 3);
        if now.since(previous) >= patience {
            self.service.since.store(now.0, Relaxed);
        }
        self.service.last_request.store(now.0, Relaxed);
    }

    /// Returns the last time at which the client is known to have used its session on this connection.
    pub(crate) fn last_served(&self) -> Option<Instant> {
        if mutant::on("resume-ends-latch-doubt") {
            return self.session().map(|session| Instant::from_millis(session.heard_ms()));
        }
        let last = Instant(self.service.last_request.load(Relaxed));
        let has_settled = last.since(Instant(self.service.since.load(Relaxed))) >= SETTLING_TIME;
        (last.0 != 0 && has_settled).then_some(last)
    }

    pub(crate) fn set_parked(&self, is_parked: bool) {
        self.service.is_parked.store(is_parked, Relaxed);
    }

    /// Returns whether a listing of a latch is waiting, and with it all later requests.
    pub fn is_parked(&self) -> bool {
        self.service.is_parked.load(Relaxed)
    }
}
