//! Connects a learner to its leader, or an observer to a follower that serves observers.
//!
//! A leader opens its port only once it knows that it has won the election, and a learner may learn the
//! result slightly earlier. The first retries therefore follow each other quickly. After those come five
//! attempts spaced by `leaderConnectDelayDuringRetryMs`, as in ZooKeeper.
//!
//! `connectToLearnerMasterLimit` limits the total time of all attempts, including TLS handshakes. SASL
//! authentication has a separate timeout.

use std::sync::Arc;

use tokio::time::{Instant, sleep, timeout_at};
use tracing::{debug, warn};

use super::accept::run_link;
use super::error::LinkError;
use super::types::LinkEvent;
use super::{LinkPort, LinksContext};
use crate::auth::reason::Reason;
use crate::net::peering::PeerConnection;
use crate::net::peering::dial::{Dialled, connect};
use crate::peer_proto::ElectionAddress;
use crate::types::{LinkId, ServerId};
use crate::zab::dialling::leader_pauses;

/// Registers a link and starts a task that connects it. The task reports [`LinkEvent::Up`] or
/// [`LinkEvent::Down`].
pub(crate) fn begin(shared: &Arc<LinksContext>, link: LinkId, to: ServerId, port: LinkPort) {
    shared.register(link, Some(to), None);
    let me = Arc::clone(shared);
    let task = shared.acceptor.spawn(async move {
        match connect_with_retries(&me, link, to, port).await {
            Ok(conn) => run_link(&me, link, conn, true, None, || me.emit(LinkEvent::Up { link })),
            Err(why) => {
                warn!(%to, ?port, "cannot connect to this member to synchronize with it: {why}");
                me.close_link(link, why);
            }
        }
    });
    shared.attach_task(link, task);
}

/// Opens a TCP connection, performs the TLS handshake and authenticates, retrying until the connect timeout expires or no
/// retries are left.
async fn connect_with_retries(
    shared: &LinksContext,
    link: LinkId,
    to: ServerId,
    port: LinkPort,
) -> Result<PeerConnection, LinkError> {
    let addresses = addresses(shared, to, port);
    if addresses.is_empty() {
        return Err(LinkError::UnknownMember(to));
    }
    let deadline = Instant::now() + shared.config.connect_timeout;
    let pauses = leader_pauses(shared.config.retry_delay);
    let history = Arc::clone(shared.histories.lock().entry((to, port)).or_default());
    let mut handshake_pauses = pauses.iter();
    loop {
        // `connect` retries failed TCP connections itself, separately for each address. This loop retries
        // failed TLS handshakes, and authentications that time out.
        let left = deadline.saturating_duration_since(Instant::now());
        let dialled = connect(&addresses, left, &pauses, &history).await?;
        history.connected(dialled.to, dialled.has_alternative);
        shared.emit(LinkEvent::Progress { link });
        let Dialled { stream, host, to: at, has_alternative } = dialled;
        if let Some(found) = shared.links.lock().get_mut(&link) {
            found.unanswered = has_alternative.then(|| (at, Arc::clone(&history)));
        }
        let _ = stream.set_nodelay(shared.config.follower_nodelay);
        let why = match timeout_at(deadline, shared.auth.encrypt_dialled(stream, &host)).await {
            Ok(Ok(mut conn)) => match shared.auth.log_in(&mut conn, &host).await {
                Ok(()) => return Ok(conn),
                // The next attempt gets more time. A leader that needs this learner for its quorum holds no
                // new election until `initLimit` has passed.
                Err(refusal) if refusal.reason == Reason::AuthTimeout => LinkError::Refused { at, refusal },
                Err(refusal) => return Err(LinkError::Refused { at, refusal }),
            },
            Ok(Err(refusal)) => LinkError::Refused { at, refusal },
            Err(_) => return Err(LinkError::HandshakeTimeout(at)),
        };
        let Some(pause) = handshake_pauses.next().filter(|pause| Instant::now() + **pause < deadline) else {
            return Err(why);
        };
        debug!(%to, ?port, "cannot connect to this member to synchronize with it, retrying: {why}");
        sleep(*pause).await;
    }
}

/// Returns the addresses of a member's port from all known configurations, without duplicates.
fn addresses(shared: &LinksContext, of: ServerId, port: LinkPort) -> Vec<ElectionAddress> {
    let Ok(id) = u64::try_from(of.0) else { return Vec::new() };
    let ensembles = shared.ensembles.read();
    let mut found: Vec<ElectionAddress> = Vec::new();
    for address in ensembles.iter().filter_map(|e| e.members.get(&id)).flat_map(|m| &m.addresses) {
        let port = match port {
            LinkPort::Quorum => Some(address.quorum_port),
            LinkPort::Observers => shared.config.observers,
        };
        let Some(port) = port else { continue };
        let address = ElectionAddress { host: address.host.clone(), port };
        if !found.contains(&address) {
            found.push(address);
        }
    }
    found
}
