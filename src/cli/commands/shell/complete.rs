//! Tab completion of command names and znode paths in the interactive shell.
//!
//! Completion only reads from the ensemble and sets no watches. It gives up after a short time if the server
//! is slow.

use super::link::EditedLine;
use super::table::COMMANDS;
use super::walk::child;
use super::walk::sort;
use crate::client::Client;
use crate::types::text::is_control;
use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long tab completion waits for a list of children, in milliseconds. After it, nothing is suggested.
const SHELL_COMPLETION_MS: u64 = 1000;

/// A function that lists the children of a path through the current session.
pub(crate) type ChildLister = Box<dyn Fn(&str) -> Vec<String> + Send>;

/// The `rustyline` helper that provides completion.
pub(crate) struct ShellCompleter {
    /// Lists the children of a path. It is replaced after each command, because `connect` starts a new
    /// session.
    pub children: Arc<Mutex<ChildLister>>,
    pub edited: Arc<parking_lot::Mutex<EditedLine>>,
}

/// Returns a function that lists children through `client`. The function returns an empty list if the request
/// fails or takes longer than `SHELL_COMPLETION_MS`.
pub(crate) fn children_of(client: Client) -> ChildLister {
    Box::new(move |path| {
        let client = client.clone();
        let path = path.to_owned();
        // The line editor calls this closure outside any tokio runtime, so a runtime is created to drive the
        // timeout.
        let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_time().build() else {
            return Vec::new();
        };
        let limit = Duration::from_millis(SHELL_COMPLETION_MS);
        let asked = async move { tokio::time::timeout(limit, client.children(&path, false)).await };
        runtime.block_on(asked).ok().and_then(Result::ok).unwrap_or_default()
    })
}

/// Returns the offset at which the word under the cursor starts, and its possible completions. `before` is
/// the part of the line before the cursor.
pub(crate) fn candidates(before: &str, children: &dyn Fn(&str) -> Vec<String>) -> (usize, Vec<String>) {
    let start = before.trim_end_matches(|c: char| !super::options::is_separator(c)).len();
    let word = before.get(start..).unwrap_or_default();
    if !word.starts_with('/') {
        let names = COMMANDS.iter().map(|c| c.name).chain(["help"]).filter(|n| n.starts_with(word));
        return (start, names.map(|n| format!("{n} ")).collect());
    }
    let cut = word.rfind('/').unwrap_or(0);
    let directory = if cut == 0 { "/" } else { word.get(..cut).unwrap_or("/") };
    let prefix = word.get(cut + 1..).unwrap_or_default();
    let mut names = children(directory);
    // The line editor prints candidates without escaping, and an escaped name would be a different path.
    // Names with control characters are therefore not offered.
    names.retain(|name| !name.contains(is_control));
    sort(&mut names);
    let found = names.iter().filter(|n| n.starts_with(prefix)).map(|n| child(directory, n)).collect();
    (start, found)
}

impl Completer for ShellCompleter {
    type Candidate = String;

    fn complete(&self, line: &str, pos: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let before = line.get(..pos).unwrap_or(line);
        Ok(match self.children.lock() {
            Ok(children) => candidates(before, &*children),
            Err(_) => (pos, Vec::new()),
        })
    }
}

impl Hinter for ShellCompleter {
    type Hint = String;

    /// The editor asks for a hint after each change, and has no other way to reveal the unfinished line.
    fn hint(&self, line: &str, _: usize, _: &Context<'_>) -> Option<String> {
        line.clone_into(&mut self.edited.lock().text);
        None
    }
}
impl Highlighter for ShellCompleter {}
impl Validator for ShellCompleter {}
impl Helper for ShellCompleter {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_paths_are_completed() {
        let tree = |path: &str| match path {
            "/" => vec!["zookeeper".to_owned(), "app".to_owned()],
            "/app" => vec!["b".to_owned(), "a".to_owned()],
            _ => Vec::new(),
        };
        assert_eq!(candidates("getA", &tree), (0, vec!["getAcl ".into(), "getAllChildrenNumber ".into()]));
        assert_eq!(candidates("ls /", &tree), (3, vec!["/app".into(), "/zookeeper".into()]));
        assert_eq!(candidates("ls -s /app/", &tree), (6, vec!["/app/a".into(), "/app/b".into()]));
        assert_eq!(candidates("get /zo", &tree), (4, vec!["/zookeeper".into()]));
        assert_eq!(candidates("get /nope/", &tree), (4, vec![]));
    }
}
