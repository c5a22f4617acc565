//! Reads a krb5.conf with libkrb5's own parser, which resolves its includes.

use std::ffi::{CStr, CString, c_long, c_void};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::ptr::{null, null_mut};

use super::raw::*;
use super::{INVALID, KrbError, error};

/// An owned `profile_t` that was read from at least one file.
pub(in crate::kerberos) struct Profile(*mut c_void);

impl Drop for Profile {
    fn drop(&mut self) {
        // SAFETY: `self.0` comes from a successful `profile_init` in `read`. The type is not `Clone`, so the
        // profile is released exactly once.
        unsafe { profile_release(self.0) }
    }
}

impl Profile {
    /// Parses the files and everything that they include.
    ///
    /// # Errors
    ///
    /// Fails if no file can be read, or if one is invalid or loads a module.
    pub(in crate::kerberos) fn read(paths: &[PathBuf]) -> Result<Profile, KrbError> {
        // An empty name would end the list, and the library does not expect a profile without a file.
        let name = |path: &PathBuf| CString::new(path.as_os_str().as_bytes()).ok().filter(|n| !n.is_empty());
        let names: Option<Vec<_>> = paths.iter().map(name).collect();
        let names = names.filter(|names| !names.is_empty()).ok_or_else(|| error(None, INVALID))?;
        let mut list: Vec<_> = names.iter().map(|name| name.as_ptr()).chain([null()]).collect();
        let mut raw = null_mut();
        // SAFETY: `list` ends with a null pointer, and its other elements point into `names`, which outlives
        // the call. The library only reads them. `raw` is a writable local.
        check(unsafe { profile_init(list.as_mut_ptr(), &mut raw) })?;
        Ok(Profile(raw))
    }

    /// Returns the first file as text, with the contents of the files that it includes.
    pub(in crate::kerberos) fn to_bytes(&self) -> Result<Vec<u8>, KrbError> {
        let mut raw = null_mut();
        // SAFETY: The profile is valid and has a first file. `raw` is a writable local.
        check(unsafe { profile_flush_to_buffer(self.0, &mut raw) })?;
        // SAFETY: The call succeeded, so `raw` is a NUL-terminated string that the library allocated for us.
        // It is copied before it is freed, and is not used afterwards.
        unsafe {
            let bytes = CStr::from_ptr(raw).to_bytes().to_vec();
            profile_free_buffer(self.0, raw);
            Ok(bytes)
        }
    }
}

fn check(code: c_long) -> Result<(), KrbError> {
    if code == 0 { Ok(()) } else { Err(error(None, i32::try_from(code).unwrap_or(INVALID))) }
}
