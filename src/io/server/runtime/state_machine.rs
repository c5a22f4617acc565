//! The interface between the core loop and the logic of a standalone server or an ensemble member.
//!
//! The loop passes messages in through the `handle_*` methods. After each batch it collects the output: first
//! the disk operations, in the order in which they were produced, and then the connections that have replies.
//!
//! If [`StateMachine::poll_timeout`] returns a time in the past, work is unfinished. The loop then handles
//! any queued messages and calls [`StateMachine::handle_timeout`] again without sleeping.

use std::sync::Arc;
use std::vec::IntoIter;

use super::lanes::TimeSlice;
use super::snapshot_service::{PendingRestore, RestoreError, RestoreOutcome};
use crate::member::MemberInput;
use crate::peer_proto::Packet;
use crate::replica::{Conn, DiskDone, DiskOp, Input, Replica, Request};
use crate::server::failure::ConfigNotSaved;
use crate::types::{Instant, LinkId, Now};

/// The logic of a server, as driven by the core loop.
pub(crate) trait StateMachine: Send {
    /// Whether the core thread may write the log itself while the disk is idle. This saves a thread switch
    /// per write, but is appropriate only if none of the core loop's work can proceed without the disk.
    const APPENDS_INLINE: bool;

    /// Whether an administrator can replace the database at run time. A member cannot allow that, because its
    /// data must match the rest of the ensemble.
    const SUPPORTS_RESTORE: bool;

    /// The consequence of a storage failure, as stated in the log message.
    const ON_FAILURE: &'static str;

    /// The consequence of a full or nearly full disk, as stated in the log message.
    const ON_LOW_SPACE: &'static str;

    /// Handles input from a client.
    fn handle_client(&mut self, input: Input, now: Now);

    /// Handles the result of a disk operation.
    fn handle_disk(&mut self, done: DiskDone, now: Now);

    /// Handles an event from the election or quorum network. A standalone server gets none.
    fn handle_member(&mut self, _input: MemberInput, _now: Now) {}

    /// Handles packets from another member until the time slice is used up. Unhandled packets stay in the
    /// iterator.
    fn handle_packets(&mut self, _: LinkId, _packets: &mut IntoIter<Packet>, _: &TimeSlice, _now: Now) {}

    /// Does one bounded step of the work that is due.
    fn handle_timeout(&mut self, now: Now);

    /// Returns the latest time at which [`StateMachine::handle_timeout`] must be called.
    fn poll_timeout(&self) -> Instant;

    /// Appends the pending disk operations to `into`. All other outputs, such as packets, are executed before
    /// this returns.
    ///
    /// # Errors
    ///
    /// The server cannot continue, and none of the operations may be executed.
    fn take_disk_ops(&mut self, into: &mut Vec<DiskOp>) -> Result<(), ConfigNotSaved>;

    /// Called after the batch's packets and disk operations have been dispatched.
    fn batch_done(&mut self) {}

    /// Appends each connection that has new replies to `into`, once.
    fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>);

    /// Returns the replica, which holds the replicated state.
    fn replica(&self) -> &Replica;

    /// Returns whether this server assigns zxids, as a leader or a standalone server does.
    fn assigns_zxids(&self) -> bool;

    /// Returns the number of requests and transactions that are still being processed.
    fn in_process(&self) -> usize;

    /// Discards a request that will not be answered.
    fn abandon(&mut self, request: Request);

    /// Replaces the database. Called only if [`StateMachine::SUPPORTS_RESTORE`] is set and nothing is in
    /// flight.
    fn restore(&mut self, restoring: PendingRestore, _now: Now) -> RestoreOutcome {
        restoring.refuse(RestoreError::EnsembleMember)
    }
}
