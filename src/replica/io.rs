//! The operations that a member hands to the disk thread, and their results.
//!
//! # Invariants
//!
//! * Operations are carried out and answered in the order in which they were made. Consecutive appends share one answer.
//! * An operation that failed is answered by [`DiskDone::Failed`], once, and nothing after it is carried out.

use super::digest_state::Divergence;
use super::input::{Recovered, StorageState};
use crate::disk::Durable;
use crate::types::{Generation, LinkId, Zxid};
use crate::zab::{LogView, Proposal};
use std::path::PathBuf;

/// An operation of the disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskOp {
    /// Log a transaction after all earlier ones.
    Append(Proposal),
    /// Record that the member accepts no leader of an earlier epoch (`acceptedEpoch`).
    Accepted(u32),
    /// Adopt the history of this epoch (`currentEpoch`): all earlier appends belong to it.
    Current(u32),
    /// Copy the history aside, because a leader of this generation is about to cut or replace it.
    Preserve(Generation),
    /// Copy the history aside, which ends at this zxid, because the leader may lack committed transactions of it.
    Copy(Zxid),
    /// Like [`DiskOp::Copy`], as a precaution. Failing to make the copy is no failure of the disk.
    CopyIfPossible(Zxid),
    /// Save these transactions, which are about to be removed from the log. Failing to do so is no failure of the disk.
    KeepTail(Vec<Proposal>),
    /// The log is committed up to here. This is recorded later, without a sync, and is not answered.
    Committed(Zxid),
    /// Remove every transaction after this zxid, and load the database again.
    Truncate(Zxid),
    /// Replace all data with the snapshot that was received on this link.
    Install { link: LinkId },
    /// Look up a learner's last zxid in the log.
    Find {
        /// The learner's link.
        link: LinkId,
        zxid: Zxid,
    },
    /// Save the evidence of a divergence beside the data. Failing to do so is no failure of the disk.
    Keep(Box<Divergence>),
    /// Report where the log ends, after a role has ended. Appends that still wait for disk space are given up, together
    /// with the operations between them and this one.
    Settle,
}

/// The answer to an operation.
#[derive(Debug)]
pub enum DiskDone {
    /// To appends.
    Logged {
        /// Proof for everything up to here, if anything new became durable.
        durable: Option<Durable<Zxid>>,
        /// While the disk is full, appends and all later operations wait.
        state: StorageState,
        /// A snapshot is due; the log was rolled for it.
        snapshot_due: bool,
        /// Transactions and bytes that were written.
        written: (u64, u64),
        /// Transactions, or other operations, that still wait for room.
        waiting: usize,
    },
    /// To [`DiskOp::Accepted`].
    Accepted(Durable<u32>),
    /// To [`DiskOp::Current`].
    Current(Durable<u32>),
    /// To [`DiskOp::Truncate`] and [`DiskOp::Install`].
    Reloaded {
        /// The new end of the log. After a truncation this is before the requested zxid if the log did not have that
        /// transaction.
        last: Durable<Zxid>,
        /// The database at that point.
        recovered: Box<Recovered>,
        /// The last transactions of the log, oldest first; empty after an installed snapshot.
        window: Vec<Proposal>,
    },
    /// To [`DiskOp::Truncate`], when the history up to there cannot be rebuilt from what the disk
    /// holds: nothing was changed. ZooKeeper exits with 13.
    NotTruncated(String),
    /// To [`DiskOp::Find`].
    Found {
        /// The learner's link.
        link: LinkId,
        view: LogView,
    },
    /// To [`DiskOp::Keep`]: where the evidence is, or why it could not be kept.
    Kept(Result<PathBuf, String>),
    /// To [`DiskOp::Preserve`] and [`DiskOp::Copy`]: where the copy is.
    Preserved(PathBuf),
    /// To [`DiskOp::KeepTail`] and [`DiskOp::CopyIfPossible`]: where the transactions are, or why they could not be saved.
    TailKept(Result<PathBuf, String>),
    /// To [`DiskOp::Settle`].
    Settled {
        /// The end of the log. No write is in flight.
        last: Durable<Zxid>,
    },
    /// A write, a sync or a reload failed: nothing can be made durable any more.
    Failed(String),
}
