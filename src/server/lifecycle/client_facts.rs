//! The facts about a server's clients with which `oxkeeper check --changes-to` judges new settings.
//!
//! The server only reports, and the command decides. The two can be of different releases, so fields are only added.
//!
//! # Invariants
//!
//! * Collecting changes nothing, and holds the tree's lock for one batch at a time. It visits all connections and
//!   may visit all znodes, so it must not run on a thread that serves clients.
//! * The identities include the hashes of `digest` ids, which rules are matched against. They are never printed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::auth::sasl::Mechanism;
use crate::limits::WATCHES_LISTED_AT_ONCE;
use crate::os::clock;
use crate::replica::{Conn, ConnPhase, Shared};
use crate::server::telemetry::monitor::ServerMonitor;
use crate::tree::{LargestDataScan, NodeId};
use crate::types::SessionId;
use crate::types::path::split;
use crate::types::turned_away::RefusalSummary;

/// A younger connection may be a monitoring script, or may not have authenticated yet.
const SETTLED_MS: i64 = 5000;
/// Bounds the memory of one reply. This is enough for 100,000 sessions that all differ.
const MAX_LISTED_BYTES: usize = 48 << 20;
/// What a group or an ephemeral znode takes besides its names.
const ENTRY_BYTES: usize = 256;

/// Selects the facts. The default selects none of those that take time to collect.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FactsQuery {
    pub sessions: bool,
    /// The subtrees that rules distinguish, if the sessions are to be listed with their ephemeral znodes.
    pub ephemerals_by: Option<BTreeSet<String>>,
    pub largest_znode: bool,
}

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ClientFacts {
    /// Whether the server serves clients. If not, its sessions are elsewhere, and its tree may be incomplete.
    pub is_serving: bool,
    /// The sessions that have been connected for [`SETTLED_MS`].
    pub sessions: Vec<SessionGroup>,
    /// Whether sessions or ephemeral znodes were left out because of [`MAX_LISTED_BYTES`].
    pub is_truncated: bool,
    pub largest_znode: Option<ZnodeSize>,
    /// The clients that were recently turned away, for `oxkeeper status`.
    pub refusals: RefusalSummary,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ZnodeSize {
    pub path: String,
    pub data_bytes: usize,
}

/// The sessions that no setting can tell apart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionGroup {
    pub client: ConnectedClient,
    pub count: u32,
    /// The id of one of the sessions.
    pub example: i64,
    /// One of their ephemeral znodes from each subtree of the query, and one from the rest of the tree.
    pub ephemerals: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ConnectedClient {
    pub address: IpAddr,
    /// Whether it has connected to `secureClientPort`.
    pub on_secure_port: bool,
    pub uses_tls: bool,
    pub timeout_ms: u32,
    pub login: Option<ClientLogin>,
    /// Each scheme with its id.
    pub identities: Vec<(String, String)>,
}

/// The result of a client's SASL authentication.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ClientLogin {
    pub is_kerberos: bool,
    pub principal: String,
    pub id: String,
}

impl ConnectedClient {
    /// Returns `None` unless the connection has a session, and has been open for [`SETTLED_MS`].
    fn of(conn: &Conn, wall_ms: i64) -> Option<ConnectedClient> {
        if conn.phase() != ConnPhase::Established || wall_ms - conn.established_ms < SETTLED_MS {
            return None;
        }
        Some(ConnectedClient {
            address: conn.peer.ip(),
            on_secure_port: conn.secure,
            uses_tls: conn.encrypted(),
            timeout_ms: conn.session()?.timeout_ms(),
            login: conn.login().map(|login| ClientLogin {
                is_kerberos: login.mechanism == Mechanism::Gssapi,
                principal: login.principal.clone(),
                id: login.id.clone(),
            }),
            identities: conn.identities().iter().map(|id| (id.scheme.clone(), id.id.clone())).collect(),
        })
    }

    fn bytes(&self) -> usize {
        let of_login = self.login.as_ref().map_or(0, |login| login.principal.len() + login.id.len());
        ENTRY_BYTES + of_login + self.identities.iter().map(|(_, id)| id.len()).sum::<usize>()
    }
}

pub(crate) fn collect(monitor: &ServerMonitor, query: &FactsQuery) -> ClientFacts {
    let state = monitor.state();
    let refusals = monitor.refusal_summary();
    let Some(shared) = state.serving().map(|serving| &serving.shared) else {
        return ClientFacts { refusals, ..ClientFacts::default() };
    };
    let mut listing = SessionListing::new(query.ephemerals_by.as_ref());
    if query.sessions {
        let now = clock::wall_ms();
        shared.connections().iter().for_each(|conn| listing.add(shared, conn, now));
    }
    let largest_znode = query.largest_znode.then(|| largest_znode(shared)).flatten();
    ClientFacts {
        is_serving: state.serving().is_some(),
        is_truncated: listing.bytes > MAX_LISTED_BYTES,
        sessions: listing.finish(),
        largest_znode,
        refusals,
    }
}

fn largest_znode(shared: &Shared) -> Option<ZnodeSize> {
    let mut scan = LargestDataScan::default();
    while scan.step(&shared.store().tree) {}
    scan.finish().map(|(path, data_bytes)| ZnodeSize { path, data_bytes })
}

struct SessionListing<'a> {
    roots: Option<&'a BTreeSet<String>>,
    groups: BTreeMap<ConnectedClient, GroupTotals<'a>>,
    bytes: usize,
}

struct GroupTotals<'a> {
    count: u32,
    example: SessionId,
    /// An ephemeral znode for each innermost root that has one.
    ephemerals: BTreeMap<Option<&'a str>, String>,
}

impl<'a> SessionListing<'a> {
    fn new(roots: Option<&'a BTreeSet<String>>) -> Self {
        SessionListing { roots, groups: BTreeMap::new(), bytes: 0 }
    }

    fn add(&mut self, shared: &Shared, conn: &Conn, wall_ms: i64) {
        let client = ConnectedClient::of(conn, wall_ms).filter(|_| self.bytes <= MAX_LISTED_BYTES);
        let Some(client) = client else { return };
        let group = self.groups.entry(client).or_insert_with_key(|client| {
            self.bytes += client.bytes();
            GroupTotals { count: 0, example: conn.session_id(), ephemerals: BTreeMap::new() }
        });
        group.count += 1;
        let Some(roots) = self.roots else { return };
        let mut next = Some(NodeId::default());
        while let Some(first) = next.filter(|_| self.bytes <= MAX_LISTED_BYTES) {
            let (paths, rest) =
                shared.store().tree.ephemeral_batch(conn.session_id().0, first, WATCHES_LISTED_AT_ONCE);
            next = rest;
            for path in paths {
                group.ephemerals.entry(innermost_root(roots, &path)).or_insert_with(|| {
                    self.bytes += ENTRY_BYTES + path.len();
                    path
                });
            }
        }
    }

    fn finish(self) -> Vec<SessionGroup> {
        let group = |(client, totals): (ConnectedClient, GroupTotals<'_>)| SessionGroup {
            client,
            count: totals.count,
            example: totals.example.0,
            ephemerals: totals.ephemerals.into_values().collect(),
        };
        self.groups.into_iter().map(group).collect()
    }
}

fn innermost_root<'a>(roots: &'a BTreeSet<String>, path: &str) -> Option<&'a str> {
    let mut ancestors = std::iter::successors(Some(path), |path| Some(split(path)?.0));
    ancestors.find_map(|ancestor| roots.get(ancestor)).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_znode_belongs_to_the_innermost_subtree() {
        let roots = BTreeSet::from(["/a", "/a/b", "/ab"].map(str::to_owned));
        let found = ["/a", "/a/c", "/a/b/c", "/abc"].map(|path| innermost_root(&roots, path));
        assert_eq!(found, [Some("/a"), Some("/a"), Some("/a/b"), None]);
        assert_eq!(innermost_root(&BTreeSet::from(["/".to_owned()]), "/x/y"), Some("/"));
    }
}
