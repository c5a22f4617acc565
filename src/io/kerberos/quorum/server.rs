//! The server side of the authentication between members. It runs on the member that accepts the connection.
//!
//! # Invariants
//!
//! * Once the exchange has succeeded or failed, no further token is processed, and any further packet is
//!   refused.
//! * The server sends at most [`QUORUM_AUTH_ROUNDS`] challenges, and refuses a learner that needs more.

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::limits::QUORUM_AUTH_ROUNDS;
use crate::peer_proto::auth_packet::{AuthPacket, AuthStatus};

/// The result of verifying one token from the learner.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum TokenVerdict {
    /// Send this token and wait for the learner's next one.
    Challenge(Vec<u8>),
    /// The learner is authenticated and authorized.
    Authenticated {
        /// The full Kerberos principal, or the DIGEST-MD5 user name.
        name: String,
        /// The final token to send. GSSAPI has none.
        last: Option<Vec<u8>>,
    },
    Refused(AuthRefusal),
}

/// The server side of the SASL exchange on one connection. An implementation selects the mechanism and
/// verifies the tokens. Before it reports success, it must also check that the learner may join the ensemble.
pub(crate) trait TokenVerifier: Send {
    /// Processes the learner's next token.
    fn step(&mut self, token: &[u8]) -> TokenVerdict;
}

impl<F: FnMut(&[u8]) -> TokenVerdict + Send> TokenVerifier for F {
    fn step(&mut self, token: &[u8]) -> TokenVerdict {
        self(token)
    }
}

/// How a learner was admitted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum LearnerAdmission {
    /// The learner authenticated with this name.
    Authenticated(String),
    /// The learner did not attempt to authenticate, which is allowed because `quorum.auth.serverRequireSasl`
    /// is false.
    Unauthenticated,
}

/// What the caller must do next on the connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ServerStep {
    /// Send the packet and read the next one.
    Reply(AuthPacket),
    /// Send the packet, if there is one, and admit the learner.
    Admit(Option<AuthPacket>, LearnerAdmission),
    /// Send the packet, if there is one, and close the connection.
    Close(Option<AuthPacket>, AuthRefusal),
}

/// The server's state for one connection.
pub(crate) struct AuthServer<J> {
    verifier: J,
    required: bool,
    rounds: usize,
    finished: bool,
}

impl<J: TokenVerifier> AuthServer<J> {
    /// Creates the state for a new connection. `required` is the value of `quorum.auth.serverRequireSasl`.
    pub(crate) fn new(judge: J, required: bool) -> AuthServer<J> {
        AuthServer { verifier: judge, required, rounds: 0, finished: false }
    }

    /// Handles a learner that sent something other than an [`AuthPacket`].
    pub(crate) fn no_attempt(&mut self) -> ServerStep {
        // Authentication can only be skipped entirely. A learner that has started an exchange must complete
        // it.
        if std::mem::replace(&mut self.finished, true) || self.rounds > 0 || self.required {
            let text = "the other server did not attempt to authenticate; set \
                 quorum.auth.learnerRequireSasl=true on that server";
            return ServerStep::Close(None, AuthRefusal::new(Reason::AuthRequired, text));
        }
        ServerStep::Admit(None, LearnerAdmission::Unauthenticated)
    }

    /// Processes the learner's next packet.
    pub(crate) fn packet(&mut self, packet: &AuthPacket) -> ServerStep {
        if self.finished {
            return self.refuse(AuthRefusal::new(
                Reason::SaslSequence,
                "received a packet after the authentication had ended",
            ));
        }
        self.rounds += 1;
        if packet.status != AuthStatus::InProgress {
            return self.refuse(AuthRefusal::new(
                Reason::SaslSequence,
                "the connecting server sent a final status, which only the accepting server may send",
            ));
        }
        match self.verifier.step(packet.token.as_deref().unwrap_or_default()) {
            TokenVerdict::Challenge(_) if self.rounds > QUORUM_AUTH_ROUNDS => self
                .refuse(AuthRefusal::new(Reason::SaslSequence, "the authentication needs too many rounds")),
            TokenVerdict::Challenge(token) => {
                ServerStep::Reply(AuthPacket { status: AuthStatus::InProgress, token: Some(token) })
            }
            TokenVerdict::Authenticated { name, last } => {
                self.finished = true;
                ServerStep::Admit(
                    Some(AuthPacket { status: AuthStatus::Success, token: last }),
                    LearnerAdmission::Authenticated(name),
                )
            }
            TokenVerdict::Refused(refusal) => self.refuse(refusal),
        }
    }

    fn refuse(&mut self, refusal: AuthRefusal) -> ServerStep {
        self.finished = true;
        ServerStep::Close(Some(AuthPacket { status: AuthStatus::Error, token: Some(Vec::new()) }), refusal)
    }
}
