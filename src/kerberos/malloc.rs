//! Controls glibc's allocator, which the server shares with the Kerberos library.
//!
//! By itself, glibc returns memory to the operating system only from the end of a heap. One live allocation
//! there keeps everything before it resident, even a whole tree that has been freed.

#![allow(unsafe_code)]

use std::ffi::c_int;

use crate::limits::MMAP_THRESHOLD_BYTES;
use crate::os::memory;

const M_TRIM_THRESHOLD: c_int = -1;
const M_MMAP_THRESHOLD: c_int = -3;
const M_ARENA_MAX: c_int = -8;

// SAFETY: The declarations match `malloc.h`. Both functions accept any values, take the allocator's locks,
// and leave live allocations alone.
unsafe extern "C" {
    safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    safe fn malloc_trim(pad: usize) -> c_int;
}

/// Configures the allocator for a server. Call it before the server's threads are started.
pub(crate) fn configure() {
    // Unless these are set, glibc raises them until each arena keeps up to 64 MiB that `trim` cannot return.
    mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES as c_int);
    mallopt(M_TRIM_THRESHOLD, MMAP_THRESHOLD_BYTES as c_int);
    // Memory that is free in one arena is of no use to the threads of another, but it stays mapped and so
    // counts towards a resource limit.
    if memory::resource_limit() == Some(memory::limit()) {
        mallopt(M_ARENA_MAX, 1);
    }
}

/// Returns the free pages of all arenas to the operating system. Each arena is locked in turn.
pub(crate) fn trim() {
    malloc_trim(0);
}
