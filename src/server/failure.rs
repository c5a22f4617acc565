//! The error type for a server that could not start or had to stop.

use crate::error::ExitCode;

/// The reason why a server could not start or had to stop.
#[derive(Debug, Clone)]
pub(crate) struct ServerFailure {
    /// The exit code of the process. The values are the same as ZooKeeper's.
    pub code: ExitCode,
    /// A one-sentence message that tells the operator what happened and what to do about it.
    pub text: String,
}

impl ServerFailure {
    pub(super) fn new(code: ExitCode, text: impl Into<String>) -> ServerFailure {
        ServerFailure { code, text: text.into() }
    }
}
