//! Caches the parsed keytab, and reloads it when the file changes.
//!
//! # Invariants
//!
//! * The next authentication sees a replaced keytab. No restart is needed.
//! * A changed file is used if, and only if, a server could start with it. Otherwise the previous keys stay
//!   in use. No KDC is asked, so a key may be installed before the KDC has it.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tracing::{info, warn};

use super::errors::KerberosError;
use super::keytab::{self, Keytab, KeytabEntry};

/// Identifies one version of a file by its device, inode, size and `ctime` (seconds and nanoseconds).
type FileFingerprint = (u64, u64, u64, i64, i64);

/// The keytabs that this process uses: for clients, for members in both directions, and for HTTP.
static OPEN: Mutex<Vec<Weak<KeytabFile>>> = Mutex::new(Vec::new());

/// Reloads the keytabs in use, and returns the reason for each file that is refused. Without this, a keytab
/// that is needed only for elections would not be read until it is too late.
pub(crate) fn poll_keytabs() -> Vec<KerberosError> {
    let open: Vec<_> = OPEN.lock().iter().filter_map(Weak::upgrade).collect();
    open.iter().filter_map(|file| file.refresh().err()).collect()
}

/// A keytab file and its last usable contents.
#[derive(Debug)]
pub(super) struct KeytabFile {
    path: PathBuf,
    /// The principal or the service name that the file must have a key for.
    principal: String,
    cached: Mutex<CachedKeys>,
}

#[derive(Debug)]
struct CachedKeys {
    keys: Arc<Keytab>,
    /// The version of the file that has these keys, or `None` while the file is refused.
    source: Option<FileFingerprint>,
}

impl KeytabFile {
    /// Reads the keytab for the first time.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read, is not a valid keytab, or has no key for `principal`.
    pub(super) fn open(path: &Path, principal: &str) -> Result<Arc<KeytabFile>, KerberosError> {
        let cached = Mutex::new(load(path, principal)?);
        let file = Arc::new(KeytabFile { path: path.to_owned(), principal: principal.to_owned(), cached });
        let mut open = OPEN.lock();
        open.retain(|file| file.strong_count() > 0);
        open.push(Arc::downgrade(&file));
        Ok(file)
    }

    /// Returns the newest usable keys.
    pub(super) fn current(&self) -> Arc<Keytab> {
        self.refresh().unwrap_or_else(|_| Arc::clone(&self.cached.lock().keys))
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
            });
            *cached = loaded?;
            info!(path = %self.path.display(), principal = self.principal, "loaded the changed keytab");
        }
        Ok(Arc::clone(&cached.keys))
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
    Ok(CachedKeys { keys: Arc::new(keys), source })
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
