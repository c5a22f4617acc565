//! Expiry: closes silent sessions, and deletes empty containers and old TTL nodes.
//!
//! # Invariants
//!
//! * Expiry is a transaction like any other, proposed by the leader. A learner only expires its local sessions.
//! * A step examines a bounded number of sessions and znodes, and proposes a bounded number of transactions.
//! * Only a bounded number of these closes and deletes is in flight ([`super::reaper`]), so that a client's write
//!   never waits for a whole crowd of them.

use super::budget::Budget;
use super::input::StorageState;
use super::node::Node;
use super::observe::{Event, SessionEvent};
use super::pipeline::Source;
use super::role_state::RoleState;
use crate::limits::{EXPIRED_NODES_LISTED, EXPIRY_SCAN_NODES, REAPED_AT_ONCE, SESSIONS_AT_ONCE};
use crate::tree::ExpiryScan;
use crate::txn::kind;
use crate::types::{Instant, Now, SessionId, mutant};

impl Node {
    /// When sessions have to be checked or closed next.
    pub(super) fn next_session_expiry(&self) -> Instant {
        let sessions = self.shared.sessions.lock();
        match (self.reaper.silent.is_empty(), self.reaper.may_close()) {
            (true, _) => sessions.next_look(),
            (false, true) => Instant::default(),
            // The next commit makes room.
            (false, false) => sessions.next_tick(),
        }
    }

    /// When containers and TTL nodes have to be scanned or deleted next.
    pub(super) fn next_node_expiry(&self) -> Option<Instant> {
        self.reaper.next(self.applied.last()).filter(|_| self.decides())
    }

    /// Shows the session tracker that the server is running while no session may end. The tracker takes a long time
    /// without a check for a pause of the server, and would restart every timeout.
    pub(super) fn keep_session_clock(&mut self, now: Now) {
        let mut sessions = self.shared.sessions.lock();
        if sessions.next_look() <= now.mono {
            sessions.expire(now.mono, 0);
        }
    }

    /// Finds expired sessions, and proposes to close some of them.
    pub(super) fn expire_sessions(&mut self, budget: Budget, now: Now) {
        if self.storage == StorageState::Failed || matches!(self.role, RoleState::Looking) {
            return;
        }
        let gone = {
            let mut sessions = self.shared.sessions.lock();
            if sessions.next_look() > now.mono {
                Vec::new()
            } else {
                // The tracker is called even if closes are waiting: see `keep_session_clock`.
                let limit = if self.reaper.silent.is_empty() { SESSIONS_AT_ONCE } else { 0 };
                sessions.expire(now.mono, limit)
            }
        };
        let unused = self.shared.sessions.lock().take_unused_silence();
        if let Some(silence) = unused {
            self.shared.discard(silence.sessions(), silence);
        }
        self.meter.charge(gone.len() as u64);
        for id in gone {
            let conn = self.sessions.conns.get(&id).map(|conn| &**conn);
            self.shared.note(&Event::Session { id, what: SessionEvent::Expired, conn });
            if !self.end_local(id) && self.decides() {
                self.reaper.end([id]);
            }
        }
        self.close_silent(budget, now);
    }

    /// Proposes to close expired sessions, as many as may be in flight.
    fn close_silent(&mut self, budget: Budget, now: Now) {
        let budget = if mutant::on("crowd-ends-at-once") { Budget::UNLIMITED } else { budget };
        while !self.meter.is_spent(budget)
            && !self.admission.is_open()
            && self.reaper.may_close()
            && let Some(id) = self.reaper.silent.pop_front()
        {
            self.close_session(id, 0, Source::Own, None, now);
        }
    }

    /// Finds and deletes empty containers and expired TTL nodes.
    pub(super) fn expire_nodes(&mut self, now: Now) {
        if self.storage == StorageState::Failed || !self.decides() {
            return;
        }
        self.scan(now);
        for _ in 0..REAPED_AT_ONCE {
            if now.mono < self.reaper.next_delete || !self.reaper.may_delete(self.applied.last()) {
                return;
            }
            let Some(path) = self.reaper.due.pop_front() else { return };
            self.reaper.next_delete = self.reaper.next_delete + self.shared.config.container_spacing;
            self.delete_container(&path, now);
        }
    }

    /// Takes one step of the scan. The scan pauses while many nodes wait to be deleted.
    fn scan(&mut self, now: Now) {
        let config = &self.shared.config;
        let reaper = &mut self.reaper;
        if reaper.scan.is_none() && reaper.due.is_empty() && now.mono >= reaper.next_scan {
            reaper.scan = Some(ExpiryScan::default());
            reaper.next_scan = now.mono + config.container_interval;
            reaper.next_delete = now.mono;
        }
        let Some(scan) = reaper.scan.as_mut().filter(|_| reaper.due.len() < EXPIRED_NODES_LISTED) else {
            return;
        };
        let (wall, never_used) = (now.wall_ms, config.container_never_used_ms);
        let mut found = Vec::new();
        let store = self.shared.store();
        let nodes = if mutant::on("expiry-scan-at-once") { usize::MAX } else { EXPIRY_SCAN_NODES };
        // Containers first, then TTL nodes: a small tree is done with both at once.
        let more = (0..2).all(|_| store.tree.expiry_step(scan, nodes, wall, never_used, &mut found));
        if !more {
            reaper.scan = None;
        }
        reaper.due.extend(found);
    }

    fn delete_container(&mut self, path: &str, now: Now) {
        let made = self.with_admission(SessionId::NONE, 0, now, |admission| {
            admission.delete_container(path).map(|part| {
                debug_assert_eq!(part.kind, kind::DELETE_CONTAINER);
                admission.admit_own(part.kind, part.txn)
            })
        });
        if let Some(record) = made.flatten() {
            self.reaper.delete_begins(record.header.zxid);
            self.propose(record, Source::Own, None, now);
        }
    }
}
