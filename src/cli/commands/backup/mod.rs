//! `oxkeeper backup`: copies a running server's snapshots and transaction log into an archive, and verifies
//! archives.
//!
//! The command does not contact the server. It reads the server's files while they are being written, up to
//! the last complete record, and syncs the log before it includes that record in the backup. This also works
//! on the directories of a ZooKeeper server.
//!
//! Snapshots and logs are never modified. Reads are rate-limited, and copied data is dropped from the page
//! cache so that it does not displace the server's data.
//!
//! The exit status is 0 if the archive is complete and durable, 1 if it is not, and 2 for a usage error.

mod report;

use self::report::{print_event, summarize};
use crate::backup::archive::manifest::{Manifest, RecordedDigest};
use crate::backup::archive::{CopyThrottle, kept, tar};
use crate::backup::choice::Candidates;
use crate::backup::create::age::BackupStart;
use crate::backup::create::directory::{self, PendingBackup};
use crate::backup::create::job::{Backup, Outcome};
use crate::backup::create::scheduled;
use crate::backup::notices::{suggest_previous_archive, tree_size};
use crate::backup::point::{self, PointSpec};
use crate::backup::{coverage, damage, digest};
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::common::output::{self, Destination, counted};
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::host::directories::DataArgs;
use crate::os::clock;
use crate::os::disk::RealDisk;
use crate::storage::Dirs;
use crate::storage::snapshot::find_valid;
use crate::types::java::rfc3339;
use clap::{Args, Subcommand};
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

/// Default rate at which a backup reads, in bytes per second. It leaves disk and CPU capacity for the server.
/// At this rate, a million znodes of 100 bytes take half a minute.
const BACKUP_BYTES_PER_SECOND: u64 = 16 << 20;

/// The nice value of a backup process, so that a server on the same machine has priority.
const BACKUP_NICENESS: i32 = 10;

/// Back up a server's data while it runs
///
/// The first backup copies the newest snapshot and the transactions logged after it. Each later backup into
/// the same directory is incremental: it adds the transactions logged since the previous one. An archive
/// contains znode data and password digests, so protect it as well as the server's own disk.
#[derive(Debug, Clone, Args)]
#[command(args_conflicts_with_subcommands = true)]
#[command(after_help = "Examples:
  oxkeeper backup --to /backup/zk
  oxkeeper backup --to /backup/daily --keep-days 7
  oxkeeper backup --data-dir /var/lib/oxkeeper/version-2.before-restore-1 --all --to /backup/undo
  oxkeeper backup --to - > zk.tar")]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    what: Option<BackupCommand>,
    /// The server whose data is backed up.
    #[command(flatten)]
    data: DataArgs,
    /// Directory to write the backup to, or "-" to write a tar archive to standard output
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Keep one verified archive per day below DIR for this many days, and report the result to the server
    #[arg(long, value_name = "DAYS")]
    keep_days: Option<NonZeroUsize>,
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
    ///
    /// The archive's tree is also loaded, and compared with the recorded digests.
    #[command(after_help = "Examples:
  oxkeeper backup verify /backup/zk")]
    Verify {
        /// The backup directory or tar file, or a directory of scheduled backups to choose an archive from
        archive: PathBuf,
        /// Verify that this zxid or time can be restored; damage to other files is then only a warning
        #[arg(long, value_name = "POINT")]
        at: Option<PointSpec>,
    },
}

/// Runs `oxkeeper backup` and returns the exit status.
pub(crate) fn run(args: &BackupArgs) -> ExitStatus {
    let done = match &args.what {
        Some(BackupCommand::Verify { archive, at }) => verify_archive(archive, *at),
        None => backup(args),
    };
    match done {
        Ok(()) => ExitStatus::Success,
        Err(error) => error.report("backup", ExitStatus::Failure),
    }
}

fn verify_archive(path: &Path, at: Option<PointSpec>) -> Result<(), CommandError> {
    let disk = RealDisk::new();
    let mut candidates = Candidates::list(&disk, path);
    let archive = candidates.choose(
        &disk,
        at.unwrap_or(PointSpec::End),
        &mut Progress::on_terminal(),
        |path, progress| damage::open_for(&disk, path, at, progress),
        suggest_previous_archive,
    )?;
    for warning in &candidates.warnings {
        eprintln!("warning: {warning}");
    }
    let mut out = output::stdout();
    writeln!(out, "{}", candidates.describe(&archive))?;
    describe(&archive.manifest, &mut out)?;
    out.flush()?;
    let mut progress = Progress::on_terminal();
    let point = point::find(&archive, at.unwrap_or(PointSpec::End))?;
    let (check, znodes) =
        digest::check_and_count(&archive.disk, &point.range(), point.successor.as_ref(), &mut progress)?;
    let verification = coverage::accept(check, &archive.manifest)?;
    let earlier = match at {
        Some(_) => coverage::EarlierPoints::default(),
        None => coverage::check_earlier_points(&archive, &mut progress)?,
    };
    drop(progress);
    if at.is_none() {
        report::report_range(&archive.manifest, &mut out)?;
    }
    writeln!(out, "{}", tree_size(point.zxid, znodes))?;
    let is_intact = archive.disk.damaged().is_empty();
    report::conclude_verification(point.zxid, verification, &earlier, is_intact, &mut out)?;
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

fn source_directories(disk: &RealDisk, args: &BackupArgs) -> Result<Dirs, CommandError> {
    let Some(data) = &args.data.data_dir else { return args.data.or_installed().dirs() };
    match kept::folders(disk, data, args.data.data_log_dir.as_deref())? {
        // The discarded history would become the newest of the scheduled archives.
        Some(_) if args.keep_days.is_some() => Err(CommandError::Usage(
            "a folder that a restore has kept needs a backup directory of its own: omit --keep-days"
                .to_owned(),
        )),
        Some(dirs) => Ok(dirs),
        None => args.data.dirs(),
    }
}

fn backup(args: &BackupArgs) -> Result<(), CommandError> {
    let Some(to) = &args.to else {
        return Err(CommandError::Usage(
            "no destination given: pass --to DIR, or --to - to write a tar archive to standard output"
                .to_owned(),
        ));
    };
    let disk = RealDisk::new();
    let dirs = source_directories(&disk, args)?;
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
    let start = BackupStart::now(&disk, &dirs);
    let pace = CopyThrottle::new(rate);
    let mut backup = Backup {
        disk,
        dirs,
        start,
        pace,
        all: args.all,
        snapshot: args.snapshot,
        new_progress: Progress::on_terminal,
    };
    match (to.as_os_str() == "-", args.keep_days) {
        (true, None) => backup_to_stdout(&mut backup),
        (true, Some(_)) => {
            Err(CommandError::Usage("--keep-days needs a directory: pass --to DIR".to_owned()))
        }
        (false, None) => backup_to_directory(&mut backup, to),
        (false, Some(days)) => backup_on_schedule(&mut backup, to, days),
    }
}

/// Writes a full backup to standard output as a tar archive.
fn backup_to_stdout(backup: &mut Backup) -> Result<(), CommandError> {
    let destination = Destination::of_stdout();
    if destination == Destination::Terminal {
        let why =
            "--to - writes a tar archive, but standard output is a terminal; redirect it to a file or a pipe";
        return Err(CommandError::Usage(why.to_owned()));
    }
    let plan = backup.plan_full()?;
    let notices = plan.notices.clone();
    let omits_records = plan.omits_records;
    let seconds = u64::try_from(clock::wall_ms() / 1000).unwrap_or(0);
    let mut out = io::BufWriter::new(destination.stdout());
    let progress = &mut Progress::on_terminal();
    let manifest = tar::write(backup.empty_manifest(), plan, seconds, &mut backup.pace, progress, &mut out)?;
    let snapshots = manifest.snapshots.iter().map(|s| s.zxid.0).collect();
    // Standard output carries the archive, so the summary goes to standard error.
    summarize(&Outcome { manifest, notices, omits_records, snapshots }, &backup.start, &mut output::stderr())
}

fn backup_to_directory(backup: &mut Backup, root: &Path) -> Result<(), CommandError> {
    let _lock = directory::create_and_lock(root)?;
    let pending = PendingBackup::plan(backup, root)?;
    let oldest = pending.manifest().snapshots.first().map(|s| s.zxid.0);
    pending.verify_existing(backup)?;
    let outcome = pending.copy(backup)?;
    directory::mark_complete(root)?;
    summarize(&outcome, &backup.start, &mut output::stdout())?;
    if let Some(oldest) = oldest.filter(|_| backup.all)
        && find_valid(&backup.disk, &backup.dirs.snap(), usize::MAX)?.iter().any(|s| s.zxid < oldest)
    {
        return Err(CommandError::Refused(format!(
            "the backup is up to date, but --all cannot add the history before {oldest} to an existing \
             archive: back up into a new directory, or omit --all"
        )));
    }
    Ok(())
}

fn backup_on_schedule(backup: &mut Backup, root: &Path, days: NonZeroUsize) -> Result<(), CommandError> {
    let written = scheduled::write(backup, root, days, &print_event)?;
    println!("backed up to {}", written.archive.path.display());
    summarize(&written.outcome, &backup.start, &mut output::stdout())?;
    written.finish(backup, &print_event)
}
