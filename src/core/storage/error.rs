//! Errors and notices from the storage layer.
//!
//! An error message states who has to act (for example `disk:` or `config:`), what happened and to which
//! file. For damaged data it also gives the offset and, if known, the zxid that was expected there. Every
//! message ends with a remedy for the operator, and every error maps to one of ZooKeeper's exit codes.

use crate::disk::{OutOfDescriptors, is_full};
use crate::error::{Culprit, ExitCode};
use crate::types::Zxid;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

/// The location of damage in a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DamageLocation {
    pub file: PathBuf,
    /// Offset of the first invalid byte or record.
    pub offset: u64,
    /// The zxid that was found or expected at that offset, if known.
    pub zxid: Option<Zxid>,
}

/// The category of a [`StorageError`], for callers that handle errors differently depending on their cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StorageErrorKind {
    /// The disk is full or a quota is exceeded. Nothing was acknowledged, and a retry may succeed.
    Full,
    /// An I/O operation failed. The storage rejects all further writes.
    Failed,
    /// The process or the system has run out of file descriptors. The disk and the data are not at fault.
    Descriptors,
    /// The data on disk is corrupt or partly missing.
    Damage,
    /// The epoch files contradict the log or each other.
    Epochs,
    /// A directory is missing, inaccessible, used by another process, or contains files that belong
    /// elsewhere.
    Directory,
    /// The request needs history that this server does not have, such as a truncation to before the oldest
    /// snapshot.
    Unavailable,
    /// An internal invariant was violated.
    Bug,
}

/// An error from the storage layer. It is `Clone` because a fatal error is stored and returned by every later
/// operation.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}. Remedy: {remedy}", WithoutRemedy(self))]
pub struct StorageError {
    pub kind: StorageErrorKind,
    /// A description of what happened.
    pub message: String,
    /// What the operator can do about it.
    pub remedy: String,
    /// The location of the damage, if the error is about a file's contents.
    pub location: Option<DamageLocation>,
}

/// The result of a storage operation.
pub type Result<T> = std::result::Result<T, StorageError>;

impl StorageError {
    /// Wraps an I/O error. `doing` starts the message, for example "cannot read".
    pub fn io(doing: &str, path: &Path, e: &io::Error) -> StorageError {
        let text = e.to_string();
        // Some I/O errors already contain the path. Do not print it twice.
        let named = text.contains(&*path.to_string_lossy());
        let what =
            if named { format!("{doing}: {text}") } else { format!("{doing} {}: {text}", path.display()) };
        let (trouble, remedy) = match e.kind() {
            _ if is_full(e) => {
                (StorageErrorKind::Full, "free some disk space; the server then resumes automatically")
            }
            _ if e.get_ref().is_some_and(|cause| cause.is::<OutOfDescriptors>()) => (
                StorageErrorKind::Descriptors,
                "raise the limit on open files of the server (LimitNOFILE) or of the system (fs.file-max)",
            ),
            io::ErrorKind::FileTooLarge => (
                StorageErrorKind::Failed,
                "lift the server's limit on the size of files (LimitFSIZE, ulimit -f), then restart it",
            ),
            io::ErrorKind::PermissionDenied => (
                StorageErrorKind::Directory,
                "give the user that runs the server access to the data directories",
            ),
            io::ErrorKind::NotFound => (
                StorageErrorKind::Directory,
                "check that the path exists and that dataDir and dataLogDir are correct",
            ),
            _ => (
                StorageErrorKind::Failed,
                "check the disk and its file system (see dmesg), then restart the server",
            ),
        };
        StorageError { kind: trouble, message: what, remedy: remedy.into(), location: None }
    }

    /// Creates an error for corrupt or missing data at `offset` in `file`.
    pub fn damage(file: &Path, offset: u64, zxid: Option<Zxid>, what: impl Into<String>) -> StorageError {
        StorageError {
            kind: StorageErrorKind::Damage,
            message: what.into(),
            remedy: DAMAGE_REMEDY.into(),
            location: Some(DamageLocation { file: file.to_owned(), offset, zxid }),
        }
    }

    /// Creates an error for a data directory that cannot be used.
    pub fn directory(what: impl Into<String>, remedy: impl Into<String>) -> StorageError {
        StorageError {
            kind: StorageErrorKind::Directory,
            message: what.into(),
            remedy: remedy.into(),
            location: None,
        }
    }

    /// Creates an error for epoch files that contradict the log or each other.
    pub(crate) fn epochs(what: impl Into<String>, remedy: impl Into<String>) -> StorageError {
        StorageError { kind: StorageErrorKind::Epochs, ..StorageError::directory(what, remedy) }
    }

    /// Creates an error for a request that needs history that this server does not have.
    pub(crate) fn unavailable(what: impl Into<String>) -> StorageError {
        let remedy = "synchronize from a snapshot of the leader".into();
        StorageError { kind: StorageErrorKind::Unavailable, message: what.into(), remedy, location: None }
    }

    /// Creates an error for a violated internal invariant.
    pub fn bug(what: impl Into<String>) -> StorageError {
        let remedy = "report this as a bug and include the server log".into();
        StorageError { kind: StorageErrorKind::Bug, message: what.into(), remedy, location: None }
    }

    /// Appends a file offset to the message.
    pub(crate) fn at_offset(mut self, offset: u64) -> StorageError {
        use std::fmt::Write;
        let _ = write!(self.message, " (at offset {offset})");
        self
    }

    /// Makes the error fatal, even if its cause is a full disk.
    ///
    /// This is needed after a failed sync: the kernel may have dropped the unwritten data, so a retry could
    /// succeed without making that data durable.
    pub(crate) fn into_fatal(mut self) -> StorageError {
        if self.kind != StorageErrorKind::Descriptors {
            self.kind = StorageErrorKind::Failed;
        }
        self
    }

    /// Replaces the default remedy.
    pub fn with_remedy(mut self, remedy: impl Into<String>) -> StorageError {
        self.remedy = remedy.into();
        self
    }

    /// Returns where the fault lies, which determines the prefix of the message.
    pub(crate) fn culprit(&self) -> Culprit {
        match self.kind {
            StorageErrorKind::Full | StorageErrorKind::Failed | StorageErrorKind::Damage => Culprit::Disk,
            StorageErrorKind::Directory | StorageErrorKind::Epochs | StorageErrorKind::Descriptors => {
                Culprit::Config
            }
            StorageErrorKind::Unavailable => Culprit::Refused,
            StorageErrorKind::Bug => Culprit::Bug,
        }
    }

    /// Returns the exit code for a server that fails to start with this error.
    pub fn exit_code(&self) -> ExitCode {
        match self.kind {
            StorageErrorKind::Directory | StorageErrorKind::Epochs => ExitCode::DataDir,
            _ => ExitCode::Unexpected,
        }
    }

    /// Returns whether the files are damaged or inconsistent while the disk itself works.
    pub fn is_damage(&self) -> bool {
        matches!(self.kind, StorageErrorKind::Damage | StorageErrorKind::Epochs)
    }

    /// Returns whether disk space or descriptors have run out, which can pass.
    pub(crate) fn is_shortage(&self) -> bool {
        matches!(self.kind, StorageErrorKind::Full | StorageErrorKind::Descriptors)
    }

    /// Returns whether the disk is full, in which case the operation may be retried.
    pub fn is_full(&self) -> bool {
        self.kind == StorageErrorKind::Full
    }
}

const DAMAGE_REMEDY: &str = "restore the data directory from another member or a backup, or run `oxkeeper resolve` to see what \
     would be lost without that; nothing was changed";

/// Displays a [`StorageError`] without its remedy.
pub struct WithoutRemedy<'a>(pub &'a StorageError);

impl fmt::Display for WithoutRemedy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.0.culprit(), self.0.message)?;
        if let Some(p) = &self.0.location {
            write!(f, " ({}, offset {}", p.file.display(), p.offset)?;
            if let Some(z) = p.zxid {
                write!(f, ", zxid {z}")?;
            }
            f.write_str(")")?;
        }
        Ok(())
    }
}

/// How much attention a [`Notice`] deserves.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    Info,
    /// The disk may be failing, or data that another member can supply is missing.
    Warning,
    /// The database that was loaded may be incomplete, and is served nevertheless.
    Error,
}

/// A line for the server log about something that the storage found or did.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Notice {
    pub severity: Severity,
    pub text: String,
}

impl Notice {
    pub(crate) fn info(text: String) -> Notice {
        Notice { severity: Severity::Info, text }
    }

    pub(crate) fn warning(text: String) -> Notice {
        Notice { severity: Severity::Warning, text }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
