//! The output of a backup.

use std::io::{self, Write};

use crate::admin::console::units::span;
use crate::backup::archive::Manifest;
use crate::backup::coverage::{self, EarlierPoints, Verification};
use crate::backup::create::age::BackupStart;
use crate::backup::create::job::Outcome;
use crate::backup::create::scheduled::Event;
use crate::common::error::CommandError;
use crate::types::Zxid;
use crate::types::java::rfc3339;

/// Prints the summary, and fails if the archive lacks transactions.
pub(super) fn summarize(
    outcome: &Outcome,
    start: &BackupStart,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    for notice in &outcome.notices {
        eprintln!("note: {notice}");
    }
    for zxid in &outcome.snapshots {
        writeln!(out, "snapshot {zxid}")?;
    }
    report_age(start, &outcome.manifest, out)?;
    report_coverage(&outcome.manifest, out)?;
    outcome.check_complete()
}

fn report_coverage(manifest: &Manifest, out: &mut dyn Write) -> io::Result<()> {
    for gap in coverage::spans(manifest).filter_map(|span| span.gap) {
        writeln!(out, "{gap}")?;
    }
    // A backup runs beside the server, often unattended, so it does not take the memory for a second tree.
    let is_one_epoch = manifest.first().epoch().max(1) >= manifest.last().epoch();
    if !is_one_epoch {
        writeln!(
            out,
            "not verified: whether logs are missing before an election; oxkeeper backup verify checks that"
        )?;
    }
    report_range(manifest, out)
}

pub(super) fn report_range(manifest: &Manifest, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "the backup covers zxids {} to {}", coverage::earliest_point(manifest), manifest.last())
}

/// Prints the verdict on an archive from which the state at `zxid` can be restored.
pub(super) fn conclude_verification(
    zxid: Zxid,
    verification: Verification,
    earlier: &EarlierPoints,
    is_archive_intact: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    for gap in &earlier.gaps {
        writeln!(out, "{gap}")?;
    }
    if let Some(why) = earlier.unverified {
        writeln!(out, "before the newest snapshot, {}", why.notice())?;
    }
    match verification {
        Ok(_) => writeln!(out, "the tree at {zxid} matches the recorded digest")?,
        Err(why) => writeln!(out, "{}", why.notice())?,
    }
    let caveat = match verification {
        _ if !earlier.gaps.is_empty() => ", but some points cannot be restored",
        Err(_) => ", but the tree is not verified",
        Ok(_) => "",
    };
    if !is_archive_intact {
        return writeln!(out, "the archive is damaged; the files for this point are intact{caveat}");
    }
    writeln!(out, "the archive is intact: all checksums and records are valid{caveat}")
}

/// Prints the age of the data to `out`, and a warning to standard error unless the data is current.
fn report_age(start: &BackupStart, manifest: &Manifest, out: &mut dyn Write) -> io::Result<()> {
    match start.current_at(manifest) {
        Some(ms) => {
            let age = span(start.at_ms.saturating_sub(ms));
            writeln!(out, "the data is {age} old: it is known to be complete up to {}", rfc3339(ms))?;
        }
        None => writeln!(out, "the age of the data is unknown")?,
    }
    if !start.is_current(manifest) {
        eprintln!(
            "warning: recent writes may be missing, because this server is stopped, lags behind its \
             ensemble, or does not record that it is in sync (ZooKeeper does not); check it with \
             oxkeeper status, or back up another member"
        );
    }
    Ok(())
}

pub(super) fn print_event(event: Event<'_>) {
    match event {
        Event::LastDamaged(e) => {
            eprintln!("note: starting a new archive, because the last one is damaged: {e}")
        }
        Event::LastNotExtended(e) => {
            eprintln!("note: starting a new archive, because the last one cannot be extended: {e}")
        }
        Event::Deleting(path) => println!("deleting {}", path.display()),
        Event::NotDeleted(path, e) => {
            eprintln!("warning: cannot delete {}: {e}; delete it by hand", path.display())
        }
    }
}
