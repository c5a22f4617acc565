//! Work whose duration depends on the size of the log or the tree. It runs on another thread so that it does
//! not delay log writes.

use super::receive::StagedSnapshot;
use super::search::LogSearch;
use crate::disk::Disk;
use crate::replica::DiskDone;
use crate::storage::StorageError;

/// A task that the disk thread hands to a background thread.
pub(crate) enum BackgroundWork<D: Disk> {
    /// Look up a learner's last zxid in the log.
    Search(LogSearch<D>),
    /// Free a received snapshot that is no longer needed.
    Free(Box<StagedSnapshot<D>>),
}

impl<D: Disk> BackgroundWork<D> {
    /// Runs the task. Returns the completion to pass to the member, if there is one, and the error if a
    /// search failed.
    pub(crate) fn run(self) -> (Option<DiskDone>, Option<StorageError>) {
        match self {
            BackgroundWork::Search(search) => {
                let (found, failure) = search.run();
                (Some(found), failure)
            }
            BackgroundWork::Free(staged) => {
                drop(staged);
                (None, None)
            }
        }
    }
}
