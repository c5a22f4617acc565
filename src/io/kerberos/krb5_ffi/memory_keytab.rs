//! Gives libkrb5 keys from this process's memory, so that it never reads a keytab that has not been validated.

use std::ffi::{c_uint, c_void};
use std::ptr::null_mut;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::raw::{Keyblock, RawKeytabEntry, krb5_kt_add_entry, krb5_kt_remove_entry, krb5_kt_resolve};
use super::{Krb5Context, KrbError, c_text, close_keytab};
use crate::kerberos::keytab::{Keytab, KeytabEntry};

/// `krb5_kt_add_entry` or `krb5_kt_remove_entry`.
type EntryFn = unsafe extern "C" fn(*mut c_void, *mut c_void, *mut RawKeytabEntry) -> i32;

/// A keytab of the type `MEMORY`. It exists for as long as a handle to it is open.
///
/// The library's cursors do not survive the removal of an entry. This value must therefore stay borrowed
/// during every library call that reads the keytab, whether by its name or through a credential.
pub(in crate::kerberos) struct MemoryKeytab {
    name: String,
    handle: *mut c_void,
    keys: Arc<Keytab>,
}

// SAFETY: A keytab handle belongs to no context and no thread. libkrb5 shares it within the process.
unsafe impl Send for MemoryKeytab {}
// SAFETY: Only methods that take `&mut self` use the handle.
unsafe impl Sync for MemoryKeytab {}

impl MemoryKeytab {
    pub(in crate::kerberos) fn new(keys: &Arc<Keytab>) -> Result<MemoryKeytab, KrbError> {
        static CREATED: AtomicU64 = AtomicU64::new(0);
        let name = format!("MEMORY:oxkeeper-{}", CREATED.fetch_add(1, Relaxed));
        let text = c_text(&name)?;
        let context = Krb5Context::new()?;
        let mut handle = null_mut();
        // SAFETY: The context is valid, `text` outlives the call, and `handle` is a writable local.
        context.check(unsafe { krb5_kt_resolve(context.0, text.as_ptr(), &mut handle) })?;
        let mut keytab = MemoryKeytab { name, handle, keys: Arc::default() };
        keytab.replace(keys)?;
        Ok(keytab)
    }

    pub(in crate::kerberos) fn name(&self) -> &str {
        &self.name
    }

    pub(in crate::kerberos) fn keys(&self) -> &Arc<Keytab> {
        &self.keys
    }

    /// Replaces all keys. After an error, the keytab is unchanged.
    pub(in crate::kerberos) fn replace(&mut self, keys: &Arc<Keytab>) -> Result<(), KrbError> {
        let context = Krb5Context::new()?;
        for entry in &std::mem::replace(&mut self.keys, Arc::clone(keys)).entries {
            self.apply(&context, krb5_kt_remove_entry, entry);
        }
        // The library adds at the front, and the order decides among principals that share a key.
        for entry in keys.entries.iter().rev() {
            self.apply(&context, krb5_kt_add_entry, entry);
        }
        Ok(())
    }

    /// Skips an entry that the library cannot represent, which must not make the others unusable.
    fn apply(&mut self, context: &Krb5Context, operation: EntryFn, entry: &KeytabEntry) {
        let Ok(principal) = context.parse_principal(&entry.principal()) else { return };
        let Ok(length) = c_uint::try_from(entry.key.len()) else { return };
        let mut raw = RawKeytabEntry {
            magic: 0,
            principal: principal.raw,
            timestamp: entry.written.cast_signed(),
            vno: entry.kvno,
            key: Keyblock {
                magic: 0,
                enctype: entry.enctype,
                length,
                contents: entry.key.as_ptr().cast_mut(),
            },
        };
        // SAFETY: The context is valid and the handle is open. `raw` points to a principal and to a key of
        // `length` bytes, which outlive the call. Both functions only read them, and copy what they keep.
        let _ = unsafe { operation(context.0, self.handle, &mut raw) };
    }
}

impl Drop for MemoryKeytab {
    fn drop(&mut self) {
        let Ok(context) = Krb5Context::new() else { return };
        // SAFETY: The context is valid, and the handle is open and is not used again. A credential that names
        // this keytab holds its own reference inside libkrb5.
        unsafe { close_keytab(context.0, self.handle) }
    }
}
