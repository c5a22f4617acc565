//! From changes to notifications.
//!
//! # Invariants
//!
//! * A connection is told only if its identities may read what the event is about, by the
//!   ACL that the change names; a one-shot watch is used up all the same.
//! * One event per connection and change: a deleted znode tells data and child watchers once.
//! * A notification is encoded once a step, whoever gets it.
//! * One step queues a bounded number of notifications. While some of a transaction are left, the node answers no
//!   request and applies nothing: no client sees the change, or its zxid, before its event, and no watch is added.

use crate::auth::rules::event_bits;
use crate::limits::{CHANGES_AT_ONCE, WATCHES_LISTED_AT_ONCE, WATCHES_SWEPT_AT_ONCE};
use crate::proto::event_frame;
use crate::replica::conn::Conn;
use crate::replica::context::Wakeups;
use crate::replica::observe::Event;
use crate::replica::read::ask::world_allows;
use crate::replica::shared::Shared;
use crate::tree::Change;
use crate::types::{ConnId, mutant};
use crate::watch::{Listed, Listing, WatchSummary};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Notifications that cost a unit of work. The first one for a connection counts twice. Its wake-up does not count: the
/// core loop has a budget for those, and a step that ended with them would wake the same connections for each transaction.
const EVENTS_A_UNIT: usize = 16;

/// Ancestors and watches that the lookup of a change goes through for the cost of one notification.
const VISITS_AN_EVENT: usize = 16;

/// Notifications that a connection collects over several steps before it is woken: they share a write to its socket.
const EVENTS_A_WRITE: usize = 64;

/// The notifications of the last applied transaction.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// Changes of the parts of a long multi that are applied so far.
    collected: Vec<Change<'static>>,
    /// Changes that are left for later steps.
    rest: std::vec::IntoIter<Change<'static>>,
    /// Watchers of the change whose turn it is.
    hits: Vec<ConnId>,
    /// How many of them had their turn.
    served: usize,
    /// Of those: who was told, and who may not read the znode.
    told: usize,
    withheld: usize,
    frame: Vec<u8>,
    /// Connections that are not woken yet, and the notifications that they have got together.
    to_wake: Vec<Arc<Conn>>,
    unsent: usize,
}

impl Delivery {
    /// Tells those who watch, while the store is held for writing; `dirty_conns` collects whom to wake. Returns units of work.
    #[inline]
    pub fn begin(&mut self, shared: &Shared, changes: &[Change<'_>], wakeups: &mut Wakeups) -> u64 {
        if changes.is_empty() || mutant::on("event-lost") {
            return 0;
        }
        let (finished, work) = self.step(shared, changes);
        if finished == changes.len() {
            wakeups.append_marked(&mut self.to_wake);
        } else {
            self.collect(&changes[finished..]);
            self.begin_collected(shared);
            self.unsent = shared.config.events_at_once;
        }
        work
    }

    /// Keeps changes of which nobody may hear before their transaction is whole.
    pub fn collect(&mut self, changes: &[Change<'_>]) {
        self.collected.extend(changes.iter().map(Change::to_static));
    }

    /// Those are told from the next step on. The store is held for writing.
    pub fn begin_collected(&mut self, shared: &Shared) {
        if !self.collected.is_empty() && !mutant::on("event-lost") {
            self.rest = std::mem::take(&mut self.collected).into_iter();
            shared.delivering.store(true, Ordering::Release);
        }
    }

    /// Tells the next portion of those who are left, while the store is held for writing. Returns units of work.
    pub fn resume(&mut self, shared: &Shared, wakeups: &mut Wakeups) -> u64 {
        let mut rest = std::mem::take(&mut self.rest);
        let (finished, work) = self.step(shared, rest.as_slice());
        if finished == rest.len() {
            self.end(shared, wakeups);
        } else {
            rest.by_ref().take(finished).for_each(drop);
            self.rest = rest;
            self.unsent += shared.config.events_at_once;
            if self.unsent >= self.to_wake.len() * EVENTS_A_WRITE {
                self.unsent = 0;
                wakeups.append_marked(&mut self.to_wake);
            }
        }
        work
    }

    /// Requests may be answered again: everybody is told, or has lost its connection.
    pub fn end(&mut self, shared: &Shared, wakeups: &mut Wakeups) {
        wakeups.append_marked(&mut self.to_wake);
        *self = Delivery::default();
        shared.delivering.store(false, Ordering::Release);
    }

    /// Are notifications left for later steps?
    #[inline]
    pub fn is_unfinished(&self) -> bool {
        self.rest.len() > 0
    }

    /// Queues a portion of notifications: how many changes are finished then, and units of work.
    fn step(&mut self, shared: &Shared, changes: &[Change<'_>]) -> (usize, u64) {
        let limit = if mutant::on("events-at-once") { usize::MAX } else { shared.config.events_at_once };
        let woken = self.to_wake.len();
        let mut finished = 0;
        // Both are measured in notifications, and each may reach the limit.
        let mut queued = 0;
        let mut lookups = 0;
        for change in changes.iter().take(CHANGES_AT_ONCE) {
            if self.served == self.hits.len() {
                if lookups >= limit {
                    break;
                }
                self.hits.clear();
                (self.served, self.told, self.withheld) = (0, 0, 0);
                let visits = shared
                    .watches
                    .lock()
                    .trigger(change.kind, &change.path, &mut |conn| self.hits.push(conn));
                lookups += visits / VISITS_AN_EVENT;
            }
            if self.served < self.hits.len() && queued < limit {
                queued += self.tell(shared, change, limit - queued);
            }
            if self.served < self.hits.len() {
                break;
            }
            finished += 1;
        }
        (finished, ((self.to_wake.len() - woken + queued + lookups) / EVENTS_A_UNIT) as u64)
    }

    /// Notifies the next watchers of a change until the cost reaches `room`, and returns the cost. A notification costs
    /// 1, plus the cost of its permission check.
    fn tell(&mut self, shared: &Shared, change: &Change<'_>, room: usize) -> usize {
        self.frame.clear();
        event_frame(&mut self.frame, change.zxid, change.kind, &change.path);
        let conns = shared.conns.lock();
        let open = world_allows(&change.acl, event_bits(change.kind));
        let mut cost = 0;
        while cost < room
            && let Some(id) = self.hits.get(self.served)
        {
            self.served += 1;
            cost += 1;
            let Some(conn) = conns.get(id) else { continue };
            if !open && !conn.may_be_notified(shared, change, &mut cost) && !mutant::on("event-unfiltered") {
                self.withheld += 1;
                continue;
            }
            self.told += 1;
            conn.push(|out| out.extend_from_slice(&self.frame));
            conn.stats.events.fetch_add(1, Ordering::Relaxed);
            if conn.mark_touched() {
                self.to_wake.push(conn.clone());
            }
        }
        if self.served == self.hits.len() {
            let (told, withheld) = (self.told, self.withheld);
            shared.note(&Event::Fired { kind: change.kind, told, withheld, bytes: told * self.frame.len() });
        }
        cost
    }
}

impl Shared {
    /// Sizes of the table of data watches. What closed connections have left is swept first, in portions.
    pub fn watch_summary(&self) -> WatchSummary {
        loop {
            let mut watches = self.watches.lock();
            if !watches.sweep(WATCHES_SWEPT_AT_ONCE) {
                return watches.summary();
            }
        }
    }

    /// Shows `visit` the data watches by path, until it has enough. The table is held for portions only, never while
    /// `visit` runs.
    pub fn watches_by_path(&self, visit: &mut dyn FnMut(Listed) -> ControlFlow<()>) {
        self.list_watches(Listing::by_path(), visit);
    }

    /// Shows `visit` the data watches by connection, as [`Shared::watches_by_path`] does.
    pub fn watches_by_connection(&self, visit: &mut dyn FnMut(Listed) -> ControlFlow<()>) {
        let _one_at_a_time = self.listing.lock();
        self.list_watches(Listing::by_connection(), visit);
    }

    fn list_watches(&self, mut listing: Listing, visit: &mut dyn FnMut(Listed) -> ControlFlow<()>) {
        let mut portion = Vec::new();
        let mut more = true;
        while more {
            more = self.watches.lock().list(&mut listing, WATCHES_LISTED_AT_ONCE, &mut portion);
            if portion.drain(..).any(|entry| visit(entry).is_break()) {
                return;
            }
        }
    }
}
