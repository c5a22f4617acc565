//! The file `oxkeeper/session-secret`, which holds the [automatic secret](AutomaticSecret).
//!
//! It is outside `version-2`, so it survives a repair or a restore, and is not part of a backup.

use super::error::{Result, StorageError};
use super::names::{self, Dirs};
use crate::disk::{Disk, Durable};
use crate::types::session_secret::AutomaticSecret;
use std::io;

const MAX_BYTES: usize = 4096;

/// Returns `None` if there is no file.
pub fn load<D: Disk>(disk: &D, dirs: &Dirs) -> Result<Option<AutomaticSecret>> {
    let path = dirs.oxkeeper().join(names::SESSION_SECRET);
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "it does not contain a secret");
    match disk
        .read_small(&path, MAX_BYTES)
        .and_then(|text| AutomaticSecret::decode(&text).ok_or_else(damaged))
    {
        Ok(secret) => Ok(Some(secret)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(StorageError::io("cannot read", &path, &e)),
    }
}

pub fn store<D: Disk>(disk: &D, dirs: &Dirs, secret: AutomaticSecret) -> Result<Durable<AutomaticSecret>> {
    let path = dirs.oxkeeper().join(names::SESSION_SECRET);
    let synced = disk.replace_with(&path, secret.encode().as_bytes(), D::create_private);
    Ok(Durable::new(secret, &synced.map_err(|e| StorageError::io("cannot write", &path, &e))?))
}
