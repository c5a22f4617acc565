//! Accepts connections from other servers and runs all tasks that belong to an election or quorum port.
//!
//! The tasks run on a dedicated runtime, so that client load cannot delay traffic between members. If the
//! process runs out of file descriptors or memory, the accept loop pauses instead of spinning.
//!
//! # Invariants
//!
//! * Every handshake holds a permit from the [`HandshakeLimiter`].
//! * [`PeerAcceptor::shutdown`] stops all tasks. The [`AbortHandle`] returned by [`PeerAcceptor::open`] stops
//!   only the accept loop of that socket.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tracing::debug;

use super::connection_log::PeerConnectionLog;
use super::error::PortError;
use super::handshake_limiter::HandshakeLimiter;
use super::listen::Reserved;
use super::runtime::PeerRuntime;
use crate::limits::ACCEPT_PAUSE_MS;
use crate::net::sockets::Listener;
use crate::os::rlimit::PortClass;

/// Accepts the connections of one port, on all addresses that the port is bound to.
pub(crate) struct PeerAcceptor {
    /// Logs why connections are refused or closed.
    pub log: PeerConnectionLog,
    port: &'static str,
    handshake_limiter: Arc<HandshakeLimiter>,
    runtime: PeerRuntime,
}

impl PeerAcceptor {
    /// Creates an acceptor with `threads` worker threads. `port` is the name used for the threads and in log
    /// lines.
    ///
    /// # Errors
    ///
    /// Fails if the threads cannot be started.
    pub(crate) fn new(port: &'static str, threads: usize) -> Result<PeerAcceptor, PortError> {
        let runtime = PeerRuntime::start(port, threads)?;
        Ok(PeerAcceptor {
            log: PeerConnectionLog::new(port),
            port,
            handshake_limiter: Arc::default(),
            runtime,
        })
    }

    /// Spawns a task on the port's runtime. It is aborted if the acceptor shuts down first.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.runtime.spawn(task)
    }

    /// Starts listening on `socket`. For each connection, the handshake function `greet` runs in a new task.
    /// If the handshake limit is reached, the connection is closed instead.
    ///
    /// # Errors
    ///
    /// Fails if another process has started listening on the address since it was bound.
    pub(crate) fn open<F>(
        self: &Arc<Self>,
        socket: Reserved,
        greet: impl Fn(TcpStream, SocketAddr) -> F + Send + 'static,
    ) -> io::Result<AbortHandle>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        // Register the socket with this port's runtime, not the caller's.
        let _inside = self.runtime.enter();
        let listener = socket.listen()?.register()?;
        let me = Arc::clone(self);
        Ok(self.spawn(async move { me.accept(listener, greet).await }))
    }

    async fn accept<F>(&self, mut listener: Listener, greet: impl Fn(TcpStream, SocketAddr) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        loop {
            match listener.accept().await {
                Ok((stream, from)) => {
                    // Convert an IPv4-mapped IPv6 address to plain IPv4.
                    let from = SocketAddr::new(from.ip().to_canonical(), from.port());
                    if let Err(reserved) = PortClass::Peer.check_descriptor(&stream) {
                        self.log.closed(from, &reserved.to_string());
                        continue;
                    }
                    match self.handshake_limiter.try_acquire(from.ip()) {
                        Ok(permit) => {
                            let greeting = greet(stream, from);
                            self.spawn(async move {
                                greeting.await;
                                drop(permit);
                            });
                        }
                        Err(why) => self.log.closed(from, &why.to_string()),
                    }
                }
                Err(e) => {
                    debug!(port = self.port, "cannot accept connections at the moment: {e}");
                    tokio::time::sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
                }
            }
        }
    }

    /// Aborts all tasks and shuts down the port's runtime.
    pub(crate) fn shutdown(&self) {
        self.runtime.shutdown();
    }
}
