//! Connects to the election ports of other members.
//!
//! Each member's [`Channel`](crate::zab::dialling::Channel) decides when to dial, and this module performs
//! the I/O.
//!
//! # Invariants
//!
//! * At most one task dials a given member at any time.
//! * Each failed dial is reported to the election immediately.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tracing::{debug, warn};

use super::{ElectionContext, ElectionEvent, notifications};
use crate::limits::PEER_HANDSHAKE_MS;
use crate::net::peering::dial::{Dialled, connect};
use crate::peer_proto::{ElectionAddress, InitialMessage, InitialProtocol};
use crate::types::ServerId;
use crate::types::text::escape;
use crate::zab::dialling::DialStep;

/// Why a dial has failed.
#[derive(Debug, thiserror::Error)]
enum DialError {
    #[error("cannot reach this member: {0}")]
    Unreachable(String),
    /// The member was reached, but TLS or SASL failed. The cause may be on either side, or at the KDC.
    #[error("cannot authenticate to this member: {0}")]
    Authentication(String),
    #[error("this member has not completed the handshake, but has opened a connection of its own since")]
    Stale,
}

/// Starts a task that dials a member, if the member's channel needs a connection and no such task is running.
pub(crate) fn begin_if_needed(shared: &Arc<ElectionContext>, to: ServerId) {
    if shared.peers.claim_dialling(to) {
        shared.acceptor.spawn(run(Arc::clone(shared), to));
    }
}

/// Carries out the dial steps of a member's channel until the channel is idle.
async fn run(shared: Arc<ElectionContext>, to: ServerId) {
    // Replacing or dropping the set cancels its attempts.
    let mut attempts = JoinSet::new();
    loop {
        // Create this future before polling the channel, so that a notification between the poll and the wait
        // is not missed.
        let contact = shared.peers.contact();
        match shared.peers.poll_dial(to) {
            DialStep::Idle => return,
            DialStep::Connect => {
                attempts = JoinSet::new();
                attempts.spawn(attempt(Arc::clone(&shared), to));
            }
            DialStep::ConnectAlso => {
                attempts.spawn(attempt(Arc::clone(&shared), to));
            }
            DialStep::Wait(until) => tokio::select! {
                () = contact => {}
                () = shared.peers.clock().sleep_until(until) => {}
                Some(outcome) = attempts.join_next() => {
                    // The first outcome counts, so cancel any other attempt.
                    attempts = JoinSet::new();
                    finish(&shared, to, outcome.unwrap_or_else(|e| Err(e.to_string()))).await;
                }
            },
        }
    }
}

/// Returns a member's configured addresses, followed by any others that it has announced.
fn addresses(shared: &ElectionContext, of: ServerId) -> Vec<ElectionAddress> {
    let mut addresses = shared.book.configured(of);
    for announced in shared.peers.announced(of) {
        if !addresses.contains(&announced) {
            addresses.push(announced);
        }
    }
    addresses
}

/// Opens a TCP connection.
async fn attempt(shared: Arc<ElectionContext>, to: ServerId) -> Result<Dialled, String> {
    let addresses = addresses(&shared, to);
    if addresses.is_empty() {
        return Err(format!("{to} is not in any known configuration"));
    }
    let history = shared.peers.history(to);
    connect(&addresses, shared.config.connect_timeout, &[], &history).await.map_err(|e| e.to_string())
}

/// Performs the handshake if an attempt has connected, and reports the outcome to the channel. A failure is
/// also reported to the election.
async fn finish(shared: &Arc<ElectionContext>, to: ServerId, attempt: Result<Dialled, String>) {
    shared.loopback.compare_with(to, &shared.book.configured(to));
    let grace = Duration::from_millis(PEER_HANDSHAKE_MS);
    let outcome = match attempt {
        Ok(dialled) if shared.peers.reached(to) => tokio::select! {
            () = shared.peers.greeting_is_stale(to, grace) => Err(DialError::Stale),
            outcome = handshake(shared, to, dialled) => outcome,
        },
        Ok(_) => return,
        Err(why) => Err(DialError::Unreachable(why)),
    };
    let Err(why) = outcome else { return shared.peers.greeted(to) };
    let Some(failures) = shared.peers.failed(to) else { return };
    // Warn at exponentially growing intervals, so that a member that is down for hours does not fill the log.
    if failures.is_power_of_two() {
        warn!(%to, failures, "election: {why}");
    } else {
        debug!(%to, failures, "election: {why}");
    }
    shared.emit(ElectionEvent::PeerLost(to));
}

/// Performs the TLS handshake, sends the initial message and authenticates.
///
/// If this member has the larger id, the connection is kept. Otherwise it is closed, and the peer is expected
/// to connect back.
async fn handshake(shared: &Arc<ElectionContext>, to: ServerId, dialled: Dialled) -> Result<(), DialError> {
    let config = &shared.config;
    shared.peers.history(to).connected(dialled.to, dialled.has_alternative);
    notifications::set_socket_options(&dialled.stream, config);
    let refused = |refusal: crate::auth::sasl::AuthRefusal| {
        let detail = escape(&refusal.detail);
        let remedy = refusal.reason.remedy();
        DialError::Authentication(format!("{}: {}: {detail}; {remedy}", dialled.to, refusal.reason))
    };
    let mut conn = shared.auth.encrypt_dialled(dialled.stream, &dialled.host).await.map_err(refused)?;
    let protocol = if config.multi_address { InitialProtocol::Several } else { InitialProtocol::One };
    let initial = InitialMessage { protocol, server: config.me, addresses: shared.book.own() };
    let mut hello = Vec::new();
    initial.encode(&mut hello);
    conn.write(&hello).await.map_err(|e| DialError::Unreachable(format!("{}: {e}", dialled.to)))?;
    shared.auth.log_in(&mut conn, &dialled.host).await.map_err(refused)?;
    if shared.peers.keeps_dialled(to) {
        // Giving up on a silent connection helps only if there is another address to try.
        let patience = dialled.has_alternative.then_some(config.connect_timeout);
        notifications::begin(shared, to, conn, dialled.to, patience);
    } else {
        debug!(%to, "election: the peer has the larger id and will connect back");
    }
    Ok(())
}
