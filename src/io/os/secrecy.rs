//! Prevents secrets from leaking through core dumps, panic messages and file permissions.
//!
//! If the operating system refuses to enable a protection, the failure is returned so that the caller can
//! report it.

use std::any::Any;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::process::{
    DumpableBehavior, Resource, Rlimit, getgid, getgroups, getuid, set_dumpable_behavior, setrlimit,
};
use tracing::error;

use super::log;
use crate::types::text::shell_quote;

/// Disables core dumps for this process, and prevents users other than root from reading its memory.
///
/// # Errors
///
/// Returns a message that names the operation that failed.
pub(crate) fn forbid_core_dumps() -> Result<(), String> {
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })
        .map_err(|e| format!("RLIMIT_CORE: {e}"))?;
    set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(|e| format!("PR_SET_DUMPABLE: {e}"))
}

/// Installs a panic hook that reports the thread and the source location of a panic.
///
/// The panic message is included if it is a string literal. A message that was formatted at run time may
/// contain user data, so it is included only if `show_message` is true.
pub(crate) fn install_redacting_panic_hook(show_message: bool) {
    std::panic::set_hook(Box::new(move |info| {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("<unnamed>");
        let location = info.location().map(ToString::to_string).unwrap_or_default();
        let text = panic_text(info.payload(), show_message);
        // Write to standard error as well, because the panic may have come from the logging code.
        eprintln!("{}bug: the thread {name} panicked at {location}: {text}", log::critical_prefix());
        error!("bug: the thread {name} panicked at {location}: {text}");
        log::flush_after_panic();
    }));
}

fn panic_text(payload: &(dyn Any + Send), show_message: bool) -> &str {
    match (payload.downcast_ref::<&'static str>(), payload.downcast_ref::<String>()) {
        (Some(text), _) => text,
        (None, Some(text)) if show_message => text,
        _ => "the message is hidden because it may contain user data (set process.coreDumps=true to show it)",
    }
}

/// Describes a file that other users can read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExposedFile {
    /// The file's permission bits.
    pub mode: u32,
    /// A command that removes the other users' access, and keeps that of the current user.
    pub remedy: String,
}

/// Checks whether other users can read the file at `path`.
///
/// A world-readable file is always reported. A group-readable file is reported only if the server's user owns
/// it, because group access is the usual way to let a service read a file that root owns.
///
/// Returns `None` for a missing file, which is reported by the code that tries to open it.
pub fn exposed(path: &Path) -> Option<ExposedFile> {
    let meta = std::fs::metadata(path).ok()?;
    let mode = meta.mode() & 0o7777;
    // A tool that root runs must not take root's ownership for that of the server.
    let is_for_group = meta.uid() == 0 && meta.gid() != 0;
    let own = meta.uid() == getuid().as_raw() && !is_for_group;
    if mode & 0o004 == 0 && !(own && mode & 0o040 != 0) {
        return None;
    }
    let quoted = shell_quote(path.display());
    let remedy = if own {
        format!("chmod go-rwx {quoted}")
    } else if getuid().is_root() || is_own_group(meta.gid()) {
        format!("chmod {}o-rwx {quoted}", if mode & 0o040 == 0 { "g+r," } else { "" })
    } else if meta.gid() == 0 {
        format!("chgrp {} {quoted} && chmod g=r,o-rwx {quoted}", getgid().as_raw())
    } else {
        format!("setfacl -m u:{}:r,o::- {quoted}", getuid().as_raw())
    };
    Some(ExposedFile { mode, remedy })
}

/// Returns whether a group other than root's and the current user's can read the file. For root, which has no
/// need of a group, the result is false.
pub fn is_readable_by_other_group(path: &Path) -> bool {
    let is_foreign = |gid| gid != 0 && !getuid().is_root() && !is_own_group(gid);
    path.metadata().is_ok_and(|file| file.mode() & 0o040 != 0 && is_foreign(file.gid()))
}

fn is_own_group(gid: u32) -> bool {
    getgroups().unwrap_or_default().into_iter().chain([getgid()]).any(|own| own.as_raw() == gid)
}

/// Returns false for a secret in a pipe or a device, which may block or be empty when it is read again.
pub(crate) fn can_be_reread(path: &Path) -> bool {
    path.is_file() || !path.exists()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn a_formatted_panic_message_is_hidden_by_default() {
        let formatted: Box<dyn Any + Send> = Box::new(format!("not a char boundary of `{}`", "hunter2"));
        let literal: Box<dyn Any + Send> = Box::new("a literal");
        assert_eq!(panic_text(&*literal, false), "a literal");
        assert!(!panic_text(&*formatted, false).contains("hunter2"));
        assert!(panic_text(&*formatted, true).contains("hunter2"));
        assert!(panic_text(&7, true).contains("the message is hidden"));
    }

    #[test]
    fn a_file_that_others_can_read_is_reported_with_a_remedy() {
        let home = tempfile::tempdir().expect("a directory");
        let path = home.path().join("it's.keytab");
        std::fs::write(&path, "key").expect("written");
        for (mode, open) in
            [(0o600, false), (0o400, false), (0o640, true), (0o604, true), (0o644, true), (0o620, false)]
        {
            std::fs::set_permissions(&path, Permissions::from_mode(mode)).expect("set");
            assert_eq!(exposed(&path).map(|e| e.mode), open.then_some(mode), "{mode:o}");
        }
        std::fs::set_permissions(&path, Permissions::from_mode(0o644)).expect("set");
        let remedy = exposed(&path).expect("open").remedy;
        let done = std::process::Command::new("sh").args(["-c", &remedy]).status().expect("ran");
        assert!(done.success() && exposed(&path).is_none(), "{remedy}");
        assert_eq!(exposed(&home.path().join("none")), None);
    }
}
