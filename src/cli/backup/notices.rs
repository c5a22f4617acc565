//! Prints what [`crate::backup`] reports while it opens an archive or brings znodes back.

use std::path::{Path, PathBuf};

use crate::backup::archive::manifest::MANIFEST;
use crate::backup::choice::Candidates;
use crate::backup::live::event::RecreateCounts;
use crate::backup::live::event::{Event, EventSink};
use crate::backup::live::recreate::remedy;
use crate::common::error::sanitize;
use crate::common::output::counted;
use crate::error::Code;
use crate::os::disk::RealDisk;
use crate::types::Zxid;

pub(crate) fn note(notice: &str) {
    eprintln!("note: {notice}");
}

/// Describes the size of the tree at a restore point.
pub(crate) fn tree_size(zxid: Zxid, znodes: Option<usize>) -> String {
    match znodes {
        Some(count) => format!("the tree at {zxid} has {count} znodes"),
        None => "the tree was not loaded, so its number of znodes is unknown".to_owned(),
    }
}

/// Returns the archive that `restore` would take from `path`, for a command that only reads the latest state.
pub(crate) fn announce_newest_archive(disk: &RealDisk, path: &Path) -> PathBuf {
    let candidates = Candidates::list(disk, path);
    let all = candidates.paths();
    if all.len() > 1 {
        eprintln!("archive: {} (the newest of {})", all[0].display(), all.len());
    }
    all[0].clone()
}

pub(crate) fn suggest_previous_archive(newest: &Path, previous: &Path) {
    eprintln!(
        "the newest archive is {}; to use the one before it, pass {}",
        newest.display(),
        previous.join(MANIFEST).display()
    );
}

/// Prints the problems of a restore into a running ensemble, and the plan of a dry run.
pub(crate) struct EventPrinter {
    pub dry_run: bool,
    /// Whether to leave standard output to the caller.
    pub quiet: bool,
}

impl EventSink for EventPrinter {
    fn report(&self, event: Event<'_>) {
        match event {
            Event::Created(_) | Event::DataSet(_) | Event::AclSet(_) | Event::CounterAdvanced { .. }
                if self.quiet || !self.dry_run => {}
            Event::Created(path) => println!("create {}", path.escape_debug()),
            Event::DataSet(path) => println!("set {}", path.escape_debug()),
            Event::AclSet(path) => println!("set ACL of {}", path.escape_debug()),
            Event::CounterAdvanced { path, wanted } => {
                println!("advance the sequence counter of {} to {wanted}", path.escape_debug())
            }
            Event::Differs(path) if self.quiet => eprintln!("differs {}", path.escape_debug()),
            Event::Differs(path) => println!("differs {}", path.escape_debug()),
            Event::Unreadable(path) => {
                eprintln!("error: cannot read {}: {}", sanitize(path), remedy(Code::NoAuth))
            }
            Event::Refused { path, code } => {
                eprintln!("error: cannot restore {} ({code:?}): {}", sanitize(path), remedy(code))
            }
            Event::RecreationStopped(counts) => {
                eprintln!("stopped early ({counts}); run the command again to continue")
            }
            Event::VersionTooLow { path, current, wanted, why } => eprintln!(
                "error: the version of {} goes back from {wanted} to {current}: {why}",
                sanitize(path)
            ),
            Event::VersionsStopped => {
                eprintln!("stopped before all versions were restored; run the command again to continue")
            }
            Event::CounterTooLow { path, wanted, why } => eprintln!(
                "error: cannot advance the sequence counter of {} to {wanted}: {why}",
                path.escape_debug()
            ),
        }
    }
}

/// Describes the znodes that were not restored, with the remedy.
pub(crate) fn shortfalls(counts: &RecreateCounts) -> Vec<String> {
    let mut lines = Vec::new();
    if counts.conflicts > 0 {
        lines.push(format!(
            "left {} with different data or a different ACL unchanged; use --overwrite to replace the data \
             and ACLs of those that are not ephemeral",
            counted(counts.conflicts, "existing znode")
        ));
    }
    if counts.failed > 0 {
        lines.push(format!(
            "could not restore {}; fix the errors above, and run the command again",
            counted(counts.failed, "znode")
        ));
    }
    lines
}
