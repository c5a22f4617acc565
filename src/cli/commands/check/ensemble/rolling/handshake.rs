//! Tries a member's credentials in real handshakes, with the server's own code.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::Settings;
use crate::config::quorum::{ConfiguredMember, Ensemble};
use crate::control::member_report::{ConsoleResponse, ReportRequest};
use crate::net::election::{Inquiries, InquiryError};
use crate::net::peering::PeerAuth;
use crate::net::peering::auth::PeerAuthError;
use crate::types::ServerId;
use crate::types::text::escape;

/// An inquiry has a short timeout, which a slow KDC can exceed until the tickets have arrived.
const INQUIRY_ATTEMPTS: usize = 5;

/// Stands for the protocol that follows a handshake. It shows the acceptor that a dialer has skipped SASL.
const FIRST_MESSAGE: [u8; 32] = [0; 32];

/// Why a connection between members failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum HandshakeError {
    #[error("{}: {}; {}", .0.reason, escape(&.0.detail), remedy(.0.reason))]
    Refused(AuthRefusal),
    #[error("it closed the connection, and its log gives the reason")]
    Closed,
    #[error(transparent)]
    Other(InquiryError),
}

/// The general remedy for an unknown service names a client's setting.
fn remedy(reason: Reason) -> &'static str {
    match reason {
        Reason::KrbWrongService => {
            "make quorum.auth.kerberos.servicePrincipal name the principal in that member's keytab; if the server \
            lines have addresses or aliases, set kerberos.canonicalizeHostNames=true"
        }
        _ => reason.remedy(),
    }
}

impl HandshakeError {
    pub(super) fn is_unreachable(&self) -> bool {
        matches!(self, HandshakeError::Other(InquiryError::Unreachable(_)))
    }
}

impl From<InquiryError> for HandshakeError {
    fn from(error: InquiryError) -> Self {
        match error {
            InquiryError::Refused(refusal) => HandshakeError::Refused(refusal),
            InquiryError::Unsupported | InquiryError::Io(_) => HandshakeError::Closed,
            other => HandshakeError::Other(other),
        }
    }
}

impl From<AuthRefusal> for HandshakeError {
    fn from(refusal: AuthRefusal) -> Self {
        HandshakeError::Refused(refusal)
    }
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        HandshakeError::Other(error.into())
    }
}

/// The local member with one version of its files.
pub(super) struct Endpoint {
    id: ServerId,
    ensemble: Arc<Ensemble>,
    auth: Arc<PeerAuth>,
}

impl Endpoint {
    pub(super) fn new(id: u64, mut settings: Settings) -> Result<Endpoint, PeerAuthError> {
        // The running server owns the replay cache in `dataDir`. None is written in a directory that does not exist.
        settings.storage.data_dir.push("rehearsal");
        let auth = Arc::new(PeerAuth::new(&settings)?);
        Ok(Endpoint { id: ServerId(id.cast_signed()), ensemble: Arc::new(settings.quorum.ensemble), auth })
    }

    /// Asks a running member for its status, as the console does. Such an inquiry passes the same checks as an
    /// election connection, but does not replace the one that the local server has open.
    pub(super) async fn reach(&self, member: &ConfiguredMember) -> Result<(), HandshakeError> {
        match self.ask_status(member).await {
            // On a busy host, `portUnification` can take a late first byte for plaintext. Unlike a rejected login, a
            // handshake can be repeated without harm.
            Err(HandshakeError::Refused(refusal)) if refusal.reason == Reason::TlsHandshake => {
                self.ask_status(member).await.map(drop)
            }
            result => result.map(drop),
        }
    }

    /// Returns the keys that a running member has reloaded, but cannot apply without a restart.
    pub(super) async fn pending_keys(&self, member: &ConfiguredMember) -> Vec<String> {
        let answer = self.ask_status(member).await.unwrap_or_default();
        let Ok(ConsoleResponse::Status(report)) = serde_json::from_slice(&answer) else { return Vec::new() };
        report.pending_keys
    }

    async fn ask_status(&self, member: &ConfiguredMember) -> Result<Vec<u8>, HandshakeError> {
        let inquiries = Inquiries::default();
        inquiries.identify_as(self.id, &self.auth);
        let question = serde_json::to_vec(&ReportRequest::Status).map_err(io::Error::from)?;
        for _ in 0..INQUIRY_ATTEMPTS {
            match inquiries.ask(member, &question).await {
                Err(InquiryError::TimedOut) => {}
                answer => return Ok(answer?),
            }
        }
        Err(InquiryError::TimedOut.into())
    }

    /// Connects to `acceptor` within this process. The acceptor must authenticate as `host`.
    pub(super) async fn rehearse(&self, acceptor: &Endpoint, host: &str) -> Result<(), HandshakeError> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let outgoing = TcpStream::connect(listener.local_addr()?).await?;
        let (incoming, from) = listener.accept().await?;
        // Each side returns its connection, which must stay open until the other side has finished.
        let dial = async {
            let mut conn = self.auth.encrypt_dialled(outgoing, host).await?;
            self.auth.log_in(&mut conn, host).await?;
            conn.write(&FIRST_MESSAGE).await?;
            Ok::<_, HandshakeError>(conn)
        };
        let accept = async {
            let mut conn = acceptor.auth.encrypt_accepted(incoming, from.ip()).await?;
            let who = acceptor.auth.authenticate_peer(&mut conn).await?;
            acceptor.auth.authorize_server_id(&who, self.id, std::slice::from_ref(&acceptor.ensemble))?;
            Ok(conn)
        };
        tokio::try_join!(dial, accept).map(drop)
    }
}
