//! Text files that list children of a parent: the plan that `--plan` writes, and the lists that `--only` and
//! `--spare` read.
//!
//! Each [entry](crate::common::list_file) is a name or a full path. Quotes can hold a name that begins or ends with a space.

use std::collections::HashSet;
use std::fs::OpenOptions;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::client::{Blocking, ClientError};
use crate::common::error::{CommandError, sanitize};
use crate::common::limits::PRUNE_EXAMPLES;
use crate::common::list_file::read_list;
use crate::common::window::in_windows;
use crate::error::Code;
use crate::types::path;

/// The reason why a line does not name a child.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum EntryError {
    #[error("is not a valid znode name ({0}); put one name on each line, and save the file as UTF-8")]
    Invalid(String),
    #[error("is not a child of {0}; list only the names or the full paths of its children")]
    NotAChild(String),
}

/// The children that a file lists.
pub(super) struct ChildList {
    file: PathBuf,
    paths: HashSet<String>,
}

impl ChildList {
    pub(super) fn read(file: &Path, parent: &str) -> Result<ChildList, CommandError> {
        let mut paths = HashSet::new();
        read_list(file, |entry| {
            let child =
                parse_entry(entry.text(), parent).map_err(|why| format!("{} {why}", sanitize(entry.text())));
            child.map(|child| paths.extend([child]))
        })?;
        Ok(ChildList { file: file.to_owned(), paths })
    }

    pub(super) fn contains(&self, child: &str) -> bool {
        self.paths.contains(child)
    }

    /// Describes what suggests a mistake in the list: that it is empty, or names znodes that do not exist.
    pub(super) fn find_mistake(&self, session: &Blocking) -> Result<Option<String>, ClientError> {
        let file = self.file.display();
        if self.paths.is_empty() {
            return Ok(Some(format!("{file} lists no children")));
        }
        let mut sorted: Vec<&String> = self.paths.iter().collect();
        sorted.sort_unstable();
        let mut missing = Vec::new();
        for (child, answer) in
            in_windows(session, &sorted, async |child| session.client().exists(child, false).await)
        {
            match answer {
                Ok(None) => missing.push(child),
                Ok(Some(_)) | Err(ClientError::Refused { code: Code::NoAuth, .. }) => {}
                Err(e) => return Err(e),
            }
        }
        let examples: Vec<String> =
            missing.iter().take(PRUNE_EXAMPLES).map(|child| sanitize(child)).collect();
        Ok((!missing.is_empty()).then(|| {
            format!(
                "{file} lists children that do not exist ({} of {}): {}",
                missing.len(),
                sorted.len(),
                examples.join(", ")
            )
        }))
    }
}

/// Returns the path of the child that an entry names.
fn parse_entry(entry: &str, parent: &str) -> Result<String, EntryError> {
    let child = if entry.starts_with('/') {
        entry.to_owned()
    } else {
        format!("{}/{entry}", parent.trim_end_matches('/'))
    };
    path::validate(&child).map_err(|e| EntryError::Invalid(e.to_string()))?;
    if path::split(&child).is_none_or(|(above, _)| above != parent) {
        return Err(EntryError::NotAChild(sanitize(parent)));
    }
    Ok(child)
}

fn format_entry(child: &str) -> String {
    if child.trim() == child { child.to_owned() } else { serde_json::Value::from(child).to_string() }
}

/// Writes a plan to a new file. The `unconfirmed` children become comments, so that a plan which the operator has
/// not edited does not confirm them.
pub(super) fn write_plan(file: &Path, planned: &[&str], unconfirmed: &[&str]) -> Result<(), CommandError> {
    let write = || -> io::Result<()> {
        let mut out = BufWriter::new(OpenOptions::new().write(true).create_new(true).mode(0o600).open(file)?);
        writeln!(
            out,
            "# A plan of oxkeeper prune. Remove the children that must stay, and pass the file to --only."
        )?;
        for child in planned {
            writeln!(out, "{}", format_entry(child))?;
        }
        if !unconfirmed.is_empty() {
            writeln!(
                out,
                "# These are old, but may be in use. Uncomment only those that their owner no longer needs."
            )?;
        }
        for child in unconfirmed {
            writeln!(out, "#{}", format_entry(child))?;
        }
        out.flush()
    };
    write().map_err(|e| CommandError::named_file("cannot write the plan", file, &e))
}
