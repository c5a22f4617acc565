//! The command-line arguments that select a tree to inspect, and the code that visits its znodes.
//!
//! The tree can come from a running ensemble, a data directory or a backup archive. Nothing is modified, so a
//! data directory can be read while its server is running.
//!
//! # Invariants
//!
//! * Every znode is visited once. Znodes whose ACL denies access are counted, so that the command can report
//!   them.

use super::connection::{ConnectionArgs, ConnectionConfig, HEADING};
use super::walking::{Walk, WalkOptions};
use crate::backup::archive::{CopyThrottle, open, verify};
use crate::backup::notices::announce_newest_archive;
use crate::backup::point_in_time::{ReplayRange, TouchedPaths, ZnodeSelector, for_each_znode, rebuild};
use crate::client::{Blocking, ClientError};
use crate::common::error::{CommandError, sanitize};
use crate::common::output::warn_if_redundant;
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::error::Code;
use crate::host::configuration::installed_config;
use crate::host::directories::DataArgs;
use crate::os::disk::RealDisk;
use crate::txn::snapshot::SnapshotNode;
use crate::types::path::{self, is_at_or_below};
use crate::types::{Acl, Owner};
use clap::Args;
use std::path::PathBuf;

/// The arguments that select the tree to inspect.
#[derive(Debug, Clone, Args)]
pub(crate) struct TreeArgs {
    /// Read the tree from this archive, written by oxkeeper backup
    #[arg(long = "from", value_name = "ARCHIVE", conflicts_with_all = ["config", "data_dir", "data_log_dir"])]
    archive: Option<PathBuf>,
    #[command(flatten)]
    data: DataArgs,
    /// Read the data directory of the member on this host, as --config with the installed zoo.cfg does
    #[arg(long, conflicts_with_all = ["archive", "config", "data_dir", "data_log_dir", "live", "server"])]
    local: bool,
    /// Connect to the ensemble that --config describes, instead of reading its data directory
    #[arg(long, conflicts_with_all = ["archive", "data_dir", "data_log_dir"], help_heading = HEADING)]
    live: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The information about a znode that a visitor receives.
pub(crate) struct VisitedZnode<'a> {
    /// The absolute path of the znode.
    pub path: &'a str,
    pub acl: &'a [Acl],
    /// The length of the znode's data in bytes.
    pub data_len: usize,
    /// Whether the znode is ephemeral.
    pub ephemeral: bool,
}

/// What decides whether a client may use a znode.
pub(crate) struct ProtectedZnode<'a> {
    pub path: &'a str,
    pub acl: Vec<Acl>,
    pub ephemeral: bool,
}

/// A callback that is called once for each znode.
pub(crate) type ZnodeVisitor<'v> = dyn FnMut(&VisitedZnode<'_>) -> Result<(), CommandError> + 'v;

impl TreeArgs {
    /// Returns whether the tree is read from a data directory. With `--live` or `--server`, `--config` only
    /// supplies the connection settings.
    fn reads_directory(&self) -> bool {
        let connects = self.live || self.connection.server.is_some();
        self.local || self.data.data_dir.is_some() || (self.data.config.is_some() && !connects)
    }

    /// Returns the `zoo.cfg` of the server that has this tree, if it is known.
    pub(crate) fn config(&self) -> Option<PathBuf> {
        if self.local {
            installed_config()
        } else if self.data.is_given() || self.archive.is_some() {
            self.data.config.clone()
        } else {
            self.connection.config_of_default_server()
        }
    }

    fn session(&self, property: &[String]) -> Result<Blocking, CommandError> {
        let connection = self.connection.resolve(self.data.config.as_deref(), property)?;
        Ok(connection.open(&connection.connect_string())?)
    }

    /// Returns how to reach the servers, unless the tree is read from files.
    pub(crate) fn connection(&self, property: &[String]) -> Result<Option<ConnectionConfig>, CommandError> {
        let is_live = self.archive.is_none() && !self.reads_directory();
        Ok(is_live.then(|| self.connection.resolve(self.data.config.as_deref(), property)).transpose()?)
    }

    pub(crate) fn has_chroot(&self) -> bool {
        self.connection.has_chroot()
    }

    /// Returns the first of `candidates` that exists. `connection` is the result of [`TreeArgs::connection`].
    ///
    /// # Errors
    ///
    /// Fails if the tree or the ACL of that znode cannot be read.
    pub(crate) fn first_existing<'p>(
        &self,
        connection: Option<&ConnectionConfig>,
        candidates: &[&'p str],
    ) -> Result<Option<ProtectedZnode<'p>>, CommandError> {
        let Some(connection) = connection else {
            let mut found = Vec::new();
            self.visit(&[], "/", &mut |seen| {
                if let Some(rank) = candidates.iter().position(|path| *path == seen.path) {
                    let acl = seen.acl.to_vec();
                    found.push((
                        rank,
                        ProtectedZnode { path: candidates[rank], acl, ephemeral: seen.ephemeral },
                    ));
                }
                Ok(())
            })?;
            return Ok(found.into_iter().min_by_key(|(rank, _)| *rank).map(|(_, znode)| znode));
        };
        let session = connection.open(&connection.connect_string())?;
        let first =
            candidates.iter().copied().find_map(|path| match session.wait(session.client().get_acl(path)) {
                Err(ClientError::Refused { code: Code::NoNode, .. }) => None,
                answer => Some(answer.map(|(acl, stat)| ProtectedZnode {
                    path,
                    acl,
                    ephemeral: stat.ephemeral_owner != 0,
                })),
            });
        session.close();
        Ok(first.transpose()?)
    }

    /// Visits `top` and its descendants in no particular order. Returns the number of znodes that could not
    /// be read because of their ACLs.
    ///
    /// # Errors
    ///
    /// Fails if `visit` returns an error, or if the tree cannot be read.
    pub(crate) fn visit(
        &self,
        property: &[String],
        top: &str,
        visit: &mut ZnodeVisitor<'_>,
    ) -> Result<u64, CommandError> {
        let mut progress = Progress::on_terminal();
        let disk = RealDisk::new();
        let reads_files = self.archive.is_some() || self.reads_directory();
        warn_if_redundant(
            reads_files && self.connection.server.is_some(),
            "--server",
            "with --from or --data-dir",
        );
        if let Some(path) = &self.archive {
            let archive = open(&disk, &announce_newest_archive(&disk, path))?;
            verify::verify(&archive, &mut CopyThrottle::new(None), &mut progress)?;
            let base = ReplayRange::newest(&archive.disk, &archive.dirs)?;
            return visit_stored_tree(&archive.disk, &base, top, visit, &mut progress).map(|()| 0);
        }
        if self.reads_directory() {
            let base = ReplayRange::newest(&disk, &self.data.or_installed().dirs()?)?;
            return visit_stored_tree(&disk, &base, top, visit, &mut progress).map(|()| 0);
        }
        let session = self.session(property)?;
        let forbidden = visit_live_tree(&session, top, visit)?;
        session.close();
        Ok(forbidden)
    }
}

/// Parses the value of an option that names a znode.
pub(crate) fn parse_znode(text: &str) -> Result<String, path::PathError> {
    path::validate(text).map(|()| text.to_owned())
}

/// Iterates over `znode` and its ancestors, up to the root.
pub(crate) fn with_ancestors(znode: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(znode), |&child| Some(path::split(child)?.0))
}

/// Visits `top` and its descendants on a running server. Returns the number of znodes that could not be read
/// because of their ACLs.
///
/// # Errors
///
/// Fails if `visit` returns an error, or if the session fails.
fn visit_live_tree(session: &Blocking, top: &str, visit: &mut ZnodeVisitor<'_>) -> Result<u64, CommandError> {
    let mut progress = Progress::on_terminal();
    let mut walk = Walk::new(session, top, WalkOptions { data: false });
    let mut seen = 0;
    while let Some(z) = walk.step()? {
        let data_len = usize::try_from(z.stat.data_length).unwrap_or(0);
        visit(&VisitedZnode {
            path: &z.path,
            acl: &z.acl,
            data_len,
            ephemeral: z.stat.ephemeral_owner != 0,
        })?;
        seen += 1;
        progress.count(seen, "znodes");
    }
    Ok(walk.forbidden)
}

/// Visits `top` and its descendants in the state that a snapshot and its log describe.
///
/// To save memory, only the znodes that the log changes are rebuilt. All others are visited directly as the
/// snapshot is read.
fn visit_stored_tree<D: Disk>(
    disk: &D,
    base: &ReplayRange,
    top: &str,
    visit: &mut ZnodeVisitor<'_>,
    progress: &mut Progress,
) -> Result<(), CommandError> {
    let touched = TouchedPaths::collect(disk, base)?;
    let mut any = false;
    let visit: &mut ZnodeVisitor<'_> = &mut |seen| {
        any = true;
        visit(seen)
    };
    let mut rest = UntouchedVisitor { touched, top, visit, failed: None };
    let rebuilt = rebuild(disk, base, &mut rest, progress);
    let UntouchedVisitor { visit, failed, .. } = rest;
    // An error from the visitor also makes `rebuild` fail, but only as a string. Return the original error.
    if let Some(fault) = failed {
        return Err(fault);
    }
    let (tree, _) = rebuilt?;
    for_each_znode(&tree, &mut |path, node| match is_at_or_below(path, top) {
        true => {
            let ephemeral = matches!(node.owner(), Owner::Session(_));
            visit(&VisitedZnode { path, acl: node.acl(), data_len: node.data_len(), ephemeral })
        }
        false => Ok(()),
    })?;
    if any { Ok(()) } else { Err(CommandError::Refused(format!("{} does not exist", sanitize(top)))) }
}

/// Selects the znodes that the log changes for rebuilding, and visits all others as the snapshot is read.
struct UntouchedVisitor<'v, 'w> {
    touched: TouchedPaths,
    top: &'v str,
    visit: &'v mut ZnodeVisitor<'w>,
    /// The error that `visit` returned, if any.
    failed: Option<CommandError>,
}

impl ZnodeSelector for UntouchedVisitor<'_, '_> {
    fn wants(&self, path: &str) -> bool {
        self.touched.contains(path)
    }

    fn is_affected_by(&self, _: &str) -> bool {
        true
    }

    fn visit_unselected(&mut self, node: &SnapshotNode<'_>, acl: &[Acl]) -> Result<(), String> {
        if !is_at_or_below(node.path, self.top) {
            return Ok(());
        }
        let ephemeral = matches!(Owner::decode(node.stat.ephemeral_owner, true, false), Owner::Session(_));
        // In a snapshot, the path of the root is the empty string.
        let path = if node.path.is_empty() { "/" } else { node.path };
        let data_len = node.data.map_or(0, <[u8]>::len);
        (self.visit)(&VisitedZnode { path, acl, data_len, ephemeral }).map_err(|fault| {
            let what = fault.to_string();
            self.failed = Some(fault);
            what
        })
    }
}
