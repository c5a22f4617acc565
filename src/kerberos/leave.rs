//! Exits the process without running the exit handlers of the Kerberos library.
//!
//! MIT Kerberos destroys its global locks in an exit handler. If another thread frees a context at that
//! moment, it uses a destroyed lock and the library aborts. A command that had succeeded would then be killed
//! by a signal.

#![allow(unsafe_code)]

use std::io::Write;

unsafe extern "C" {
    /// POSIX `_exit`.
    fn _exit(status: i32) -> !;
}

/// Flushes stdout and stderr, then exits with status `code` without running any exit handlers.
pub fn exit_immediately(code: u8) -> ! {
    // A failed flush, for example to a closed pipe, must not change the exit status.
    let _ = std::io::stdout().flush();
    let _ = std::io::stderr().flush();
    // SAFETY: The declaration above matches POSIX `void _exit(int)`. The function has no preconditions: it
    // accepts any status, accesses no Rust memory and never returns.
    unsafe { _exit(i32::from(code)) }
}
