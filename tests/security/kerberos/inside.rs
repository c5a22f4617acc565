//! Re-runs a test in a child process that has the environment of a Kerberos realm.
//!
//! libkrb5 finds its `krb5.conf` and its ticket cache through environment variables. A test must not change
//! those, because other tests run in the same process. So a test first creates its realm and then runs itself
//! again as a child process, where it makes the actual checks.
//!
//! If the child fails or takes longer than [`LIMIT`], the test fails and shows the child's output.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::support::kdc::Realm;
use crate::support::process;

const LIMIT: Duration = Duration::from_secs(240);
const MARK: &str = "OXKEEPER_INSIDE";

/// Returns whether this process is the child.
pub fn is_child() -> bool {
    std::env::var_os(MARK).is_some()
}

/// Runs `test` (its full name) in a child process with the environment of `realm`, and returns its output.
/// The paths in `given` are passed as environment variables, which the child reads with [`path_from_parent`].
pub fn run_child(test: &str, realm: &Realm, given: &[(&str, &Path)]) -> String {
    let mut command = Command::new(std::env::current_exe().expect("the path of this test"));
    command.args([test, "--exact", "--nocapture", "--test-threads=1"]).env(MARK, "1");
    command.envs(realm.env_with(&realm.path("current-cache")));
    command.envs(given.iter().map(|(name, path)| (*name, *path)));
    let (status, printed) = process::run(command, None, LIMIT).expect("the child process finishes in time");
    assert!(
        status.success() && printed.contains("1 passed"),
        "the child process of {test} failed:\n{printed}"
    );
    printed
}

/// Returns a path that the parent process passed in the variable `name`.
pub fn path_from_parent(name: &str) -> PathBuf {
    PathBuf::from(std::env::var_os(name).unwrap_or_else(|| panic!("{name} was not given")))
}

/// Replaces the ticket cache of this process with a copy of `cache`.
pub fn use_tickets(cache: &Path) {
    let current = std::env::var("KRB5CCNAME").expect("the realm's environment");
    let current = current.strip_prefix("FILE:").expect("a cache in a file");
    std::fs::copy(cache, current).expect("a ticket cache can be copied");
}
