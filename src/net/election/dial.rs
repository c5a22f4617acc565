//! Connections to other members' election ports.
//!
//! # Invariants
//!
//! * A member is called by one task at a time.
//! * Each failure is reported to the election at once. The call is repeated a few times, with a growing pause, while a
//!   notification is waiting; the next notification starts again.
//! * A member that makes contact never waits for such a pause, or for an attempt that began while it was down. Only the
//!   member with the larger id can make the connection, and the others would hold their election without its vote.

use std::sync::Arc;

use tokio::time::timeout;
use tracing::{debug, warn};

use super::peers::Contact;
use super::{ElectionEvent, Shared, notifications};
use crate::limits::ELECTION_REDIALS;
use crate::net::peering::dial::{Dialled, Unreachable, connect};
use crate::peer::{ElectionAddress, Initial, InitialProtocol};
use crate::types::ServerId;

/// Calls a member whose [`super::peers::Peers`] entry says that somebody does.
pub fn begin(shared: &Arc<Shared>, to: ServerId) {
    let me = Arc::clone(shared);
    shared.acceptor.spawn(async move {
        loop {
            call(&me, to).await;
            if me.peers.stop_dialling(to) {
                return;
            }
        }
    });
}

async fn call(shared: &Arc<Shared>, to: ServerId) {
    for redial in 0..=ELECTION_REDIALS {
        let Err(why) = once(shared, to).await else { return };
        let failures = shared.peers.failed(to);
        // A member that is down for a night must not fill the log.
        if failures.is_power_of_two() {
            warn!(%to, failures, "election: cannot reach this member: {why}");
        } else {
            debug!(%to, failures, "election: cannot reach this member: {why}");
        }
        shared.tell(ElectionEvent::PeerLost(to));
        let pause = shared.config.redial * (1 << redial);
        // After a request for a call, the loop in `begin` starts again without a pause.
        if timeout(pause, shared.peers.contact(to)).await.is_ok() || !shared.peers.waits(to) {
            return;
        }
    }
}

/// The addresses in the configurations, and those that the member has announced.
fn addresses(shared: &Shared, of: ServerId) -> Vec<ElectionAddress> {
    let mut addresses = shared.book.configured(of);
    for said in shared.peers.said(of) {
        if !addresses.contains(&said) {
            addresses.push(said);
        }
    }
    addresses
}

/// Opens a TCP connection. Returns `None` if the member connects to this one meanwhile.
async fn reach(shared: &Shared, to: ServerId) -> Result<Option<Dialled>, Unreachable> {
    let attempt =
        || async move { connect(&addresses(shared, to), shared.config.connect, &[]).await.map(Some) };
    // If the member's machine was off, the first attempt is waiting to retransmit its SYN. A second one runs beside it,
    // and not instead of it: on a slow network, repeated requests would otherwise cancel every attempt.
    let on_contact = async {
        match shared.peers.contact(to).await {
            Contact::Connected => Ok(None),
            Contact::WantsCall => attempt().await,
        }
    };
    tokio::select! {
        outcome = attempt() => outcome,
        outcome = on_contact => outcome,
    }
}

/// Calls once. On success there is a connection, or the other end is about to make one.
async fn once(shared: &Arc<Shared>, to: ServerId) -> Result<(), String> {
    if shared.peers.is_connected(to) {
        return Ok(());
    }
    if addresses(shared, to).is_empty() {
        return Err(format!("no configuration has {to}"));
    }
    let config = &shared.config;
    let Some(dialled) = reach(shared, to).await.map_err(|e| e.to_string())? else { return Ok(()) };
    notifications::socket_options(&dialled.stream, config);
    let refused = |refusal: crate::auth::sasl::Refusal| {
        let detail = refusal.detail.escape_debug();
        format!("{}: {}: {detail}; {}", dialled.to, refusal.reason, refusal.reason.cure())
    };
    let mut conn = shared.auth.encrypt_dialled(dialled.stream, &dialled.host).await.map_err(refused)?;
    let protocol = if config.multi_address { InitialProtocol::Several } else { InitialProtocol::One };
    let initial = Initial { protocol, server: config.me, addresses: shared.book.own() };
    let mut hello = Vec::new();
    initial.encode(&mut hello);
    conn.write(&hello).await.map_err(|e| format!("{}: {e}", dialled.to))?;
    shared.auth.log_in(&mut conn, &dialled.host).await.map_err(refused)?;
    if to > config.me {
        // It makes a connection of its own.
        debug!(%to, "election: this member has the larger id and calls back");
        return Ok(());
    }
    notifications::begin(shared, to, conn, dialled.to);
    Ok(())
}
