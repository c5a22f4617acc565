//! Caches the parsed keytab, and reloads it when the file changes.
//!
//! # Invariants
//!
//! * The next authentication sees a replaced keytab. No restart is needed.
//! * A changed file is used if, and only if, a server could start with it. Otherwise the previous keys stay
//!   in use. A key may be installed before the KDC has it.
//! * If the server logs in with the file, the previous keys also stay in use until the KDC has confirmed the
//!   new ones, by accepting them or by issuing a ticket that they decrypt. Any other server might never get that
//!   confirmation, so it uses exactly the keys of the file, as ZooKeeper does.
//! * Accepting a ticket never waits for the KDC.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tracing::{info, warn};

use super::errors::KerberosError;
use super::keytab::{self, Keytab, KeytabEntry};
use super::krb5_ffi::{KrbError, MemoryCache, Tgt};
use super::lockout::{self, Comparison};
use super::rotation::KeyRotation;
use crate::control::problem::{Problem, ProblemKind};
use crate::os::clock::{self, unix_seconds};

/// Identifies one version of a file by its device, inode, size and `ctime` (seconds and nanoseconds).
type FileFingerprint = (u64, u64, u64, i64, i64);

/// The keytabs that this process uses: for clients, for members in both directions, and for HTTP.
static OPEN: Mutex<Vec<Weak<KeytabFile>>> = Mutex::new(Vec::new());

fn open_files() -> Vec<Arc<KeytabFile>> {
    OPEN.lock().iter().filter_map(Weak::upgrade).collect()
}

/// Reloads the keytabs in use, and returns their problems. Without this, a keytab that is needed only for
/// elections would not be read until it is too late. May block on the KDC.
///
/// Calls `on_new_key` when a test shows that the KDC uses the key of a changed keytab.
pub(crate) fn poll_keytabs(on_new_key: fn()) -> Vec<Problem> {
    open_files().iter().flat_map(|file| file.poll(on_new_key)).collect()
}

pub(super) fn has_keytab() -> bool {
    !open_files().is_empty()
}

/// A keytab file and its last usable contents.
#[derive(Debug)]
pub(super) struct KeytabFile {
    path: PathBuf,
    /// The principal or the service name that the file must have a key for.
    principal: String,
    is_for_login: AtomicBool,
    cached: Mutex<CachedKeys>,
}

#[derive(Debug)]
struct CachedKeys {
    keys: KeyRotation,
    /// The version of the file that has the newest keys, or `None` while the file is refused.
    source: Option<FileFingerprint>,
    /// When that version was read, in seconds since the Unix epoch.
    loaded_at: i64,
}

impl KeytabFile {
    /// Reads the keytab. All users of one path and principal share the result, and thus the KDC's answers.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read, is not a valid keytab, or has no key for `principal`.
    pub(super) fn open(path: &Path, principal: &str) -> Result<Arc<KeytabFile>, KerberosError> {
        let cached = load(path, principal)?;
        let mut open = OPEN.lock();
        let is_same = |file: &Arc<KeytabFile>| file.path == path && file.principal == principal;
        if let Some(file) = open.iter().filter_map(Weak::upgrade).find(is_same) {
            return Ok(file);
        }
        let file = Arc::new(KeytabFile {
            path: path.to_owned(),
            principal: principal.to_owned(),
            is_for_login: AtomicBool::new(false),
            cached: Mutex::new(cached),
        });
        open.retain(|file| file.strong_count() > 0);
        open.push(Arc::downgrade(&file));
        Ok(file)
    }

    /// Like [`KeytabFile::open`], for a keytab with which this process obtains its own tickets.
    pub(super) fn open_for_login(path: &Path, principal: &str) -> Result<Arc<KeytabFile>, KerberosError> {
        KeytabFile::open(path, principal).inspect(|file| file.is_for_login.store(true, Relaxed))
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
            cached.loaded_at = loaded.loaded_at;
            // The settings for logging in and for accepting tickets may spell the principal differently.
            if open_files().iter().any(|file| file.path == self.path && file.is_for_login.load(Relaxed)) {
                cached.keys.add(loaded.keys.newest());
            } else {
                cached.keys.replace(loaded.keys.newest());
            }
            info!(path = %self.path.display(), principal = self.principal, "loaded the changed keytab");
        }
        Ok(cached.keys.newest())
    }

    /// Obtains a ticket-granting ticket with the newest keys that work. Blocks on the KDC.
    pub(super) fn login(&self, principal: &str) -> Result<(MemoryCache, Tgt), KrbError> {
        let _ = self.refresh();
        let versions = self.cached.lock().keys.versions().to_vec();
        let mut errors = Vec::new();
        for keys in &versions {
            match lockout::login(principal, keys).inspect(|_| self.confirm(keys)) {
                Err(error) if !error.is_kdc_unreachable() => {
                    self.record_failure(keys, &error);
                    errors.push(error);
                }
                result => return result,
            }
        }
        Err(errors.swap_remove(0))
    }

    /// Reloads the file, tests its keys if they are in question, and returns its problems.
    fn poll(&self, on_new_key: fn()) -> Vec<Problem> {
        let refusal = self.refresh().err().map(|why| Problem::caused_by(ProblemKind::KeytabRejected, why));
        let due = self.cached.lock().keys.begin_test(clock::mono());
        if let Some(keys) = due {
            self.test(&keys, on_new_key);
        }
        let keys = &self.cached.lock().keys;
        let rejection = keys.rejection().map(|error| {
            let what =
                format!("the KDC rejects the key of {} in {}: {error}", self.principal, self.path.display());
            if !keys.is_pending() {
                return Problem::caused_by(ProblemKind::KeytabOutdated, what);
            }
            let remedy = "export the keytab again, unless the KDC has yet to receive the key";
            Problem::caused_by(ProblemKind::KeytabRejected, KerberosError::config(what, remedy))
        });
        refusal.into_iter().chain(rejection).collect()
    }

    fn test(&self, keys: &Arc<Keytab>, on_new_key: fn()) {
        match lockout::test(&self.own_key(keys).principal(), keys) {
            Comparison::Same => {
                let was_pending = self.cached.lock().keys.is_pending();
                self.confirm(keys);
                if was_pending {
                    on_new_key();
                }
            }
            Comparison::Different => self.record_failure(keys, &lockout::mismatch()),
            Comparison::Unknown => {}
        }
    }

    fn record_failure(&self, keys: &Arc<Keytab>, error: &KrbError) {
        let rotation = &mut self.cached.lock().keys;
        let was_rejected = rotation.rejection().is_some();
        rotation.record_failure(keys, error, unix_seconds());
        if !was_rejected && rotation.rejection().is_some() && rotation.is_pending() {
            warn!(path = %self.path.display(), principal = self.principal, "the KDC rejects the changed keytab: {error}");
        }
    }

    /// Makes the next poll ask the KDC whether it has replaced the key.
    pub(super) fn record_undecryptable_ticket(&self) {
        self.cached.lock().keys.question();
    }

    /// Records an accepted ticket from the time `issued`, which shows the key that the KDC had then.
    /// This is the only evidence while [`lockout::test`] cannot compare the keys.
    pub(super) fn record_accepted_ticket(&self, issued: i64, decrypts: impl Fn(&Keytab) -> bool) {
        let cached = self.cached.lock();
        if !cached.keys.learns_from_ticket(issued) {
            return;
        }
        let newest = cached.keys.newest();
        let merged = cached.keys.merged();
        let previous = cached.keys.versions()[1..].to_vec();
        let is_rejected = cached.keys.rejection().is_some();
        let loaded_at = cached.loaded_at;
        drop(cached);
        let principal = self.own_key(&newest).principal();
        // A ticket that was issued before the file was loaded may use an outdated key, so it confirms the file only
        // if it uses the highest key version of all files. A later ticket uses the KDC's current key, whose version
        // can be lower than before if the principal was deleted and created again.
        let is_recent = issued > loaded_at;
        let highest: Vec<_> = if is_recent { &newest } else { &merged }.newest_keys(&principal).collect();
        let mut keys = Keytab::clone(&newest);
        keys.entries.retain(|entry| highest.contains(&entry));
        if decrypts(&keys) {
            return self.confirm(&newest);
        }
        if !is_recent {
            return;
        }
        if !decrypts(&newest) {
            // Only a previous version has the key, so this client could not authenticate after a restart.
            return self.record_failure(&newest, &lockout::mismatch());
        }
        // The ticket is for another principal or a lower key version, and clients might never use the server's own
        // key. A previous version is not needed if it lacks the KDC's key, or has the same key for logging in.
        let own_key = lockout::key_id(&principal, &newest);
        let is_superseded = |old: &Arc<Keytab>| !decrypts(old) || lockout::key_id(&principal, old) == own_key;
        if !is_rejected && previous.iter().all(is_superseded) {
            self.confirm(&newest);
        }
    }

    /// Discards the previous keys if `keys` are the newest.
    fn confirm(&self, keys: &Arc<Keytab>) {
        let rotation = &mut self.cached.lock().keys;
        let was_pending = rotation.is_pending();
        rotation.confirm(keys);
        if was_pending && !rotation.is_pending() {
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
        .with_file(path)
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
    Ok(CachedKeys { keys: KeyRotation::new(Arc::new(keys)), source, loaded_at: unix_seconds() })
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
