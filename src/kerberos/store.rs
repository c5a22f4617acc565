//! Caches the parsed keytab, and reloads it when the file changes.
//!
//! # Invariants
//!
//! * The next authentication sees a replaced keytab. No restart is needed.
//! * If the file becomes unreadable, callers get an error rather than the cached contents.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::errors::KerberosError;
use super::keytab::{self, Keytab};

/// Identifies one version of a file by its device, inode, size and `ctime` (seconds and nanoseconds).
type FileFingerprint = (u64, u64, u64, i64, i64);

/// A keytab file and its contents as of the last read.
pub(super) struct KeytabFile {
    path: PathBuf,
    cached: Mutex<Option<(FileFingerprint, Arc<Keytab>)>>,
}

impl KeytabFile {
    /// Reads the keytab for the first time.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is not a valid keytab.
    pub(crate) fn open(path: &Path) -> Result<KeytabFile, KerberosError> {
        let file = KeytabFile { path: path.to_path_buf(), cached: Mutex::new(None) };
        let remedy = "check that the path is correct, that the server's user can read the file, and that it is a \
             keytab";
        file.current().map_err(|why| KerberosError::config(why, remedy))?;
        Ok(file)
    }

    /// Returns the current contents of the keytab.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is not a valid keytab. The message includes the path.
    pub(crate) fn current(&self) -> Result<Arc<Keytab>, String> {
        let named = |why: &dyn std::fmt::Display| format!("keytab {}: {why}", self.path.display());
        // Take the fingerprint before reading. If the file changes in between, the stored fingerprint is
        // already out of date, and the next call reads the file again.
        let found = fingerprint(&fs::metadata(&self.path).map_err(|e| named(&e))?);
        if let Some((mark, keytab)) = &*self.cached.lock()
            && *mark == found
        {
            return Ok(Arc::clone(keytab));
        }
        let keytab = Arc::new(keytab::read(&self.path).map_err(|e| named(&e))?);
        *self.cached.lock() = Some((found, Arc::clone(&keytab)));
        Ok(keytab)
    }
}

fn fingerprint(data: &Metadata) -> FileFingerprint {
    (data.dev(), data.ino(), data.len(), data.ctime(), data.ctime_nsec())
}
