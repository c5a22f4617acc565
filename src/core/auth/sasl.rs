//! The types that describe the progress and the result of SASL authentication.
//!
//! The exchange itself is implemented in the `kerberos` module and runs on separate threads. The server
//! passes each token from the client to that module and receives a [`SaslStep`] in return.
//!
//! # Invariants
//!
//! * A [`SaslLogin`] is created only for a name that has been mapped to an ID and is allowed, so code that
//!   receives one does not need to check it again. The name is checked before the server answers the client's
//!   last token.

use super::reason::Reason;

/// The SASL mechanisms that ZooKeeper clients use. The protocol does not transmit the mechanism's name, so
/// the server infers it from the first token.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Mechanism {
    /// Kerberos 5 through GSSAPI (RFC 4752).
    Gssapi,
    /// DIGEST-MD5 (RFC 2831), as Java implements it.
    DigestMd5,
}

impl Mechanism {
    /// Returns the mechanism's registered SASL name.
    pub const fn name(self) -> &'static str {
        match self {
            Mechanism::Gssapi => "GSSAPI",
            Mechanism::DigestMd5 => "DIGEST-MD5",
        }
    }
}

/// The result of a successful SASL authentication.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SaslLogin {
    /// The mechanism that was used.
    pub mechanism: Mechanism,
    /// The authenticated name: a full Kerberos principal or a DIGEST-MD5 user name.
    pub principal: String,
    /// The client's ID in the `sasl` ACL scheme. As in ZooKeeper's `SaslServerCallbackHandler`, it is the
    /// short name followed by the host and the realm, unless the settings remove those.
    pub id: String,
    /// The service principal for which the ticket was issued (GSSAPI only).
    pub service: Option<String>,
    /// The expiry time of the ticket, in seconds since the Unix epoch (GSSAPI only).
    pub expires_at: Option<i64>,
    /// The key that has decrypted the ticket (GSSAPI only).
    pub key: Option<ServiceKey>,
}

/// Identifies an entry of the server's keytab.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceKey {
    pub principal: String,
    pub kvno: u32,
    pub enctype: i32,
}

/// Describes why a peer was refused during the TLS handshake or authentication.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuthRefusal {
    /// The reason code.
    pub reason: Reason,
    /// The name that the peer claimed or authenticated as, if known. It must be escaped before it is logged.
    pub who: Option<String>,
    /// Details of this failure, such as numbers, names or a library's error message. Never contains a secret.
    pub detail: String,
}

impl AuthRefusal {
    /// Creates a refusal for a peer whose name is not known.
    pub fn new(reason: Reason, detail: impl Into<String>) -> AuthRefusal {
        AuthRefusal { reason, who: None, detail: detail.into() }
    }

    /// Adds the peer's name to the refusal.
    pub fn with_peer_name(self, who: impl Into<String>) -> AuthRefusal {
        AuthRefusal { who: Some(who.into()), ..self }
    }
}

/// The result of processing one token from the client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SaslStep {
    /// The exchange continues. The server sends this token to the client.
    Challenge(Vec<u8>),
    /// Authentication succeeded.
    Done {
        /// The token for the final reply. It is `rspauth` for DIGEST-MD5. For GSSAPI it is `None`, which must
        /// be sent as a null buffer.
        last: Option<Vec<u8>>,
        /// The authenticated client.
        login: SaslLogin,
    },
    /// Authentication failed.
    Refused(AuthRefusal),
    /// Authentication could not be completed because of a server-side or temporary problem, such as an
    /// unreadable keytab or a full queue. The connection is closed without a reply, so that the client tries
    /// another server instead of giving up.
    ServerError(AuthRefusal),
}
