//! Selects, copies and removes the files of a member or of its backup, as an operator's shell would.

use std::cmp::Reverse;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::action::{FileKind, Files, Method};
use crate::batch::{self, Batches};
use crate::{Result, succeed};

pub const DATA_DIR: &str = "data";
pub const DATA_LOG_DIR: &str = "txlog";

fn list(home: &Path, subdirectory: &str) -> impl Iterator<Item = PathBuf> {
    let dirs = [DATA_DIR, DATA_LOG_DIR].map(|dir| home.join(dir).join(subdirectory));
    dirs.into_iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path())
}

fn newest_first(home: &Path, kind: FileKind) -> impl DoubleEndedIterator<Item = PathBuf> {
    let stem = match kind {
        FileKind::Log => "log",
        FileKind::Snapshot => "snapshot",
        FileKind::CurrentEpoch => "currentEpoch",
        FileKind::AcceptedEpoch => "acceptedEpoch",
    };
    let mut paths: Vec<_> =
        list(home, "version-2").filter(|path| path.file_stem() == Some(stem.as_ref())).collect();
    paths.sort_by_cached_key(|path| {
        (Reverse(path.metadata().and_then(|file| file.modified()).ok()), path.clone())
    });
    paths.into_iter()
}

fn select(home: &Path, files: Files) -> Vec<PathBuf> {
    let everything = list(home, "").filter(|path| !path.ends_with("myid"));
    match files {
        Files::Everything => everything.collect(),
        Files::Version2 => everything.filter(|path| path.ends_with("version-2")).collect(),
        Files::OutsideVersion2 => everything.filter(|path| !path.ends_with("version-2")).collect(),
        Files::LogDisk => everything.filter(|path| path.starts_with(home.join(DATA_LOG_DIR))).collect(),
        Files::Every(kind) => newest_first(home, kind).collect(),
        Files::Newest(kind) => newest_first(home, kind).take(1).collect(),
        Files::Oldest(kind) => newest_first(home, kind).rev().take(1).collect(),
        Files::AllButNewest(kept) => {
            let older = |kind| newest_first(home, kind).skip(kept);
            older(FileKind::Log).chain(older(FileKind::Snapshot)).collect()
        }
    }
}

pub fn remove(home: &Path, files: Files) -> Result<()> {
    succeed(Command::new("rm").arg("-rf").args(select(home, files)))
}

pub fn copy(from: &Path, to: &Path, files: Files, method: Method) -> Result<()> {
    let flags = match method {
        Method::Copies => "-af",
        Method::HardLinks => "-alf",
    };
    for path in select(from, files) {
        let target = to.join(path.strip_prefix(from)?);
        let parent = target.parent().expect("the target is inside a directory");
        fs::create_dir_all(parent)?;
        let run = || succeed(Command::new("cp").arg(flags).arg(&path).arg(parent));
        // A running server may rename a temporary file that `cp` has already listed.
        run().or_else(|_| run())?;
    }
    Ok(())
}

/// Returns the contents of the logs and snapshots.
pub fn records(home: &Path) -> Vec<Vec<u8>> {
    newest_first(home, FileKind::Log)
        .chain(newest_first(home, FileKind::Snapshot))
        .flat_map(fs::read)
        .collect()
}

/// Returns the batches that appear in a log or a snapshot, without relying on either server's recovery.
pub fn batches(home: &Path) -> Batches {
    records(home).iter().flat_map(|bytes| batch::named_in(bytes)).collect()
}
