//! Looks up users and groups through the C library, and thus in every source of `nsswitch.conf`.
//!
//! Running `id` is not an option: the container image has no such program, and its output is ambiguous if a name
//! contains a space. The `nix` crate limits the entry of a group to 1 MiB.
//!
//! All functions block until the directory answers. They do not distinguish an error from an unknown name, because
//! NSS modules report an outage as either.
#![allow(unsafe_code)]

use std::collections::BTreeSet;
use std::ffi::{CStr, CString, c_char, c_int};
use std::mem::MaybeUninit;
use std::ptr;

use libc::{getgrnam_r, getgrouplist, getpwnam_r};

/// `NGROUPS_MAX`.
const MAX_GROUPS: c_int = 65_536;
/// The buffer sizes to try. The last one fits a group with several hundred thousand members.
const BUFFER_BYTES: [usize; 3] = [16 << 10, 512 << 10, 16 << 20];

type GetEntry<T> = unsafe extern "C" fn(*const c_char, *mut T, *mut c_char, usize, *mut *mut T) -> c_int;

/// Calls `read` with the entry of `name`, while the buffer that the entry points into is alive.
fn with_entry<T, R>(get: GetEntry<T>, name: &CStr, read: impl FnOnce(&T) -> R) -> Option<R> {
    for length in BUFFER_BYTES {
        let mut buffer = vec![0_u8; length];
        let mut entry = MaybeUninit::<T>::zeroed();
        let mut result = ptr::null_mut();
        // SAFETY: `get` is `getpwnam_r` or `getgrnam_r`. `name` ends with a NUL, `buffer` has `length` writable
        // bytes, and `entry` and `result` are writable. The function keeps no pointer.
        let code = unsafe {
            get(name.as_ptr(), entry.as_mut_ptr(), buffer.as_mut_ptr().cast(), length, &raw mut result)
        };
        if code == 0 {
            // SAFETY: After a success, `result` is either null or points to `entry`, which has been filled in.
            return unsafe { result.as_ref() }.map(read);
        }
        if code != libc::ERANGE {
            break;
        }
    }
    None
}

/// Returns the ids of a user's groups. The groups of a source that is unavailable are silently missing.
pub fn group_ids(user: &str) -> Option<BTreeSet<u32>> {
    let user = CString::new(user).ok()?;
    let primary = with_entry(getpwnam_r, &user, |entry| entry.pw_gid)?;
    let mut ids = vec![0_u32; MAX_GROUPS as usize];
    let mut count = MAX_GROUPS;
    // SAFETY: `user` ends with a NUL, and `ids` has room for `count` ids, which is the most that is written.
    let code = unsafe { getgrouplist(user.as_ptr(), primary, ids.as_mut_ptr(), &raw mut count) };
    ids.truncate(usize::try_from(count).ok()?);
    (code >= 0).then(|| ids.into_iter().collect())
}

/// Returns the id of a group and the members that its entry lists.
pub fn group(name: &str) -> Option<(u32, BTreeSet<String>)> {
    with_entry(getgrnam_r, &CString::new(name).ok()?, |entry| {
        let mut members = BTreeSet::new();
        let mut next = entry.gr_mem;
        // SAFETY: The list is an array of C strings that ends with a null pointer, and the loop stops there. It
        // lives in the buffer of `with_entry`, where an NSS module may not have aligned it.
        unsafe {
            while !next.is_null() && !next.read_unaligned().is_null() {
                members.extend(CStr::from_ptr(next.read_unaligned()).to_str().ok().map(str::to_owned));
                next = next.add(1);
            }
        }
        (entry.gr_gid, members)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_existing_accounts_are_found() {
        assert!(group_ids("root").unwrap().contains(&0));
        assert_eq!(group("root").unwrap().0, 0);
        for name in ["no such name", "root\0", "0"] {
            assert_eq!((group_ids(name), group(name)), (None, None), "{name:?}");
        }
    }
}
