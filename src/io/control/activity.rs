//! What a member has served and refused, for each client. `oxkeeper trial` judges a change of the settings by it.
//!
//! All times are in milliseconds since the Unix epoch, by the member's clock. A report is stored in a baseline, and
//! may be read by another release, so fields are only added.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::client_facts::ConnectedClient;

/// A client as far as the server can tell it from others. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientKey {
    pub address: IpAddr,
    /// The principal, or else the first identity. A client that has none yet counts under its address.
    pub name: Option<String>,
    /// The first few identities besides the address, without their hashes.
    pub identities: Vec<String>,
    /// Identifies the TLS library and its settings, by the cipher suites that it offers.
    pub tls: Option<u32>,
}

impl ClientKey {
    pub fn anonymous(address: IpAddr, tls: Option<u32>) -> ClientKey {
        ClientKey { address, name: None, identities: Vec::new(), tls }
    }

    pub fn has_scheme(&self, scheme: &str) -> bool {
        self.identities.iter().any(|id| id.split_once(':').is_some_and(|(own, _)| own == scheme))
    }
}

/// The name comes from the client, and is not escaped.
impl fmt::Display for ClientKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.name, self.tls) {
            (Some(name), _) => write!(f, "{name} at {}", self.address),
            (None, Some(_)) => write!(f, "an anonymous TLS client at {}", self.address),
            (None, None) => write!(f, "an anonymous client at {}", self.address),
        }
    }
}

/// Why a client was refused, by the settings that decide it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalKind {
    /// Either side has rejected a TLS handshake.
    Handshake,
    /// The keytab or krb5.conf does not fit a Kerberos ticket.
    Ticket,
    /// The server does not accept a name, a password or a scheme.
    Login,
    /// The client has not authenticated as required.
    Unauthenticated,
    Acl,
    /// A policy or `access.anonymous.*` has refused what the ACL allows.
    Policy,
    /// A quota, or a limit on the size of a subtree.
    Quota,
    /// A local session cannot create an ephemeral znode.
    Ephemeral,
    /// `maxClientCnxns` or `maxCnxns`.
    ConnectionLimit,
    RequestSize,
    /// A deny rule or a revocation list.
    Denied,
    /// A limit on rates, sessions or watches, or a throttle.
    RateLimit,
    /// No setting decides this, as with an expired ticket. Kinds of a later release are read as this one.
    #[serde(other)]
    Other,
}

impl fmt::Display for RefusalKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RefusalKind::Handshake => "its TLS handshake has failed",
            RefusalKind::Ticket => "its Kerberos ticket was refused",
            RefusalKind::Login => "its authentication was refused",
            RefusalKind::Unauthenticated => "it has not authenticated as required",
            RefusalKind::Acl => "an ACL has refused it",
            RefusalKind::Policy => "an access rule has refused it",
            RefusalKind::Quota => "a quota or a size limit has refused it",
            RefusalKind::Ephemeral => "its local session cannot create an ephemeral znode",
            RefusalKind::ConnectionLimit => "a limit on connections has refused it",
            RefusalKind::RequestSize => "its request was larger than jute.maxbuffer",
            RefusalKind::Denied => "it is denied or revoked",
            RefusalKind::RateLimit => "a rate limit or a throttle has refused it",
            RefusalKind::Other => "it was refused for a reason that no setting decides",
        })
    }
}

/// What a refused request has needed, so that other settings can be asked about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Need {
    /// One of these permission bits.
    Permission {
        path: String,
        bits: i32,
    },
    RequestBytes(usize),
}

/// Refusals of one kind, with the details of the last one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals {
    pub kind: RefusalKind,
    pub count: u64,
    pub last_ms: i64,
    /// Text for the operator, which may come from the client.
    pub detail: String,
    pub need: Option<Need>,
}

/// What a client has achieved.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Work {
    /// The connections that have had a session. Each needed its handshake and its authentication.
    pub connections: u64,
    /// Those of them that are open.
    pub open: u64,
    /// The requests that were served, without pings.
    pub requests: u64,
    pub last_connected_ms: i64,
    pub last_request_ms: i64,
    /// When the client last had a connection that was older than five seconds, or 0 for a script.
    pub last_settled_ms: i64,
}

impl Work {
    pub(crate) fn add(&mut self, other: &Work) {
        self.connections += other.connections;
        self.open += other.open;
        self.requests += other.requests;
        self.last_connected_ms = self.last_connected_ms.max(other.last_connected_ms);
        self.last_request_ms = self.last_request_ms.max(other.last_request_ms);
        self.last_settled_ms = self.last_settled_ms.max(other.last_settled_ms);
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientActivity {
    pub client: ClientKey,
    pub work: Work,
    pub refusals: Vec<Refusals>,
    /// The client with all its identities, if a rule has refused it. This has the hashes of `digest` ids, so it is
    /// neither printed nor stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<ConnectedClient>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Activity {
    pub taken_ms: i64,
    /// The time of the server's start or of its last reload.
    pub configured_ms: i64,
    /// When a refusal was last left out because the table was full, or 0.
    pub lost_refusal_ms: i64,
    /// When a client's work was last left out for that reason, or 0.
    pub lost_work_ms: i64,
    pub clients: Vec<ClientActivity>,
}

/// Asks a server to close a few TLS connections, so that their clients try the handshake of another member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveOrder {
    pub most: usize,
    /// Only connections from before this time are closed.
    pub connected_before_ms: i64,
    /// Whether to spare the clients that would have to authenticate with SASL again.
    pub spares_logins: bool,
}
