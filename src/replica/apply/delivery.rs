//! Turns the changes of a transaction into notifications.
//!
//! # Invariants
//!
//! * A connection is notified only if its identities may read the znode, by the ACL that the change carries. A one-shot
//!   watch is used up either way.
//! * A connection gets one event per change, even if a deleted znode had both a data and a child watch of it.
//! * One step queues a bounded number of notifications. While some are left, the node answers no request and applies
//!   nothing. So no client sees the change, or its zxid, before its event, and no watch is added in between.

use crate::auth::rules::event_bits;
use crate::limits::CHANGES_AT_ONCE;
use crate::proto::event_frame;
use crate::replica::conn::Conn;
use crate::replica::context::Wakeups;
use crate::replica::observe::Event;
use crate::replica::read::ask::world_allows;
use crate::replica::shared::Shared;
use crate::tree::Change;
use crate::types::{ConnId, mutant};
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
    /// The watchers of the current change.
    hits: Vec<ConnId>,
    /// How many of them have been handled.
    served: usize,
    /// How many of those were notified, and how many may not read the znode.
    told: usize,
    withheld: usize,
    frame: Vec<u8>,
    /// Connections that have not been woken yet, and about how many notifications they have in total.
    to_wake: Vec<Arc<Conn>>,
    unsent: usize,
}

impl Delivery {
    /// Queues the first notifications, and returns the units of work. The store must be held for writing.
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

    /// Keeps the changes of a long transaction, which no client may learn of before it is complete.
    pub fn collect(&mut self, changes: &[Change<'_>]) {
        self.collected.extend(changes.iter().map(Change::to_static));
    }

    /// Has the next steps deliver the collected changes. The store must be held for writing.
    pub fn begin_collected(&mut self, shared: &Shared) {
        if !self.collected.is_empty() && !mutant::on("event-lost") {
            self.rest = std::mem::take(&mut self.collected).into_iter();
            shared.delivering.store(true, Ordering::Release);
        }
    }

    /// Queues the next notifications, and returns the units of work. The store must be held for writing.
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

    /// Lets reads be answered again, after every watcher has been notified or disconnected.
    pub fn end(&mut self, shared: &Shared, wakeups: &mut Wakeups) {
        wakeups.append_marked(&mut self.to_wake);
        *self = Delivery::default();
        shared.delivering.store(false, Ordering::Release);
    }

    /// Whether notifications are left for later steps.
    #[inline]
    pub fn is_unfinished(&self) -> bool {
        self.rest.len() > 0
    }

    /// Queues a batch of notifications. Returns the number of changes that are finished, and the units of work.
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
