//! Tracks the versions of a keytab, and what the KDC thinks of the newest one.
//!
//! A rejection does not prove that a key is wrong, because a replica KDC may lag. All versions therefore
//! decrypt tickets until the KDC has confirmed the newest one.
//!
//! # Invariants
//!
//! * A ticket that cannot be decrypted proves nothing, because anyone can send one. It only makes the server
//!   test its key, and only the KDC's answer leads to a report.

use std::sync::Arc;
use std::time::Duration;

use super::keytab::{Keytab, KeytabEntry};
use super::krb5_ffi::KrbError;
use crate::types::Instant;

const MAX_VERSIONS: usize = 4;
/// The pause between two tests of a key that the KDC has not rejected.
const TEST_PAUSE: Duration = Duration::from_secs(60);
/// The pause between two tests of a rejected key. These cost no failed attempts, as [`super::lockout`] explains.
const REJECTED_PAUSE: Duration = Duration::from_secs(10);

/// What is known about the newest version.
#[derive(Debug)]
enum Verdict {
    Unquestioned,
    /// The file has changed, or a ticket could not be decrypted.
    Questioned,
    Rejected {
        error: KrbError,
        /// In seconds since the Unix epoch.
        since: i64,
    },
}

#[derive(Debug)]
pub(super) struct KeyRotation {
    /// Newest first, and never empty.
    versions: Vec<Arc<Keytab>>,
    /// The keys of all versions, for the principals that the newest one has.
    merged: Arc<Keytab>,
    verdict: Verdict,
    /// When the newest version was last tested.
    tested: Option<Instant>,
}

impl KeyRotation {
    pub(super) fn new(keys: Arc<Keytab>) -> KeyRotation {
        KeyRotation {
            merged: Arc::clone(&keys),
            versions: vec![keys],
            verdict: Verdict::Unquestioned,
            tested: None,
        }
    }

    pub(super) fn newest(&self) -> Arc<Keytab> {
        Arc::clone(&self.versions[0])
    }

    /// Returns all versions, the newest first.
    pub(super) fn versions(&self) -> &[Arc<Keytab>] {
        &self.versions
    }

    pub(super) fn merged(&self) -> Arc<Keytab> {
        Arc::clone(&self.merged)
    }

    /// Returns whether the file has changed, and the KDC has yet to confirm it.
    pub(super) fn is_pending(&self) -> bool {
        self.versions.len() > 1
    }

    /// Uses only `keys` from now on.
    pub(super) fn replace(&mut self, keys: Arc<Keytab>) {
        if keys != self.merged {
            *self = KeyRotation { verdict: Verdict::Questioned, ..KeyRotation::new(keys) };
        }
    }

    /// Uses `keys` together with the previous versions.
    pub(super) fn add(&mut self, keys: Arc<Keytab>) {
        if keys == self.newest() {
            return;
        }
        self.versions.retain(|version| *version != keys);
        if self.versions.len() == MAX_VERSIONS {
            // The oldest version stays, because it may be the only good one.
            self.versions.remove(MAX_VERSIONS - 2);
        }
        let mut merged = Keytab::clone(&keys);
        // No ticket could confirm the removal of a principal, so that takes effect at once.
        let remains =
            |old: &&KeytabEntry| keys.entries.iter().any(|new| new.name.eq_ignore_ascii_case(&old.name));
        for entry in self.versions.iter().flat_map(|version| &version.entries).filter(remains) {
            if !merged.entries.contains(entry) {
                merged.entries.push(entry.clone());
            }
        }
        self.merged = Arc::new(merged);
        self.versions.insert(0, keys);
        self.verdict = Verdict::Questioned;
        self.tested = None;
    }

    /// Returns the error with which the KDC has rejected the newest version.
    pub(super) fn rejection(&self) -> Option<&KrbError> {
        match &self.verdict {
            Verdict::Rejected { error, .. } => Some(error),
            Verdict::Unquestioned | Verdict::Questioned => None,
        }
    }

    /// Asks for a test, because a ticket could not be decrypted.
    pub(super) fn question(&mut self) {
        if matches!(self.verdict, Verdict::Unquestioned) {
            self.verdict = Verdict::Questioned;
        }
    }

    /// Returns whether it would be news that the newest version decrypts a ticket from the time `issued`.
    pub(super) fn learns_from_ticket(&self, issued: i64) -> bool {
        self.is_pending() || matches!(self.verdict, Verdict::Rejected { since, .. } if issued > since)
    }

    /// Returns the newest version if it should be tested at the KDC now.
    pub(super) fn begin_test(&mut self, now: Instant) -> Option<Arc<Keytab>> {
        let pause = match self.verdict {
            Verdict::Unquestioned => return None,
            Verdict::Questioned => TEST_PAUSE,
            Verdict::Rejected { .. } => REJECTED_PAUSE,
        };
        if self.tested.is_some_and(|at| now.since(at) < pause) {
            return None;
        }
        self.tested = Some(now);
        Some(self.newest())
    }

    /// Discards the previous versions if `keys` are the newest.
    pub(super) fn confirm(&mut self, keys: &Arc<Keytab>) {
        if *keys == self.newest() {
            // Only the tests that a client can cause have to be spaced out.
            let tested = self.tested.filter(|_| !self.is_pending());
            *self = KeyRotation { tested, ..KeyRotation::new(self.newest()) };
        }
    }

    /// `now` is in seconds since the Unix epoch.
    pub(super) fn record_failure(&mut self, keys: &Arc<Keytab>, error: &KrbError, now: i64) {
        if *keys == self.newest() && error.is_wrong_key() {
            self.verdict = Verdict::Rejected { error: error.clone(), since: now };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Instant = Instant(0);

    fn keys(holes: usize) -> Arc<Keytab> {
        Arc::new(Keytab { holes, ..Keytab::default() })
    }

    #[test]
    fn only_the_kdc_can_make_a_key_outdated_and_it_is_rarely_asked() {
        let mut rotation = KeyRotation::new(keys(0));
        assert_eq!(rotation.begin_test(START), None);
        rotation.question();
        assert_eq!((rotation.begin_test(START), rotation.rejection()), (Some(keys(0)), None));
        rotation.confirm(&keys(0));
        rotation.question();
        assert_eq!(rotation.begin_test(START + REJECTED_PAUSE), None);
        assert_eq!(rotation.begin_test(START + TEST_PAUSE), Some(keys(0)));
        rotation.record_failure(&keys(0), &KrbError::wrong_key(String::new()), 100);
        assert!(rotation.rejection().is_some());
        assert!(!rotation.learns_from_ticket(99) && rotation.learns_from_ticket(101));
        rotation.add(keys(1));
        assert_eq!((rotation.begin_test(START + TEST_PAUSE), rotation.rejection()), (Some(keys(1)), None));
    }

    #[test]
    fn an_outage_or_an_unknown_principal_rejects_nothing() {
        for code in [-1_765_328_228, -1_765_328_378] {
            let mut rotation = KeyRotation::new(keys(0));
            (1..=9).for_each(|n| rotation.add(keys(n)));
            assert_eq!(rotation.begin_test(START), Some(keys(9)));
            rotation.record_failure(&keys(9), &KrbError { code, text: String::new() }, 0);
            assert_eq!(rotation.rejection(), None);
            assert_eq!(rotation.versions(), [9, 8, 7, 0].map(keys));
            assert_eq!(rotation.begin_test(START), None);
            assert_eq!(rotation.begin_test(START + TEST_PAUSE), Some(keys(9)));
        }
    }
}
