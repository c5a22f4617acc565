//! Notifications that a reconnecting client may not read yet, because it has not authenticated again.
//!
//! Some clients send `setWatches` before their SASL exchange or their auth packets. An event for a protected znode is
//! then withheld and uses up its watch, and the client would wait for it for ever. So from `setWatches` until the client
//! has finished authenticating, withheld events are kept with the ACL that denied them. Each is sent as soon as the
//! connection gains an identity that this ACL allows.
//!
//! A client may use both SASL and auth packets, in either order. So authentication counts as finished only when it sends
//! an ordinary request outside a SASL exchange.

use super::Conn;
use super::withheld::WithheldEvents;
use crate::auth::rules::event_bits;
use crate::auth::{AclChecks, Caller};
use crate::proto::{OpCode, event_frame};
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::tree::Change;
use crate::types::Id;
use std::sync::atomic::Ordering;

impl Conn {
    /// Begins or ends the period in which withheld events are kept. Called for every request but auth packets and SASL.
    #[inline]
    pub(super) fn track_reconnect(&self, op: Option<OpCode>) {
        match op {
            Some(OpCode::SetWatches | OpCode::SetWatches2) => {
                self.is_reconnecting.store(true, Ordering::Release);
            }
            _ if self.is_reconnecting.load(Ordering::Relaxed) && self.has_authenticated(op) => {
                self.with_busy(|busy| {
                    self.is_reconnecting.store(false, Ordering::Release);
                    busy.withheld = WithheldEvents::default();
                });
            }
            _ => {}
        }
    }

    /// Whether a request with this op code shows that the client has finished authenticating.
    fn has_authenticated(&self, op: Option<OpCode>) -> bool {
        // A client that waits for its KDC may send a ping before its first token.
        self.login().is_some() || (op != Some(OpCode::Ping) && !self.login.is_challenged())
    }

    /// Whether the connection may read the znode of an event. Adds the cost of the check to `work`.
    pub(in crate::replica) fn may_be_notified(
        &self,
        shared: &Shared,
        event: &Change<'_>,
        work: &mut usize,
    ) -> bool {
        // This repeats only if the connection authenticates at the same moment.
        loop {
            let identities = self.identities();
            let outcome =
                self.check_acl(&shared.config.providers, &identities, &event.acl, event_bits(event.kind));
            *work += outcome.cost as usize;
            if outcome.is_allowed {
                return true;
            }
            if self.withhold(event, &identities) {
                return false;
            }
        }
    }

    /// Takes an event that the connection's identities do not allow, and keeps it if the client is reconnecting.
    ///
    /// `checked` are the identities that were denied. If the connection has gained others since, it is too late to keep
    /// the event: this returns false, and the caller has to check again.
    #[must_use]
    fn withhold(&self, event: &Change<'_>, checked: &[Id]) -> bool {
        let is_current = || std::ptr::eq(&*self.identities(), checked);
        if !self.is_reconnecting.load(Ordering::Acquire) {
            return is_current();
        }
        self.with_busy(|busy| {
            let is_current = is_current();
            if is_current && self.is_reconnecting.load(Ordering::Acquire) {
                busy.withheld.keep(event);
            }
            is_current
        })
    }

    /// Adds identities that the client has proven, and queues the withheld events that they allow.
    pub(super) fn authenticate(&self, shared: &Shared, ids: Vec<Id>) {
        // Holding the queue keeps newer events from overtaking the withheld ones.
        let queue = self.open_queue();
        let before = self.identities().len();
        self.add_identities(ids);
        let identities = self.identities();
        let Some(mut queue) = queue.filter(|_| identities.len() > before) else { return };
        if !self.is_reconnecting.load(Ordering::Acquire) {
            return;
        }
        let caller = Caller { providers: &shared.config.providers, identities: &identities };
        let checks = AclChecks::default();
        let is_allowed = |event: &mut Change<'_>| checks.any_of(&event.acl, event_bits(event.kind), caller);
        let allowed = self.with_busy(|busy| busy.withheld.take_if(is_allowed));
        self.charge_acl_work(checks.cost());
        for event in allowed {
            let before = queue.bytes.len();
            event_frame(&mut queue.bytes, event.zxid, event.kind, &event.path);
            self.stats.events.fetch_add(1, Ordering::Relaxed);
            shared.note(&Event::Fired {
                kind: event.kind,
                told: 1,
                withheld: 0,
                bytes: queue.bytes.len() - before,
            });
        }
        self.queued.store(queue.len(), Ordering::Relaxed);
    }
}
