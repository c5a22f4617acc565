//! Why `oxkeeper setup` fails.

use std::io;
use std::path::{Path, PathBuf};

use openssl::error::ErrorStack;

use super::names::Host;

#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error("{0} is a member already; name each host once")]
    Duplicate(Host),
    #[error("{0} is an address, but a host's principal needs its name; give the name that clients use")]
    Address(Host),
    #[error("member numbers end at {0}")]
    TooManyMembers(u8),
    #[error("--admin does not apply to the preset mrs, whose super user is the servers' own principal")]
    AdminWithMrs,
    #[error("{} is not empty, and nothing is overwritten; name a new directory, or add a host with --add", .0.display())]
    NotEmpty(PathBuf),
    #[error("{}: {why}; --add needs the complete directory of an earlier run", path.display())]
    Unusable { path: PathBuf, why: String },
    #[error("cannot write {}: {source}; remove what this run created before you try again", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot create a key or certificate: {0}")]
    Crypto(#[from] ErrorStack),
}

impl SetupError {
    pub fn unusable(path: &Path, why: impl ToString) -> Self {
        SetupError::Unusable { path: path.to_owned(), why: why.to_string() }
    }

    /// 2 for a wrong invocation, as in every command, and 1 otherwise.
    pub fn exit_code(&self) -> i32 {
        match self {
            Self::Duplicate(_) | Self::Address(_) | Self::TooManyMembers(_) | Self::AdminWithMrs => 2,
            Self::NotEmpty(_) | Self::Unusable { .. } | Self::Write { .. } | Self::Crypto(_) => 1,
        }
    }
}
