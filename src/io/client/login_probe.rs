//! Finds out whether a server accepts a Kerberos ticket, in a session that makes no request.
//!
//! Unlike the client, the probe tells how far the login got, and never tries again.

use super::config::ClientConfig;
use super::connect_string::HostPort;
use super::error::ClientError;
use super::handshake::{CLIENT_SASL_ROUNDS, connect_request, establish, send_token};
use super::stream::ByteStream;
use super::wire;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::initiator::{Conversation, InitiatorStep};
use crate::kerberos::tickets::ServiceTicket;
use crate::proto::OpCode;
use bytes::{Bytes, BytesMut};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

/// How long to wait for the close of the session. The verdict does not depend on it.
const CLOSE_WAIT: Duration = Duration::from_millis(500);

/// How a server has answered a ticket.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoginVerdict {
    Accepted,
    /// The server answered the ticket with an error.
    TicketRefused,
    /// The server granted a session, and closed the connection when it got the ticket. Oxkeeper does that if it lacks the
    /// key or is too busy, so that the client tries another member.
    Disconnected,
    /// The server answered with neither an error nor a token, and left the session unauthenticated. It does that without a
    /// SASL configuration, and for a refused ticket with `allowSaslFailedClients`.
    TicketIgnored,
    /// The server proved that it can decrypt the ticket, and then refused the client.
    ClientRefused,
}

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("{0}")]
    Connection(String),
    #[error("{}", .0.detail)]
    Kerberos(Box<AuthRefusal>),
    #[error("the server does not end the SASL exchange")]
    Endless,
    #[error("cannot start the client: {0}")]
    Runtime(#[from] std::io::Error),
}

impl From<ClientError> for ProbeError {
    fn from(error: ClientError) -> ProbeError {
        ProbeError::Connection(match error {
            // The whole message warns that a request may have taken effect.
            ClientError::ConnectionLost(cause) => cause,
            other => other.to_string(),
        })
    }
}

impl From<AuthRefusal> for ProbeError {
    fn from(refusal: AuthRefusal) -> ProbeError {
        ProbeError::Kerberos(Box::new(refusal))
    }
}

/// Presents `ticket` to `server`, and blocks for about `config.timeout` at most. `config` must have no credentials.
pub fn present_ticket(
    config: &ClientConfig,
    server: &HostPort,
    ticket: ServiceTicket,
) -> Result<LoginVerdict, ProbeError> {
    let conversation = Conversation::with_ticket(ticket, true, None)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let verdict = runtime.block_on(async {
        let login = async {
            let mut stream = establish(config, server, connect_request(config, None, 0)).await?.stream;
            let verdict = log_in(&mut stream, config, server, conversation).await?;
            Ok::<_, ProbeError>((stream, verdict))
        };
        let (stream, verdict) =
            timeout(config.timeout, login).await.map_err(|_| ProbeError::Timeout(config.timeout))??;
        // Monitoring would count an abandoned session as expired.
        let _ = timeout(CLOSE_WAIT, close(stream)).await;
        Ok(verdict)
    });
    // A DNS lookup that has outlasted the timeout cannot be interrupted.
    runtime.shutdown_background();
    verdict
}

/// A conversation with a service ticket needs neither the KDC nor DNS, so its steps do not block.
async fn log_in(
    stream: &mut Box<dyn ByteStream>,
    config: &ClientConfig,
    server: &HostPort,
    mut conversation: Conversation,
) -> Result<LoginVerdict, ProbeError> {
    let mut input = BytesMut::new();
    let mut challenge: Option<Bytes> = None;
    for round in 0..CLIENT_SASL_ROUNDS {
        let (token, is_last) = match conversation.step(challenge.as_deref())? {
            InitiatorStep::Send(token) => (token, false),
            InitiatorStep::Last(token) => (token, true),
            InitiatorStep::Done => return Ok(LoginVerdict::Accepted),
        };
        let answer = match send_token(stream, &mut input, config.max_buffer, server, round, &token).await {
            Err(ClientError::ConnectionLost(_)) if round == 0 => return Ok(LoginVerdict::Disconnected),
            answer => answer?,
        };
        match answer {
            Ok(_) if is_last => return Ok(LoginVerdict::Accepted),
            Ok(next) if !next.is_empty() => challenge = Some(next),
            Ok(_) if round == 0 => return Ok(LoginVerdict::TicketIgnored),
            Err(_) if round == 0 => return Ok(LoginVerdict::TicketRefused),
            Ok(_) | Err(_) => return Ok(LoginVerdict::ClientRefused),
        }
    }
    Err(ProbeError::Endless)
}

async fn close(mut stream: Box<dyn ByteStream>) -> std::io::Result<()> {
    let mut out = Vec::new();
    wire::request(&mut out, CLIENT_SASL_ROUNDS, OpCode::CloseSession.number(), &[]);
    stream.write_all(&out).await?;
    stream.flush().await?;
    stream.read_u8().await.map(drop)
}
