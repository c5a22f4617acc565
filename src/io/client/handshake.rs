//! The connection handshake: connects to a server, opens or resumes the session, and authenticates with SASL.
//!
//! # Invariants
//!
//! * Only the connect request and SASL tokens are sent until the handshake is complete, so no request runs
//!   before the client has authenticated.

use super::config::{ClientConfig, SessionCredentials};
use super::connect_string::HostPort;
use super::error::ClientError;
use super::stream::{ByteStream, SaslClient, SaslStep};
use super::wire;
use crate::error::Code;
use crate::jute::{Reader, Writer};
use crate::limits::PASSWORD_LENGTH;
use crate::proto::{ConnectRequest, ConnectResponse, OpCode};
use crate::types::SessionId;
use bytes::{Bytes, BytesMut};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Maximum number of rounds in the client's SASL exchange. If the server asks for more, the authentication
/// fails.
pub(super) const CLIENT_SASL_ROUNDS: i32 = 32;

/// The prefix of the reason in an `AuthFailed` error that SASL authentication caused. The shell uses it to
/// distinguish this case from a rejected `addauth`.
pub const LOGIN_ERROR_PREFIX: &str = "login: ";

/// The first bytes of a TLS alert record, which is how a TLS port answers a plaintext client. As the start of
/// a frame they would announce more than 300 MB, so they cannot begin a reply during the handshake.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];

/// The result of a successful handshake: an open connection with a session.
pub(crate) struct Established {
    pub stream: Box<dyn ByteStream>,
    /// The id and password of the session.
    pub credentials: SessionCredentials,
    /// The session timeout that the server granted.
    pub timeout: Duration,
    /// Whether the server is in read-only mode.
    pub read_only: bool,
    /// Whether the connection has authenticated with SASL.
    pub sasl: bool,
}

/// Builds the connect request, which is the first frame on a connection. With `credentials` it resumes that
/// session, and without them it asks for a new one.
pub(crate) fn connect_request(
    config: &ClientConfig,
    credentials: Option<SessionCredentials>,
    last_zxid: i64,
) -> ConnectRequest {
    let none = SessionCredentials { id: SessionId::NONE, password: [0; PASSWORD_LENGTH] };
    let credentials = credentials.unwrap_or(none);
    ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: last_zxid,
        timeout: i32::try_from(config.timeout.as_millis()).unwrap_or(i32::MAX),
        session_id: credentials.id.0,
        password: credentials.password.to_vec(),
        read_only: Some(config.read_only),
    }
}

/// Connects to `server`, opens or resumes the session, and authenticates if SASL is configured. The caller
/// must apply a timeout.
pub(crate) async fn establish(
    config: &ClientConfig,
    server: &HostPort,
    request: ConnectRequest,
) -> Result<Established, ClientError> {
    let lost = |e: std::io::Error| ClientError::ConnectionLost(format!("{server}: {e}"));
    let mut stream = config.connector.connect(server).await.map_err(lost)?;
    let mut out = Vec::new();
    request.encode(&mut out);
    stream.write_all(&out).await.map_err(lost)?;
    stream.flush().await.map_err(lost)?;
    let mut input = BytesMut::new();
    let frame = read_frame(&mut stream, &mut input, config.max_buffer, server).await?;
    let response = ConnectResponse::decode(&frame)?;
    // The connect response has no error code. A server reports an expired or unknown session with a timeout
    // of 0.
    if response.timeout <= 0 {
        return Err(ClientError::SessionExpired);
    }
    if let Some(client) = &config.sasl {
        authenticate(&mut stream, &mut input, config, client.as_ref(), server).await?;
    }
    let sasl = config.sasl.is_some();
    Ok(Established {
        stream,
        credentials: SessionCredentials { id: SessionId(response.session_id), password: response.password },
        timeout: Duration::from_millis(u64::try_from(response.timeout).unwrap_or(0)),
        read_only: response.read_only.unwrap_or(false),
        sasl,
    })
}

/// Reads from `stream` into `input` until a complete frame has arrived, and returns the frame's body.
async fn read_frame(
    stream: &mut Box<dyn ByteStream>,
    input: &mut BytesMut,
    max: usize,
    server: &HostPort,
) -> Result<Bytes, ClientError> {
    loop {
        if input.starts_with(&TLS_ALERT) {
            return Err(ClientError::ConnectionLost(format!(
                "{server} requires TLS; pass --tls-ca FILE or --config"
            )));
        }
        if let Some(frame) = wire::take_frame(input, max)? {
            return Ok(frame);
        }
        match stream.read_buf(input).await {
            Ok(0) => {
                return Err(ClientError::ConnectionLost(format!(
                    "{server} closed the connection; it may still be starting, have no quorum, or have \
                     reached its connection limit"
                )));
            }
            Ok(_) => {}
            Err(e) => return Err(ClientError::ConnectionLost(format!("{server}: {e}"))),
        }
    }
}

/// Exchanges SASL tokens with the server until authentication succeeds or fails.
async fn authenticate(
    stream: &mut Box<dyn ByteStream>,
    input: &mut BytesMut,
    config: &ClientConfig,
    client: &dyn SaslClient,
    server: &HostPort,
) -> Result<(), ClientError> {
    let failed = |why: String| ClientError::AuthFailed(format!("{LOGIN_ERROR_PREFIX}{why}"));
    let mut session = client.begin(server).map_err(failed)?;
    let mut challenge: Option<Bytes> = None;
    for round in 0..CLIENT_SASL_ROUNDS {
        let token = match session.step(challenge.as_deref()).await.map_err(failed)? {
            SaslStep::Done => return Ok(()),
            SaslStep::Send(token) => token,
        };
        let answer = send_token(stream, input, config.max_buffer, server, round, &token).await?;
        challenge = Some(answer.map_err(|number| {
            let code =
                Code::from_number(number).map_or_else(|| number.to_string(), |code| format!("{code:?}"));
            let advice = match client.password_mistake() {
                Some(mistake) => format!("the file with the credentials {mistake}"),
                None => "see the server's log for the reason".to_owned(),
            };
            failed(format!("{server} rejected the authentication with {code}; {advice}"))
        })?);
    }
    Err(failed(format!("{server} did not complete the SASL exchange within the maximum number of rounds")))
}

/// Sends one SASL token, and returns the server's next token or the error number with which it refuses the client.
pub(super) async fn send_token(
    stream: &mut Box<dyn ByteStream>,
    input: &mut BytesMut,
    max_reply: usize,
    server: &HostPort,
    round: i32,
    token: &[u8],
) -> Result<Result<Bytes, i32>, ClientError> {
    let mut record = Vec::new();
    let mut out = Vec::new();
    Writer::new(&mut record).buffer(Some(token));
    // No other request is in flight, so the number of the round can serve as the xid.
    wire::request(&mut out, round, OpCode::Sasl.number(), &record);
    let lost = |e: std::io::Error| ClientError::ConnectionLost(format!("{server}: {e}"));
    stream.write_all(&out).await.map_err(lost)?;
    stream.flush().await.map_err(lost)?;
    let reply = wire::parse_reply(read_frame(stream, input, max_reply, server).await?)?;
    if reply.header.err != 0 {
        return Ok(Err(reply.header.err));
    }
    Ok(Ok(Bytes::copy_from_slice(Reader::new(&reply.body).buffer()?.unwrap_or_default())))
}
