//! Turns a [`CommandError`] into a message and an exit status.

use std::io;

use super::exit::ExitStatus;
pub(crate) use crate::tool::error::sanitize;
pub use crate::tool::error::{ArchiveDamage, CommandError};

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
