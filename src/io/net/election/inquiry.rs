//! Inquiries: one member asks another a single question, to collect data for the web console.
//!
//! An inquiry opens its own connection to the election port. That port is used because it is open in every
//! role, is known to every member, and is protected by the ensemble's TLS and SASL settings. The connection
//! that carries votes is not affected.
//!
//! The exchange is as follows, with sizes in bytes:
//!
//! ```text
//! → MAGIC, id of the caller (8)
//! ← MAGIC                           ZooKeeper and older Oxkeeper releases close the connection instead
//! ⇄ SASL, if it is configured
//! → length (4), question
//! ← length (4), answer
//! ```
//!
//! # Invariants
//!
//! * An inquiry is answered only if the caller is in the configuration and passes the same authentication
//!   checks as an election connection.
//! * The size, duration and concurrency of inquiries are limited. Answers are never computed on the election
//!   port's threads.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Buf as _;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::config::election_addresses;
use crate::auth::sasl::AuthRefusal;
use crate::config::quorum::{ConfiguredMember, Ensemble};
use crate::limits::{INQUIRIES_AT_ONCE, INQUIRY_MS};
use crate::net::peering::dial::{Unreachable, connect};
use crate::net::peering::silent_addresses::AddressHistory;
use crate::net::peering::{PeerAuth, PeerAuthStatus, PeerConnection};
use crate::os::local_peer::LocalPeer;
use crate::types::ServerId;

/// Maximum size of an inquiry, in bytes. A larger one is rejected. The value leaves room for the identities
/// from the head of one HTTP request.
const INQUIRY_QUESTION_BYTES: usize = 64 << 10;

/// Maximum size of the answer to an inquiry, in bytes. A larger one is rejected. The value fits a page of
/// sessions even if every character of their names has to be escaped.
const INQUIRY_ANSWER_BYTES: usize = 256 << 10;

/// The first bytes of an inquiry. Read as the first field of an election connection, they form a negative
/// number that is not a valid protocol version.
pub(super) const MAGIC: &[u8; 8] = b"\xffoxkinq1";

const INQUIRY_TIMEOUT: Duration = Duration::from_millis(INQUIRY_MS);

/// The security properties of the connection on which an inquiry arrived.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Protection {
    pub is_encrypted: bool,
    /// The caller has presented a certificate that the port accepts.
    pub has_certificate: bool,
    /// The caller has authenticated by SASL.
    pub has_login: bool,
    /// The caller runs on this host, as root or under this server's account.
    pub is_trusted_account: bool,
}

/// Computes the answer to a question. It may block. `None` closes the connection without an answer.
pub(crate) type Responder = dyn Fn(&[u8], Protection) -> Option<Vec<u8>> + Send + Sync;

/// The reason why an inquiry failed.
#[derive(Debug, thiserror::Error)]
pub enum InquiryError {
    #[error(transparent)]
    Unreachable(#[from] Unreachable),
    #[error("the member does not support console inquiries")]
    Unsupported,
    #[error("{}: {}", .0.reason.cause(), .0.detail)]
    Refused(AuthRefusal),
    #[error("the server that sent the inquiry is not in the configuration")]
    NoMember,
    #[error("too many inquiries are in progress")]
    Busy,
    #[error("the member did not respond within {INQUIRY_MS} ms")]
    TimedOut,
    #[error("this member has not opened its election port yet")]
    Starting,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Sends this member's inquiries and answers those of other members.
///
/// It is created before the election port is opened. Its identity and its responder are set later during
/// startup.
pub struct Inquiries {
    identity: OnceLock<(ServerId, Arc<PeerAuth>)>,
    responder: OnceLock<(Handle, Arc<Responder>)>,
    /// Limits the number of answers that are computed concurrently.
    answering: Arc<Semaphore>,
}

impl Default for Inquiries {
    fn default() -> Inquiries {
        Inquiries {
            identity: OnceLock::new(),
            responder: OnceLock::new(),
            answering: Arc::new(Semaphore::new(INQUIRIES_AT_ONCE)),
        }
    }
}

impl Inquiries {
    /// Sets the function that answers questions. It will run on the blocking threads of the current tokio
    /// runtime.
    pub(crate) fn answer_with(&self, responder: Arc<Responder>) {
        self.responder.get_or_init(|| (Handle::current(), responder));
    }

    pub fn identify_as(&self, me: ServerId, auth: &Arc<PeerAuth>) {
        self.identity.get_or_init(|| (me, Arc::clone(auth)));
    }

    /// Sends `question` to a member and returns its answer.
    ///
    /// # Errors
    ///
    /// Fails if the member cannot be reached, refuses the inquiry, or does not answer completely within
    /// [`INQUIRY_MS`] milliseconds.
    pub async fn ask(&self, member: &ConfiguredMember, question: &[u8]) -> Result<Vec<u8>, InquiryError> {
        let (me, auth) = self.identity.get().ok_or(InquiryError::Starting)?;
        let exchange = async {
            let dialled =
                connect(&election_addresses(member), INQUIRY_TIMEOUT, &[], &AddressHistory::default())
                    .await?;
            let encrypted = auth.encrypt_dialled(dialled.stream, &dialled.host).await;
            let mut conn = encrypted.map_err(InquiryError::Refused)?;
            conn.write(&[*MAGIC, me.0.to_be_bytes()].concat()).await?;
            if conn.fill(MAGIC.len()).await.is_err() || !conn.read_buffer.starts_with(MAGIC) {
                return Err(InquiryError::Unsupported);
            }
            conn.read_buffer.advance(MAGIC.len());
            auth.log_in(&mut conn, &dialled.host).await.map_err(InquiryError::Refused)?;
            write_frame(&mut conn, question).await?;
            Ok(read_frame(&mut conn, INQUIRY_ANSWER_BYTES).await?)
        };
        timeout(INQUIRY_TIMEOUT, exchange).await.unwrap_or(Err(InquiryError::TimedOut))
    }

    /// Answers the inquiry on a connection whose read buffer starts with [`MAGIC`].
    pub(super) async fn serve(
        &self,
        mut conn: PeerConnection,
        local_peer: Option<LocalPeer>,
        ensembles: &[Arc<Ensemble>],
    ) -> Result<(), InquiryError> {
        let exchange = async {
            let protection = self.admit(&mut conn, ensembles).await?;
            let question = read_frame(&mut conn, INQUIRY_QUESTION_BYTES).await?;
            let (runtime, responder) = self.responder.get().cloned().ok_or(InquiryError::Starting)?;
            let permit = Arc::clone(&self.answering).acquire_owned().await.map_err(|_| InquiryError::Busy)?;
            let answer = runtime.spawn_blocking(move || {
                // The permit moves into the closure, so that it stays taken even if the inquiry times out
                // while the responder is still running.
                let _permit = permit;
                let is_trusted_account = local_peer.is_some_and(|peer| peer.check_trusted().is_ok());
                responder(&question, Protection { is_trusted_account, ..protection })
            });
            let answer = answer.await.map_err(io::Error::from)?;
            let answer =
                answer.ok_or_else(|| invalid("this release does not support the requested inquiry"))?;
            Ok(write_frame(&mut conn, &answer).await?)
        };
        timeout(INQUIRY_TIMEOUT, exchange).await.unwrap_or(Err(InquiryError::TimedOut))
    }

    /// Acknowledges the inquiry, authenticates the caller and checks that it is a member.
    async fn admit(
        &self,
        conn: &mut PeerConnection,
        ensembles: &[Arc<Ensemble>],
    ) -> Result<Protection, InquiryError> {
        let (_, auth) = self.identity.get().ok_or(InquiryError::Starting)?;
        conn.fill(MAGIC.len() + size_of::<i64>()).await?;
        conn.read_buffer.advance(MAGIC.len());
        let caller = ServerId(conn.read_buffer.get_i64());
        conn.write(MAGIC).await?;
        let who = auth.authenticate_peer(conn).await.map_err(InquiryError::Refused)?;
        auth.authorize_server_id(&who, caller, ensembles).map_err(InquiryError::Refused)?;
        if !ensembles.iter().any(|ensemble| ensemble.members.contains_key(&caller.0.cast_unsigned())) {
            return Err(InquiryError::NoMember);
        }
        Ok(Protection {
            is_encrypted: conn.stream.is_encrypted(),
            has_certificate: conn.stream.has_peer_certificate(),
            has_login: matches!(who, PeerAuthStatus::Authenticated(_)),
            // The lookup may block, so it is left to the thread that answers.
            is_trusted_account: false,
        })
    }
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

async fn write_frame(conn: &mut PeerConnection, body: &[u8]) -> io::Result<()> {
    let length = u32::try_from(body.len()).map_err(|_| invalid("the inquiry message is too long"))?;
    conn.write(&[&length.to_be_bytes(), body].concat()).await
}

async fn read_frame(conn: &mut PeerConnection, limit: usize) -> io::Result<Vec<u8>> {
    conn.fill(size_of::<u32>()).await?;
    let length = conn.read_buffer.get_u32() as usize;
    if length > limit {
        return Err(invalid("the inquiry message is too long"));
    }
    conn.fill(length).await?;
    Ok(conn.read_buffer.split_to(length).to_vec())
}
