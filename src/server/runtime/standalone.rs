//! A standalone server as the core loop sees it: a node that commits what its own disk holds.
//!
//! # Invariants
//!
//! * A transaction is committed by the proof of its sync, and by nothing else.
//! * While nothing is served for want of the audit log, sessions stand still; the tracker then gives
//!   back the time.
//! * Once the storage has failed nothing is due any more.

use std::sync::Arc;

use super::snapshot_service::{Restored, Restoring};
use super::state_machine::StateMachine;
use crate::replica::{Conn, DiskDone, DiskOp, Input, Node, Request, StorageState};
use crate::server::clients::front::Front;
use crate::types::{Instant, Now};
use crate::zab::Proposal;

/// A node alone.
pub struct Standalone {
    node: Node,
    front: Arc<Front>,
    appends: Vec<Proposal>,
    failed: bool,
}

impl Standalone {
    /// A server that goes on with this node.
    pub fn new(node: Node, front: Arc<Front>) -> Standalone {
        Standalone { node, front, appends: Vec::new(), failed: false }
    }

    fn storage_is(&mut self, state: StorageState) {
        self.failed |= state == StorageState::Failed;
        self.node.handle_storage(state);
    }
}

impl StateMachine for Standalone {
    /// Every request that is not answered by the thread of its connection needs the disk.
    const APPENDS_INLINE: bool = true;

    const RESTORES: bool = true;

    const ON_FAILURE: &'static str = "serving stops";

    #[inline]
    fn handle_client(&mut self, input: Input, now: Now) {
        self.node.handle(input, now);
    }

    fn handle_disk(&mut self, done: DiskDone, now: Now) {
        match done {
            DiskDone::Logged { durable, state, .. } => {
                if let Some(durable) = &durable {
                    self.node.handle_durable(durable, now);
                }
                self.storage_is(state);
            }
            DiskDone::Failed(_) => self.storage_is(StorageState::Failed),
            other => unreachable!("a standalone server asks the disk for appends alone: {other:?}"),
        }
    }

    fn handle_timeout(&mut self, now: Now) {
        if self.front.is_suspended() {
            self.node.drain_requests(now);
        } else {
            self.node.handle_timeout(now);
        }
    }

    fn poll_timeout(&self) -> Instant {
        match self.failed || self.front.is_suspended() {
            // What is under way ends also while nobody is served: a restore waits for it.
            true if (self.node.is_behind() || self.node.is_admitting()) && !self.failed => Instant::default(),
            true => Instant(u64::MAX),
            false => self.node.poll_timeout(),
        }
    }

    fn take_disk_ops(&mut self, into: &mut Vec<DiskOp>) -> Result<(), String> {
        self.node.take_appends(&mut self.appends);
        into.extend(self.appends.drain(..).map(DiskOp::Append));
        Ok(())
    }

    fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>) {
        self.node.take_dirty_conns(into);
    }

    fn node(&self) -> &Node {
        &self.node
    }

    fn assigns_zxids(&self) -> bool {
        true
    }

    fn in_process(&self) -> usize {
        self.node.in_process()
    }

    fn abandon(&mut self, request: Request) {
        self.node.abandon(request);
    }

    fn restore(&mut self, restoring: Restoring, now: Now) -> Restored {
        restoring.carry_out(&mut self.node, now)
    }
}
