//! Names the clients that this server has recently turned away, for the operator of its host.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::ended_sessions::identity_of;
use super::monitor::ServerMonitor;
use crate::control::turned_away::{Cause, NamedCount, RefusalSummary};
use crate::metrics::turned_away::commonest;
use crate::os::clock;

impl ServerMonitor {
    /// Returns the commonest addresses and principals for each recent cause. After refusals by `maxClientCnxns`,
    /// this goes through the open connections, so it must not run on a thread that serves clients.
    pub(crate) fn refusal_summary(&self) -> RefusalSummary {
        let now = clock::mono();
        let record = &self.metrics().turned_away;
        let of = |cause: Cause| {
            let mut clients = record.clients(cause, now);
            if cause == Cause::ConnectionLimit {
                clients.holders = self.holders(&clients.addresses);
            }
            (cause.name().to_owned(), clients)
        };
        RefusalSummary { causes: record.recent(now).0.into_keys().map(of).collect() }
    }

    /// Counts the open connections of `addresses` by their clients.
    fn holders(&self, addresses: &[NamedCount]) -> Vec<NamedCount> {
        let addresses: Vec<IpAddr> = addresses.iter().filter_map(|entry| entry.name.parse().ok()).collect();
        let open = self.state().listeners().registries().into_iter().flat_map(|registry| registry.all());
        let mut counts = BTreeMap::new();
        for entry in open.filter(|entry| addresses.contains(&entry.peer.ip)) {
            let who = identity_of(&entry.client).unwrap_or_else(|| "unauthenticated clients".to_owned());
            *counts.entry(format!("{who} at {}", entry.peer.ip)).or_default() += 1;
        }
        commonest(counts)
    }
}
