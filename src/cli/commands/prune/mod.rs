//! `oxkeeper prune`: deletes the stale children of a znode, and brings them back from its undo file.
//!
//! The command is an ordinary client, so ACLs and policies apply, and it also works with ZooKeeper.

mod components;
mod delete;
mod list;
mod plan;
mod report;
mod restore;
mod selection;
mod undo;

use std::path::PathBuf;

use clap::Args;

use crate::backup::live::recreate::{RecreateOptions, exists};
use crate::backup::notices::EventPrinter;
use crate::client::{Blocking, ClientError, ConnectString};
use crate::common::age::parse_age_ms;
use crate::common::error::{CommandError, sanitize};
use crate::common::exit::ExitStatus;
use crate::common::limits::{BULK_WRITE_RATE, RESTORE_SEQUENCE_STEPS, RESTORE_VERSION_STEPS};
use crate::common::pacer::Pacer;
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::error::Code;
use crate::os::clock;
use crate::types::path;
use components::Components;
use delete::Deletion;
use list::ChildList;
use plan::{Criteria, KeepReason, KeptByReason, Plan};
use report::{PlanSummary, print_result};
use restore::Restoration;
use selection::Selection;
use undo::{EarlierRuns, Record, UndoReader, UndoWriter};

/// Maximum estimated size of a multi that deletes a subtree atomically, in bytes. It is half of the default
/// `jute.maxbuffer`.
const PRUNE_SUBTREE_BYTES: usize = 512 << 10;

/// Factor by which `prune` may read faster than it deletes. Reads involve neither the leader nor a disk.
const PRUNE_READS_PER_DELETE: u32 = 4;

/// Delete the stale children of a znode, and save them in an undo file
///
/// A child is deleted with its descendants if none of them is ephemeral or has changed recently. Without
/// --apply, the command only prints its plan. If it is interrupted, run it again with the same undo file.
///
/// Age does not prove that a znode is unused. The znodes of YARN, HDFS, HBase, Hive and Kafka are therefore
/// deleted only if --only names them; see incidents.md in the manual.
///
/// Exits with status 1 if it failed, lacked a permission, or skipped a part of its plan.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper prune /jobs --older-than 30d --plan jobs.plan --config zoo.cfg --kerberos
  oxkeeper prune /jobs --older-than 30d --only jobs.plan --apply --undo jobs.undo --config zoo.cfg --kerberos
  oxkeeper prune /jobs --restore jobs.undo --apply --config zoo.cfg --kerberos")]
pub(crate) struct PruneArgs {
    /// The parent, which is not deleted itself
    path: String,
    /// Minimum age of the newest change in a subtree, such as 90s, 15m, 12h or 30d
    #[arg(long, value_name = "AGE", value_parser = parse_age_ms, required_unless_present = "restore")]
    older_than: Option<i64>,
    /// Do not count the deletion of a descendant as a change
    #[arg(long)]
    ignore_deletions: bool,
    /// Write the complete plan to this new file, which you can edit and pass to --only
    #[arg(long, value_name = "FILE", conflicts_with_all = ["apply", "restore"])]
    plan: Option<PathBuf>,
    /// Delete only stale children that this file lists, with one name or path on each line
    #[arg(long, value_name = "FILE", conflicts_with = "restore")]
    only: Option<PathBuf>,
    /// Keep the children that this file lists, with one name or path on each line
    #[arg(long, value_name = "FILE", conflicts_with = "restore")]
    spare: Option<PathBuf>,
    /// Carry out the plan
    #[arg(long)]
    apply: bool,
    /// Append the znodes to this file before deleting them
    #[arg(long, value_name = "FILE")]
    undo: Option<PathBuf>,
    /// Bring back the znodes at or below PATH from this undo file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["older_than", "ignore_deletions", "undo"])]
    restore: Option<PathBuf>,
    /// Maximum number of znodes to delete or bring back per second, or 0 for no limit
    #[arg(long, value_name = "ZNODES", default_value_t = BULK_WRITE_RATE)]
    rate: u32,
    /// With --restore, create and delete at most this many znodes to advance sequence counters
    #[arg(long, value_name = "COUNT", default_value_t = RESTORE_SEQUENCE_STEPS, conflicts_with = "older_than")]
    sequence_steps: u64,
    /// With --restore, use at most this many extra writes to restore versions; 0 lets the versions start again
    #[arg(long, value_name = "COUNT", default_value_t = RESTORE_VERSION_STEPS, conflicts_with = "older_than")]
    version_steps: u64,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
    /// Set a system property of ZooKeeper's Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = HEADING)]
    property: Vec<String>,
    /// Read the addresses and the TLS and Kerberos settings from this zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Runs `oxkeeper prune` and returns the exit status.
pub(crate) fn run(args: &PruneArgs) -> ExitStatus {
    match connect_and_run(args) {
        Ok(is_complete) => ExitStatus::success_if(is_complete),
        Err(error) => error.report("prune", ExitStatus::Failure),
    }
}

fn connect_and_run(args: &PruneArgs) -> Result<bool, CommandError> {
    path::validate(&args.path).map_err(|e| {
        CommandError::Usage(format!("{} is not a valid znode path: {e}", sanitize(&args.path)))
    })?;
    if path::is_at_or_below(&args.path, "/zookeeper") {
        return Err(CommandError::Usage(
            "/zookeeper belongs to the server; remove quotas with delquota".to_owned(),
        ));
    }
    if args.apply && args.restore.is_none() && args.undo.is_none() {
        return Err(CommandError::Usage("--apply needs --undo FILE, to save what it deletes".to_owned()));
    }
    let read =
        |file: &Option<PathBuf>| file.as_deref().map(|file| ChildList::read(file, &args.path)).transpose();
    let selection = Selection { only: read(&args.only)?, spare: read(&args.spare)? };
    let connection = args.connection.resolve(args.config.as_deref(), &args.property)?;
    let multi_bytes = PRUNE_SUBTREE_BYTES.min(connection.max_buffer()? / 2);
    let chroot = ConnectString::parse(&connection.connect_string())?.chroot;
    let session = connection.open(&connection.connect_string())?;
    let result = match &args.restore {
        Some(file) => restoration(args, &session).run(file, &args.path, &chroot, args.json),
        None => prune(args, &selection, &session, chroot, multi_bytes),
    };
    session.close();
    result
}

fn restoration<'a>(args: &PruneArgs, session: &'a Blocking) -> Restoration<'a> {
    let dry_run = !args.apply;
    let options = RecreateOptions { dry_run, rate: args.rate, ..RecreateOptions::default() };
    let printer = EventPrinter { dry_run, quiet: args.json || dry_run };
    Restoration {
        session,
        options,
        printer,
        sequence_steps: args.sequence_steps,
        version_steps: args.version_steps,
    }
}

/// Prints the plan and, with `--apply`, carries it out. Returns whether nothing had to be skipped.
fn prune(
    args: &PruneArgs,
    selection: &Selection,
    session: &Blocking,
    chroot: String,
    multi_bytes: usize,
) -> Result<bool, CommandError> {
    let cutoff_ms = (clock::wall_ms() - args.older_than.expect("clap requires --older-than")).max(0);
    session.wait(session.client().sync(&args.path))?;
    let parent = session.wait(session.client().exists(&args.path, false))?;
    let parent = parent.ok_or_else(|| {
        CommandError::Refused(format!("{} does not exist; check the path", sanitize(&args.path)))
    })?;
    selection.check(session)?;
    let undo = args.undo.as_deref().filter(|_| args.apply).map(UndoWriter::open).transpose()?;
    let earlier = match args.undo.as_deref().filter(|file| file.exists()) {
        Some(file) => UndoReader::open(file)?.earlier_runs(&parent, cutoff_ms, &chroot)?,
        None => EarlierRuns::default(),
    };
    let criteria = Criteria { cutoff_ms, ignore_deletions: args.ignore_deletions, earlier: &earlier };
    let mut reads = Pacer::new(args.rate.saturating_mul(PRUNE_READS_PER_DELETE));
    let (mut plan, mut kept) = Plan::make(session, &args.path, &criteria, &mut reads)?;
    let components = Components::find(session, &chroot, &args.path)?;
    plan.narrow(&mut kept, |znodes| selection.keep_reason(znodes, &components));
    show_plan(args, &PlanSummary::new(&plan, &kept, cutoff_ms))?;
    let remnants = partly_deleted(session, &plan, &earlier)?;
    let is_complete = remnants.is_empty() && !kept.contains_key(&KeepReason::Denied);
    let Some(mut undo) = undo else { return Ok(is_complete) };
    undo.append(&Record::Run { parent_ctime: parent.ctime, cutoff_ms, horizon: plan.horizon, chroot })?;
    let mut deletion = Deletion {
        session,
        undo,
        restoration: restoration(args, session),
        writes: Pacer::new(args.rate),
        multi_bytes,
        kept: KeptByReason::new(),
        deleted: 0,
    };
    let result = deletion.run(&args.path, &plan, reads);
    // A scheduled cleanup must not look successful while a component's znodes pile up.
    let is_confirmed = !kept.contains_key(&KeepReason::Unconfirmed);
    let is_complete = is_complete && is_confirmed && result.is_ok() && deletion.kept.is_empty();
    let printed = print_result(&args.path, &deletion, is_complete, args.json);
    result?;
    printed?;
    Ok(is_complete)
}

fn show_plan(args: &PruneArgs, summary: &PlanSummary<'_>) -> Result<(), CommandError> {
    if let Some(file) = &args.plan {
        list::write_plan(file, &summary.paths, &summary.unconfirmed)?;
    }
    summary.print(&args.path, args.json)?;
    if !args.json && !args.apply {
        match &args.plan {
            Some(file) => println!(
                "nothing was changed; edit {0}, and replace --plan with --only {0} --apply --undo FILE",
                file.display()
            ),
            None => println!(
                "nothing was changed; to list every child, add --plan FILE; to carry out this plan, add \
                 --apply --undo FILE"
            ),
        }
    }
    Ok(())
}

/// Reports and returns the subtrees that an earlier run left partly deleted, and that `plan` does not finish.
fn partly_deleted(
    session: &Blocking,
    plan: &Plan,
    earlier: &EarlierRuns,
) -> Result<Vec<String>, CommandError> {
    let mut roots = Vec::new();
    for (root, first) in &earlier.first_deleted {
        let stat = match session.wait(session.client().exists(root, false)) {
            Err(ClientError::Refused { code: Code::NoAuth, .. }) => None,
            other => other?,
        };
        let is_original = stat.is_some_and(|stat| stat.czxid <= earlier.begun[root]);
        if is_original
            && !plan.subtrees().any(|znodes| path::is_at_or_below(root, &znodes[0].path))
            && !session.wait(exists(session.client(), first))?
        {
            eprintln!(
                "warning: an interrupted run left {0} partly deleted, and this run keeps the rest; run oxkeeper \
                 prune {0} --restore with the undo file",
                root.escape_debug()
            );
            roots.push(root.clone());
        }
    }
    Ok(roots)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_needs_a_unit_and_cannot_be_negative() {
        assert_eq!(parse_age_ms("30d"), Ok(2_592_000_000));
        for text in ["30", "d", "-1d", "1M", "1.5h", "99999999999d"] {
            assert!(parse_age_ms(text).is_err(), "{text}");
        }
    }
}
