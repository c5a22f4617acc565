//! `oxkeeper restore`: restores a data directory to a point in time, or a subtree into a running ensemble.
//!
//! The command exits with status 0 if everything was restored, with status 2 after a usage error, and with
//! status 1 otherwise.
//!
//! # Invariants
//!
//! * The entire archive is read and verified before anything is written, and no damaged file is used.
//! * An existing data directory is never overwritten. With `--force` its contents are moved aside.

mod older;
mod report;
pub(super) mod subtree;
mod whole;

use crate::backup::archive::Archive;
use crate::backup::choice::{Candidates, open_verified};
use crate::backup::deletions;
use crate::backup::notices;
use crate::backup::point::{self, PointSpec};
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::common::limits::{BULK_WRITE_RATE, RESTORE_SEQUENCE_STEPS, RESTORE_VERSION_STEPS};
use crate::common::output::warn_if_redundant;
use crate::common::progress::Progress;
use crate::ensemble::connection::ConnectionArgs;
use crate::host::directories::DataArgs;
use crate::os::disk::RealDisk;
use crate::types::java::rfc3339;
use clap::Args;
use report::Report;
use std::path::{Path, PathBuf};

/// The options that conflict with `--subtree`. If one is present, clap waives `requires = "subtree"`, so the
/// options of a subtree restore have to conflict with them too.
const DIRECTORY_ONLY: [&str; 4] = ["accept_older", "force", "myid", "epoch"];

const EXAMPLES: &str = "\
Examples:
  oxkeeper restore --from /backup/zk --at 2026-11-20T08:14:32Z --config /etc/oxkeeper/zoo.cfg --force
  oxkeeper restore --from /backup/zk --before 0x100000a1b --subtree /hbase/table --server zk1:2181
  oxkeeper restore --accept-older --config /etc/oxkeeper/zoo.cfg";

/// Restore a data directory to a point in time, or a subtree into a running ensemble
///
/// Stop the server before you restore its data directory. Restore every member of an ensemble from the same
/// archive and to the same point; the playbook restore does that (see backup.md). With --subtree the ensemble
/// keeps running, and the command connects to it as a client to create the znodes.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RestoreArgs {
    /// A directory or tar file written by oxkeeper backup, the dataDir of a server, which may be running, or a
    /// folder version-2.before-restore-* that a restore has kept. In a directory of scheduled backups, the
    /// newest archive that covers the point is used
    #[arg(long, value_name = "ARCHIVE", required_unless_present = "accept_older")]
    pub from: Option<PathBuf>,
    /// The dataLogDir, or the kept folder in it, that belongs to --from, if it is a separate directory
    #[arg(long, value_name = "DIR", conflicts_with = "accept_older")]
    from_log_dir: Option<PathBuf>,
    /// Accept an older snapshot that another tool has copied into version-2; run this on every member
    #[arg(long, conflicts_with_all = ["from", "at", "before", "subtree", "force", "myid"])]
    accept_older: bool,
    /// The point to restore to: a zxid (0x...), a time (2026-11-20T08:14:32Z), or "end" for the newest state
    /// in the archive
    #[arg(long, value_name = "POINT", default_value = "end")]
    at: PointSpec,
    /// Restore the state just before this transaction, in order to undo it
    #[arg(long, value_name = "ZXID", value_parser = point::before, conflicts_with = "at")]
    before: Option<PointSpec>,
    /// The directories to restore into.
    #[command(flatten)]
    data: DataArgs,
    /// Move existing data aside instead of refusing to restore
    #[arg(long, conflicts_with = "subtree")]
    force: bool,
    /// Do not load the tree to compare it with the digests in the log; znodes may then be missing or outdated
    #[arg(long, conflicts_with = "accept_older")]
    skip_digest_check: bool,
    /// Write this server ID to the myid file
    #[arg(long, value_name = "N", conflicts_with = "subtree")]
    myid: Option<u64>,
    /// An epoch that the ensemble has already used; the restored server gets a higher one
    #[arg(long, value_name = "N", conflicts_with = "subtree")]
    epoch: Option<u32>,
    /// Restore this znode and all its descendants into a running ensemble
    #[arg(long, value_name = "PATH")]
    subtree: Option<String>,
    /// Restore the subtree to this path instead of its original path
    #[arg(long, value_name = "PATH", requires = "subtree", conflicts_with_all = DIRECTORY_ONLY)]
    to: Option<String>,
    /// Overwrite the data and ACL of existing znodes that differ from the backup, instead of leaving them
    /// unchanged
    #[arg(long, requires = "subtree", conflicts_with_all = DIRECTORY_ONLY)]
    overwrite: bool,
    /// Create and delete at most this many znodes to advance the counters of sequential znodes
    #[arg(long, value_name = "N", default_value_t = RESTORE_SEQUENCE_STEPS)]
    sequence_steps: u64,
    /// Use at most this many extra writes to restore the versions of znodes; 0 lets the versions start again
    #[arg(long, value_name = "N", requires = "subtree", conflicts_with_all = DIRECTORY_ONLY)]
    #[arg(default_value_t = RESTORE_VERSION_STEPS)]
    version_steps: u64,
    /// Write at most this many znodes per second; 0 means no limit
    #[arg(long, value_name = "N", requires = "subtree", conflicts_with_all = DIRECTORY_ONLY)]
    #[arg(default_value_t = BULK_WRITE_RATE)]
    rate: u32,
    /// Print what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Print the result and the warnings as JSON
    #[arg(long)]
    json: bool,
    /// Set a system property of the ZooKeeper Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = crate::ensemble::connection::HEADING)]
    property: Vec<String>,
    /// The ensemble to connect to for `--subtree`, and the credentials.
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Runs `oxkeeper restore` and returns the exit code.
pub(crate) fn run(args: &RestoreArgs) -> ExitStatus {
    let mut report = Report::new(args.json);
    report.set("applied", !args.dry_run);
    match restore(args, &mut report) {
        Ok(is_complete) => {
            report.finish(is_complete);
            ExitStatus::success_if(is_complete)
        }
        Err(error) => error.report("restore", ExitStatus::Failure),
    }
}

/// Opens and verifies the archive or data directory to restore from, and reports which one it is.
fn open_source(
    disk: &RealDisk,
    from: &Path,
    log_dir: Option<&Path>,
    at: PointSpec,
    progress: &mut Progress,
    report: &mut Report,
) -> Result<Archive<RealDisk>, CommandError> {
    let mut candidates = Candidates::list(disk, from);
    let archive = candidates.choose(
        disk,
        at,
        progress,
        |path, progress| open_verified(disk, path, log_dir, Some(at), progress, &notices::note),
        notices::suggest_previous_archive,
    )?;
    report.set("archive", archive.path.to_string_lossy());
    report.set("damaged_files", Vec::from_iter(archive.disk.damaged().keys()));
    report.line(&candidates.describe(&archive));
    for warning in candidates.warnings {
        report.warn_on_stderr(warning);
    }
    Ok(archive)
}

/// Returns whether everything was restored.
fn restore(args: &RestoreArgs, report: &mut Report) -> Result<bool, CommandError> {
    let connects_in_vain =
        args.subtree.is_none() && (args.connection.is_given() || !args.property.is_empty());
    // `--config` also serves to connect, so without `--data-dir` the operator has probably forgotten `--subtree`.
    if connects_in_vain && args.data.data_dir.is_none() {
        return Err(CommandError::Usage(
            "the connection options need --subtree; add it to restore into a running ensemble, or remove \
             them to restore a data directory"
                .into(),
        ));
    }
    warn_if_redundant(connects_in_vain, "a connection option", "without --subtree");
    let steps_in_vain = args.subtree.is_none() && args.sequence_steps != RESTORE_SEQUENCE_STEPS;
    warn_if_redundant(steps_in_vain, "--sequence-steps", "without --subtree");
    // The argument parser allows `--from` to be absent only with `--accept-older`.
    let Some(from) = &args.from else {
        return older::accept(args, report).map(|()| true);
    };
    if from.as_os_str() == "-" {
        let remedy = "save the stream to a file, or unpack it into a directory with tar -x, and pass that path \
             to --from";
        return Err(CommandError::Usage(format!(
            "cannot restore from standard input, because the archive must be verified before anything \
             is written; {remedy}"
        )));
    }
    if args.subtree.is_some() && args.data.data_dir.is_some() {
        return Err(CommandError::Usage(
            "--subtree restores into a running ensemble; use --server or --config instead of --data-dir"
                .into(),
        ));
    }
    let disk = RealDisk::new();
    let mut progress = Progress::on_terminal();
    let at = args.before.unwrap_or(args.at);
    let archive = open_source(&disk, from, args.from_log_dir.as_deref(), at, &mut progress, report)?;
    let point = point::find(&archive, at)?;
    if let Some(note) = &point.note {
        report.warn("note: ", note.clone());
    }
    report.set("zxid", point.zxid.to_string());
    report.set("time", point.time.map(rfc3339));
    let when = point.time.map(|t| format!(", {}", rfc3339(t))).unwrap_or_default();
    report.line(&format!("restore point: {}{when}", point.zxid));
    if point.zxid < archive.manifest.last() {
        let all = deletions::scan(&archive, args.subtree.as_deref().unwrap_or("/"), &mut progress)?;
        if let Some(deletion) = deletions::in_progress_at(&all, point.zxid) {
            let warning = format!(
                "this point is in the middle of a deletion ({deletion}), so some of those znodes are \
                 already missing; to get all of them, use --before {}, or oxkeeper undelete",
                deletion.first.zxid
            );
            report.warn("warning: ", warning);
        }
    }
    match &args.subtree {
        Some(subtree) => subtree::restore(args, subtree, &archive, &point, &mut progress, report),
        None => whole::restore(args, &disk, &archive, &point, &mut progress, report).map(|()| true),
    }
}
