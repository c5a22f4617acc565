//! Checks that the data directories exist, are writable and have not been swapped, and locks them against
//! other processes.
//!
//! A missing `version-2` directory is created only if `datadir.autocreate` is set.

use super::StorageRules;
use crate::disk::Disk;
use crate::storage::error::{Result, StorageError};
use crate::storage::log_witness;
use crate::storage::names::{self, Dirs};
use crate::types::mutant;
use std::path::Path;

/// Checks both data directories, and creates missing ones if that is allowed. This corresponds to the
/// constructor of ZooKeeper's `FileTxnSnapLog`.
pub(crate) fn check_dirs<D: Disk>(disk: &D, dirs: &Dirs, rules: &StorageRules) -> Result<()> {
    check_restore_finished(disk, dirs)?;
    prepare(disk, &dirs.log(), "dataLogDir", rules.datadir_autocreate)?;
    prepare(disk, &dirs.snap(), "dataDir", rules.datadir_autocreate)?;
    check_contents(disk, dirs)
}

/// Fails if a command was interrupted while it replaced the data. The server might otherwise combine the new
/// epoch with the old logs, win the election, and undo the restore on every member.
pub fn check_restore_finished<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let markers = [dirs.data(), dirs.data_log()].map(|dir| dir.join(names::RESTORING));
    match markers.iter().find(|marker| disk.exists(marker).unwrap_or(false)) {
        Some(marker) if !mutant::on("half-restore-started") => Err(StorageError::directory(
            format!("{} exists, so the replacement of this server's data was interrupted", marker.display()),
            "run the interrupted oxkeeper restore or oxkeeper resolve again, with --force; nothing was changed",
        )),
        _ => Ok(()),
    }
}

/// Fails if `dataLogDir` contains snapshots or `dataDir` contains logs, unless they are the same directory. A
/// missing directory passes the check.
fn check_contents<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    if dirs.are_separate() {
        reject_files_with_prefix(disk, &dirs.log(), names::SNAPSHOT_PREFIX, "snapshots", "dataLogDir")?;
        reject_files_with_prefix(disk, &dirs.snap(), names::LOG_PREFIX, "transaction logs", "dataDir")?;
    }
    Ok(())
}

/// Runs the startup checks that do not need to read logs or snapshots, without creating anything.
///
/// `alone` is true for a standalone server. A member of an ensemble can fetch lost data from its leader, so
/// missing snapshots or a lost `dataLogDir` are not errors for it.
pub fn precheck_dirs<D: Disk>(disk: &D, dirs: &Dirs, rules: &StorageRules, alone: bool) -> Result<()> {
    check_restore_finished(disk, dirs)?;
    let log = dirs.log();
    let snap = dirs.snap();
    let exists = |dir: &Path| disk.exists(dir).unwrap_or(false);
    // `check_dirs` would create the missing directories, so check only the contents of those that exist.
    if rules.datadir_autocreate && !(exists(&log) && exists(&snap)) {
        check_contents(disk, dirs)?;
    } else {
        check_dirs(disk, dirs, rules)?;
    }
    if alone {
        log_witness::check(disk, dirs)?;
    }
    let has_logs = exists(&log) && !names::logs(disk, &log)?.is_empty();
    let has_snapshots = exists(&snap) && !names::snapshots(disk, &snap)?.is_empty();
    if alone && has_logs && !has_snapshots && !rules.trust_empty_snapshot {
        return Err(super::no_snapshot(dirs));
    }
    Ok(())
}

/// Locks the data directories for this process, so that a second server cannot use them.
pub fn lock_dirs<D: Disk>(disk: &D, dirs: &Dirs) -> Result<()> {
    let own = dirs.oxkeeper();
    let io = |e: std::io::Error| StorageError::io("cannot lock", &own, &e);
    if !disk.exists(&own).map_err(io)? {
        disk.create_dir_all(&own).map_err(io)?;
    }
    match disk.lock(&own) {
        Err(e) if e.kind() == std::io::ErrorKind::WouldBlock => Err(StorageError::directory(
            format!("another oxkeeper process is using {}", dirs.data_log().display()),
            "stop that process first, or give each server its own directories",
        )),
        other => other.map_err(io),
    }
}

/// Checks that `dir` exists, is writable and can be listed, after creating it if `create` allows. `key` names
/// the setting in error messages.
fn prepare<D: Disk>(disk: &D, dir: &Path, key: &str, create: bool) -> Result<()> {
    let unusable = |doing: &str, e: std::io::Error| {
        let e = StorageError::io(doing, dir, &e);
        StorageError { kind: crate::storage::error::StorageErrorKind::Directory, ..e }
    };
    if !disk.exists(dir).map_err(|e| unusable("cannot check for", e))? {
        if !create {
            let what = format!("{} does not exist and datadir.autocreate is false", dir.display());
            return Err(StorageError::directory(what, format!("create the directory, or correct {key}")));
        }
        create_dir_durably(disk, dir).map_err(|e| unusable("cannot create", e))?;
    }
    if !disk.writable(dir).map_err(|e| unusable("cannot check the permissions of", e))? {
        let what = format!("{} is not writable", dir.display());
        return Err(StorageError::directory(
            what,
            "make the user that runs the server its owner (chown), or mount the file system read-write",
        ));
    }
    disk.list(dir).map(drop).map_err(|e| unusable("cannot list", e))
}

/// Creates `dir` and its missing parents, and syncs the directory entry of each.
fn create_dir_durably<D: Disk>(disk: &D, dir: &Path) -> std::io::Result<()> {
    let mut missing = Vec::new();
    for d in dir.ancestors() {
        if disk.exists(d)? {
            break;
        }
        missing.push(d);
    }
    disk.create_dir_all(dir)?;
    for parent in missing.iter().rev().filter_map(|d| d.parent()) {
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        let _named = disk.sync_dir(parent)?;
    }
    Ok(())
}

/// Fails if `dir` contains a file whose name starts with `prefix`.
fn reject_files_with_prefix<D: Disk>(
    disk: &D,
    dir: &Path,
    prefix: &str,
    what: &str,
    key: &str,
) -> Result<()> {
    if !disk.exists(dir).unwrap_or(true) {
        return Ok(());
    }
    match names::file_names(disk, dir)?.into_iter().find(|n| n.starts_with(prefix)) {
        None => Ok(()),
        Some(name) => Err(StorageError::directory(
            format!("{} contains {what} that do not belong there, such as {name}", dir.display()),
            format!(
                "check {key}: dataDir and dataLogDir may have been swapped or changed; nothing was \
                 changed on disk"
            ),
        )),
    }
}
