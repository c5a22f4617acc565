//! Brings back the znodes in an undo file. The data and ACLs of existing znodes are never changed, so this
//! can be repeated.

use std::io::Write as _;
use std::ops::Range;
use std::path::Path;

use super::undo::{Position, Record, UndoReader};
use crate::backup::live::event::RecreateCounts;
use crate::backup::live::recreate::{RecreateOptions, Recreator, Znode, exists};
use crate::backup::live::sequence::CounterAdvancer;
use crate::backup::live::versions::{VersionCounts, VersionRaiser};
use crate::backup::notices::EventPrinter;
use crate::client::Blocking;
use crate::common::error::{CommandError, sanitize};
use crate::common::output::{self, counted};
use crate::common::progress::Progress;
use crate::types::CreateMode;
use crate::types::path::is_at_or_below;

/// The position of a saved znode. Its data stays in the file until it is needed.
struct IndexEntry {
    path: String,
    position: Position,
    /// Whether the znode is needed only as an ancestor, so that it may differ from the saved one.
    is_ancestor: bool,
}

/// The part of an undo file that concerns one path.
struct Index {
    /// The newest record of each znode, with parents before their children.
    entries: Vec<IndexEntry>,
    damaged: u64,
    /// Other reasons why the entries may not be everything that was deleted.
    warnings: Vec<String>,
}

/// The settings for bringing znodes back.
pub(super) struct Restoration<'a> {
    pub session: &'a Blocking,
    pub options: RecreateOptions,
    pub printer: EventPrinter,
    /// Maximum number by which all sequence counters together are advanced.
    pub sequence_steps: u64,
    /// Maximum number of steps for all versions together.
    pub version_steps: u64,
}

impl Restoration<'_> {
    /// Brings back the znodes at or below `top`, and prints the result. Returns whether all of them are back.
    pub(super) fn run(&self, file: &Path, top: &str, chroot: &str, json: bool) -> Result<bool, CommandError> {
        let undo = UndoReader::open(file)?;
        undo.exclude_writers()?;
        let Index { entries, damaged, warnings } = index(&undo, top, chroot)?;
        for warning in &warnings {
            eprintln!("warning: {warning}");
        }
        if damaged > 0 {
            eprintln!(
                "{}: skipping {}; try oxkeeper undelete for the rest",
                file.display(),
                counted(damaged, "damaged record")
            );
        }
        if entries.iter().all(|entry| entry.is_ancestor) {
            return Err(CommandError::Refused(format!(
                "{} has no deleted znodes at or below {}; check the file and the path",
                file.display(),
                sanitize(top)
            )));
        }
        let (counts, versions) = self.recreate(&undo, &entries)?;
        let is_complete =
            counts.is_complete() && versions.too_low == 0 && damaged == 0 && warnings.is_empty();
        let is_applied = !self.options.dry_run;
        let mut out = output::stdout();
        if json {
            let result = serde_json::json!({
                "applied": is_applied, "restored": counts, "damagedRecords": damaged, "complete": is_complete,
                "versions": versions, "warnings": warnings,
            });
            writeln!(out, "{result}")?;
        } else {
            let plan = if is_applied { "" } else { "plan (add --apply to carry it out): " };
            writeln!(
                out,
                "{plan}{counts}, different and left unchanged: {}, failed: {}",
                counts.conflicts, counts.failed
            )?;
            if let Some(summary) = versions.summary() {
                writeln!(out, "{summary}")?;
            }
        }
        Ok(is_complete)
    }

    /// Brings back the last `count` znodes that were saved at the offsets `records`.
    pub(super) fn roll_back(
        &self,
        file: &Path,
        records: &Range<u64>,
        count: usize,
    ) -> Result<(), CommandError> {
        let undo = UndoReader::open(file)?;
        let mut entries = Vec::new();
        undo.scan(|position, record| {
            if let Some(Record::Znode(znode)) = record.filter(|_| records.contains(&position.offset)) {
                entries.push(IndexEntry { path: znode.path, position, is_ancestor: false });
            }
        })?;
        let deleted = entries.split_off(entries.len().saturating_sub(count));
        // The server removes a container whose last child was deleted. The records are in depth-first order, so
        // only the ancestors of the first deleted one can be affected.
        entries.retain(|entry| deleted.first().is_some_and(|first| is_at_or_below(&first.path, &entry.path)));
        for entry in &mut entries {
            entry.is_ancestor = true;
        }
        entries.extend(deleted);
        let (counts, _) = self.recreate(&undo, &entries)?;
        if counts.is_complete() {
            return Ok(());
        }
        Err(CommandError::Refused("some znodes were refused or exist again".to_owned()))
    }

    fn recreate(
        &self,
        undo: &UndoReader,
        entries: &[IndexEntry],
    ) -> Result<(RecreateCounts, VersionCounts), CommandError> {
        self.session.wait(self.session.client().sync("/"))?;
        let mut progress = Progress::on_terminal();
        let mut recreator = Recreator::new(self.session, self.options, &self.printer);
        let mut counters = Vec::new();
        let mut unversioned = 0;
        for (done, entry) in (1..).zip(entries) {
            let saved = undo.znode_at(&entry.position)?;
            if !self.options.dry_run {
                counters.extend(saved.counter());
            }
            if !entry.is_ancestor || !self.session.wait(exists(self.session.client(), &entry.path))? {
                let options = CreateMode::Persistent.into();
                let version = saved.version.unwrap_or(0);
                unversioned += u64::from(saved.version.is_none());
                recreator.push(Znode {
                    data: saved.data()?,
                    acl: saved.acl(),
                    path: saved.path,
                    options,
                    version,
                })?;
            }
            progress.count(done, "znodes");
        }
        let (mut counts, low_versions) = recreator.finish()?;
        if unversioned > 0 {
            eprintln!(
                "warning: the undo file does not record the versions of {}, so they start again at 0; if an \
                 application such as Kafka relies on them, run oxkeeper undelete too",
                counted(unversioned, "znode")
            );
        }
        let raiser = VersionRaiser::new(self.session, self.version_steps, self.options, &self.printer);
        let versions = raiser.raise_all(low_versions, &mut progress)?;
        let advancer = CounterAdvancer::new(self.session, self.sequence_steps, self.options, &self.printer);
        counts.failed += advancer.advance_all(counters, &mut progress)?.too_low;
        Ok((counts, versions))
    }
}

/// Finds the records of the znodes above, at or below `top`.
fn index(undo: &UndoReader, top: &str, current_chroot: &str) -> Result<Index, CommandError> {
    let mut saved_chroot = None;
    let mut is_finished = false;
    let mut entries: Vec<IndexEntry> = Vec::new();
    let mut damaged = 0;
    undo.scan(|position, record| match record {
        Some(Record::Znode(znode)) if is_at_or_below(&znode.path, top) => {
            entries.push(IndexEntry { path: znode.path, position, is_ancestor: false });
        }
        Some(Record::Znode(znode) | Record::Ancestor(znode))
            if is_at_or_below(top, &znode.path) || is_at_or_below(&znode.path, top) =>
        {
            entries.push(IndexEntry { path: znode.path, position, is_ancestor: true });
        }
        Some(Record::Cancel(offsets)) => {
            let start = entries.partition_point(|entry| entry.position.offset < offsets.start);
            let end = entries.partition_point(|entry| entry.position.offset < offsets.end);
            entries.drain(start..end.max(start));
        }
        Some(Record::Run { chroot, .. }) => {
            saved_chroot = Some(chroot);
            is_finished = false;
        }
        Some(Record::End) => is_finished = true,
        Some(_) => {}
        None => damaged += 1,
    })?;
    undo.check_chroot(saved_chroot.as_deref(), current_chroot)?;
    entries.sort_unstable_by(|a, b| a.path.cmp(&b.path).then(b.position.offset.cmp(&a.position.offset)));
    let mut warnings = superseded(undo, &entries)?;
    if !is_finished {
        warnings.push(
            "the undo file ends in the middle of a run. If prune was interrupted, nothing is missing; \
             otherwise use a complete copy of the file"
                .to_owned(),
        );
    }
    entries.dedup_by(|a, b| a.path == b.path);
    Ok(Index { entries, damaged, warnings })
}

/// Describes the deleted znodes that a newer record of the same path hides.
fn superseded(undo: &UndoReader, sorted: &[IndexEntry]) -> Result<Vec<String>, CommandError> {
    let mut warnings = Vec::new();
    for (newer, older) in sorted.iter().zip(sorted.iter().skip(1)) {
        if newer.path == older.path
            && !older.is_ancestor
            && !undo.znode_at(&newer.position)?.has_same_contents(&undo.znode_at(&older.position)?)
        {
            warnings.push(format!(
                "{} was saved more than once, and only its newest contents come back; for the earlier ones, \
                 restore from a copy of the first {} bytes of the file",
                sanitize(&newer.path),
                newer.position.bytes.start
            ));
        }
    }
    Ok(warnings)
}
