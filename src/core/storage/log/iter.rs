//! Reads transactions back from the log, across segments. Used to synchronize a learner that lags behind, and
//! by the command-line tools.
//!
//! # Invariants
//!
//! * The iterator yields every transaction in the requested range exactly once and in order, or it fails. It
//!   never skips a transaction or ends early without an error.

use super::coverage::has_reached_end;
use super::follows;
use super::index::LogIndex;
use super::read::SegmentReader;
use crate::disk::Disk;
use crate::storage::error::{Result, StorageError};
use crate::storage::mark::MarkFiles;
use crate::storage::names::{self, Dirs, SegmentFile};
use crate::types::Zxid;

/// A handle for reading the logs on any thread while the writer appends. Clones share the same index.
#[derive(Clone)]
pub struct LogReader<D: Disk> {
    pub(in crate::storage) disk: D,
    pub(in crate::storage) dirs: Dirs,
    pub(in crate::storage) index: LogIndex,
}

impl<D: Disk> LogReader<D> {
    /// Creates a reader for the logs in `dirs`, with an empty index.
    #[cfg(test)]
    pub(crate) fn new(disk: D, dirs: Dirs) -> LogReader<D> {
        LogReader { disk, dirs, index: LogIndex::default() }
    }

    /// Opens a segment at the closest indexed position at or before `zxid`.
    pub(in crate::storage) fn open(&self, log: &SegmentFile, zxid: Zxid) -> Result<SegmentReader<D::File>> {
        SegmentReader::near(&self.disk, log, &self.index, zxid)
    }

    /// Returns an iterator over the transactions after `after`, up to and including `until`. `until` must be
    /// durable.
    pub(crate) fn after(&self, after: Zxid, until: Zxid) -> Result<LogIter<D>> {
        let logs = names::logs(&self.disk, &self.dirs.log())?;
        let mut todo = names::logs_after(&logs, after).to_vec();
        todo.reverse();
        let snapshots = names::snapshots(&self.disk, &self.dirs.snap())?.iter().map(|s| s.zxid).collect();
        let log = self.clone();
        Ok(LogIter { log, todo, reader: None, at: after, skipped: None, started: false, snapshots, until })
    }
}

/// An iterator over encoded transactions.
pub struct LogIter<D: Disk> {
    log: LogReader<D>,
    /// Segments that have not been opened yet. They are stored newest first, so that `pop` returns the next
    /// one.
    todo: Vec<SegmentFile>,
    /// The open segment, and the zxid in its name.
    reader: Option<(SegmentReader<D::File>, Zxid)>,
    /// The last zxid that was yielded. Initially it is the zxid after which iteration starts.
    at: Zxid,
    /// The last zxid that was skipped while searching for the starting point.
    skipped: Option<Zxid>,
    /// Whether a transaction has been yielded yet.
    started: bool,
    /// The zxids of all snapshots, used to detect gaps in the log.
    snapshots: Vec<Zxid>,
    until: Zxid,
}

impl<D: Disk> LogIter<D> {
    /// Shorthand for [`LogReader::after`] on a new reader.
    #[cfg(test)]
    pub(crate) fn after(disk: &D, dirs: &Dirs, after: Zxid, until: Zxid) -> Result<LogIter<D>> {
        LogReader::new(disk.clone(), dirs.clone()).after(after, until)
    }

    /// Returns the zxid and the encoded bytes of the next transaction, or `None` once `until` has been
    /// returned.
    pub fn next_entry(&mut self) -> Result<Option<(Zxid, Vec<u8>)>> {
        self.read_next().inspect_err(|_| self.log.index.record_gap(self.at))
    }

    fn read_next(&mut self) -> Result<Option<(Zxid, Vec<u8>)>> {
        while self.at < self.until {
            let Some((reader, _)) = self.reader.as_mut() else {
                let Some(log) = self.todo.pop() else { break };
                self.reader = Some((self.log.open(&log, self.at)?, log.first));
                continue;
            };
            let Some(entry) = reader.next_entry()? else {
                self.close_segment()?;
                continue;
            };
            let zxid = entry.zxid;
            if zxid <= self.at {
                // Until the first transaction has been yielded, such a record lies at or before the starting
                // point. After that, it can only be a duplicate that ZooKeeper logged, and is ignored.
                if !self.started {
                    self.skipped = Some(zxid);
                }
                continue;
            }
            // If records were skipped, the last of them must be the starting point itself. Otherwise the
            // caller's last transaction is not part of this history.
            let in_place = follows(self.at, zxid) && self.skipped.is_none_or(|p| p == self.at);
            // `follows` accepts the first transaction of an epoch after any earlier zxid, so it cannot detect
            // a gap at an epoch change. A snapshot between the two zxids indicates such a gap: the server may
            // have received the transactions up to that snapshot from a leader without ever logging them.
            let bridged = self.snapshots.iter().any(|s| *s > self.at && *s < zxid);
            if !in_place || bridged {
                return Err(self.gap_error());
            }
            let bytes = entry.bytes.to_vec();
            self.at = zxid;
            (self.skipped, self.started) = (None, true);
            return Ok(Some((zxid, bytes)));
        }
        if self.at < self.until { Err(self.gap_error()) } else { Ok(None) }
    }

    /// Leaves a segment that has no more records. Fails if damage has ended it early, because the zxids would not
    /// show the gap if the next segment starts an epoch.
    fn close_segment(&mut self) -> Result<()> {
        if let Some((reader, name)) = &self.reader
            && self.todo.last().is_some_and(|next| Some(next.first) > self.at.next())
        {
            let marks = MarkFiles::load(&self.log.disk, &self.log.dirs).unwrap_or_default();
            if !has_reached_end(reader, marks.get(*name))? {
                return Err(self.gap_error());
            }
        }
        self.reader = None;
        Ok(())
    }

    fn gap_error(&self) -> StorageError {
        StorageError::unavailable(format!("the logs do not contain every transaction after {}", self.at))
    }
}
