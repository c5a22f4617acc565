//! A progress line for long-running commands, updated about once a second. The command chooses where it goes.
//!
//! Progress output is best effort. A failure to print it never affects the command.

use crate::os::clock;
use crate::types::Instant;
use crate::types::text::escape;
use std::io::{self, IsTerminal as _, Write};
use std::path::Path;
use std::time::Duration;

/// Reports the progress of a long-running operation.
pub struct Progress {
    /// The output, or `None` if progress is not shown.
    out: Option<Box<dyn Write>>,
    /// The name of the file that is being processed.
    file_name: String,
    last_update: Instant,
    /// Whether anything has been printed, in which case the line must be terminated on drop.
    shown: bool,
}

impl Progress {
    /// Reports nothing.
    pub fn silent() -> Progress {
        Progress::new(None)
    }

    /// Reports to the writer `to`, if there is one.
    pub(crate) fn new(to: Option<Box<dyn Write>>) -> Progress {
        Progress { out: to, file_name: String::new(), last_update: clock::mono(), shown: false }
    }

    /// Starts reporting on `file`, at byte offset `at`.
    pub(crate) fn begin(&mut self, file: &Path, at: u64) {
        self.file_name = file.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
        self.set_offset(at);
    }

    /// Reports that the current file has been processed up to byte offset `at`.
    pub(crate) fn set_offset(&mut self, at: u64) {
        if self.is_due() {
            self.print_line(format!("{}: {} MiB  ", self.file_name, at >> 20));
        }
    }

    /// Reports that `done` items have been processed. `what` is their plural name, such as "znodes".
    pub(crate) fn count(&mut self, done: u64, what: &str) {
        if self.is_due() {
            self.print_line(format!("{done} {what}  "));
        }
    }

    fn is_due(&self) -> bool {
        self.out.is_some() && clock::mono().since(self.last_update) >= Duration::from_secs(1)
    }

    fn print_line(&mut self, text: String) {
        self.last_update = clock::mono();
        self.shown = true;
        if let Some(to) = self.out.as_mut() {
            // The carriage return overwrites the previous update. Write errors are ignored.
            let _ = write!(to, "\r{}", escape(&text)).and_then(|()| to.flush());
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(to) = self.out.as_mut().filter(|_| self.shown) {
            let _ = writeln!(to);
        }
    }
}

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
