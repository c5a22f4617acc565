//! Statistics about the leader's learners for the admin server: addresses, packet counts and the last
//! acknowledged zxid.
//!
//! The core loop collects them and publishes a copy a few times per second, so readers may see slightly
//! outdated values.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::member::{Member, MemberInput};
use crate::os::clock;
use crate::server::runtime::ensemble_status::{EnsembleStatus, LearnerSummary};
use crate::types::{Instant, LinkId};

/// Minimum interval at which a leader publishes the progress of its learners to the admin server, in
/// milliseconds. The values are meant for people to read, so they need not be more current.
const LEARNER_STATUS_INTERVAL_MS: u64 = 250;

/// Statistics of one learner connection.
#[derive(Debug)]
struct LinkStats {
    address: Option<SocketAddr>,
    since_ms: i64,
    received: u64,
    sent: u64,
}

/// Tracks the connections that learners have opened to this member.
#[derive(Debug, Default)]
pub(crate) struct LearnerTracker {
    links: BTreeMap<LinkId, LinkStats>,
    /// When the statistics were last published.
    last_published: Option<Instant>,
}

impl LearnerTracker {
    /// Starts or stops tracking a connection. Called with each input before the member handles it.
    pub(crate) fn observe_input(&mut self, input: &MemberInput) {
        match input {
            MemberInput::LinkAccepted { link, from } => {
                // The address may be followed by a space and the peer's authenticated name.
                let address = from.split(' ').next().and_then(|address| address.parse().ok());
                let link_now = LinkStats { address, since_ms: clock::wall_ms(), received: 0, sent: 0 };
                self.links.insert(*link, link_now);
            }
            MemberInput::LinkDown { link, .. } => self.remove(*link),
            _ => {}
        }
    }

    /// Stops tracking a connection. This must also be called when the member itself hangs up, because no
    /// `LinkDown` event follows in that case.
    pub(crate) fn remove(&mut self, link: LinkId) {
        self.links.remove(&link);
    }

    /// Counts packets received on `link`.
    pub(crate) fn received(&mut self, link: LinkId, packets: usize) {
        if let Some(link) = self.links.get_mut(&link) {
            link.received += packets as u64;
        }
    }

    /// Counts a packet sent on `link`.
    pub(crate) fn sent(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.sent += 1;
        }
    }

    /// Publishes the statistics to `status`, unless that was done very recently.
    pub(crate) fn publish(&mut self, member: &Member, status: &EnsembleStatus) {
        let now = clock::mono();
        if self.last_published.is_some_and(|reported_at| {
            now.since(reported_at) < Duration::from_millis(LEARNER_STATUS_INTERVAL_MS)
        }) {
            return;
        }
        self.last_published = Some(now);
        let learners = member.learners().into_iter().map(|(link, server, observer, acked)| {
            let known = self.links.get(&link);
            LearnerSummary {
                server,
                observer,
                acked,
                address: known.and_then(|link| link.address),
                since_ms: known.map_or(0, |link| link.since_ms),
                received: known.map_or(0, |link| link.received),
                sent: known.map_or(0, |link| link.sent),
            }
        });
        status.set_learners(learners.collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_kept_of_a_connection_that_was_hung_up() {
        let mut learners = LearnerTracker::default();
        for link in [2, 4].map(LinkId) {
            learners.observe_input(&MemberInput::LinkAccepted { link, from: "127.0.0.1:4000".into() });
        }
        learners.remove(LinkId(2));
        learners.observe_input(&MemberInput::LinkDown { link: LinkId(4), why: String::new() });
        assert!(learners.links.is_empty());
    }
}
