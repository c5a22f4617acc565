//! Runs the authentication between members over a blocking stream. The caller is responsible for setting the
//! stream's timeouts.
//!
//! # Invariants
//!
//! * Only the bytes of the authentication packets are read, because anything after them belongs to the quorum
//!   or election protocol. If the learner does not attempt to authenticate, the 8 bytes that were read in
//!   search of the magic number are returned to the caller.

use super::{AuthLearner, AuthServer, LearnerAdmission, LearnerStep, ServerStep, TokenVerifier};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::quorum::learner::SaslInitiator;
use crate::peer::auth_packet::{AuthPacket, BadAuthPacket, Decoded};
use std::io::{self, Read, Write};

/// The reason why an authentication between members failed.
#[derive(Debug)]
pub enum DriveError {
    /// The connection failed or timed out.
    Io(io::Error),
    /// One side rejected the other.
    Refused(AuthRefusal),
}

impl From<io::Error> for DriveError {
    fn from(e: io::Error) -> DriveError {
        DriveError::Io(e)
    }
}

impl From<AuthRefusal> for DriveError {
    fn from(refusal: AuthRefusal) -> DriveError {
        DriveError::Refused(refusal)
    }
}

/// Authenticates to the server at the other end of `stream`.
///
/// # Errors
///
/// Fails on an I/O error or if authentication fails. The caller must then close the connection.
pub fn drive_learner(stream: &mut (impl Read + Write), speak: impl SaslInitiator) -> Result<(), DriveError> {
    let mut learner = AuthLearner::new(speak);
    let mut step = learner.begin()?;
    loop {
        match step {
            LearnerStep::Done => return Ok(()),
            LearnerStep::Send(packet) => send(stream, &packet)?,
        }
        match read(stream)? {
            IncomingPacket::Packet(packet) => step = learner.packet(&packet)?,
            IncomingPacket::Other(_) => {
                return Err(AuthRefusal::new(
                    Reason::SaslSequence,
                    "the other server did not respond with SASL authentication",
                )
                .into());
            }
        }
    }
}

/// Authenticates the learner at the other end of `stream`. If the learner is admitted without authentication,
/// also returns the bytes that have already been read from the stream.
///
/// # Errors
///
/// Fails on an I/O error or if authentication fails. The caller must then close the connection.
pub fn drive_server(
    stream: &mut (impl Read + Write),
    judge: impl TokenVerifier,
    required: bool,
) -> Result<(LearnerAdmission, Vec<u8>), DriveError> {
    let mut server = AuthServer::new(judge, required);
    loop {
        let (step, rest) = match read(stream)? {
            IncomingPacket::Packet(packet) => (server.packet(&packet), Vec::new()),
            IncomingPacket::Other(bytes) => (server.no_attempt(), bytes),
        };
        match step {
            ServerStep::Reply(packet) => send(stream, &packet)?,
            ServerStep::Admit(packet, entry) => {
                packet.map_or(Ok(()), |packet| send(stream, &packet))?;
                return Ok((entry, rest));
            }
            ServerStep::Close(packet, refusal) => {
                // Report the refusal even if it cannot be sent, because the learner may have disconnected
                // already.
                let _ = packet.map(|packet| send(stream, &packet));
                return Err(refusal.into());
            }
        }
    }
}

/// What was read from the stream.
enum IncomingPacket {
    Packet(AuthPacket),
    /// Bytes that are not the start of an authentication packet.
    Other(Vec<u8>),
}

fn send(stream: &mut impl Write, packet: &AuthPacket) -> io::Result<()> {
    let mut out = Vec::new();
    packet.encode(&mut out);
    stream.write_all(&out)?;
    stream.flush()
}

/// Reads one packet, without reading past its end.
fn read(stream: &mut impl Read) -> Result<IncomingPacket, DriveError> {
    let mut bytes = Vec::new();
    loop {
        match AuthPacket::decode(&bytes) {
            Ok(Decoded::Packet(packet, _)) => return Ok(IncomingPacket::Packet(packet)),
            Ok(Decoded::Incomplete(n)) => {
                let have = bytes.len();
                bytes.resize(n, 0);
                stream.read_exact(bytes.get_mut(have..).unwrap_or_default())?;
            }
            Err(BadAuthPacket::NotAuth) => return Ok(IncomingPacket::Other(bytes)),
            Err(BadAuthPacket::Length(n)) => {
                return Err(AuthRefusal::new(Reason::SaslTooLong, format!("a token of {n} bytes")).into());
            }
        }
    }
}
