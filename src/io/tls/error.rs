//! The error that is returned when TLS cannot be set up. It names the file or setting at fault, the problem
//! and the remedy.
//!
//! These errors are logged, so they must never contain a password or any part of a private key.

use std::fmt;
use std::path::{Path, PathBuf};

/// TLS cannot be set up as configured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsError {
    /// The file that caused the error, or `None` if a setting did.
    pub file: Option<PathBuf>,
    /// A description of the problem. If `file` is set, the text is worded to follow the path, as in "has no
    /// private key".
    pub problem: String,
    /// What the operator should do about it.
    pub remedy: String,
}

impl TlsError {
    /// Creates an error caused by a setting.
    pub(crate) fn config(what: impl Into<String>, remedy: impl Into<String>) -> TlsError {
        TlsError { file: None, problem: what.into(), remedy: remedy.into() }
    }

    /// Creates an error caused by a file.
    pub(crate) fn file(file: &Path, what: impl Into<String>, remedy: impl Into<String>) -> TlsError {
        TlsError { file: Some(file.to_owned()), problem: what.into(), remedy: remedy.into() }
    }
}

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.file {
            Some(file) => write!(f, "tls: {}: {}: {}", file.display(), self.problem, self.remedy),
            None => write!(f, "config: {}: {}", self.problem, self.remedy),
        }
    }
}

impl std::error::Error for TlsError {}
