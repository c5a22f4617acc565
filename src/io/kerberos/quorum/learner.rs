//! The learner side of the authentication between members. It runs on the member that opens the connection.
//!
//! # Invariants
//!
//! * Authentication succeeds only if the server reports success and the local SASL mechanism has completed as
//!   well.

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::initiator::{Conversation, InitiatorStep};
use crate::peer_proto::auth_packet::{AuthPacket, AuthStatus};

/// The client side of a SASL exchange.
pub trait SaslInitiator: Send {
    /// Processes the server's next token. Pass `None` to start the exchange.
    ///
    /// # Errors
    ///
    /// Returns the reason why authentication failed.
    fn step(&mut self, token: Option<&[u8]>) -> Result<InitiatorStep, AuthRefusal>;
}

impl SaslInitiator for Conversation {
    fn step(&mut self, token: Option<&[u8]>) -> Result<InitiatorStep, AuthRefusal> {
        Conversation::step(self, token)
    }
}

/// What the caller must do next on the connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LearnerStep {
    /// Send the packet and read the next one.
    Send(AuthPacket),
    /// Authentication has succeeded, and the quorum or election protocol can start.
    Done,
}

/// The learner's state for one connection.
pub struct AuthLearner<S> {
    sasl: S,
    /// Whether the mechanism has sent its last token, so that only the server's final status is outstanding.
    awaiting_status: bool,
}

impl<S: SaslInitiator> AuthLearner<S> {
    /// Creates a learner that has not sent anything yet.
    pub fn new(speak: S) -> AuthLearner<S> {
        AuthLearner { sasl: speak, awaiting_status: false }
    }

    /// Returns the first packet to send.
    ///
    /// # Errors
    ///
    /// Fails if there are no usable credentials.
    pub fn begin(&mut self) -> Result<LearnerStep, AuthRefusal> {
        self.advance(None, false)
    }

    /// Processes the server's next packet.
    ///
    /// # Errors
    ///
    /// Fails if the server rejects this member, fails to authenticate itself, or violates the protocol.
    pub(crate) fn packet(&mut self, packet: &AuthPacket) -> Result<LearnerStep, AuthRefusal> {
        let success = match packet.status {
            AuthStatus::Error => {
                let text = "the other server rejected the authentication; see its log for the reason";
                return Err(AuthRefusal::new(Reason::AuthRefused, text));
            }
            AuthStatus::Success => true,
            AuthStatus::InProgress => false,
        };
        if self.awaiting_status {
            // With GSSAPI, the server's last packet carries a status but no token.
            return match (success, packet.token.as_deref().unwrap_or_default()) {
                (true, []) => Ok(LearnerStep::Done),
                _ => Err(unexpected_status()),
            };
        }
        self.advance(Some(packet.token.as_deref().unwrap_or_default()), success)
    }

    fn advance(&mut self, token: Option<&[u8]>, success: bool) -> Result<LearnerStep, AuthRefusal> {
        match (self.sasl.step(token)?, success) {
            (InitiatorStep::Done, true) => Ok(LearnerStep::Done),
            (InitiatorStep::Send(token), false) => Ok(LearnerStep::Send(in_progress(token))),
            (InitiatorStep::Last(token), false) => {
                self.awaiting_status = true;
                Ok(LearnerStep::Send(in_progress(token)))
            }
            // The server and the local mechanism disagree about whether the exchange is complete.
            (InitiatorStep::Done, false) | (InitiatorStep::Send(_) | InitiatorStep::Last(_), true) => {
                Err(unexpected_status())
            }
        }
    }
}

fn in_progress(token: Vec<u8>) -> AuthPacket {
    AuthPacket { status: AuthStatus::InProgress, token: Some(token) }
}

fn unexpected_status() -> AuthRefusal {
    AuthRefusal::new(
        Reason::SaslSequence,
        "the other server sent a status that is unexpected at this step of the authentication",
    )
}
