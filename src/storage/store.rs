//! One server's storage: append, roll, truncate, read back, snapshots, purge, and the latch.
//!
//! # Invariants
//!
//! * After the first failed write or sync every further promise is refused with that error.
//! * "No room" before a sync changes nothing and does not latch: the same call may be repeated.
//! * Marks are lowered, durably, before anything that they describe is removed.

use super::error::{Notice, Result, StorageError, Trouble};
use super::log::index::LogIndex;
use super::log::iter::{LogIter, LogReader};
use super::log::position::LogPosition;
use super::log::write::{Appended, LogEntry, LogWriter};
use super::mark::{MarkSet, SegmentMark};
use super::names::{self, Dirs};
use super::recover::{Examined, Loader, Rules, examine_and_index};
use super::snapshot::SnapshotWriter;
use super::space::{Health, Space};
use super::{committed, cut, install, preserve, purge, set_aside, truncate};
use crate::disk::{Disk, Durable, Synced};
use crate::types::{Generation, Zxid, mutant};
use std::path::PathBuf;

/// Whether the files hold a database. An empty database and a missing one both end at [`Zxid::ZERO`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Database {
    /// There is a snapshot, which may be the empty one of a new server.
    Present,
    /// No usable snapshot exists and none may be created, because the server may have lost data: `db.autocreate` is off,
    /// or the files are damaged or were set aside. A member has to get a snapshot from a leader before it votes.
    Missing,
}

/// The storage of a server, behind [`super::recover::recover`].
pub struct Storage<D: Disk> {
    disk: D,
    dirs: Dirs,
    rules: Rules,
    log: LogWriter<D>,
    index: LogIndex,
    space: Space<D>,
    latched: Option<StorageError>,
    since_check: u64,
    damaged: Option<Damaged>,
    database: Database,
}

/// Files that are not to be touched before a leader is there to replace them.
struct Damaged {
    /// Where they go then.
    set: u32,
    /// They are there.
    moved: bool,
    reason: StorageError,
}

impl<D: Disk> Storage<D> {
    /// Goes on behind `last`. For [`super::recover::recover`].
    pub(super) fn new(
        disk: D,
        dirs: Dirs,
        rules: Rules,
        marks: MarkSet,
        index: LogIndex,
        last: Zxid,
        database: Database,
    ) -> Storage<D> {
        let log = LogWriter::new(disk.clone(), dirs.clone(), rules.log, marks, index.clone(), last);
        let space = Space::new(disk.clone(), dirs.clone(), rules.room);
        Storage {
            disk,
            dirs,
            rules,
            log,
            index,
            space,
            latched: None,
            since_check: 0,
            damaged: None,
            database,
        }
    }

    /// Begins without a history, beside files that are damaged for this `reason`: nothing is written before
    /// [`Storage::set_aside`]. The evidence stands for the nothing that this storage holds.
    ///
    /// # Errors
    ///
    /// The reason, if too many damaged files are kept already.
    pub fn beside_damage(
        disk: &D,
        dirs: &Dirs,
        rules: &Rules,
        reason: StorageError,
    ) -> Result<(Storage<D>, Synced)> {
        let Some(set) = set_aside::free(disk, dirs) else {
            let cure = format!(
                "{} sets of damaged files are kept already: check the disk, remove the folders version-2.damaged-*, and \
                 start again; nothing was changed",
                set_aside::KEPT
            );
            return Err(reason.cured_by(cure));
        };
        let evidence =
            disk.sync_dir(&dirs.log()).map_err(|e| StorageError::io("cannot sync", &dirs.log(), &e))?;
        let (marks, index) = (MarkSet::default(), LogIndex::default());
        let database = if mutant::on("damaged-member-votes") { Database::Present } else { Database::Missing };
        let storage =
            Storage::new(disk.clone(), dirs.clone(), rules.clone(), marks, index, Zxid::ZERO, database);
        Ok((Storage { damaged: Some(Damaged { set, moved: false, reason }), ..storage }, evidence))
    }

    /// Why the files cannot be used, while they are still in their place.
    pub fn damage(&self) -> Option<&StorageError> {
        self.damaged.as_ref().map(|damaged| &damaged.reason)
    }

    /// Moves the damaged files away, and lets `begin` write the first ones in their place. To be repeated if there
    /// was no room for that.
    pub fn set_aside(&mut self, begin: impl FnOnce() -> Result<()>) -> Result<()> {
        if let Some(damaged) = &mut self.damaged {
            if !damaged.moved {
                set_aside::set_aside(&self.disk, &self.dirs, damaged.set, &damaged.reason.to_string())?;
                damaged.moved = true;
            }
            begin()?;
        }
        self.damaged = None;
        Ok(())
    }

    /// Whether there is a database. A missing one becomes present when a snapshot is installed.
    pub fn database(&self) -> Database {
        self.database
    }

    /// Zxid of the last durable transaction.
    pub fn last(&self) -> Zxid {
        self.log.last()
    }

    /// Length of the live segment's file, 0 between two segments (`log_dir` sizes, `srvr`).
    pub fn live_file_size(&self) -> u64 {
        self.log.live_file_size()
    }

    /// The directories.
    pub fn dirs(&self) -> &Dirs {
        &self.dirs
    }

    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// How the medium is.
    pub fn health(&self) -> Health {
        match (&self.latched, self.space.is_full()) {
            (Some(_), _) => Health::Failed,
            (None, true) => Health::Full,
            (None, false) => Health::Good,
        }
    }

    /// Can the log go on, whether the database may grow or not?
    pub fn has_room(&self) -> bool {
        !self.space.is_exhausted()
    }

    /// Keeps a text of ours beside the data, whole or not at all. Its failure does not latch: nothing
    /// was promised by it.
    pub fn keep(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.dirs.own().join(name);
        let kept = self.disk.replace(&path, text.as_bytes());
        kept.map(|_| path.clone()).map_err(|e| StorageError::io("cannot write", &path, &e))
    }

    /// Copies the history aside, once for each generation; returns where it is.
    pub fn preserve(&self, generation: Generation) -> Result<PathBuf> {
        preserve::before_promotion(&self.disk, &self.dirs, generation)
            .map_err(StorageError::final_even_if_full)
    }

    /// Copies the history aside, once for each zxid at which it ends; returns where it is.
    pub fn copy(&self, last: Zxid) -> Result<PathBuf> {
        preserve::before_resync(&self.disk, &self.dirs, last).map_err(StorageError::final_even_if_full)
    }

    /// Saves transactions that are about to be removed from the log. A failure does not latch.
    pub fn keep_tail<E: LogEntry>(&self, entries: &[E]) -> Result<PathBuf> {
        cut::keep_replaced(&self.disk, &self.dirs, entries)
    }

    /// The zxid up to which the log was recorded as committed.
    pub fn committed(&self) -> Zxid {
        committed::read(&self.disk, &self.dirs).filter(|zxid| *zxid <= self.last()).unwrap_or(Zxid::ZERO)
    }

    /// Brings the durable marks up to date and records `committed`, both without a sync. Under a steady trickle of writes
    /// the log is never idle, and the marks would otherwise lag by so many records that damage to one of them looks like
    /// an interrupted write.
    pub fn refresh(&mut self, committed: Option<Zxid>) -> Result<()> {
        if self.damaged.is_some() {
            return Ok(());
        }
        self.guarded(|s| {
            if s.rules.log.force_sync && s.log.live_file_size() > 0 && !mutant::on("marks-lag") {
                s.log.marks().refresh()?;
            }
            let Some(zxid) = committed else { return Ok(()) };
            committed::write(&s.disk, &s.dirs, zxid.min(s.last()))
                .map_err(|e| StorageError::io("cannot write", &s.dirs.own().join(committed::NAME), &e))
        })
    }

    /// The error that latched, if one did.
    pub fn failure(&self) -> Option<&StorageError> {
        self.latched.as_ref()
    }

    /// Looks at the room left. The caller does so now and then, and while it is full.
    pub fn check_space(&mut self) -> Health {
        self.space.check();
        self.since_check = 0;
        self.health()
    }

    /// Runs an operation unless latched; latches on its error if that is final.
    fn guarded<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if let Some(e) = &self.latched {
            return Err(e.clone());
        }
        if self.damaged.is_some() {
            return Err(StorageError::bug("the damaged files are still in their place"));
        }
        let result = work(self);
        if let Err(e) = &result
            && !matches!(e.trouble, Trouble::Full | Trouble::Unavailable)
        {
            self.latched = Some(e.clone());
        }
        result
    }

    /// Appends encoded transactions (`Record::to_bytes`), in order: one write, one sync. Takes as
    /// many from the front as [`crate::limits::LOG_BATCH_BYTES`] allow, at least one.
    pub fn append<E: LogEntry>(&mut self, batch: &[E]) -> Result<Appended> {
        self.guarded(|s| {
            let appended = s.log.append(batch, &mut s.space)?;
            s.since_check += appended.bytes;
            if s.since_check >= crate::limits::DISK_CHECK_BYTES {
                s.check_space();
            }
            Ok(appended)
        })
    }

    /// What found no room is given up: nothing of it may come back. To be repeated if there is no room for that.
    pub fn give_up(&mut self) -> Result<()> {
        self.guarded(|s| s.log.cut_rest())
    }

    /// The next append opens a new segment.
    pub fn roll(&mut self) {
        self.log.roll();
    }

    /// Makes the durable marks exact. At a clean end, and when the log has been idle.
    pub fn settle(&mut self) -> Result<()> {
        if !self.rules.log.force_sync || self.damaged.is_some() {
            return Ok(());
        }
        self.guarded(|s| s.log.marks().settle())
    }

    /// Begins the snapshot of a state whose last transaction is `zxid`; `head` is the encoded
    /// sessions and ACL table. The writer is independent of this storage and may run elsewhere.
    pub fn begin_snapshot(&self, zxid: Zxid, head: &[u8]) -> Result<SnapshotWriter<D>> {
        SnapshotWriter::begin(&self.disk, &self.dirs.snap(), zxid, head, self.rules.compression)
    }

    /// Transactions behind `zxid`, in order. `zxid` itself must be in the logs, or just before
    /// their first; otherwise [`Trouble::Unavailable`].
    pub fn read_after(&self, zxid: Zxid) -> Result<LogIter<D>> {
        self.reader().after(zxid, self.last())
    }

    /// Reads the logs beside this storage, from any thread; knows the places that it knows.
    pub fn reader(&self) -> LogReader<D> {
        LogReader { disk: self.disk.clone(), dirs: self.dirs.clone(), index: self.index.clone() }
    }

    /// The marks of the log's segments.
    pub fn marks(&self) -> &[SegmentMark] {
        &self.log.marks_set().segments
    }

    /// What the logs hold around `zxid`, for a learner that ends with it.
    pub fn position(&self, zxid: Zxid) -> Result<LogPosition> {
        self.reader().position(self.marks(), zxid, self.last())
    }

    /// Reads the database anew, behind a truncation: as a start would, but nothing is changed.
    pub fn reload<L: Loader>(&mut self, loader: &mut L) -> Result<Examined> {
        self.guarded(|s| examine_and_index(&s.disk, &s.dirs, &s.rules, loader, &s.index))
    }

    /// Removes everything behind `to` from logs and snapshots; returns the zxid that history
    /// ends with then (`to`, or the last one before it). The database must be recovered anew.
    /// Refused as unavailable, with nothing changed, if what is left would not reach that point.
    pub fn truncate(&mut self, to: Zxid) -> Result<Durable<Zxid>> {
        self.guarded(|s| {
            s.log.roll();
            let durable = truncate::truncate(&s.reader(), s.log.marks(), to)?;
            s.index.retain(|_| false);
            s.log.restart(*durable.get());
            Ok(durable)
        })
    }

    /// Puts a complete snapshot, received from a leader, in place of everything there is.
    pub fn install(&mut self, writer: SnapshotWriter<D>, tail: install::Tail) -> Result<Durable<Zxid>> {
        self.guarded(|s| {
            s.log.roll();
            let durable = install::install(&s.disk, &s.dirs, s.log.marks(), writer, tail)?;
            s.database = Database::Present;
            s.index.retain(|_| false);
            s.log.restart(*durable.get());
            Ok(durable)
        })
    }

    /// A leader's epoch is adopted, and with it everything that this member may have promised: no end of the log is
    /// doubtful any more.
    pub fn adopted(&mut self) -> Result<()> {
        if !self.log.marks_set().doubtful {
            return Ok(());
        }
        self.guarded(|s| {
            s.log.marks().change(|m| m.doubtful = false);
            s.log.marks().settle()
        })
    }

    /// Keeps the newest `keep` valid snapshots and the logs that they need; returns what it removed.
    pub fn purge(&mut self, keep: usize) -> Result<Vec<Notice>> {
        if self.damaged.is_some() {
            return Ok(Vec::new());
        }
        self.guarded(|s| {
            let removed = purge::purge(&s.disk, &s.dirs, keep)?;
            let left = names::logs(&s.disk, &s.dirs.log())?;
            let stays = |name| left.iter().any(|l| l.first == name);
            s.log.marks().change(|m| m.segments.retain(|g| stays(g.name)));
            s.index.retain(stays);
            Ok(removed)
        })
    }
}
