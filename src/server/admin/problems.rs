//! Detects problems on this server. They are listed at the top of the overview page in every member's
//! console.
//!
//! Each problem comes with a remedy. The underlying values are also exported as metrics, and the thresholds
//! here should match those of the alerts on these metrics.

use super::context::AdminContext;
use crate::admin::console::report::ReportedProblem;
use crate::admin::console::units;
use crate::disk::Disk as _;
use crate::metrics::Metrics;
use crate::os::disk::RealDisk;
use crate::types::usage::is_near_max_buffer;

/// A certificate is reported if it expires within this many seconds.
const CERTIFICATE_WARNING_SECONDS: i64 = 30 * 86_400;
/// A disk is reported if less than this percentage of it is free.
const MIN_FREE_DISK_PERCENT: u64 = 10;
/// With more outstanding requests than this, the server is reported as unable to keep up.
const MAX_OUTSTANDING_REQUESTS: usize = 1000;
/// The standby site is reported if it lags by at least this many seconds.
const SITE_LAG_WARNING_SECONDS: u64 = 10;

/// Returns all known problems of this server. `now` is the Unix time in seconds.
pub(crate) fn problems(context: &AdminContext, now: i64) -> Vec<ReportedProblem> {
    let mut all = Vec::new();
    let mut add = |what: String, remedy: &str| all.push(ReportedProblem::new(what, remedy));
    for (port, end) in context.keys().certificate_expiries() {
        if end - now < CERTIFICATE_WARNING_SECONDS {
            let what = match (end - now).div_euclid(86_400) {
                ..0 => format!("the certificate of the {port} port has expired"),
                0 => format!("the certificate of the {port} port expires in less than a day"),
                days => format!("the certificate of the {port} port expires in {days} days"),
            };
            add(what, "replace the certificate in its file; the server loads it without a restart");
        }
    }
    for (dir, path) in [("dataDir", &context.facts().snapshots), ("dataLogDir", &context.facts().logs)] {
        let Ok(Some(space)) = RealDisk::new().space(path) else { continue };
        if space.free < space.total / 100 * MIN_FREE_DISK_PERCENT {
            let what = format!("the disk that holds {dir} has only {} free", units::bytes(space.free));
            add(what, "free up space; writes fail once the disk is full");
        }
    }
    problems_from_metrics(context.metrics()).for_each(|(what, remedy)| add(what.to_owned(), remedy));
    let large =
        context.state().shared().map(|shared| shared.store().tree.large_znodes(1)).unwrap_or_default();
    if large
        .data
        .iter()
        .chain(&large.lists)
        .any(|znode| is_near_max_buffer(znode.bytes, context.facts().max_buffer))
    {
        add(
            "a znode or a list of children has reached 80 % of jute.maxbuffer".to_owned(),
            "the Usage page lists the largest znodes",
        );
    }
    if let lag @ SITE_LAG_WARNING_SECONDS.. = context.metrics().own.site_lag_seconds.get() {
        add(
            format!("this member is {lag} s behind the active site"),
            "check the network between the sites and the secondSite.bandwidth setting",
        );
    }
    let under_way = context.state().shared().map_or(0, |shared| shared.outstanding());
    if under_way > MAX_OUTSTANDING_REQUESTS {
        add(
            format!("{under_way} requests are waiting to be processed"),
            "find the busiest client on the Usage page, and set a limit for it",
        );
    }
    all
}

/// Returns the description and the remedy of each problem that is indicated by a non-zero metric.
fn problems_from_metrics(metrics: &Metrics) -> impl Iterator<Item = (&'static str, &'static str)> {
    let own = &metrics.own;
    let switches = [
        (
            own.site_unconfirmed.get(),
            "the other site does not respond and may have been promoted",
            "restore the connection between the sites, or run oxkeeper promote --dry-run to assess the \
             situation",
        ),
        (
            own.relearning.get(),
            "this member has no data that it can trust",
            "check that a majority of the other members is serving; if all members were restored from \
             an older snapshot, see oxkeeper restore --accept-older",
        ),
        (
            own.memory_low.get(),
            "the memory for znodes is nearly full; writes that add data fail once it is full",
            "find the largest subtrees on the Usage page and delete znodes, or add memory",
        ),
        (
            own.lagging.get(),
            "this member applies transactions more slowly than the leader commits them",
            "check its CPU and the watches of its clients",
        ),
        (
            own.cut_off.get(),
            "this member has lost contact with the ensemble",
            "check the network between the members",
        ),
        (
            own.disk_stalled.get(),
            "the disk is not responding",
            "check the devices that hold dataDir and dataLogDir",
        ),
        (
            own.leader_refused.get(),
            "the leader lacks committed transactions that this member has",
            "decide which data to keep; this member's log explains how",
        ),
        (
            own.damaged_sets_kept.get(),
            "damaged files were set aside",
            "check the disk, then remove version-2.damaged-*",
        ),
        (
            own.audit_unwritable.get(),
            "the audit log cannot be written",
            "check the disk that holds audit.file, and the file's permissions",
        ),
        (
            own.skip_acl_enabled.get(),
            "ACLs are not checked, so every client has full access",
            "remove skipACL from the configuration",
        ),
        (
            own.secrets_readable_by_others.get(),
            "files that contain secrets are readable by other users",
            "run chmod 600 on the files that the log names",
        ),
        (
            metrics.unrecoverable_error_count.get(),
            "the storage has failed",
            "check the log; this server no longer acknowledges writes",
        ),
    ];
    switches.into_iter().filter(|(count, _, _)| *count > 0).map(|(_, what, remedy)| (what, remedy))
}
