//! Text files that list children of a parent: the plan that `--plan` writes, and the lists that `--only` and
//! `--spare` read.
//!
//! Each line has a name or a full path. Blank lines and lines that start with `#` are ignored. An entry in double
//! quotes is a JSON string, which can hold a name that begins or ends with a space.

use std::collections::HashSet;
use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::cli::error::{CommandError, sanitize};
use crate::client::{Blocking, ClientError, pipeline};
use crate::error::Code;
use crate::tool::limits::{PRUNE_EXAMPLES, WALK_AHEAD};
use crate::types::path;

/// Maximum size of a list, in bytes. It has room for a plan with ten million paths.
const LIST_BYTES: u64 = 1 << 30;

/// The reason why a line does not name a child.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum EntryError {
    #[error("is not a valid JSON string; close the quotes, and put one name on each line")]
    Quotes,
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
        let refuse = |why: String| CommandError::Usage(format!("{}: {why}", file.display()));
        let mut bytes = Vec::new();
        File::open(file)
            .and_then(|opened| opened.take(LIST_BYTES + 1).read_to_end(&mut bytes))
            .map_err(|e| CommandError::named_file("cannot read", file, &e))?;
        if bytes.len() as u64 > LIST_BYTES {
            return Err(refuse("the list exceeds 1 GiB; check the name of the file".to_owned()));
        }
        let text = String::from_utf8(bytes)
            .map_err(|_| refuse("this is not UTF-8 text; save the list as UTF-8".to_owned()))?;
        let mut paths = HashSet::new();
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            let entry = line.trim_start_matches('\u{feff}').trim();
            if !entry.is_empty() && !entry.starts_with('#') {
                let child = parse_entry(entry, parent)
                    .map_err(|why| refuse(format!("line {number}: {} {why}", sanitize(entry))))?;
                paths.insert(child);
            }
        }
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
        for chunk in sorted.chunks(WALK_AHEAD) {
            let paths = chunk.iter().map(|&child| child.clone()).collect();
            let stats =
                pipeline(
                    session.client(),
                    paths,
                    |client, path| async move { client.exists(&path, false).await },
                );
            for (child, answer) in chunk.iter().zip(session.wait(stats)) {
                match answer {
                    Ok(None) => missing.push(child),
                    Ok(Some(_)) | Err(ClientError::Refused { code: Code::NoAuth, .. }) => {}
                    Err(e) => return Err(e),
                }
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
    let mut child = if entry.starts_with('"') {
        serde_json::from_str(entry).map_err(|_| EntryError::Quotes)?
    } else {
        entry.to_owned()
    };
    if !child.starts_with('/') {
        child = format!("{}/{child}", parent.trim_end_matches('/'));
    }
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
