//! HTTP ports: binding, accepting connections and TLS handshakes.
//!
//! A connection that exceeds the total or per-address limit is closed immediately. Aborting the accept task
//! also closes all of the port's connections.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::task::{JoinHandle, JoinSet};
use tracing::debug;

use super::HttpHandler;
use super::connection::{PortContext, Queueing, run};
use crate::limits::{ACCEPT_PAUSE_MS, HTTP_CONNECTIONS_PER_ADDRESS, HTTP_HEAD_MS};
use crate::net::listener::{ListenAddress, bind};
use crate::net::sockets::{Listener, Listening};
use crate::os::local_peer::LocalPeer;
use crate::os::rlimit::PortClass;
use crate::tls::ServerTls;
use crate::tls::unify::{DetectedProtocol, detect_within};

/// Maximum number of connections per HTTP port. Further connections are closed immediately. Scrapers, probes
/// and operators together need a few dozen.
const HTTP_CONNECTIONS: usize = 128;

/// The last places of an address or a port, in which no request waits for its turn. A client that has given up looks
/// like one that has half-closed, so its requests would otherwise leave no place for a health probe.
pub(super) const HTTP_PROBE_PLACES: usize = 4;

/// Whether a port accepts HTTP, HTTPS or both.
#[derive(Debug, Clone)]
pub(crate) enum HttpSecurity {
    /// HTTP only.
    Plain,
    /// HTTPS only.
    Tls(Arc<ServerTls>),
    /// Both, distinguished by the first byte that the client sends.
    Unified(Arc<ServerTls>),
}

/// A bound HTTP port, ready to be passed to [`serve`].
#[derive(Debug)]
pub(crate) struct HttpListener {
    listener: Listening,
    security: HttpSecurity,
    idle: Duration,
}

impl HttpListener {
    /// Binds a port. `idle` is the time for which a connection may be idle between two requests.
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound.
    pub(crate) fn bind(at: &ListenAddress, wire: HttpSecurity, idle: Duration) -> io::Result<HttpListener> {
        Ok(HttpListener { listener: bind(at)?, security: wire, idle })
    }

    /// Returns the address that the port is bound to.
    ///
    /// # Errors
    ///
    /// Fails if the operating system cannot report the address.
    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// Spawns a task that serves the port with the handler `site` until the task is aborted. This must be called
/// within a tokio runtime.
///
/// # Errors
///
/// Fails if the runtime cannot register the socket.
pub(crate) fn serve(listener: HttpListener, site: Arc<dyn HttpHandler>) -> io::Result<JoinHandle<()>> {
    let HttpListener { listener, security: wire, idle } = listener;
    let listener = listener.register()?;
    Ok(tokio::spawn(accept(listener, wire, Arc::new(PortContext::new(site, idle)))))
}

async fn accept(mut listener: Listener, wire: HttpSecurity, context: Arc<PortContext>) {
    // Dropping the set aborts its tasks, so the connections end together with this task.
    let mut connections = JoinSet::new();
    let limiter = Arc::new(ConnectionLimiter::default());
    loop {
        tokio::select! {
            biased;
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) if PortClass::Http.check_descriptor(&stream).is_err() => {
                    debug!(%peer, "refused an HTTP connection because the limit on open files is nearly reached");
                }
                Ok((stream, peer)) => match ConnectionLimiter::try_acquire(&limiter, peer.ip().to_canonical()) {
                    Some(permit) => {
                        connections.spawn(handle_connection(stream, peer, wire.clone(), Arc::clone(&context), permit));
                    }
                    None => debug!(%peer, "refused an HTTP connection because the connection limit is reached"),
                },
                Err(e) => {
                    debug!("cannot accept HTTP connections at the moment: {e}");
                    tokio::time::sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
                }
            },
        }
    }
}

/// Performs the TLS handshake if the client uses TLS, then serves the connection's requests.
async fn handle_connection(
    stream: TcpStream,
    peer: SocketAddr,
    wire: HttpSecurity,
    context: Arc<PortContext>,
    permit: HttpConnectionPermit,
) {
    // An error is ignored because the connection also works without this option.
    let _ = stream.set_nodelay(true);
    let local_peer = LocalPeer::of(&stream);
    let tls = match wire {
        HttpSecurity::Plain => None,
        HttpSecurity::Tls(tls) => Some(tls),
        HttpSecurity::Unified(tls) => match detect_within(&stream, Duration::from_millis(HTTP_HEAD_MS)).await
        {
            Ok(DetectedProtocol::Tls) => Some(tls),
            Ok(DetectedProtocol::Plain) => {
                context.handler.plaintext_accepted();
                None
            }
            Err(_) => return,
        },
    };
    let Some(tls) = tls else { return run(stream, peer, local_peer, None, permit.queueing, context).await };
    match tls.accept(stream, peer.ip().to_canonical()).await {
        Ok((stream, certificate)) => {
            run(stream, peer, local_peer, Some(certificate), permit.queueing, context).await
        }
        Err(refusal) => {
            debug!(%peer, reason = %refusal.reason, "refused an HTTPS handshake");
            context.handler.tls_refused(peer, &refusal);
        }
    }
}

/// Counts the open connections of a port, in total and per client address.
#[derive(Debug, Default)]
struct ConnectionLimiter(Mutex<(usize, HashMap<IpAddr, usize>)>);

/// Counts one connection against the limits until it is dropped.
#[derive(Debug)]
struct HttpConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    from: IpAddr,
    queueing: Queueing,
}

impl ConnectionLimiter {
    fn try_acquire(limiter: &Arc<ConnectionLimiter>, from: IpAddr) -> Option<HttpConnectionPermit> {
        let mut inner = limiter.0.lock();
        let of_address = inner.1.get(&from).copied().unwrap_or(0);
        if inner.0 >= HTTP_CONNECTIONS || of_address >= HTTP_CONNECTIONS_PER_ADDRESS {
            return None;
        }
        inner.0 += 1;
        inner.1.insert(from, of_address + 1);
        let places_left = (HTTP_CONNECTIONS - inner.0).min(HTTP_CONNECTIONS_PER_ADDRESS - (of_address + 1));
        drop(inner);
        let queueing = if places_left < HTTP_PROBE_PLACES { Queueing::Refused } else { Queueing::Allowed };
        Some(HttpConnectionPermit { limiter: Arc::clone(limiter), from, queueing })
    }
}

impl Drop for HttpConnectionPermit {
    fn drop(&mut self) {
        let mut inner = self.limiter.0.lock();
        inner.0 -= 1;
        match inner.1.get_mut(&self.from) {
            Some(n) if *n > 1 => *n -= 1,
            _ => drop(inner.1.remove(&self.from)),
        }
    }
}
