//! Parses the file given to `oxkeeper serve --logging`, which configures logging separately from zoo.cfg.
//!
//! The file has `key=value` lines with the keys `level`, `format` (`text`, `journal` or `json`), `file`,
//! `fileSizeMB` and `fileCount`. Command-line flags and `OXKEEPER_LOG` take precedence over it. SIGHUP
//! reloads the level; all other keys take effect at the next start.
//!
//! An unknown key or an invalid value is never ignored. It is reported as an error with its line number.

use std::path::{Path, PathBuf};

use clap::ValueEnum as _;

use crate::config::ConfigFileReader as _;
use crate::config::properties::{PropertyEntry, parse_properties};
use crate::limits::CONFIG_MAX_BYTES;
use crate::os::log::LogFormat;

use crate::host::configuration::{OnDisk, unquote};

/// The settings in the logging file. A key that is absent or empty is `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Logging {
    /// `level`: the log level, optionally with levels for individual targets.
    pub level: Option<String>,
    /// `format`: the format of log lines.
    pub format: Option<LogFormat>,
    /// `file`: the file to log to instead of standard error.
    pub file: Option<PathBuf>,
    /// `fileSizeMB`: the size in MiB at which the log file is rotated, at least 1.
    pub file_size: Option<u64>,
    /// `fileCount`: the number of rotated files to keep.
    pub file_count: Option<u32>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum LoggingError {
    #[error("{}: {cause}; make it readable by the user that the server runs as", .path.display())]
    Unreadable { path: PathBuf, cause: String },
    #[error("{}: no such file; correct the path given to --logging", .0.display())]
    Missing(PathBuf),
    #[error("{}: {what}; {remedy}", .path.display())]
    Syntax { path: PathBuf, what: String, remedy: &'static str },
    #[error("{}:{line}: {cause}", .path.display())]
    Entry { path: PathBuf, line: usize, cause: EntryError },
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum EntryError {
    #[error("{key}={}: {remedy}", .value.escape_debug())]
    Value { key: String, value: String, remedy: &'static str },
    #[error("unknown key {}; the valid keys are level, format, file, fileSizeMB and fileCount", .0.escape_debug())]
    UnknownKey(String),
}

/// Reads and parses the logging file at `path`.
///
/// # Errors
///
/// Fails if the file cannot be read or is invalid. The message gives the file, the line if there is one, and
/// the remedy.
pub(crate) fn read(path: &Path) -> Result<Logging, LoggingError> {
    let bytes = OnDisk
        .read(path, CONFIG_MAX_BYTES)
        .map_err(|cause| LoggingError::Unreadable { path: path.to_owned(), cause })?
        .ok_or_else(|| LoggingError::Missing(path.to_owned()))?;
    let entries = parse_properties(&bytes).map_err(|bad| {
        let (what, remedy) = bad.explain();
        LoggingError::Syntax { path: path.to_owned(), what, remedy }
    })?;
    let mut logging = Logging::default();
    for entry in &entries {
        logging.apply_entry(entry).map_err(|cause| LoggingError::Entry {
            path: path.to_owned(),
            line: entry.line,
            cause,
        })?;
    }
    Ok(logging)
}

impl Logging {
    fn apply_entry(&mut self, entry: &PropertyEntry) -> Result<(), EntryError> {
        let key = entry.key.as_str();
        let value = unquote(&entry.value);
        let wrong =
            |remedy: &'static str| EntryError::Value { key: key.to_owned(), value: value.to_owned(), remedy };
        match key {
            _ if value.is_empty() => {}
            "level" => self.level = Some(value.to_owned()),
            "format" => {
                let format = LogFormat::from_str(value, true);
                self.format = Some(format.map_err(|_| wrong("expected text, journal or json"))?);
            }
            "file" => self.file = Some(PathBuf::from(value)),
            "fileSizeMB" => {
                let size = value.parse().ok().filter(|&size| size > 0);
                self.file_size = Some(size.ok_or_else(|| wrong("expected a whole number of at least 1"))?);
            }
            "fileCount" => {
                self.file_count =
                    Some(value.parse().map_err(|_| wrong("expected a whole number of 0 or more"))?)
            }
            _ => return Err(EntryError::UnknownKey(key.to_owned())),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Result<Logging, String> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("logging");
        std::fs::write(&path, text).unwrap();
        read(&path).map_err(|why| why.to_string().replace(&path.display().to_string(), "FILE"))
    }

    #[test]
    fn keys_are_parsed_and_empty_ones_are_unset() {
        let text = "# how\nlevel=debug\nformat=JSON\nfile=/var/log/x\nfileSizeMB=5\nfileCount=0\n";
        let logging = Logging {
            level: Some("debug".to_owned()),
            format: Some(LogFormat::Json),
            file: Some(PathBuf::from("/var/log/x")),
            file_size: Some(5),
            file_count: Some(0),
        };
        assert_eq!(of(text), Ok(logging.clone()));
        let quoted = "level='debug'\nformat=\"json\"\nfile=\"/var/log/x\"\nfileSizeMB=\"5\"\nfileCount='0'\n";
        assert_eq!(of(quoted), Ok(logging));
        assert_eq!(of("level=\nfile=\"\"\n"), Ok(Logging::default()));
    }

    #[test]
    fn errors_are_reported_with_their_line() {
        for (text, why) in [
            ("level=info\nlevels=x\n", "FILE:2: unknown key levels"),
            ("format=xml\n", "FILE:1: format=xml: expected text, journal or json"),
            ("fileSizeMB=0\n", "FILE:1: fileSizeMB=0: expected a whole number of at least 1"),
            ("fileCount=-1\n", "FILE:1: fileCount=-1: expected a whole number of 0 or more"),
            ("l\0e\0", "FILE: the file is encoded as UTF-16; save it as UTF-8"),
        ] {
            let said = of(text).unwrap_err();
            assert!(said.starts_with(why), "{said}");
        }
        assert!(read(Path::new("/nowhere/logging")).unwrap_err().to_string().contains("no such file"));
    }
}
