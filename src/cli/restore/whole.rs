//! Restores an entire data directory from an archive.
//!
//! The files are written to a staging directory next to `version-2` and synced. The two directories are then
//! exchanged, which is atomic where the file system supports it.
//!
//! # Invariants
//!
//! * The old data is not touched before the exchange.
//! * The new epoch is higher than every epoch in the archive, in the old directory and in `--epoch`. A member
//!   that was left out of the restore therefore cannot bring the old history back.
//! * The old durable marks, which record how much of each log segment was synced, are moved aside together
//!   with the old data.

use super::RestoreArgs;
use super::directory::{begin_chosen_epoch, next_epoch, refuse_if_in_use};
use super::point::RestorePoint;
use super::report::Report;
use super::staging::{Staging, create_directory};
use crate::cli::archive::Archive;
use crate::cli::archive::checksum::{CopyThrottle, MemberHasher, NewFile, copy};
use crate::cli::archive::manifest::FileSums;
use crate::cli::configuration::OnDisk;
use crate::cli::directories::owner::{act_as_owner, as_invoking_user};
use crate::cli::error::CommandError;
use crate::cli::progress::Progress;
use crate::config::{Invocation, LoadRequest, load};
use crate::disk::Disk;
use crate::os::disk::RealDisk;
use crate::storage::names::Dirs;
use crate::storage::recover::lock_dirs;
use std::fs;
use std::path::{Path, PathBuf};

/// Restores the state at `point` into the data directories given by `args`.
pub(super) fn restore(
    args: &RestoreArgs,
    disk: &RealDisk,
    archive: &Archive<RealDisk>,
    point: &RestorePoint<'_>,
    progress: &mut Progress,
    report: &mut Report,
) -> Result<(), CommandError> {
    let dirs = args.data.dirs()?;
    // A dry run with --force may preview a restore while the server is still running.
    if !(args.dry_run && args.force) {
        refuse_if_in_use(&dirs)?;
    }
    let held = find_existing_data(&dirs)?;
    if let Some(what) = held.as_ref().filter(|_| !args.force) {
        return Err(CommandError::Refused(format!(
            "the data directory already contains {}; restore into an empty directory, or use --force to \
             move the existing data aside; nothing was changed",
            what.display()
        )));
    }
    let myid = myid_to_write(args, &dirs)?;
    let epochs = restored_epoch(args, archive, point, &dirs)?;
    if args.myid.is_none() && args.data.config.as_deref().is_some_and(|config| lacks_myid(config, &dirs)) {
        report.warn_on_stderr(format!(
            "{} is missing, and a member of an ensemble cannot start without it; write this \
             server's id to that file, or pass --myid",
            dirs.data().join("myid").display()
        ));
    }
    report.set("existing_data", held.is_some());
    if args.dry_run {
        summarize(report, "would restore", &dirs, point, epochs, args.myid);
        if held.is_some() {
            report.line("the existing data would be moved aside");
        }
        return Ok(());
    }
    let _owner = act_as_owner(&dirs)?;
    for dir in [dirs.data(), dirs.data_log()] {
        create_directory(dir)?;
    }
    // Taking the lock fails if an Oxkeeper server is running on these directories.
    lock_dirs(disk, &dirs)?;
    let staging = Staging::create(&dirs)?;
    write_staging(disk, archive, point, &staging, epochs, progress)?;
    if let Some((path, text)) = myid {
        let _durable =
            disk.replace(&path, text.as_bytes()).map_err(|e| CommandError::io("cannot write", &path, &e))?;
    }
    let aside = staging.exchange()?;
    summarize(report, "restored", &dirs, point, epochs, args.myid);
    if held.is_some() {
        let aside = dirs.data().join(aside);
        report.set("moved_to", aside.to_string_lossy());
        report.line(&format!("the previous data was moved to {}", aside.display()));
    }
    Ok(())
}

/// Returns whether `config` describes a member of an ensemble that has no `myid` file.
fn lacks_myid(config: &Path, dirs: &Dirs) -> bool {
    let request = LoadRequest { invocation: Invocation::File(config.to_owned()), ..LoadRequest::file("") };
    let loaded = load(&request, &OnDisk);
    let lists_members =
        loaded.keys.iter().any(|k| k.key.starts_with("server.") || k.key == "dynamicConfigFile");
    // A standalone server may have a server line too, but its configuration is valid without `myid`.
    lists_members && loaded.settings.is_none() && !dirs.data().join("myid").exists()
}

fn summarize(
    report: &mut Report,
    done: &str,
    dirs: &Dirs,
    point: &RestorePoint<'_>,
    epochs: Option<u32>,
    myid: Option<u64>,
) {
    let folder = dirs.data().display();
    let snapshot = point.snapshot.zxid.0;
    let digest = point.digest.map(|logged| format!("0x{:x}", logged.digest as u64));
    report.set("data_dir", folder.to_string());
    report.set("snapshot", snapshot.to_string());
    report.set("digest", digest.as_deref());
    report.set("epoch", epochs);
    report.set("myid", myid);
    report.line(&format!("{done} {folder} from snapshot {snapshot} and the transactions after it"));
    if let Some(digest) = digest {
        report.line(&format!("the digest of the restored tree is {digest}"));
    }
    if let Some(epoch) = epochs {
        report.line(&format!(
            "to give the other members the same data, restore them from a copy of this archive with --at {}",
            point.zxid
        ));
        // A restore uses the highest known epoch plus one, and `--epoch` counts as a known epoch. Passing
        // `epoch - 1` therefore makes the other members use `epoch` too.
        report.line(&format!(
            "the new epoch is {epoch}; to give the other members the same epoch, restore them with --epoch {}",
            epoch.saturating_sub(1)
        ));
    }
    if let Some(id) = myid {
        report.line(&format!("myid {id}"));
    }
}

/// Returns the path of an entry in either `version-2` directory, or `None` if both are empty or missing.
fn find_existing_data(dirs: &Dirs) -> Result<Option<PathBuf>, CommandError> {
    for dir in [dirs.snap(), dirs.log()] {
        match fs::read_dir(&dir) {
            Ok(mut entries) => {
                if let Some(entry) = entries.next() {
                    return entry
                        .map(|e| Some(e.path()))
                        .map_err(|e| CommandError::io("cannot list", &dir, &e));
                }
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            Err(e) => return Err(CommandError::io("cannot list", &dir, &e)),
        }
    }
    Ok(None)
}

/// Returns the path and contents of the `myid` file to write, if `--myid` was given and the file does not
/// exist. Fails if the file exists with a different ID.
fn myid_to_write(args: &RestoreArgs, dirs: &Dirs) -> Result<Option<(PathBuf, String)>, CommandError> {
    let Some(id) = args.myid else { return Ok(None) };
    let path = dirs.data().join("myid");
    match fs::read_to_string(&path) {
        Ok(text) if text.trim() == id.to_string() => Ok(None),
        Ok(text) => {
            let has = crate::cli::error::sanitize(text.trim());
            Err(CommandError::Refused(format!(
                "{} contains the server ID {has}, but --myid is {id}; nothing was changed",
                path.display()
            )))
        }
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(Some((path, format!("{id}\n")))),
        Err(e) => Err(CommandError::io("cannot read", &path, &e)),
    }
}

/// Returns the epoch to write to both epoch files, or `None` if there has never been an epoch, as on a
/// standalone server.
fn restored_epoch(
    args: &RestoreArgs,
    archive: &Archive<RealDisk>,
    point: &RestorePoint<'_>,
    dirs: &Dirs,
) -> Result<Option<u32>, CommandError> {
    let source = &archive.manifest.source;
    let logged = Some(archive.manifest.last().epoch()).filter(|e| *e > 0);
    let at = Some(point.zxid.epoch()).filter(|e| *e > 0);
    next_epoch(dirs, [source.current_epoch, source.accepted_epoch, args.epoch, logged, at])
}

/// Writes the snapshot, the logs and the epoch files into the staging directories, and syncs all of them.
fn write_staging(
    disk: &RealDisk,
    archive: &Archive<RealDisk>,
    point: &RestorePoint<'_>,
    staging: &Staging<'_>,
    epochs: Option<u32>,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    let snap = staging.snap();
    let log = staging.log();
    copy_member(disk, archive, &point.snapshot.file, point.snapshot.file.size, &snap, progress)?;
    for (i, l) in point.logs.iter().enumerate() {
        let len = if i + 1 == point.logs.len() { point.last_log_len } else { l.file.size };
        copy_member(disk, archive, &l.file, len, &log, progress)?;
    }
    if let Some(epoch) = epochs {
        begin_chosen_epoch(disk, &snap, epoch)?;
    }
    Ok(())
}

/// Copies the first `len` bytes of an archive member into `folder`. A member that is copied in full is
/// checked against its checksums again, in case it has changed since the archive was verified.
fn copy_member(
    disk: &RealDisk,
    archive: &Archive<RealDisk>,
    member: &FileSums,
    len: u64,
    folder: &Path,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    if len == 0 {
        return Ok(());
    }
    let from = Path::new(&member.name);
    let source = as_invoking_user(|| archive.disk.open_read(from))
        .map_err(|e| CommandError::io("cannot read", from, &e))?;
    let target = folder.join(from.file_name().unwrap_or_default());
    let mut file = NewFile::begin(disk, &target)?;
    let mut sums = MemberHasher::default();
    let mut at = 0;
    progress.begin(from, 0);
    copy(&source, from, 0, len, &mut CopyThrottle::new(None), &mut |bytes| {
        sums.update(bytes);
        at += bytes.len() as u64;
        progress.set_offset(at);
        file.append(bytes)
    })?;
    // The files of a data directory have no checksums in the manifest.
    if !member.sha256.is_empty() && len == member.size && sums.finish(member.name.clone()) != *member {
        return Err(CommandError::archive(&member.name, 0, "the file changed while it was being read"));
    }
    file.finish()
}
