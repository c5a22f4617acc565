//! A port for servers: who comes in, what is logged of whoever does not, and the tasks behind.
//!
//! # Invariants
//!
//! * Nobody is greeted without a place in the handshake_limiter.
//! * When the process is out of descriptors or memory, accepting pauses; it never spins.
//! * All tasks end with [`PeerAcceptor::end`]; those of one socket when its [`AbortHandle`] is used.
//! * All of it runs on threads of its own: clients cannot keep members waiting.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tracing::debug;

use super::complain::Complaints;
use super::handshake_limiter::HandshakeLimiter;
use super::listen::Reserved;
use super::runtime::PeerRuntime;
use crate::limits::ACCEPT_PAUSE_MS;
use crate::net::sockets::Listener;

/// The acceptor of one port, wherever it is bound.
pub struct PeerAcceptor {
    /// Says why connections are refused.
    pub complaints: Complaints,
    port: &'static str,
    handshake_limiter: Arc<HandshakeLimiter>,
    runtime: PeerRuntime,
}

impl PeerAcceptor {
    /// Of the port of this name, with so many threads.
    ///
    /// # Errors
    ///
    /// The system gives no thread.
    pub fn new(port: &'static str, threads: usize) -> Result<PeerAcceptor, String> {
        let runtime = PeerRuntime::start(port, threads)?;
        Ok(PeerAcceptor {
            complaints: Complaints::new(port),
            port,
            handshake_limiter: Arc::default(),
            runtime,
        })
    }

    /// Runs a task until it or everything ends.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.runtime.spawn(task)
    }

    /// Opens a socket: whoever connects, and finds a place until it is known, is greeted on a task of its own.
    ///
    /// # Errors
    ///
    /// Another process listens there by now.
    pub fn open<F>(
        self: &Arc<Self>,
        socket: Reserved,
        greet: impl Fn(TcpStream, SocketAddr) -> F + Send + 'static,
    ) -> io::Result<AbortHandle>
    where
        F: Future<Output = ()> + Send + 'static,
    {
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
                    // An address of IPv4 as such.
                    let from = SocketAddr::new(from.ip().to_canonical(), from.port());
                    match self.handshake_limiter.enter(from.ip()) {
                        Ok(place) => {
                            let greeting = greet(stream, from);
                            self.spawn(async move {
                                greeting.await;
                                drop(place);
                            });
                        }
                        Err(why) => self.complaints.closed(from, why),
                    }
                }
                Err(e) => {
                    debug!(port = self.port, "cannot accept for now: {e}");
                    tokio::time::sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
                }
            }
        }
    }

    /// Ends all tasks.
    pub fn end(&self) {
        self.runtime.end();
    }
}
