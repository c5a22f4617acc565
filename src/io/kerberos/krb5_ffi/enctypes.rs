//! Asks libkrb5 for the lists of encryption types in `krb5.conf`.
//!
//! The defaults, the known names and the types that count as weak differ between releases and distributions, so only
//! the installed library can say what a list means.

use std::ffi::{CStr, c_void};
use std::mem::transmute;
use std::ptr::{null, null_mut};

use super::Krb5Context;
use super::raw::{krb5_free_enctypes, krb5_get_permitted_enctypes};

/// `KRB5_CONFIG_ETYPE_NOSUPP`, the library's answer for a list without a usable type.
const NO_SUPPORTED_TYPE: i32 = -1_765_328_147;

type LoginTypesFn = unsafe extern "C" fn(*mut c_void, *mut *mut i32) -> i32;
type ServiceTypesFn = unsafe extern "C" fn(*mut c_void, *const c_void, *mut *mut i32) -> i32;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EnctypeList {
    /// The types that a server accepts.
    Permitted,
    /// The types that a client requests for a ticket-granting ticket.
    Login,
    /// The types that a client requests for a service ticket.
    Service,
}

impl EnctypeList {
    /// Returns the name of the list in `[libdefaults]`.
    pub fn setting(self) -> &'static str {
        match self {
            EnctypeList::Permitted => "permitted_enctypes",
            EnctypeList::Login => "default_tkt_enctypes",
            EnctypeList::Service => "default_tgs_enctypes",
        }
    }

    /// Returns the types in order of preference, or `None` if the library rejects `krb5.conf` or does not reveal them.
    pub fn types(self) -> Option<Vec<i32>> {
        let context = Krb5Context::new().ok()?;
        let mut list = null_mut();
        // SAFETY: The context is valid, and `list` is a writable local. The signatures are those in MIT's `k5-int.h`,
        // and `krb5_get_tgs_ktypes` does not use its principal.
        let code = unsafe {
            match self {
                EnctypeList::Permitted => krb5_get_permitted_enctypes(context.0, &mut list),
                EnctypeList::Login => transmute::<*mut c_void, LoginTypesFn>(find(
                    c"krb5_get_default_in_tkt_ktypes",
                )?)(context.0, &mut list),
                EnctypeList::Service => transmute::<*mut c_void, ServiceTypesFn>(find(
                    c"krb5_get_tgs_ktypes",
                )?)(context.0, null(), &mut list),
            }
        };
        if code != 0 || list.is_null() {
            return (code == NO_SUPPORTED_TYPE).then(Vec::new);
        }
        // SAFETY: After a success, `list` is an array that ends with 0 and that we own. It is not used once it is freed.
        unsafe {
            let types = (0..).map(|index| *list.add(index)).take_while(|enctype| *enctype != 0).collect();
            krb5_free_enctypes(context.0, list);
            Some(types)
        }
    }
}

/// Looks up a function that libkrb5 exports, but that `krb5.h` does not declare. If it were linked, a library without it
/// would keep the server from starting.
fn find(name: &CStr) -> Option<*mut c_void> {
    // SAFETY: `name` ends with a NUL, and `RTLD_DEFAULT` is always a valid handle.
    Some(unsafe { libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr()) }).filter(|address| !address.is_null())
}
