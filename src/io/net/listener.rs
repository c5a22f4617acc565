//! The client listener: binds a port, accepts connections and spawns a task for each one.
//!
//! Binding is separate from accepting, so that the server can detect a port conflict before it does anything
//! else at startup.
//!
//! A connection that exceeds `maxClientCnxns` or `maxCnxns` is reset immediately, as in ZooKeeper, and no
//! task is spawned for it. So is a connection that would use a [reserved descriptor](crate::os::rlimit). If
//! accepting fails for lack of descriptors or memory, the accept loop pauses instead of spinning.

use std::fmt::Display;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt;
use socket2::SockRef;
use tokio::net::TcpStream;
use tracing::{debug, warn};

use super::connection::Connection;
use super::secure::{ListenerContext, PortSecurity, negotiate_and_serve};
use super::service::{ClientEndpoint, NetEvent, Service};
use super::sockets::{Listener, Listening, Sockets};
use super::task::ConnectionTask;
use crate::config::settings::IpStack;
use crate::limits::{ACCEPT_PAUSE_MS, DEFAULT_LISTEN_BACKLOG, REPEATED_LOG_LINES};
use crate::os::rlimit::PortClass;
use crate::types::{Instant, IntervalLimiter};

/// If a timer fires more than this many milliseconds late, the server concludes that its own process was
/// paused. It then restarts the clients' idle timeouts, because it could not read from the clients during the
/// pause.
const OWN_PAUSE_MS: u64 = 500;

/// The address and socket options of a listening port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListenAddress {
    /// Host name or IP address. `None` means all addresses of this machine.
    pub host: Option<String>,
    /// Port number. With 0, the kernel chooses a free port.
    pub port: u16,
    /// Length of the accept queue (`clientPortListenBacklog`).
    pub backlog: Option<u32>,
    /// The IP versions to listen on.
    pub stack: IpStack,
}

/// Binds every address of the host that belongs to this machine, and starts listening.
pub(crate) fn bind(at: &ListenAddress) -> io::Result<Listening> {
    let backlog = at.backlog.map_or(DEFAULT_LISTEN_BACKLOG, |n| i32::try_from(n).unwrap_or(i32::MAX));
    let sockets = reserve(at)?;
    sockets.set_nodelay();
    sockets.listen(backlog)
}

/// Checks whether this address can be bound now. Returns the error if it cannot, and `None` otherwise.
///
/// A permission error is ignored, because the server may have privileges that the calling process lacks. The
/// check binds the address without listening, so it does not disturb a server that is starting at the same
/// time.
pub(crate) fn bind_error(at: &ListenAddress) -> Option<io::Error> {
    reserve(at).err().filter(|e| e.kind() != io::ErrorKind::PermissionDenied)
}

fn reserve(at: &ListenAddress) -> io::Result<Sockets> {
    Sockets::bind(at.host.as_deref(), at.port, at.stack)
}

/// Accepts client connections until the task is aborted.
pub(crate) async fn accept_loop<V: Service>(mut listener: Listener, front: Arc<ListenerContext<V>>) {
    let refusals = IntervalLimiter::default();
    loop {
        let mut has_waited = false;
        let accepted = poll_fn(|cx| {
            let accepted = listener.poll_accept(cx);
            has_waited |= accepted.is_pending();
            accepted
        });
        match accepted.await {
            Ok((stream, address)) => {
                admit(stream, address, &front, &refusals);
                // A burst of new connections must not starve the established ones. A task that has waited has
                // already let them run, and yielding again would cost a system call and wake another thread.
                if !has_waited {
                    tokio::task::yield_now().await;
                }
            }
            Err(e) if is_connection_error(&e) => {
                debug!("a client disconnected before its connection was accepted: {e}")
            }
            Err(e) => {
                if refusals.allow(REPEATED_LOG_LINES, front.service.now().mono) {
                    warn!(
                        "cannot accept client connections at the moment: {e}; if the process has run \
                         out of file descriptors, raise its limit on open files"
                    );
                }
                // The cause is usually a lack of file descriptors or memory, so an immediate retry would fail
                // too.
                tokio::time::sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
            }
        }
    }
}

/// Returns whether an `accept` error affects only one connection, so that the next `accept` can follow
/// immediately.
fn is_connection_error(e: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(e.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

/// Registers an accepted connection and spawns its task, or resets it if a connection limit is reached.
fn admit<V: Service>(
    stream: TcpStream,
    address: SocketAddr,
    front: &Arc<ListenerContext<V>>,
    log: &IntervalLimiter,
) {
    let peer = ClientEndpoint { ip: canonical(address.ip()), port: address.port(), secure: front.secure };
    let now = front.service.now().mono;
    let refuse = |stream: TcpStream, why: &dyn Display| {
        front.service.count(NetEvent::Rejected);
        if let Some(suppressed) = log.allow_and_count(REPEATED_LOG_LINES, now) {
            warn!(%peer, suppressed, "connection refused: {why}");
        }
        // With a linger time of zero, dropping the stream sends a TCP reset.
        let _ = sockopt::set_socket_linger(&stream, Some(Duration::ZERO));
    };
    if let Err(reserved) = PortClass::Client.check_descriptor(&stream) {
        return refuse(stream, &reserved);
    }
    let open = |id, waker: &_| front.service.open(id, peer, waker);
    match front.registry.admit(peer, now, open) {
        Ok(registration) => {
            // Errors are ignored because the connection also works without these options.
            if let Some(budget) = front.service.output_budget() {
                let _ =
                    SockRef::from(&stream).set_tcp_notsent_lowat(budget.unsent_limit(front.registry.len()));
            }
            if front.keep_alive {
                let _ = sockopt::set_socket_keepalive(&stream, true);
            }
            match &front.security {
                PortSecurity::Plain | PortSecurity::PlainBesideTls => {
                    if let PortSecurity::PlainBesideTls = front.security {
                        front.service.count(NetEvent::Plain { local: peer.ip.is_loopback() });
                    }
                    let service = Arc::clone(&front.service);
                    let limits = Arc::clone(&front.limits);
                    tokio::spawn(ConnectionTask::new(Connection::plain(
                        stream,
                        service,
                        registration,
                        limits,
                    )));
                }
                _ => drop(tokio::spawn(negotiate_and_serve(stream, Arc::clone(front), registration))),
            }
        }
        Err(full) => {
            front.service.refused(peer, full);
            refuse(stream, &full);
        }
    }
}

/// Converts an IPv4-mapped IPv6 address, as reported by a dual-stack socket, to plain IPv4.
fn canonical(ip: IpAddr) -> IpAddr {
    ip.to_canonical()
}

/// Closes the idle connections of a listener until the task is aborted. A single timer serves all
/// connections.
pub(crate) async fn sweep_loop<V: Service>(front: Arc<ListenerContext<V>>) {
    let mut pardon = false;
    loop {
        let now = front.service.now().mono;
        let next = Instant::from_millis(front.registry.sweep(&*front.service, now, pardon));
        tokio::time::sleep(next.since(now)).await;
        // A timer that fires very late means that this process was paused. The clients may have been sending
        // all along, so the next sweep restarts their idle timeouts instead of closing them.
        let late = front.service.now().mono.since(next);
        pardon = late > Duration::from_millis(OWN_PAUSE_MS);
        if pardon {
            warn!(
                late_ms = late.as_millis() as u64,
                "this process was paused; restarting the idle timeouts of client connections"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn accepted_connections_send_without_delay() {
        let at = ListenAddress {
            host: Some("127.0.0.1".to_owned()),
            port: 0,
            backlog: None,
            stack: IpStack::Dual,
        };
        let listening = bind(&at).expect("a free port");
        let _client =
            TcpStream::connect(listening.local_addr().expect("an address")).await.expect("connected");
        let (accepted, _) = listening.register().expect("registered").accept().await.expect("accepted");
        assert!(accepted.nodelay().expect("an option"));
    }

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
}
