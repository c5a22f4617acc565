//! The way of a learner to its leader, or of an observer to a follower that serves observers.
//!
//! A leader opens its port when it knows that it leads, perhaps a moment after a learner does: the first tries follow
//! each other quickly, then with the pause of `leaderConnectDelayDuringRetryMs`, five of them as in ZooKeeper.
//!
//! # Invariants
//!
//! * All tries together take no longer than `connectToLearnerMasterLimit`, which bounds the connect alone: a login has
//!   its own limit.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use super::accept::run_link;
use super::types::LinkEvent;
use super::{Port, Shared};
use crate::auth::sasl::Refusal;
use crate::limits::{LINK_DIAL_FIRST_MS, LINK_DIALS};
use crate::net::peering::Conn;
use crate::net::peering::dial::connect;
use crate::peer::ElectionAddress;
use crate::types::{LinkId, ServerId};

/// Connects, and tells how it went.
pub fn begin(shared: &Arc<Shared>, link: LinkId, to: ServerId, port: Port) {
    shared.enter(link, Some(to), false);
    let me = Arc::clone(shared);
    let task = shared.acceptor.spawn(async move {
        let limit = me.config.connect;
        let connected = timeout(limit, tries(&me, to, port)).await;
        let late = || Err(format!("no connection to {to} within {} ms", limit.as_millis()));
        let outcome = match connected.unwrap_or_else(|_| late()) {
            Ok(connected) => log_in(&me, connected).await,
            Err(why) => Err(why),
        };
        match outcome {
            Ok(conn) => run_link(&me, link, conn, true, None, || me.tell(LinkEvent::Up { link })),
            Err(why) => {
                warn!(%to, ?port, "cannot connect to be brought up: {why}");
                me.over(link, why);
            }
        }
    });
    shared.belongs(link, task);
}

/// The pauses behind failed tries: short ones first, then as configured.
fn pauses(configured: Duration) -> impl Iterator<Item = Duration> {
    let quick = (0..)
        .map(|n| Duration::from_millis(LINK_DIAL_FIRST_MS << n))
        .take_while(move |pause| *pause < configured);
    quick.chain(std::iter::repeat_n(configured, LINK_DIALS.saturating_sub(1)))
}

/// A connection that may want a login, and whom it leads to.
struct Connected {
    conn: Conn,
    host: String,
    at: SocketAddr,
}

async fn log_in(shared: &Shared, connected: Connected) -> Result<Conn, String> {
    let Connected { mut conn, host, at } = connected;
    match shared.auth.log_in(&mut conn, &host).await {
        Ok(()) => Ok(conn),
        Err(refusal) => Err(refused(at, &refusal)),
    }
}

fn refused(at: SocketAddr, refusal: &Refusal) -> String {
    let detail = refusal.detail.escape_debug();
    format!("{at}: {}: {detail}; {}", refusal.reason, refusal.reason.cure())
}

async fn tries(shared: &Shared, to: ServerId, port: Port) -> Result<Connected, String> {
    let mut pauses = pauses(shared.config.retry);
    let begun = Instant::now();
    loop {
        let why = match once(shared, to, port).await {
            Ok(conn) => return Ok(conn),
            Err(Failure::Final(why)) => return Err(why),
            Err(Failure::Again(why)) => why,
        };
        let Some(pause) = pauses.next() else { return Err(why) };
        debug!(%to, ?port, after_ms = begun.elapsed().as_millis(), "cannot connect to be brought up yet: {why}");
        sleep(pause).await;
    }
}

enum Failure {
    /// The next try may succeed.
    Again(String),
    /// It will not.
    Final(String),
}

async fn once(shared: &Shared, to: ServerId, port: Port) -> Result<Connected, Failure> {
    let addresses = addresses(shared, to, port);
    if addresses.is_empty() {
        return Err(Failure::Final(format!("no configuration has {to}")));
    }
    let dialled = connect(&addresses, shared.config.connect).await.map_err(Failure::Again)?;
    let _ = dialled.stream.set_nodelay(shared.config.follower_nodelay);
    let (at, host) = (dialled.to, dialled.host);
    let conn = shared.auth.encrypt_dialled(dialled.stream, &host).await;
    let conn = conn.map_err(|refusal| Failure::Again(refused(at, &refusal)))?;
    Ok(Connected { conn, host, at })
}

/// Addresses of a port of a member, by all configurations.
fn addresses(shared: &Shared, of: ServerId, port: Port) -> Vec<ElectionAddress> {
    let Ok(id) = u64::try_from(of.0) else { return Vec::new() };
    let ensembles = shared.ensembles.read();
    let mut found: Vec<ElectionAddress> = Vec::new();
    for address in ensembles.iter().filter_map(|e| e.members.get(&id)).flat_map(|m| &m.addresses) {
        let port = match port {
            Port::Quorum => Some(address.quorum_port),
            Port::Observers => shared.config.observers,
        };
        let Some(port) = port else { continue };
        let address = ElectionAddress { host: address.host.clone(), port };
        if !found.contains(&address) {
            found.push(address);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_tries_follow_quickly() {
        let millis = |ms| pauses(Duration::from_millis(ms)).map(|p| p.as_millis()).collect::<Vec<_>>();
        assert_eq!(millis(100), [5, 10, 20, 40, 80, 100, 100, 100, 100]);
        assert_eq!(millis(0), [0; 4]);
    }
}
