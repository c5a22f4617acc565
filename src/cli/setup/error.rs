//! The errors of `oxkeeper setup`.

use std::io;
use std::path::{Path, PathBuf};

use openssl::error::ErrorStack;

use super::names::Host;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SetupError {
    #[error("{0} is already a member; list each host only once")]
    Duplicate(Host),
    #[error(
        "{0} is an IP address, but a Kerberos principal needs a host name; use the name that clients \
         connect to"
    )]
    Address(Host),
    #[error("cannot add another member, because the highest allowed server ID is {0}")]
    TooManyMembers(u8),
    #[error("--admin cannot be used with --preset mrs, where the super user is the servers' own principal")]
    AdminWithMrs,
    #[error("{} is not empty, and setup never overwrites files; choose a new directory, or add a host with --add", .0.display())]
    NotEmpty(PathBuf),
    #[error("{}: {why}; --add needs the complete output directory of an earlier run", path.display())]
    Unusable { path: PathBuf, why: String },
    #[error("cannot write {}: {source}; remove what this run created before you try again", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot create a key or certificate: {0}")]
    Crypto(#[from] ErrorStack),
}

impl SetupError {
    pub(crate) fn unusable(path: &Path, why: impl ToString) -> Self {
        SetupError::Unusable { path: path.to_owned(), why: why.to_string() }
    }

    /// Returns 2 for a usage error, like every other command, and 1 otherwise.
    pub(crate) fn exit_code(&self) -> i32 {
        match self {
            Self::Duplicate(_) | Self::Address(_) | Self::TooManyMembers(_) | Self::AdminWithMrs => 2,
            Self::NotEmpty(_) | Self::Unusable { .. } | Self::Write { .. } | Self::Crypto(_) => 1,
        }
    }
}
