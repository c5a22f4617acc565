//! `oxkeeper backup`: copies a running server's snapshots and transaction log into an archive, and verifies
//! archives.
//!
//! The command does not contact the server. It reads the server's files while they are being written, up to
//! the last complete record, and syncs the log before it includes that record in the backup. This also works
//! on the directories of a ZooKeeper server.
//!
//! The data directories are never modified. Reads are rate-limited, and copied data is dropped from the page
//! cache so that it does not displace the server's data.
//!
//! The exit status is 0 if the archive is complete and durable, 1 if it is not, and 2 for a usage error.

use super::archive::manifest::{Manifest, RecordedDigest, Source};
use super::archive::plan::{self, BackupPlan, PreviousBackup};
use super::archive::{CopyThrottle, folder, open, tar, verify};
use super::directories::DataArgs;
use super::fault::CommandError;
use super::progress::Progress;
use crate::cli::output::{self, Destination, counted};
use crate::disk::Disk;
use crate::limits::{BACKUP_ATTEMPTS, BACKUP_BYTES_PER_SECOND, BACKUP_NICENESS, SMALL_FILE_BYTES};
use crate::os::clock;
use crate::os::disk::RealDisk;
use crate::storage::Dirs;
use crate::storage::names;
use crate::types::Zxid;
use crate::types::java::rfc3339;
use clap::{Args, Subcommand};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// Exit status of a failed backup or verification.
const FAILED: i32 = 1;

/// Back up a server's data while it runs
///
/// The first backup copies the newest snapshot and the transactions logged after it. Each later backup into
/// the same directory is incremental: it adds the transactions logged since the previous one. An archive
/// contains znode data and password digests, so protect it as well as the server's own disk.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true)]
#[command(after_help = "Examples:
  oxkeeper backup --config /etc/oxkeeper/zoo.cfg --to /backup/zk
  oxkeeper backup --config /etc/oxkeeper/zoo.cfg --to - > zk.tar")]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    what: Option<BackupCommand>,
    /// The server whose data is backed up.
    #[command(flatten)]
    data: DataArgs,
    /// Directory to write the backup to, or "-" to write a tar archive to standard output
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// In the first backup, copy all snapshots and logs, so that earlier points in time can be restored
    #[arg(long)]
    all: bool,
    /// In an incremental backup, also copy the newest snapshot, which makes a restore faster
    #[arg(long)]
    snapshot: bool,
    /// Read at most this many MiB per second; 0 means no limit
    #[arg(long, value_name = "MIB", default_value_t = BACKUP_BYTES_PER_SECOND >> 20)]
    rate: u64,
}

#[derive(Debug, Clone, Subcommand)]
enum BackupCommand {
    /// Verify every checksum, record and znode of an archive
    #[command(after_help = "Examples:
  oxkeeper backup verify /backup/zk")]
    Verify {
        /// The backup directory or tar file
        archive: PathBuf,
    },
}

/// Runs `oxkeeper backup` and returns the exit status.
pub(crate) fn run(args: &BackupArgs) -> i32 {
    let done = match &args.what {
        Some(BackupCommand::Verify { archive }) => verify_archive(archive),
        None => backup(args),
    };
    match done {
        Ok(()) => 0,
        Err(fault) => fault.report("backup", FAILED),
    }
}

fn verify_archive(path: &Path) -> Result<(), CommandError> {
    let archive = open(&RealDisk::new(), path)?;
    verify::verify(&archive, &mut CopyThrottle::new(None), &mut Progress::on_terminal())?;
    let mut out = output::stdout();
    describe(&archive.manifest, &mut out)?;
    writeln!(out, "the archive is intact: all checksums and records are valid")?;
    Ok(())
}

/// Prints a human-readable summary of an archive's contents.
pub(super) fn describe(m: &Manifest, out: &mut dyn Write) -> Result<(), CommandError> {
    let bytes: u64 = m.files().map(|f| f.size).sum();
    writeln!(out, "created {} by {}, {bytes} bytes", m.made, m.by)?;
    for s in &m.snapshots {
        writeln!(out, "snapshot {}: {}", s.zxid.0, counted(s.znodes, "znode"))?;
    }
    for l in &m.logs {
        let from = rfc3339(l.first_time);
        let to = rfc3339(l.latest_time);
        let first = l.first.0;
        let last = l.last.0;
        let count = counted(l.transactions, "transaction");
        writeln!(out, "log {first} to {last}: {count}, {from} to {to}")?;
    }
    if let Some(RecordedDigest { zxid, digest, .. }) = &m.digest {
        writeln!(out, "digest {digest} at {}", zxid.0)?;
    }
    Ok(())
}

fn backup(args: &BackupArgs) -> Result<(), CommandError> {
    let Some(to) = &args.to else {
        return Err(CommandError::Usage(
            "no destination given: pass --to DIR, or --to - to write a tar archive to standard output"
                .to_owned(),
        ));
    };
    let dirs = args.data.dirs()?;
    let disk = RealDisk::new();
    for dir in [dirs.snap(), dirs.log()] {
        if !disk.exists(&dir).map_err(|e| CommandError::io("cannot access", &dir, &e))? {
            return Err(CommandError::Usage(format!(
                "{} does not exist: check that dataDir and dataLogDir are those in the server's \
                 configuration",
                dir.display()
            )));
        }
    }
    // Lower this process's priority so that a server on the same machine runs first. A failure is ignored,
    // because the rate limit still protects the server.
    let own = rustix::process::getpriority_process(None).unwrap_or(0);
    let _ = rustix::process::setpriority_process(None, BACKUP_NICENESS.max(own));
    let rate = Some(args.rate.saturating_mul(1 << 20)).filter(|r| *r > 0);
    let mut pace = CopyThrottle::new(rate);
    if to.as_os_str() == "-" {
        return backup_to_stdout(&disk, &dirs, args.all, &mut pace);
    }
    backup_to_directory(&disk, &dirs, to, args, &mut pace)
}

/// Writes a full backup to standard output as a tar archive.
fn backup_to_stdout(
    disk: &RealDisk,
    dirs: &Dirs,
    all: bool,
    pace: &mut CopyThrottle,
) -> Result<(), CommandError> {
    let destination = Destination::of_stdout();
    if destination == Destination::Terminal {
        let why =
            "--to - writes a tar archive, but standard output is a terminal; redirect it to a file or a pipe";
        return Err(CommandError::Usage(why.to_owned()));
    }
    let begun = now();
    let plan = plan_with_retries(disk, dirs, &mut || plan::full(disk, dirs, all, pace))?;
    let notices = plan.notices.clone();
    let manifest = Manifest::new(begun, read_source(disk, dirs));
    let seconds = u64::try_from(clock::wall_ms() / 1000).unwrap_or(0);
    let mut out = io::BufWriter::new(destination.stdout());
    let done = tar::write(manifest, plan, seconds, pace, &mut Progress::on_terminal(), &mut out)?;
    // Standard output carries the archive, so the summary goes to standard error.
    print_summary(
        &notices,
        &done,
        &done.snapshots.iter().map(|s| s.zxid.0).collect::<Vec<_>>(),
        &mut output::stderr(),
    )
}

/// Writes a backup into the directory `root`. The backup is incremental if the directory already has a
/// manifest.
fn backup_to_directory(
    disk: &RealDisk,
    dirs: &Dirs,
    root: &Path,
    args: &BackupArgs,
    pace: &mut CopyThrottle,
) -> Result<(), CommandError> {
    let _ours = create_and_lock(root)?;
    let begun = now();
    let (mut manifest, plan) = match folder::read_manifest(disk, root)? {
        Some(manifest) => {
            // The checksum of the archive's last transaction shows whether the server still has the same
            // history. There is no checksum if the archive ends with a snapshot.
            let checksum =
                manifest.logs.last().filter(|l| l.last.0 == manifest.last()).map(|l| l.last_checksum);
            let known = PreviousBackup { last: manifest.last(), checksum };
            let have = manifest.snapshots.last().map(|s| s.zxid.0).unwrap_or_default();
            let plan = plan_with_retries(disk, dirs, &mut || {
                plan::incremental(disk, dirs, known, have, args.snapshot, pace)
            })?;
            (manifest, plan)
        }
        None => {
            mark_in_progress(root)?;
            let plan = plan_with_retries(disk, dirs, &mut || plan::full(disk, dirs, args.all, pace))?;
            (Manifest::new(begun.clone(), Source::default()), plan)
        }
    };
    let notices = plan.notices.clone();
    let snapshots: Vec<Zxid> = plan.snapshots.iter().map(|(s, _)| s.zxid.0).collect();
    let about = (begun, read_source(disk, dirs));
    folder::add(disk, root, &mut manifest, about, plan, pace, &mut Progress::on_terminal())?;
    match std::fs::remove_file(root.join(IN_PROGRESS_MARKER)) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            return Err(CommandError::io("cannot remove the marker file in", root, &e));
        }
        _ => {}
    }
    print_summary(&notices, &manifest, &snapshots, &mut output::stdout())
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

fn print_summary(
    notices: &[String],
    m: &Manifest,
    snapshots: &[Zxid],
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    for n in notices {
        eprintln!("note: {n}");
    }
    for zxid in snapshots {
        writeln!(out, "snapshot {zxid}")?;
    }
    let from = m.snapshots.first().map(|s| s.zxid.0).unwrap_or_default();
    writeln!(out, "the backup covers zxids {from} to {}", m.last())?;
    Ok(())
}

/// Name of the marker file that exists in a backup directory until the first backup has written its manifest.
const IN_PROGRESS_MARKER: &str = ".oxkeeper-backup-begun";

/// Creates the marker file for a first backup.
///
/// The directory must be empty, unless it already has the marker from an interrupted first backup.
fn mark_in_progress(root: &Path) -> Result<(), CommandError> {
    let begun = root.join(IN_PROGRESS_MARKER);
    if begun.exists() {
        return Ok(());
    }
    let mut entries = std::fs::read_dir(root).map_err(|e| CommandError::io("cannot list", root, &e))?;
    if let Some(entry) = entries.next() {
        let entry = entry.map_err(|e| CommandError::io("cannot list", root, &e))?;
        let name = super::fault::sanitize(&entry.file_name().to_string_lossy());
        let root = root.display();
        return Err(CommandError::Usage(format!(
            "{root} is not a backup directory and is not empty (it contains {name}): choose a new or \
             empty directory"
        )));
    }
    File::create(&begun).map(drop).map_err(|e| CommandError::io("cannot create", &begun, &e))
}

/// Creates the directory if necessary and locks it against other backups. Dropping the returned file releases
/// the lock.
fn create_and_lock(root: &Path) -> Result<File, CommandError> {
    let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(root);
    made.map_err(|e| CommandError::io("cannot create", root, &e))?;
    let folder = File::open(root).map_err(|e| CommandError::io("cannot open", root, &e))?;
    match rustix::fs::flock(&folder, rustix::fs::FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(folder),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(CommandError::Refused(format!(
            "another backup into {} is in progress: wait for it to finish",
            root.display()
        ))),
        Err(e) => Err(CommandError::io("cannot lock", root, &e.into())),
    }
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
        current_epoch: epoch("currentEpoch"),
        accepted_epoch: epoch("acceptedEpoch"),
    }
}

/// Returns the current time, formatted for the manifest.
///
/// Call this before listing the server's files. `restore --at` assumes that the backup contains everything
/// that was logged up to the returned time.
fn now() -> String {
    rfc3339(clock::wall_ms())
}
