//! The error types for a server that could not start or had to stop.

use std::io;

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
