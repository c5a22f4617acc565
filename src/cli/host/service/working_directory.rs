//! Lets a check resolve relative paths as the service does.

use std::path::{Path, PathBuf};

/// Returns to the previous working directory when it is dropped.
#[must_use]
pub(crate) struct DirectoryGuard(Option<PathBuf>);

impl DirectoryGuard {
    /// Changes the working directory of the whole process. Returns `None` if `directory` cannot be entered.
    pub(super) fn enter(directory: &Path) -> Option<DirectoryGuard> {
        let previous = std::env::current_dir().ok();
        std::env::set_current_dir(directory).ok()?;
        Some(DirectoryGuard(previous))
    }
}

impl Drop for DirectoryGuard {
    fn drop(&mut self) {
        // After `sudo -u`, the previous directory may be closed to this user, and was of no use anyway.
        let _ = self.0.as_ref().map(std::env::set_current_dir);
    }
}
