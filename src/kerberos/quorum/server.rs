//! The server side of the authentication between members. It runs on the member that accepts the connection.
//!
//! # Invariants
//!
//! * Once the exchange has succeeded or failed, no further token is processed, and any further packet is
//!   refused.
//! * The server sends at most [`QUORUM_AUTH_ROUNDS`] challenges, and refuses a learner that needs more.

use crate::auth::reason::Reason;
use crate::auth::sasl::Refusal;
use crate::limits::QUORUM_AUTH_ROUNDS;
use crate::peer::auth_packet::{AuthPacket, Status};

/// The result of verifying one token from the learner.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// Send this token and wait for the learner's next one.
    Challenge(Vec<u8>),
    /// The learner is authenticated and authorized.
    Proven {
        /// The full Kerberos principal, or the DIGEST-MD5 user name.
        name: String,
        /// The final token to send. GSSAPI has none.
        last: Option<Vec<u8>>,
    },
    Refused(Refusal),
}

/// The server side of the SASL exchange on one connection. An implementation selects the mechanism and
/// verifies the tokens. Before it reports success, it must also check that the learner may join the ensemble.
pub trait Judge: Send {
    /// Processes the learner's next token.
    fn step(&mut self, token: &[u8]) -> Verdict;
}

impl<F: FnMut(&[u8]) -> Verdict + Send> Judge for F {
    fn step(&mut self, token: &[u8]) -> Verdict {
        self(token)
    }
}

/// How a learner was admitted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Entry {
    /// The learner authenticated with this name.
    Proven(String),
    /// The learner did not attempt to authenticate, which is allowed because `quorum.auth.serverRequireSasl`
    /// is false.
    Unproven,
}

/// What the caller must do next on the connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ServerStep {
    /// Send the packet and read the next one.
    Reply(AuthPacket),
    /// Send the packet, if there is one, and admit the learner.
    Enter(Option<AuthPacket>, Entry),
    /// Send the packet, if there is one, and close the connection.
    Close(Option<AuthPacket>, Refusal),
}

/// The server's state for one connection.
pub struct Server<J> {
    judge: J,
    required: bool,
    rounds: usize,
    over: bool,
}

impl<J: Judge> Server<J> {
    /// Creates the state for a new connection. `required` is the value of `quorum.auth.serverRequireSasl`.
    pub fn new(judge: J, required: bool) -> Server<J> {
        Server { judge, required, rounds: 0, over: false }
    }

    /// Handles a learner that sent something other than an [`AuthPacket`].
    pub fn no_attempt(&mut self) -> ServerStep {
        // Authentication can only be skipped entirely. A learner that has started an exchange must complete
        // it.
        if std::mem::replace(&mut self.over, true) || self.rounds > 0 || self.required {
            let text = "the other server did not attempt to authenticate; set \
                 quorum.auth.learnerRequireSasl=true on that server";
            return ServerStep::Close(None, Refusal::new(Reason::AuthRequired, text));
        }
        ServerStep::Enter(None, Entry::Unproven)
    }

    /// Processes the learner's next packet.
    pub fn packet(&mut self, packet: &AuthPacket) -> ServerStep {
        if self.over {
            return self.refuse(Refusal::new(Reason::SaslSequence, "received a packet after the authentication had ended"));
        }
        self.rounds += 1;
        if packet.status != Status::InProgress {
            return self
                .refuse(Refusal::new(Reason::SaslSequence, "the connecting server sent a final status, which only the accepting server may send"));
        }
        match self.judge.step(packet.token.as_deref().unwrap_or_default()) {
            Verdict::Challenge(_) if self.rounds > QUORUM_AUTH_ROUNDS => {
                self.refuse(Refusal::new(Reason::SaslSequence, "the authentication needs too many rounds"))
            }
            Verdict::Challenge(token) => {
                ServerStep::Reply(AuthPacket { status: Status::InProgress, token: Some(token) })
            }
            Verdict::Proven { name, last } => {
                self.over = true;
                ServerStep::Enter(
                    Some(AuthPacket { status: Status::Success, token: last }),
                    Entry::Proven(name),
                )
            }
            Verdict::Refused(refusal) => self.refuse(refusal),
        }
    }

    fn refuse(&mut self, refusal: Refusal) -> ServerStep {
        self.over = true;
        ServerStep::Close(Some(AuthPacket { status: Status::Error, token: Some(Vec::new()) }), refusal)
    }
}
