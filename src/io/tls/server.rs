//! Accepts TLS connections and determines each peer's identity from its certificate.
//!
//! # Invariants
//!
//! * The key, the trusted certificates and the revocation lists are replaced atomically, so a handshake never
//!   sees a mix of old and new.
//! * A reload discards all resumable TLS sessions, so a client whose certificate was revoked cannot resume
//!   its session.
//! * A resumed session undergoes the same host, identity, expiry and revocation checks as a full handshake.
//! * Handshakes have a timeout, and the number in progress is limited. A connection beyond that limit is
//!   rejected immediately.

use std::net::IpAddr;
use std::sync::{Arc, Once};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ServerSessionMemoryCache, WebPkiClientVerifier};
use rustls::{HandshakeKind, ServerConfig, ServerConnection};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio_rustls::server::TlsStream;

use super::certificate::Certificate;
use super::error::TlsError;
use super::fips::FIPS;
use super::hosts;
use super::material::Material;
use super::notice::TlsNotice;
use super::offer;
use super::peers::{ClientVerifier, MemberIdentities};
use super::purpose::Purpose;
use super::refusal;
use super::renewal::{Audience, ReloadOutcome, Renewal};
use super::revocable::{CertifiedPeers, Revocable};
use super::trust::{AllowedHosts, Trust};
use crate::auth::TlsOffer;
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::settings::{ClientAuth, TlsSide};
use crate::limits::TLS_HANDSHAKE_MS;
use crate::os::clock;

/// Default maximum number of concurrent TLS handshakes. Further connections are closed. Each handshake takes
/// about 20 KiB of memory, and `maxClientCnxns` limits the number from one address.
const TLS_HANDSHAKES: usize = 4096;

/// Maximum number of client TLS sessions cached for resumption. The oldest is evicted first. Each takes about
/// 2 KiB, mostly for the client's certificates.
const TLS_SESSIONS: usize = 8192;

/// The kind of traffic on a TLS connection. It determines which settings apply and how host names are
/// checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TlsRole {
    /// Connections from ZooKeeper clients, configured by `ssl.*`.
    Client,
    /// Connections between servers, configured by `ssl.quorum.*`. A peer's certificate must be valid for one
    /// of `hosts` or a name in `ssl.quorum.allowedNames`, or contain this server's own public key.
    Quorum {
        /// The hosts in the `server.N` lines.
        hosts: Vec<String>,
    },
    /// HTTPS connections to the admin server or the metrics port.
    Http {
        /// The prefix of the settings: `ssl.quorum.` for the admin server, as in ZooKeeper, and
        /// `metricsProvider.ssl.` for the metrics port.
        prefix: &'static str,
    },
}

impl TlsRole {
    pub(super) fn prefix(&self) -> &'static str {
        match self {
            TlsRole::Client => "ssl.",
            TlsRole::Quorum { .. } => "ssl.quorum.",
            TlsRole::Http { prefix } => prefix,
        }
    }

    /// Returns the hosts for which a connecting peer's certificate must be valid. They are checked only if
    /// both `hostnameVerification` and `clientHostnameVerification` are enabled.
    pub(super) fn hosts(&self, side: &TlsSide) -> Result<AllowedHosts, TlsError> {
        let key = format!("{}allowedNames", self.prefix());
        let checked = side.hostname_verification && side.client_hostname_verification;
        match self {
            _ if !checked => Ok(AllowedHosts::Any),
            // An HTTP client is identified by its subject. It is not a member, so the members' host names do
            // not apply to it.
            TlsRole::Http { .. } => Ok(AllowedHosts::Any),
            TlsRole::Client => Ok(AllowedHosts::Listed {
                names: hosts::parse_server_names(&side.allowed_names, &key)?,
                allow_peer_address: true,
            }),
            TlsRole::Quorum { hosts } => {
                // No certificate matches a malformed host. It must not keep the other members from starting.
                let mut names: Vec<_> = hosts.iter().filter_map(|host| hosts::server_name(host)).collect();
                names.extend(hosts::parse_server_names(&side.allowed_names, &key)?);
                Ok(AllowedHosts::Listed { names, allow_peer_address: false })
            }
        }
    }

    /// Returns the key and names that identify an ensemble member regardless of its host. The result is empty
    /// for roles other than `Quorum`.
    pub(super) fn members(&self, side: &TlsSide, material: &Material) -> Result<MemberIdentities, TlsError> {
        if !matches!(self, TlsRole::Quorum { .. }) {
            return Ok(MemberIdentities::default());
        }
        let own = [Purpose::SERVER, Purpose::CLIENT]
            .into_iter()
            .filter_map(|purpose| material.chain_for(purpose).first());
        let own_keys = own.filter_map(|der| Some(Certificate::read(der).ok()?.public_key.to_vec())).collect();
        let names =
            hosts::parse_server_names(&side.allowed_names, &format!("{}allowedNames", self.prefix()))?;
        Ok(MemberIdentities { own_keys, names })
    }
}

/// The identity of a peer, taken from its verified certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct X509Identity {
    /// The subject in Java's RFC 2253 format. This is the peer's ID in the `x509` ACL scheme.
    pub name: String,
    /// The certificate's serial number in hexadecimal, for the audit log.
    pub serial: String,
    /// The certificate's expiry time, in seconds since the Unix epoch.
    pub not_after: i64,
}

/// The state that is built from the files, and replaced as a whole on reload.
struct LoadedTlsConfig {
    config: Arc<ServerConfig>,
    /// `None` if client certificates are not requested (`clientAuth=none`) and there are no revocation lists.
    trust: Option<Arc<Trust>>,
    /// The trust store of outgoing connections, if `trust` has another.
    outgoing_trust: Option<Arc<Trust>>,
    members: MemberIdentities,
    identity_warning: Once,
}

/// A TLS acceptor that is shared by all connections on a port. Its key and trust stores can be reloaded.
pub(crate) struct ServerTls {
    side: TlsSide,
    role: TlsRole,
    hosts: ArcSwap<AllowedHosts>,
    current: ArcSwap<LoadedTlsConfig>,
    /// A copy of what `renewal` has in use, which can be read while that is locked for file I/O.
    material: ArcSwap<Material>,
    renewal: Mutex<Renewal>,
    peers: CertifiedPeers,
    /// Each handshake in progress holds one of `limit` permits.
    permits: Semaphore,
    limit: usize,
    timeout: Duration,
}

impl std::fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ServerTls({})", self.role.prefix())
    }
}

impl ServerTls {
    /// Creates an acceptor from the settings in `side`. Also returns warnings for the operator.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or a file cannot be used.
    pub(crate) fn new(side: &TlsSide, role: TlsRole) -> Result<(ServerTls, Vec<TlsNotice>), TlsError> {
        let hosts = ArcSwap::from_pointee(role.hosts(side)?);
        let renewal = Renewal::load(side, role.prefix())?;
        let material = Arc::clone(renewal.in_use());
        let config = configure(side, &role, &material)?;
        let tls = ServerTls {
            side: side.clone(),
            role,
            hosts,
            current: ArcSwap::from_pointee(config),
            material: ArcSwap::new(Arc::clone(&material)),
            renewal: Mutex::new(renewal),
            peers: CertifiedPeers::default(),
            permits: Semaphore::new(TLS_HANDSHAKES),
            limit: TLS_HANDSHAKES,
            timeout: Duration::from_millis(TLS_HANDSHAKE_MS),
        };
        Ok((tls, material.notices.clone()))
    }

    /// Sets the maximum number of concurrent handshakes (`netty.server.outstandingHandshake.limit`).
    pub(crate) fn with_handshake_limit(self, limit: usize) -> ServerTls {
        let limit = limit.clamp(1, Semaphore::MAX_PERMITS);
        ServerTls { permits: Semaphore::new(limit), limit, ..self }
    }

    pub(super) fn with_timeout(self, timeout: Duration) -> ServerTls {
        ServerTls { timeout, ..self }
    }

    /// Replaces the member hosts that incoming certificates are checked against. Established connections are
    /// not affected.
    ///
    /// # Errors
    ///
    /// Returns an error, and keeps the previous hosts, if `ssl.quorum.allowedNames` is invalid.
    pub(crate) fn set_hosts(&self, hosts: Vec<String>) -> Result<(), TlsError> {
        let hosts = TlsRole::Quorum { hosts }.hosts(&self.side)?;
        self.hosts.store(Arc::new(hosts));
        Ok(())
    }

    /// Returns the number of handshakes in progress.
    pub(crate) fn handshakes(&self) -> usize {
        self.limit.saturating_sub(self.permits.available_permits())
    }

    /// Returns the keys and certificates in use.
    pub(crate) fn material(&self) -> Arc<Material> {
        self.material.load_full()
    }

    /// Returns the trust stores in use, with their revocation lists.
    pub(crate) fn trusts(&self) -> Vec<Arc<Trust>> {
        let current = self.current.load();
        current.trust.iter().chain(&current.outgoing_trust).cloned().collect()
    }

    pub(crate) fn peers(&self) -> &CertifiedPeers {
        &self.peers
    }

    /// Returns whether `other` reads the same key stores and the same trust stores.
    pub(crate) fn has_same_stores(&self, other: &ServerTls) -> bool {
        self.side.stores().map(|store| &store.location) == other.side.stores().map(|store| &store.location)
    }

    /// Returns why the current files are not in use, if that is the case. Waits for a reload in progress.
    pub(crate) fn refusal(&self) -> Option<TlsError> {
        self.renewal.lock().refusal().cloned()
    }

    /// Returns why clients may reject a renewed certificate that is in use. Waits for a reload in progress.
    pub(crate) fn doubt(&self) -> Option<String> {
        self.renewal.lock().doubt()
    }

    /// Returns whether peers need a certificate, and expired revocation lists let none pass.
    pub(crate) fn lists_refuse_everyone(&self, now: i64) -> bool {
        self.side.client_auth == ClientAuth::Need && self.material().lists_refuse_everyone(now)
    }

    /// Uses changed files for new connections, unless `audience` would reject them. Performs blocking I/O.
    pub(crate) fn poll(&self, audience: &Audience) -> ReloadOutcome {
        self.poll_with(audience, |_| Ok(()))
    }

    /// Like [`ServerTls::poll`], and passes what is about to be used to `share`.
    pub(super) fn poll_with(
        &self,
        audience: &Audience,
        share: impl Fn(&Material) -> Result<(), TlsError>,
    ) -> ReloadOutcome {
        let mut renewal = self.renewal.lock();
        let outcome = renewal.poll(audience, clock::wall_ms().div_euclid(1000), |material| {
            let config = configure(&self.side, &self.role, material)?;
            share(material)?;
            self.current.store(Arc::new(config));
            Ok(())
        });
        self.material.store(Arc::clone(renewal.in_use()));
        outcome
    }

    /// Performs the server side of the handshake with a peer at address `from`. Returns the stream and, if
    /// the peer presented a certificate with a usable subject, its identity.
    ///
    /// # Errors
    ///
    /// Returns the reason why the peer was rejected, and closes the stream. If rustls rejected the handshake,
    /// the peer has been sent a TLS alert.
    pub(crate) async fn accept<S>(
        &self,
        stream: S,
        from: IpAddr,
    ) -> Result<(TlsStream<Revocable<S>>, Option<X509Identity>), AuthRefusal>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.accept_client(stream, from, &mut None).await
    }

    /// Like [`ServerTls::accept`]. Sets `offer` unless the peer has sent none, or has gone away.
    pub(crate) async fn accept_client<S>(
        &self,
        stream: S,
        from: IpAddr,
        offer: &mut Option<TlsOffer>,
    ) -> Result<(TlsStream<Revocable<S>>, Option<X509Identity>), AuthRefusal>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let Ok(_permit) = self.permits.try_acquire() else {
            return Err(AuthRefusal::new(
                Reason::TlsBusy,
                format!("the limit of {} concurrent handshakes has been reached", self.limit),
            ));
        };
        // Use one configuration for both the handshake and the checks after it, even if a reload happens in
        // between.
        let current = self.current.load_full();
        let handshake = offer::handshake(Arc::clone(&current.config), Revocable::new(stream), offer);
        let mut stream = match tokio::time::timeout(self.timeout, handshake).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(e)) => return Err(refusal::from_io_error(&e)),
            Err(_) => return Err(refusal::handshake_timeout(self.timeout)),
        };
        let identity = self.identity(&current, stream.get_ref().1, from)?;
        let (transport, connection) = stream.get_mut();
        self.peers.admit(transport, connection)?;
        Ok((stream, identity))
    }

    /// Returns the peer's identity after a successful handshake, or `None` if it presented no certificate,
    /// or one whose subject is no identity. Members need none, and clients can still authenticate with SASL.
    ///
    /// The expiry, revocation and host checks are made here because rustls does not call the verifier for a resumed
    /// session.
    fn identity(
        &self,
        current: &LoadedTlsConfig,
        connection: &ServerConnection,
        from: IpAddr,
    ) -> Result<Option<X509Identity>, AuthRefusal> {
        let (Some(chain), Some(trust)) = (connection.peer_certificates(), &current.trust) else {
            return Ok(None);
        };
        let [own, ..] = chain else { return Ok(None) };
        if connection.handshake_kind() == Some(HandshakeKind::Resumed) {
            check_still_valid(chain, trust)?;
        }
        let identity = identity_of(own);
        // A peer with this server's own key is an ensemble member, whichever host the certificate names.
        if !current.members.has_own_key(own) {
            let checked = self.hosts.load().check(chain, from, trust);
            checked.map_err(|refusal| match &identity {
                Ok(identity) => refusal.with_peer_name(identity.name.clone()),
                Err(_) => refusal,
            })?;
        }
        if let Err(refusal) = &identity
            && !matches!(self.role, TlsRole::Quorum { .. })
        {
            current.identity_warning.call_once(|| {
                tracing::warn!(
                    "a TLS client at {from} gets no x509 identity, because {} ({}); further such clients \
                     are not logged",
                    refusal.detail,
                    refusal.reason
                );
            });
        }
        Ok(identity.ok())
    }
}

/// Checks that neither the chain of a resumed session nor a revocation list has expired since its verification.
///
/// A peer may send expired certificates that are not needed to build a valid chain. A chain with an expired
/// certificate is therefore verified again instead of being rejected outright.
fn check_still_valid(chain: &[CertificateDer<'_>], trust: &Trust) -> Result<(), AuthRefusal> {
    let now = clock::wall_ms().div_euclid(1000);
    let expired = chain.iter().any(|der| Certificate::read(der).is_ok_and(|c| now > c.not_after));
    let ([own, issuers @ ..], true) = (chain, expired || trust.has_lists()) else { return Ok(()) };
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now.unsigned_abs()));
    trust.verify(own, issuers, now, Purpose::CLIENT).map_err(|error| refusal::from_tls_error(&error))
}

/// Extracts the identity from a verified certificate.
///
/// # Errors
///
/// Returns a refusal with [`Reason::TlsIdentity`] if the subject cannot be used as an identity.
pub fn identity_of(der: &CertificateDer<'_>) -> Result<X509Identity, AuthRefusal> {
    let refuse = |what: String| AuthRefusal::new(Reason::TlsIdentity, what);
    let certificate = Certificate::read(der).map_err(|e| refuse(e.to_string()))?;
    let name = certificate.name().map_err(|e| refuse(e.to_string()))?;
    Ok(X509Identity { name, serial: certificate.serial_text(), not_after: certificate.not_after })
}

fn configure(side: &TlsSide, role: &TlsRole, material: &Material) -> Result<LoadedTlsConfig, TlsError> {
    let prefix = role.prefix();
    if material.certified_key.is_none() {
        return Err(TlsError::config(
            format!("{prefix}keyStore.location is not set"),
            "set it to the file with the server's private key and certificate",
        ));
    }
    let builder = ServerConfig::builder_with_provider(Arc::clone(&material.engine.provider))
        .with_protocol_versions(&material.engine.versions)
        .map_err(|e| {
            TlsError::config(format!("{prefix}*: {e}"), "check the enabled protocols and cipher suites")
        })?;
    let outgoing_trust = material.incoming.as_ref().and_then(|_| Trust::new(material).ok());
    let material = &*material.for_incoming();
    let (verifier, trust) = match side.client_auth {
        ClientAuth::None if material.crls.is_empty() => (WebPkiClientVerifier::no_client_auth(), None),
        // The lists still apply to outgoing connections and to the other ports.
        ClientAuth::None => (WebPkiClientVerifier::no_client_auth(), Trust::new(material).ok()),
        asked if material.roots.is_empty() => {
            let key = format!("{prefix}trustStore.location is not set, and {prefix}clientAuth is {asked:?}");
            return Err(TlsError::config(
                key,
                format!("set it to a file with the trusted CA certificates, or set {prefix}clientAuth=none"),
            ));
        }
        asked => {
            let trust = Trust::new(material)?;
            let clients: Arc<dyn ClientCertVerifier> =
                ClientVerifier::new(Arc::clone(&trust), asked == ClientAuth::Want);
            (clients, Some(trust))
        }
    };
    let mut config = builder.with_client_cert_verifier(verifier).with_cert_resolver(material.keys.clone());
    // FIPS requires the extended master secret extension for TLS 1.2.
    config.require_ems = FIPS;
    // If cipher suites are configured, their order takes precedence over the client's preference.
    config.ignore_client_order = !side.ciphersuites.is_empty();
    // Each configuration gets a new session cache, so a reload invalidates all resumable sessions.
    // Connections between servers are never resumed.
    config.session_storage = match role {
        TlsRole::Client | TlsRole::Http { .. } => ServerSessionMemoryCache::new(TLS_SESSIONS),
        TlsRole::Quorum { .. } => Arc::new(NoServerSessionStorage {}),
    };
    config.send_tls13_tickets = if matches!(role, TlsRole::Quorum { .. }) { 0 } else { 1 };
    Ok(LoadedTlsConfig {
        config: Arc::new(config),
        trust,
        outgoing_trust,
        members: role.members(side, material)?,
        identity_warning: Once::new(),
    })
}
