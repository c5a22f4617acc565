//! Tracks the versions of a keytab from a change until the KDC has confirmed the newest one.
//!
//! A rejection does not prove that a key is wrong, because a replica KDC may lag. All versions therefore
//! decrypt tickets, and the KDC's answers only decide which of them are presented to it.

use std::sync::Arc;
use std::time::Duration;

use super::keytab::Keytab;
use super::krb5_ffi::KrbError;
use crate::types::Instant;

const MAX_VERSIONS: usize = 4;
/// The pause after an attempt that said nothing about the key.
const INCONCLUSIVE_PAUSE: Duration = Duration::from_secs(60);
/// The pause once every version has been rejected. It exceeds the usual windows of lockout policies.
const REJECTED_PAUSE: Duration = Duration::from_secs(3600);

#[derive(Debug)]
enum Verdict {
    Untested,
    Inconclusive(Instant),
    Rejected(Instant, KrbError),
}

#[derive(Debug)]
struct Version {
    keys: Arc<Keytab>,
    verdict: Verdict,
}

#[derive(Debug)]
pub(super) struct KeyRotation {
    /// Newest first, and never empty.
    versions: Vec<Version>,
    /// The keys of all versions.
    merged: Arc<Keytab>,
}

impl KeyRotation {
    pub(super) fn new(keys: Arc<Keytab>) -> KeyRotation {
        KeyRotation {
            merged: Arc::clone(&keys),
            versions: vec![Version { keys, verdict: Verdict::Untested }],
        }
    }

    pub(super) fn newest(&self) -> Arc<Keytab> {
        Arc::clone(&self.versions[0].keys)
    }

    pub(super) fn merged(&self) -> Arc<Keytab> {
        Arc::clone(&self.merged)
    }

    pub(super) fn is_pending(&self) -> bool {
        self.versions.len() > 1
    }

    pub(super) fn add(&mut self, keys: Arc<Keytab>) {
        if keys == self.newest() {
            return;
        }
        self.versions.retain(|version| version.keys != keys);
        if self.versions.len() == MAX_VERSIONS {
            // The oldest version stays, because it may be the only good one.
            self.versions.remove(MAX_VERSIONS - 2);
        }
        let mut merged = Keytab::clone(&keys);
        for entry in self.versions.iter().flat_map(|version| &version.keys.entries) {
            if !merged.entries.contains(entry) {
                merged.entries.push(entry.clone());
            }
        }
        self.merged = Arc::new(merged);
        self.versions.insert(0, Version { keys, verdict: Verdict::Untested });
    }

    /// Returns the error with which the KDC has rejected the newest version.
    pub(super) fn rejection(&self) -> Option<KrbError> {
        match &self.versions[0].verdict {
            Verdict::Rejected(_, error) => Some(error.clone()),
            _ => None,
        }
    }

    /// Returns the newest version if it should be tested at the KDC now.
    pub(super) fn due_for_test(&self, now: Instant) -> Option<Arc<Keytab>> {
        let is_due = match self.versions[0].verdict {
            Verdict::Untested => true,
            Verdict::Inconclusive(at) => now.since(at) >= INCONCLUSIVE_PAUSE,
            Verdict::Rejected(..) => false,
        };
        (is_due && self.is_pending()).then(|| self.newest())
    }

    /// Returns the versions to authenticate with, in order. There is at least one, or else an error.
    pub(super) fn candidates(&self, now: Instant) -> Result<Vec<Arc<Keytab>>, KrbError> {
        let usable = self.versions.iter().filter(|version| !matches!(version.verdict, Verdict::Rejected(..)));
        let usable: Vec<_> = usable.map(|version| Arc::clone(&version.keys)).collect();
        match &self.versions[0].verdict {
            _ if !usable.is_empty() => Ok(usable),
            Verdict::Rejected(at, error) if now.since(*at) < REJECTED_PAUSE => Err(error.clone()),
            _ => Ok(vec![self.newest()]),
        }
    }

    pub(super) fn record_failure(&mut self, keys: &Arc<Keytab>, error: &KrbError, now: Instant) {
        let found = self.versions.iter().position(|version| version.keys == *keys);
        let Some(index) = found.filter(|_| self.is_pending()) else { return };
        if !error.is_wrong_key() {
            self.versions[index].verdict = Verdict::Inconclusive(now);
            return;
        }
        self.versions[index].verdict = Verdict::Rejected(now, error.clone());
        if index > 0 {
            // The KDC may have caught up. This happens only once for each earlier version.
            self.versions[0].verdict = Verdict::Untested;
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
    fn a_rejected_key_is_tried_again_only_when_the_previous_one_stops_working() {
        let wrong = KrbError { code: -1_765_328_360, text: String::new() };
        let later = START + REJECTED_PAUSE;
        let mut rotation = KeyRotation::new(keys(0));
        assert_eq!(rotation.due_for_test(START), None);
        rotation.add(keys(1));
        rotation.record_failure(&keys(1), &wrong, START);
        rotation.add(keys(1));
        assert_eq!(rotation.due_for_test(later), None);
        assert_eq!(rotation.candidates(later), Ok(vec![keys(0)]));
        rotation.record_failure(&keys(0), &wrong, START);
        assert_eq!(rotation.due_for_test(START), Some(keys(1)));
        rotation.record_failure(&keys(1), &wrong, START);
        assert_eq!(rotation.candidates(START), Err(wrong));
        assert_eq!(rotation.candidates(later), Ok(vec![keys(1)]));
    }

    #[test]
    fn an_outage_or_an_unknown_principal_rejects_nothing() {
        for code in [-1_765_328_228, -1_765_328_378] {
            let mut rotation = KeyRotation::new(keys(0));
            (1..=9).for_each(|n| rotation.add(keys(n)));
            rotation.record_failure(&keys(9), &KrbError { code, text: String::new() }, START);
            assert_eq!(rotation.rejection(), None);
            assert_eq!(rotation.candidates(START), Ok([9, 8, 7, 0].map(keys).to_vec()));
            assert_eq!(rotation.due_for_test(START), None);
            assert_eq!(rotation.due_for_test(START + INCONCLUSIVE_PAUSE), Some(keys(9)));
        }
    }
}
