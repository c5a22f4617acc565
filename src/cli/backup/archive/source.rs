//! Opens the source of a restore, which is a backup or the data directory of a server that may be running.
//!
//! A data directory is presented as the archive that `backup --all` would make of it, but nothing is copied.
//! Its members are the server's own files, up to the last record that was complete when they were read. They
//! have no checksums in the manifest, because their own checksums have just been verified.

use super::checksum::CopyThrottle;
use super::disk::ArchiveDisk;
use super::kept::{self, is_written_by_server};
use super::manifest::{FileSums, Manifest, Source};
use super::open::{Archive, is_folder};
use super::plan::{self, Access, BackupPlan, PlannedMember};
use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::config::myid::parse_myid;
use crate::disk::Disk as _;
use crate::limits::SMALL_FILE_BYTES;
use crate::os::clock;
use crate::os::disk::RealDisk;
use crate::storage::{Dirs, names};
use crate::types::java::rfc3339;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Maximum number of attempts at a backup when the server purges a file that the backup is reading. After the
/// last one, the backup fails.
const BACKUP_ATTEMPTS: usize = 4;

/// Opens and verifies the data directory or kept folder `path`, whose logs are in `log_dir`. Returns `None` if `path`
/// can only be a backup.
pub(crate) fn open_server_files(
    disk: &RealDisk,
    path: &Path,
    log_dir: Option<&Path>,
    progress: &mut Progress,
    on_notice: &dyn Fn(&str),
) -> Result<Option<Archive<RealDisk>>, CommandError> {
    if let Some(dirs) = kept::folders(disk, path, log_dir)? {
        return open_data_directory(disk, &dirs, progress, on_notice).map(Some);
    }
    let dirs = Dirs::new(path, log_dir.unwrap_or(path));
    if log_dir.is_some() {
        return open_data_directory(disk, &dirs, progress, on_notice).map(Some);
    }
    if !dirs.snap().is_dir() || is_folder(disk, path)? {
        return Ok(None);
    }
    if names::logs(disk, &dirs.log())?.is_empty() || !is_written_by_server(disk, &dirs) {
        return Err(CommandError::Refused(format!(
            "{} has neither the manifest.json of a finished backup nor a server's transaction log. If it is \
             a dataDir, pass the dataLogDir to restore --from-log-dir, or use undelete --data-dir with \
             --data-log-dir",
            path.display()
        )));
    }
    open_data_directory(disk, &dirs, progress, on_notice).map(Some)
}

/// Verifies a server's files, and presents them as an archive. `on_notice` receives the notices of the plan.
pub(crate) fn open_data_directory(
    disk: &RealDisk,
    dirs: &Dirs,
    progress: &mut Progress,
    on_notice: &dyn Fn(&str),
) -> Result<Archive<RealDisk>, CommandError> {
    let mut manifest = Manifest::new(rfc3339(clock::wall_ms()), read_source(disk, dirs));
    let planned = plan_with_retries(disk, dirs, &mut || {
        plan::longest_history(disk, dirs, true, Access::InPlace, &mut CopyThrottle::new(None), progress)
    })?;
    for notice in &planned.notices {
        on_notice(notice);
    }
    if planned.omits_records {
        return Err(CommandError::Refused(format!(
            "the newest log in {} may be damaged; use the files of another member, or save the intact part \
             with oxkeeper backup --all and pass that backup to --from",
            dirs.log().display()
        )));
    }
    let mut members = BTreeMap::new();
    let mut locate = |member: PlannedMember<RealDisk>| {
        let location = member.location();
        let size = location.len;
        members.insert(PathBuf::from(&member.name), location);
        FileSums { name: member.name, size, sha256: String::new(), blocks: Vec::new() }
    };
    for (mut snapshot, member) in planned.snapshots {
        snapshot.file = locate(member);
        manifest.snapshots.push(snapshot);
    }
    for (mut log, member) in planned.logs {
        log.file = locate(member);
        manifest.logs.push(log);
    }
    Ok(Archive {
        disk: ArchiveDisk::new(disk.clone(), members),
        dirs: Dirs::new(Path::new(""), Path::new("")),
        manifest,
        path: dirs.data().to_owned(),
    })
}

/// Calls `plan`, and retries if it fails during a purge.
///
/// The server may purge a file while `plan` is reading it. If all files are still there, the failure has
/// another cause and is returned at once.
pub(crate) fn plan_with_retries(
    disk: &RealDisk,
    dirs: &Dirs,
    plan: &mut dyn FnMut() -> Result<BackupPlan<RealDisk>, CommandError>,
) -> Result<BackupPlan<RealDisk>, CommandError> {
    for _ in 1..BACKUP_ATTEMPTS {
        let before = names::history_files(disk, dirs)?;
        match plan() {
            Err(_) if before.iter().any(|file| !file.exists()) => {}
            result => return result,
        }
    }
    plan()
}

/// Reads the server's `myid` and epoch files for the manifest. A file that is missing or invalid is omitted.
pub(crate) fn read_source(disk: &RealDisk, dirs: &Dirs) -> Source {
    let line = |path: PathBuf| {
        let bytes = disk.read_small(&path, SMALL_FILE_BYTES).ok()?;
        Some(String::from_utf8_lossy(&bytes).lines().next()?.trim().to_owned())
    };
    let myid = disk.read_small(&dirs.data().join("myid"), SMALL_FILE_BYTES).ok();
    let epoch = |name: &str| line(dirs.snap().join(name))?.parse().ok();
    Source {
        myid: myid.and_then(|bytes| parse_myid(&bytes).ok()).map(|id| id.to_string()),
        current_epoch: epoch(names::CURRENT_EPOCH),
        accepted_epoch: epoch(names::ACCEPTED_EPOCH),
    }
}
