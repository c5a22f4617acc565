//! Released methods of [`Member`] that the server does not use.

use super::Member;
use crate::peer::Packet;
use crate::types::{LinkId, Now};

impl Member {
    /// Handles a COMMIT packet that is directly followed by another one.
    #[deprecated(since = "0.3.0", note = "use `handle_batched`, which also takes proposals and ACKs")]
    pub fn handle_batched_commit(&mut self, link: LinkId, packet: Packet, now: Now) {
        self.handle_batched(link, packet, now);
    }
}
