//! The client listener: bind, accept, admit, spawn.
//!
//! # Invariants
//!
//! * A port in use is found out before anything else of the server is touched.
//! * A connection beyond the limits is reset at once, as ZooKeeper does, and costs no task.
//! * When the process is out of descriptors or memory, accepting pauses; it never spins.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::TcpStream;
use tracing::{debug, warn};

use super::connection::{Connection, ConnectionLimits};
use super::registry::Registry;
use super::secure::{Wire, greet};
use super::service::{NetEvent, Peer, Service};
use super::sockets::{Listener, Listening, Sockets};
use super::task::ConnectionTask;
use crate::config::settings::IpStack;
use crate::limits::{ACCEPT_PAUSE_MS, DEFAULT_LISTEN_BACKLOG, OWN_PAUSE_MS, REFUSALS_LOGGED_PER_SECOND};
use crate::types::Instant;

/// Where to listen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenAddress {
    /// Host or address; `None` is every address of the machine.
    pub host: Option<String>,
    /// Port; 0 for any free one.
    pub port: u16,
    /// `clientPortListenBacklog`.
    pub backlog: Option<u32>,
    /// The IP versions to listen on.
    pub stack: IpStack,
}

/// Binds every local address of the host, and listens.
pub fn bind(at: &ListenAddress) -> io::Result<Listening> {
    let backlog = at.backlog.map_or(DEFAULT_LISTEN_BACKLOG, |n| i32::try_from(n).unwrap_or(i32::MAX));
    reserve(at)?.listen(backlog)
}

/// Why no process could bind this address now; a privilege that this one lacks is no reason. It is bound without
/// listening, which does not disturb a server that starts at the same time.
pub fn unavailable(at: &ListenAddress) -> Option<io::Error> {
    reserve(at).err().filter(|e| e.kind() != io::ErrorKind::PermissionDenied)
}

fn reserve(at: &ListenAddress) -> io::Result<Sockets> {
    Sockets::bind(at.host.as_deref(), at.port, at.stack)
}

/// Everything that the connections of one listener share.
pub struct Front<V: Service> {
    /// The server behind.
    pub service: Arc<V>,
    /// The connections.
    pub registry: Arc<Registry<V::Client>>,
    /// Bounds of each.
    pub limits: Arc<ConnectionLimits>,
    /// Is this the TLS listener (`secureClientPort`)?
    pub secure: bool,
    /// What its connections speak.
    pub wire: Wire,
    /// `clientTcpKeepAlive`.
    pub keep_alive: bool,
}

/// Accepts until the task is aborted.
pub async fn accept_loop<V: Service>(mut listener: Listener, front: Arc<Front<V>>) {
    let mut refusals = RateLimit::default();
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                admit(stream, address, &front, &mut refusals);
                tokio::task::yield_now().await; // those who are connected come first, however many knock
            }
            Err(e) if is_about_one_connection(&e) => debug!("a client left before it was accepted: {e}"),
            Err(e) => {
                if refusals.passes(front.service.now().mono) {
                    warn!(
                        "cannot accept client connections for now: {e}; raise the limit of open files if it is that"
                    );
                }
                tokio::time::sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
            }
        }
    }
}

fn is_about_one_connection(e: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(e.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

fn admit<V: Service>(stream: TcpStream, address: SocketAddr, front: &Arc<Front<V>>, log: &mut RateLimit) {
    let peer = Peer { ip: canonical(address.ip()), port: address.port(), secure: front.secure };
    let now = front.service.now().mono;
    let open = |id, waker: &_| front.service.open(id, peer, waker);
    match front.registry.admit(peer, now, open) {
        Ok(place) => {
            // without these the connection works too
            let _ = stream.set_nodelay(true);
            if front.keep_alive {
                let _ = sockopt::set_socket_keepalive(&stream, true);
            }
            match &front.wire {
                Wire::Plain | Wire::PlainBesideTls => {
                    if let Wire::PlainBesideTls = front.wire {
                        front.service.count(NetEvent::Plain { local: peer.ip.is_loopback() });
                    }
                    let (service, limits) = (Arc::clone(&front.service), Arc::clone(&front.limits));
                    tokio::spawn(ConnectionTask::new(Connection::plain(stream, service, place, limits)));
                }
                _ => drop(tokio::spawn(greet(stream, Arc::clone(front), place))),
            }
        }
        Err(full) => {
            front.service.count(NetEvent::Rejected);
            if log.passes(now) {
                warn!(%peer, suppressed = log.take_suppressed(), "connection refused: {full}");
            }
            let _ = sockopt::set_socket_linger(&stream, Some(Duration::ZERO)); // dropped: reset
        }
    }
}

fn canonical(ip: IpAddr) -> IpAddr {
    ip.to_canonical()
}

/// Lets a few lines a second through and counts the rest.
#[derive(Debug, Default)]
struct RateLimit {
    second: u64,
    passed: u32,
    suppressed: u64,
}

impl RateLimit {
    fn passes(&mut self, now: Instant) -> bool {
        let second = now.millis() / 1000;
        if second != self.second {
            (self.second, self.passed) = (second, 0);
        }
        self.passed += 1;
        let passes = self.passed <= REFUSALS_LOGGED_PER_SECOND;
        self.suppressed += u64::from(!passes);
        passes
    }

    fn take_suppressed(&mut self) -> u64 {
        std::mem::take(&mut self.suppressed)
    }
}

/// Closes idle connections of `front` until the task is aborted. One timer serves all.
pub async fn sweep_loop<V: Service>(front: Arc<Front<V>>) {
    let mut pardon = false;
    loop {
        let now = front.service.now().mono;
        let next = Instant::from_millis(front.registry.sweep(&*front.service, now, pardon));
        tokio::time::sleep(next.since(now)).await;
        let late = front.service.now().mono.since(next);
        pardon = late > Duration::from_millis(OWN_PAUSE_MS);
        if pardon {
            warn!(late_ms = late.as_millis() as u64, "this process was paused; idle limits start anew");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_in_use_is_an_error() {
        let everywhere = ListenAddress { host: None, port: 0, backlog: Some(5), stack: IpStack::Dual };
        let listener = bind(&everywhere).expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        let again = ListenAddress { port, ..everywhere };
        assert_eq!(bind(&again).expect_err("in use").kind(), io::ErrorKind::AddrInUse);
        let local = ListenAddress {
            host: Some("127.0.0.1".to_owned()),
            port: 0,
            backlog: None,
            stack: IpStack::Dual,
        };
        assert!(bind(&local).expect("a free port").local_addr().expect("an address").is_ipv4());
    }

    #[test]
    fn a_flood_of_refusals_is_logged_a_few_times_a_second() {
        let mut limit = RateLimit::default();
        let passed =
            |limit: &mut RateLimit, ms| (0..1000).filter(|_| limit.passes(Instant::from_millis(ms))).count();
        assert_eq!(passed(&mut limit, 1), REFUSALS_LOGGED_PER_SECOND as usize);
        assert_eq!(limit.take_suppressed(), 1000 - u64::from(REFUSALS_LOGGED_PER_SECOND));
        assert_eq!(passed(&mut limit, 1001), REFUSALS_LOGGED_PER_SECOND as usize);
    }
}
