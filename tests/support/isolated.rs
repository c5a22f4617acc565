//! Runs a test in a network namespace that has only a loopback interface. Its servers may then use fixed ports
//! and listen on all addresses.

use std::process::Command;
use std::time::Duration;

use super::skip::Missing;
use super::{process, skip};

/// Set in the environment of the test program that runs inside the namespace.
const INSIDE: &str = "OXKEEPER_TEST_ISOLATED";
const LIMIT: Duration = Duration::from_secs(600);

fn in_new_namespace() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", r#"ip link set lo up && exec "$@""#, "sh"]);
    command
}

fn available() -> Result<(), Missing> {
    skip::root()?;
    let mut probe = in_new_namespace();
    probe.arg("true");
    process::probe(probe).map(drop)
}

/// Starts the test program again in a new namespace, where the test `name` of `module` calls this function
/// again and runs `body`.
///
/// # Panics
/// Panics if the test fails in the namespace.
pub fn run(module: &str, name: &str, body: impl FnOnce()) {
    if std::env::var_os(INSIDE).is_some() {
        return body();
    }
    // Test names do not include the crate name.
    let test = format!("{}::{name}", module.split_once("::").map_or(module, |(_, path)| path));
    if let Err(why) = available() {
        return skip::not_run(&test, &why);
    }
    let mut command = in_new_namespace();
    command.arg(std::env::current_exe().expect("this program"));
    command.args(["--exact", &test, "--nocapture"]).env(INSIDE, "1");
    let (status, output) = process::run(command, None, LIMIT).unwrap_or_else(|why| panic!("{why}"));
    assert!(status.success() && output.contains(" 1 passed;"), "{output}");
    // The inner summary would be counted as a second result.
    for line in output.lines().filter(|line| !line.starts_with("test ") && !line.starts_with("running ")) {
        println!("{line}");
    }
}
