//! Collects the [facts about the clients](crate::control::client_facts) for a command.
//!
//! # Invariants
//!
//! * Collecting changes nothing, and holds the tree's lock for one batch at a time. It visits all connections and
//!   may visit all znodes, so it must not run on a thread that serves clients.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::control::client_facts::{
    ClientFacts, ConnectedClient, ENTRY_BYTES, FactsQuery, Handshake, SessionGroup, SubtreeSize, Ticket,
    ZnodeSize,
};
use crate::limits::WATCHES_LISTED_AT_ONCE;
use crate::metrics::activity::Tenure;
use crate::os::clock;
use crate::replica::{Conn, ConnPhase, Shared};
use crate::server::telemetry::activity::{connected_client, tenure_of};
use crate::server::telemetry::monitor::ServerMonitor;
use crate::tree::{LargestDataScan, NodeId};
use crate::types::SessionId;
use crate::types::path::split;

/// Bounds the memory of one reply. This is enough for 100,000 sessions that all differ.
const MAX_LISTED_BYTES: usize = 48 << 20;

/// Returns `None` unless the connection has a session that has settled.
fn describe(conn: &Conn, query: &FactsQuery, wall_ms: i64) -> Option<ConnectedClient> {
    if conn.phase() != ConnPhase::Established || tenure_of(conn, wall_ms) != Tenure::Settled {
        return None;
    }
    let handshake = conn.tls_peer().filter(|_| query.handshakes).map(|peer| Handshake {
        suites: peer.offer.suites.clone(),
        chain: peer.chain.iter().map(|der| STANDARD.encode(der)).collect(),
    });
    let ticket = conn.login().filter(|_| query.tickets).and_then(|login| {
        let key = login.key.clone()?;
        Some(Ticket {
            service: key.principal,
            kvno: key.kvno,
            enctype: key.enctype,
            expires_at: login.expires_at?,
        })
    });
    Some(ConnectedClient { handshake, ticket, ..connected_client(conn)? })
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
        shared.connections().iter().for_each(|conn| listing.add(shared, conn, query, now));
    }
    let largest_znode = query.largest_znode.then(|| largest_znode(shared)).flatten();
    let size_of = |root: &String| {
        let usage = shared.store().tree.usage(root)?;
        Some(SubtreeSize { root: root.clone(), znodes: usage.znodes, bytes: usage.bytes })
    };
    let subtrees = query.subtrees.iter().filter_map(size_of).collect();
    let ephemerals = shared.store().tree.ephemerals_count();
    ClientFacts {
        subtrees,
        ephemerals,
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

    fn add(&mut self, shared: &Shared, conn: &Conn, query: &FactsQuery, wall_ms: i64) {
        let client = (self.bytes <= MAX_LISTED_BYTES).then(|| describe(conn, query, wall_ms)).flatten();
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
