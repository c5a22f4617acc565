//! Standard output and standard error for the commands, with control characters escaped.
//!
//! Commands print names, ids and data that clients have chosen. This module passes all output through
//! [`text::escape_lines`], so a command cannot send an escape sequence to the terminal by accident. Line
//! feeds are not escaped, because this layer cannot distinguish a command's own line feeds from those in a
//! client's data. A value that may contain a line feed must therefore also go through [`text::escape`] where
//! it is formatted.
//!
//! The macros below shadow those of the standard library in all modules of [`crate::cli`].

use std::fmt::Display;
use std::io::{self, IsTerminal as _, Write};

use crate::types::text;

macro_rules! print {
    ($($argument:tt)+) => {
        ::std::print!("{}", $crate::types::text::escape_lines(&::std::format!($($argument)+)))
    };
}

macro_rules! println {
    () => {
        ::std::println!()
    };
    ($($argument:tt)+) => {
        ::std::println!("{}", $crate::types::text::escape_lines(&::std::format!($($argument)+)))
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

/// Returns an escaping writer for standard output, for text and JSON.
pub(crate) fn stdout() -> impl Write {
    Escaping(io::stdout().lock())
}

/// Returns an escaping writer for standard error.
pub(crate) fn stderr() -> impl Write {
    Escaping(io::stderr().lock())
}

/// Reports on standard error that `command` could not write its output, if `written` is an error. Returns
/// whether it reported anything.
///
/// A closed pipe is not reported, because the reader has chosen to stop reading (`| head`). A command whose
/// purpose is its output should fail if this returns `true`. A command whose exit status reports the result
/// of a check should keep that status, so that a script can still act on it when the disk is full.
pub(crate) fn report_write_error(command: &str, written: io::Result<()>) -> bool {
    match written {
        Err(e) if e.kind() != io::ErrorKind::BrokenPipe => {
            // Standard error may be on the same full disk, where `eprintln!` would panic.
            let _ = writeln!(stderr(), "oxkeeper {command}: cannot write the output: {e}");
            true
        }
        _ => false,
    }
}

/// Formats a count with its noun, such as "1 znode" or "2 znodes". The plural of `noun` must end in an added "s".
pub(crate) fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{ending}")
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
        self.0.write_all(text::escape_lines(&output).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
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
    fn only_a_count_of_one_is_singular() {
        assert_eq!([0, 1, 11].map(|count| counted(count, "znode")), ["0 znodes", "1 znode", "11 znodes"]);
    }

    #[test]
    fn a_closed_pipe_is_not_a_write_error() {
        assert!(!report_write_error("test", Ok(())));
        assert!(!report_write_error("test", Err(io::ErrorKind::BrokenPipe.into())));
        assert!(report_write_error("test", Err(io::ErrorKind::StorageFull.into())));
    }
}
