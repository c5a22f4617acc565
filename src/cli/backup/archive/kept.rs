//! Recognizes the `version-2` folders that a restore has kept under another name, and copies of them.
//!
//! Snapshots without their logs are a valid but older history, and the logs of a restored server can continue a kept
//! snapshot. Neither mistake would fail verification, so the two folders are checked here.

use std::path::Path;

use crate::common::error::CommandError;
use crate::disk::{Disk as _, DiskFile as _};
use crate::os::disk::RealDisk;
use crate::storage::{Dirs, log_witness, names};

const BOTH_FOLDERS: &str = "With a dataLogDir, a restore keeps two folders of the same name. Pass the one in dataDir to \
    backup --data-dir or restore --from, and the one in dataLogDir to backup --data-log-dir or restore --from-log-dir";

/// Returns the layout of the kept folder `data`, whose logs may be in `log`, or `None` if neither is such a folder.
pub(crate) fn folders(
    disk: &RealDisk,
    data: &Path,
    log: Option<&Path>,
) -> Result<Option<Dirs>, CommandError> {
    let logs = log.unwrap_or(data);
    let refuse = |why: String| Err(CommandError::Refused(format!("{why}. {BOTH_FOLDERS}")));
    let is_same_restore = restore_name(data).zip(restore_name(logs)).is_none_or(|(a, b)| a == b);
    match (is_kept(disk, data), is_kept(disk, logs)) {
        (false, false) => return Ok(None),
        (true, true) if is_same_restore => {}
        _ => {
            return refuse(format!(
                "{} and {} are not two folders that one restore has kept",
                data.display(),
                logs.display()
            ));
        }
    }
    let dirs = Dirs::of_folders(data, logs);
    let has_logs = !names::logs(disk, logs)?.is_empty();
    if names::snapshots(disk, data)?.is_empty() && !data.join(names::CURRENT_EPOCH).exists() {
        return refuse(format!("{} has no snapshot", data.display()));
    }
    // A member has no log if nothing was written after it received a snapshot.
    let never_had_logs = match log {
        None => false,
        Some(log) if log == data => !log_witness::path(&dirs).exists(),
        Some(log) => disk.list(log).is_ok_and(|entries| entries.is_empty()),
    };
    if !has_logs && !never_had_logs {
        return refuse(format!("{} has no transaction log", logs.display()));
    }
    if restore_name(data).is_none() && !is_written_by_server(disk, &dirs) {
        return Err(CommandError::Refused(format!(
            "{} has no manifest.json, and may be an incomplete part of a backup. Pass the directory that has the \
             manifest. If this is a copy of a folder that a restore has kept, give it its original name",
            data.display()
        )));
    }
    Ok(Some(dirs))
}

/// Returns the number or code of the restore that has given a folder its name.
fn restore_name(folder: &Path) -> Option<&str> {
    Some(folder.file_name()?.to_str()?.rsplit_once(".before-restore-")?.1)
}

fn is_kept(disk: &RealDisk, folder: &Path) -> bool {
    // Only an archive's manifest shows whether its `version-2` is complete, and a staging folder may be half written.
    let is_excluded = folder.ends_with(names::VERSION_DIR)
        || folder.ends_with(names::STAGING)
        || folder.join(names::VERSION_DIR).exists();
    let has_history = || {
        names::snapshots(disk, folder).is_ok_and(|all| !all.is_empty())
            || names::logs(disk, folder).is_ok_and(|all| !all.is_empty())
    };
    folder.is_dir() && !is_excluded && (restore_name(folder).is_some() || has_history())
}

/// Distinguishes a data directory from an unfinished backup, which has no manifest either. A standalone
/// ZooKeeper server leaves no other evidence than the padding of its logs.
pub(super) fn is_written_by_server(disk: &RealDisk, dirs: &Dirs) -> bool {
    let last_log_byte = || {
        let newest = names::logs(disk, &dirs.log()).ok()?.pop()?;
        let file = disk.open_read(&newest.path).ok()?;
        let mut byte = [u8::MAX];
        file.read_at(&mut byte, file.len().ok()?.checked_sub(1)?).ok()?;
        Some(byte[0])
    };
    let markers = [dirs.oxkeeper(), dirs.data().join("myid"), dirs.snap().join(names::CURRENT_EPOCH)];
    markers.iter().any(|marker| marker.exists()) || last_log_byte() == Some(0)
}
