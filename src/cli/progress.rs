//! Shows the progress of a command on standard error.

use std::io::{self, IsTerminal};

pub use crate::tool::progress::Progress;

impl Progress {
    /// Reports progress only if standard error is a terminal, so that scheduled jobs stay quiet.
    pub(crate) fn on_terminal() -> Progress {
        if io::stderr().is_terminal() {
            Progress::new(Some(Box::new(io::stderr())))
        } else {
            Progress::silent()
        }
    }
}
