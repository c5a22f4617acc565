//! Connects quorum links to the disk: stores incoming snapshots, and streams snapshots and log ranges to
//! learners.
//!
//! # Invariants
//!
//! * A complete snapshot is queued for the disk thread before the core loop is notified, so the disk thread
//!   already has the snapshot when the core loop asks to install it.
//! * This code reads and writes files and frees whole trees, so it must not run on a thread that serves
//!   connections.

use std::io;
use std::sync::Arc;
use std::sync::mpsc;

use bytes::BytesMut;
use tracing::warn;

use crate::disk::Disk;
use crate::disk_worker::{
    BackgroundWork, LogSender, SnapshotReceiveError, SnapshotReceiver, SnapshotSendError, SnapshotSender,
};
use crate::limits::SNAPSHOT_STEP;
use crate::net::quorum::{Chunks, Staging, StagingProvider, StreamError};
use crate::os::clock;
use crate::replica::DiskDone;
use crate::server::runtime::disk_thread::{DiskService, DiskWork};
use crate::server::runtime::dispose::dispose;
use crate::server::runtime::slow_syncs::SlowSyncs;
use crate::storage::{Dirs, LogReader, StorageError, StorageRules};
use crate::tree::TreeConfig;
use crate::types::{Instant, LinkId, Zxid};

/// Stores the snapshots that a member receives.
pub(crate) struct MemberStore<D: Disk> {
    pub medium: D,
    pub dirs: Dirs,
    /// Settings for writing the snapshot file.
    pub rules: StorageRules,
    /// Settings for the tree that is rebuilt from the snapshot.
    pub tree: TreeConfig,
    /// The disk thread, which takes over each complete snapshot.
    pub disk: Arc<DiskService<D>>,
}

impl<D: Disk + Sync> StagingProvider for MemberStore<D> {
    fn receive(&self, link: LinkId, zxid: Zxid) -> Box<dyn Staging> {
        let dir = self.dirs.snap();
        let receiver = SnapshotReceiver::begin(&self.medium, &dir, &self.rules, self.tree, link, zxid);
        Box::new(IncomingSnapshot { receiver: Some(receiver), link, disk: Arc::clone(&self.disk) })
    }
}

/// A snapshot that is being received over a link.
struct IncomingSnapshot<D: Disk> {
    /// `None` once the snapshot is complete. An error from creating the file is stored here and reported by
    /// `feed`.
    receiver: Option<Result<SnapshotReceiver<D>, StorageError>>,
    link: LinkId,
    disk: Arc<DiskService<D>>,
}

impl<D: Disk> Staging for IncomingSnapshot<D> {
    fn feed(&mut self, from: &mut BytesMut) -> Result<bool, StreamError> {
        let complete = match &mut self.receiver {
            Some(Ok(receiver)) => receiver.feed(from),
            Some(Err(e)) => Err(SnapshotReceiveError::Disk(e.clone())),
            None => return Ok(true),
        };
        let complete = complete.map_err(|e| self.report_failure(e))?;
        if !complete {
            return Ok(false);
        }
        if let Some(Ok(receiver)) = self.receiver.take() {
            let staged = receiver.finish().map_err(|e| self.report_failure(e))?;
            self.disk.inbox.push(DiskWork::Stage(self.link, Box::new(staged)));
        }
        Ok(true)
    }
}

impl<D: Disk> Drop for IncomingSnapshot<D> {
    /// If the link was lost, the receiver holds a partly built tree, which may take long to free.
    fn drop(&mut self) {
        if let Some(Ok(receiver)) = self.receiver.take() {
            dispose(receiver);
        }
    }
}

impl<D: Disk> IncomingSnapshot<D> {
    /// Returns the reason with which the link is closed. If the cause is a disk error, also reports it to the
    /// disk thread.
    fn report_failure(&self, why: SnapshotReceiveError) -> StreamError {
        if let SnapshotReceiveError::Disk(e) = &why {
            self.disk.inbox.push(DiskWork::NotReceived(e.clone()));
        }
        why.into()
    }
}

/// Spawns the threads for slow work that must not delay the disk thread: searching the log for a learner's
/// position, freeing abandoned snapshots, and syncing checkpoints and marks.
///
/// Returns a function that submits work. Results for the member are passed to `on_done`. The threads exit when
/// the returned function is dropped.
///
/// # Errors
///
/// Fails if a thread cannot be spawned.
pub(crate) fn background_thread<D: Disk>(
    on_done: impl Fn(DiskDone) + Send + 'static,
    slow_syncs: Arc<SlowSyncs>,
) -> io::Result<impl Fn(BackgroundWork<D>) + Send + 'static> {
    let (sender, receiver) = mpsc::channel::<BackgroundWork<D>>();
    let run = move || {
        let mut logged = String::new();
        for work in receiver {
            let (answer, failure) = work.run();
            // A learner may retry many times, so do not log the same failure twice in a row.
            if let Some(why) = failure.map(|e| e.to_string()).filter(|why| *why != logged) {
                warn!("{why}; learners that need this part of the log will be sent a snapshot instead");
                logged = why;
            }
            answer.into_iter().for_each(&on_done);
        }
    };
    std::thread::Builder::new().name("log background".to_owned()).spawn(run)?;
    // Checkpoints and marks have a thread of their own, because a learner's search must not wait for a sync.
    let (checkpoints, receiver) = mpsc::channel::<(BackgroundWork<D>, Instant)>();
    let run = move || {
        for (work, requested) in receiver {
            slow_syncs.wait(requested);
            work.run();
        }
    };
    std::thread::Builder::new().name("checkpoint".to_owned()).spawn(run)?;
    Ok(move |work| match work {
        BackgroundWork::Checkpoint(_) | BackgroundWork::SyncMark(_) => {
            drop(checkpoints.send((work, clock::mono())))
        }
        BackgroundWork::Search(_) | BackgroundWork::Free(_) => drop(sender.send(work)),
    })
}

/// Streams a snapshot to a learner. Holds `None` if the database was replaced before the transfer could
/// begin.
pub(crate) struct SnapshotChunks(pub Option<SnapshotSender>);

impl Chunks for SnapshotChunks {
    fn next(&mut self, out: &mut Vec<u8>) -> Result<bool, StreamError> {
        let Some(sender) = &mut self.0 else { return Err(SnapshotSendError::Replaced.into()) };
        Ok(sender.chunk(SNAPSHOT_STEP, out)?)
    }
}

/// Streams a range of the transaction log to a learner. The log is opened by the first call to `next`, so
/// that the core loop does no file I/O for it.
pub(crate) struct LogChunks<D: Disk> {
    pub log: LogReader<D>,
    /// The last zxid that the learner already has.
    pub after: Zxid,
    /// The last zxid to send.
    pub upto: Zxid,
    /// `None` until the log has been opened.
    pub sender: Option<LogSender<D>>,
}

impl<D: Disk> Chunks for LogChunks<D> {
    fn next(&mut self, out: &mut Vec<u8>) -> Result<bool, StreamError> {
        let sender = match self.sender.take() {
            Some(sender) => sender,
            None => LogSender::open(&self.log, self.after, self.upto)?,
        };
        Ok(self.sender.insert(sender).chunk(SNAPSHOT_STEP, out)?)
    }
}
