//! A bounded list of the events that are saved for a client until it has authenticated. See
//! [`super::reconnect`].

use crate::limits::WITHHELD_EVENTS_BYTES;
use crate::tree::NodeChange;

#[derive(Default)]
pub(super) struct WithheldEvents {
    events: Vec<NodeChange<'static>>,
    /// The total size of the events saved so far. It includes each event's ACL even though ACLs are shared,
    /// so the limit also bounds the cost of checking all events again.
    bytes: usize,
}

impl WithheldEvents {
    pub(crate) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Saves an event, or drops it if the list is full.
    pub(crate) fn keep(&mut self, event: &NodeChange<'_>) {
        // The limit is checked first, because computing the size of a long ACL is itself expensive.
        if self.bytes < WITHHELD_EVENTS_BYTES {
            let acl: usize = event.acl.iter().map(|entry| size_of_val(entry) + entry.id.id.len()).sum();
            self.bytes += size_of::<NodeChange<'_>>() + event.path.len() + acl;
            self.events.push(event.to_static());
        }
    }

    /// Removes and returns the matching events, oldest first.
    pub(crate) fn take_if(
        &mut self,
        matches: impl FnMut(&mut NodeChange<'static>) -> bool,
    ) -> Vec<NodeChange<'static>> {
        self.events.extract_if(.., matches).collect()
    }
}
