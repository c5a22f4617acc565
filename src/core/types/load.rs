//! The load that clients put on a server, as `oxkeeper top`, the console and the metrics report it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Not a znode. The reply to a `getData` has a stat of zeros, and its data is a [`LoadReport`] in JSON. The data
/// is empty while the server is preparing the report.
pub const LOAD_REPORT_PATH: &str = "/zookeeper/load-report";

/// The schemes that name a client without a SASL login, in order of preference.
pub const NAMED_SCHEMES: [&str; 2] = ["x509", "digest"];

/// The first three fields are sums over the recent window. The others describe the present moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    pub requests: u64,
    pub request_bytes: u64,
    pub reply_bytes: u64,
    pub watches: u64,
    pub connections: u64,
    /// Requests that the server has accepted and not answered yet.
    pub pending_requests: u64,
    /// The memory of the replies and events that wait to be sent.
    pub unsent_bytes: u64,
}

/// Selects one field of a [`Load`].
pub type LoadMeasure = fn(&Load) -> u64;

impl Load {
    pub const MEASURES: [LoadMeasure; 7] = [
        |load| load.requests,
        |load| load.request_bytes,
        |load| load.reply_bytes,
        |load| load.watches,
        |load| load.connections,
        |load| load.pending_requests,
        |load| load.unsent_bytes,
    ];

    fn merge(&mut self, other: &Load) {
        self.requests = self.requests.saturating_add(other.requests);
        self.request_bytes = self.request_bytes.saturating_add(other.request_bytes);
        self.reply_bytes = self.reply_bytes.saturating_add(other.reply_bytes);
        self.watches = self.watches.saturating_add(other.watches);
        self.connections = self.connections.saturating_add(other.connections);
        self.pending_requests = self.pending_requests.saturating_add(other.pending_requests);
        self.unsent_bytes = self.unsent_bytes.saturating_add(other.unsent_bytes);
    }
}

/// The load of each principal, address or subtree.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct LoadTable(BTreeMap<String, Load>);

impl LoadTable {
    pub(crate) fn record(&mut self, name: &str, load: &Load) {
        if let Some(known) = self.0.get_mut(name) {
            known.merge(load);
        } else {
            self.0.insert(name.to_owned(), *load);
        }
    }

    pub fn row_count(&self) -> usize {
        self.0.len()
    }

    /// Returns the rows that are among the `count` highest by any of `measures`, in descending order of the
    /// first measure. A value of zero does not qualify a row.
    pub fn highest(&self, measures: &[LoadMeasure], count: usize) -> Vec<(&str, &Load)> {
        let mut selected: Vec<(&str, &Load)> = Vec::new();
        for measure in measures {
            let all = self.0.iter().map(|(name, load)| (name.as_str(), load));
            let mut rows: Vec<_> = all.filter(|row| measure(row.1) > 0).collect();
            rows.sort_by_key(|row| Reverse(measure(row.1)));
            selected.extend(rows.into_iter().take(count));
        }
        selected.sort_by_key(|row| (Reverse(measures[0](row.1)), row.0));
        selected.dedup();
        selected
    }

    /// Removes the rows that are not among the `count` highest by any measure.
    pub fn retain_highest(&mut self, count: usize) {
        let rows = self.highest(&Load::MEASURES, count);
        self.0 = rows.into_iter().map(|(name, load)| (name.to_owned(), *load)).collect();
    }
}

/// The same load, grouped in several ways.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct LoadReport {
    /// Includes the load of rows that have been removed from the tables.
    pub total: Load,
    pub principals: LoadTable,
    /// Like `principals`, but a client without a SASL login has its address as its name. The metrics use this table,
    /// because a scrape needs no login, and must not learn the names of certificates and digest users.
    #[serde(skip)]
    pub logins: LoadTable,
    pub addresses: LoadTable,
    /// By the first component of the path. This reveals load that is spread over many of the `subtrees`.
    pub top_level: LoadTable,
    /// By the first two components of the path.
    pub subtrees: LoadTable,
}

impl LoadReport {
    pub fn record_client(&mut self, principal: &str, address: &str, load: &Load) {
        self.total.merge(load);
        self.principals.record(principal, load);
        if NAMED_SCHEMES.iter().any(|scheme| principal.split_once(':').is_some_and(|(own, _)| own == *scheme))
        {
            self.logins.record(&["ip:", address].concat(), load);
        } else {
            self.logins.record(principal, load);
        }
        self.addresses.record(address, load);
    }

    /// Attributes to a path some load that [`LoadReport::record_client`] adds to the total.
    pub fn record_path(&mut self, path: &str, load: &Load) {
        if path.starts_with('/') {
            self.top_level.record(prefix(path, 1), load);
            self.subtrees.record(prefix(path, 2), load);
        }
    }

    pub fn merge(&mut self, other: &LoadReport) {
        self.total.merge(&other.total);
        let others = [&other.principals, &other.logins, &other.addresses, &other.top_level, &other.subtrees];
        for (table, other) in self.tables_mut().into_iter().zip(others) {
            other.0.iter().for_each(|(name, load)| table.record(name, load));
        }
    }

    pub fn tables_mut(&mut self) -> [&mut LoadTable; 5] {
        [&mut self.principals, &mut self.logins, &mut self.addresses, &mut self.top_level, &mut self.subtrees]
    }
}

fn prefix(path: &str, components: usize) -> &str {
    path.match_indices('/').nth(components).map_or(path, |(end, _)| &path[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_whole_components() {
        let all = ["/", "/a", "/a/b", "/a/b/c/d", "/a//b"].map(|path| prefix(path, 2));
        assert_eq!(all, ["/", "/a", "/a/b", "/a/b", "/a/"]);
    }

    #[test]
    fn the_highest_row_of_each_measure_is_listed_once() {
        let mut table = LoadTable::default();
        table.record("busy", &Load { requests: 9, reply_bytes: 9, ..Load::default() });
        table.record("modest", &Load { requests: 5, ..Load::default() });
        table.record("asleep", &Load { unsent_bytes: 1, ..Load::default() });
        let names: Vec<&str> = table.highest(&Load::MEASURES, 1).iter().map(|row| row.0).collect();
        assert_eq!(names, ["busy", "asleep"]);
    }
}
