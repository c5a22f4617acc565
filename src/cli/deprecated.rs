//! The paths under which earlier releases exported items that are defined elsewhere. No command uses them.

pub use crate::backup::archive;

/// The name of [`crate::cli::error`] in the library of commit d2c76ce.
#[deprecated(since = "0.3.0", note = "use `cli::error`")]
pub mod fault {
    pub use crate::cli::error::{ArchiveDamage, CommandError};
}
