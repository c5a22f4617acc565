//! `oxkeeper diff A B`, which compares two data directories, backups or running ensembles znode by znode.
//!
//! Each side produces its znodes in the same order, so the comparison is a single merge pass. The command
//! exits with status 0 if the trees are equal, 1 if they differ, and 2 if they could not be compared.
//!
//! # Invariants
//!
//! * Neither side is modified.
//! * Memory use grows with the size of the transaction logs, not with the size of the trees.

mod files;
mod row;
mod sort;

use crate::client::{Blocking, ConnectString};
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::common::progress::Progress;
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::ensemble::walking::{Walk, WalkOptions};
use clap::Args;
use row::{StatFields, ZnodeKind, ZnodeSummary, compare_paths, is_server_managed};
use serde_json::json;
use sort::SortedZnodes;
use std::cmp::Ordering;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

/// Compare two data directories, backups or running ensembles
///
/// Prints one line for each znode that differs, marked < if it exists only in A, > if it exists only in B,
/// and ! if it exists in both but differs. The data, the ACL and whether the znode is ephemeral are compared.
/// Exits with status 0 if the trees are equal, 1 if they differ, and 2 if they could not be compared.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper diff /backup/zk /var/lib/oxkeeper
  oxkeeper diff zk1:2281 zk2:2281 --numbers --config /etc/oxkeeper/zoo.cfg")]
pub(crate) struct DiffArgs {
    /// A dataDir, a backup (directory or tar file), or the connection string of an ensemble, with an optional
    /// chroot
    pub a: String,
    /// The tree to compare with A, in any of the same forms
    pub b: String,
    /// Also compare zxids, timestamps and versions
    #[arg(long)]
    numbers: bool,
    /// Ignore ephemeral znodes
    #[arg(long)]
    no_ephemerals: bool,
    /// dataLogDir of A, if it is a separate directory
    #[arg(long, value_name = "DIR")]
    log_dir_a: Option<PathBuf>,
    /// dataLogDir of B, if it is a separate directory
    #[arg(long, value_name = "DIR")]
    log_dir_b: Option<PathBuf>,
    /// Directory for temporary files [default: the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    tmp: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    json: bool,
    /// Set a Java client property
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = HEADING)]
    property: Vec<String>,
    /// Take TLS and Kerberos settings from this zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Runs `oxkeeper diff` and returns the exit status.
pub(crate) fn run(args: &DiffArgs) -> ExitStatus {
    match diff(args, &mut BufWriter::new(output::stdout())) {
        Ok(same) => ExitStatus::success_if(same),
        Err(error) => error.report("diff", ExitStatus::NoResult),
    }
}

/// The source of znodes for one side of the comparison.
enum ZnodeSource<'s> {
    Files(SortedZnodes),
    Live(Box<Walk<'s>>),
}

impl ZnodeSource<'_> {
    fn next(&mut self) -> Result<Option<ZnodeSummary>, CommandError> {
        match self {
            ZnodeSource::Files(sorted) => sorted.next(),
            ZnodeSource::Live(walk) => Ok(walk.step()?.map(|z| {
                let kind = match z.stat.ephemeral_owner {
                    0 => ZnodeKind::Persistent,
                    id => ZnodeKind::Ephemeral(id),
                };
                let s = &z.stat;
                let czxid = s.czxid;
                let mzxid = s.mzxid;
                let pzxid = s.pzxid;
                let ctime = s.ctime;
                let mtime = s.mtime;
                let version = s.version;
                let aversion = s.aversion;
                let numbers = StatFields { czxid, mzxid, pzxid, ctime, mtime, version, aversion };
                ZnodeSummary::new(z.path, kind, z.data.as_deref(), &z.acl, numbers)
            })),
        }
    }

    /// Returns the number of znodes that could not be read because of their ACLs.
    fn forbidden(&self) -> u64 {
        match self {
            ZnodeSource::Files(_) => 0,
            ZnodeSource::Live(walk) => walk.forbidden,
        }
    }
}

/// Returns whether `name` is a local path and not a connect string. That is the case if the path exists, or
/// if `name` cannot be a `host:port` address.
fn is_local_path(name: &str) -> bool {
    Path::new(name).exists() || name.starts_with('/') || name.starts_with('.') || !name.contains(':')
}

/// Compares both sides, prints the differences, and returns whether the trees are equal.
fn diff(args: &DiffArgs, out: &mut dyn Write) -> Result<bool, CommandError> {
    output::warn_if_redundant(
        args.connection.server.is_some(),
        "--server",
        "here; name an ensemble as A or B",
    );
    let ensembles = [&args.a, &args.b].into_iter().filter(|name| !is_local_path(name));
    let servers: Vec<_> =
        ensembles.flat_map(|name| ConnectString::parse(name)).flat_map(|list| list.servers).collect();
    let config = args.config.clone().or_else(|| args.connection.config_for_tls(&servers, &args.property));
    let connection = args.connection.with_settings(None, &args.property).load(config.as_deref())?;
    let connect = |name: &String| -> Result<Option<Blocking>, CommandError> {
        if is_local_path(name) { Ok(None) } else { Ok(Some(connection.open(name)?)) }
    };
    let link_a = connect(&args.a)?;
    let link_b = connect(&args.b)?;
    let mut progress = Progress::on_terminal();
    let tmp = args.tmp.clone().unwrap_or_else(std::env::temp_dir);
    let mut side = |name: &str, log: &Option<PathBuf>, link: Option<&Blocking>| match link {
        Some(_) if log.is_some() => Err(files::unused_log_dir()),
        // A running ensemble is read during the merge, through a session that stays open until both sides are
        // done.
        Some(_) => Ok(None),
        None => files::znodes(Path::new(name), log.as_deref(), tmp.clone(), &mut progress).map(Some),
    };
    let a = side(&args.a, &args.log_dir_a, link_a.as_ref())?;
    let b = side(&args.b, &args.log_dir_b, link_b.as_ref())?;
    let mut a = znode_source(a, link_a.as_ref())?;
    let mut b = znode_source(b, link_b.as_ref())?;
    let found = merge(args, &mut a, &mut b, out, &mut progress)?;
    let forbidden = a.forbidden() + b.forbidden();
    [&link_a, &link_b].into_iter().flatten().for_each(Blocking::close);
    out.flush()?;
    // Unreadable znodes could hide differences, so the result is an error even if none were found.
    if forbidden > 0 {
        return Err(CommandError::Refused(format!(
            "the ACLs of {forbidden} znodes deny reading them; authenticate as a user who can read all \
             znodes, such as the superuser"
        )));
    }
    Ok(found.trees_are_equal())
}

fn znode_source<'s>(
    files: Option<SortedZnodes>,
    link: Option<&'s Blocking>,
) -> Result<ZnodeSource<'s>, CommandError> {
    match (files, link) {
        (Some(sorted), _) => Ok(ZnodeSource::Files(sorted)),
        (None, Some(link)) => {
            Ok(ZnodeSource::Live(Box::new(Walk::new(link, "/", WalkOptions { data: true }))))
        }
        (None, None) => Err(CommandError::Usage("specify two trees to compare".to_owned())),
    }
}

/// Counts of znodes by comparison result. `differ` is a subset of `both`.
#[derive(Default)]
struct DiffCounts {
    both: u64,
    only_a: u64,
    only_b: u64,
    differ: u64,
}

impl DiffCounts {
    fn trees_are_equal(&self) -> bool {
        self.only_a + self.only_b + self.differ == 0
    }
}

/// Merges the two sorted streams of znodes, and prints each difference and a summary.
fn merge(
    args: &DiffArgs,
    a: &mut ZnodeSource<'_>,
    b: &mut ZnodeSource<'_>,
    out: &mut dyn Write,
    progress: &mut Progress,
) -> Result<DiffCounts, CommandError> {
    let next = |side: &mut ZnodeSource<'_>| -> Result<Option<ZnodeSummary>, CommandError> {
        while let Some(row) = side.next()? {
            let left_out = args.no_ephemerals && matches!(row.kind, ZnodeKind::Ephemeral(_));
            if !left_out && !is_server_managed(&row.path) {
                return Ok(Some(row));
            }
        }
        Ok(None)
    };
    let mut found = DiffCounts::default();
    let mut x = next(a)?;
    let mut y = next(b)?;
    loop {
        let which = match (&x, &y) {
            (None, None) => break,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(x), Some(y)) => compare_paths(&x.path, &y.path),
        };
        match which {
            Ordering::Less => {
                found.only_a += 1;
                print(args, '<', x.as_ref(), &[], out)?;
                x = next(a)?;
            }
            Ordering::Greater => {
                found.only_b += 1;
                print(args, '>', y.as_ref(), &[], out)?;
                y = next(b)?;
            }
            Ordering::Equal => {
                let what = match (&x, &y) {
                    (Some(x), Some(y)) => x.differences(y, args.numbers),
                    _ => Vec::new(),
                };
                found.both += 1;
                if !what.is_empty() {
                    found.differ += 1;
                    print(args, '!', x.as_ref(), &what, out)?;
                }
                (x, y) = (next(a)?, next(b)?);
            }
        }
        progress.count(found.both + found.only_a + found.only_b, "znodes compared");
    }
    summary(args, &found, out)?;
    Ok(found)
}

fn print(
    args: &DiffArgs,
    mark: char,
    row: Option<&ZnodeSummary>,
    what: &[&str],
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let Some(row) = row else { return Ok(()) };
    if args.json {
        writeln!(out, "{}", json!({ "in": mark.to_string(), "path": row.path, "differs": what }))?;
    } else {
        let what = if what.is_empty() { String::new() } else { format!("  {}", what.join(" ")) };
        writeln!(out, "{mark} {}{what}", row.path.escape_debug())?;
    }
    Ok(())
}

fn summary(args: &DiffArgs, f: &DiffCounts, out: &mut dyn Write) -> Result<(), CommandError> {
    let DiffCounts { both, only_a, only_b, differ } = f;
    if args.json {
        writeln!(
            out,
            "{}",
            json!({ "both": both, "differ": differ, "onlyFirst": only_a, "onlySecond": only_b })
        )?;
    } else {
        writeln!(
            out,
            "{both} znodes in both, {differ} of them differ; {only_a} only in the first, {only_b} only \
             in the second"
        )?;
    }
    Ok(())
}
