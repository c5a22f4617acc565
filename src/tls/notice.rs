//! What an operator should know about TLS files with which the server can nevertheless start.

use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TlsNotice {
    Warning(String),
    /// Only another key of the CA has a revocation list. `prefix` is that of the settings, such as `ssl.`.
    MissingList {
        prefix: String,
        ca: String,
    },
}

impl fmt::Display for TlsNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TlsNotice::Warning(text) => f.write_str(text),
            TlsNotice::MissingList { prefix, ca } => write!(
                f,
                "{prefix}crlPath: one key of the CA {ca} has no revocation list, so the certificates that it has signed \
                 are refused; add that key's list, or remove its certificate if the key is retired"
            ),
        }
    }
}
