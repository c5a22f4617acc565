//! Adapts a standalone server to the core loop. A transaction is committed as soon as it is durable on the
//! local disk.
//!
//! # Invariants
//!
//! * Only the `Durable` result of a sync commits a transaction.
//! * Sessions do not expire while service is suspended because the audit log cannot be written. Afterward the
//!   session tracker does not count that time against them.
//! * After a storage failure, no timeout is ever due.

use std::sync::Arc;

use super::snapshot_service::{PendingRestore, RestoreOutcome};
use super::state::ServerState;
use super::state_machine::StateMachine;
use crate::replica::{Conn, DiskDone, DiskOp, Input, Replica, Request, StorageState};
use crate::server::failure::ConfigNotSaved;
use crate::types::{Instant, Now};
use crate::zab::Proposal;

/// The state machine of a standalone server.
pub(crate) struct Standalone {
    replica: Replica,
    server: Arc<ServerState>,
    appends: Vec<Proposal>,
    failed: bool,
}

impl Standalone {
    /// Wraps a replica that holds the recovered database.
    pub(crate) fn new(replica: Replica, server: Arc<ServerState>) -> Standalone {
        Standalone { replica, server, appends: Vec::new(), failed: false }
    }

    fn set_storage_state(&mut self, state: StorageState) {
        self.failed |= state == StorageState::Failed;
        self.replica.handle_storage(state);
    }
}

impl StateMachine for Standalone {
    /// Every request that reaches the core loop depends on the disk anyway, so blocking on it delays nothing.
    const APPENDS_INLINE: bool = true;

    const SUPPORTS_RESTORE: bool = true;

    const ON_FAILURE: &'static str = "the server has stopped serving";
    const ON_LOW_SPACE: &'static str =
        "creates and writes that add data are refused, while reads, deletes and closing sessions still work";

    #[inline]
    fn handle_client(&mut self, input: Input, now: Now) {
        self.replica.handle(input, now);
    }

    fn handle_disk(&mut self, done: DiskDone, now: Now) {
        match done {
            DiskDone::Logged { durable, state, .. } => {
                if let Some(durable) = &durable {
                    self.replica.handle_durable(durable, now);
                }
                self.set_storage_state(state);
            }
            DiskDone::SpaceChanged(space) => self.replica.handle_free_space(space),
            DiskDone::Failed(_) => self.set_storage_state(StorageState::Failed),
            other => unreachable!("a standalone server only issues appends, but got {other:?}"),
        }
    }

    fn handle_timeout(&mut self, now: Now) {
        if self.server.is_suspended() {
            // Clients cannot keep their sessions alive now, so complete pending work without expiring any.
            self.replica.drain_requests(now);
        } else {
            self.replica.handle_timeout(now);
        }
    }

    fn poll_timeout(&self) -> Instant {
        match self.failed || self.server.is_suspended() {
            // Work in progress must complete even while service is suspended, because a restore may be
            // waiting for it.
            true if (self.replica.is_behind() || self.replica.is_admitting()) && !self.failed => {
                Instant::default()
            }
            true => Instant(u64::MAX),
            false => self.replica.poll_timeout(),
        }
    }

    fn take_disk_ops(&mut self, into: &mut Vec<DiskOp>) -> Result<(), ConfigNotSaved> {
        self.replica.take_appends(&mut self.appends);
        into.extend(self.appends.drain(..).map(DiskOp::Append));
        Ok(())
    }

    fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>) {
        self.replica.take_dirty_conns(into);
    }

    fn replica(&self) -> &Replica {
        &self.replica
    }

    fn assigns_zxids(&self) -> bool {
        true
    }

    fn in_process(&self) -> usize {
        self.replica.in_process()
    }

    fn abandon(&mut self, request: Request) {
        self.replica.abandon(request);
    }

    fn restore(&mut self, restoring: PendingRestore, now: Now) -> RestoreOutcome {
        restoring.execute(&mut self.replica, now)
    }
}
