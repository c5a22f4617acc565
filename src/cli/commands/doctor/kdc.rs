//! Sends authentication requests (AS-REQ) to a reachable KDC, to find out what it knows about a principal.

use std::net::SocketAddr;
use std::time::Duration;

use crate::kerberos::kdc::{AsRequest, KdcResponse, KdcTransport, ask};
use crate::os::clock;

/// Timeout for a DNS lookup, a connection attempt or a reply.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);

/// A KDC that has answered a probe, and the transport over which it did.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kdc {
    pub(super) address: SocketAddr,
    pub(super) transport: KdcTransport,
    /// The KDC's clock minus the local clock, in seconds.
    pub offset: i64,
}

impl Kdc {
    /// Sends a request and returns the KDC's reply. The request uses the KDC's time, so that clock skew does
    /// not hide other problems.
    ///
    /// # Errors
    ///
    /// Returns a message that says why no reply was received.
    pub(crate) fn ask(&self, question: &AsRequest<'_>) -> Result<KdcResponse, String> {
        let message = question.encode(now() + self.offset);
        ask(self.address, self.transport, &message, TIMEOUT).answer
    }
}

/// Returns the current Unix time in seconds.
pub(crate) fn now() -> i64 {
    clock::wall_ms().div_euclid(1000)
}
