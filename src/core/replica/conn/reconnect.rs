//! Saves the notifications that a client may not see yet, and sends them once it may.
//!
//! An event that fails the permission check still consumes its watch, so the client would wait for it forever.
//! The connection therefore saves the event, with the ACL that applied, while one of two answers is missing:
//!
//! * **Who the client is.** Some clients send `setWatches` before their SASL exchange or their auth packets. A
//!   client may use both, in either order, so authentication counts as finished only when the client sends an
//!   ordinary request outside a SASL exchange.
//! * **Which groups it is in.** A login does not wait long for the directory, and a policy may name a group.
//!
//! # Invariants
//!
//! * A saved event that the client may see is queued before any later event or reply.
//! * If the client may see events that did not fit into the list, the connection is closed, so that the client
//!   restores its watches. This happens only after a saved event has been sent. That watch is not restored again, so
//!   each reconnection makes progress, and a client that may see nothing is never disconnected.

use super::Conn;
use super::withheld::{Awaited, EventDecision, ReviewOutcome};
use crate::auth::rules::event_bits;
use crate::auth::{AclCaller, AclChecks};
use crate::proto::{OpCode, event_frame};
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::tree::NodeChange;
use crate::types::Id;
use std::sync::atomic::Ordering;

impl Conn {
    /// Starts or ends the period in which the client may still authenticate. This is called for every request
    /// except auth packets and SASL tokens.
    #[inline]
    pub(super) fn track_reconnect(&self, shared: &Shared, op: Option<OpCode>) {
        match op {
            Some(OpCode::SetWatches | OpCode::SetWatches2) => {
                self.is_reconnecting.store(true, Ordering::Release);
            }
            _ if self.is_reconnecting.load(Ordering::Relaxed) && self.has_authenticated(op) => {
                self.end_reconnect(shared);
            }
            _ => {}
        }
    }

    /// Returns whether the client has begun a SASL exchange.
    pub fn has_sent_sasl_token(&self) -> bool {
        self.login.is_in_progress() || self.login.is_challenged() || self.login().is_some()
    }

    /// Whether a request with this op code shows that the client has finished authenticating.
    fn has_authenticated(&self, op: Option<OpCode>) -> bool {
        // A client that is waiting for its KDC may send a ping before its first token, so a ping does not
        // count.
        self.login().is_some() || (op != Some(OpCode::Ping) && !self.login.is_challenged())
    }

    #[cold]
    fn end_reconnect(&self, shared: &Shared) {
        // The flag is cleared under the lock under which events are saved, so the review finds every event that
        // was saved because of it.
        self.with_lazy(|_| self.is_reconnecting.store(false, Ordering::Release));
        self.review_waiting(shared);
    }

    /// Returns whether the connection may read the znode that an event refers to, and adds the cost of the
    /// check to `work`. The event is saved if the answer may still change.
    pub(in crate::replica) fn may_be_notified(
        &self,
        shared: &Shared,
        event: &NodeChange<'_>,
        work: &mut usize,
    ) -> bool {
        // The loop repeats only if the client authenticates, or finishes doing so, during the check. The saved
        // events may then already have been reviewed, so saving this one could lose it.
        loop {
            let generation = shared.config.access.generation();
            let is_reconnecting = self.is_reconnecting.load(Ordering::Acquire);
            let identities = self.identities();
            let outcome =
                self.check_acl(&shared.config.providers, &identities, &event.acl, event_bits(event.kind));
            *work += outcome.cost as usize;
            // Every change allocates a new list of identities, so comparing addresses is enough.
            let is_current = || {
                std::ptr::eq(&*self.identities(), &*identities)
                    && self.is_reconnecting.load(Ordering::Acquire) == is_reconnecting
            };
            let is_settled = match self.decide_event(shared, event, outcome.is_allowed, is_reconnecting) {
                EventDecision::Send => return true,
                EventDecision::Discard => is_current(),
                // A review takes the same lock after its change. Either it finds this event, or `is_current` sees
                // the change.
                EventDecision::Wait(awaited) => self.with_lazy(|busy| {
                    let is_current = is_current();
                    if is_current {
                        let subtree = shared.config.access.subtree_of(&event.path);
                        busy.withheld.keep(event, awaited, subtree, generation);
                        self.login.has_withheld_events.store(true, Ordering::Release);
                    }
                    is_current
                }),
            };
            if is_settled {
                return false;
            }
        }
    }

    /// Adds identities that the client has authenticated as, and queues the saved events that they allow.
    pub(super) fn authenticate(&self, shared: &Shared, ids: Vec<Id>) {
        // The queue is locked before the identities change. Otherwise the core could queue a newer event,
        // allowed by the new identities, ahead of the saved ones.
        let outcome = self.push(|out| {
            let before = self.identities().len();
            self.add_identities(ids.clone());
            let identities = self.identities();
            if identities.len() == before {
                return ReviewOutcome::Complete;
            }
            let caller = AclCaller { providers: &shared.config.providers, identities: &identities };
            let checks = AclChecks::default();
            let outcome = self.review_events(shared, out, |event, _, is_reconnecting| {
                let acl_allows = checks.any_of(&event.acl, event_bits(event.kind), caller);
                self.decide_event(shared, event, acl_allows, is_reconnecting)
            });
            self.charge_acl_work(checks.cost());
            outcome
        });
        match outcome {
            Some(outcome) => self.close_if_incomplete(shared, outcome),
            // The connection is closing, but its audit records still name the client.
            None => self.add_identities(ids),
        }
    }

    /// Decides on the saved events again if the rules or the known groups have changed. Returns the number of
    /// events that were checked. The connection's queue must not be locked.
    ///
    /// A caller that has just been permitted something calls this before it queues the result, which therefore
    /// cannot overtake the events that the same change has released.
    #[inline]
    pub fn release_events(&self, shared: &Shared) -> usize {
        if self.login.has_withheld_events.load(Ordering::Acquire) {
            self.release_if_outdated(shared)
        } else {
            0
        }
    }

    #[cold]
    fn release_if_outdated(&self, shared: &Shared) -> usize {
        let generation = shared.config.access.generation();
        let outdated =
            self.with_lazy(|busy| busy.withheld.is_older_than(generation).then(|| busy.withheld.len()));
        let Some(count) = outdated else { return 0 };
        self.review_waiting(shared);
        self.wake();
        count
    }

    /// Reviews the saved events although the identities are unchanged, so only those that wait for groups can be sent.
    fn review_waiting(&self, shared: &Shared) {
        let decide = |event: &NodeChange<'_>, awaited, is_reconnecting| match awaited {
            Awaited::Authentication if is_reconnecting => EventDecision::Wait(awaited),
            Awaited::Authentication => EventDecision::Discard,
            Awaited::Groups | Awaited::GroupsIndefinitely => {
                self.reconsider_event(shared, event, is_reconnecting)
            }
        };
        if let Some(outcome) = self.push(|out| self.review_events(shared, out, decide)) {
            self.close_if_incomplete(shared, outcome);
        }
    }

    /// Passes each saved event to `decide`, with whether the client may still authenticate, and appends those that
    /// it permits to `out`.
    fn review_events(
        &self,
        shared: &Shared,
        out: &mut Vec<u8>,
        decide: impl Fn(&NodeChange<'_>, Awaited, bool) -> EventDecision,
    ) -> ReviewOutcome {
        let generation = shared.config.access.generation();
        self.with_lazy(|busy| {
            let is_reconnecting = self.is_reconnecting.load(Ordering::Acquire);
            let outcome = busy.withheld.review(generation, |event, awaited| {
                let decision = decide(event, awaited, is_reconnecting);
                if decision == EventDecision::Send {
                    self.write_event(shared, event, out);
                }
                decision
            });
            self.login.has_withheld_events.store(!busy.withheld.is_empty(), Ordering::Release);
            outcome
        })
    }

    fn close_if_incomplete(&self, shared: &Shared, outcome: ReviewOutcome) {
        if outcome == ReviewOutcome::EventsMissing {
            self.disconnect(
                shared,
                "too many watch events were waiting for its client's authentication or groups",
            );
        }
    }

    fn write_event(&self, shared: &Shared, event: &NodeChange<'_>, out: &mut Vec<u8>) {
        let before = out.len();
        event_frame(out, event.zxid, event.kind, &event.path);
        self.stats.events.fetch_add(1, Ordering::Relaxed);
        shared.note(&Event::Fired { kind: event.kind, notified: 1, withheld: 0, bytes: out.len() - before });
    }
}
