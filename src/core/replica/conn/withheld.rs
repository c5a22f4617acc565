//! A bounded list of the events that wait for a decision on whether a client may see them. See
//! [`super::reconnect`].
//!
//! A full list must still be able to show whether the client has missed an event that it may see. That depends only
//! on the event's ACL and on the policies of its path, so a full list accepts one more event of each such class.

use crate::limits::{WITHHELD_EVENTS_BYTES, WITHHELD_INDEFINITELY_BYTES};
use crate::tree::{AclList, NodeChange};
use std::sync::Arc;

/// Maximum number of classes of which a full list keeps an event. Every further event is compared with all of them.
const SAMPLED_CLASSES: usize = 64;

/// The size at which a list accepts no events at all. It matters only with very long paths or ACLs.
const SAMPLED_BYTES: usize = 2 * WITHHELD_EVENTS_BYTES;

/// What happens to an event for one client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EventDecision {
    Send,
    Wait(Awaited),
    Discard,
}

/// The answer that could permit the client to see an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Awaited {
    Authentication,
    Groups,
    /// The groups, from a directory that may never find the client's account.
    GroupsIndefinitely,
}

impl Awaited {
    /// Returns the size at which the list is full for such an event.
    fn limit(self) -> usize {
        match self {
            Awaited::Authentication | Awaited::Groups => WITHHELD_EVENTS_BYTES,
            Awaited::GroupsIndefinitely => WITHHELD_INDEFINITELY_BYTES,
        }
    }
}

/// The result of deciding on the saved events again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReviewOutcome {
    Complete,
    /// Events were sent, and others that the client may see did not fit into the list.
    EventsMissing,
}

#[derive(Default)]
pub(super) struct WithheldEvents {
    events: Vec<(NodeChange<'static>, Awaited)>,
    /// The total size of the events saved so far. It includes each event's ACL even though ACLs are shared,
    /// so the limit also bounds the cost of checking all events again.
    bytes: usize,
    /// The oldest generation of the access rules under which one of the events was last decided on.
    generation: u64,
    /// The ACL and the policies' subtree of each event that was saved although the list was full.
    sampled: Vec<(AclList, Option<usize>)>,
    has_overflowed: bool,
}

impl WithheldEvents {
    pub(crate) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.events.len()
    }

    pub(crate) fn is_older_than(&self, generation: u64) -> bool {
        self.generation < generation
    }

    /// Saves an event that was decided on under `generation`, or notes that it did not fit. `subtree` identifies
    /// the policies that apply to its path.
    pub(crate) fn keep(
        &mut self,
        event: &NodeChange<'_>,
        awaited: Awaited,
        subtree: Option<usize>,
        generation: u64,
    ) {
        // The limit is checked first, because computing the size of a long ACL is itself expensive.
        if self.bytes >= awaited.limit() && !self.add_sample(&event.acl, subtree) {
            self.has_overflowed = true;
            return;
        }
        self.generation = if self.is_empty() { generation } else { self.generation.min(generation) };
        let acl: usize = event.acl.iter().map(|entry| size_of_val(entry) + entry.id.id.len()).sum();
        self.bytes += size_of::<NodeChange<'_>>() + event.path.len() + acl;
        self.events.push((event.to_static(), awaited));
    }

    /// Returns whether the class is new and there is room for it.
    fn add_sample(&mut self, acl: &AclList, subtree: Option<usize>) -> bool {
        let is_added = self.sampled.len() < SAMPLED_CLASSES
            && self.bytes < SAMPLED_BYTES
            && !self.sampled.iter().any(|class| Arc::ptr_eq(&class.0, acl) && class.1 == subtree);
        if is_added {
            self.sampled.push((acl.clone(), subtree));
        }
        is_added
    }

    /// Passes each event to `decide`, oldest first, and keeps those that still wait. `decide` sends the others
    /// that the client may see.
    pub(crate) fn review(
        &mut self,
        generation: u64,
        mut decide: impl FnMut(&NodeChange<'_>, Awaited) -> EventDecision,
    ) -> ReviewOutcome {
        let mut has_sent = false;
        self.events.retain_mut(|(event, awaited)| {
            let decision = decide(event, *awaited);
            has_sent |= decision == EventDecision::Send;
            let EventDecision::Wait(next) = decision else { return false };
            *awaited = next;
            true
        });
        self.generation = generation;
        let outcome = if has_sent && self.has_overflowed {
            ReviewOutcome::EventsMissing
        } else {
            ReviewOutcome::Complete
        };
        if self.is_empty() || outcome == ReviewOutcome::EventsMissing {
            *self = WithheldEvents::default();
        }
        outcome
    }
}
