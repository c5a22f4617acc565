//! Tracks when each latch owner was last served. A leader or a standalone server derives its doubts from that.

use super::REVIEW_INTERVAL;
use super::doubts::Doubt;
use crate::replica::conn::Conn;
use crate::replica::session::table::SessionRegistry;
use crate::replica::shared::Shared;
use crate::replica::work::AT_ONCE;
use crate::tree::Tree;
use crate::types::latch::NewerSessions;
use crate::types::{Instant, SessionId};
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum number of owners that are doubted, or asked about, at one time. It keeps a bulletin within a packet.
pub(crate) const OWNERS_AT_ONCE: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct LatchOwners {
    /// What this server knows beyond its open connections.
    served: BTreeMap<SessionId, Instant>,
    /// The epoch of the leader from which the doubts come, or 0.
    pub epoch: u32,
    /// Incremented whenever the doubts change.
    pub version: u64,
    /// When a leader must review its doubts, or a learner must look for those that have ended.
    pub next_review: Option<Instant>,
    /// The owners about which the leader has yet to ask its learners.
    pub question: Vec<SessionId>,
    /// The sessions that every doubt is known to count as newer.
    newer_than_all: NewerSessions,
}

impl LatchOwners {
    /// Doubts every owner of a server that begins to propose transactions in `epoch`, until it knows better.
    pub(crate) fn inherit(&mut self, shared: &Shared, sessions: &SessionRegistry, epoch: u32, now: Instant) {
        let store = shared.store();
        let knows_doubts = self.epoch > 0 && self.epoch >= store.tree.last_zxid().epoch();
        shared.doubts.update(|by_owner| by_owner.retain(|_, doubt| doubt.ends_at.is_none() && knows_doubts));
        drop(store);
        self.epoch = epoch;
        self.version += 1;
        let newer = if knows_doubts { NewerSessions::default() } else { NewerSessions::Unknown };
        self.review_with(shared, sessions, &newer, now);
    }

    pub(crate) fn review_if_due(&mut self, shared: &Shared, sessions: &SessionRegistry, now: Instant) {
        if self.next_review.is_some_and(|due| due <= now) {
            self.review_with(shared, sessions, &NewerSessions::default(), now);
        }
    }

    /// Brings the doubts up to date. `newer` is the initial set of a new doubt.
    fn review_with(
        &mut self,
        shared: &Shared,
        sessions: &SessionRegistry,
        newer: &NewerSessions,
        now: Instant,
    ) {
        let store = shared.store();
        let tracker = shared.sessions.lock();
        self.served.retain(|owner, _| store.tree.owns_latch(*owner));
        self.question.clear();
        let mut doubted = Vec::new();
        let mut next: Option<Instant> = None;
        for owner in store.tree.latch_owners().filter(|_| shared.config.guards_latches) {
            let timeout =
                Duration::from_millis(tracker.get(owner).map_or(0, |status| status.timeout_ms).into());
            let served = self.last_served(sessions, owner);
            let ask_at = served.map_or(now, |served| served + timeout / 2);
            next = Some(next.map_or(ask_at, |next| next.min(ask_at)));
            if ask_at <= now && self.question.len() < OWNERS_AT_ONCE {
                self.question.push(owner);
            }
            if served.is_none_or(|served| now.since(served) >= timeout * 2 / 3)
                && doubted.len() < OWNERS_AT_ONCE
            {
                doubted.push(owner);
            }
        }
        drop(tracker);
        self.next_review = next.map(|next| next.max(now + REVIEW_INTERVAL));
        shared.doubts.update(|by_owner| {
            if !by_owner.keys().eq(&doubted) {
                let mut doubt_of =
                    |owner| by_owner.remove(&owner).unwrap_or(Doubt::new(newer.clone(), sessions.peek_id()));
                *by_owner = doubted.into_iter().map(|owner| (owner, doubt_of(owner))).collect();
                self.newer_than_all = NewerSessions::default();
                self.version += 1;
            }
        });
    }

    /// Records that `session` is about to be created.
    pub(crate) fn session_opens(
        &mut self,
        shared: &Shared,
        sessions: &SessionRegistry,
        session: SessionId,
        now: Instant,
    ) {
        // After a pause, the request may be handled before the timer.
        self.review_if_due(shared, sessions, now);
        let is_known = self.newer_than_all.contains(session) == Some(true);
        if shared.doubts.exist() && !is_known {
            self.newer_than_all.insert(session);
            shared
                .doubts
                .update(|by_owner| by_owner.values_mut().for_each(|doubt| _ = doubt.newer.insert(session)));
            self.version += 1;
        }
    }

    /// Counts the transaction that makes `session` a latch owner as service. A later one does not count, because it
    /// may have been delayed until its client had given up.
    #[inline]
    pub(crate) fn znode_created(&mut self, shared: &Shared, tree: &Tree, session: SessionId, now: Instant) {
        if tree.owns_latch(session) && !self.served.contains_key(&session) && !shared.doubts.contains(session)
        {
            self.served.insert(session, now);
            self.review_by(now + REVIEW_INTERVAL);
        }
    }

    /// Keeps the time that a closed connection knows.
    pub(crate) fn connection_closed(&mut self, shared: &Shared, conn: &Conn) {
        let session = conn.session_id();
        if let Some(served) = conn.last_served().filter(|_| shared.store().tree.owns_latch(session)) {
            self.record(session, served);
        }
    }

    /// Records a learner's answer.
    pub(crate) fn answered(&mut self, shared: &Shared, owner: SessionId, served: Instant, now: Instant) {
        let is_news = self.served.get(&owner).is_none_or(|known| *known + REVIEW_INTERVAL < served);
        self.record(owner, served);
        if is_news && shared.doubts.contains(owner) {
            self.review_by(now + REVIEW_INTERVAL / 20);
        }
    }

    fn record(&mut self, owner: SessionId, served: Instant) {
        let known = self.served.entry(owner).or_insert(served);
        *known = served.max(*known);
    }

    fn review_by(&mut self, due: Instant) {
        self.next_review = Some(self.next_review.map_or(due, |next| next.min(due)));
    }

    pub(crate) fn last_served(&self, sessions: &SessionRegistry, owner: SessionId) -> Option<Instant> {
        let connected = sessions.holder(owner).and_then(|conn| conn.last_served());
        connected.max(self.served.get(&owner).copied())
    }

    pub(crate) fn session_ended(&mut self, session: SessionId) {
        self.served.remove(&session);
    }

    /// Keeps only the doubts, which the next leader continues.
    pub(crate) fn role_ended(&mut self) {
        // A learner gets the list of its leader before its role begins, and has yet to forget what that lacks.
        let next_review = Some(AT_ONCE);
        *self =
            LatchOwners { epoch: self.epoch, version: self.version, next_review, ..LatchOwners::default() };
    }
}
