//! Looks up a learner's last zxid in the log, so that the leader can choose between DIFF, TRUNC and SNAP.
//!
//! A search can run on any thread. It should not run on the disk thread, because the first search in a log
//! file after a start can take seconds.
//!
//! A search only reads the log, and its failure is not a storage failure. A failed search reports that
//! nothing was found, and the learner is then sent a snapshot.

use crate::disk::Disk;
use crate::replica::DiskDone;
use crate::storage::mark::SegmentMark;
use crate::storage::{LogReader, Result, Storage, StorageError};
use crate::types::{LinkId, Zxid};
use crate::zab::LogView;

/// Bytes of log that a learner with held client connections is sent instead of a smaller snapshot. A busy ensemble
/// writes this much during the few seconds of a hold.
const LOG_FOR_HELD_CLIENTS_BYTES: u64 = 64 << 20;

/// A prepared search that is ready to run.
pub struct LogSearch<D: Disk> {
    log: LogReader<D>,
    marks: Vec<SegmentMark>,
    until: Zxid,
    link: LinkId,
    zxid: Zxid,
    snapshot_size_factor: Option<f64>,
}

impl<D: Disk> LogSearch<D> {
    /// Prepares a search for `zxid`, the last zxid of the learner on `link`. The search covers only the part
    /// of the log that is durable now.
    pub(super) fn new(
        storage: &Storage<D>,
        link: LinkId,
        zxid: Zxid,
        snapshot_size_factor: Option<f64>,
    ) -> LogSearch<D> {
        let log = storage.reader();
        let marks = storage.marks().to_vec();
        let until = storage.last();
        LogSearch { log, marks, until, link, zxid, snapshot_size_factor }
    }

    /// Runs the search. Returns the completion to pass to the member, and the error if the search failed.
    pub(crate) fn run(&self) -> (DiskDone, Option<StorageError>) {
        let (view, failure) = match self.search() {
            Ok(view) => (view, None),
            Err(e) => (LogView { floor: None, next: None, affordable: false, is_short: false }, Some(e)),
        };
        (DiskDone::Found { link: self.link, view }, failure)
    }

    fn search(&self) -> Result<LogView> {
        let found = self.log.position(&self.marks, self.zxid, self.until)?;
        // Sending the log is worthwhile only if the missing part is small compared to a snapshot.
        let affordable = match self.snapshot_size_factor {
            None => false,
            // ZooKeeper treats a size limit of 0 as unlimited.
            Some(factor) => match (self.log.newest_snapshot_len()? as f64 * factor) as u64 {
                0 => true,
                bound => found.bytes <= bound,
            },
        };
        let is_short = self.snapshot_size_factor.is_some() && found.bytes <= LOG_FOR_HELD_CLIENTS_BYTES;
        Ok(LogView { floor: found.floor, next: found.next, affordable, is_short })
    }
}
