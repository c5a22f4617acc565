//! TLS and SASL authentication between ensemble members, for both the election and the quorum port.
//!
//! # Invariants
//!
//! * With `quorum.auth.serverRequireSasl`, every peer must authenticate. Without it, a peer may skip SASL,
//!   but a peer that attempts it and fails is still refused.
//! * A peer that is authorized by the host in its principal may use the id of a configured member only if
//!   that host is one of the member's hosts.
//! * Operations that can block on the KDC, the resolver or the keytab run on blocking threads, never on the
//!   runtime's worker threads.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Buf as _;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::warn;

use super::call_back::CallBacks;
use super::conn::{PeerConnection, describe_io_error};
use super::dial_timeout::{DialTimeout, TimedOut};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::Settings;
use crate::config::quorum::Ensemble;
use crate::kerberos::KerberosError;
use crate::kerberos::quorum::{
    AuthLearner, AuthServer, LearnerAdmission, LearnerLogin, LearnerStep, ServerStep,
    SharedAllowedPrincipals, config_warning, learner_login, server_logins, token_verifier,
};
use crate::kerberos::server::SaslServer;
use crate::peer_proto::auth_packet::{AuthPacket, BadAuthPacket, Decoded};
use crate::tls::TlsError;
use crate::tls::quorum::{PeerStream, QuorumTls};
use crate::tls::refusal::handshake_timeout;
use crate::types::ServerId;

/// Why the credentials for connections between members cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum PeerAuthError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Kerberos(#[from] KerberosError),
}

/// The result of SASL authentication for a peer that was not refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerAuthStatus {
    /// This server does not have quorum SASL enabled.
    NotConfigured,
    /// The peer did not attempt to authenticate, and authentication is optional.
    Unauthenticated,
    /// The peer authenticated with this full Kerberos principal or DIGEST-MD5 user name.
    Authenticated(String),
    /// The peer closed the connection without attempting to authenticate, and authentication is optional.
    Disconnected,
}

/// The server side of quorum SASL, which authenticates incoming connections.
struct IncomingSasl {
    server: SaslServer,
    allowed: SharedAllowedPrincipals,
    required: bool,
}

/// The TLS and SASL configuration shared by the election and quorum ports.
#[derive(Default)]
pub struct PeerAuth {
    tls: Option<Arc<QuorumTls>>,
    incoming_sasl: Option<IncomingSasl>,
    /// This member's own credentials, for outgoing connections.
    learner: Option<Arc<LearnerLogin>>,
    tls_timeout: DialTimeout,
    sasl_timeout: DialTimeout,
    /// Identifies the members that do not authenticate.
    pub(crate) call_backs: CallBacks,
}

impl std::fmt::Debug for PeerAuth {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let tls = self.tls.is_some();
        let sasl = self.incoming_sasl.is_some();
        write!(f, "PeerAuth(tls: {tls}, sasl: {sasl})")
    }
}

fn io_refusal(e: &io::Error) -> AuthRefusal {
    AuthRefusal::new(Reason::SaslEnded, describe_io_error(e))
}

fn sasl_timeout_refusal(limit: Duration) -> AuthRefusal {
    let detail = format!("authentication did not complete within {} ms", limit.as_millis());
    AuthRefusal::new(Reason::AuthTimeout, detail)
}

impl PeerAuth {
    /// Loads the key store, trust store, keytab and JAAS sections.
    ///
    /// # Errors
    ///
    /// The error names the faulty file or setting and says how to fix it.
    pub fn new(settings: &Settings) -> Result<PeerAuth, PeerAuthError> {
        let tls = QuorumTls::new(settings)?.map(|(tls, notices)| {
            notices.iter().for_each(|notice| warn!("quorum tls: {notice}"));
            Arc::new(tls)
        });
        let logins = server_logins(settings)?;
        let required = settings.quorum.sasl.server_require;
        let logins = logins.map(|(server, allowed)| IncomingSasl { server, allowed, required });
        let learner = learner_login(settings)?.map(Arc::new);
        if let Ok(Some(warning)) = config_warning(settings) {
            warn!("{warning}");
        }
        let longest = settings.member_handshake_timeout();
        Ok(PeerAuth {
            tls,
            incoming_sasl: logins,
            learner,
            tls_timeout: DialTimeout::up_to(longest),
            sasl_timeout: DialTimeout::up_to(longest),
            call_backs: CallBacks::default(),
        })
    }

    /// Returns whether this member authenticates with SASL on the connections that it opens.
    pub(crate) fn has_login(&self) -> bool {
        self.learner.is_some()
    }

    pub(crate) fn tls(&self) -> Option<&Arc<QuorumTls>> {
        self.tls.as_ref()
    }

    /// Updates the hosts whose principals and certificates are accepted, and for which tickets are obtained,
    /// after a change of the ensemble's membership.
    pub(crate) fn set_ensembles(&self, active: &Ensemble, next: Option<&Ensemble>) {
        let members = || active.members.values().chain(next.iter().flat_map(|e| e.members.values()));
        let hosts = || members().flat_map(|m| m.addresses.iter().map(|a| a.host.as_str()));
        if let Some(learner) = &self.learner {
            let named = members().flat_map(|m| &m.addresses).filter(|a| !a.is_wildcard());
            learner.set_hosts(named.map(|a| a.host.as_str()));
        }
        if let Some(logins) = &self.incoming_sasl {
            let changed = logins.allowed.load().with_hosts(hosts());
            logins.allowed.store(Arc::new(changed));
        }
        if let Some(tls) = &self.tls
            && let Err(e) = tls.set_hosts(hosts().map(str::to_owned).collect())
        {
            warn!("quorum tls: {e}; certificates are still checked against the previous list of hosts");
        }
    }

    /// Performs the server side of the TLS handshake on an incoming connection, if the connection uses TLS.
    ///
    /// # Errors
    ///
    /// Returns the reason why the connection is refused.
    pub async fn encrypt_accepted(
        &self,
        stream: TcpStream,
        from: IpAddr,
    ) -> Result<PeerConnection, AuthRefusal> {
        match &self.tls {
            Some(tls) => tls.accept(stream, from).await.map(|(stream, _)| PeerConnection::new(stream)),
            None => Ok(PeerConnection::new(PeerStream::Plain(stream))),
        }
    }

    /// Performs the client side of the TLS handshake, if TLS is configured. `host` is the peer's host as
    /// written in its server line.
    ///
    /// # Errors
    ///
    /// Returns the reason why either side refused the other.
    pub async fn encrypt_dialled(
        &self,
        stream: TcpStream,
        host: &str,
    ) -> Result<PeerConnection, AuthRefusal> {
        let Some(tls) = &self.tls else { return Ok(PeerConnection::new(PeerStream::Plain(stream))) };
        match self.tls_timeout.run(host, tls.connect(stream, host)).await {
            Ok(outcome) => outcome.map(PeerConnection::new),
            Err(TimedOut(limit)) => Err(handshake_timeout(limit)),
        }
    }

    /// Authenticates an incoming connection with SASL, if SASL is configured.
    ///
    /// # Errors
    ///
    /// Returns the reason why the peer is refused. The peer has already been notified, where the protocol
    /// allows that.
    pub async fn authenticate_peer(&self, conn: &mut PeerConnection) -> Result<PeerAuthStatus, AuthRefusal> {
        let Some(logins) = &self.incoming_sasl else { return Ok(PeerAuthStatus::NotConfigured) };
        let limit = self.sasl_timeout.longest();
        timeout(limit, logins.admit(conn)).await.unwrap_or_else(|_| Err(sasl_timeout_refusal(limit)))
    }

    /// Authenticates this member to a peer with SASL, if that is configured. `host` is the peer's host as
    /// written in its server line.
    ///
    /// # Errors
    ///
    /// Fails if this member has no usable credentials, if the peer refuses them, or if the peer's own
    /// response cannot be verified.
    pub async fn log_in(&self, conn: &mut PeerConnection, host: &str) -> Result<(), AuthRefusal> {
        let Some(learner) = &self.learner else { return Ok(()) };
        let outcome = self.sasl_timeout.run(host, log_in(Arc::clone(learner), conn, host)).await;
        outcome.unwrap_or_else(|TimedOut(limit)| Err(sasl_timeout_refusal(limit)))
    }

    /// Checks that a peer that authenticated as `who` may use the member id `server`.
    ///
    /// # Errors
    ///
    /// Fails if the host in the peer's principal is not one of that member's hosts.
    pub fn authorize_server_id(
        &self,
        who: &PeerAuthStatus,
        server: ServerId,
        ensembles: &[Arc<Ensemble>],
    ) -> Result<(), AuthRefusal> {
        let (PeerAuthStatus::Authenticated(principal), Some(logins)) = (who, &self.incoming_sasl) else {
            return Ok(());
        };
        let allowed = logins.allowed.load();
        // If principals are authorized by an explicit list, they are not tied to a host.
        let Some(host) = allowed.host_of(principal) else { return Ok(()) };
        let id = u64::try_from(server.0).ok();
        let mut lines = ensembles.iter().filter_map(|e| e.members.get(&id?)).peekable();
        // An id that is in no configuration, such as that of a server about to join, has no hosts to compare
        // with.
        if lines.peek().is_none()
            || lines.any(|m| m.addresses.iter().any(|a| allowed.is_name_of(&a.host, host)))
        {
            return Ok(());
        }
        let text = format!("the host in this principal is not one of the hosts of {server}");
        Err(AuthRefusal::new(Reason::AuthRefused, text).with_peer_name(principal))
    }
}

impl IncomingSasl {
    /// Runs the server side of the SASL exchange.
    async fn admit(&self, conn: &mut PeerConnection) -> Result<PeerAuthStatus, AuthRefusal> {
        let mut server = AuthServer::new(token_verifier(&self.server), self.required);
        loop {
            let step = match read(conn).await {
                Ok(Some(packet)) => {
                    // Checking a token can block, because the keytab and the replay cache are files.
                    let done = spawn_blocking(move || {
                        let step = server.packet(&packet);
                        (server, step)
                    });
                    let (again, step) =
                        done.await.map_err(|e| AuthRefusal::new(Reason::KrbOther, e.to_string()))?;
                    server = again;
                    step
                }
                // The peer skipped SASL and started the regular protocol. Its bytes stay in the read buffer.
                Ok(None) => server.no_attempt(),
                // A clean close is not necessarily an error: a member that asks for a call-back on the
                // election port closes the connection right after its initial message.
                Err(e) if e.kind() == io::ErrorKind::UnexpectedEof && conn.read_buffer.is_empty() => {
                    match server.no_attempt() {
                        ServerStep::Admit(..) => return Ok(PeerAuthStatus::Disconnected),
                        ServerStep::Reply(_) | ServerStep::Close(..) => return Err(io_refusal(&e)),
                    }
                }
                Err(e) if e.kind() == io::ErrorKind::InvalidData => {
                    return Err(AuthRefusal::new(Reason::SaslTooLong, e.to_string()));
                }
                Err(e) => return Err(io_refusal(&e)),
            };
            match step {
                ServerStep::Reply(packet) => send(conn, &packet).await.map_err(|e| io_refusal(&e))?,
                ServerStep::Admit(packet, entry) => {
                    if let Some(packet) = packet {
                        send(conn, &packet).await.map_err(|e| io_refusal(&e))?;
                    }
                    return Ok(match entry {
                        LearnerAdmission::Authenticated(name) => PeerAuthStatus::Authenticated(name),
                        LearnerAdmission::Unauthenticated => PeerAuthStatus::Unauthenticated,
                    });
                }
                ServerStep::Close(packet, refusal) => {
                    if let Some(packet) = packet {
                        // Report the refusal even if it cannot be sent, because the peer may have
                        // disconnected already.
                        let _ = send(conn, &packet).await;
                    }
                    return Err(refusal);
                }
            }
        }
    }
}

/// Runs the client side of the SASL exchange. Each step runs on a blocking thread, because it may contact the
/// KDC.
async fn log_in(login: Arc<LearnerLogin>, conn: &mut PeerConnection, host: &str) -> Result<(), AuthRefusal> {
    let lost = |e: tokio::task::JoinError| AuthRefusal::new(Reason::KrbOther, e.to_string());
    let name = host.to_owned();
    let begun = spawn_blocking(move || {
        let mut learner = AuthLearner::new(login.begin(&name)?);
        let step = learner.begin()?;
        Ok::<_, AuthRefusal>((learner, step))
    });
    let (mut learner, mut step) = begun.await.map_err(lost)??;
    loop {
        match step {
            LearnerStep::Done => return Ok(()),
            LearnerStep::Send(packet) => send(conn, &packet).await.map_err(|e| io_refusal(&e))?,
        }
        let packet = read(conn).await.map_err(|e| io_refusal(&e))?.ok_or_else(|| {
            AuthRefusal::new(
                Reason::SaslSequence,
                "the other server did not respond with SASL authentication",
            )
        })?;
        let done = spawn_blocking(move || {
            let step = learner.packet(&packet)?;
            Ok::<_, AuthRefusal>((learner, step))
        });
        (learner, step) = done.await.map_err(lost)??;
    }
}

async fn send(conn: &mut PeerConnection, packet: &AuthPacket) -> io::Result<()> {
    let mut out = Vec::new();
    packet.encode(&mut out);
    conn.write(&out).await
}

/// Reads one SASL packet. Returns `None` if the next bytes are not a SASL packet, and leaves them in the read
/// buffer.
async fn read(conn: &mut PeerConnection) -> io::Result<Option<AuthPacket>> {
    loop {
        match AuthPacket::decode(&conn.read_buffer) {
            Ok(Decoded::Packet(packet, used)) => {
                conn.read_buffer.advance(used);
                return Ok(Some(packet));
            }
            Ok(Decoded::Incomplete(_)) => conn.read_more().await?,
            Err(BadAuthPacket::NotAuth) => return Ok(None),
            Err(BadAuthPacket::Length(n)) => {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("invalid SASL token length of {n} bytes"),
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::jaas::parse_jaas;
    use tokio::net::TcpListener;

    const PROTOCOL: &[u8] = b"FOLLOWERINFO";

    /// A member that accepts the password `pw`, and presents `password`.
    fn member(required: bool, password: &str) -> PeerAuth {
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let jaas = format!(
            "QuorumServer {{ {module} user_learner=\"pw\"; }};
             QuorumLearner {{ {module} username=\"learner\" password=\"{password}\"; }};"
        );
        let mut settings = Settings::default();
        settings.quorum.sasl.enable = true;
        settings.quorum.sasl.learner_require = true;
        settings.quorum.sasl.server_require = required;
        settings.jaas = Some(Arc::new(parse_jaas(&jaas, &|_| None).unwrap()));
        PeerAuth::new(&settings).unwrap()
    }

    async fn pair() -> [PeerConnection; 2] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        [dialled, accepted].map(|stream| PeerConnection::new(PeerStream::Plain(stream)))
    }

    #[tokio::test]
    async fn a_learner_logs_in_and_the_protocol_goes_on() {
        for required in [true, false] {
            let auth = member(required, "pw");
            let [mut learner, mut server] = pair().await;
            let (login, status) =
                tokio::join!(auth.log_in(&mut learner, "localhost"), auth.authenticate_peer(&mut server));
            login.unwrap();
            assert_eq!(status.unwrap(), PeerAuthStatus::Authenticated("learner".into()));
            learner.write(PROTOCOL).await.unwrap();
            server.fill(PROTOCOL.len()).await.unwrap();
            assert_eq!(&server.read_buffer[..], PROTOCOL);
        }
    }

    #[tokio::test]
    async fn failed_authentication_is_refused_even_if_not_required() {
        for required in [true, false] {
            let auth = member(required, "wrong");
            let [mut learner, mut server] = pair().await;
            let (login, status) =
                tokio::join!(auth.log_in(&mut learner, "localhost"), auth.authenticate_peer(&mut server));
            assert_eq!(login.unwrap_err().reason, Reason::AuthRefused);
            assert_eq!(status.unwrap_err().reason, Reason::DigestRefused);
        }
    }

    #[tokio::test]
    async fn unauthenticated_learner_is_admitted_only_if_sasl_is_optional() {
        let [mut learner, mut server] = pair().await;
        learner.write(PROTOCOL).await.unwrap();
        drop(learner);
        let status = member(false, "pw").authenticate_peer(&mut server).await;
        assert_eq!(status.unwrap(), PeerAuthStatus::Unauthenticated);
        server.fill(PROTOCOL.len()).await.unwrap();
        assert_eq!(&server.read_buffer[..], PROTOCOL);

        let [mut learner, mut server] = pair().await;
        learner.write(PROTOCOL).await.unwrap();
        let status = member(true, "pw").authenticate_peer(&mut server).await;
        assert_eq!(status.unwrap_err().reason, Reason::AuthRequired);
        drop(server);
        assert!(learner.read_more().await.is_err(), "the server answered");
    }
}
