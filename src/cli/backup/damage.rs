//! Decides whether an archive with missing or damaged files can still restore a point.
//!
//! A copy that is made while a backup runs can have the new manifest without the new log. The manifest is never
//! shortened to the intact files: `end` keeps its meaning and is refused, and a new epoch still exceeds those in the
//! lost files.

use std::collections::BTreeSet;
use std::path::Path;

use super::archive::open::open_partial;
use super::archive::verify::{exclude_damaged, verify};
use super::archive::{Archive, CopyThrottle, open};
use super::point::{self, PointSpec, RestorePoint};
use crate::common::error::{ArchiveDamage, CommandError};
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::types::Zxid;
use crate::types::java::rfc3339;

/// Opens and verifies an archive. The files that `at` needs must be intact, or all files if there is no point.
pub(crate) fn open_for<D: Disk>(
    disk: &D,
    path: &Path,
    at: Option<PointSpec>,
    progress: &mut Progress,
) -> Result<Archive<D>, CommandError> {
    let Some(at) = at else {
        let archive = open(disk, path)?;
        return verify(&archive, &mut CopyThrottle::new(None), progress).map(|()| archive);
    };
    let mut archive = open_partial(disk, path)?;
    verify_for(&mut archive, at, progress).map(|()| archive)
}

/// Excludes the damaged files of an archive, and fails if `at` needs one of them.
pub(super) fn verify_for<D: Disk>(
    archive: &mut Archive<D>,
    at: PointSpec,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    exclude_damaged(archive, progress)?;
    if !archive.disk.damaged().is_empty()
        && let Err(CommandError::Archive(damage)) = point::find(archive, at)
    {
        return Err(refusal(archive, &damage));
    }
    Ok(())
}

/// Describes the damage of an archive that is used nevertheless.
pub(super) fn warning<D: Disk>(archive: &Archive<D>) -> Option<String> {
    let damaged = archive.disk.damaged();
    let ArchiveDamage { member, what, .. } = damaged.values().next()?;
    let others = if damaged.len() > 1 { format!("; and {} more", damaged.len() - 1) } else { String::new() };
    Some(format!("the archive is damaged ({member}: {what}{others}), so only its intact files are used"))
}

fn refusal<D: Disk>(archive: &Archive<D>, damage: &ArchiveDamage) -> CommandError {
    let ArchiveDamage { member, offset, what } = damage;
    let alternative = match last_point_before(archive, member) {
        Some(RestorePoint { zxid, time, .. }) => {
            let time = time.map(|time| format!(" ({})", rfc3339(time))).unwrap_or_default();
            format!("The last point before it whose files are intact is {zxid}{time}")
        }
        None => "No point before it can be restored from this archive".to_owned(),
    };
    CommandError::Refused(format!(
        "that point needs {member}, which cannot be used: {what} (offset {offset}). \
         {alternative}. To keep the later writes, copy the archive again, or use another member's backup"
    ))
}

fn last_point_before<'a, D: Disk>(archive: &'a Archive<D>, member: &str) -> Option<RestorePoint<'a>> {
    let manifest = &archive.manifest;
    let snapshots = manifest.snapshots.iter().map(|it| (&it.file, it.reach.unwrap_or(it.zxid).0));
    let logs = manifest.logs.iter().map(|it| (&it.file, it.first.0));
    let (_, needed_from) = snapshots.clone().chain(logs).find(|(file, _)| file.name == member)?;
    // The set of files that a point needs changes only at these zxids.
    let boundaries: BTreeSet<Zxid> = snapshots
        .flat_map(|(_, zxid)| [Zxid(zxid.0 - 1), zxid])
        .chain(manifest.logs.iter().map(|log| log.last.0))
        .collect();
    // A log can begin before the snapshot that it continues, which does not need it.
    let is_inside = |zxid: Zxid| manifest.logs.iter().any(|log| log.file.name == member && zxid < log.last.0);
    let earlier = boundaries.into_iter().filter(|zxid| *zxid < needed_from || is_inside(*zxid));
    earlier.rev().find_map(|zxid| point::find(archive, PointSpec::Zxid(zxid)).ok())
}
