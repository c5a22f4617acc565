//! The bounded list of events that are kept for a client until it has authenticated: see [`super::reconnect`].

use crate::limits::WITHHELD_EVENTS_BYTES;
use crate::tree::Change;

#[derive(Default)]
pub(super) struct WithheldEvents {
    events: Vec<Change<'static>>,
    /// Includes each event's ACL although that is shared, which bounds the cost of checking all events again.
    bytes: usize,
}

impl WithheldEvents {
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub fn keep(&mut self, event: &Change<'_>) {
        // Looking at a long ACL is itself a cost, so a full list does not do it.
        if self.bytes < WITHHELD_EVENTS_BYTES {
            let acl: usize = event.acl.iter().map(|entry| size_of_val(entry) + entry.id.id.len()).sum();
            self.bytes += size_of::<Change<'_>>() + event.path.len() + acl;
            self.events.push(event.to_static());
        }
    }

    /// Removes and returns the matching events, oldest first.
    pub fn take_if(&mut self, matches: impl FnMut(&mut Change<'static>) -> bool) -> Vec<Change<'static>> {
        self.events.extract_if(.., matches).collect()
    }
}
