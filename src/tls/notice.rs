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
    #[error("{0}")]
    DroppedRoot(DroppedRoot),
    #[error(
        "members that have different keys will refuse each other; give them a trust store without a key that \
         contains their certificates, or trust their CA: {0}"
    )]
    MembersNeedRoot(DroppedRoot),
}

/// A root that is in a trust store only as part of a key's chain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{file}: the root CA {ca} belongs to a key's chain but is not a trusted entry, so it is not trusted; to \
     accept all of its certificates, run: keytool -importcert -alias key-root -file ROOT.pem -keystore {file}"
)]
pub(crate) struct DroppedRoot {
    pub file: String,
    pub ca: String,
}
