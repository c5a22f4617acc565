//! Records the tests that were skipped.
//!
//! Each skipped test or part of a test adds a line to a file that `make test` prints at the end, so that a
//! passing run is not mistaken for a complete one. In CI, a line that `tests/permitted-skips.txt` does not
//! cover is a failure.

use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use super::{cargo, process};

/// Something that this machine lacks: a program, a permission or a feature of the kernel. It is the only reason
/// for which [`need!`](crate::need) skips a test. A server that is installed and does not start is a failure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Missing(String);

impl Missing {
    pub fn new(what: impl Into<String>) -> Missing {
        Missing(what.into())
    }
}

/// There is no conversion in the other direction, so that `?` cannot turn a failure into a skip.
impl From<Missing> for String {
    fn from(missing: Missing) -> String {
        missing.0
    }
}

/// Returns the path of the file that `make test` prints: `OXKEEPER_NOT_RUN`, or `not-run.txt` in Cargo's
/// temporary directory for tests.
pub fn list() -> PathBuf {
    match std::env::var_os("OXKEEPER_NOT_RUN") {
        Some(path) if !path.is_empty() => PathBuf::from(path),
        _ => PathBuf::from(cargo::paths().target_tmp).join("not-run.txt"),
    }
}

/// Records that `part` did not run, and why. The caller then skips that part.
pub fn not_run(part: &str, why: &(impl Display + ?Sized)) {
    // A test's thread has its name, by which the release check finds out whether another suite has run it.
    let test = std::thread::current().name().map(|name| format!(" [{name}]")).unwrap_or_default();
    let line = format!("not run: {part}: {}{test}\n", why.to_string().trim().replace('\n', " "));
    // The test harness captures `eprint!`, and would show only `ok`.
    let _ = std::io::stderr().write_all(line.as_bytes());
    let file = OpenOptions::new().create(true).append(true).open(list());
    if let Ok(mut file) = file {
        // Use a single short write, so that lines from concurrent test binaries are not interleaved.
        let _ = file.write_all(line.as_bytes());
    }
}

/// The prerequisite of tests that use the rescue socket, trace a server or change the owner of a file.
pub fn root() -> Result<(), Missing> {
    rustix::process::geteuid().is_root().then_some(()).ok_or_else(|| Missing::new("needs root"))
}

/// The prerequisite of tests that replace directories of the machine with their own.
pub fn bubblewrap() -> Result<(), Missing> {
    let mut command = Command::new("bwrap");
    command.args("--unshare-user --ro-bind / / --dev /dev --tmpfs /etc true".split(' '));
    process::probe(command).map(drop)
}

/// Unwraps the result of looking for a prerequisite. If it is [`Missing`], records the part as not run and returns
/// from the test. Import it with `use crate::need;`.
///
/// ```no_run
/// # use oxkeeper_test_support::{Kind, Server, Spec, java, need};
/// need!("a Java server", java::installed(Kind::Java396));
/// Server::start(Kind::Java396, &Spec::new()).unwrap();
/// ```
///
/// Any other error is rejected:
///
/// ```compile_fail
/// # use oxkeeper_test_support::{Kind, Server, Spec, java, need};
/// need!("a Java server", Server::start(Kind::Java396, &Spec::new()));
/// ```
#[macro_export]
macro_rules! need {
    ($part:expr, $had:expr) => {
        match $had {
            Ok(value) => value,
            Err(why) => {
                let why: $crate::skip::Missing = why;
                $crate::skip::not_run($part, &why);
                return;
            }
        }
    };
}
