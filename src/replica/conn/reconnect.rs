//! Saves the notifications that a reconnecting client is not permitted to read until it has authenticated
//! again.
//!
//! Some clients send `setWatches` before their SASL exchange or their auth packets. An event for a protected
//! znode then fails the permission check but still consumes the watch, so the client would wait for that
//! event forever. To prevent this, the connection saves the events that are withheld between `setWatches` and
//! the end of authentication, each with the ACL that denied it. A saved event is sent as soon as the
//! connection gains an identity that its ACL allows.
//!
//! A client may use both SASL and auth packets, in either order. Authentication therefore counts as finished
//! only when the client sends an ordinary request outside a SASL exchange.

use super::Conn;
use super::withheld::WithheldEvents;
use crate::auth::rules::event_bits;
use crate::auth::{AclCaller, AclChecks};
use crate::proto::{OpCode, event_frame};
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::tree::NodeChange;
use crate::types::Id;
use std::sync::atomic::Ordering;

impl Conn {
    /// Starts or ends the period in which withheld events are saved. This is called for every request except
    /// auth packets and SASL tokens.
    #[inline]
    pub(super) fn track_reconnect(&self, op: Option<OpCode>) {
        match op {
            Some(OpCode::SetWatches | OpCode::SetWatches2) => {
                self.is_reconnecting.store(true, Ordering::Release);
            }
            _ if self.is_reconnecting.load(Ordering::Relaxed) && self.has_authenticated(op) => {
                // The flag is cleared under the same lock that `withhold` takes, so no event can be saved
                // after the list has been emptied.
                self.with_lazy(|busy| {
                    self.is_reconnecting.store(false, Ordering::Release);
                    busy.withheld = WithheldEvents::default();
                });
            }
            _ => {}
        }
    }

    /// Whether a request with this op code shows that the client has finished authenticating.
    fn has_authenticated(&self, op: Option<OpCode>) -> bool {
        // A client that is waiting for its KDC may send a ping before its first token, so a ping does not
        // count.
        self.login().is_some() || (op != Some(OpCode::Ping) && !self.login.is_challenged())
    }

    /// Returns whether the connection may read the znode that an event refers to, and adds the cost of the
    /// check to `work`. A denied event is saved if the client is reconnecting.
    pub(in crate::replica) fn may_be_notified(
        &self,
        shared: &Shared,
        event: &NodeChange<'_>,
        work: &mut usize,
    ) -> bool {
        // The loop repeats only if another thread changes the connection's identities during the check.
        loop {
            let identities = self.identities();
            let outcome =
                self.check_acl(&shared.config.providers, &identities, &event.acl, event_bits(event.kind));
            *work += outcome.cost as usize;
            if outcome.is_allowed && self.policy_permits_event(shared, event) {
                return true;
            }
            if self.withhold(event, &identities) {
                return false;
            }
        }
    }

    /// Handles an event that failed the permission check for the identities in `checked`. The event is saved
    /// if the client is reconnecting.
    ///
    /// Returns false if the connection's identities have changed since the check. `authenticate` may then
    /// already have gone through the saved events, so saving this one could lose it. The caller must repeat
    /// the check instead.
    #[must_use]
    fn withhold(&self, event: &NodeChange<'_>, checked: &[Id]) -> bool {
        // Every change allocates a new list of identities, so comparing addresses is enough.
        let is_current = || std::ptr::eq(&*self.identities(), checked);
        if !self.is_reconnecting.load(Ordering::Acquire) {
            return is_current();
        }
        // `authenticate` adds identities first, and then takes the saved events under this lock. Either it
        // finds this event, or the comparison below sees the new identities.
        self.with_lazy(|busy| {
            let is_current = is_current();
            if is_current && self.is_reconnecting.load(Ordering::Acquire) {
                busy.withheld.keep(event);
            }
            is_current
        })
    }

    /// Adds identities that the client has authenticated as, and queues the saved events that they allow.
    pub(super) fn authenticate(&self, shared: &Shared, ids: Vec<Id>) {
        // The queue is locked before the identities change. Otherwise the core could queue a newer event,
        // allowed by the new identities, ahead of the saved ones.
        let queue = self.open_queue();
        let before = self.identities().len();
        self.add_identities(ids);
        let identities = self.identities();
        let Some(mut queue) = queue.filter(|_| identities.len() > before) else { return };
        if !self.is_reconnecting.load(Ordering::Acquire) {
            return;
        }
        let caller = AclCaller { providers: &shared.config.providers, identities: &identities };
        let checks = AclChecks::default();
        let is_allowed = |event: &mut NodeChange<'_>| {
            checks.any_of(&event.acl, event_bits(event.kind), caller)
                && self.policy_permits_event(shared, event)
        };
        let allowed = self.with_lazy(|busy| busy.withheld.take_if(is_allowed));
        self.charge_acl_work(checks.cost());
        for event in allowed {
            let before = queue.bytes.len();
            event_frame(&mut queue.bytes, event.zxid, event.kind, &event.path);
            self.stats.events.fetch_add(1, Ordering::Relaxed);
            shared.note(&Event::Fired {
                kind: event.kind,
                notified: 1,
                withheld: 0,
                bytes: queue.bytes.len() - before,
            });
        }
        self.queued.store(queue.len(), Ordering::Relaxed);
    }
}
