//! Chooses an archive from a directory that holds several: the daily archives of scheduled backups, and
//! possibly a manual backup in the directory itself.
//!
//! # Invariants
//!
//! * Damage never leads to an earlier state than the one that was requested. If the newest archive fails
//!   verification, its predecessor is not taken for the end of the backup.
//! * An archive is not chosen for a point if another one has a later transaction before that point.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::damage;
use super::point::{self, PointSpec, Position, parse_time};
use crate::backup::archive::daily::{DailyArchive, IN_PROGRESS_MARKER};
use crate::backup::archive::manifest::{FOLDER, MANIFEST};
use crate::backup::archive::open::open_partial;
use crate::backup::archive::{Archive, folder, source};
use crate::common::error::{CommandError, sanitize};
use crate::common::progress::Progress;
use crate::os::disk::RealDisk;

/// The archives that a path on the command line stands for.
pub(crate) struct Candidates {
    /// The newest archive comes first. The list is never empty.
    paths: Vec<PathBuf>,
    /// The reasons why the chosen archive may not be the one that the operator wants.
    pub warnings: Vec<String>,
}

impl Candidates {
    /// Lists the archives at `path`. Without daily archives, that is `path` itself, whatever it contains. A
    /// manifest stands for exactly the archive that it describes.
    pub(crate) fn list(disk: &RealDisk, path: &Path) -> Candidates {
        let only = |path: &Path| Candidates { paths: vec![path.to_owned()], warnings: Vec::new() };
        if path.ends_with(MANIFEST) && path.is_file() {
            return only(path.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new(".")));
        }
        // A server's data directory stands for itself, even if it also holds backups.
        if path.join(FOLDER).is_dir()
            && ![MANIFEST, IN_PROGRESS_MARKER].iter().any(|it| path.join(it).exists())
        {
            return only(path);
        }
        // A tar file cannot be listed, and any other error recurs when the archive is opened.
        let daily = DailyArchive::list(path).unwrap_or_default();
        let unfinished = daily.iter().rev().take_while(|archive| !archive.is_complete());
        let mut found = Candidates {
            paths: daily.iter().rev().filter(|it| it.is_complete()).map(|it| it.path.clone()).collect(),
            warnings: unfinished
                .map(|it| format!("{} is an unfinished backup or a link, and is not used", it.path.display()))
                .collect(),
        };
        if found.paths.is_empty() || path.join(MANIFEST).exists() {
            found.insert_manual(disk, path);
        }
        found.warn_if_mixed(disk, path);
        found
    }

    /// Each member numbers its own archives, so the numbers of different members say nothing about their age.
    fn warn_if_mixed(&mut self, disk: &RealDisk, root: &Path) {
        if self.paths.len() < 2 {
            return;
        }
        let member = |path: &PathBuf| folder::read_manifest(disk, path).ok()??.source.myid;
        let members: BTreeSet<String> = self.paths.iter().filter_map(member).collect();
        if members.len() > 1 {
            self.warnings.push(format!(
                "{} holds archives of several members ({}), so the highest number may not be the newest; to \
                 use one particular archive, pass its {MANIFEST}",
                root.display(),
                sanitize(&Vec::from_iter(members).join(", "))
            ));
        }
    }

    /// Daily archives are ordered by number, which a wrong clock cannot disturb. A manual backup has no number,
    /// so its time decides. An archive with an unreadable manifest may be the newest one.
    fn insert_manual(&mut self, disk: &RealDisk, root: &Path) {
        let made = |path: &Path| {
            let manifest = folder::read_manifest(disk, path).ok().flatten();
            manifest.and_then(|manifest| parse_time(&manifest.made)).unwrap_or(i64::MAX)
        };
        let manual = made(root);
        let newer = self.paths.iter().take_while(|daily| made(daily) > manual).count();
        self.paths.insert(newer, root.to_owned());
    }

    /// Returns the paths of the archives, newest first.
    pub(crate) fn paths(&self) -> &[PathBuf] {
        &self.paths
    }

    /// Opens and verifies the newest archive that covers `at`. `open_verified` opens a path that was chosen
    /// without reading it, which may also be a data directory. If the newest of several archives is needed and
    /// cannot be opened, `on_newest_unusable` receives its path and that of its predecessor.
    pub(crate) fn choose(
        &mut self,
        disk: &RealDisk,
        at: PointSpec,
        progress: &mut Progress,
        open_verified: impl FnOnce(&Path, &mut Progress) -> Result<Archive<RealDisk>, CommandError>,
        on_newest_unusable: impl FnOnce(&Path, &Path),
    ) -> Result<Archive<RealDisk>, CommandError> {
        let archive = match (self.paths.as_slice(), at) {
            ([only], _) => open_verified(only, progress),
            ([newest, next, ..], PointSpec::End) => {
                open_verified(newest, progress).inspect_err(|_| on_newest_unusable(newest, next))
            }
            _ => self.covering(disk, at, progress),
        }?;
        self.warnings.extend(damage::warning(&archive));
        Ok(archive)
    }

    /// After a restore, the next archive skips from the restored point to a new epoch, and so appears to cover
    /// the abandoned period. Only the archives that come closest to the point are therefore considered.
    fn covering(
        &mut self,
        disk: &RealDisk,
        at: PointSpec,
        progress: &mut Progress,
    ) -> Result<Archive<RealDisk>, CommandError> {
        let mut covering = Vec::new();
        let mut refusing = Vec::new();
        let mut damaged = Vec::new();
        let mut reasons = Vec::new();
        for path in &self.paths {
            match examine(disk, path, at, progress) {
                Ok((Coverage::At(position), archive)) => covering.push((position, archive)),
                Ok((Coverage::Refused(why), archive)) => {
                    reasons.push(format!("{}: {why}", path.display()));
                    refusing.push(archive);
                }
                Ok((Coverage::Damaged(e), archive)) => {
                    self.warnings.push(format!("{} is not used: {e}", path.display()));
                    damaged.push(archive);
                }
                Err(e) => self.warnings.push(format!("{} is not used: {e}", path.display())),
            }
        }
        let may_lack_writes = |(position, archive): &mut (Position, _)| {
            !damaged.iter().all(|lost| can_replace(archive, *position, lost, at))
        };
        reasons.extend(covering.extract_if(.., may_lack_writes).map(|(position, archive)| {
            format!(
                "{}: its state for that point ({}) may lack writes that the damaged archive had; to use it anyway, \
                 pass its {MANIFEST}",
                archive.path.display(),
                position.zxid
            )
        }));
        covering.sort_by_key(|(position, _)| Reverse(*position));
        if let Some(&(closest, ref archive)) = covering.first() {
            if let Some(later) = refusing.iter().find(|other| comes_closer(other, at, closest)) {
                return Err(abandoned_period(archive, closest, later));
            }
            for (position, other) in covering.extract_if(.., |(position, _)| position.zxid != closest.zxid) {
                self.warnings.push(format!(
                    "{} has another state for that point ({}), for example because of a restore; to use it, \
                     pass its {MANIFEST}",
                    other.path.display(),
                    position.zxid
                ));
            }
        }
        for (_, mut archive) in covering {
            match damage::verify_for(&mut archive, at, progress) {
                Ok(()) => return Ok(archive),
                Err(e) => self.warnings.push(format!("{} is not used: {e}", archive.path.display())),
            }
        }
        reasons.append(&mut self.warnings);
        Err(CommandError::Refused(format!(
            "no intact archive covers that point; choose another point, or another directory:\n  {}",
            reasons.join("\n  ")
        )))
    }

    /// Returns the line that tells the operator which archive was chosen.
    pub(crate) fn describe(&self, chosen: &Archive<RealDisk>) -> String {
        let path = chosen.path.display();
        match self.paths.len() {
            1 => format!("archive: {path}"),
            count => format!("archive: {path} (chosen from {count}, last updated {})", chosen.manifest.made),
        }
    }
}

/// Opens and verifies a server's files, whose logs may be in `log_dir`, or else a backup as [`damage::open_for`] does.
pub(crate) fn open_verified(
    disk: &RealDisk,
    path: &Path,
    log_dir: Option<&Path>,
    at: Option<PointSpec>,
    progress: &mut Progress,
    on_notice: &dyn Fn(&str),
) -> Result<Archive<RealDisk>, CommandError> {
    match source::open_server_files(disk, path, log_dir, progress, on_notice)? {
        Some(archive) => Ok(archive),
        None => damage::open_for(disk, path, at, progress),
    }
}

/// What an archive can do for a point.
enum Coverage {
    At(Position),
    Refused(String),
    Damaged(CommandError),
}

/// Opens an archive and looks for `at`. The archive is verified only if that meets damage.
fn examine(
    disk: &RealDisk,
    path: &Path,
    at: PointSpec,
    progress: &mut Progress,
) -> Result<(Coverage, Archive<RealDisk>), CommandError> {
    let mut archive = open_partial(disk, path)?;
    let mut located = locate(&archive, at);
    if matches!(located, Err(CommandError::Archive(_) | CommandError::Storage(_))) {
        if let Err(e) = damage::verify_for(&mut archive, at, progress) {
            return Ok((Coverage::Damaged(e), archive));
        }
        located = locate(&archive, at);
    }
    match located {
        Ok(position) => Ok((Coverage::At(position), archive)),
        Err(CommandError::Refused(why)) => Ok((Coverage::Refused(why), archive)),
        Err(e) => Err(e),
    }
}

/// Returns whether `archive`, which resolves `at` to `position`, comes as close to it as the `damaged` one would have.
fn can_replace(
    archive: &Archive<RealDisk>,
    position: Position,
    damaged: &Archive<RealDisk>,
    at: PointSpec,
) -> bool {
    if let PointSpec::Time(time) = at
        && let Some(log) =
            damaged.manifest.logs.iter().find(|log| (log.first_time..log.latest_time).contains(&time))
    {
        // That log may be unreadable, so the other archive must have its transactions on both sides of the time.
        let next = point::neighbours(archive, time).ok().and_then(|(_, next)| next);
        return position.zxid >= log.first.0 && next.is_some_and(|next| next <= log.last.0);
    }
    if let PointSpec::Zxid(zxid) = at {
        let manifest = &damaged.manifest;
        let logs = manifest.logs.iter().map(|log| (log.first.0, log.last.0));
        let mut ranges =
            logs.chain(manifest.snapshots.iter().map(|snapshot| (snapshot.zxid.0, snapshot.zxid.0)));
        return !ranges.any(|(first, last)| first <= zxid && last.min(zxid) > position.zxid);
    }
    !comes_closer(damaged, at, position)
}

/// Returns the transaction to which the archive resolves `at`. Its time counts only if `at` is a time.
fn locate(archive: &Archive<RealDisk>, at: PointSpec) -> Result<Position, CommandError> {
    let zxid = point::find(archive, at)?.zxid;
    let logged = if let PointSpec::Time(time) = at { point::neighbours(archive, time)?.0 } else { None };
    Ok(logged.unwrap_or(Position { time: 0, zxid }))
}

/// Returns whether an archive that cannot restore `at` has a transaction between `closest` and `at`.
fn comes_closer(archive: &Archive<RealDisk>, at: PointSpec, closest: Position) -> bool {
    let last = archive.manifest.last();
    match at {
        PointSpec::End => false,
        PointSpec::Zxid(zxid) => {
            zxid.counter() > 0 && last.epoch() == zxid.epoch() && last.min(zxid) > closest.zxid
        }
        PointSpec::Time(time) => {
            let logged = point::neighbours(archive, time).ok().and_then(|(last, _)| last);
            // A snapshot does not record the times of its transactions, but they precede the backup.
            let ran_between =
                parse_time(&archive.manifest.made).is_some_and(|made| (closest.time..=time).contains(&made));
            logged > Some(closest) || (ran_between && last > closest.zxid)
        }
    }
}

fn abandoned_period(
    covering: &Archive<RealDisk>,
    closest: Position,
    later: &Archive<RealDisk>,
) -> CommandError {
    CommandError::Refused(format!(
        "the state at that point is unknown; nothing was changed. {} has no transaction between {} and that \
         point, for example because a restore has discarded them. {} has later transactions, but does not cover \
         the point: it ends at {} with zxid {}. To restore its end, use --from {} --at end; for the earlier \
         state, use --from {}",
        covering.path.display(),
        closest.zxid,
        later.path.display(),
        sanitize(&later.manifest.made),
        later.manifest.last(),
        later.path.join(MANIFEST).display(),
        covering.path.join(MANIFEST).display()
    ))
}
