//! Counts refused TLS handshakes and reloads of TLS files.
//!
//! ZooKeeper has no such metrics. They are exported in the Prometheus format, and the default provider's
//! `mntr` output does not include them.

use std::sync::Arc;

use super::kinds::Counter;
use super::slots::Pool;
use crate::auth::reason::Reason;

/// The counter of refused handshakes, with the label `reason`.
pub(crate) const REFUSED: &str = "oxkeeper_tls_refused";
/// The counter of successful reloads of keys, trusted certificates and revocation lists.
pub(crate) const RELOADS: &str = "oxkeeper_tls_reloads";
/// The counter of reloads that failed because the changed files could not be used.
pub(crate) const RELOAD_FAILURES: &str = "oxkeeper_tls_reload_failures";

/// The current values of the TLS metrics.
pub struct TlsCounts {
    /// One counter per reason, in the order of `Reason::ALL`.
    refused: Vec<Counter>,
    reloads: Counter,
    failures: Counter,
}

impl Default for TlsCounts {
    fn default() -> Self {
        let reasons = Reason::ALL.len();
        let pool = Arc::new(Pool::new(reasons + 2, 0));
        Self {
            refused: (0..reasons).map(|_| Counter::in_pool(&pool)).collect(),
            reloads: Counter::in_pool(&pool),
            failures: Counter::in_pool(&pool),
        }
    }
}

impl TlsCounts {
    /// Counts a refused handshake.
    pub(crate) fn refused(&self, reason: Reason) {
        let at = Reason::ALL.iter().position(|r| *r == reason);
        if let Some(counter) = at.and_then(|at| self.refused.get(at)) {
            counter.inc();
        }
    }

    /// Counts a successful reload.
    pub(crate) fn reloaded(&self) {
        self.reloads.inc();
    }

    /// Counts a failed reload.
    pub(crate) fn reload_failed(&self) {
        self.failures.inc();
    }

    /// Returns the number of refused handshakes for each reason that concerns TLS or has occurred.
    pub(crate) fn all_refused(&self) -> Vec<(Reason, u64)> {
        let counts = Reason::ALL.iter().zip(&self.refused).map(|(reason, counter)| (*reason, counter.get()));
        counts.filter(|(reason, n)| *n > 0 || reason.code().starts_with("TLS_")).collect()
    }

    /// Returns the number of successful reloads and the number of failed reloads.
    pub(crate) fn reloads(&self) -> (u64, u64) {
        (self.reloads.get(), self.failures.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_counted_by_reason() {
        let counts = TlsCounts::default();
        counts.refused(Reason::TlsRevoked);
        counts.refused(Reason::TlsRevoked);
        counts.refused(Reason::TlsHost);
        counts.reloaded();
        let occurred: Vec<_> = counts.all_refused().into_iter().filter(|(_, n)| *n > 0).collect();
        assert_eq!(occurred, [(Reason::TlsRevoked, 2), (Reason::TlsHost, 1)]);
        assert_eq!(counts.reloads(), (1, 0));
    }
}
