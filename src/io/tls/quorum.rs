//! TLS on the quorum and election ports, for both incoming and outgoing connections.
//!
//! Two settings determine the behavior, as in ZooKeeper's `UnifiedServerSocket`:
//!
//! | `sslQuorum` | `portUnification` | accepts | connects with |
//! |---|---|---|---|
//! | false | false | plaintext | plaintext |
//! | true | false | TLS | TLS |
//! | false | true | both | plaintext |
//! | true | true | both | TLS |
//!
//! The last two rows are the intermediate steps when a running ensemble is migrated to TLS with rolling
//! restarts.
//!
//! # Invariants
//!
//! * The certificate of a connecting peer must be valid for a host in the `server.N` lines or a name in
//!   `ssl.quorum.allowedNames`, or contain this server's own public key. Being signed by the same CA is not
//!   enough. `ssl.quorum.clientHostnameVerification=false` disables this check.
//! * With `sslQuorum` enabled and `portUnification` disabled, only TLS connections are accepted.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use super::client::ClientTls;
use super::engine::warn_at_record_limit;
use super::error::TlsError;
use super::hosts::server_name;
use super::members::{self, LapseDetector};
use super::notice::{TlsNotice, TlsWarning};
use super::renewal::{Audience, ReloadOutcome};
use super::revocable::Revocable;
use super::server::{ServerTls, TlsRole, X509Identity};
use super::unify::{DetectedProtocol, detect_within};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::settings::Settings;

/// Returns a warning for each member's host that no certificate can name.
///
/// # Errors
///
/// Returns an error if this member has such a host, and members check each other's certificates against their
/// hosts. Another member's host is never an error, so that one mistyped line cannot stop the ensemble.
fn malformed_hosts(settings: &Settings) -> Result<Vec<TlsWarning>, TlsError> {
    let side = &settings.tls.quorum;
    let is_checked = side.hostname_verification && side.client_hostname_verification;
    let members = settings.quorum.ensemble.members.iter();
    let hosts = members.flat_map(|(id, member)| member.addresses.iter().map(move |a| (*id, &a.host)));
    let mut warnings = Vec::new();
    for (id, host) in hosts.filter(|(_, host)| server_name(host).is_none()) {
        let key = format!("server.{id}");
        let problem = format!(
            "{} is neither a DNS name nor an IP address in standard form, so no certificate can name it",
            host.escape_debug()
        );
        if is_checked && settings.quorum.my_id == Some(id) {
            return Err(TlsError::config(
                format!("{key}: {problem}"),
                format!("correct {key} on every member"),
            ));
        }
        warnings.push(TlsWarning::about_setting(&key, format!("{problem}; correct or remove {key}")));
    }
    Ok(warnings)
}

/// The TLS acceptor and connector for connections between servers.
#[derive(Debug)]
pub struct QuorumTls {
    acceptor: Arc<ServerTls>,
    audience: Mutex<Audience>,
    lapse: Mutex<LapseDetector>,
    /// `None` if outgoing connections use plaintext.
    connector: Option<ClientTls>,
    accepts_plaintext: bool,
    /// How long to wait for the first byte before treating an incoming connection as plaintext.
    detection_timeout: Duration,
}

impl QuorumTls {
    /// Sets up TLS between servers, and returns it together with warnings for the operator. Returns `None` if
    /// neither `sslQuorum` nor `portUnification` is enabled.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or a file cannot be used.
    pub fn new(settings: &Settings) -> Result<Option<(QuorumTls, Vec<String>)>, TlsError> {
        let loaded = QuorumTls::load(settings)?;
        Ok(loaded.map(|(tls, notices)| (tls, notices.iter().map(ToString::to_string).collect())))
    }

    /// Like [`QuorumTls::new`], but keeps the kind of each notice.
    pub fn load(settings: &Settings) -> Result<Option<(QuorumTls, Vec<TlsNotice>)>, TlsError> {
        let quorum = &settings.quorum;
        let side = &settings.tls.quorum;
        if !quorum.ssl_quorum && !quorum.port_unification {
            return Ok(None);
        }
        let members = quorum.ensemble.members.values();
        let hosts = members.flat_map(|m| m.addresses.iter().map(|a| a.host.clone())).collect();
        let role = TlsRole::Quorum { hosts };
        let connector = quorum.ssl_quorum.then(|| ClientTls::new(side, &role)).transpose()?;
        let (acceptor, mut notices) = ServerTls::new(side, role)?;
        if quorum.ssl_quorum {
            members::check_dropped_roots(&mut notices, &quorum.ensemble, quorum.my_id, side)?;
            let warnings = members::certificate_warnings(&quorum.ensemble, quorum.my_id, side)?;
            notices.extend(warnings.into_iter().map(TlsNotice::Warning));
        }
        notices.extend(malformed_hosts(settings)?.into_iter().map(TlsNotice::Warning));
        // The connector's warnings are dropped because it reads the same files as the acceptor.
        let own = quorum
            .my_id
            .and_then(|id| quorum.ensemble.members.get(&id))
            .filter(|_| side.hostname_verification);
        let hosts = own.iter().flat_map(|own| &own.addresses).map(|address| address.host.clone()).collect();
        let purposes = members::purposes(side);
        let timeout = settings.member_handshake_timeout();
        let is_voter = quorum.ensemble.participants().any(|id| Some(id) == quorum.my_id);
        let tls = QuorumTls {
            audience: Mutex::new(Audience::Members { purposes, hosts }),
            lapse: Mutex::new(LapseDetector::new(purposes, is_voter)),
            acceptor: Arc::new(acceptor.with_timeout(timeout)),
            connector: connector.map(|(connector, _)| connector.with_timeout(timeout)),
            accepts_plaintext: quorum.port_unification,
            detection_timeout: Duration::from_millis(u64::from(side.handshake_detection_timeout_millis)),
        };
        Ok(Some((tls, notices)))
    }

    /// Detects whether an incoming connection from `from` uses TLS, and performs the handshake if it does.
    /// Returns the stream and, if the peer presented a certificate, its identity.
    ///
    /// # Errors
    ///
    /// Returns an error if the handshake fails, or if the peer uses plaintext and that is not allowed.
    pub async fn accept(
        &self,
        stream: TcpStream,
        from: IpAddr,
    ) -> Result<(PeerStream, Option<X509Identity>), AuthRefusal> {
        let closed = |e: std::io::Error| AuthRefusal::new(Reason::TlsHandshake, e.to_string());
        match detect_within(&stream, self.detection_timeout).await.map_err(closed)? {
            DetectedProtocol::Tls => {
                let (stream, identity) = self.acceptor.accept(stream, from).await?;
                Ok((PeerStream::Tls(Box::new(TlsStream::Server(stream))), identity))
            }
            DetectedProtocol::Plain if self.accepts_plaintext => Ok((PeerStream::Plain(stream), None)),
            DetectedProtocol::Plain => Err(AuthRefusal::new(
                Reason::TlsPlaintext,
                "this port accepts only TLS because sslQuorum=true",
            )),
        }
    }

    /// Performs the handshake on an outgoing connection if `sslQuorum` is enabled. `host` is the name or
    /// address in the other server's `server.N` line.
    ///
    /// # Errors
    ///
    /// Returns an error if the handshake fails, including when either server rejects the other.
    pub async fn connect(&self, stream: TcpStream, host: &str) -> Result<PeerStream, AuthRefusal> {
        match &self.connector {
            Some(connector) => {
                // A host such as 10.0.0.001 resolves, but TLS cannot name it. Its member can still be elected,
                // so the certificate is checked against the connected address, as in ZooKeeper.
                let host = match (server_name(host), stream.peer_addr()) {
                    (None, Ok(peer)) => peer.ip().to_canonical().to_string(),
                    _ => host.to_owned(),
                };
                let mut stream = connector.connect(Revocable::new(stream), &host).await?;
                let (transport, connection) = stream.get_mut();
                self.acceptor.peers().admit(transport, connection)?;
                Ok(PeerStream::Tls(Box::new(TlsStream::Client(stream))))
            }
            None => Ok(PeerStream::Plain(stream)),
        }
    }

    /// Replaces the member hosts that incoming certificates are checked against. Called when the ensemble is
    /// reconfigured.
    ///
    /// # Errors
    ///
    /// Returns an error, and keeps the previous hosts, if `ssl.quorum.allowedNames` is invalid.
    pub(crate) fn set_hosts(&self, hosts: Vec<String>) -> Result<(), TlsError> {
        // A renewed certificate need not name a host that this member no longer has.
        if let Audience::Members { hosts: own, .. } = &mut *self.audience.lock() {
            own.retain(|host| hosts.contains(host));
        }
        self.acceptor.set_hosts(hosts)
    }

    pub(crate) fn acceptor(&self) -> &Arc<ServerTls> {
        &self.acceptor
    }

    pub(crate) fn audience(&self) -> Audience {
        self.audience.lock().clone()
    }

    /// Returns why the other members would no longer accept the certificate in use.
    pub(crate) fn lapse(&self) -> Option<String> {
        self.connector.as_ref()?;
        self.lapse.lock().check(self.acceptor.material())
    }

    /// Uses changed files in both directions, unless the other members would reject them. Performs blocking I/O.
    pub(crate) fn poll(&self) -> ReloadOutcome {
        let connector = self.connector.as_ref();
        self.acceptor
            .poll_with(&self.audience(), |material| connector.map_or(Ok(()), |tls| tls.install(material)))
    }
}

/// A connection between servers.
#[derive(Debug)]
pub enum PeerStream {
    /// A plaintext connection.
    Plain(TcpStream),
    /// A TLS connection.
    Tls(Box<TlsStream<Revocable<TcpStream>>>),
}

impl PeerStream {
    pub fn is_encrypted(&self) -> bool {
        matches!(self, PeerStream::Tls(_))
    }

    /// Returns whether the peer presented a certificate. If it did, the handshake has verified it.
    pub(crate) fn has_peer_certificate(&self) -> bool {
        matches!(self, PeerStream::Tls(stream) if stream.get_ref().1.peer_certificates().is_some())
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_read(cx, into),
            PeerStream::Tls(stream) => Pin::new(stream).poll_read(cx, into),
        }
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<std::io::Result<usize>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_write(cx, from),
            PeerStream::Tls(stream) => {
                Pin::new(stream).poll_write(cx, from).map(|written| written.inspect_err(warn_at_record_limit))
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_flush(cx),
            PeerStream::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        match self.get_mut() {
            PeerStream::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            PeerStream::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::quorum::Ensemble;
    use crate::tls::trust::AllowedHosts;

    #[test]
    fn a_malformed_host_is_reported_and_left_out() {
        let mut settings = Settings::default();
        settings.quorum.ensemble = Ensemble::parse("server.1=zk1:1:2\nserver.2=zk 2:1:2", false).unwrap();
        let warnings: Vec<_> = malformed_hosts(&settings).unwrap().iter().map(ToString::to_string).collect();
        assert!(matches!(&warnings[..], [only] if only.starts_with("server.2: zk 2 is")), "{warnings:?}");

        let side = &mut settings.tls.quorum;
        (side.hostname_verification, side.client_hostname_verification) = (true, true);
        let role = TlsRole::Quorum { hosts: vec!["zk1".to_owned(), "zk 2".to_owned()] };
        let Ok(AllowedHosts::Listed { names, allow_peer_address: false }) = role.hosts(side) else {
            panic!("only listed hosts may connect");
        };
        assert_eq!(names, [server_name("zk1").unwrap()]);
    }
}
