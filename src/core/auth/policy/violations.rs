//! A bounded summary of the requests that the rules have refused, or would have refused in report mode.

use crate::types::path::top;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const MAX_ROWS: usize = 20_000;
/// Keeps a client that tries many paths from using up the rows of the others.
const MAX_ROWS_PER_CLIENT: usize = 200;
/// Longer texts from clients are cut off.
const MAX_TEXT_CHARS: usize = 256;

/// A request that a rule does not permit.
pub(super) struct Violation<'a> {
    pub client: &'a str,
    pub rule: &'a str,
    /// The root of the subtree in which the rule applies.
    pub root: &'a str,
    pub is_refused: bool,
    pub path: &'a str,
    /// The permissions of which the request needed one.
    pub bits: i32,
    pub address: IpAddr,
}

impl Violation<'_> {
    fn subtree(&self) -> &str {
        match top(self.path) {
            Some(name) if self.root == "/" => shortened(&self.path[..=name.len()]),
            _ => self.root,
        }
    }
}

/// One client's violations of one rule in one subtree.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ViolationRow {
    pub rule: String,
    /// The root of the policy or, for a rule on the whole tree, the top-level znode.
    pub subtree: String,
    /// False if the rule is in report mode.
    pub is_refused: bool,
    /// The permission bits that the client lacked.
    pub permissions: i32,
    pub count: u64,
    pub first_path: String,
    pub last_address: IpAddr,
}

/// The numbers of violations under all versions of the rules.
#[derive(Debug, Default)]
pub struct ViolationTotals {
    pub refused: AtomicU64,
    pub reported: AtomicU64,
}

#[derive(Clone, Debug, Default)]
pub struct ViolationLog {
    /// The rows of each client, by its most specific identity.
    pub clients: BTreeMap<String, Vec<ViolationRow>>,
    rows: usize,
    /// The number of violations for which there was no room.
    pub dropped: u64,
    pub totals: Arc<ViolationTotals>,
    /// When the recording began, in milliseconds since the Unix epoch.
    pub since_ms: Option<i64>,
}

impl ViolationLog {
    /// Returns an empty log that continues the totals of this one.
    pub(super) fn successor(&self) -> ViolationLog {
        ViolationLog { totals: self.totals.clone(), ..ViolationLog::default() }
    }

    /// Records a violation unless a row already shows it. The same watch is seen many times.
    pub(super) fn record_if_new(&mut self, new: &Violation<'_>) {
        let subtree = new.subtree();
        let shows_it = |row: &ViolationRow| {
            row.subtree == subtree && row.rule == new.rule && row.permissions & new.bits != 0
        };
        if !self.clients.get(shortened(new.client)).is_some_and(|rows| rows.iter().any(shows_it)) {
            self.record(new);
        }
    }

    pub(super) fn record(&mut self, new: &Violation<'_>) {
        let total = if new.is_refused { &self.totals.refused } else { &self.totals.reported };
        total.fetch_add(1, Ordering::Relaxed);
        let client = shortened(new.client);
        let subtree = new.subtree();
        // Of several alternatives, the lowest bit is the least powerful permission.
        let permission = new.bits & -new.bits;
        let rows = self.clients.get_mut(client).map(Vec::as_mut_slice).unwrap_or_default();
        if let Some(row) = rows.iter_mut().find(|row| row.subtree == subtree && row.rule == new.rule) {
            row.permissions |= permission;
            row.count += 1;
            row.last_address = new.address;
        } else if rows.len() == MAX_ROWS_PER_CLIENT || self.rows == MAX_ROWS {
            self.dropped += 1;
        } else {
            self.rows += 1;
            self.clients.entry(client.to_owned()).or_default().push(ViolationRow {
                rule: new.rule.to_owned(),
                subtree: subtree.to_owned(),
                is_refused: new.is_refused,
                permissions: permission,
                count: 1,
                first_path: shortened(new.path).to_owned(),
                last_address: new.address,
            });
        }
    }
}

/// Returns whether a text in the log is too short to have been cut off.
pub fn is_whole(text: &str) -> bool {
    text.chars().count() < MAX_TEXT_CHARS
}

fn shortened(text: &str) -> &str {
    text.char_indices().nth(MAX_TEXT_CHARS).map_or(text, |(end, _)| &text[..end])
}
