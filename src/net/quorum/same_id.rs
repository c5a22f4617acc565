//! Keeps two servers with the same id from replacing each other's link in turn.
//!
//! The leader replaces a learner's link when the same id connects again, because the old link is normally dead.
//! A learner has only one link at a time, so if the old link keeps delivering packets, there are two servers.
//! The second one is left waiting until its handshake times out. Closing it would make it retry immediately.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::LinksContext;
use crate::limits::SAME_ID_SILENCE_MS;
use crate::types::ServerId;

/// Interval at which such a connection checks the existing link, in milliseconds.
const SAME_ID_POLL_MS: u64 = 20;

/// Completes when no link from another address is active under the id `server`.
pub(super) async fn wait_until_free(shared: &LinksContext, server: ServerId, from: SocketAddr) {
    let silence = Duration::from_millis(SAME_ID_SILENCE_MS);
    let mut last_events = None;
    let mut last_active = Instant::now();
    // Packets that were already in flight do not show that there is a second server.
    let mut warn_after = Some(last_active + silence / 4);
    while let Some((holder, events)) = holder_of(shared, server, from.ip()) {
        if last_events.replace(events) != Some(events) {
            last_active = Instant::now();
            if warn_after.take_if(|after| *after <= last_active).is_some() {
                shared.acceptor.log.same_id(server, holder, from.ip());
            }
        } else if last_active.elapsed() >= silence {
            return;
        }
        sleep(Duration::from_millis(SAME_ID_POLL_MS)).await;
    }
}

/// Returns the address and the event count of an accepted link of `server` that does not come from `except`.
fn holder_of(shared: &LinksContext, server: ServerId, except: IpAddr) -> Option<(IpAddr, u64)> {
    let links = shared.links.lock();
    let mut open = links.values().filter(|link| link.member == Some(server) && !link.outbox.was_hung_up());
    open.find_map(|link| Some((link.accepted_from.filter(|ip| *ip != except)?, link.events)))
}
