//! Shell commands that add and remove watches.
//!
//! All events of a session go to the same printer, so a watch is identified by its path and type alone.

use super::Shell;
use super::answer::ShellError;
use super::options::ParsedCommand;
use crate::proto::{AddWatchMode, WatcherType};

/// `addWatch`: adds a persistent watch, which is recursive by default.
pub(crate) fn add_watch(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let mode = match p.value("m").map(str::to_uppercase).as_deref() {
        None | Some("PERSISTENT_RECURSIVE") => AddWatchMode::PersistentRecursive,
        Some("PERSISTENT") => AddWatchMode::Persistent,
        Some(_) => return Err(ShellError::bad_arguments()),
    };
    let path = p.arg(1).unwrap_or_default();
    let zk = sh.zk();
    sh.run(path, zk.add_watch(path, mode))
}

/// `removewatches`: removes the watches of one type, or of all types, from a path.
pub(crate) fn remove_watches(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let kind = match () {
        () if p.has("c") => WatcherType::Children,
        () if p.has("d") => WatcherType::Data,
        () if p.has("p") => WatcherType::Persistent,
        () if p.has("r") => WatcherType::PersistentRecursive,
        () => WatcherType::Any,
    };
    let path = p.arg(1).unwrap_or_default();
    let zk = sh.zk();
    sh.run(path, zk.remove_watches(path, kind, p.has("l")))
}
