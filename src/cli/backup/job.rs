//! What all kinds of backup share: the source, the planning and the summary.

use std::io::Write;
use std::path::PathBuf;

use super::age::BackupStart;
use crate::cli::archive::CopyThrottle;
use crate::cli::archive::manifest::{Manifest, Source};
use crate::cli::archive::plan::{self, BackupPlan, PreviousBackup};
use crate::cli::fault::CommandError;
use crate::disk::Disk as _;
use crate::limits::{BACKUP_ATTEMPTS, SMALL_FILE_BYTES};
use crate::os::disk::RealDisk;
use crate::storage::{Dirs, names};
use crate::types::Zxid;
use crate::types::java::rfc3339;

/// One run of the command.
pub(super) struct Backup {
    pub disk: RealDisk,
    pub dirs: Dirs,
    pub start: BackupStart,
    pub pace: CopyThrottle,
    /// `--all`
    pub all: bool,
    /// `--snapshot`
    pub snapshot: bool,
}

impl Backup {
    /// Returns a manifest that describes this run and has no members yet.
    pub(super) fn empty_manifest(&self) -> Manifest {
        Manifest::new(rfc3339(self.start.at_ms), read_source(&self.disk, &self.dirs))
    }

    pub(super) fn plan_full(&mut self) -> Result<BackupPlan<RealDisk>, CommandError> {
        let Backup { disk, dirs, pace, all, .. } = self;
        plan_with_retries(disk, dirs, &mut || plan::full(disk, dirs, *all, pace))
    }

    pub(super) fn plan_incremental(
        &mut self,
        manifest: &Manifest,
    ) -> Result<BackupPlan<RealDisk>, CommandError> {
        // The checksum of the archive's last transaction shows whether the server still has the same
        // history. There is no checksum if the archive ends with a snapshot.
        let checksum = manifest.logs.last().filter(|l| l.last.0 == manifest.last()).map(|l| l.last_checksum);
        let known = PreviousBackup { last: manifest.last(), checksum };
        let have = manifest.snapshots.last().map(|s| s.zxid.0).unwrap_or_default();
        let Backup { disk, dirs, pace, snapshot, .. } = self;
        plan_with_retries(disk, dirs, &mut || plan::incremental(disk, dirs, known, have, *snapshot, pace))
    }
}

/// The result of a successful run.
pub(super) struct Outcome {
    pub manifest: Manifest,
    pub notices: Vec<String>,
    /// The snapshots that this run has copied.
    pub snapshots: Vec<Zxid>,
}

impl Outcome {
    pub(super) fn print(&self, start: &BackupStart, out: &mut dyn Write) -> Result<(), CommandError> {
        for notice in &self.notices {
            eprintln!("note: {notice}");
        }
        for zxid in &self.snapshots {
            writeln!(out, "snapshot {zxid}")?;
        }
        start.report_age(&self.manifest, out)?;
        let from = self.manifest.snapshots.first().map(|s| s.zxid.0).unwrap_or_default();
        writeln!(out, "the backup covers zxids {from} to {}", self.manifest.last())?;
        Ok(())
    }
}

/// Calls `plan`, and retries if it fails during a purge.
///
/// The server may purge a file while `plan` is reading it. If the oldest log and the oldest snapshot are the
/// same as before the attempt, nothing was purged. The failure then has another cause and is returned at
/// once.
fn plan_with_retries(
    disk: &RealDisk,
    dirs: &Dirs,
    plan: &mut dyn FnMut() -> Result<BackupPlan<RealDisk>, CommandError>,
) -> Result<BackupPlan<RealDisk>, CommandError> {
    for _ in 1..BACKUP_ATTEMPTS {
        let before = names::logs(disk, &dirs.log())?.first().map(|l| l.first);
        let snapshots = names::snapshots(disk, &dirs.snap())?.last().map(|s| s.zxid);
        match plan() {
            Ok(plan) => return Ok(plan),
            Err(e) => {
                let logs_now = names::logs(disk, &dirs.log())?.first().map(|l| l.first);
                let snapshots_now = names::snapshots(disk, &dirs.snap())?.last().map(|s| s.zxid);
                if (logs_now, snapshots_now) == (before, snapshots) {
                    return Err(e);
                }
            }
        }
    }
    plan()
}

/// Reads the server's `myid` and epoch files for the manifest. A file that is missing or invalid is omitted.
fn read_source(disk: &RealDisk, dirs: &Dirs) -> Source {
    let line = |path: PathBuf| {
        let bytes = disk.read_small(&path, SMALL_FILE_BYTES).ok()?;
        Some(String::from_utf8_lossy(&bytes).lines().next()?.trim().to_owned())
    };
    let epoch = |name: &str| line(dirs.snap().join(name))?.parse().ok();
    Source {
        myid: line(dirs.data().join("myid")).filter(|id| id.parse::<u64>().is_ok()),
        current_epoch: epoch(names::CURRENT_EPOCH),
        accepted_epoch: epoch(names::ACCEPTED_EPOCH),
    }
}
