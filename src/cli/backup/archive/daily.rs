//! The names and marker files of the archives that scheduled backups keep below one directory.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::manifest::MANIFEST;

/// Name of the marker file that exists in a backup directory until its first backup is complete.
pub(crate) const IN_PROGRESS_MARKER: &str = ".oxkeeper-backup-begun";

/// A directory with a name such as `auto-000012-2026-11-20`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DailyArchive {
    pub number: u32,
    /// The day of its first backup, in UTC.
    pub day: String,
    pub path: PathBuf,
}

impl DailyArchive {
    pub(crate) fn new(root: &Path, number: u32, day: &str) -> DailyArchive {
        DailyArchive { number, day: day.to_owned(), path: root.join(format!("auto-{number:06}-{day}")) }
    }

    /// Returns every entry of `root` that has such a name, oldest first.
    pub(crate) fn list(root: &Path) -> io::Result<Vec<DailyArchive>> {
        let parse = |path: PathBuf| {
            let (number, day) = path.file_name()?.to_str()?.strip_prefix("auto-")?.split_once('-')?;
            let is_day = day.replace(|c: char| c.is_ascii_digit(), "0") == "0000-00-00";
            Some(DailyArchive::new(root, number.parse().ok()?, day)).filter(|it| is_day && it.path == path)
        };
        let mut all = Vec::new();
        for entry in fs::read_dir(root)? {
            all.extend(parse(entry?.path()));
        }
        all.sort();
        Ok(all)
    }

    pub(crate) fn has(&self, file: &str) -> bool {
        !self.path.is_symlink() && self.path.join(file).is_file()
    }

    /// The marker remains until the first backup has been verified.
    pub(crate) fn is_complete(&self) -> bool {
        self.has(MANIFEST) && !self.has(IN_PROGRESS_MARKER)
    }
}
