//! Runs `oxkeeper doctor` and provides assertions on its report.

use std::process::Command;
use std::time::Duration;

use crate::support::{ox, process};

/// Time limit for one run of doctor.
const LIMIT: Duration = Duration::from_secs(10);

/// The exit status and output of one run of doctor.
pub struct DoctorReport {
    pub exit: Option<i32>,
    pub json: serde_json::Value,
    text: String,
}

/// Runs `oxkeeper doctor --json <args>` with the environment variables `env`.
pub fn doctor(env: &[(String, String)], args: &[&str]) -> DoctorReport {
    let mut command: Command = ox::command(&["doctor", "--json"]);
    command.args(args).env_remove("JVMFLAGS").env_remove("SERVER_JVMFLAGS");
    command.envs(env.iter().map(|(name, value)| (name, value)));
    let (status, text) = process::run(command, None, LIMIT).expect("doctor answers in time");
    let json = serde_json::from_str(&text).unwrap_or_else(|e| panic!("no JSON ({e}): {text}"));
    DoctorReport { exit: status.code(), json, text }
}

impl DoctorReport {
    /// Returns the findings that have this code.
    fn findings(&self, code: &str) -> Vec<&serde_json::Value> {
        let all = self.json["findings"].as_array().expect("a list of findings");
        all.iter().filter(|f| f["code"] == code).collect()
    }

    /// Asserts that no finding has this code.
    #[track_caller]
    pub fn assert_no_finding(&self, code: &str) -> &DoctorReport {
        assert!(self.findings(code).is_empty(), "{code} is found where nothing is wrong:\n{}", self.text);
        self
    }

    /// Asserts that doctor found no problem.
    #[track_caller]
    pub fn assert_healthy(&self) {
        assert_eq!(self.exit, Some(0), "{}", self.text);
    }

    /// Asserts that there is a finding with this `code`, that it states a cause, and that its remedy contains
    /// `remedy`. `pain` is the case number, which is only used to label the output.
    #[track_caller]
    pub fn assert_finding(&self, pain: &str, code: &str, remedy: &str) -> &DoctorReport {
        let found = self.findings(code);
        assert!(!found.is_empty(), "case {pain}: no finding has the code {code}:\n{}", self.text);
        let fits = |f: &&&serde_json::Value| f["cure"].as_str().is_some_and(|c| c.contains(remedy));
        let one = found.iter().find(fits);
        let one = one.unwrap_or_else(|| {
            panic!("case {pain}: no remedy for {code} contains {remedy:?}:\n{}", self.text)
        });
        assert!(one["cause"].as_str().is_some_and(|c| c.len() > 10), "{}", self.text);
        assert_eq!(self.exit, Some(1), "{}", self.text);
        println!("case {pain}: {code}: {}", one["what"].as_str().unwrap_or_default());
        self
    }

    /// Returns doctor's complete output.
    pub fn text(&self) -> &str {
        &self.text
    }
}
