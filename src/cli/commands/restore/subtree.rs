//! `restore --subtree`: copies a subtree from an archive into a running ensemble through a client session.

use super::RestoreArgs;
use super::report::Report;
use crate::backup::archive::Archive;
use crate::backup::coverage::check_continuity;
use crate::backup::digest::Unverified;
use crate::backup::live::recreate::{RecreateOptions, Recreator};
use crate::backup::live::sequence::CounterAdvancer;
use crate::backup::live::subtree::{QueuedSubtree, check_parent_exists, queue_subtree, rebuild_subtree};
use crate::backup::live::versions::VersionRaiser;
use crate::backup::notices::EventPrinter;
use crate::backup::notices::shortfalls;
use crate::backup::point::RestorePoint;
use crate::client::Blocking;
use crate::common::error::{CommandError, sanitize};
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::tree::Tree;
use crate::types::path;

/// Restores `subtree` as it was at `point`. Returns whether every znode, version and counter was restored.
pub(super) fn restore<D: Disk>(
    args: &RestoreArgs,
    subtree: &str,
    archive: &Archive<D>,
    point: &RestorePoint<'_>,
    progress: &mut Progress,
    report: &mut Report,
) -> Result<bool, CommandError> {
    let target = args.to.as_deref().unwrap_or(subtree);
    for path in [subtree, target] {
        path::validate(path)
            .map_err(|e| CommandError::Usage(format!("{} is not a valid znode path: {e}", sanitize(path))))?;
    }
    let skip = Unverified::by_request(args.skip_digest_check, args.dry_run);
    report.verification(check_continuity(archive, &point.range(), point.successor.as_ref(), skip, progress)?);
    let tree = rebuild_subtree(archive, point, subtree, progress)?;
    let connection = args.connection.resolve(args.data.config.as_deref(), &args.property)?;
    let server = connection.connect_string();
    let session = connection.open(&server)?;
    let result = restore_nodes(args, &session, &tree, subtree, target, progress, report);
    session.close();
    result
}

/// Copies the subtree `from` of `tree` to the path `to`. Returns whether the copy is complete.
fn restore_nodes(
    args: &RestoreArgs,
    session: &Blocking,
    tree: &Tree,
    from: &str,
    to: &str,
    progress: &mut Progress,
    report: &mut Report,
) -> Result<bool, CommandError> {
    check_parent_exists(session, to)?;
    let options = RecreateOptions { dry_run: args.dry_run, overwrite: args.overwrite, rate: args.rate };
    let printer = EventPrinter { dry_run: args.dry_run, quiet: args.json };
    let mut recreator = Recreator::new(session, options, &printer);
    let QueuedSubtree { counters, ephemerals } = queue_subtree(tree, from, to, &mut recreator, progress)?;
    let (counts, low_versions) = recreator.finish()?;
    let prefix = if args.dry_run { "dry run: " } else { "" };
    report.line(&format!("{prefix}{counts}, ephemeral znodes skipped: {ephemerals}"));
    for shortfall in shortfalls(&counts) {
        report.warn("", shortfall);
    }
    let versions = VersionRaiser::new(session, args.version_steps, options, &printer)
        .raise_all(low_versions, progress)?;
    if let Some(summary) = versions.summary() {
        report.line(&format!("{prefix}{summary}"));
    }
    let counters = CounterAdvancer::new(session, args.sequence_steps, options, &printer)
        .advance_all(counters, progress)?;
    if counters.advanced > 0 {
        let would = if args.dry_run { "that would be " } else { "" };
        report.line(&format!("sequence counters {would}advanced: {}", counters.advanced));
    }
    report.set("subtree", from);
    report.set("to", to);
    report.set("znodes", &counts);
    report.set("ephemerals_skipped", ephemerals);
    report.set("sequence_counters", &counters);
    report.set("versions", &versions);
    Ok(counts.is_complete() && counters.too_low == 0 && versions.too_low == 0)
}
