//! The error type shared by the commands that work on data directories, archives and running ensembles.
//!
//! Each message should say where the problem is, what caused it and how to fix it. Untrusted text must be
//! escaped with [`sanitize`] before it goes into a message.

use crate::client::ClientError;
use crate::common::exit::ExitStatus;
use crate::error::Culprit;
use crate::limits::QUOTED_INPUT;
use crate::storage::StorageError;
use std::fmt;
use std::io;
use std::path::Path;

/// A problem in an archive, and its location.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ArchiveDamage {
    /// The name of the affected file in the archive, or a description of another part, such as the
    /// end-of-archive marker.
    pub member: String,
    /// Offset of the first byte that is wrong or missing.
    pub offset: u64,
    /// A description of the problem.
    pub what: String,
}

/// The reason why a command failed.
#[derive(Debug)]
pub enum CommandError {
    /// A file or data directory could not be read or written, or is damaged.
    Storage(StorageError),
    /// An archive is truncated, modified or otherwise invalid.
    Archive(ArchiveDamage),
    /// The invocation is invalid. The text says what is wrong and what is expected instead.
    Usage(String),
    /// The invocation is valid, but the command will not carry it out. The text gives the cause and the
    /// remedy.
    Refused(String),
    /// Connecting to a running ensemble, or a request to it, failed.
    Client(ClientError),
    /// Writing the output failed, usually because the reader closed the pipe.
    Output(io::Error),
}

impl CommandError {
    /// Creates the error for a problem at `offset` in the archive file `member`.
    pub(crate) fn archive(member: &str, offset: u64, what: impl Into<String>) -> CommandError {
        CommandError::Archive(ArchiveDamage { member: sanitize(member), offset, what: what.into() })
    }

    /// Creates the error for a failed file operation. `doing` starts the message, as in "cannot read".
    pub(crate) fn io(doing: &str, path: &Path, e: &io::Error) -> CommandError {
        let error = StorageError::io(doing, path, e);
        // The server's remedies for these two do not fit a command.
        CommandError::Storage(match e.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                error.with_remedy("free some disk space, and run the command again")
            }
            io::ErrorKind::ReadOnlyFilesystem => error.with_remedy(
                "make the file system writable (see mount and dmesg), and run the command again",
            ),
            _ => error,
        })
    }

    /// Creates the error for a file named on the command line that could not be opened or created.
    ///
    /// A wrong name is the usual cause, and the remedies of [`CommandError::io`] do not fit it, because they
    /// are about the server's data directories.
    pub(crate) fn named_file(doing: &str, path: &Path, e: &io::Error) -> CommandError {
        use io::ErrorKind::{AlreadyExists, IsADirectory, NotADirectory, NotFound, PermissionDenied};
        let file = path.display();
        match e.kind() {
            AlreadyExists => CommandError::Refused(format!(
                "{doing} {file}: it already exists and was not overwritten; choose another name"
            )),
            NotFound | PermissionDenied | IsADirectory | NotADirectory => {
                CommandError::Refused(format!("{doing} {file}: {e}; check the path and its permissions"))
            }
            io::ErrorKind::FileTooLarge | io::ErrorKind::OutOfMemory => {
                CommandError::Usage(format!("{doing} {file}: {e}; check the name of the file"))
            }
            _ => CommandError::io(doing, path, e),
        }
    }
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CommandError::Storage(e) => e.fmt(f),
            CommandError::Archive(flaw) => write!(
                f,
                "{}: the archive failed verification: {} (in {}, offset {}). Remedy: use another copy \
                 of the archive, or another backup; nothing was written",
                Culprit::Disk,
                flaw.what,
                flaw.member,
                flaw.offset
            ),
            CommandError::Usage(what) => f.write_str(what),
            CommandError::Refused(what) => write!(f, "{}: {what}", Culprit::Refused),
            CommandError::Client(e) => e.fmt(f),
            CommandError::Output(e) => write!(f, "cannot write the output: {e}"),
        }
    }
}

impl std::error::Error for CommandError {}

impl From<StorageError> for CommandError {
    fn from(e: StorageError) -> CommandError {
        CommandError::Storage(e)
    }
}

impl From<ClientError> for CommandError {
    fn from(e: ClientError) -> CommandError {
        CommandError::Client(e)
    }
}

impl From<io::Error> for CommandError {
    fn from(e: io::Error) -> CommandError {
        CommandError::Output(e)
    }
}

/// Truncates and escapes untrusted text so that it can be quoted in a message.
pub(crate) fn sanitize(text: &str) -> String {
    text.chars().take(QUOTED_INPUT).flat_map(char::escape_debug).collect()
}

impl CommandError {
    /// Returns the exit status for this error: 2 for a usage error, and `failed` for any other.
    pub(crate) fn exit_code(&self, failed: ExitStatus) -> ExitStatus {
        match self {
            CommandError::Usage(_) => ExitStatus::Usage,
            _ => failed,
        }
    }

    /// Prints the error to standard error and returns the exit status.
    pub(crate) fn report(&self, command: &str, failed: ExitStatus) -> ExitStatus {
        match self {
            // The reader has stopped reading (`| head`), which is not worth a message.
            CommandError::Output(e) if e.kind() == io::ErrorKind::BrokenPipe => {}
            other => eprintln!("oxkeeper {command}: {other}"),
        }
        self.exit_code(failed)
    }
}
