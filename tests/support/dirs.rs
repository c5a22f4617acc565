//! Temporary directories that are removed on drop.
//!
//! If `OXKEEPER_KEEP` is set or the test is panicking, the directory is kept and its path is printed.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// A temporary directory that belongs to one test.
pub struct Dir(Option<TempDir>);

impl Dir {
    /// Creates a directory whose name starts with `oxkeeper-<name>-`.
    pub fn new(name: &str) -> Self {
        let dir = tempfile::Builder::new().prefix(&format!("oxkeeper-{name}-")).tempdir();
        Self(Some(dir.expect("a temporary directory can be made")))
    }

    pub fn path(&self) -> &Path {
        self.0.as_ref().expect("held until dropped").path()
    }

    /// Writes a file in the directory, creating parent directories as needed, and returns its path.
    pub fn write(&self, name: &str, content: &str) -> PathBuf {
        let path = self.path().join(name);
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent).expect("a directory can be made");
        }
        std::fs::write(&path, content).expect("a file can be written");
        path
    }
}

/// Recursively copies the contents of `from` into `to`, creating `to` if necessary.
///
/// # Errors
/// Returns any error from the file system.
pub fn copy_into(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_into(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), &target)?;
        }
    }
    Ok(())
}

impl Drop for Dir {
    fn drop(&mut self) {
        let keep = std::thread::panicking() || std::env::var_os("OXKEEPER_KEEP").is_some();
        if let Some(dir) = self.0.take().filter(|_| keep) {
            eprintln!("kept for inspection: {}", dir.keep().display());
        }
    }
}
