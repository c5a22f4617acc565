//! `oxkeeper acl apply`: sets the ACLs listed in a plan, and writes an undo file that restores the old ones.
//!
//! # Invariants
//!
//! * A znode's old ACL is durably stored in the undo file before the new one is sent.
//! * An ACL is set only if its version has not changed since it was read, and only if it equals the plan's
//!   `was`, where the plan has one.
//! * If any new ACL grants ADMIN to no identity, the whole plan is refused, unless `--no-admin` is given.

use super::plan::{self, AclChange, grants_admin};
use crate::acl::text::display_acl;
use crate::acl::text::is_masked;
use crate::client::{Blocking, ClientError};
use crate::common::error::{CommandError, sanitize};
use crate::common::limits::WALK_AHEAD;
use crate::common::window::in_windows;
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::error::Code;
use crate::types::Acl;
use clap::Args;
use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// Set the ACLs listed in a plan, and save the old ones
///
/// A plan has one JSON object per line, such as
/// `{"path":"/a","acl":[{"scheme":"sasl","id":"hbase","perms":"cdrwa"}]}`. If a line also has a "was" field,
/// the znode is changed only if that is its current ACL. You can generate a plan with "oxkeeper acl audit
/// --plan".
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper acl apply close.jsonl --dry-run --config /etc/oxkeeper/zoo.cfg
  oxkeeper acl apply close.jsonl --undo undo.jsonl --config /etc/oxkeeper/zoo.cfg")]
pub(crate) struct ApplyArgs {
    /// The file that contains the plan
    pub plan: PathBuf,
    /// Print the changes without making them
    #[arg(long)]
    dry_run: bool,
    /// Save the old ACLs in this new file, as a plan that restores them
    #[arg(long, value_name = "FILE", required_unless_present = "dry_run")]
    undo: Option<PathBuf>,
    /// Allow new ACLs that grant ADMIN to no one, so that only the super user can change them afterwards
    #[arg(long)]
    no_admin: bool,
    /// Read the addresses and the TLS and Kerberos settings from this zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Applies the plan. Returns `true` if no znode had to be skipped.
pub(crate) fn run(args: &ApplyArgs, property: &[String]) -> Result<bool, CommandError> {
    let changes = plan::read(&args.plan)?;
    if let Some(change) = changes.iter().find(|w| !grants_admin(&w.acl)).filter(|_| !args.no_admin) {
        return Err(CommandError::Refused(format!(
            "the new ACL of {} grants ADMIN to no one, so only the super user could change it again: \
             add the permission \"a\" to an entry, or pass --no-admin; nothing was changed",
            sanitize(&change.path)
        )));
    }
    let connection = args.connection.resolve(args.config.as_deref(), property)?;
    let server = connection.connect_string();
    let session = connection.open(&server)?;
    let undo = args.undo.as_deref().filter(|_| !args.dry_run).map(AclUndoFile::create);
    let mut undo = undo.transpose().inspect_err(|_| session.close())?;
    let mut done = ApplyCounts::default();
    // If a batch fails, still print the summary and the undo command, because some ACLs may have been changed
    // already.
    let result =
        changes.chunks(WALK_AHEAD).try_for_each(|some| apply_batch(&session, some, undo.as_mut(), &mut done));
    if let (Err(_), Some(undo)) = (&result, undo) {
        undo.remove_if_empty();
    }
    session.close();
    let would = if args.dry_run { "would be " } else { "" };
    let ApplyCounts { set, unchanged: same, skipped: left, unconfirmed } = done;
    let doubt = if unconfirmed > 0 { format!(", possibly set {unconfirmed}") } else { String::new() };
    println!("ACLs on {server}: {would}set {set}, already correct {same}, skipped {left}{doubt}");
    if let Some(undo) = args.undo.as_ref().filter(|_| set + unconfirmed > 0 && !args.dry_run) {
        println!(
            "to undo these changes, run with the same connection options: oxkeeper acl apply {} --undo \
             <another file>",
            undo.display()
        );
    }
    result.map(|()| left == 0)
}

/// The number of znodes with each outcome.
#[derive(Default)]
struct ApplyCounts {
    set: u64,
    unchanged: u64,
    skipped: u64,
    /// Changes that got no reply, and may have taken effect.
    unconfirmed: u64,
}

/// Applies one batch of changes: reads the current ACLs, saves them in the undo file, and then sets the new
/// ones.
///
/// In a dry run, `undo` is `None` and the changes are only printed.
fn apply_batch(
    session: &Blocking,
    changes: &[AclChange],
    undo: Option<&mut AclUndoFile>,
    done: &mut ApplyCounts,
) -> Result<(), CommandError> {
    let mut todo: Vec<(&AclChange, Vec<Acl>, i32)> = Vec::with_capacity(changes.len());
    let client = session.client();
    for (change, reply) in in_windows(session, changes, async |change| client.get_acl(&change.path).await) {
        match reply {
            Ok((now, _)) if now == change.acl => done.unchanged += 1,
            Ok((now, stat)) => match skip_reason(change, &now) {
                None => todo.push((change, now, stat.aversion)),
                Some(why) => skip(change, why, done),
            },
            Err(ClientError::Refused { code: Code::NoNode, .. }) => {
                skip(change, "the znode does not exist", done)
            }
            Err(ClientError::Refused { code: Code::NoAuth, .. }) => skip(
                change,
                "this user is not allowed to read its ACL: authenticate as a user with ADMIN permission",
                done,
            ),
            Err(e) => return Err(e.into()),
        }
    }
    for (change, now, _) in &todo {
        println!("{}: {} -> {}", change.path.escape_debug(), display_acl(now), display_acl(&change.acl));
    }
    let Some(undo) = undo else {
        done.set += todo.len() as u64;
        return Ok(());
    };
    undo.save(&todo)?;
    set_acls(session, &todo, done)
}

/// Sets the new ACLs of one batch. They are sent together, so every reply is counted, even after an error.
fn set_acls(
    session: &Blocking,
    todo: &[(&AclChange, Vec<Acl>, i32)],
    done: &mut ApplyCounts,
) -> Result<(), CommandError> {
    // Passing the version that was read makes the request fail if another client has changed the ACL
    // since then. That client's ACL would otherwise be lost, because it is not in the undo file.
    let replies = in_windows(session, todo, async |(change, _, version)| {
        session.client().set_acl(&change.path, &change.acl, *version).await
    });
    let mut result = Ok(());
    for ((change, ..), reply) in replies {
        match reply {
            Ok(_) => done.set += 1,
            Err(ClientError::Refused { code, .. }) => skip(change, &refusal_reason(code), done),
            Err(e) => {
                done.unconfirmed += 1;
                result = result.and(Err(e.into()));
            }
        }
    }
    result
}

/// Returns the reason for skipping a change, given the znode's current ACL, or `None` if the change can be
/// made.
fn skip_reason(change: &AclChange, now: &[Acl]) -> Option<&'static str> {
    // The undo file could not restore an ACL whose digests are masked.
    if now.iter().any(|a| is_masked(&a.id.scheme, &a.id.id)) {
        return Some(
            "the server masks the digests in its ACL, so they cannot be saved: authenticate as a user \
             with ADMIN permission",
        );
    }
    let expected = change.was.as_ref().is_none_or(|was| was[..] == *now);
    if expected { None } else { Some("its current ACL differs from the one that the plan expects") }
}

/// Returns the reason for skipping a change that the server refused with `code`, and the remedy if one is
/// known.
fn refusal_reason(code: Code) -> String {
    let remedy = match code {
        Code::NoAuth => ": authenticate as a user with ADMIN permission on this znode",
        Code::InvalidAcl => {
            ": check the schemes and ids in the new ACL; sasl: identities need a SASL provider on the server"
        }
        _ => "",
    };
    format!("the server returned {code:?}{remedy}")
}

fn skip(change: &AclChange, why: &str, done: &mut ApplyCounts) {
    done.skipped += 1;
    println!("{}: skipped: {why}", change.path.escape_debug());
}

/// The undo file, which is itself a plan that restores the old ACLs.
struct AclUndoFile {
    file: File,
    path: PathBuf,
}

impl AclUndoFile {
    fn create(path: &Path) -> Result<AclUndoFile, CommandError> {
        let file = OpenOptions::new().append(true).create_new(true).mode(0o600).open(path);
        let file = file.map_err(|e| CommandError::named_file("cannot create the undo file", path, &e))?;
        Ok(AclUndoFile { file, path: path.to_owned() })
    }

    /// Removes the file if nothing was saved in it, so that the failed command can be repeated.
    fn remove_if_empty(self) {
        if self.file.metadata().is_ok_and(|metadata| metadata.len() == 0) {
            let _ = std::fs::remove_file(&self.path);
        }
    }

    /// Appends the reverse of each change to the file, and syncs it.
    fn save(&mut self, todo: &[(&AclChange, Vec<Acl>, i32)]) -> Result<(), CommandError> {
        let back = |(change, now, _): &(&AclChange, Vec<Acl>, i32)| {
            let back =
                AclChange { path: change.path.clone(), acl: now.clone(), was: Some(change.acl.clone()) };
            back.to_line() + "\n"
        };
        let text: String = todo.iter().map(back).collect();
        let kept = self.file.write_all(text.as_bytes()).and_then(|()| self.file.sync_data());
        kept.map_err(|e| CommandError::io("cannot write the undo file", &self.path, &e))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use std::net::TcpListener;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        args: ApplyArgs,
    }

    #[test]
    fn a_failure_to_open_the_session_leaves_no_undo_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str| dir.path().join(name).display().to_string();
        let change = AclChange { path: "/a".to_owned(), acl: vec![Acl::open()], was: None };
        std::fs::write(file("plan"), change.to_line()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let line = CommandLine::parse_from([
            "apply".to_owned(),
            file("plan"),
            format!("--undo={}", file("undo")),
            format!("--server={}", listener.local_addr().unwrap()),
            format!("--auth-file={}", file("missing")),
        ]);
        assert!(matches!(run(&line.args, &[]), Err(CommandError::Client(_))));
        assert!(!dir.path().join("undo").exists());
    }

    #[test]
    fn an_existing_undo_file_is_not_overwritten() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let message = AclUndoFile::create(file.path()).err().unwrap().to_string();
        assert!(
            message.ends_with("already exists and was not overwritten; choose another name"),
            "{message}"
        );
    }

    #[test]
    fn an_undo_file_is_removed_only_while_it_is_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("undo");
        AclUndoFile::create(&path).unwrap().remove_if_empty();
        let mut undo = AclUndoFile::create(&path).unwrap();
        let change = AclChange { path: "/a".to_owned(), acl: vec![Acl::open()], was: None };
        undo.save(&[(&change, vec![Acl::open()], 0)]).unwrap();
        undo.remove_if_empty();
        assert!(path.exists());
    }
}
