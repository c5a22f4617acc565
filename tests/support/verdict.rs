//! Verifies that `oxkeeper check` correctly predicts whether a server will start.
//!
//! `check` runs with the same configuration, properties and environment as the server. Each verdict is
//! compared with one startup only, because `check` cannot predict a failure that happens later.

use std::ffi::OsStr;
use std::process::Command;
use std::time::Duration;

use super::process;

/// Timeout for running `check`.
const LIMIT: Duration = Duration::from_secs(60);

/// The result of running `check`.
pub struct Verdict {
    starts: bool,
    output: String,
    verified: bool,
}

impl Verdict {
    /// Runs `check` with the arguments and environment of the given `oxkeeper serve` command.
    ///
    /// # Errors
    /// Fails if `check` cannot be started or does not exit in time.
    pub fn before(serve: &Command) -> Result<Verdict, String> {
        let mut check = Command::new(serve.get_program());
        // Only `serve` accepts the logging flags.
        let shared = |arg: &&OsStr| !arg.to_string_lossy().starts_with("--log");
        check.args(
            serve.get_args().filter(shared).map(|arg| if arg == "serve" { OsStr::new("check") } else { arg }),
        );
        check.envs(serve.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let (status, said) = process::run(check, None, LIMIT)?;
        Ok(Verdict { starts: status.success(), output: said, verified: false })
    }

    /// Compares the verdict with the outcome of the startup. Calls after the first one do nothing.
    ///
    /// # Panics
    /// Panics if the outcome differs from the prediction.
    pub fn verify(&mut self, serves: bool, log: &str) {
        if std::mem::replace(&mut self.verified, true) {
            return;
        }
        let did = if serves { "serves" } else { "ended" };
        assert_eq!(self.starts, serves, "the server {did}; check said:\n{}\nits log:\n{log}", self.output);
    }

    /// Returns everything that `check` printed.
    pub fn output(&self) -> &str {
        &self.output
    }
}
