//! Records the tests that were skipped.
//!
//! Each skipped test or part of a test adds a line to a file that `make test` prints at the end, so that a
//! passing run is not mistaken for a complete one. In CI, a line that `tests/permitted-skips.txt` does not
//! cover is a failure.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::PathBuf;

/// Returns the path of the file that `make test` prints: `OXKEEPER_NOT_RUN`, or `not-run.txt` in Cargo's
/// temporary directory for tests.
pub fn list() -> PathBuf {
    match std::env::var_os("OXKEEPER_NOT_RUN") {
        Some(path) if !path.is_empty() => PathBuf::from(path),
        _ => PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("not-run.txt"),
    }
}

/// Records that `part` did not run, and why. The caller then skips that part.
pub fn not_run(part: &str, why: &str) {
    // A test's thread has its name, by which the release check finds out whether another suite has run it.
    let test = std::thread::current().name().map(|name| format!(" [{name}]")).unwrap_or_default();
    let line = format!("not run: {part}: {}{test}\n", why.trim().replace('\n', " "));
    // The test harness captures `eprint!`, and would show only `ok`.
    let _ = std::io::stderr().write_all(line.as_bytes());
    let file = OpenOptions::new().create(true).append(true).open(list());
    if let Ok(mut file) = file {
        // Use a single short write, so that lines from concurrent test binaries are not interleaved.
        let _ = file.write_all(line.as_bytes());
    }
}

/// The prerequisite of tests that use the rescue socket, trace a server or change the owner of a file.
pub fn root() -> Result<(), String> {
    rustix::process::geteuid().is_root().then_some(()).ok_or_else(|| "needs root".to_owned())
}

/// Unwraps the result of looking for a prerequisite. On an error, records the part as not run and returns
/// from the test. Import it with `use crate::need;`.
#[macro_export]
macro_rules! need {
    ($part:expr, $had:expr) => {
        match $had {
            Ok(value) => value,
            Err(why) => {
                $crate::support::skip::not_run($part, &why);
                return;
            }
        }
    };
}
