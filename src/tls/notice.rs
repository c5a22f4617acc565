//! What an operator should know about TLS files with which the server can nevertheless start.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TlsNotice {
    #[error("{0}")]
    Warning(String),
    /// Only another key of the CA has a revocation list. `prefix` is that of the settings, such as `ssl.`.
    #[error(
        "{prefix}crlPath: one key of the CA {ca} has no revocation list, so the certificates that it has signed \
         are refused; add that key's list, or reissue them and remove that key's certificate"
    )]
    MissingList { prefix: String, ca: String },
}
