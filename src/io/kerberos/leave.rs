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

/// Flushes stdout, then exits with status `code` without running any exit handlers.
///
/// Stderr has no buffer. Flushing it would only take its lock, which the log writer holds for as long as the
/// log output is blocked.
pub fn exit_immediately(code: u8) -> ! {
    // A failed flush, for example to a closed pipe, must not change the exit status.
    let _ = std::io::stdout().flush();
    // SAFETY: The declaration above matches POSIX `void _exit(int)`. The function has no preconditions: it
    // accepts any status, accesses no Rust memory and never returns.
    unsafe { _exit(i32::from(code)) }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    #[test]
    fn a_blocked_log_output_does_not_delay_the_exit() {
        const CHILD: &str = "OXKEEPER_EXIT_CHILD";
        if std::env::var_os(CHILD).is_some() {
            let _blocked = std::io::stderr().lock();
            std::thread::spawn(|| super::exit_immediately(7));
            std::thread::sleep(Duration::from_secs(20));
            std::process::exit(1);
        }
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.arg("a_blocked_log_output_does_not_delay_the_exit").env(CHILD, "1");
        assert_eq!(child.output().unwrap().status.code(), Some(7));
    }
}
