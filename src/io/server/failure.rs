//! The error types for a server that could not start or had to stop.

use std::io;
use std::path::PathBuf;

use crate::error::{Culprit, ExitCode};
use crate::kerberos::KerberosError;
use crate::tls::TlsError;

/// The reason why a server could not start or had to stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerFailure {
    /// The exit code of the process. The values are the same as ZooKeeper's.
    pub code: ExitCode,
    /// A one-sentence message that tells the operator what happened and what to do about it.
    pub text: String,
    /// The file that cannot be opened or loaded, if that is the reason.
    pub file: Option<PathBuf>,
    config: Option<ConfigFault>,
}

/// The parts of a message about the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ConfigFault {
    key: Option<&'static str>,
    problem: String,
}

impl From<getrandom::Error> for ServerFailure {
    fn from(why: getrandom::Error) -> ServerFailure {
        ServerFailure::new(
            ExitCode::Unexpected,
            format!("cannot start: the system supplies no random numbers: {why}"),
        )
    }
}

impl ServerFailure {
    pub(super) fn new(code: ExitCode, text: impl Into<String>) -> ServerFailure {
        ServerFailure { code, text: text.into(), file: None, config: None }
    }

    /// Creates a failure with the text `config: <key>: <problem>`.
    pub(super) fn config(key: Option<&'static str>, problem: impl Into<String>) -> ServerFailure {
        let problem = problem.into();
        let text = match key {
            Some(key) => format!("config: {key}: {problem}"),
            None => format!("config: {problem}"),
        };
        ServerFailure {
            code: ExitCode::Invocation,
            text,
            file: None,
            config: Some(ConfigFault { key, problem }),
        }
    }

    pub(super) fn with_code(self, code: ExitCode) -> ServerFailure {
        ServerFailure { code, ..self }
    }

    pub(super) fn with_file(self, file: Option<PathBuf>) -> ServerFailure {
        ServerFailure { file, ..self }
    }

    /// Returns the text for a report on the configuration that already names the key `named`.
    pub fn text_under(&self, named: &str) -> String {
        match &self.config {
            Some(ConfigFault { key: Some(key), problem }) if *key != named => format!("{key}: {problem}"),
            Some(fault) => fault.problem.clone(),
            None => self.text.clone(),
        }
    }
}

impl From<TlsError> for ServerFailure {
    fn from(error: TlsError) -> ServerFailure {
        match error.file {
            Some(_) => ServerFailure::new(ExitCode::Invocation, error.to_string()).with_file(error.file),
            None => ServerFailure::config(None, format!("{}: {}", error.problem, error.remedy)),
        }
    }
}

impl From<KerberosError> for ServerFailure {
    fn from(error: KerberosError) -> ServerFailure {
        let failure = match error.culprit {
            Culprit::Config => ServerFailure::config(None, format!("{}; {}", error.problem, error.remedy)),
            _ => ServerFailure::new(ExitCode::Invocation, error.to_string()),
        };
        failure.with_file(error.file)
    }
}

/// A new ensemble configuration could be saved in neither of its two places, so the member must not acknowledge it.
#[derive(Debug, thiserror::Error)]
#[error(
    "disk: cannot write the ensemble configuration next to zoo.cfg: {beside_config}; saving it in dataLogDir failed \
     too: {fallback}; make both directories writable"
)]
pub(crate) struct ConfigNotSaved {
    pub beside_config: io::Error,
    pub fallback: io::Error,
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_converted_error_keeps_its_text_and_its_file() {
        let file = Path::new("/etc/keys");
        for error in [TlsError::config("what", "remedy"), TlsError::file(file, "what", "remedy")] {
            let failure = ServerFailure::from(error.clone());
            assert_eq!((failure.text, failure.file), (error.to_string(), error.file));
        }
        let error = KerberosError::config("what", "remedy").with_file(file);
        let failure = ServerFailure::from(error.clone());
        assert_eq!((failure.text, failure.file), (error.to_string(), error.file));
    }

    #[test]
    fn a_key_is_left_out_only_if_the_report_names_it() {
        let failure = ServerFailure::config(Some("audit.file"), "what");
        assert_eq!(failure.text, "config: audit.file: what");
        assert_eq!(failure.text_under("audit.file"), "what");
        assert_eq!(failure.text_under(""), "audit.file: what");
    }
}
