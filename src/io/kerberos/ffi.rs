//! Safe wrappers for the MIT Kerberos functions that the `libgssapi` crate does not provide: acquiring
//! credentials from a named keytab or cache, and encrypting and decrypting with a raw key. This module also
//! selects the krb5.conf that the library reads. The wrappers for tickets and ticket caches are in
//! [`super::krb5_ffi`].
//!
//! # Invariants
//!
//! * The functions that this module exports are safe to call in any order and from any thread.
//! * The environment is modified only while the process has a single thread.
//! * No C pointer leaves this module, except for credential handles, which are owned by a [`Cred`].
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, OsStr, c_int, c_uint, c_void};
use std::path::Path;
use std::ptr;

use libgssapi::credential::Cred;
use libgssapi::error::{Error, MajorFlags};
use libgssapi_sys as sys;
use zeroize::Zeroizing;

use super::errors::KerberosError;
use super::krb5_ffi::raw::{
    EncData, Keyblock, Krb5Data, krb5_c_decrypt, krb5_c_encrypt, krb5_c_encrypt_length, krb5_free_context,
    krb5_init_context,
};
use super::token::Encrypted;

/// The object identifier of the Kerberos 5 mechanism, 1.2.840.113554.1.2.2.
const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
/// The object identifier of the name type for `service@host` names, 1.2.840.113554.1.2.1.4.
const HOST_BASED: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04";
/// The major status `GSS_S_FAILURE`.
const FAILURE: u32 = 13 << 16;

/// What a credential will be used for.
#[derive(Clone, Copy, Debug)]
pub(super) enum CredentialUsage<'a> {
    /// Accepting tickets with any key in the keytab.
    Accept,
    /// Accepting tickets for one service on any host. For example, `zookeeper` selects the keys of
    /// `zookeeper/<host>`.
    AcceptAs(&'a str),
    /// Authenticating to a server with the tickets in a cache.
    Initiate,
}

/// Acquires a Kerberos credential.
///
/// `store` may name the keytab (`keytab`), the replay cache (`rcache`) and the ticket cache (`ccache`). Each
/// entry overrides the corresponding environment variable.
///
/// # Errors
///
/// Returns the library's error, or `GSS_S_FAILURE` if a value in `store` contains a NUL byte.
pub(super) fn acquire_credential(
    role: CredentialUsage<'_>,
    store: &[(&'static CStr, String)],
) -> Result<Cred, Error> {
    let (usage, service) = match role {
        CredentialUsage::Accept => (sys::GSS_C_ACCEPT, None),
        CredentialUsage::AcceptAs(service) => (sys::GSS_C_ACCEPT, Some(ServiceName::new(service)?)),
        CredentialUsage::Initiate => (sys::GSS_C_INITIATE, None),
    };
    let values = store.iter().map(|(_, value)| CString::new(value.as_str())).collect::<Result<Vec<_>, _>>();
    let values = values.map_err(|_| Error { major: MajorFlags::from_bits_retain(FAILURE), minor: 0 })?;
    let mut elements: Vec<_> = store
        .iter()
        .zip(&values)
        .map(|((key, _), value)| sys::gss_key_value_element_desc { key: key.as_ptr(), value: value.as_ptr() })
        .collect();
    let count = u32::try_from(elements.len()).unwrap_or(0);
    let set = sys::gss_key_value_set_desc { count, elements: elements.as_mut_ptr() };
    let length = u32::try_from(KERBEROS.len()).unwrap_or(0);
    let mut mechanism = sys::gss_OID_desc { length, elements: KERBEROS.as_ptr().cast_mut().cast() };
    let mut mechanisms = sys::gss_OID_set_desc { count: 1, elements: &mut mechanism };
    let (mut minor, mut cred): (u32, sys::gss_cred_id_t) = (0, ptr::null_mut());
    // SAFETY: The arguments meet the requirements of `gss_acquire_cred_from` (`gssapi_ext.h`):
    //
    // * `minor` and `cred` are writable locals, and they are the only memory of ours that the function writes
    //   to.
    // * The name is null, which is allowed, or a valid handle owned by `service`, which outlives the call.
    // * `mechanisms` points to exactly one OID, the local `mechanism`, which points to the static `KERBEROS`
    //   and has its length. The bytes are only read, despite the `cast_mut`.
    // * `set.count` is at most `elements.len()`. Each element points to a `'static` C string and to a
    //   `CString` in `values`. Both vectors outlive the call.
    // * The last two arguments are optional outputs and may be null.
    //
    // The library copies whatever it keeps, so no pointer is used after the call.
    let major = unsafe {
        sys::gss_acquire_cred_from(
            &mut minor,
            service.as_ref().map_or(ptr::null_mut(), |name| name.0),
            u32::MAX,
            &mut mechanisms,
            usage as c_int,
            &set,
            &mut cred,
            ptr::null_mut(),
            ptr::null_mut(),
        )
    };
    if major != sys::GSS_S_COMPLETE {
        return Err(Error { major: MajorFlags::from_bits_retain(major), minor });
    }
    // SAFETY: `Cred::from_c` requires sole ownership of the handle. The successful call above has just
    // created `cred`, and it is neither stored nor used anywhere else.
    Ok(unsafe { Cred::from_c(cred) })
}

/// An owned GSSAPI name for a host-based service. The host is omitted, so that the name matches any host.
struct ServiceName(sys::gss_name_t);

impl ServiceName {
    fn new(service: &str) -> Result<ServiceName, Error> {
        let mut text =
            sys::gss_buffer_desc { length: service.len(), value: service.as_ptr().cast_mut().cast() };
        let length = u32::try_from(HOST_BASED.len()).unwrap_or(0);
        let mut kind = sys::gss_OID_desc { length, elements: HOST_BASED.as_ptr().cast_mut().cast() };
        let (mut minor, mut name): (u32, sys::gss_name_t) = (0, ptr::null_mut());
        // SAFETY: `text` points to the bytes of `service` and `kind` to the static `HOST_BASED`, each with
        // its real length, and both outlive the call. `gss_import_name` only reads these bytes, despite the
        // `cast_mut`, needs no NUL terminator, and copies what it keeps. It writes only to the locals `minor`
        // and `name`.
        let major = unsafe { sys::gss_import_name(&mut minor, &mut text, &mut kind, &mut name) };
        if major != sys::GSS_S_COMPLETE {
            return Err(Error { major: MajorFlags::from_bits_retain(major), minor });
        }
        Ok(ServiceName(name))
    }
}

impl Drop for ServiceName {
    fn drop(&mut self) {
        let mut minor = 0;
        // SAFETY: `self.0` comes from a successful `gss_import_name` in `new`. `ServiceName` is not `Clone`
        // and the handle is released nowhere else, so it is released exactly once. `minor` is a writable
        // local.
        let _ = unsafe { sys::gss_release_name(&mut minor, &mut self.0) };
    }
}

/// Key usage numbers (RFC 4120, section 7.5.1).
#[derive(Clone, Copy, Debug)]
pub(super) enum KeyUsage {
    /// The encrypted timestamp with which a client pre-authenticates to the KDC.
    Timestamp = 1,
    /// The encrypted part of a ticket.
    Ticket = 2,
    /// The encrypted part of an AS-REP.
    AsReply = 3,
    /// The authenticator of an AP-REQ.
    Authenticator = 11,
}

/// Decrypts `data` with `key`. Returns `None` if the key is wrong, the data was modified, or the library does
/// not support the encryption type.
pub(super) fn decrypt(key: &[u8], usage: KeyUsage, data: &Encrypted<'_>) -> Option<Zeroizing<Vec<u8>>> {
    let magic = 0;
    let length = c_uint::try_from(data.cipher.len()).ok()?;
    // The plaintext is never longer than the ciphertext. It may contain a session key, so it is zeroed on
    // drop.
    let mut plain = Zeroizing::new(vec![0; data.cipher.len()]);
    let key = Keyblock {
        magic,
        enctype: data.enctype,
        length: c_uint::try_from(key.len()).ok()?,
        contents: key.as_ptr().cast_mut(),
    };
    let ciphertext = Krb5Data { magic, length, data: data.cipher.as_ptr().cast_mut().cast() };
    let input = EncData { magic, enctype: data.enctype, kvno: 0, ciphertext };
    let mut output = Krb5Data { magic, length, data: plain.as_mut_ptr().cast() };
    CONTEXT.with(|context| {
        let context = context.as_ref()?;
        // SAFETY: `Keyblock`, `EncData` and `Krb5Data` are `#[repr(C)]` equivalents of `krb5_keyblock`,
        // `krb5_enc_data` and `krb5_data`.
        //
        // * `key` and `input` point to the caller's slices, with their real lengths. `krb5_c_decrypt` takes
        //   both as `const` and only reads the bytes, despite the `cast_mut`.
        // * `output` points to `plain`, which has `length` bytes and is not otherwise accessed during the
        //   call. The function writes at most `output.length` bytes and then sets that field to the number
        //   written.
        // * The cipher state is optional and may be null.
        // * The context is valid and thread-local, so no other thread uses it.
        let code = unsafe { krb5_c_decrypt(context.0, &key, usage as i32, ptr::null(), &input, &mut output) };
        (code == 0).then_some(())
    })?;
    plain.truncate(usize::try_from(output.length).ok()?);
    Some(plain)
}

/// Encrypts `plain` with `key`. Returns `None` if the library does not support the encryption type or the key
/// is not valid for it.
pub(super) fn encrypt(enctype: i32, key: &[u8], usage: KeyUsage, plain: &[u8]) -> Option<Vec<u8>> {
    let magic = 0;
    let length = c_uint::try_from(plain.len()).ok()?;
    let key = Keyblock {
        magic,
        enctype,
        length: c_uint::try_from(key.len()).ok()?,
        contents: key.as_ptr().cast_mut(),
    };
    let input = Krb5Data { magic, length, data: plain.as_ptr().cast_mut().cast() };
    CONTEXT.with(|context| {
        let context = context.as_ref()?;
        let mut size = 0_usize;
        // SAFETY: The context is valid and thread-local, so no other thread uses it. The only other pointer
        // is to the writable local `size`.
        let code = unsafe { krb5_c_encrypt_length(context.0, enctype, plain.len(), &mut size) };
        if code != 0 {
            return None;
        }
        let mut cipher = vec![0_u8; size];
        let length = c_uint::try_from(size).ok()?;
        let ciphertext = Krb5Data { magic, length, data: cipher.as_mut_ptr().cast() };
        let mut output = EncData { magic, enctype, kvno: 0, ciphertext };
        // SAFETY: `Keyblock`, `Krb5Data` and `EncData` are `#[repr(C)]` equivalents of `krb5_keyblock`,
        // `krb5_data` and `krb5_enc_data`.
        //
        // * `key` and `input` point to the caller's slices, with their real lengths. `krb5_c_encrypt` takes
        //   both as `const` and only reads the bytes, despite the `cast_mut`.
        // * `output.ciphertext` points to `cipher`, which has `length` bytes and is not otherwise accessed
        //   during the call. The function writes at most that many bytes and then sets the length to the
        //   number written.
        // * The cipher state is optional and may be null.
        // * The context is valid and thread-local, so no other thread uses it.
        let code = unsafe { krb5_c_encrypt(context.0, &key, usage as i32, ptr::null(), &input, &mut output) };
        if code != 0 {
            return None;
        }
        cipher.truncate(usize::try_from(output.ciphertext.length).ok()?);
        Some(cipher)
    })
}

/// Makes libkrb5 read its configuration from `path`. This is the equivalent of Java's
/// `java.security.krb5.conf`.
///
/// For GSSAPI calls, the file can be selected only through the environment variable `KRB5_CONFIG`. Call this
/// function at startup, before any thread is spawned.
///
/// # Errors
///
/// Fails if the process has more than one thread, or if its threads cannot be counted. The environment is
/// then unchanged.
pub fn use_krb5_conf(path: &Path) -> Result<(), KerberosError> {
    if std::env::var_os("KRB5_CONFIG").is_some_and(|chosen| chosen == path) {
        return Ok(());
    }
    let threads = count_threads().map_err(|error| {
        let what = format!("java.security.krb5.conf cannot be applied without /proc/self/task: {error}");
        KerberosError::config(what, "mount /proc, or set KRB5_CONFIG to the same file")
    })?;
    if threads != 1 {
        let what = format!("it is too late to select a krb5.conf: the process already has {threads} threads");
        return Err(KerberosError::bug(what));
    }
    // SAFETY: `set_var` is sound if no other thread accesses the environment at the same time.
    // `/proc/self/task` has just listed exactly one thread, which must be the current one. Only this thread
    // could have spawned another since then, and the code in between does not.
    #[allow(clippy::disallowed_methods)] // the process is single-threaded here
    unsafe {
        std::env::set_var(OsStr::new("KRB5_CONFIG"), path);
    }
    Ok(())
}

pub(super) fn count_threads() -> std::io::Result<usize> {
    std::fs::read_dir("/proc/self/task").map(Iterator::count)
}

/// An owned `krb5_context`. The raw pointer makes this type neither `Send` nor `Sync`, so it stays on the
/// thread that created it.
struct ThreadContext(*mut c_void);

impl ThreadContext {
    fn new() -> Option<ThreadContext> {
        let mut context = ptr::null_mut();
        // SAFETY: `context` is a writable local. `krb5_init_context` stores a new context in it on success,
        // and leaves it null on failure.
        let code = unsafe { krb5_init_context(&mut context) };
        (code == 0 && !context.is_null()).then(|| ThreadContext(context))
    }
}

impl Drop for ThreadContext {
    fn drop(&mut self) {
        // SAFETY: `self.0` was set by `krb5_init_context` in `new`. The type is not `Clone` and the context
        // is freed nowhere else, so it is freed exactly once.
        unsafe { krb5_free_context(self.0) }
    }
}

thread_local! {
    /// The context for `encrypt` and `decrypt`, or `None` if it could not be created. Each thread has its
    /// own, because a libkrb5 context is not thread-safe.
    static CONTEXT: Option<ThreadContext> = ThreadContext::new();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_ciphertext_is_not_decrypted() {
        for (enctype, length) in [(18, 32), (17, 16), (20, 32), (23, 16), (4711, 3), (18, 0)] {
            for size in [0, 1, 15, 16, 28, 64, 1000] {
                let data = Encrypted { enctype, kvno: None, cipher: &vec![5; size] };
                assert!(decrypt(&vec![7; length], KeyUsage::Ticket, &data).is_none(), "{enctype} {size}");
            }
        }
    }

    #[test]
    fn only_the_right_key_decrypts() {
        for (enctype, length) in [(18, 32), (17, 16), (20, 32)] {
            let cipher = encrypt(enctype, &vec![7; length], KeyUsage::Timestamp, b"now").unwrap();
            let data = Encrypted { enctype, kvno: None, cipher: &cipher };
            let plain = decrypt(&vec![7; length], KeyUsage::Timestamp, &data).unwrap();
            assert_eq!(plain.get(..3), Some(&b"now"[..]));
            assert!(decrypt(&vec![8; length], KeyUsage::Timestamp, &data).is_none());
        }
        assert!(encrypt(18, &[7; 3], KeyUsage::Timestamp, b"now").is_none());
        assert!(encrypt(4711, &[7; 16], KeyUsage::Timestamp, b"now").is_none());
    }

    #[test]
    fn the_environment_of_a_threaded_process_is_left_alone() {
        let other = std::thread::spawn(std::thread::park);
        let before = std::env::var_os("KRB5_CONFIG");
        assert!(use_krb5_conf(Path::new("/nowhere/krb5.conf")).is_err());
        assert_eq!(std::env::var_os("KRB5_CONFIG"), before);
        other.thread().unpark();
        other.join().unwrap();
    }
}
