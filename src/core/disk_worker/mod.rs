//! Executes the disk operations that the replicated state machine requests, using the storage layer.
//!
//! This module starts no threads itself and reads no clock. The server runs a [`LogWorker`] on its disk
//! thread and a [`SnapshotJob`] on its snapshot thread, and the simulator runs the same code in virtual time.
//! A [`MemberWorker`] wraps the log worker and adds the other operations of an ensemble member, such as
//! writing epochs and truncating the log. [`SnapshotSender`], [`SnapshotReceiver`] and [`LogSender`] transfer
//! snapshots and log ranges between members.
//!
//! # Invariants
//!
//! * Transactions are appended in the order in which they were submitted. A zxid is reported as durable only
//!   if a completed sync covered it.
//! * A snapshot contains only transactions that have been applied to the tree. The log is rolled before a
//!   snapshot is taken, so that old log files can be purged together with old snapshots.
//! * A full disk loses nothing. Transactions that could not be written are kept and retried.
//! * A snapshot received from a leader does not replace any local data until it is complete.

mod assemble;
mod checkpoint;
mod exact;
mod history_lock;
mod lineage;
mod load;
mod member;
mod policy;
mod receive;
mod search;
mod send;
mod snapshot;
mod worker;

#[cfg(test)]
mod tests;

pub use history_lock::HistoryLock;
pub use load::{LoadProgress, MemberFiles, start_member_with_progress, start_with_progress};
pub use load::{LoadedDatabase, start, start_member};
pub use member::BackgroundWork;
pub use member::{MemberWorker, MemberWorkerConfig};
pub use policy::SnapshotPolicy;
pub use receive::StagedSnapshot;
pub use receive::{SnapshotReceiveError, SnapshotReceiver};
pub use send::SnapshotSender;
pub use send::{LogSender, SnapshotSendError};
pub use snapshot::SnapshotJob;
pub use worker::LogWorker;
