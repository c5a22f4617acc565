//! The operations that a member submits to the disk thread, and their results.
//!
//! # Invariants
//!
//! * Operations are executed and answered in the order in which they were submitted. Consecutive appends
//!   share one result.
//! * A failed operation is answered with a single [`DiskDone::Failed`], and no later operation is executed.

use super::digest_state::Divergence;
use super::input::{RecoveredDatabase, StorageState};
use crate::disk::Durable;
use crate::lineage::{Conflict, Lineage};
use crate::types::room::FreeSpace;
use crate::types::session_secret::AutomaticSecret;
use crate::types::{Generation, LinkId, Zxid};
use crate::zab::{LogView, Proposal};
use std::path::PathBuf;

/// Why a copy for the operator could not be saved. The error comes from the storage layer, which this module
/// does not depend on.
pub(crate) type SaveError = Box<dyn std::error::Error + Send + Sync>;

/// An operation for the disk thread.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskOp {
    /// Appends a transaction to the log.
    Append(Proposal),
    /// Writes `acceptedEpoch`, which records that the member no longer accepts a leader of an earlier epoch.
    SetAcceptedEpoch(u32),
    /// Writes `currentEpoch`, which records that all earlier appends are part of this epoch's history.
    SetCurrentEpoch(u32),
    /// Saves a copy of the history, because a leader of the given generation is about to truncate or replace
    /// the history.
    Preserve(Generation),
    /// Prepares a place in which the files are kept for good, because the leader lacks some of their data. The operation
    /// that next replaces the files moves them there. If there is no room for that place, this and
    /// all later operations wait, as an append does.
    KeepFiles,
    /// Saves a copy of the history, which ends at this zxid and is about to be replaced by a snapshot. If no copy can be
    /// made, this acts like [`DiskOp::KeepFiles`], because the files would be the first to be deleted on a full disk.
    CopyOrKeepFiles(Zxid),
    /// Saves a copy of the history, which ends at this zxid, as a precaution. An error does not count as a disk
    /// failure.
    CopyHistory(Zxid),
    /// Saves these transactions, which are about to be removed from the log. An error does not count as a
    /// disk failure.
    SaveTail(Vec<Proposal>),
    /// Notes that the log is committed up to this zxid. The zxid is written later, without a sync, and the
    /// operation has no result.
    Committed(Zxid),
    /// Stores the lineage, before the transaction that begins its last span. The operation has no result.
    SaveLineage(Box<Lineage>),
    /// Records a conflict with another member's history, or that there is none. The operation does not wait
    /// for earlier ones, and has no result.
    SaveConflict(Option<Box<Conflict>>),
    /// Removes every transaction after this zxid, and reloads the database.
    Truncate(Zxid),
    /// Replaces all data with the snapshot that was received on this link.
    Install { link: LinkId },
    /// Looks up a learner's last zxid in the log.
    Find {
        /// The learner's link.
        link: LinkId,
        zxid: Zxid,
    },
    /// Saves the evidence of a divergence to a file. An error does not count as a disk failure.
    SaveDivergence(Box<Divergence>),
    /// Writes the automatic session secret. An error does not count as a disk failure.
    StoreSecret(Box<AutomaticSecret>),
    /// Reports where the log ends, after a role has ended. Appends that are still waiting for disk space are
    /// discarded, together with all operations between them and this one.
    Settle,
}

/// What a reloaded tree was built from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TreeSource {
    /// The local snapshot and log.
    Files,
    /// The local snapshot and log, but the result does not match the last digest in the log.
    MismatchingFiles,
    /// A snapshot that was received and installed.
    Snapshot,
}

const _: () = assert!(size_of::<DiskOp>() <= 48, "every transaction passes through several queues of these");

/// The result of a [`DiskOp`].
#[derive(Debug)]
pub enum DiskDone {
    /// The result of one or more appends.
    Logged {
        /// The zxid up to which the log is now durable, or `None` if that has not advanced.
        durable: Option<Durable<Zxid>>,
        /// The condition of the disk. While it is full, appends and all later operations wait.
        state: StorageState,
        /// Whether a snapshot is due. If so, a new log file has been started for it.
        snapshot_due: bool,
        /// The number of transactions and the number of bytes that were written.
        written: (u64, u64),
        /// The number of transactions or other operations that are still waiting for disk space.
        waiting: usize,
    },
    /// The free space has crossed a threshold, or has been measured for the first time. This answers no operation.
    SpaceChanged(FreeSpace),
    /// The result of [`DiskOp::SetAcceptedEpoch`].
    AcceptedEpochSet(Durable<u32>),
    /// The result of [`DiskOp::SetCurrentEpoch`].
    CurrentEpochSet(Durable<u32>),
    /// The result of [`DiskOp::Truncate`] or [`DiskOp::Install`].
    Reloaded {
        /// The new end of the log. After a truncation, this is lower than the requested zxid if the log did
        /// not contain that transaction.
        last: Durable<Zxid>,
        /// The database at that point.
        recovered: Box<RecoveredDatabase>,
        /// The last transactions of the log, oldest first. Empty after a snapshot was installed.
        window: Vec<Proposal>,
        source: TreeSource,
    },
    /// The result of a [`DiskOp::Truncate`] that changed nothing, because the history up to the requested
    /// zxid cannot be rebuilt from the files on disk. ZooKeeper exits with status 13 in this case.
    NotTruncated(String),
    /// The result of [`DiskOp::Find`].
    Found {
        /// The learner's link.
        link: LinkId,
        view: LogView,
    },
    /// The result of [`DiskOp::SaveDivergence`]: the path of the file.
    DivergenceSaved(Result<PathBuf, SaveError>),
    /// The result of [`DiskOp::Preserve`]: the path of the copy.
    Preserved(PathBuf),
    /// The result of [`DiskOp::KeepFiles`]: the directory to which the files will be moved.
    FilesKept(PathBuf),
    /// The result of [`DiskOp::CopyOrKeepFiles`]: the path of the copy, or the directory for the files.
    FilesCopiedOrKept(PathBuf),
    /// One of these two operations, or the installation after it, has begun to wait. A [`DiskDone::Logged`] that reports a full disk follows.
    FilesNotKept(SaveError),
    /// The result of [`DiskOp::CopyHistory`]: the path of the copy.
    HistoryCopied(Result<PathBuf, SaveError>),
    /// The result of [`DiskOp::SaveTail`]: the path of the saved transactions.
    TailSaved(Result<PathBuf, SaveError>),
    /// The result of [`DiskOp::StoreSecret`].
    SecretStored(Result<Box<Durable<AutomaticSecret>>, SaveError>),
    /// The result of [`DiskOp::Settle`].
    Settled {
        /// The end of the log. No write is in flight.
        last: Durable<Zxid>,
    },
    /// A write, a sync or a reload failed. Nothing can be made durable from now on.
    Failed(String),
}
