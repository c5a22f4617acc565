//! The learner side of the authentication between members. It runs on the member that opens the connection.
//!
//! # Invariants
//!
//! * Authentication succeeds only if the server reports success and the local SASL mechanism has completed as
//!   well.

use crate::auth::reason::Reason;
use crate::auth::sasl::Refusal;
use crate::kerberos::initiator::{Conversation, Next};
use crate::peer::auth_packet::{AuthPacket, Status};

/// The client side of a SASL exchange.
pub trait Speak: Send {
    /// Processes the server's next token. Pass `None` to start the exchange.
    ///
    /// # Errors
    ///
    /// Returns the reason why authentication failed.
    fn step(&mut self, token: Option<&[u8]>) -> Result<Next, Refusal>;
}

impl Speak for Conversation {
    fn step(&mut self, token: Option<&[u8]>) -> Result<Next, Refusal> {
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
pub struct Learner<S> {
    speak: S,
    /// Whether the mechanism has sent its last token, so that only the server's final status is outstanding.
    waiting: bool,
}

impl<S: Speak> Learner<S> {
    /// Creates a learner that has not sent anything yet.
    pub fn new(speak: S) -> Learner<S> {
        Learner { speak, waiting: false }
    }

    /// Returns the first packet to send.
    ///
    /// # Errors
    ///
    /// Fails if there are no usable credentials.
    pub fn begin(&mut self) -> Result<LearnerStep, Refusal> {
        self.advance(None, false)
    }

    /// Processes the server's next packet.
    ///
    /// # Errors
    ///
    /// Fails if the server rejects this member, fails to authenticate itself, or violates the protocol.
    pub fn packet(&mut self, packet: &AuthPacket) -> Result<LearnerStep, Refusal> {
        let success = match packet.status {
            Status::Error => {
                let text = "the other server rejected the authentication; see its log for the reason";
                return Err(Refusal::new(Reason::AuthRefused, text));
            }
            Status::Success => true,
            Status::InProgress => false,
        };
        if self.waiting {
            // With GSSAPI, the server's last packet carries a status but no token.
            return match (success, packet.token.as_deref().unwrap_or_default()) {
                (true, []) => Ok(LearnerStep::Done),
                _ => Err(out_of_turn()),
            };
        }
        self.advance(Some(packet.token.as_deref().unwrap_or_default()), success)
    }

    fn advance(&mut self, token: Option<&[u8]>, success: bool) -> Result<LearnerStep, Refusal> {
        match (self.speak.step(token)?, success) {
            (Next::Done, true) => Ok(LearnerStep::Done),
            (Next::Send(token), false) => Ok(LearnerStep::Send(in_progress(token))),
            (Next::Last(token), false) => {
                self.waiting = true;
                Ok(LearnerStep::Send(in_progress(token)))
            }
            // The server and the local mechanism disagree about whether the exchange is complete.
            (Next::Done, false) | (Next::Send(_) | Next::Last(_), true) => Err(out_of_turn()),
        }
    }
}

fn in_progress(token: Vec<u8>) -> AuthPacket {
    AuthPacket { status: Status::InProgress, token: Some(token) }
}

fn out_of_turn() -> Refusal {
    Refusal::new(Reason::SaslSequence, "the other server sent a status that is unexpected at this step of the authentication")
}
