//! What the core loop drives: a standalone server, or a member of an ensemble.
//!
//! # Invariants
//!
//! * Messages go in by `handle_*`. After each batch the loop takes what came of them: disk operations
//!   first, in the order in which they were made, then the connections that have replies.
//! * A [`StateMachine::poll_timeout`] in the past means unfinished work: the loop takes the messages
//!   that wait, calls [`StateMachine::handle_timeout`] again, and does not sleep before.

use std::sync::Arc;
use std::vec::IntoIter;

use super::backlog::TimeSlice;
use super::snapshot_service::{Restored, Restoring};
use crate::peer::Packet;
use crate::replica::member::MemberInput;
use crate::replica::{Conn, DiskDone, DiskOp, Input, Node, Request};
use crate::types::{Instant, LinkId, Now};

/// A server without its threads.
pub trait StateMachine: Send {
    /// May the core thread write the log itself while the disk is at rest? That saves a thread switch
    /// a write, and is right only where nothing that passes the core can go on without the disk.
    const APPENDS_INLINE: bool;

    /// Can an administrator replace its state? That of a member is the ensemble's.
    const RESTORES: bool;

    /// What a storage that failed means, for the log.
    const ON_FAILURE: &'static str;

    /// Takes an input of a client.
    fn handle_client(&mut self, input: Input, now: Now);

    /// The disk has answered.
    fn handle_disk(&mut self, done: DiskDone, now: Now);

    /// Takes what the connections between members tell. A standalone server has none.
    fn handle_member(&mut self, _input: MemberInput, _now: Now) {}

    /// Takes packets of another member, until the budget is spent; the others are left.
    fn handle_packets(&mut self, _: LinkId, _packets: &mut IntoIter<Packet>, _: &TimeSlice, _now: Now) {}

    /// Does what is due, in portions: one a call.
    fn handle_timeout(&mut self, now: Now);

    /// When to call [`StateMachine::handle_timeout`] at the latest.
    fn poll_timeout(&self) -> Instant;

    /// Moves disk operations behind `into`. Whatever else is wanted is carried out before.
    ///
    /// # Errors
    ///
    /// The server cannot go on: none of the operations may be carried out.
    fn take_disk_ops(&mut self, into: &mut Vec<DiskOp>) -> Result<(), String>;

    /// Everything of the batch is on its way.
    fn batch_done(&mut self) {}

    /// Moves the connections with replies behind `into`, each once.
    fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>);

    /// The replicated state.
    fn node(&self) -> &Node;

    /// Does this server hand out transaction numbers?
    fn assigns_zxids(&self) -> bool;

    /// Requests and transactions that are not worked off.
    fn in_process(&self) -> usize;

    /// Forgets a request that will not be answered.
    fn abandon(&mut self, request: Request);

    /// Replaces the state, while nothing is under way; called where [`StateMachine::RESTORES`] says so.
    fn restore(&mut self, restoring: Restoring, _now: Now) -> Restored {
        restoring.refuse("this is a member of an ensemble")
    }
}
