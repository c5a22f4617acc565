//! Decides which paths and principals a scrape may name.
//!
//! # Invariants
//!
//! * A scrape without a login names a znode below the top level only if a client without a login could find it by
//!   listing each of its ancestors. ZooKeeper's own metrics name the top level anyway.
//! * It names only the first component of a principal.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::auth::AclCaller;
use crate::auth::policy::Client;
use crate::limits::{TOP_PRINTED, TOP_TEXT};
use crate::metrics::logins::first_component;
use crate::metrics::server_facts::KeytabKey;
use crate::metrics::top::truncate;
use crate::proto::OpCode;
use crate::replica::Shared;
use crate::server::auth::tree_reader::TreeReader;
use crate::types::load::{Load, LoadTable};
use crate::types::usage::LargeZnodes;

/// The client of a scrape.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    Anonymous,
    /// The client has presented a certificate that the metrics port accepts.
    Authenticated,
}

/// Shortens the labels of one scrape.
pub(super) struct Labels<'a> {
    audience: Audience,
    /// The tree, and a client without a login. `None` if such a client can read nothing.
    anonymous: Option<(&'a Shared, TreeReader<'a>)>,
}

impl<'a> Labels<'a> {
    pub(super) fn new(audience: Audience, shared: Option<&'a Shared>) -> Labels<'a> {
        let anonymous = shared.and_then(|shared| {
            let config = shared.config();
            let caller = AclCaller { providers: &config.providers, identities: &[] };
            let required_schemes = config.enforcement.schemes.as_deref();
            let grants = config.access.grants(&Client { caller, principal: None, required_schemes });
            let is_served = required_schemes.is_none() || grants.waives_authentication();
            is_served.then_some((shared, TreeReader { caller, grants }))
        });
        Labels { audience, anonymous }
    }

    /// Returns `path`, or its deepest ancestor that may be named.
    fn path<'p>(&self, path: &'p str) -> &'p str {
        // Truncating first bounds the number of lookups.
        let path = truncate(path, TOP_TEXT);
        if self.audience == Audience::Authenticated {
            return path;
        }
        let mut ancestors = path.match_indices('/').skip(1).map(|(end, _)| &path[..end]);
        ancestors.find(|ancestor| !self.is_listable(ancestor)).unwrap_or(path)
    }

    fn is_listable(&self, path: &str) -> bool {
        let Some((shared, reader)) = &self.anonymous else { return false };
        let store = shared.store();
        store.tree.get(path).is_some_and(|znode| reader.may(path, znode.acl(), OpCode::GetChildren))
    }

    fn principal<'p>(&self, principal: &'p str) -> &'p str {
        match self.audience {
            Audience::Anonymous => first_component(principal),
            Audience::Authenticated => principal,
        }
    }

    pub(super) fn busiest_principals(&self, table: &LoadTable) -> Vec<(String, u64)> {
        busiest(table, |principal| self.principal(principal))
    }

    pub(super) fn busiest_prefixes(&self, table: &LoadTable) -> Vec<(String, u64)> {
        busiest(table, |prefix| self.path(prefix))
    }

    /// Replaces the hidden part of each path with `*`, so that the size is not mistaken for that of the ancestor.
    pub(super) fn large_znodes(&self, mut large: LargeZnodes) -> LargeZnodes {
        for znode in large.data.iter_mut().chain(&mut large.lists) {
            let shown = self.path(&znode.path);
            if shown != truncate(&znode.path, TOP_TEXT) {
                znode.path = format!("{shown}/*");
            }
        }
        large
    }

    /// Of the keys that get the same label, keeps the oldest, which is the one that an alert is about.
    pub(super) fn keytab_keys(&self, mut keys: Vec<KeytabKey>) -> Vec<KeytabKey> {
        for key in &mut keys {
            key.principal = self.principal(&key.principal).to_owned();
        }
        keys.sort_by(|a, b| a.principal.cmp(&b.principal).then(b.age.cmp(&a.age)));
        keys.dedup_by(|later, earlier| later.principal == earlier.principal);
        keys
    }
}

/// Adds up the requests of the rows that get the same label, and returns the highest sums.
fn busiest<'t>(table: &'t LoadTable, label: impl Fn(&'t str) -> &'t str) -> Vec<(String, u64)> {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    for (name, load) in table.highest(&[|load: &Load| load.requests], usize::MAX) {
        let sum = sums.entry(label(name)).or_default();
        *sum = sum.saturating_add(load.requests);
    }
    let mut rows: Vec<(&str, u64)> = sums.into_iter().collect();
    rows.sort_by_key(|(_, requests)| Reverse(*requests));
    rows.into_iter().take(TOP_PRINTED).map(|(name, requests)| (name.to_owned(), requests)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::load::LoadReport;

    #[test]
    fn rows_with_the_same_short_label_are_added_up() {
        let mut report = LoadReport::default();
        let load = Load { requests: 1, ..Load::default() };
        for host in 0..100 {
            report.record_client(&format!("hbase/host{host}@R"), "::1", &load);
            report.record_path(&format!("/hbase/{host}"), &load);
        }
        report.record_client("alice@R", "::1", &load);
        report.record_client("ip:::1", "::1", &load);
        let anonymous = Labels::new(Audience::Anonymous, None);
        let expected =
            [("hbase", 100), ("alice", 1), ("ip:::1", 1)].map(|(name, sum)| (name.to_owned(), sum));
        assert_eq!(anonymous.busiest_principals(&report.principals), expected);
        assert_eq!(anonymous.busiest_prefixes(&report.subtrees), [("/hbase".to_owned(), 100)]);
        let authenticated = Labels::new(Audience::Authenticated, None);
        assert_eq!(authenticated.busiest_principals(&report.principals)[0].0, "alice@R");
        assert_eq!(authenticated.busiest_prefixes(&report.subtrees)[0].0, "/hbase/0");
    }

    #[test]
    fn certificates_and_digest_users_are_labelled_by_their_address() {
        let mut report = LoadReport::default();
        for name in ["x509:CN=payroll", "digest:payroll"] {
            report.record_client(name, "::1", &Load { requests: 1, ..Load::default() });
        }
        let labels = Labels::new(Audience::Anonymous, None).busiest_principals(&report.logins);
        assert_eq!(labels, [("ip:::1".to_owned(), 2)]);
    }

    #[test]
    fn the_oldest_key_stands_for_its_service() {
        let key =
            |principal: &str, age| KeytabKey { principal: principal.to_owned(), kvno: 1, age, expires: None };
        let keys = vec![key("zookeeper/a@R", 5), key("HTTP/a@R", 1), key("zookeeper/b@R", 9)];
        let shown = Labels::new(Audience::Anonymous, None).keytab_keys(keys);
        assert_eq!(shown, [key("HTTP", 1), key("zookeeper", 9)]);
    }
}
