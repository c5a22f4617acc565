//! Notices that the KDC has replaced the service's key, so that the keytab no longer decrypts new tickets.
//!
//! # Invariants
//!
//! * A ticket that cannot be decrypted proves nothing, because anyone can send one. It only makes the server
//!   try its key at the KDC, and only the KDC's answer leads to a report.
//! * A key that the KDC has rejected is not tried again, because failed attempts can lock the account.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::keytab::Keytab;
use crate::types::Instant;

/// The shortest interval between requests to the KDC.
const ASK_INTERVAL: Duration = Duration::from_secs(60);
/// A report ends this long after the last ticket that could not be decrypted.
const FAILURE_MEMORY: Duration = Duration::from_secs(600);
/// The server counts as usable for this long after it has accepted a ticket.
const SUCCESS_MEMORY: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyHealth {
    Working,
    /// Only clients with tickets from before the change can authenticate.
    Outdated,
    /// The key is outdated, and no client has authenticated recently.
    Unusable,
}

#[derive(Default)]
pub(super) struct OutdatedKeyDetector(Mutex<Observations>);

#[derive(Default, Clone)]
struct Observations {
    accepted: Option<Instant>,
    undecryptable: Option<Instant>,
    asked: Option<Instant>,
    rejected: Option<Arc<Keytab>>,
}

impl OutdatedKeyDetector {
    pub(super) fn ticket_accepted(&self, now: Instant) {
        self.0.lock().accepted = Some(now);
    }

    pub(super) fn ticket_undecryptable(&self, now: Instant) {
        self.0.lock().undecryptable = Some(now);
    }

    /// Judges `keys`. `kdc_rejects` may block, and is called without any lock.
    pub(super) fn assess(
        &self,
        keys: &Arc<Keytab>,
        now: Instant,
        kdc_rejects: impl FnOnce() -> bool,
    ) -> KeyHealth {
        let seen = self.0.lock().clone();
        let is_within = |event: Option<Instant>, span| event.is_some_and(|at| now.since(at) < span);
        if !is_within(seen.undecryptable, FAILURE_MEMORY) {
            return KeyHealth::Working;
        }
        if seen.rejected.as_ref() != Some(keys) {
            if seen.undecryptable < seen.asked || is_within(seen.asked, ASK_INTERVAL) {
                return KeyHealth::Working;
            }
            self.0.lock().asked = Some(now);
            if !kdc_rejects() {
                return KeyHealth::Working;
            }
            self.0.lock().rejected = Some(Arc::clone(keys));
        }
        if is_within(seen.accepted, SUCCESS_MEMORY) { KeyHealth::Outdated } else { KeyHealth::Unusable }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_kdc_can_make_a_key_outdated_and_it_is_rarely_asked() {
        let at = |seconds: u64| Instant(seconds * 1_000_000_000);
        let never = || -> bool { panic!("the KDC was asked") };
        let keys = Arc::new(Keytab::default());
        let detector = OutdatedKeyDetector::default();
        assert_eq!(detector.assess(&keys, at(1), never), KeyHealth::Working);
        detector.ticket_undecryptable(at(2));
        assert_eq!(detector.assess(&keys, at(3), || false), KeyHealth::Working);
        detector.ticket_undecryptable(at(4));
        assert_eq!(detector.assess(&keys, at(5), never), KeyHealth::Working);
        detector.ticket_accepted(at(60));
        assert_eq!(detector.assess(&keys, at(70), || true), KeyHealth::Outdated);
        assert_eq!(detector.assess(&keys, at(200), never), KeyHealth::Unusable);
        let renewed = Arc::new(Keytab { holes: 1, ..Keytab::default() });
        assert_eq!(detector.assess(&renewed, at(200), never), KeyHealth::Working);
        assert_eq!(detector.assess(&keys, at(700), never), KeyHealth::Working);
    }
}
