//! Caches the parsed keytab, and reloads it when the file changes.
//!
//! # Invariants
//!
//! * The next authentication sees a replaced keytab. No restart is needed.
//! * A changed file is used if, and only if, a server could start with it. Otherwise the previous keys stay
//!   in use. A key may be installed before the KDC has it.
//! * The previous keys also stay in use until the KDC has confirmed the new ones, by accepting them or by
//!   issuing a ticket that they decrypt. Accepting a ticket never waits for the KDC.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tracing::{info, warn};

use super::errors::KerberosError;
use super::keytab::{self, Keytab, KeytabEntry};
use super::krb5_ffi::{self, KrbError, MemoryCache, Tgt};
use super::rotation::KeyRotation;
use crate::os::clock;

/// Identifies one version of a file by its device, inode, size and `ctime` (seconds and nanoseconds).
type FileFingerprint = (u64, u64, u64, i64, i64);

/// The keytabs that this process uses: for clients, for members in both directions, and for HTTP.
static OPEN: Mutex<Vec<Weak<KeytabFile>>> = Mutex::new(Vec::new());

/// Reloads the keytabs in use, and returns the reason for each file that is refused. Without this, a keytab
/// that is needed only for elections would not be read until it is too late. May block on the KDC.
pub(crate) fn poll_keytabs() -> Vec<KerberosError> {
    let open: Vec<_> = OPEN.lock().iter().filter_map(Weak::upgrade).collect();
    open.iter().filter_map(|file| file.refresh().and_then(|_| file.test_at_kdc()).err()).collect()
}

/// A keytab file and its last usable contents.
#[derive(Debug)]
pub(super) struct KeytabFile {
    path: PathBuf,
    /// The principal or the service name that the file must have a key for.
    principal: String,
    cached: Mutex<CachedKeys>,
    /// Held while unconfirmed keys are presented, so that two threads do not both try a wrong one. It is
    /// locked before `cached`.
    kdc_turn: Mutex<()>,
}

#[derive(Debug)]
struct CachedKeys {
    keys: KeyRotation,
    /// The version of the file that has the newest keys, or `None` while the file is refused.
    source: Option<FileFingerprint>,
}

impl KeytabFile {
    /// Reads the keytab. All users of one path and principal share the result, and thus the KDC's answers.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read, is not a valid keytab, or has no key for `principal`.
    pub(super) fn open(path: &Path, principal: &str) -> Result<Arc<KeytabFile>, KerberosError> {
        let cached = Mutex::new(load(path, principal)?);
        let mut open = OPEN.lock();
        let is_same = |file: &Arc<KeytabFile>| file.path == path && file.principal == principal;
        if let Some(file) = open.iter().filter_map(Weak::upgrade).find(is_same) {
            return Ok(file);
        }
        let file = Arc::new(KeytabFile {
            path: path.to_owned(),
            principal: principal.to_owned(),
            cached,
            kdc_turn: Mutex::new(()),
        });
        open.retain(|file| file.strong_count() > 0);
        open.push(Arc::downgrade(&file));
        Ok(file)
    }

    /// Returns the newest usable keys, followed by the previous ones that are still in use.
    pub(super) fn current(&self) -> Arc<Keytab> {
        let _ = self.refresh();
        self.cached.lock().keys.merged()
    }

    /// Returns the keys that the file has now, or the reason why it is refused.
    pub(super) fn refresh(&self) -> Result<Arc<Keytab>, KerberosError> {
        let found = fs::metadata(&self.path).ok().map(|data| fingerprint(&data));
        let mut cached = self.cached.lock();
        if found.is_none() || found != cached.source {
            let loaded = load(&self.path, &self.principal).inspect_err(|why| {
                if cached.source.take().is_some() {
                    warn!("{why}; the previously loaded keys remain in use");
                }
            })?;
            cached.source = loaded.source;
            cached.keys.add(loaded.keys.newest());
            info!(path = %self.path.display(), principal = self.principal, "loaded the changed keytab");
        }
        Ok(cached.keys.newest())
    }

    /// Obtains a ticket-granting ticket with the newest keys that work. Blocks on the KDC.
    pub(super) fn login(&self, principal: &str) -> Result<(MemoryCache, Tgt), KrbError> {
        if self.refresh().is_ok() && !self.cached.lock().keys.is_pending() {
            return krb5_ffi::login(principal, &self.path);
        }
        let _turn = self.kdc_turn.lock();
        let candidates = self.cached.lock().keys.candidates(clock::mono())?;
        let (first, others) = candidates.split_first().expect("there is at least one candidate");
        let mut result = self.present(principal, first);
        for keys in others {
            if result.as_ref().is_err_and(|error| !error.is_kdc_unreachable()) {
                result = self.present(principal, keys);
            }
        }
        match result {
            // The rejection of a previous key gives the newest one another chance.
            Err(error) => self.present_if_due().unwrap_or(Err(error)),
            granted => granted,
        }
    }

    /// Fails if the KDC has rejected the changed file.
    fn test_at_kdc(&self) -> Result<(), KerberosError> {
        if let Some(_turn) = self.kdc_turn.try_lock() {
            let _ = self.present_if_due();
        }
        let Some(error) = self.cached.lock().keys.rejection() else { return Ok(()) };
        Err(KerberosError::config(
            format!("the KDC rejects the key of {} in {}: {error}", self.principal, self.path.display()),
            "export the keytab again, unless the KDC has yet to receive the key",
        ))
    }

    fn present_if_due(&self) -> Option<Result<(MemoryCache, Tgt), KrbError>> {
        let keys = self.cached.lock().keys.due_for_test(clock::mono())?;
        Some(self.present(&self.own_key(&keys).principal(), &keys))
    }

    /// Authenticates with `keys`, and records the KDC's answer.
    fn present(&self, principal: &str, keys: &Arc<Keytab>) -> Result<(MemoryCache, Tgt), KrbError> {
        krb5_ffi::login_with_keys(principal, keys).inspect(|_| self.confirm(keys)).inspect_err(|error| {
            let mut cached = self.cached.lock();
            cached.keys.record_failure(keys, error, clock::mono());
            if error.is_wrong_key() && cached.keys.rejection().is_some() {
                warn!(path = %self.path.display(), principal, "the KDC rejects the changed keytab: {error}");
            }
        })
    }

    /// Confirms a changed file if its newest key `decrypts` a ticket that has been accepted. This is the only
    /// evidence for an Active Directory service principal name, which cannot authenticate by itself.
    pub(super) fn confirm_by_ticket(&self, decrypts: impl FnOnce(&Keytab) -> bool) {
        let cached = self.cached.lock();
        if !cached.keys.is_pending() {
            return;
        }
        let newest = cached.keys.newest();
        let merged = cached.keys.merged();
        drop(cached);
        let own = self.own_key(&newest);
        let is_own = |entry: &KeytabEntry| entry.name == own.name && entry.realm == own.realm;
        // An old ticket must not confirm an outdated file.
        let highest = merged.entries.iter().filter(|entry| is_own(entry)).map(|entry| entry.kvno).max();
        let mut keys = Keytab::clone(&newest);
        keys.entries.retain(|entry| is_own(entry) && Some(entry.kvno) == highest);
        if decrypts(&keys) {
            self.confirm(&newest);
        }
    }

    /// Discards the previous keys if `keys` are the newest.
    fn confirm(&self, keys: &Arc<Keytab>) {
        let mut cached = self.cached.lock();
        if cached.keys.is_pending() && cached.keys.newest() == *keys {
            cached.keys = KeyRotation::new(Arc::clone(keys));
            info!(path = %self.path.display(), principal = self.principal, "the KDC confirmed the changed keytab");
        }
    }

    /// Returns a key of the configured principal. `keys` must have come from this file.
    pub(super) fn own_key<'k>(&self, keys: &'k Keytab) -> &'k KeytabEntry {
        find_key(keys, &self.principal).expect("a keytab without the principal is never loaded")
    }
}

fn load(path: &Path, principal: &str) -> Result<CachedKeys, KerberosError> {
    let unusable = |why: &dyn std::fmt::Display| {
        KerberosError::config(
            format!("keytab {}: {why}", path.display()),
            "check that the path is correct, that the server's user can read the file, and that it is a keytab",
        )
    };
    // Take the fingerprint before reading. If the file changes in between, the next call reads it again.
    let source = Some(fingerprint(&fs::metadata(path).map_err(|e| unusable(&e))?));
    let keys = keytab::read(path).map_err(|e| unusable(&e))?;
    if find_key(&keys, principal).is_none() {
        let held = keys.principals().join(", ");
        let held = if held.is_empty() { "no keys" } else { &held };
        return Err(KerberosError::config(
            format!("the keytab {} has no key for {principal}; it contains {held}", path.display()),
            "export that principal to the keytab, or correct the configured principal",
        ));
    }
    Ok(CachedKeys { keys: KeyRotation::new(Arc::new(keys)), source })
}

/// `name` is either a service name or a principal. An exact match is preferred to one that differs in case.
fn find_key<'k>(keys: &'k Keytab, name: &str) -> Option<&'k KeytabEntry> {
    let exact = keys.entries.iter().find(|entry| entry.primary() == name);
    exact
        .or_else(|| keys.find_principal(name))
        .or_else(|| keys.entries.iter().find(|entry| entry.primary().eq_ignore_ascii_case(name)))
}

fn fingerprint(data: &Metadata) -> FileFingerprint {
    (data.dev(), data.ino(), data.len(), data.ctime(), data.ctime_nsec())
}
