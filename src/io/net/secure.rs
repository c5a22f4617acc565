//! Sets up client connections on ports that accept TLS, either exclusively or alongside plaintext.
//!
//! This module detects the protocol if necessary, performs the TLS handshake, and then runs the resulting
//! [`Connection`].
//!
//! # Invariants
//!
//! * The service receives the client's certificate identity before any of the client's frames.
//! * The outcome of a handshake is reported to the service once. If the handshake fails or is abandoned, the
//!   connection is removed from the registry and [`Service::closed`] is called.
//! * A connection that is killed during its handshake ends immediately.

use std::future::{Future, poll_fn};
use std::net::IpAddr;
use std::sync::Arc;
use std::task::Poll;

use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tracing::debug;

use super::connection::{Connection, ConnectionLimits};
use super::eager::EagerStream;
use super::registry::{Registration, Registry};
use super::service::{CloseReason, NetEvent, Service};
use super::task::ConnectionTask;
use super::waker::{KillReason, TaskWaker};
use crate::auth::TlsOffer;
use crate::auth::sasl::AuthRefusal;
use crate::tls::offer::peer_of;
use crate::tls::revocable::Revocable;
use crate::tls::unify::{DetectedProtocol, detect};
use crate::tls::{ServerTls, X509Identity};

/// Whether a client port accepts plaintext, TLS or both.
#[derive(Clone, Debug)]
pub(crate) enum PortSecurity {
    /// Plaintext only, on a server that has no TLS port.
    Plain,
    /// Plaintext only, on a server that has TLS on another port. These connections are counted in the
    /// statistics.
    PlainBesideTls,
    /// TLS only.
    Tls {
        /// Performs the handshakes.
        tls: Arc<ServerTls>,
        /// Whether to close connections before the handshake while the server is not serving requests
        /// (`netty.server.earlyDropSecureConnectionHandshakes`).
        early_drop: bool,
    },
    /// Both TLS and plaintext, distinguished by the first byte that the client sends
    /// (`client.portUnification`).
    Unified(Arc<ServerTls>),
}

/// The state and settings shared by all connections of one listener.
pub(crate) struct ListenerContext<V: Service> {
    /// The server that handles the requests.
    pub service: Arc<V>,
    /// The open connections.
    pub registry: Arc<Registry<V::Client>>,
    /// Limits on request sizes.
    pub limits: Arc<ConnectionLimits>,
    /// Whether this is the TLS listener (`secureClientPort`).
    pub secure: bool,
    /// Whether the port accepts plaintext, TLS or both.
    pub security: PortSecurity,
    /// Whether to enable TCP keepalive (`clientTcpKeepAlive`).
    pub keep_alive: bool,
}

/// A stream that is ready to carry frames.
enum NegotiatedStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<Revocable<EagerStream>>>, Option<X509Identity>, TlsOffer),
}

/// The reason why a connection ended before it could carry frames.
enum NegotiationFailure {
    Refused(AuthRefusal, Option<TlsOffer>),
    Closed(CloseReason),
}

/// Negotiates the protocol of an accepted connection, then serves the connection until it closes.
pub(super) async fn negotiate_and_serve<V: Service>(
    stream: TcpStream,
    front: Arc<ListenerContext<V>>,
    registration: Registration<V::Client>,
) {
    let greeting = NegotiatingConnection { front: &front, registration: Some(registration) };
    let Some(waker) = greeting.registration.as_ref().map(|registration| Arc::clone(registration.waker()))
    else {
        return;
    };
    let from = greeting.registration.as_ref().map(|registration| registration.peer().ip);
    let outcome = tokio::select! {
        biased;
        why = killed(&waker) => Err(NegotiationFailure::Closed(why.into())),
        outcome = negotiate(stream, &front, from) => outcome,
    };
    match outcome {
        Ok(opened) => greeting.serve(opened).await,
        Err(ended) => greeting.fail(&ended),
    }
}

/// Determines whether the client uses TLS, and performs the handshake if it does.
async fn negotiate<V: Service>(
    stream: TcpStream,
    front: &ListenerContext<V>,
    from: Option<IpAddr>,
) -> Result<NegotiatedStream, NegotiationFailure> {
    let tls = match &front.security {
        PortSecurity::Plain | PortSecurity::PlainBesideTls => None,
        PortSecurity::Tls { early_drop: true, .. } if !front.service.is_serving() => {
            front.service.count(NetEvent::DroppedEarly);
            return Err(NegotiationFailure::Closed(CloseReason::NotServing));
        }
        PortSecurity::Tls { tls, .. } => Some(tls),
        PortSecurity::Unified(tls) => match detect(&stream).await {
            Ok(DetectedProtocol::Tls) => Some(tls),
            Ok(DetectedProtocol::Plain) => None,
            Err(e) => return Err(NegotiationFailure::Closed(CloseReason::Io(e))),
        },
    };
    match (tls, from) {
        (Some(tls), Some(from)) => {
            let mut offer = None;
            match tls.accept_client(EagerStream(stream), from, &mut offer).await {
                Ok((stream, identity)) => {
                    let offer = offer.expect("a handshake begins with the client's offer");
                    Ok(NegotiatedStream::Tls(Box::new(stream), identity, offer))
                }
                Err(refusal) => Err(NegotiationFailure::Refused(refusal, offer)),
            }
        }
        _ => {
            front.service.count(NetEvent::Plain { local: from.is_some_and(|ip| ip.is_loopback()) });
            Ok(NegotiatedStream::Plain(stream))
        }
    }
}

/// A connection whose protocol is still being negotiated. If its task is dropped at this stage, `Drop`
/// releases the registration and notifies the service.
struct NegotiatingConnection<'a, V: Service> {
    front: &'a ListenerContext<V>,
    /// `None` once the registration has been passed to a [`Connection`] or released.
    registration: Option<Registration<V::Client>>,
}

impl<V: Service> NegotiatingConnection<'_, V> {
    /// Serves the negotiated stream until the connection closes.
    async fn serve(mut self, opened: NegotiatedStream) {
        let Some(registration) = self.registration.take() else { return };
        let service = Arc::clone(&self.front.service);
        let limits = Arc::clone(&self.front.limits);
        match opened {
            NegotiatedStream::Plain(stream) => {
                ConnectionTask::new(Connection::plain(stream, service, registration, limits)).await
            }
            NegotiatedStream::Tls(stream, identity, offer) => {
                service.tls_established(
                    registration.client(),
                    identity.as_ref(),
                    peer_of(offer, stream.get_ref().1),
                );
                // The time spent in the handshake does not count toward the idle timeout.
                registration.touch(service.now().mono);
                ConnectionTask::new(Connection::encrypted(*stream, service, registration, limits)).await;
            }
        }
    }

    /// Reports a failed negotiation to the service and releases the registration.
    fn fail(mut self, ended: &NegotiationFailure) {
        let Some(registration) = self.registration.take() else { return };
        let service = &self.front.service;
        let why = match ended {
            NegotiationFailure::Refused(refusal, offer) => {
                service.tls_refused(registration.peer(), refusal, offer.as_ref());
                &CloseReason::Handshake(refusal.reason)
            }
            NegotiationFailure::Closed(why) => why,
        };
        debug!(peer = %registration.peer(), conn = registration.id().0, "connection closed before its first frame: {why}");
        match why {
            CloseReason::Io(_) => service.count(NetEvent::Dropped),
            CloseReason::Idle => service.count(NetEvent::Expired),
            _ => {}
        }
        registration.release();
        service.closed(registration.client(), why);
    }
}

impl<V: Service> Drop for NegotiatingConnection<'_, V> {
    fn drop(&mut self) {
        if let Some(registration) = self.registration.take() {
            registration.release();
            self.front.service.closed(registration.client(), &CloseReason::Shutdown);
        }
    }
}

/// Waits until the connection is killed.
fn killed(waker: &TaskWaker) -> impl Future<Output = KillReason> {
    poll_fn(move |cx| {
        waker.register(cx.waker());
        waker.killed().map_or(Poll::Pending, Poll::Ready)
    })
}
