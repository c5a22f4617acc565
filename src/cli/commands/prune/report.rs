//! The plan and the result of `prune`, as text and as JSON.

use std::io::{self, Write as _};

use serde::Serialize;

use super::delete::Deletion;
use super::plan::{KeptByReason, Plan};
use crate::common::limits::PRUNE_EXAMPLES;
use crate::common::output::{self, counted};
use crate::types::java::rfc3339;
use crate::types::text::shell_quote;

#[derive(Serialize)]
pub(super) struct PlanSummary<'a> {
    cutoff: String,
    subtrees: usize,
    znodes: usize,
    bytes: usize,
    examples: Vec<&'a str>,
    /// Every child to delete.
    pub paths: Vec<&'a str>,
    /// Every stale child that is deleted only if the operator names it.
    pub unconfirmed: Vec<&'a str>,
    kept: &'a KeptByReason,
}

impl<'a> PlanSummary<'a> {
    pub(super) fn new(plan: &'a Plan, kept: &'a KeptByReason, cutoff_ms: i64) -> PlanSummary<'a> {
        PlanSummary {
            cutoff: rfc3339(cutoff_ms),
            subtrees: plan.subtrees().count(),
            znodes: plan.subtrees().flatten().count(),
            bytes: plan.subtrees().flatten().map(|znode| znode.data_len).sum(),
            examples: plan.subtrees().take(PRUNE_EXAMPLES).map(|znodes| &*znodes[0].path).collect(),
            paths: plan.subtrees().map(|znodes| &*znodes[0].path).collect(),
            unconfirmed: plan.unconfirmed().collect(),
            kept,
        }
    }

    pub(super) fn print(&self, path: &str, json: bool) -> io::Result<()> {
        let mut out = output::stdout();
        if json {
            return writeln!(out, "{}", serde_json::json!({ "path": path, "plan": self }));
        }
        writeln!(
            out,
            "plan for {}: delete {} unchanged since {} ({}, {} of data)",
            path.escape_debug(),
            counted(self.subtrees, "subtree"),
            self.cutoff,
            counted(self.znodes, "znode"),
            counted(self.bytes, "byte")
        )?;
        print_examples(&self.examples, self.subtrees as u64)?;
        print_kept("keep", self.kept)
    }
}

pub(super) fn print_result(
    path: &str,
    deletion: &Deletion<'_>,
    is_complete: bool,
    json: bool,
) -> io::Result<()> {
    let mut out = output::stdout();
    let file = deletion.undo.path().display().to_string();
    if json {
        let result = serde_json::json!({
            "deleted": deletion.deleted, "skipped": deletion.kept, "undo": file, "complete": is_complete,
        });
        return writeln!(out, "{result}");
    }
    writeln!(out, "deleted {}", counted(deletion.deleted, "znode"))?;
    print_kept("skipped", &deletion.kept)?;
    if !is_complete {
        writeln!(out, "the work is incomplete; it is safe to run the same command again")?;
    }
    writeln!(
        out,
        "to undo, run with the same connection options: oxkeeper prune {} --restore {} --apply",
        shell_quote(path),
        shell_quote(&file)
    )
}

fn print_kept(verb: &str, kept: &KeptByReason) -> io::Result<()> {
    kept.iter().try_for_each(|(reason, children)| {
        writeln!(output::stdout(), "{verb} {}: {reason}", counted(children.count, "subtree"))?;
        print_examples(&children.examples, children.count)
    })
}

fn print_examples(paths: &[impl AsRef<str>], total: u64) -> io::Result<()> {
    let mut out = output::stdout();
    for path in paths {
        writeln!(out, "  {}", path.as_ref().escape_debug())?;
    }
    let more = total - paths.len() as u64;
    if more > 0 && !paths.is_empty() {
        writeln!(out, "  and {more} more")?;
    }
    Ok(())
}
