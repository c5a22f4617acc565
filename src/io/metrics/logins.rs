//! Metrics about client authentication.
//!
//! ZooKeeper has no such metrics. They are exported in the Prometheus format, and the default provider's
//! `mntr` output does not include them.
//!
//! # Invariants
//!
//! * Label values are Oxkeeper's own codes or the names of keys in its keytab. Text that a client sent never
//!   becomes a label.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use super::sets::CounterSet;
use crate::auth::reason::Reason;
use crate::types::Instant;

/// How long the clock skew of a client stays in the metrics after it has authenticated, in minutes. Clients
/// authenticate rarely, but the alert must clear after their clocks have been corrected.
const SKEW_WINDOW_MINUTES: u64 = 15;

/// The counter of successful SASL authentications, with the label `mechanism`.
pub(crate) const LOGINS: &str = "oxkeeper_logins";
/// The counter of refused SASL authentications, refused auth packets and requests that lacked a required
/// authentication, with the label `reason`.
pub(crate) const REFUSALS: &str = "oxkeeper_login_refusals";
/// The counter of DIGEST-MD5 authentications on connections without TLS.
pub(crate) const DIGEST_MD5_WITHOUT_TLS: &str = "oxkeeper_digest_md5_without_tls";
/// The gauge of sessions that have not authenticated although the server requires it.
pub(crate) const WITHOUT_LOGIN: &str = "oxkeeper_sessions_without_login";
/// The counter of Kerberos authentications by keytab key.
///
/// The label `key` holds the first component of the service principal, and the key version number for which the ticket was issued.
/// When the count of an old key stops growing, that key can be removed from the keytab.
pub(crate) const KEYS: &str = "oxkeeper_logins_by_key";
/// The gauge of the largest clock skew among authenticated clients, in milliseconds. The label `furthest` is
/// `ahead` or `behind`, and the value is negative for a clock that is behind the server's.
pub(crate) const SKEW: &str = "oxkeeper_client_clock_skew_ms";

/// The current values of the authentication metrics.
#[derive(Default)]
pub struct LoginCounts {
    logins: CounterSet,
    refusals: CounterSet,
    keys: CounterSet,
    digest_md5_without_tls: AtomicU64,
    /// The largest skews ahead and behind, in milliseconds, for each recent minute.
    skews: Mutex<BTreeMap<u64, (i64, i64)>>,
    /// The number of unauthenticated sessions plus one. 0 means that authentication is not required, so the
    /// gauge is not exported.
    without_login: AtomicU64,
}

/// Returns the part of a principal that a metric may show without a login: `hbase` for `hbase/host@REALM`.
pub(crate) fn first_component(principal: &str) -> &str {
    principal.split_once(['/', '@']).map_or(principal, |(first, _)| first)
}

fn minute(at: Instant) -> u64 {
    at.millis() / 60_000
}

impl LoginCounts {
    /// Counts a successful authentication with `mechanism`.
    pub(crate) fn login(&self, mechanism: &'static str) {
        self.logins.add(mechanism, 1);
    }

    /// Counts a refusal with the reason code `reason`.
    pub(crate) fn refused(&self, reason: &'static str) {
        self.refusals.add(reason, 1);
    }

    /// Counts a Kerberos ticket that was issued for key version `kvno` of the principal `service`.
    pub(crate) fn key(&self, service: &str, kvno: u32) {
        self.keys.add(&format!("{} kvno {kvno}", first_component(service)), 1);
    }

    /// Counts a DIGEST-MD5 authentication without TLS. Returns whether it was the first, so that the caller
    /// can warn once.
    pub(crate) fn record_digest_md5_without_tls(&self) -> bool {
        self.digest_md5_without_tls.fetch_add(1, Relaxed) == 0
    }

    /// Records that a client's clock is `ms` milliseconds ahead of the server's, or behind it if `ms` is
    /// negative. Returns whether this is the largest recent skew in that direction.
    pub(crate) fn record_skew(&self, ms: i64, now: Instant) -> bool {
        let (ahead, behind) = self.skews(now);
        let mut skews = self.skews.lock();
        let largest = skews.entry(minute(now)).or_default();
        *largest = (largest.0.max(ms), largest.1.min(ms));
        ms > ahead || ms < behind
    }

    /// Returns the largest skews ahead of and behind the server's clock within [`SKEW_WINDOW_MINUTES`], in
    /// milliseconds. The second value is zero or negative.
    pub(crate) fn skews(&self, now: Instant) -> (i64, i64) {
        let mut skews = self.skews.lock();
        skews.retain(|at, _| at + SKEW_WINDOW_MINUTES > minute(now));
        skews.values().fold((0, 0), |all, (ahead, behind)| (all.0.max(*ahead), all.1.min(*behind)))
    }

    /// Sets the current number of unauthenticated sessions.
    pub(crate) fn set_without_login(&self, sessions: usize) {
        self.without_login.store(sessions as u64 + 1, Relaxed);
    }

    /// Returns the number of successful authentications for each mechanism.
    pub(crate) fn logins(&self) -> Vec<(String, u64)> {
        self.logins.all().into_iter().map(|(key, count)| (key, count.get())).collect()
    }

    /// Returns the number of refusals for each reason code, including those that have not occurred.
    pub(crate) fn refusals(&self) -> Vec<(String, u64)> {
        let mut all: BTreeMap<_, _> =
            Reason::ALL.iter().map(|reason| (reason.code().to_owned(), 0)).collect();
        all.extend(self.refusals.all().into_iter().map(|(key, count)| (key, count.get())));
        all.into_iter().collect()
    }

    /// Returns the number of Kerberos authentications for each keytab key.
    pub(crate) fn keys(&self) -> Vec<(String, u64)> {
        self.keys.all().into_iter().map(|(key, count)| (key, count.get())).collect()
    }

    /// Returns the number of DIGEST-MD5 authentications without TLS.
    pub(crate) fn digest_md5_without_tls(&self) -> u64 {
        self.digest_md5_without_tls.load(Relaxed)
    }

    /// Returns the number of unauthenticated sessions, or `None` if authentication is not required.
    pub(crate) fn without_login(&self) -> Option<u64> {
        self.without_login.load(Relaxed).checked_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_kept_by_mechanism_and_reason() {
        let counts = LoginCounts::default();
        counts.login("GSSAPI");
        counts.refused("KRB_SKEW");
        counts.refused("KRB_SKEW");
        assert_eq!((counts.without_login(), counts.digest_md5_without_tls()), (None, 0));
        counts.set_without_login(0);
        assert_eq!(
            (counts.record_digest_md5_without_tls(), counts.record_digest_md5_without_tls()),
            (true, false)
        );
        assert_eq!(counts.logins(), [("GSSAPI".to_owned(), 1)]);
        assert!(counts.refusals().contains(&("KRB_SKEW".to_owned(), 2)));
        assert_eq!((counts.without_login(), counts.digest_md5_without_tls()), (Some(0), 2));
    }

    #[test]
    fn a_clock_skew_is_forgotten() {
        let counts = LoginCounts::default();
        let at = |minutes: u64| Instant(minutes * 60_000_000_000);
        assert_eq!([5, 3, -1, -1].map(|ms| counts.record_skew(ms, at(0))), [true, false, true, false]);
        assert!(!counts.record_skew(4, at(1)));
        assert_eq!(counts.skews(at(SKEW_WINDOW_MINUTES - 1)), (5, -1));
        assert_eq!(counts.skews(at(SKEW_WINDOW_MINUTES)), (4, 0));
        assert_eq!(counts.skews(at(SKEW_WINDOW_MINUTES + 1)), (0, 0));
    }
}
