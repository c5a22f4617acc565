//! Closes silent sessions, and deletes empty containers and expired TTL nodes (`ContainerManager`).
//!
//! # Invariants
//!
//! * Expiry is a transaction like any other, proposed by the leader on its own monotonic clock. A learner only expires
//!   its local sessions.
//! * A step examines a bounded number of sessions and znodes, and proposes a bounded number of transactions.
//! * Only a bounded number of these closes and deletes is in flight, so that a client's write never waits for
//!   thousands of them.

use super::local;
use super::table::Sessions;
use crate::limits::{
    EXPIRED_NODES_LISTED, EXPIRY_SCAN_NODES, REAPED_AT_ONCE, REAPED_UNDER_WAY, SESSIONS_AT_ONCE,
};
use crate::replica::apply::Applier;
use crate::replica::context::Context;
use crate::replica::input::StorageState;
use crate::replica::observe::{Event, SessionEvent};
use crate::replica::propose::Admitter;
use crate::replica::request::Source;
use crate::replica::shared::Shared;
use crate::replica::work::{AT_ONCE, Budget};
use crate::tree::ExpiryScan;
use crate::types::{Instant, SessionEnd, SessionId, Zxid, mutant};
use std::collections::VecDeque;

/// The unfinished work of expiry. A new one is made for each role.
#[derive(Debug)]
pub struct Expiry {
    /// Sessions that have expired and whose close is not proposed yet.
    sessions: VecDeque<SessionId>,
    /// The position of the scan for containers and TTL nodes, while one is in progress.
    scan: Option<ExpiryScan>,
    next_scan: Instant,
    /// Paths that the scan has found and whose delete is not proposed yet.
    nodes: VecDeque<String>,
    /// The earliest time for the next delete (`znode.container.maxPerMinute`).
    next_delete: Instant,
    /// The zxids of the last [`REAPED_UNDER_WAY`] deletes.
    deletes: VecDeque<Zxid>,
}

impl Expiry {
    pub fn new(shared: &Shared, now: Instant) -> Expiry {
        Expiry {
            sessions: VecDeque::new(),
            scan: None,
            next_scan: now + shared.config.container_interval,
            nodes: VecDeque::new(),
            next_delete: now,
            deletes: VecDeque::new(),
        }
    }

    /// Has these sessions closed as if they had expired.
    pub fn close_sessions(&mut self, sessions: impl IntoIterator<Item = SessionId>) {
        self.sessions.extend(sessions);
    }

    /// When [`Expiry::expire_sessions`] has to run next.
    pub fn sessions_due(&self, shared: &Shared, sessions: &Sessions) -> Instant {
        let tracker = shared.sessions.lock();
        if self.sessions.is_empty() {
            tracker.next_look()
        } else if sessions.may_close() {
            AT_ONCE
        } else {
            // The next commit makes room.
            tracker.next_tick()
        }
    }

    /// When [`Expiry::expire_nodes`] has to run next. `None` means not before the next commit.
    pub fn nodes_due(&self, applied: Zxid) -> Option<Instant> {
        if self.scan.is_some() && self.nodes.len() < EXPIRED_NODES_LISTED {
            Some(AT_ONCE)
        } else if self.nodes.is_empty() {
            Some(self.next_scan)
        } else {
            self.may_delete(applied).then_some(self.next_delete)
        }
    }

    /// Shows the session tracker that the server is running while no session may end. The tracker takes a long time
    /// without a check for a pause of the server, and would restart every timeout.
    pub fn keep_session_clock(cx: &Context<'_>) {
        take_expired(cx, 0);
    }

    /// Finds expired sessions, and proposes to close as many as may be in flight.
    pub fn expire_sessions(
        &mut self,
        cx: &mut Context<'_>,
        admitter: &mut Admitter,
        applier: &mut Applier,
        budget: Budget,
    ) {
        if cx.storage == StorageState::Failed || cx.role.is_looking() {
            return;
        }
        // The tracker is called even if closes are waiting: see `keep_session_clock`.
        let expired = take_expired(cx, if self.sessions.is_empty() { SESSIONS_AT_ONCE } else { 0 });
        let unused = cx.shared.sessions.lock().take_unused_silence();
        if let Some(silence) = unused {
            cx.shared.discard(silence.sessions(), silence);
        }
        cx.meter.charge(expired.len() as u64);
        for id in expired {
            let conn = cx.sessions.holder(id).map(|conn| &**conn);
            cx.shared.note(&Event::Session { id, what: SessionEvent::Expired, conn });
            let silent_since = cx.shared.sessions.lock().get(id).map(|session| session.heard);
            cx.shared.note(&Event::Ending { id, cause: SessionEnd::Expired, silent_since });
            if !local::end(cx, id) && cx.role.proposes() {
                self.sessions.push_back(id);
            }
        }

        let budget = if mutant::on("crowd-ends-at-once") { Budget::UNLIMITED } else { budget };
        while !cx.meter.is_spent(budget)
            && !admitter.is_open()
            && cx.sessions.may_close()
            && let Some(id) = self.sessions.pop_front()
        {
            admitter.close_session(cx, applier, id, 0, Source::Own, None);
        }
    }

    /// Finds and deletes empty containers and expired TTL nodes.
    pub fn expire_nodes(&mut self, cx: &mut Context<'_>, admitter: &mut Admitter, applier: &mut Applier) {
        if cx.storage == StorageState::Failed || !cx.role.proposes() {
            return;
        }
        self.scan(cx);
        for _ in 0..REAPED_AT_ONCE {
            if cx.now.mono < self.next_delete || !self.may_delete(applier.last()) {
                return;
            }
            let Some(path) = self.nodes.pop_front() else { return };
            self.next_delete = self.next_delete + cx.shared.config.container_spacing;
            if let Some(zxid) = admitter.delete_container(cx, applier, &path) {
                if self.deletes.len() == REAPED_UNDER_WAY {
                    self.deletes.pop_front();
                }
                self.deletes.push_back(zxid);
            }
        }
    }

    /// Whether fewer than [`REAPED_UNDER_WAY`] deletes are in flight.
    fn may_delete(&self, applied: Zxid) -> bool {
        self.deletes.len() < REAPED_UNDER_WAY || self.deletes.front().is_some_and(|oldest| *oldest <= applied)
    }

    /// Takes one step of the scan. The scan pauses while many nodes wait to be deleted.
    fn scan(&mut self, cx: &Context<'_>) {
        let config = &cx.shared.config;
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
        // The scan visits containers and then TTL nodes. Two calls finish both in one step if the tree is small.
        let has_more =
            (0..2).all(|_| store.tree.expiry_step(scan, most, cx.now.wall_ms, never_used_ms, &mut found));
        if !has_more {
            self.scan = None;
        }
        self.nodes.extend(found);
    }
}

/// Asks the tracker for up to `limit` expired sessions, if a check is due.
fn take_expired(cx: &Context<'_>, limit: usize) -> Vec<SessionId> {
    let mut tracker = cx.shared.sessions.lock();
    if tracker.next_look() <= cx.now.mono { tracker.expire(cx.now.mono, limit) } else { Vec::new() }
}
