//! Keeps other users out of the data that a server finds at its start, such as the files that ZooKeeper has left.
//!
//! [`RealDisk`] does the same for everything that the server creates. Restricting a directory protects all of its
//! files, so the work does not grow with their number.
//!
//! # Invariants
//!
//! * Only the permissions of other users are removed. Those of the owner and the group stay.
//! * `dataDir` and `dataLogDir` keep their modes, and so does every entry that is not known to hold data: scripts
//!   read `myid` and the pid file, and other programs may share the directory.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tracing::{info, warn};

use crate::config::Settings;
use crate::disk::Disk as _;
use crate::os::disk::RealDisk;
use crate::storage::names::{self, OXKEEPER_DIR, VERSION_DIR};
use crate::types::text::shell_quote;

/// The permission bits of other users.
const OTHERS: u32 = 0o007;

/// How the names of the directories with current or replaced data begin.
const DATA_PREFIXES: [&str; 5] =
    [VERSION_DIR, "before-snapshot-", "before-resync-", "before-promotion-", "last-copy-"];

/// Prepares the data directories for recovery. A mode that cannot be changed causes only a warning.
///
/// # Errors
///
/// Fails if a directory that was created cannot be synced.
pub(crate) fn restrict(settings: &Settings) -> io::Result<()> {
    for directory in directories(settings).filter(|_| settings.storage.datadir_autocreate) {
        create_by_umask(directory)?;
    }
    for path in exposed_entries(settings) {
        match remove_others(&path) {
            Ok(()) => info!(path = %path.display(), "removed the access of other users"),
            Err(error) => {
                // The directory may belong to root, as on a container's volume, and its files to the server.
                let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                for entry in entries.filter(|entry| !entry.path().is_symlink()) {
                    let _ = remove_others(&entry.path());
                }
                let path = shell_quote(path.display());
                warn!(
                    "cannot remove the access of other users to {path}: {error}; as root, run: chmod o-rwx {path}"
                );
            }
        }
    }
    Ok(())
}

/// Returns the entries of the data directories that hold data, and whose mode gives other users access.
pub fn exposed_entries(settings: &Settings) -> Vec<PathBuf> {
    let entries = directories(settings).flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    let is_exposed =
        |path: &PathBuf| path.metadata().is_ok_and(|file| file.permissions().mode() & OTHERS != 0);
    entries.filter(|path| holds_data(path)).filter(is_exposed).collect()
}

fn directories(settings: &Settings) -> impl Iterator<Item = &Path> {
    let data = settings.storage.data_dir.as_path();
    let logs = settings.storage.data_log_dir.as_path();
    [data].into_iter().chain((logs != data).then_some(logs))
}

fn holds_data(path: &Path) -> bool {
    let Some(name) = path.file_name().and_then(|name| name.to_str()) else { return false };
    let is_copy = DATA_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || names::log_zxid(name).is_some()
        || names::snapshot_zxid(name).is_some();
    // A site may have linked the directories in use to another disk. Any other link could lead to unrelated files.
    [VERSION_DIR, OXKEEPER_DIR].contains(&name) || (is_copy && !path.is_symlink())
}

fn remove_others(path: &Path) -> io::Result<()> {
    let mode = path.metadata()?.permissions().mode();
    fs::set_permissions(path, Permissions::from_mode(mode & 0o7777 & !OTHERS))
}

/// Creates a missing `dataDir` or `dataLogDir`, which recovery would make as private as `version-2`.
fn create_by_umask(directory: &Path) -> io::Result<()> {
    let is_missing = |path: &&Path| matches!(path.try_exists(), Ok(false));
    let missing: Vec<&Path> = directory.ancestors().take_while(is_missing).collect();
    // Recovery meets the same error, and reports it with the remedy.
    let _ = fs::create_dir_all(directory);
    for parent in missing.into_iter().filter(|path| path.exists()).filter_map(Path::parent) {
        let _named = RealDisk::new().sync_dir(&Path::new(".").join(parent))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_loses_the_bits_of_other_users() {
        let home = tempfile::tempdir().unwrap();
        let cases = [
            ("data", 0o755, 0o755),
            ("data/version-2", 0o2775, 0o2770),
            ("data/version-2.damaged-1", 0o755, 0o750),
            ("data/last-copy-1", 0o705, 0o700),
            ("data/before-resync-1f", 0o751, 0o750),
            ("data/before-promotion-1", 0o755, 0o750),
            ("data/snapshot.1f", 0o744, 0o740),
            ("data/myid", 0o744, 0o744),
            ("data/unrelated", 0o755, 0o755),
            ("other-disk", 0o755, 0o750),
            ("logs", 0o755, 0o755),
            ("logs/oxkeeper", 0o777, 0o770),
            ("logs/before-snapshot-2", 0o755, 0o750),
        ];
        let at = |name: &str| home.path().join(name);
        for (name, before, _) in cases {
            fs::create_dir(at(name)).unwrap();
            fs::set_permissions(at(name), Permissions::from_mode(before)).unwrap();
        }
        std::os::unix::fs::symlink(at("other-disk"), at("logs/version-2")).unwrap();
        std::os::unix::fs::symlink(at("data/unrelated"), at("logs/last-copy-1")).unwrap();
        let mut settings = Settings::default();
        settings.storage.data_dir = at("data");
        settings.storage.data_log_dir = at("logs");
        restrict(&settings).unwrap();
        for (name, _, after) in cases {
            assert_eq!(at(name).metadata().unwrap().permissions().mode() & 0o7777, after, "{name}");
        }
        assert!(exposed_entries(&settings).is_empty());
    }
}
