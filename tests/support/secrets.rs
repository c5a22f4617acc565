//! Installs files with secrets as configuration management does.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use super::platform;

pub fn make_private(path: &Path) {
    platform::give_to_server(path);
    fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
}

/// Replaces a file atomically with one that only the server can read.
pub fn install(path: &Path, contents: impl AsRef<[u8]>) {
    let new = path.with_extension("new");
    fs::write(&new, contents).unwrap();
    make_private(&new);
    fs::rename(new, path).unwrap();
}
