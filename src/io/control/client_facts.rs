//! The facts about a server's clients with which `oxkeeper check --changes-to` judges new settings.
//!
//! The server only reports, and the command decides. The two can be of different releases, so fields are only added.
//!
//! The identities include the hashes of `digest` ids, which rules are matched against. They are never printed.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::turned_away::RefusalSummary;

/// A younger connection may be a monitoring script, or may not have authenticated yet.
pub(crate) const SETTLED_MS: i64 = 5000;
/// What a client or an ephemeral znode takes in a reply besides its names.
pub(crate) const ENTRY_BYTES: usize = 256;

/// Selects the facts. The default selects none of those that take time to collect.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FactsQuery {
    pub sessions: bool,
    /// The subtrees that rules distinguish, if the sessions are to be listed with their ephemeral znodes.
    pub ephemerals_by: Option<BTreeSet<String>>,
    pub largest_znode: bool,
    /// Whether the sessions are to be listed with their [`Handshake`].
    pub handshakes: bool,
    /// Whether the sessions are to be listed with their [`Ticket`].
    pub tickets: bool,
    /// The roots of the subtrees whose sizes are wanted.
    pub subtrees: BTreeSet<String>,
}

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientFacts {
    /// Whether the server serves clients. If not, its sessions are elsewhere, and its tree may be incomplete.
    pub is_serving: bool,
    /// The sessions that have been connected for [`SETTLED_MS`].
    pub sessions: Vec<SessionGroup>,
    /// Whether sessions or ephemeral znodes were left out to bound the size of the reply.
    pub is_truncated: bool,
    pub largest_znode: Option<ZnodeSize>,
    /// The subtrees of the query that exist.
    pub subtrees: Vec<SubtreeSize>,
    /// The number of ephemeral znodes in the tree.
    pub ephemerals: usize,
    /// The clients that were recently turned away, for `oxkeeper status`.
    pub refusals: RefusalSummary,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZnodeSize {
    pub path: String,
    pub data_bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubtreeSize {
    pub root: String,
    pub znodes: u64,
    pub bytes: u64,
}

/// The sessions that no setting can tell apart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionGroup {
    pub client: ConnectedClient,
    pub count: u32,
    /// The id of one of the sessions.
    pub example: i64,
    /// One of their ephemeral znodes from each subtree of the query, and one from the rest of the tree.
    pub ephemerals: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConnectedClient {
    pub address: IpAddr,
    /// Whether it has connected to `secureClientPort`.
    pub on_secure_port: bool,
    pub uses_tls: bool,
    pub timeout_ms: u32,
    pub login: Option<ClientLogin>,
    /// Each scheme with its id.
    pub identities: Vec<(String, String)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handshake: Option<Handshake>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<Ticket>,
}

impl ConnectedClient {
    /// Estimates its size in a reply.
    pub(crate) fn bytes(&self) -> usize {
        let of_login = self.login.as_ref().map_or(0, |login| login.principal.len() + login.id.len());
        let of_chain = self.handshake.iter().flat_map(|handshake| &handshake.chain).map(String::len);
        ENTRY_BYTES + of_login + self.identities.iter().map(|(_, id)| id.len()).chain(of_chain).sum::<usize>()
    }
}

/// What a client has presented in its TLS handshake.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Handshake {
    /// The cipher suites that it has offered, as far as the server implements them.
    pub suites: Vec<u16>,
    /// Its certificates in Base64.
    pub chain: Vec<String>,
}

/// The Kerberos ticket with which a client has authenticated, and the entry of the keytab that has decrypted it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ticket {
    pub service: String,
    pub kvno: u32,
    pub enctype: i32,
    /// In seconds since the Unix epoch.
    pub expires_at: i64,
}

/// The result of a client's SASL authentication.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientLogin {
    pub is_kerberos: bool,
    pub principal: String,
    pub id: String,
}
