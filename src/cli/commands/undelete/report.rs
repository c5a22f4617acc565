//! The plan or the result of `undelete`, as text and as JSON.

use crate::backup::deletions::Deletion;
use crate::backup::digest::Unverified;
use crate::backup::live::event::RecreateCounts;
use crate::backup::live::sequence::CounterCounts;
use crate::backup::live::versions::VersionCounts;
use crate::backup::notices::shortfalls;
use crate::common::limits::UNDELETE_LISTED;
use crate::common::output::counted;
use crate::types::java::rfc3339;
use serde_json::{Value, json};
use std::io::{self, Write};

#[derive(Default)]
pub(super) struct Report<'d> {
    pub is_applied: bool,
    /// The backup or data directory that was read.
    pub source: String,
    pub chosen: Vec<&'d Deletion>,
    /// The deletions in the subtree that are not undone, oldest first.
    pub others: Vec<&'d Deletion>,
    /// The first few paths of the deleted znodes.
    pub sample: Vec<String>,
    pub znodes: RecreateCounts,
    pub ephemerals: u64,
    pub counters: CounterCounts,
    pub versions: VersionCounts,
    /// Reasons to believe that only a part of the deletion was found.
    pub warnings: Vec<String>,
    pub unverified: Option<Unverified>,
}

impl Report<'_> {
    pub(super) fn is_complete(&self) -> bool {
        self.znodes.is_complete()
            && self.counters.too_low == 0
            && self.versions.too_low == 0
            && self.warnings.is_empty()
    }

    pub(super) fn write_text(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "read from {}", self.source)?;
        writeln!(out, "deletions to undo:{}", list(&self.chosen))?;
        if !self.others.is_empty() {
            writeln!(out, "other deletions, which only --deletion undoes:{}", list(&self.others))?;
        }
        if !self.is_applied && !self.sample.is_empty() {
            writeln!(out, "the deleted znodes begin with:")?;
            for path in &self.sample {
                writeln!(out, "  {}", path.escape_debug())?;
            }
        }
        let prefix = if self.is_applied { "" } else { "plan: " };
        writeln!(
            out,
            "{prefix}{}, ephemeral znodes skipped: {}, sequence counters advanced: {}",
            self.znodes, self.ephemerals, self.counters.advanced
        )?;
        if let Some(summary) = self.versions.summary() {
            writeln!(out, "{prefix}{summary}")?;
        }
        for warning in shortfalls(&self.znodes).iter().chain(&self.warnings) {
            writeln!(out, "warning: {warning}")?;
        }
        if let Some(why) = self.unverified {
            writeln!(out, "{}", why.notice())?;
        }
        if !self.is_applied {
            writeln!(out, "nothing was changed; add --apply to carry out this plan")?;
        }
        Ok(())
    }

    pub(super) fn write_json(&self, out: &mut dyn Write) -> io::Result<()> {
        let report = json!({
            "applied": self.is_applied,
            "complete": self.is_complete(),
            "source": self.source,
            "deletions": to_json(&self.chosen),
            "other_deletions": to_json(&self.others),
            "first_paths": self.sample,
            "znodes": self.znodes,
            "ephemerals_skipped": self.ephemerals,
            "sequence_counters": self.counters,
            "versions": self.versions,
            "not_verified": self.unverified.map(|why| why.to_string()),
            "warnings": self.warnings,
        });
        writeln!(out, "{report}")
    }
}

/// Formats the last few deletions, each on a new line.
pub(super) fn list(deletions: &[&Deletion]) -> String {
    let omitted = deletions.len().saturating_sub(UNDELETE_LISTED);
    let mut lines = vec![String::new()];
    if omitted > 0 {
        lines.push(format!("({} not shown)", counted(omitted, "earlier deletion")));
    }
    lines.extend(deletions.iter().skip(omitted).map(ToString::to_string));
    lines.join("\n  ")
}

fn to_json(deletions: &[&Deletion]) -> Vec<Value> {
    deletions
        .iter()
        .map(|deletion| {
            json!({
                "first_zxid": deletion.first.zxid.to_string(),
                "last_zxid": deletion.last.zxid.to_string(),
                "time": rfc3339(deletion.first.time),
                "session": format!("0x{:x}", deletion.first.client_id),
                "znodes": deletion.znodes,
                "scope": deletion.scope,
            })
        })
        .collect()
}
