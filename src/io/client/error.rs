//! The client's error type.
//!
//! Each error maps to the code that the Java client would report, and to a [`Culprit`] that classifies its
//! cause. The culprit is also the prefix of the error message.

use crate::error::{Code, Culprit};
use crate::jute::JuteError;
use crate::types::path::PathError;
use std::fmt;

/// The message for `SESSIONCLOSEDREQUIRESASLAUTH`, the error with which a server closes the session of an
/// unauthenticated client. It lists the options that enable authentication.
pub const NEEDS_LOGIN: &str = "the server requires authentication: use --keytab FILE --principal NAME, --kerberos (with a ticket \
     from kinit), or --user NAME --password-file FILE";

/// The reason why a request or a whole session failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClientError {
    /// The server replied with an error code.
    Refused {
        code: Code,
        /// The path of the request, as the caller passed it. Empty if the request has no path.
        path: String,
    },
    /// One operation of a multi failed, so none of its operations took effect.
    Multi {
        /// The zero-based index of the operation that failed.
        index: usize,
        code: Code,
        /// The path of the operation that failed.
        path: String,
    },
    /// The connection was lost before the reply arrived. The request may or may not have taken effect.
    ConnectionLost(String),
    /// No server could be reached, or none accepted the session. No request was sent.
    Unreachable(String),
    /// The session has expired. Its ephemeral znodes and watches are gone.
    SessionExpired,
    /// Authentication failed, which ends the session.
    AuthFailed(String),
    /// The application has closed the session.
    Closed,
    /// The path is not a valid znode path.
    Path {
        path: String,
        /// The rule that the path violates.
        problem: PathError,
    },
    /// The settings or the connect string are invalid, or the application exceeded one of the client's
    /// limits.
    Config(String),
    /// The server sent something that the protocol does not allow.
    Protocol(String),
}

impl ClientError {
    /// Returns the ZooKeeper error code that the Java client would report for this failure.
    pub fn code(&self) -> Code {
        match self {
            ClientError::Refused { code, .. } | ClientError::Multi { code, .. } => *code,
            ClientError::ConnectionLost(_) | ClientError::Unreachable(_) | ClientError::Protocol(_) => {
                Code::ConnectionLoss
            }
            ClientError::SessionExpired | ClientError::Closed => Code::SessionExpired,
            ClientError::AuthFailed(_) => Code::AuthFailed,
            ClientError::Path { .. } | ClientError::Config(_) => Code::BadArguments,
        }
    }

    /// Returns whether the request may have exceeded `jute.maxbuffer`. The client refuses a request above its own limit,
    /// and a server closes the connection.
    pub fn may_be_too_large(&self) -> bool {
        matches!(self, ClientError::Config(_) | ClientError::ConnectionLost(_))
    }

    /// Returns the class of the error's cause, which determines the prefix of the message.
    pub(crate) fn culprit(&self) -> Culprit {
        match self {
            ClientError::Refused { .. } | ClientError::Multi { .. } => Culprit::Refused,
            ClientError::Protocol(_) | ClientError::ConnectionLost(_) | ClientError::Unreachable(_) => {
                Culprit::Peer
            }
            ClientError::AuthFailed(_) | ClientError::Config(_) => Culprit::Config,
            ClientError::SessionExpired | ClientError::Closed | ClientError::Path { .. } => Culprit::Client,
        }
    }

    /// Sets the path of a `Refused` error, and returns any other error unchanged. The session task does not
    /// know the path of a request, so the handle adds it.
    pub(crate) fn with_path(self, path: &str) -> ClientError {
        match self {
            ClientError::Refused { code, .. } => ClientError::Refused { code, path: path.to_owned() },
            other => other,
        }
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.culprit())?;
        match self {
            ClientError::Refused { code: Code::SessionClosedRequireSaslAuth, .. } => f.write_str(NEEDS_LOGIN),
            ClientError::Refused { code, path } if path.is_empty() => write!(f, "{code:?}"),
            ClientError::Refused { code, path } => write!(f, "{code:?} for {path}"),
            ClientError::Multi { index, code, path } => {
                write!(
                    f,
                    "the multi had no effect because its operation {index} failed with {code:?} for {path}"
                )
            }
            ClientError::ConnectionLost(why) => {
                write!(
                    f,
                    "connection lost ({why}); the request may or may not have taken effect, so check \
                     the result before you retry it"
                )
            }
            ClientError::Unreachable(why) => {
                write!(f, "{why}; check that the servers are running and serving clients")
            }
            ClientError::SessionExpired => f.write_str(
                "the session has expired; open a new session, then recreate its ephemeral znodes and watches",
            ),
            ClientError::AuthFailed(why) => {
                write!(
                    f,
                    "authentication failed ({why}); check the scheme and the credentials, then connect again"
                )
            }
            ClientError::Closed => f.write_str("the session has been closed; open a new session"),
            ClientError::Path { path, problem } => {
                write!(f, "{path:?} is not a valid znode path: {problem}")
            }
            ClientError::Config(why) => f.write_str(why),
            ClientError::Protocol(why) => {
                write!(
                    f,
                    "the server violated the protocol ({why}); check that the address is a ZooKeeper \
                     client port"
                )
            }
        }
    }
}

impl std::error::Error for ClientError {}

impl From<JuteError> for ClientError {
    fn from(e: JuteError) -> ClientError {
        ClientError::Protocol(format!("cannot decode a reply: {e}"))
    }
}
