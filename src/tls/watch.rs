//! Detects changes to the TLS files by polling their metadata. Unlike change notifications, this works on
//! every file system.
//!
//! Each poll costs one `stat` call per configured file. A file that was replaced has a different inode, and
//! one that was rewritten in place has different timestamps.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

/// The device, inode, size and timestamps of a set of files at one moment. Two values differ if a file
/// changed between them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct FileStamps(Vec<Option<[i64; 7]>>);

impl FileStamps {
    /// Reads the metadata of `files`. A file whose metadata cannot be read is recorded as missing.
    pub(crate) fn read(files: &[PathBuf]) -> FileStamps {
        let one = |file: &PathBuf| {
            let meta = std::fs::metadata(file).ok()?;
            let device = meta.dev().cast_signed();
            let inode = meta.ino().cast_signed();
            let size = meta.size().cast_signed();
            Some([device, inode, size, meta.mtime(), meta.mtime_nsec(), meta.ctime(), meta.ctime_nsec()])
        };
        FileStamps(files.iter().map(one).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_rewritten_and_missing_files_look_different() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a");
        let files = [file.clone()];
        let none = FileStamps::read(&files);
        std::fs::write(&file, "one").unwrap();
        let first = FileStamps::read(&files);
        assert_ne!(none, first);
        assert_eq!(first, FileStamps::read(&files));
        let other = dir.path().join("b");
        std::fs::write(&other, "two").unwrap();
        std::fs::rename(&other, &file).unwrap();
        assert_ne!(first, FileStamps::read(&files));
        std::fs::write(&file, "longer").unwrap();
        assert_ne!(first, FileStamps::read(&files));
    }
}
