//! `oxkeeper undelete`: brings back a deleted subtree from a member's own snapshots and logs.
//!
//! The command only reads the files, and writes through a client session. It exits with status 0 if everything
//! was restored (or, in a plan, if no obstacle was found), with 2 after a usage error, and with 1 otherwise.

mod report;

use crate::backup::archive::manifest::parse_zxid;
use crate::backup::archive::{Archive, source};
use crate::backup::choice::{Candidates, open_verified};
use crate::backup::deletions::{self, Deletion};
use crate::backup::digest::Unverified;
use crate::backup::live::deleted::{self, DeletedNodes, Role};
use crate::backup::live::recreate::{RecreateOptions, Recreator, exists};
use crate::backup::live::sequence::CounterAdvancer;
use crate::backup::live::versions::VersionRaiser;
use crate::backup::notices::{self, EventPrinter};
use crate::client::{Blocking, ClientError, ConnectString};
use crate::common::error::{CommandError, sanitize};
use crate::common::exit::ExitStatus;
use crate::common::limits::{
    BULK_WRITE_RATE, RESTORE_SEQUENCE_STEPS, RESTORE_VERSION_STEPS, UNDELETE_LISTED,
};
use crate::common::output::{self, counted};
use crate::common::progress::Progress;
use crate::common::window::in_windows;
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::error::Code;
use crate::host::directories::DataArgs;
use crate::os::disk::RealDisk;
use crate::types::java::rfc3339;
use crate::types::{CreateMode, Zxid, path};
use clap::Args;
use report::{Report, list};
use std::path::PathBuf;

const TRY_ELSEWHERE: &str = "run the command on another member, or pass a backup to --from";

/// Bring back a deleted znode and its descendants from a member's own files
///
/// Run this on a member, while the ensemble is running. The command finds the last deletion of PATH in the
/// transaction log and prints a plan. With --apply it restores data, ACLs, versions and sequence counters.
/// If it is interrupted, run it again. See incidents.md in the manual.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper undelete /hbase
  oxkeeper undelete /hbase --keytab admin.keytab --principal zkadmin --apply")]
pub(crate) struct UndeleteArgs {
    /// The znode that was deleted, or whose descendants were
    path: String,
    /// Restore the znodes instead of printing the plan
    #[arg(long)]
    apply: bool,
    /// Undo exactly these deletions, each named by the zxid that the plan shows
    #[arg(long, value_name = "ZXID,...", value_delimiter = ',', value_parser = zxid)]
    deletion: Vec<Zxid>,
    /// Replace the data and ACL of znodes that have been created again since the deletion
    #[arg(long)]
    overwrite: bool,
    /// Do not load the tree to compare it with the digests in the log; znodes may then be missing or outdated
    #[arg(long)]
    skip_digest_check: bool,
    /// Write at most this many znodes per second; 0 means no limit
    #[arg(long, value_name = "N", default_value_t = BULK_WRITE_RATE)]
    rate: u32,
    /// Create and delete at most this many znodes to advance the counters of sequential znodes
    #[arg(long, value_name = "N", default_value_t = RESTORE_SEQUENCE_STEPS)]
    sequence_steps: u64,
    /// Use at most this many extra writes to restore the versions of znodes; 0 lets the versions start again
    #[arg(long, value_name = "N", default_value_t = RESTORE_VERSION_STEPS)]
    version_steps: u64,
    /// Read this backup, which must include the deletion, instead of the member's files
    #[arg(long, value_name = "ARCHIVE", conflicts_with_all = ["data_dir", "data_log_dir"])]
    from: Option<PathBuf>,
    /// Print the plan or the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    data: DataArgs,
    /// Set a system property of the ZooKeeper Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = HEADING)]
    property: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

fn zxid(text: &str) -> Result<Zxid, &'static str> {
    parse_zxid(text).ok_or("expected a zxid, such as 0x100000a1b")
}

/// Runs `oxkeeper undelete` and returns the exit status.
pub(crate) fn run(args: &UndeleteArgs) -> ExitStatus {
    match undelete(args) {
        Ok(is_complete) => ExitStatus::success_if(is_complete),
        Err(error) => error.report("undelete", ExitStatus::Failure),
    }
}

/// Returns whether everything was restored.
fn undelete(args: &UndeleteArgs) -> Result<bool, CommandError> {
    path::validate(&args.path).map_err(|e| {
        CommandError::Usage(format!("{} is not a valid znode path: {e}", sanitize(&args.path)))
    })?;
    // The files and the connection must belong to the same ensemble.
    let is_local = args.from.is_none() && !args.connection.names_servers();
    let data = if is_local { args.data.or_installed() } else { args.data.clone() };
    let args = &UndeleteArgs { data, ..args.clone() };
    let connection = args.connection.resolve(args.data.config.as_deref(), &args.property)?;
    let servers = connection.connect_string();
    if !ConnectString::parse(&servers)?.chroot.is_empty() {
        return Err(CommandError::Usage(
            "the log contains full paths; move the chroot from --server to the start of PATH".into(),
        ));
    }
    let mut progress = Progress::on_terminal();
    let (archive, all) = find_deletions(args, &mut progress)?;
    if all.is_empty() {
        return Err(no_deletion(&archive, &args.path));
    }
    let chosen = if args.deletion.is_empty() { choose(&all)? } else { look_up(&all, &args.deletion)? };
    let skip = Unverified::by_request(args.skip_digest_check, !args.apply);
    let deleted = deleted::collect(&archive, &args.path, &chosen, skip, &mut progress)?;
    let mut report = Report {
        is_applied: args.apply,
        source: archive.path.display().to_string(),
        others: deletions::others(&all, &chosen),
        ephemerals: deleted.ephemerals,
        warnings: missing_history(&chosen, &deleted),
        unverified: deleted.unverified,
        chosen,
        ..Report::default()
    };
    if args.deletion.is_empty() {
        report.warnings.extend(omitted_fragments(&all, &report.chosen));
    }
    report.warnings.extend(repeated_deletes(&deleted));
    let session = connection.open(&servers)?;
    let result = restore(args, &session, deleted, archive.manifest.last(), &mut report, &mut progress);
    session.close();
    drop(progress);
    result?;
    if args.json {
        report.write_json(&mut output::stdout())?;
    } else {
        report.write_text(&mut output::stdout())?;
    }
    Ok(report.is_complete())
}

/// Opens the files to read, and returns them with their deletions at or below the path.
///
/// In a directory of scheduled backups, this is the newest archive with the named deletions, or with any that
/// may be an accident. Failing that, it is the newest archive.
fn find_deletions(
    args: &UndeleteArgs,
    progress: &mut Progress,
) -> Result<(Archive<RealDisk>, Vec<Deletion>), CommandError> {
    let disk = RealDisk::new();
    let Some(from) = &args.from else {
        let archive = source::open_data_directory(&disk, &args.data.dirs()?, progress, &notices::note)?;
        return deletions::scan(&archive, &args.path, progress).map(|all| (archive, all));
    };
    let candidates = Candidates::list(&disk, from);
    for warning in &candidates.warnings {
        eprintln!("warning: {warning}");
    }
    let mut newest = None;
    for path in candidates.paths() {
        let archive = open_verified(&disk, path, None, None, progress, &notices::note)
            .inspect_err(|_| eprintln!("cannot use {}", path.display()))?;
        let all = deletions::scan(&archive, &args.path, progress)?;
        let is_found = match args.deletion.as_slice() {
            [] => all.iter().any(Deletion::may_be_accident),
            named => look_up(&all, named).is_ok(),
        };
        if is_found {
            return Ok((archive, all));
        }
        newest.get_or_insert((archive, all));
    }
    Ok(newest.expect("there is at least one candidate"))
}

fn no_deletion(archive: &Archive<RealDisk>, top: &str) -> CommandError {
    let logs = &archive.manifest.logs;
    let coverage = match logs.first().zip(logs.last()) {
        Some((first, last)) => {
            format!("covers {} to {}", rfc3339(first.first_time), rfc3339(last.latest_time))
        }
        None => "is empty (a separate dataLogDir needs --data-log-dir)".to_owned(),
    };
    CommandError::Refused(format!(
        "found no deletion at or below {} in the log of {}, which {coverage}. Znodes that expired or ended \
         with their session do not count. Check the path, {TRY_ELSEWHERE}",
        sanitize(top),
        archive.path.display()
    ))
}

/// Chooses the deletions to undo, unless the log allows more than one reading.
fn choose(all: &[Deletion]) -> Result<Vec<&Deletion>, CommandError> {
    let chosen = deletions::latest(all);
    let mut candidates =
        if chosen.is_empty() { all.iter().collect() } else { deletions::doubtful(all, &chosen) };
    if candidates.is_empty() {
        return Ok(chosen);
    }
    candidates.extend(chosen);
    // A long list is shortened at its start, so the largest deletions go last.
    candidates.sort_by_key(|deletion| deletion.znodes);
    Err(CommandError::Refused(format!(
        "the log does not show which of these deletions were unintended, so nothing was changed; name those \
         to undo with --deletion ZXID,ZXID:{}",
        list(&candidates)
    )))
}

fn look_up<'d>(all: &'d [Deletion], starts: &[Zxid]) -> Result<Vec<&'d Deletion>, CommandError> {
    let find = |start: &Zxid| {
        all.iter().find(|deletion| deletion.first.zxid == *start).ok_or_else(|| {
            let known: Vec<&Deletion> = all.iter().collect();
            CommandError::Refused(format!(
                "no deletion begins at {start}; choose from these:{}",
                list(&known)
            ))
        })
    };
    starts.iter().map(find).collect()
}

/// Earlier deletes may have been intended, so they are not undone. The result must not look complete without them.
fn omitted_fragments(all: &[Deletion], chosen: &[&Deletion]) -> Option<String> {
    let fragments = deletions::fragments(all, chosen);
    (!fragments.is_empty()).then(|| {
        format!(
            "these earlier deletes may belong to the same accident, and are not undone; if they do, run the \
             command again with --deletion ZXID,ZXID:{}",
            list(&fragments)
        )
    })
}

fn missing_history(chosen: &[&Deletion], deleted: &DeletedNodes) -> Vec<String> {
    let mut warnings = Vec::new();
    if chosen.iter().any(|deletion| deletion.may_be_truncated) {
        warnings
            .push(format!("the deletion may have begun before the oldest available log; {TRY_ELSEWHERE}"));
    }
    if deleted.unknown > 0 {
        warnings.push(format!(
            "the files lack the contents of {}; {TRY_ELSEWHERE}",
            counted(deleted.unknown, "deleted znode")
        ));
    }
    warnings
}

fn repeated_deletes(deleted: &DeletedNodes) -> Option<String> {
    let examples: Vec<String> = deleted
        .repeated
        .iter()
        .take(UNDELETE_LISTED)
        .map(|(znode, zxid)| format!("{} was deleted again at {zxid}", sanitize(znode)))
        .collect();
    (!examples.is_empty()).then(|| {
        format!(
            "the earliest data and ACL are used for {} deleted more than once; for the later ones, add \
             --overwrite and name only the later deletion with --deletion, or run oxkeeper restore with \
             --subtree PATH --before ZXID --overwrite:\n  {}",
            counted(deleted.repeated.len(), "znode"),
            examples.join("\n  ")
        )
    })
}

/// Detects files that end in the middle of the deletion, such as those of a member that stopped during it.
fn unseen_deletes(
    session: &Blocking,
    deleted: &DeletedNodes,
    log_end: Zxid,
) -> Result<Option<String>, CommandError> {
    let stats = in_windows(session, &deleted.survivors, async |(parent, _)| {
        session.client().exists(parent, false).await
    });
    for ((parent, children), reply) in stats {
        let stat = match reply {
            Err(ClientError::Refused { code: Code::NoAuth, .. }) => None,
            other => other?,
        };
        if stat.is_some_and(|stat| stat.pzxid > log_end.0 && (stat.num_children as usize) < *children) {
            return Ok(Some(format!(
                "the deletion may have continued after the end of these files, because {} has lost more \
                 children; make sure that it has stopped, and {TRY_ELSEWHERE}",
                sanitize(parent)
            )));
        }
    }
    Ok(None)
}

/// Recreates the znodes with their versions and counters, or only compares them with the ensemble for a plan.
fn restore(
    args: &UndeleteArgs,
    session: &Blocking,
    deleted: DeletedNodes,
    log_end: Zxid,
    report: &mut Report<'_>,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    let options = RecreateOptions { dry_run: !args.apply, overwrite: args.overwrite, rate: args.rate };
    let printer = EventPrinter { dry_run: options.dry_run, quiet: true };
    let mut recreator = Recreator::new(session, options, &printer);
    let mut counters = Vec::new();
    let unit = format!("of {} znodes", deleted.nodes.len());
    session.wait(session.client().sync("/"))?;
    report.warnings.extend(unseen_deletes(session, &deleted, log_end)?);
    // An empty container can disappear at any time, so an ancestor is checked only shortly before its turn.
    let nodes = in_windows(session, deleted.nodes, async |(znode, saved)| match saved.role {
        Role::Ancestor => exists(session.client(), znode).await,
        Role::Deleted => Ok(false),
    });
    for (done, ((znode, saved), has_survived)) in (1..).zip(nodes) {
        progress.count(done, &unit);
        if znode != "/" && path::is_at_or_below(&znode, &args.path) {
            counters.extend(saved.counter(&znode));
        }
        if saved.role == Role::Ancestor {
            if has_survived? {
                continue;
            }
            if znode == args.path && saved.options.mode == CreateMode::Persistent {
                report.warnings.push(format!(
                    "{} itself was removed by a later deletion, which is not undone; if that deletion is not \
                     listed, {TRY_ELSEWHERE}",
                    sanitize(&znode)
                ));
            }
        }
        if report.sample.len() < UNDELETE_LISTED {
            report.sample.push(znode.clone());
        }
        recreator.push(saved.into_znode(znode))?;
    }
    let (counts, low_versions) = recreator.finish()?;
    report.znodes = counts;
    report.versions = VersionRaiser::new(session, args.version_steps, options, &printer)
        .raise_all(low_versions, progress)?;
    report.counters = CounterAdvancer::new(session, args.sequence_steps, options, &printer)
        .advance_all(counters, progress)?;
    Ok(())
}
