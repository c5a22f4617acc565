//! What a connection records so that a change of the settings can be tried on its client.

use super::Conn;
use crate::auth::TlsPeer;
use crate::types::Instant;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

#[derive(Default)]
pub(super) struct Work {
    requests: AtomicU64,
    last_request: AtomicU64,
    tls: OnceLock<Arc<TlsPeer>>,
}

impl Conn {
    /// Counts a request that was served.
    ///
    /// The replies of a connection are produced one after the other, so this needs no atomic read-modify-write.
    #[inline]
    pub fn count_served(&self, now: Instant) {
        self.work.requests.store(self.work.requests.load(Relaxed) + 1, Relaxed);
        self.work.last_request.store(now.0, Relaxed);
    }

    /// Returns the number of requests that were served and the time of the last one, if there was any.
    pub fn served_requests(&self) -> Option<(u64, Instant)> {
        let count = self.work.requests.load(Relaxed);
        (count > 0).then(|| (count, Instant(self.work.last_request.load(Relaxed))))
    }

    pub fn set_tls_peer(&self, peer: Arc<TlsPeer>) {
        self.work.tls.get_or_init(|| peer);
    }

    pub fn tls_peer(&self) -> Option<&TlsPeer> {
        self.work.tls.get().map(|peer| &**peer)
    }
}
