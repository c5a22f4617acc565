//! Standard output and standard error for the commands, with control characters escaped.
//!
//! Commands print names, ids and data that clients have chosen. This module passes all output through
//! [`text::escape_lines`], so a command cannot send an escape sequence to the terminal by accident. Line
//! feeds are not escaped, because this layer cannot distinguish a command's own line feeds from those in a
//! client's data. A value that may contain a line feed must therefore also go through [`text::escape`] where
//! it is formatted.
//!
//! The macros below shadow those of the standard library in all modules of this crate. `print!` and
//! `println!` do not panic if the write fails, because that would stop a command in the middle of a change. A
//! command that prints until it is interrupted must use [`stdout`] instead, to notice a closed pipe.

use std::borrow::Cow;
use std::io::{self, IsTerminal as _, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use super::exit::ExitStatus;
pub(crate) use crate::types::text::counted;
use crate::types::{Charset, text};

/// Whether a write to standard output has failed, other than by a closed pipe.
static OUTPUT_LOST: AtomicBool = AtomicBool::new(false);

/// The character set of the output, if it is not UTF-8.
static CHARSET: OnceLock<Charset> = OnceLock::new();

macro_rules! print {
    ($($argument:tt)+) => {
        $crate::common::output::print_text(&::std::format!($($argument)+), "")
    };
}

macro_rules! println {
    () => {
        $crate::common::output::print_text("", "\n")
    };
    ($($argument:tt)+) => {
        $crate::common::output::print_text(&::std::format!($($argument)+), "\n")
    };
}

macro_rules! eprintln {
    () => {
        ::std::eprintln!()
    };
    ($($argument:tt)+) => {
        ::std::eprintln!("{}", $crate::types::text::escape_lines(&::std::format!($($argument)+)))
    };
}

/// Implements `print!` and `println!`.
pub(crate) fn print_text(text: &str, ending: &str) {
    check_write(write!(stdout(), "{text}{ending}"));
}

/// Returns the exit status of the process: `status`, or 1 if a successful command has lost output.
pub(crate) fn final_status(status: ExitStatus) -> ExitStatus {
    if status != ExitStatus::Success {
        return status;
    }
    check_write(io::stdout().flush());
    ExitStatus::failure_if(OUTPUT_LOST.load(Ordering::Relaxed))
}

/// Like [`report_write_error`], for a caller that does not know the command.
pub(crate) fn check_write(written: io::Result<()>) {
    record_write_error("oxkeeper", written);
}

/// Makes all further output use `charset`.
pub(crate) fn set_charset(charset: Charset) {
    CHARSET.get_or_init(|| charset);
}

pub(crate) fn encode(text: &str) -> Cow<'_, [u8]> {
    CHARSET.get().map_or(Cow::Borrowed(text.as_bytes()), |charset| Cow::Owned(charset.encode(text)))
}

/// Makes the command fail if `text` would reach a pipe or a file with a character replaced.
pub(crate) fn check_encodable(text: &str) {
    let Some(charset) = CHARSET.get() else { return };
    if Destination::of_stdout() == Destination::Program && charset.decode(&charset.encode(text)) != text {
        let why = format!("characters that {charset} lacks were replaced; set LC_ALL=C to get UTF-8");
        check_write(Err(io::Error::other(why)));
    }
}

/// Returns an escaping writer for standard output, for text and JSON.
pub(crate) fn stdout() -> impl Write {
    Escaping(io::stdout().lock())
}

/// Returns an escaping writer for standard error.
pub(crate) fn stderr() -> impl Write {
    Escaping(io::stderr().lock())
}

/// Reports on standard error that `command` could not write its output, if `written` is an error. Returns
/// whether output was lost, in which case the process does not exit with status 0.
///
/// A closed pipe is not reported, because the reader has chosen to stop reading (`| head`).
pub(crate) fn report_write_error(command: &str, written: io::Result<()>) -> bool {
    record_write_error(&format!("oxkeeper {command}"), written)
}

fn record_write_error(prefix: &str, written: io::Result<()>) -> bool {
    match written {
        Err(e) if e.kind() != io::ErrorKind::BrokenPipe => {
            if !OUTPUT_LOST.swap(true, Ordering::Relaxed) {
                // Standard error may be on the same full disk, where `eprintln!` would panic.
                let _ = writeln!(stderr(), "{prefix}: cannot write the output: {e}");
            }
            true
        }
        _ => false,
    }
}

/// What standard output is connected to. This determines whether znode data is escaped when it is printed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Destination {
    /// A terminal. Data is escaped like any other value.
    #[default]
    Terminal,
    /// A pipe or a file. Data is written unchanged, because a program is expected to read it.
    Program,
}

impl Destination {
    /// Returns the destination of this process's standard output.
    pub(crate) fn of_stdout() -> Destination {
        if io::stdout().is_terminal() { Destination::Terminal } else { Destination::Program }
    }

    /// Formats znode data for use in a line of text. Invalid UTF-8 is replaced, as in ZooKeeper's tools.
    pub(crate) fn data_text(self, data: &[u8]) -> String {
        let data = String::from_utf8_lossy(data);
        match self {
            Destination::Terminal => text::escape(&data).into_owned(),
            Destination::Program => data.into_owned(),
        }
    }

    /// Returns a writer for standard output, for commands whose output includes znode data.
    ///
    /// For a pipe or a file, the writer passes every byte through unchanged, so the caller must escape all
    /// other values itself.
    pub(crate) fn stdout(self) -> Box<dyn Write> {
        match self {
            Destination::Terminal => Box::new(stdout()),
            Destination::Program => Box::new(io::stdout().lock()),
        }
    }
}

/// A writer that escapes control characters. A write must not split a UTF-8 character; `write!` never does.
struct Escaping<W>(W);

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let output = String::from_utf8_lossy(bytes);
        self.0.write_all(&encode(&text::escape_lines(&output)))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Warns about an option that the command can do its whole job without. Scripts pass such options, so this is no error.
pub(crate) fn warn_if_redundant(is_redundant: bool, option: &str, circumstance: &str) {
    if is_redundant {
        eprintln!("warning: {option} has no effect {circumstance}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_invalid_utf8_is_replaced() {
        let mut out = Escaping(Vec::new());
        out.write_all(b"a\tb\n\x1b[2J\x9b").unwrap();
        assert_eq!(String::from_utf8(out.0).unwrap(), "a\tb\n\\u001b[2J\u{fffd}");
    }

    #[test]
    fn a_closed_pipe_is_not_a_write_error() {
        assert!(!report_write_error("test", Ok(())));
        assert!(!report_write_error("test", Err(io::ErrorKind::BrokenPipe.into())));
        assert!(report_write_error("test", Err(io::ErrorKind::StorageFull.into())));
    }
}
