//! What an operator should know about TLS files with which the server can nevertheless start.

use std::fmt;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsNotice {
    #[error("{0}")]
    Warning(TlsWarning),
    /// Only another key of a CA has a revocation list.
    #[error("{0}")]
    MissingList(TlsWarning),
    #[error("{0}")]
    DroppedRoot(DroppedRoot),
    #[error(
        "members that have different keys will refuse each other; give them a trust store without a key that \
         contains their certificates, or trust their CA: {0}"
    )]
    MembersNeedRoot(DroppedRoot),
}

impl TlsNotice {
    pub fn subject(&self) -> NoticeSubject {
        match self {
            TlsNotice::Warning(warning) | TlsNotice::MissingList(warning) => warning.subject.clone(),
            TlsNotice::DroppedRoot(root) | TlsNotice::MembersNeedRoot(root) => {
                NoticeSubject::File(root.file.clone())
            }
        }
    }

    /// Returns the text for a report that already names `key`.
    pub fn text_under(&self, key: &str) -> String {
        if let TlsNotice::Warning(warning) | TlsNotice::MissingList(warning) = self
            && let NoticeSubject::Setting(name) = &warning.subject
            && name == key
        {
            return warning.text.clone();
        }
        self.to_string()
    }
}

/// The part of the configuration that a notice is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoticeSubject {
    File(PathBuf),
    /// A key, or the common prefix of several, such as `ssl.trustStore`.
    Setting(String),
}

/// A warning, which is displayed after the name of its subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsWarning {
    subject: NoticeSubject,
    text: String,
}

impl TlsWarning {
    pub(super) fn about_file(file: &Path, text: impl Into<String>) -> TlsWarning {
        TlsWarning { subject: NoticeSubject::File(file.to_owned()), text: text.into() }
    }

    pub(super) fn about_setting(name: impl Into<String>, text: impl Into<String>) -> TlsWarning {
        TlsWarning { subject: NoticeSubject::Setting(name.into()), text: text.into() }
    }
}

impl fmt::Display for TlsWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            NoticeSubject::File(file) => write!(f, "{}: {}", file.display(), self.text),
            NoticeSubject::Setting(name) => write!(f, "{name}: {}", self.text),
        }
    }
}

/// A root that is in a trust store only as part of a key's chain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{file}: the root CA {ca} belongs to a key's chain but is not a trusted entry, so it is not trusted; to \
     accept all of its certificates, run: keytool -importcert -alias key-root -file ROOT.pem -keystore {file}"
)]
pub struct DroppedRoot {
    pub file: PathBuf,
    pub ca: String,
}
