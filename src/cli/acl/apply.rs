//! `oxkeeper acl apply`: sets the ACLs of a plan, with a file that takes them back.
//!
//! # Invariants
//!
//! * The undo file holds a znode's old ACL, durably, before the new one is sent.
//! * An ACL is set only at the version that was looked at, and only if the plan's `was` (if it has one) still holds.
//! * A plan that would leave a znode without anybody who may change its ACL is refused as a whole.

use super::plan::{self, AclChange, is_masked, somebody_rules};
use super::text::shown;
use crate::cli::connection::{ConnectionArgs, HEADING};
use crate::cli::fault::{Fault, plain};
use crate::client::{Blocking, ClientError};
use crate::error::Code;
use crate::limits::WALK_AHEAD;
use crate::types::Acl;
use clap::Args;
use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// Set the ACLs of a plan, and save the old ones
///
/// A plan has one JSON object per line: {"path":"/a","acl":[{"scheme":"sasl","id":"hbase","perms":"cdrwa"}]}. An
/// optional "was" names the ACL that is expected there. oxkeeper acl audit --plan writes a plan.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper acl apply close.jsonl --dry-run --config /etc/oxkeeper/zoo.cfg
  oxkeeper acl apply close.jsonl --undo undo.jsonl --config /etc/oxkeeper/zoo.cfg")]
pub struct ApplyArgs {
    /// The file with the plan
    pub plan: PathBuf,
    /// Print the changes without making them
    #[arg(long)]
    dry_run: bool,
    /// Save the old ACLs in this new file, as a plan that restores them
    #[arg(long, value_name = "FILE", required_unless_present = "dry_run")]
    undo: Option<PathBuf>,
    /// Accept a plan that leaves an ACL which only the super user can change
    #[arg(long)]
    no_admin: bool,
    /// Take addresses, TLS and Kerberos settings from this zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Applies; true if every line was, or was so already.
pub fn run(args: &ApplyArgs, property: &[String]) -> Result<bool, Fault> {
    let changes = plan::read(&args.plan)?;
    if let Some(change) = changes.iter().find(|w| !somebody_rules(&w.acl)).filter(|_| !args.no_admin) {
        return Err(Fault::Refused(format!(
            "nobody could change the ACL of {} any more: give somebody a, or say --no-admin; nothing was changed",
            plain(&change.path)
        )));
    }
    let mut undo = match args.undo.as_deref().filter(|_| !args.dry_run) {
        Some(path) => Some(Undo::create(path)?),
        None => None,
    };
    let connection = args.connection.resolve(args.config.as_deref(), property)?;
    let server = connection.connect_string();
    let session = connection.open(&server)?;
    let mut done = Done::default();
    let mut result = Ok(());
    for some in changes.chunks(WALK_AHEAD) {
        result = batch(&session, some, undo.as_mut(), &mut done);
        if result.is_err() {
            break;
        }
    }
    session.close();
    let would = if args.dry_run { "would be " } else { "" };
    let Done { set, same, left } = done;
    println!("ACLs on {server}: {would}set {set}, already so {same}, left as they are {left}");
    if let Some(undo) = args.undo.as_ref().filter(|_| set > 0 && !args.dry_run) {
        println!("to take it back: oxkeeper acl apply {} --undo <another file>", undo.display());
    }
    result.map(|()| left == 0)
}

#[derive(Default)]
struct Done {
    set: u64,
    same: u64,
    left: u64,
}

/// Looks at a few znodes, keeps what they have, sets what they shall have.
fn batch(
    session: &Blocking,
    changes: &[AclChange],
    undo: Option<&mut Undo>,
    done: &mut Done,
) -> Result<(), Fault> {
    let mut todo: Vec<(&AclChange, Vec<Acl>, i32)> = Vec::with_capacity(changes.len());
    for change in changes {
        match session.wait(session.client().get_acl(&change.path)) {
            Ok((now, _)) if now == change.acl => done.same += 1,
            Ok((now, stat)) => match why_not(change, &now) {
                None => todo.push((change, now, stat.aversion)),
                Some(why) => leave(change, why, done),
            },
            Err(ClientError::Refused { code: Code::NoNode, .. }) => leave(change, "it does not exist", done),
            Err(ClientError::Refused { code: Code::NoAuth, .. }) => {
                leave(change, "its ACL may not be read", done)
            }
            Err(e) => return Err(e.into()),
        }
    }
    for (change, now, _) in &todo {
        println!("{}: {} -> {}", change.path.escape_debug(), shown(now), shown(&change.acl));
    }
    let Some(undo) = undo else {
        done.set += todo.len() as u64;
        return Ok(());
    };
    undo.keep(&todo)?;
    for (change, _, version) in todo {
        match session.wait(session.client().set_acl(&change.path, &change.acl, version)) {
            Ok(_) => done.set += 1,
            Err(ClientError::Refused { code, .. }) => {
                leave(change, &format!("the server says {code:?}"), done)
            }
            Err(e) => return Err(e.into()),
        }
    }
    Ok(())
}

fn why_not(change: &AclChange, now: &[Acl]) -> Option<&'static str> {
    if now.iter().any(|a| is_masked(&a.id.scheme, &a.id.id)) {
        return Some("its digests are masked: log in as somebody with ADMIN");
    }
    let expected = change.was.as_ref().is_none_or(|was| was[..] == *now);
    if expected { None } else { Some("it has another ACL than the plan expects") }
}

fn leave(change: &AclChange, why: &str, done: &mut Done) {
    done.left += 1;
    println!("{}: left as it is: {why}", change.path.escape_debug());
}

/// The file that takes everything back.
struct Undo {
    file: File,
    path: PathBuf,
}

impl Undo {
    fn create(path: &Path) -> Result<Undo, Fault> {
        let file = OpenOptions::new().append(true).create_new(true).mode(0o600).open(path);
        let file = file.map_err(|e| Fault::io("cannot make the undo file", path, &e))?;
        Ok(Undo { file, path: path.to_owned() })
    }

    fn keep(&mut self, todo: &[(&AclChange, Vec<Acl>, i32)]) -> Result<(), Fault> {
        let back = |(change, now, _): &(&AclChange, Vec<Acl>, i32)| {
            let back =
                AclChange { path: change.path.clone(), acl: now.clone(), was: Some(change.acl.clone()) };
            back.to_line() + "\n"
        };
        let text: String = todo.iter().map(back).collect();
        let kept = self.file.write_all(text.as_bytes()).and_then(|()| self.file.sync_data());
        kept.map_err(|e| Fault::io("cannot write the undo file", &self.path, &e))
    }
}
