//! Reads the znodes of a data directory or backup in sorted order.
//!
//! Znodes that no transaction after the snapshot modifies go directly from the snapshot to the sorter. Only
//! the others are rebuilt in memory by replaying the log, so memory use depends on the number of paths in the
//! log and not on the size of the tree.

use super::row::{StatFields, ZnodeKind, ZnodeSummary};
use super::sort::{SortedZnodes, Sorter};
use crate::backup::archive::{CopyThrottle, open, verify};
use crate::backup::notices::announce_newest_archive;
use crate::backup::point_in_time::{ReplayRange, TouchedPaths, ZnodeSelector, for_each_znode, rebuild};
use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::os::disk::RealDisk;
use crate::storage::Dirs;
use crate::txn::snapshot::SnapshotNode;
use crate::types::{Acl, Owner, StatPersisted};
use std::path::{Path, PathBuf};

/// Returns the sorted znodes of the data directory or backup at `path`. `log` is the `dataLogDir`, if it is
/// separate.
pub(crate) fn znodes(
    path: &Path,
    log: Option<&Path>,
    tmp: PathBuf,
    progress: &mut Progress,
) -> Result<SortedZnodes, CommandError> {
    let disk = RealDisk::new();
    let path = &announce_newest_archive(&disk, path);
    let backup = path.is_file() || crate::backup::archive::open::is_folder(&disk, path)?;
    if backup {
        if log.is_some() {
            return Err(unused_log_dir());
        }
        let archive = open(&disk, path)?;
        verify::verify(&archive, &mut CopyThrottle::new(None), progress)?;
        return sorted_znodes(
            &archive.disk,
            &ReplayRange::newest(&archive.disk, &archive.dirs)?,
            tmp,
            progress,
        );
    }
    let dirs = Dirs::new(path, log.unwrap_or(path));
    for dir in [dirs.snap(), dirs.log()] {
        if !dir.is_dir() {
            let what = format!("{} does not exist", dir.display());
            return Err(CommandError::Usage(format!(
                "{what}; specify a dataDir, a backup, or an ensemble as host:port"
            )));
        }
    }
    sorted_znodes(&disk, &ReplayRange::newest(&disk, &dirs)?, tmp, progress)
}

/// Returns the error for a `dataLogDir` that was given for a backup or a running ensemble.
pub(super) fn unused_log_dir() -> CommandError {
    CommandError::Usage("--log-dir-a and --log-dir-b apply only to a data directory".to_owned())
}

fn sorted_znodes<D: Disk>(
    disk: &D,
    base: &ReplayRange,
    tmp: PathBuf,
    progress: &mut Progress,
) -> Result<SortedZnodes, CommandError> {
    let touched = TouchedPaths::collect(disk, base)?;
    let mut rest = UntouchedZnodeSink { touched, sorter: Sorter::new(tmp), failed: None };
    let rebuilt = rebuild(disk, base, &mut rest, progress);
    let UntouchedZnodeSink { mut sorter, failed, .. } = rest;
    // An error from the sorter also makes `rebuild` fail, but only as a string. Return the original error.
    if let Some(fault) = failed {
        return Err(fault);
    }
    let (tree, _) = rebuilt?;
    for_each_znode(&tree, &mut |path, node| {
        let kind = ZnodeKind::from(node.owner());
        sorter.push(ZnodeSummary::new(
            path.to_owned(),
            kind,
            node.data(),
            node.acl(),
            numbers(&node.persisted()),
        ))
    })?;
    sorter.finish()
}

fn numbers(s: &StatPersisted) -> StatFields {
    StatFields {
        czxid: s.czxid,
        mzxid: s.mzxid,
        pzxid: s.pzxid,
        ctime: s.ctime,
        mtime: s.mtime,
        version: s.version,
        aversion: s.aversion,
    }
}

/// Sends the snapshot's znodes that the log does not modify directly to the sorter.
struct UntouchedZnodeSink {
    touched: TouchedPaths,
    sorter: Sorter,
    failed: Option<CommandError>,
}

impl ZnodeSelector for UntouchedZnodeSink {
    fn wants(&self, path: &str) -> bool {
        self.touched.contains(path)
    }

    fn is_affected_by(&self, _: &str) -> bool {
        true
    }

    fn visit_unselected(&mut self, node: &SnapshotNode<'_>, acl: &[Acl]) -> Result<(), String> {
        let kind = ZnodeKind::from(Owner::decode(node.stat.ephemeral_owner, true, false));
        let row = ZnodeSummary::new(node.path.to_owned(), kind, node.data, acl, numbers(&node.stat));
        self.sorter.push(row).map_err(|fault| {
            let what = fault.to_string();
            self.failed = Some(fault);
            what
        })
    }
}
