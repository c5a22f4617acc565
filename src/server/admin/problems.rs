//! What is wrong at this server, for the top of every member's console.
//!
//! # Invariants
//!
//! * Each problem comes with what to do about it. The same figures are in the metrics, with alerts of the same bounds.

use crate::admin::console::report::Problem;
use crate::admin::console::units;
use crate::disk::Disk as _;
use crate::os::disk::RealDisk;
use crate::server::clients::front::Front;
use crate::types::usage::is_near;

/// Time before a certificate's end from which on it is a problem, s.
const CERTIFICATE_ENDS: i64 = 30 * 86_400;
/// Least part of a disk that should be free, percent.
const DISK_FREE: u64 = 10;
/// Requests under way from which on the server cannot keep up.
const UNDER_WAY: usize = 1000;
/// Lag of the standby site from which on it is a problem, s.
const SITE_LAG: u64 = 10;

/// Everything that is known to be wrong; `now` is Unix time in seconds.
pub fn problems(front: &Front, now: i64) -> Vec<Problem> {
    let mut all = Vec::new();
    let mut add = |what: String, remedy: &str| all.push(Problem::new(what, remedy));
    for (port, end) in front.certificates() {
        if end - now < CERTIFICATE_ENDS {
            let days = (end - now).max(0) / 86_400;
            let what = format!("the certificate of the {port} port ends in {days} days");
            add(what, "write the new one into its file: it is taken over without a restart");
        }
    }
    for (dir, path) in [("dataDir", &front.facts.snapshots), ("dataLogDir", &front.facts.logs)] {
        let Ok(Some(space)) = RealDisk::new().space(path) else { continue };
        if space.free < space.total / 100 * DISK_FREE {
            let what = format!("the disk of {dir} has {} left", units::bytes(space.free));
            add(what, "make room: without it nothing can be written any more");
        }
    }
    switches(front).for_each(|(what, cure)| add(what.to_owned(), cure));
    let large = front.shared().map(|shared| shared.store().tree.large_znodes(1)).unwrap_or_default();
    if large.data.iter().chain(&large.lists).any(|znode| is_near(znode.bytes, front.facts.max_buffer)) {
        add(
            "a znode or a list of children has reached 80 % of jute.maxbuffer".to_owned(),
            "see the page Usage",
        );
    }
    if let lag @ SITE_LAG.. = front.metrics.own.site_lag_seconds.get() {
        add(
            format!("this copy is {lag} s behind the active site"),
            "see the network between the sites, and secondSite.bandwidth",
        );
    }
    let under_way = front.shared().map_or(0, |shared| shared.outstanding());
    if under_way > UNDER_WAY {
        add(format!("{under_way} requests wait"), "see who asks most on the page Usage, and limit it");
    }
    all
}

/// Problems that a metric above zero stands for: what, and the cure.
fn switches(front: &Front) -> impl Iterator<Item = (&'static str, &'static str)> {
    let own = &front.metrics.own;
    let switches = [
        (
            own.site_unconfirmed.get(),
            "the other site does not answer and may have been promoted",
            "restore the connection, or see oxkeeper promote --dry-run",
        ),
        (
            own.relearning.get(),
            "this member has no data that it may trust",
            "see whether a majority of the others serves; if all were given an older snapshot, see oxkeeper restore --accept-older",
        ),
        (own.disk_stalled.get(), "the disk does not answer", "check the devices of dataDir and dataLogDir"),
        (
            own.leader_refused.get(),
            "the leader lacks committed transactions that this member has",
            "decide which data to keep; the log of this member says how",
        ),
        (
            own.damaged_sets_kept.get(),
            "damaged files were set aside",
            "check the disk, then remove version-2.damaged-*",
        ),
        (
            own.audit_unwritable.get(),
            "the audit log cannot be written",
            "see its disk, and the rights of audit.file",
        ),
        (own.skip_acl_enabled.get(), "no ACL is checked: everybody may do everything", "drop skipACL"),
        (
            own.secrets_readable_by_others.get(),
            "files with secrets can be read by others",
            "chmod 600; the log names them",
        ),
        (
            front.metrics.unrecoverable_error_count.get(),
            "the storage failed",
            "see the log; nothing is promised any more",
        ),
    ];
    switches.into_iter().filter(|(count, _, _)| *count > 0).map(|(_, what, cure)| (what, cure))
}
