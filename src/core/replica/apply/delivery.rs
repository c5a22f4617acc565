//! Turns the changes of a transaction into watch notifications.
//!
//! A transaction can trigger any number of watches, so one step queues only a limited number of notifications
//! and leaves the remainder for later steps.
//!
//! # Invariants
//!
//! * A connection is notified only if its identities may read the znode, according to the ACL stored with the
//!   change. A one-shot watch is removed whether or not the notification is sent.
//! * A connection gets one event per change, even if it had both a data watch and a child watch on a deleted
//!   znode.
//! * While notifications remain to be queued, the replica answers no request and applies no transaction. No
//!   client can therefore see the change, or its zxid, before it gets the event, and no watch can be added in
//!   between.

use crate::auth::rules::event_bits;
use crate::limits::CHANGES_AT_ONCE;
use crate::proto::event_frame;
use crate::replica::conn::Conn;
use crate::replica::context::Wakeups;
use crate::replica::observe::Event;
use crate::replica::read::ask::world_allows;
use crate::replica::shared::Shared;
use crate::tree::NodeChange;
use crate::types::{ConnId, mutant};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The number of notifications that count as one unit of work. The first notification for a connection since
/// it was last woken counts twice.
///
/// Waking the connection is not charged here, because the core loop has a separate budget for wake-ups. If
/// their cost could end the step, the same connections would be woken again for every transaction.
const EVENTS_PER_UNIT: usize = 16;

/// The number of ancestors and watches that a watch lookup can visit for the cost of one notification.
const VISITS_PER_EVENT: usize = 16;

/// When delivery takes several steps, connections are woken only after they have this many notifications on
/// average, so that the notifications share one write to the socket.
const EVENTS_PER_WRITE: usize = 64;

/// The progress of notifying the watchers of the last applied transaction.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The changes that a long transaction has made so far. They are delivered when it is complete.
    collected: Vec<NodeChange<'static>>,
    /// The changes that are left for later steps. The first one may be partly delivered.
    remaining: std::vec::IntoIter<NodeChange<'static>>,
    /// The connections that watch the change which is being delivered.
    watchers: Vec<ConnId>,
    /// The number of `watchers` that have been handled.
    handled: usize,
    /// The number of handled watchers that were notified.
    notified: usize,
    /// The number of handled watchers that were skipped because they may not read the znode.
    withheld: usize,
    /// The encoded notification, which is the same for all watchers of a change.
    frame: Vec<u8>,
    /// The connections that have new notifications and have not been woken yet.
    to_wake: Vec<Arc<Conn>>,
    /// An estimate of the number of notifications queued since connections were last woken.
    unsent: usize,
}

impl Delivery {
    /// Queues the first batch of notifications for a transaction, and returns the units of work done. The
    /// caller must hold the store's write lock.
    #[inline]
    pub(crate) fn begin(
        &mut self,
        shared: &Shared,
        changes: &[NodeChange<'_>],
        wakeups: &mut Wakeups,
    ) -> u64 {
        if changes.is_empty() || mutant::on("event-lost") {
            return 0;
        }
        let (finished, work) = self.step(shared, changes);
        if finished == changes.len() {
            // Everything fit into this step. The caller holds the write lock throughout, so
            // `Shared::delivering` does not have to be set.
            wakeups.append_marked(&mut self.to_wake);
        } else {
            self.collect(&changes[finished..]);
            self.begin_collected(shared);
            self.unsent = shared.config.events_at_once;
        }
        work
    }

    /// Saves changes for later delivery. A long transaction uses this because no client may learn of its
    /// changes until it is complete.
    pub(crate) fn collect(&mut self, changes: &[NodeChange<'_>]) {
        self.collected.extend(changes.iter().map(NodeChange::to_static));
    }

    /// Schedules the collected changes for delivery in the next steps, and stops connection threads from
    /// answering reads until the delivery is complete. The caller must hold the store's write lock.
    pub(crate) fn begin_collected(&mut self, shared: &Shared) {
        if !self.collected.is_empty() && !mutant::on("event-lost") {
            self.remaining = std::mem::take(&mut self.collected).into_iter();
            shared.delivering.store(true, Ordering::Release);
        }
    }

    /// Queues the next batch of notifications, and returns the units of work done. The caller must hold the
    /// store's write lock.
    pub(crate) fn resume(&mut self, shared: &Shared, wakeups: &mut Wakeups) -> u64 {
        let mut rest = std::mem::take(&mut self.remaining);
        let (finished, work) = self.step(shared, rest.as_slice());
        if finished == rest.len() {
            self.end(shared, wakeups);
        } else {
            rest.by_ref().take(finished).for_each(drop);
            self.remaining = rest;
            self.unsent += shared.config.events_at_once;
            if self.unsent >= self.to_wake.len() * EVENTS_PER_WRITE {
                self.unsent = 0;
                wakeups.append_marked(&mut self.to_wake);
            }
        }
        work
    }

    /// Ends the delivery and allows connection threads to answer reads again. Every watcher must have been
    /// notified or disconnected.
    pub(crate) fn end(&mut self, shared: &Shared, wakeups: &mut Wakeups) {
        wakeups.append_marked(&mut self.to_wake);
        *self = Delivery::default();
        shared.delivering.store(false, Ordering::Release);
    }

    /// Whether notifications are left for later steps.
    #[inline]
    pub(crate) fn is_unfinished(&self) -> bool {
        self.remaining.len() > 0
    }

    /// Queues one batch of notifications. Returns the number of changes that are completely delivered, and
    /// the units of work done.
    fn step(&mut self, shared: &Shared, changes: &[NodeChange<'_>]) -> (usize, u64) {
        let limit = if mutant::on("events-at-once") { usize::MAX } else { shared.config.events_at_once };
        let woken = self.to_wake.len();
        let mut finished = 0;
        // Both costs are measured in notifications, and the limit applies to each separately.
        let mut queued = 0;
        let mut lookups = 0;
        for change in changes.iter().take(CHANGES_AT_ONCE) {
            // Trigger the watches of this change only if no watchers are left from the previous step. Any
            // that are left belong to this change, whose watches have then been triggered already.
            if self.handled == self.watchers.len() {
                if lookups >= limit {
                    break;
                }
                self.watchers.clear();
                (self.handled, self.notified, self.withheld) = (0, 0, 0);
                // The watchers are only collected here. `shared.watches` comes after the connections and
                // their queues in the lock order, so it must be unlocked before anything is queued.
                let visits = shared
                    .watches
                    .lock()
                    .trigger(change.kind, &change.path, &mut |conn| self.watchers.push(conn));
                lookups += visits / VISITS_PER_EVENT;
            }
            if self.handled < self.watchers.len() && queued < limit {
                queued += self.notify_watchers(shared, change, limit - queued);
            }
            if self.handled < self.watchers.len() {
                break;
            }
            finished += 1;
        }
        (finished, ((self.to_wake.len() - woken + queued + lookups) / EVENTS_PER_UNIT) as u64)
    }

    /// Notifies further watchers of a change until the cost reaches `room`, and returns the cost. Each
    /// notification costs 1, plus the cost of its permission check.
    fn notify_watchers(&mut self, shared: &Shared, change: &NodeChange<'_>, room: usize) -> usize {
        self.frame.clear();
        event_frame(&mut self.frame, change.zxid, change.kind, &change.path);
        let conns = shared.conns.lock();
        // If the ACL allows everyone to read the znode and there are no policies, no watcher needs a check of its own.
        let open = world_allows(&change.acl, event_bits(change.kind)) && !shared.config.access.is_active();
        let mut cost = 0;
        while cost < room
            && let Some(id) = self.watchers.get(self.handled)
        {
            self.handled += 1;
            cost += 1;
            // The watches of closed connections are removed lazily, so the connection may no longer exist.
            let Some(conn) = conns.get(id) else { continue };
            if !open {
                if !conn.may_be_notified(shared, change, &mut cost) && !mutant::on("event-unfiltered") {
                    self.withheld += 1;
                    continue;
                }
                cost += conn.release_events(shared);
            }
            self.notified += 1;
            conn.push_event(&self.frame);
            conn.stats.events.fetch_add(1, Ordering::Relaxed);
            if conn.mark_for_wakeup() {
                self.to_wake.push(conn.clone());
            }
        }
        if self.handled == self.watchers.len() {
            let already_notified = self.notified;
            let withheld = self.withheld;
            shared.note(&Event::Fired {
                kind: change.kind,
                notified: already_notified,
                withheld,
                bytes: already_notified * self.frame.len(),
            });
        }
        cost
    }
}
