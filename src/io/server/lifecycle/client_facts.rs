//! Collects the [facts about the clients](crate::control::client_facts) for a command.
//!
//! # Invariants
//!
//! * Collecting changes nothing, and holds the tree's lock for one batch at a time. It visits all connections and
//!   may visit all znodes, so it must not run on a thread that serves clients.

use std::collections::{BTreeMap, BTreeSet};

use crate::auth::sasl::Mechanism;
use crate::control::client_facts::{
    ClientFacts, ClientLogin, ConnectedClient, FactsQuery, SETTLED_MS, SessionGroup, ZnodeSize,
};
use crate::limits::WATCHES_LISTED_AT_ONCE;
use crate::os::clock;
use crate::replica::{Conn, ConnPhase, Shared};
use crate::server::telemetry::monitor::ServerMonitor;
use crate::tree::{LargestDataScan, NodeId};
use crate::types::SessionId;
use crate::types::path::split;

/// Bounds the memory of one reply. This is enough for 100,000 sessions that all differ.
const MAX_LISTED_BYTES: usize = 48 << 20;
/// What a group or an ephemeral znode takes besides its names.
const ENTRY_BYTES: usize = 256;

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
