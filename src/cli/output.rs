//! Standard output and standard error of the commands, with control characters escaped.
//!
//! Commands print names, ids and data that clients chose. Everything goes through [`text::escape_lines`] here, so a
//! command cannot pass an escape sequence on to the terminal by accident. This layer cannot tell a command's own line
//! feeds from a client's: a value that may contain one also needs [`text::escape`] where it is formatted.
//!
//! The macros below replace those of the standard library in all modules of [`crate::cli`].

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

/// Standard output, for text and JSON.
pub fn stdout() -> impl Write {
    Escaping(io::stdout().lock())
}

/// Standard error, for text.
pub fn stderr() -> impl Write {
    Escaping(io::stderr().lock())
}

/// Where standard output leads, which decides how the data of a znode is printed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Destination {
    /// A person reads it, so data is escaped like any other value.
    #[default]
    Terminal,
    /// A pipe or a file. A program reads it, so data is unchanged.
    Program,
}

impl Destination {
    /// The destination of this process's standard output.
    pub fn of_stdout() -> Destination {
        if io::stdout().is_terminal() { Destination::Terminal } else { Destination::Program }
    }

    /// Data as part of a line of text. Bytes that are not UTF-8 are replaced, as ZooKeeper's tools do.
    pub fn data_text(self, data: &[u8]) -> String {
        let data = String::from_utf8_lossy(data);
        match self {
            Destination::Terminal => text::escape(&data).into_owned(),
            Destination::Program => data.into_owned(),
        }
    }

    /// Standard output for output that includes data. A program receives every byte unchanged, so the caller has to
    /// escape all other values itself.
    pub fn stdout(self) -> Box<dyn Write> {
        match self {
            Destination::Terminal => Box::new(stdout()),
            Destination::Program => Box::new(io::stdout().lock()),
        }
    }
}

/// Escapes what is written to it. Each write has to consist of whole characters, as those of `write!` do.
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
    fn controls_and_stray_bytes_do_not_pass() {
        let mut out = Escaping(Vec::new());
        out.write_all(b"a\tb\n\x1b[2J\x9b").unwrap();
        assert_eq!(String::from_utf8(out.0).unwrap(), "a\tb\n\\u001b[2J\u{fffd}");
    }
}
