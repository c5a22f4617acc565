//! Runs the authentication between members over a blocking stream. The caller is responsible for setting the
//! stream's timeouts.
//!
//! The server does not use this module. It exists for the users of the library of commit d2c76ce.
//!
//! # Invariants
//!
//! * Only the bytes of the authentication packets are read, because anything after them belongs to the quorum
//!   or election protocol. If the learner does not attempt to authenticate, the 8 bytes that were read in
//!   search of the magic number are returned to the caller.

use super::judge::dynamic_name_mapper;
use super::learner::{AuthLearner, LearnerStep, SaslInitiator};
use super::members::AllowedPrincipals;
use super::server::{AuthServer, LearnerAdmission, ServerStep, TokenVerifier};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::server::NameMapper;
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
#[deprecated(
    since = "0.3.0",
    note = "the server authenticates members asynchronously, and does not use this"
)]
pub fn drive_learner(stream: &mut (impl Read + Write), sasl: impl SaslInitiator) -> Result<(), DriveError> {
    let mut learner = AuthLearner::new(sasl);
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
#[deprecated(
    since = "0.3.0",
    note = "the server authenticates members asynchronously, and does not use this"
)]
pub fn drive_server(
    stream: &mut (impl Read + Write),
    verifier: impl TokenVerifier,
    required: bool,
) -> Result<(LearnerAdmission, Vec<u8>), DriveError> {
    let mut server = AuthServer::new(verifier, required);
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

/// Returns the name mapper for a server that authenticates the principals in `members`.
#[deprecated(
    since = "0.3.0",
    note = "the server authenticates members asynchronously, and does not use this"
)]
pub fn member_name_mapper(members: AllowedPrincipals) -> NameMapper {
    dynamic_name_mapper(move |name| members.allows(name))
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

#[cfg(test)]
#[expect(deprecated)]
mod tests {
    use super::*;
    use crate::kerberos::initiator::InitiatorStep;
    use crate::kerberos::quorum::TokenVerdict;
    use std::os::unix::net::UnixStream;

    struct Password(&'static str);

    impl SaslInitiator for Password {
        fn step(&mut self, _: Option<&[u8]>) -> Result<InitiatorStep, AuthRefusal> {
            Ok(InitiatorStep::Last(self.0.into()))
        }
    }

    #[test]
    fn both_sides_agree_on_the_result() {
        for (password, is_admitted) in [("right", true), ("wrong", false)] {
            let (mut learner, mut server) = UnixStream::pair().unwrap();
            let learner = std::thread::spawn(move || drive_learner(&mut learner, Password(password)));
            let verifier = |token: &[u8]| match token {
                b"right" => TokenVerdict::Authenticated { name: "zk1".to_owned(), last: None },
                _ => TokenVerdict::Refused(AuthRefusal::new(Reason::AuthRefused, "wrong password")),
            };
            let admission = drive_server(&mut server, verifier, true).ok().map(|(admission, _)| admission);
            assert_eq!(admission, is_admitted.then(|| LearnerAdmission::Authenticated("zk1".to_owned())));
            assert_eq!(learner.join().unwrap().is_ok(), is_admitted);
        }
    }
}
