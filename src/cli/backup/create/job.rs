//! What all kinds of backup share: the source, the planning and the outcome.

use super::age::BackupStart;
use crate::backup::archive::CopyThrottle;
use crate::backup::archive::manifest::Manifest;
use crate::backup::archive::plan::{self, BackupPlan, PreviousBackup};
use crate::backup::archive::source::{plan_with_retries, read_source};
use crate::backup::point::select_members;
use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::os::disk::RealDisk;
use crate::storage::Dirs;
use crate::types::Zxid;
use crate::types::java::rfc3339;

/// One run of a backup.
pub(crate) struct Backup {
    pub disk: RealDisk,
    pub dirs: Dirs,
    pub start: BackupStart,
    pub pace: CopyThrottle,
    /// Whether a first backup, or one after a gap, copies all snapshots and logs.
    pub all: bool,
    /// Whether an incremental backup also copies the newest snapshot.
    pub snapshot: bool,
    /// Creates the progress report of one copy or verification.
    pub new_progress: fn() -> Progress,
}

impl Backup {
    /// Returns a manifest that describes this run and has no members yet.
    pub(crate) fn empty_manifest(&self) -> Manifest {
        Manifest::new(rfc3339(self.start.at_ms), read_source(&self.disk, &self.dirs))
    }

    pub(crate) fn plan_full(&mut self) -> Result<BackupPlan<RealDisk>, CommandError> {
        let Backup { disk, dirs, pace, all, .. } = self;
        plan_with_retries(disk, dirs, &mut || plan::full(disk, dirs, *all, pace))
    }

    pub(crate) fn plan_incremental(
        &mut self,
        manifest: &Manifest,
    ) -> Result<BackupPlan<RealDisk>, CommandError> {
        // The checksum of the archive's last transaction shows whether the server still has the same
        // history. There is no checksum if the archive ends with a snapshot.
        let checksum = manifest.logs.last().filter(|l| l.last.0 == manifest.last()).map(|l| l.last_checksum);
        let known = PreviousBackup { last: manifest.last(), checksum };
        let have = manifest.snapshots.last().map(|s| s.zxid.0).unwrap_or_default();
        let snapshot = self.snapshot || select_members(manifest, manifest.last()).is_err();
        let Backup { disk, dirs, pace, all, .. } = self;
        plan_with_retries(disk, dirs, &mut || {
            plan::incremental(disk, dirs, known, have, snapshot, *all, pace)
        })
    }
}

/// The result of a run that has written its archive.
pub(crate) struct Outcome {
    pub manifest: Manifest,
    pub notices: Vec<String>,
    /// Whether valid transactions were left out because they follow an invalid record.
    pub omits_records: bool,
    /// The snapshots that this run has copied.
    pub snapshots: Vec<Zxid>,
}

impl Outcome {
    /// Fails if the archive lacks transactions.
    pub(crate) fn check_complete(&self) -> Result<(), CommandError> {
        if self.omits_records {
            let why = "the backup was kept, but it lacks the last transactions, because the newest log may be \
                       damaged; back up another member, and check this one with oxkeeper fsck";
            return Err(CommandError::Refused(why.to_owned()));
        }
        if select_members(&self.manifest, self.manifest.last()).is_err() {
            let why = "the backup was kept, but its end cannot be restored, because the server lacks a log after its \
                       newest snapshot; back up another member, and check this one with oxkeeper fsck";
            return Err(CommandError::Refused(why.to_owned()));
        }
        Ok(())
    }
}
