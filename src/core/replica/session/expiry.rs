//! Closes sessions that have timed out, and deletes empty containers and expired TTL nodes (ZooKeeper's
//! `ContainerManager`).
//!
//! # Invariants
//!
//! * Only the leader or a standalone server decides that a global session has expired, using its own
//!   monotonic clock. The close is an ordinary transaction. A learner expires only its local sessions.
//! * Each step examines a bounded number of sessions and znodes, and proposes a bounded number of
//!   transactions.
//! * The number of these closes and deletes in flight is bounded too, so that a client's write never has to
//!   wait for thousands of them.

use super::local;
use super::table::SessionRegistry;
use crate::limits::{REAPED_AT_ONCE, REAPED_IN_FLIGHT};
use crate::replica::apply::Applier;
use crate::replica::context::Context;
use crate::replica::input::StorageState;
use crate::replica::observe::{Event, SessionEvent};
use crate::replica::propose::WriteQueue;
use crate::replica::request::TxnSource;
use crate::replica::shared::Shared;
use crate::replica::work::{AT_ONCE, Budget};
use crate::tree::ExpiryScan;
use crate::types::{Instant, SessionEnd, SessionId, Zxid, mutant};
use std::collections::VecDeque;

/// Maximum number of sessions that one step checks for expiry. The rest is checked in later steps.
const SESSIONS_AT_ONCE: usize = 1024;

/// Maximum number of container and TTL nodes that one step of the expiry scan examines.
const EXPIRY_SCAN_NODES: usize = 2048;

/// Number of expired container and TTL nodes that may be queued for deletion. The expiry scan pauses while
/// the queue is this long.
const EXPIRED_NODES_LISTED: usize = 16_384;

/// Finds expired sessions and znodes, and keeps them until their removal can be proposed. A new instance is
/// created whenever the server's role changes.
#[derive(Debug)]
pub(crate) struct Expirer {
    /// Expired sessions whose close has not been proposed yet.
    sessions: VecDeque<SessionId>,
    /// The position of the scan for empty containers and expired TTL nodes, while a scan is in progress.
    scan: Option<ExpiryScan>,
    next_scan: Instant,
    /// Paths that the scan has found and whose deletion has not been proposed yet.
    nodes: VecDeque<String>,
    /// The earliest time for the next delete, which enforces `znode.container.maxPerMinute`.
    next_delete: Instant,
    /// The zxids of the last [`REAPED_IN_FLIGHT`] deletes, oldest first.
    deletes: VecDeque<Zxid>,
}

impl Expirer {
    pub(crate) fn new(shared: &Shared, now: Instant) -> Expirer {
        Expirer {
            sessions: VecDeque::new(),
            scan: None,
            next_scan: now + shared.config.container_interval,
            nodes: VecDeque::new(),
            next_delete: now,
            deletes: VecDeque::new(),
        }
    }

    /// Queues sessions to be closed as if they had expired.
    pub(crate) fn close_sessions(&mut self, sessions: impl IntoIterator<Item = SessionId>) {
        self.sessions.extend(sessions);
    }

    /// Returns when [`Expirer::expire_sessions`] must run next.
    pub(crate) fn sessions_due(&self, shared: &Shared, sessions: &SessionRegistry) -> Instant {
        let tracker = shared.sessions.lock();
        if self.sessions.is_empty() {
            tracker.next_check()
        } else if sessions.may_close() {
            AT_ONCE
        } else {
            // Too many closes are in flight, and only a commit can change that. Until then, wake up once per
            // tick to poll the tracker.
            tracker.next_tick()
        }
    }

    /// Returns when [`Expirer::expire_nodes`] must run next, or `None` if it has to wait for a commit.
    /// `applied` is the last applied zxid.
    pub(crate) fn nodes_due(&self, applied: Zxid) -> Option<Instant> {
        if self.scan.is_some() && self.nodes.len() < EXPIRED_NODES_LISTED {
            Some(AT_ONCE)
        } else if self.nodes.is_empty() {
            Some(self.next_scan)
        } else {
            self.may_delete(applied).then_some(self.next_delete)
        }
    }

    /// Polls the session tracker without expiring anything, for turns in which no session can be closed.
    ///
    /// If a check comes more than a tick late, the tracker concludes that the server was paused and restarts
    /// every timeout. Without this call, a busy server might never expire a session.
    pub(crate) fn poll_tracker(cx: &Context<'_>) {
        take_expired(cx, 0);
    }

    /// Finds expired sessions, and proposes as many closes as the budget and the limit on closes in flight
    /// allow.
    pub(crate) fn expire_sessions(
        &mut self,
        cx: &mut Context<'_>,
        write_queue: &mut WriteQueue,
        applier: &mut Applier,
        budget: Budget,
    ) {
        // Without a working disk or a role, no close could be logged.
        if cx.storage == StorageState::Failed || cx.role.is_looking() {
            return;
        }
        // Take more expired sessions only when the previous batch has been proposed. The tracker is polled in
        // either case, for the reason given at `poll_tracker`.
        let expired = take_expired(cx, if self.sessions.is_empty() { SESSIONS_AT_ONCE } else { 0 });
        cx.meter.charge(expired.len() as u64);
        // The tracker has marked these sessions as closing. Their clients can no longer use or resume them,
        // even if the close is proposed only in a later step.
        for id in expired {
            let conn = cx.sessions.holder(id).map(|conn| &**conn);
            cx.shared.note(&Event::Session { id, event: SessionEvent::Expired, conn });
            let silent_since = cx.shared.sessions.lock().get(id).map(|session| session.heard);
            cx.shared.note(&Event::Ending { id, cause: SessionEnd::Expired, silent_since });
            // A local session ends immediately. A global session needs a transaction, so it waits for the
            // loop below.
            if !local::end(cx, id) && cx.role.proposes() {
                self.sessions.push_back(id);
            }
        }

        let budget = if mutant::on("crowd-ends-at-once") { Budget::UNLIMITED } else { budget };
        // Many sessions can expire together, for example when a rack loses power. Stop when the budget is
        // spent, when another request has reserved the next zxid, or when too many closes are in flight.
        // Closing a session with many ephemerals takes several steps, and reserves the zxid until it is
        // proposed.
        while !cx.meter.is_spent(budget)
            && !write_queue.is_open()
            && cx.sessions.may_close()
            && let Some(id) = self.sessions.pop_front()
        {
            write_queue.close_session(cx, applier, id, 0, TxnSource::Own, None);
        }
    }

    /// Finds and deletes empty containers and expired TTL nodes.
    pub(crate) fn expire_nodes(
        &mut self,
        cx: &mut Context<'_>,
        write_queue: &mut WriteQueue,
        applier: &mut Applier,
    ) {
        if cx.storage == StorageState::Failed || !cx.role.proposes() {
            return;
        }
        self.scan(cx);
        for _ in 0..REAPED_AT_ONCE {
            if cx.now.mono < self.next_delete || !self.may_delete(applier.last()) {
                return;
            }
            let Some(path) = self.nodes.pop_front() else { return };
            // Advance from the scheduled time rather than from now, so that a late turn does not lower the
            // rate.
            self.next_delete = self.next_delete + cx.shared.config.container_spacing;
            // Admission checks the znode again, because a client may have added a child since the scan.
            if let Some(zxid) = write_queue.delete_container(cx, applier, &path) {
                if self.deletes.len() == REAPED_IN_FLIGHT {
                    self.deletes.pop_front();
                }
                self.deletes.push_back(zxid);
            }
        }
    }

    /// Returns whether fewer than [`REAPED_IN_FLIGHT`] deletes are in flight.
    fn may_delete(&self, applied: Zxid) -> bool {
        // Transactions are applied in zxid order, so there is room if the oldest remembered delete has been
        // applied.
        self.deletes.len() < REAPED_IN_FLIGHT || self.deletes.front().is_some_and(|oldest| *oldest <= applied)
    }

    /// Runs one step of the scan. The scan pauses while [`EXPIRED_NODES_LISTED`] or more znodes are waiting
    /// to be deleted.
    fn scan(&mut self, cx: &Context<'_>) {
        let config = &cx.shared.config;
        // Start a new scan only after all results of the previous one have been processed, so that the queue
        // does not contain a znode twice.
        if self.scan.is_none() && self.nodes.is_empty() && cx.now.mono >= self.next_scan {
            self.scan = Some(ExpiryScan::default());
            self.next_scan = cx.now.mono + config.container_interval;
            self.next_delete = cx.now.mono;
        }
        let Some(scan) = self.scan.as_mut().filter(|_| self.nodes.len() < EXPIRED_NODES_LISTED) else {
            return;
        };
        let most = if mutant::on("expiry-scan-at-once") { usize::MAX } else { EXPIRY_SCAN_NODES };
        let never_used_ms = config.container_never_used_ms;
        let mut found = Vec::new();
        let store = cx.shared.store();
        // The scan visits containers first and TTL nodes second. Two calls let a small tree finish both
        // phases in one step.
        let has_more =
            (0..2).all(|_| store.tree.expiry_step(scan, most, cx.now.wall_ms, never_used_ms, &mut found));
        if !has_more {
            self.scan = None;
        }
        self.nodes.extend(found);
    }
}

/// Returns the expired sessions among the next `limit` that the tracker has to examine. Returns nothing if no
/// check is due yet.
fn take_expired(cx: &Context<'_>, limit: usize) -> Vec<SessionId> {
    let mut tracker = cx.shared.sessions.lock();
    if tracker.next_check() <= cx.now.mono { tracker.expire(cx.now.mono, limit) } else { Vec::new() }
}
