//! A log file that is rotated when it reaches a maximum size. A configurable number of older files is kept.
//!
//! # Invariants
//!
//! * A line is never split across two files.
//! * Opening an existing file appends to it and does not truncate it.

use std::fs::{File, OpenOptions, rename};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// A rotating log file. The current file is `path`, and the older ones are `path.1` (the newest) to
/// `path.<keep>`.
#[derive(Debug)]
pub(crate) struct RollingFile {
    path: PathBuf,
    file: File,
    size: u64,
    max_bytes: u64,
    keep: u32,
}

impl RollingFile {
    /// Opens the file at `path` for appending, and creates it if necessary.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be opened.
    pub(crate) fn open(path: &Path, max_bytes: u64, keep: u32) -> io::Result<RollingFile> {
        let file = open(path)?;
        let size = file.metadata()?.len();
        Ok(RollingFile { path: path.to_owned(), file, size, max_bytes: max_bytes.max(1), keep })
    }

    /// Appends complete lines. The file is rotated before any line that would make it exceed the maximum
    /// size.
    ///
    /// # Errors
    ///
    /// Returns an error if writing or rotating fails. The remaining lines are not written.
    pub(crate) fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        for line in lines.split_inclusive(|b| *b == b'\n') {
            let length = line.len() as u64;
            // A line that is longer than the maximum size is still written, to a file of its own.
            if self.size > 0 && self.size + length > self.max_bytes {
                self.roll()?;
            }
            self.file.write_all(line)?;
            self.size += length;
        }
        Ok(())
    }

    fn roll(&mut self) -> io::Result<()> {
        if self.keep == 0 {
            self.file.set_len(0)?;
        } else {
            // The current file is missing if someone deleted it, or if the previous rotation could not create
            // it. Shifting the older files again would then only discard one of them.
            if self.path.try_exists()? {
                rotate(&self.path, self.keep)?;
            }
            self.file = open(&self.path)?;
        }
        self.size = 0;
        Ok(())
    }
}

/// Returns `<path>.<n>`, the name of the file that was current `n` rotations ago.
pub(crate) fn numbered(path: &Path, n: u32) -> PathBuf {
    let mut name = path.to_owned().into_os_string();
    name.push(format!(".{n}"));
    name.into()
}

/// Renames `path` to `<path>.1`, and each older file to the next number. The one numbered `keep` is overwritten.
pub(crate) fn rotate(path: &Path, keep: u32) -> io::Result<()> {
    // The oldest file comes first, so that each rename frees the name for the next one.
    for n in (1..keep).rev() {
        let _ = rename(numbered(path, n), numbered(path, n + 1)); // The file may not exist yet.
    }
    rename(path, numbered(path, 1))
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_roll_at_the_size_and_only_so_many_are_kept() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("ox.log");
        std::fs::write(&path, "old\n").expect("written");
        let mut log = RollingFile::open(&path, 20, 2).expect("opened");
        let lines: String = (0..12).map(|i| format!("line {i:02}\n")).collect();
        log.append(lines.as_bytes()).expect("appended");
        let read = |name: &str| std::fs::read_to_string(directory.path().join(name)).expect("a file");
        assert_eq!(read("ox.log"), "line 10\nline 11\n");
        assert_eq!(read("ox.log.1"), "line 08\nline 09\n");
        assert_eq!(read("ox.log.2"), "line 06\nline 07\n");
        assert!(!directory.path().join("ox.log.3").exists());
    }

    #[test]
    fn logging_continues_after_the_current_file_was_deleted() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("ox.log");
        let mut log = RollingFile::open(&path, 4, 2).expect("opened");
        log.append(b"one\ntwo\n").expect("appended");
        std::fs::remove_file(&path).expect("removed");
        log.append(b"new\n").expect("appended");
        let read = |name: &str| std::fs::read_to_string(directory.path().join(name)).expect("a file");
        assert_eq!(read("ox.log"), "new\n");
        assert_eq!(read("ox.log.1"), "one\n");
    }

    #[test]
    fn a_file_that_exists_is_appended_to() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("ox.log");
        for text in ["one\n", "two\n"] {
            RollingFile::open(&path, 100, 0).expect("opened").append(text.as_bytes()).expect("appended");
        }
        assert_eq!(std::fs::read_to_string(&path).expect("a text"), "one\ntwo\n");
    }
}
