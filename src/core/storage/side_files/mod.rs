//! Oxkeeper's files that describe the history in a data directory: how far it is committed, and where it comes from.
//!
//! Earlier releases must be able to read these files, so they cannot be merged. The committed zxid and the
//! ensemble id are each stored in two places:
//!
//! | file | content | synced |
//! |---|---|---|
//! | `oxkeeper/committed` | the committed zxid | only when it is created |
//! | first page of `oxkeeper.lineage` | the lineage, with the ensemble id | before each snapshot |
//! | next two pages of `oxkeeper.lineage` | checkpoints of the committed zxid and the ensemble id | every few seconds |
//! | `oxkeeper.conflict` | a conflict with another member's history | always |
//!
//! [`SideFiles`] reconciles and invalidates what is stored in more than one place. The functions that take a
//! directory handle a single file, which may also be in a directory that a restore is still preparing.

mod checkpoint;
mod committed;
mod lineage;

pub use lineage::{read_conflict, read_lineage, replace_lineage, write_conflict};
pub(crate) use lineage::{sync_lineage, write_lineage};

use super::error::{Result, StorageError};
use super::log::read::SegmentReader;
use super::mark::MarkFiles;
use super::names::{self, Dirs, LINEAGE};
use crate::disk::{Disk, DiskFile};
use crate::lineage::{Authorship, Conflict, Lineage};
use crate::types::{Zxid, mutant};
use checkpoint::Checkpoint;
use std::io;
use std::path::PathBuf;

/// The side files of a server's data directories.
pub struct SideFiles<'a, D> {
    disk: &'a D,
    dirs: &'a Dirs,
}

impl<'a, D: Disk> SideFiles<'a, D> {
    pub fn new(disk: &'a D, dirs: &'a Dirs) -> SideFiles<'a, D> {
        SideFiles { disk, dirs }
    }

    /// Returns the highest zxid that is recorded as committed.
    pub(crate) fn committed(&self) -> Option<Zxid> {
        let checkpoint = self.checkpoint().filter(|_| !mutant::on("checkpoint-ignored"));
        committed::read(self.disk, self.dirs).max(checkpoint.map(|checkpoint| checkpoint.committed))
    }

    /// Records that the log is committed up to `zxid`. The next checkpoint makes that durable.
    pub(super) fn record_committed(&self, zxid: Zxid) -> Result<()> {
        committed::write(self.disk, self.dirs, zxid)
            .map_err(|e| StorageError::io("cannot write", &committed::path(self.dirs), &e))
    }

    /// Durably removes every record of a committed zxid that is greater than `end`. This must precede the
    /// replacement of the history after `end`.
    pub(super) fn forget_commits_after(&self, end: Zxid) -> Result<()> {
        if self.checkpoint().is_some_and(|checkpoint| checkpoint.committed > end) {
            Checkpoint::remove(self.disk, self.dirs)
                .map_err(|e| StorageError::io("cannot write", &self.dirs.snap().join(LINEAGE), &e))?;
        }
        if committed::read(self.disk, self.dirs).is_some_and(|zxid| zxid > end) {
            committed::remove(self.disk, self.dirs)
                .map_err(|e| StorageError::io("cannot remove", &committed::path(self.dirs), &e))?;
        }
        Ok(())
    }

    pub(crate) fn lineage(&self) -> Lineage {
        read_lineage(self.disk, &self.dirs.snap())
    }

    /// Durably records a conflict. This is the only write beside damaged files, and changes none of them.
    pub(crate) fn record_conflict(&self, conflict: &Conflict) -> Result<()> {
        write_conflict(self.disk, &self.dirs.snap(), Some(conflict))
    }

    /// Returns whether ZooKeeper has appended to the log since Oxkeeper last did. It may have run standalone or
    /// replaced the history, so the `stored` spans are void.
    ///
    /// This shows as a segment without a mark. But the marks stay behind when `version-2` is copied to another
    /// member, so a segment also counts as Oxkeeper's if the lineage file knows of it.
    pub(crate) fn is_lineage_outdated(&self, stored: &Lineage) -> bool {
        let Some(newest) = self.newest_segment() else { return false };
        let committed = self.checkpoint().map(|checkpoint| checkpoint.committed);
        let is_known = stored.contains(newest.first) == Some(true)
            || committed.is_some_and(|zxid| zxid >= newest.first && zxid.epoch() == newest.first.epoch());
        !newest.is_marked && !is_known
    }

    /// Returns who has created the end of the history, whose last transaction is `last`.
    pub fn authorship(&self, last: Zxid) -> Authorship {
        // A server that has always been standalone has no lineage, but has created every transaction that it logged.
        if last.epoch() == 0 {
            let own = self.newest_segment().filter(|newest| newest.is_marked);
            return own.map_or(Authorship::Unknown, |newest| Authorship::OxkeeperSince(newest.first));
        }
        let stored = self.lineage();
        // The lineage is stored whenever an epoch begins, so a later epoch is one that it knows nothing about.
        let is_current = stored.last().epoch() >= last.epoch() && !self.is_lineage_outdated(&stored);
        if is_current { stored.authorship() } else { Authorship::Unknown }
    }

    /// Copies the committed zxid and the ensemble id to a checkpoint, unless they are unchanged.
    pub(crate) fn begin_checkpoint(&self) -> io::Result<Option<UnsyncedCheckpoint<D>>> {
        let previous = self.checkpoint();
        let next = Checkpoint {
            committed: self.committed().unwrap_or_default(),
            ensemble_id: self.lineage().ensemble_id(),
        };
        if Some(next) <= previous {
            return Ok(None);
        }
        Ok(Some(UnsyncedCheckpoint {
            file: next.write(self.disk, self.dirs)?,
            dir: previous.is_none().then(|| self.dirs.snap()),
        }))
    }

    fn checkpoint(&self) -> Option<Checkpoint> {
        Checkpoint::read(self.disk, &self.dirs.snap())
    }

    /// Returns `None` if there are no marks, or if the newest segment of the log has no readable transaction.
    fn newest_segment(&self) -> Option<NewestSegment> {
        let marks = MarkFiles::load(self.disk, self.dirs)?;
        let newest = names::logs(self.disk, &self.dirs.log()).ok()?.pop()?;
        let first_checksum = SegmentReader::open(self.disk, &newest.path).ok()?.next_entry().ok()??.checksum;
        let is_marked = marks.get(newest.first).is_some_and(|mark| [0, first_checksum].contains(&mark.first));
        Some(NewestSegment { first: newest.first, is_marked })
    }
}

struct NewestSegment {
    first: Zxid,
    /// Whether Oxkeeper has written the segment.
    is_marked: bool,
}

/// A checkpoint that has been written, but not synced.
pub(crate) struct UnsyncedCheckpoint<D: Disk> {
    file: D::File,
    /// The file's directory, if the file's name may not be durable yet.
    dir: Option<PathBuf>,
}

impl<D: Disk> UnsyncedCheckpoint<D> {
    pub(crate) fn sync(mut self, disk: &D) -> io::Result<()> {
        let _contents = self.file.sync()?;
        self.dir.map_or(Ok(()), |dir| disk.sync_dir(&dir).map(drop))
    }
}
