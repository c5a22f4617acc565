//! Limits the address space that the C library's allocator reserves for Kerberos and OpenSSL.
//!
//! glibc gives up to eight threads per processor an arena of their own, and reserves 64 MiB of address space for
//! each. That memory is never resident, but it can use up an `RLIMIT_AS` before the server has stored anything.

#![allow(unsafe_code)]

use std::ffi::c_int;

/// The parameter of `mallopt` that limits the number of arenas.
const M_ARENA_MAX: c_int = -8;

unsafe extern "C" {
    fn mallopt(param: c_int, value: c_int) -> c_int;
}

/// Makes all threads that start from now on share the main arena.
pub fn use_one_arena() {
    // SAFETY: The declaration above matches glibc's `int mallopt(int, int)`. The function takes no pointers, and
    // locks the allocator while it stores the value.
    unsafe { mallopt(M_ARENA_MAX, 1) };
}
