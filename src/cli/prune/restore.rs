//! Brings back the znodes in an undo file. Existing znodes are never changed, so this can be repeated.

use std::io::Write as _;
use std::ops::Range;
use std::path::Path;

use super::undo::{Record, SavedZnode, UndoReader, sequence_counter};
use crate::cli::fault::{CommandError, sanitize};
use crate::cli::output::{self, counted};
use crate::cli::pacer::Pacer;
use crate::cli::progress::Progress;
use crate::cli::recreate::{RecreateCounts, RecreateOptions, Recreator, Znode};
use crate::client::{Blocking, ClientError, MultiOperation};
use crate::error::Code;
use crate::limits::PRUNE_BATCH;
use crate::types::CreateMode;
use crate::types::path::is_at_or_below;

/// The position of a saved znode. Its data stays in the file until it is needed.
struct IndexEntry {
    path: String,
    position: Range<u64>,
    /// Whether the znode is needed only as an ancestor, so that it may differ from the saved one.
    is_ancestor: bool,
}

/// The settings for bringing znodes back.
pub(super) struct Restoration<'a> {
    pub session: &'a Blocking,
    pub options: RecreateOptions,
    /// Maximum number by which one sequence counter is advanced.
    pub sequence_steps: u64,
}

impl Restoration<'_> {
    /// Brings back the znodes at or below `top`, and prints the result. Returns whether all of them are back.
    pub(super) fn run(&self, file: &Path, top: &str, json: bool) -> Result<bool, CommandError> {
        let undo = UndoReader::open(file)?;
        undo.exclude_writers()?;
        let (entries, damaged) = index(&undo, top)?;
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
        let counts = self.recreate(&undo, &entries)?;
        let is_complete = counts.is_complete() && damaged == 0;
        let is_applied = !self.options.dry_run;
        let mut out = output::stdout();
        if json {
            let result = serde_json::json!({
                "applied": is_applied, "restored": counts, "damagedRecords": damaged, "complete": is_complete,
            });
            writeln!(out, "{result}")?;
        } else {
            let plan = if is_applied { "" } else { "plan (add --apply to carry it out): " };
            writeln!(
                out,
                "{plan}{counts}, different and left unchanged: {}, failed: {}",
                counts.conflicts, counts.failed
            )?;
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
            if let Some(Record::Znode(znode)) = record.filter(|_| records.contains(&position.start)) {
                entries.push(IndexEntry { path: znode.path, position, is_ancestor: false });
            }
        })?;
        if self.recreate(&undo, &entries[entries.len().saturating_sub(count)..])?.is_complete() {
            return Ok(());
        }
        Err(CommandError::Refused("some znodes were refused or exist again".to_owned()))
    }

    fn recreate(&self, undo: &UndoReader, entries: &[IndexEntry]) -> Result<RecreateCounts, CommandError> {
        self.session.wait(self.session.client().sync("/"))?;
        let mut progress = Progress::on_terminal();
        let mut recreator = Recreator::new(self.session, self.options);
        let mut parents = Vec::new();
        for (done, entry) in (1..).zip(entries) {
            let saved = undo.znode_at(&entry.position)?;
            if saved.counter > 0 && !self.options.dry_run {
                parents.push(entry);
            }
            if !entry.is_ancestor || self.current_counter(&entry.path)?.is_none() {
                let options = CreateMode::Persistent.into();
                recreator.push(Znode { data: saved.data()?, acl: saved.acl(), path: saved.path, options })?;
            }
            progress.count(done, "znodes");
        }
        let mut counts = recreator.finish()?;
        let mut pacer = Pacer::new(self.options.rate);
        for (done, entry) in (1..).zip(parents) {
            match self.advance_counter(&undo.znode_at(&entry.position)?, &mut pacer) {
                Err(e @ (CommandError::Refused(_) | CommandError::Client(ClientError::Multi { .. }))) => {
                    eprintln!("cannot advance the sequence counter of {}: {e}", entry.path.escape_debug());
                    counts.failed += 1;
                }
                result => result?,
            }
            progress.count(done, "sequence counters");
        }
        Ok(counts)
    }

    /// Returns the sequence counter of a znode, or `None` if the znode is missing or unreadable.
    fn current_counter(&self, path: &str) -> Result<Option<u64>, ClientError> {
        match self.session.wait(self.session.client().exists(path, false)) {
            Err(ClientError::Refused { code: Code::NoAuth, .. }) => Ok(None),
            stat => Ok(stat?.as_ref().map(sequence_counter)),
        }
    }

    /// No request can set a counter, so this creates and deletes a child within multis, where no client sees it.
    fn advance_counter(&self, saved: &SavedZnode, pacer: &mut Pacer) -> Result<(), CommandError> {
        let mut steps = self.current_counter(&saved.path)?.map_or(0, |now| saved.counter.saturating_sub(now));
        if steps > self.sequence_steps {
            return Err(CommandError::Refused(format!("this needs --restore with --sequence-steps {steps}")));
        }
        let path = format!("{}/oxkeeper-restore-sequence", saved.path);
        let options = CreateMode::Persistent.into();
        let create = MultiOperation::Create { path: path.clone(), data: None, acl: saved.acl(), options };
        let step = [create, MultiOperation::Delete(path, -1)];
        while steps > 0 {
            let count = steps.min(PRUNE_BATCH as u64 / 2);
            let batch: Vec<_> = (0..count).flat_map(|_| step.clone()).collect();
            pacer.wait(batch.len());
            self.session.wait(self.session.client().multi(&batch))?;
            steps -= count;
        }
        Ok(())
    }
}

/// Returns the newest record of each znode above, at or below `top`, with parents before their children, and
/// the number of damaged records.
fn index(undo: &UndoReader, top: &str) -> Result<(Vec<IndexEntry>, u64), CommandError> {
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
            let start = entries.partition_point(|entry| entry.position.start < offsets.start);
            let end = entries.partition_point(|entry| entry.position.start < offsets.end);
            entries.drain(start..end.max(start));
        }
        Some(_) => {}
        None => damaged += 1,
    })?;
    entries.sort_unstable_by(|a, b| a.path.cmp(&b.path).then(b.position.start.cmp(&a.position.start)));
    entries.dedup_by(|a, b| a.path == b.path);
    Ok((entries, damaged))
}
