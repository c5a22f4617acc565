//! The list of clients, behind `oxkeeper top --clients` and the console's lists of live sessions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::MemberId;
use crate::types::SessionId;
use crate::types::text::contains_ignoring_case;

/// Keeps a query by session IDs below the size limit of a request.
pub(super) const SESSIONS_PER_QUERY: usize = 1000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientOrder {
    #[default]
    Session,
    /// The highest request rate comes first.
    Requests,
    /// The most watches come first.
    Watches,
}

/// A client must match all filters that are set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientQuery {
    /// A part of one of the client's identities.
    pub identity: Option<String>,
    pub address: Option<IpAddr>,
    /// A part of the session ID, the address or an identity.
    pub text: Option<String>,
    /// The session owns or watches this znode, or one below it.
    pub path: Option<String>,
    /// If there are any, exactly these sessions are listed, and `path` only selects the znodes in their rows.
    pub sessions: Vec<i64>,
    /// Whether a member reads its session journal for those of `sessions` that it does not remember.
    pub reads_journal: bool,
    /// The sessions through which the command itself asks.
    pub except: Vec<i64>,
    pub order: ClientOrder,
    /// The last session of the previous page, in [`ClientOrder::Session`].
    pub after: Option<i64>,
    pub limit: usize,
    /// The number of owned and of watched paths that a row names.
    pub paths: usize,
}

impl ClientQuery {
    /// Returns whether the filters on the client's names accept `row`.
    pub(crate) fn matches_names(&self, row: &ClientRow) -> bool {
        let is_named = |part: &String| row.identities.iter().any(|name| contains_ignoring_case(name, part));
        let is_anywhere = |part: &String| {
            is_named(part)
                || row
                    .address
                    .iter()
                    .chain([&SessionId(row.session).to_string()])
                    .any(|text| contains_ignoring_case(text, part))
        };
        self.identity.as_ref().is_none_or(is_named)
            && self.address.is_none_or(|address| row.ip() == Some(address.to_canonical()))
            && self.text.as_ref().is_none_or(is_anywhere)
    }

    pub(super) fn rank(&self, row: &ClientRow) -> (Reverse<u64>, u64) {
        let figure = row.connection.as_ref().map_or(0, |connection| match self.order {
            ClientOrder::Session => 0,
            ClientOrder::Requests => connection.requests_per_minute,
            ClientOrder::Watches => connection.watches,
        });
        (Reverse(figure), row.session.cast_unsigned())
    }
}

/// What is known about one live session.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientRow {
    pub session: i64,
    /// The member to which the client is connected, or was last.
    pub member: MemberId,
    /// With its port, unless only the leader has seen the client.
    pub address: Option<String>,
    /// The principal comes first. There are no password hashes.
    pub identities: Vec<String>,
    /// `None` if no member that answered has a connection of this session.
    pub connection: Option<Connection>,
    pub timeout_ms: Option<i64>,
    /// The time since `member` last heard from the client.
    pub silent_ms: Option<u64>,
    /// The time until the session expires, unless its client makes contact.
    pub left_ms: Option<i64>,
    pub ephemerals: u64,
    /// The ephemeral znodes at or below the query's path, or anywhere if it has none.
    pub owned: PathSample,
    /// The watches that cover the query's path or a znode below it.
    pub watched: PathSample,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Connection {
    /// The version of TLS, or `None` for plaintext.
    pub tls: Option<String>,
    /// When the Kerberos ticket of the login expires, in milliseconds since the Unix epoch.
    pub ticket_expires_ms: Option<i64>,
    pub requests_per_minute: u64,
    pub watches: u64,
}

impl Connection {
    pub fn requests_per_second(&self) -> f64 {
        self.requests_per_minute as f64 / 60.0
    }
}

/// Some of `count` paths.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PathSample {
    pub count: u64,
    pub paths: Vec<String>,
}

impl PathSample {
    pub fn omitted(&self) -> u64 {
        self.count.saturating_sub(self.paths.len() as u64)
    }
}

impl ClientRow {
    fn ip(&self) -> Option<IpAddr> {
        let address = self.address.as_deref()?;
        let ip = address.parse::<SocketAddr>().map(|socket| socket.ip()).or_else(|_| address.parse());
        ip.ok().map(|ip| ip.to_canonical())
    }

    /// The greatest row of a session describes its most recent connection.
    fn recency(&self) -> (bool, Option<Reverse<u64>>, bool) {
        (self.connection.is_some(), self.silent_ms.map(Reverse), self.address.is_some())
    }
}

/// Reduces the rows of several members to one for each session.
pub(super) fn join(rows: impl IntoIterator<Item = ClientRow>) -> Vec<ClientRow> {
    let mut best: BTreeMap<i64, ClientRow> = BTreeMap::new();
    for mut row in rows {
        match best.entry(row.session) {
            Entry::Vacant(entry) => _ = entry.insert(row),
            Entry::Occupied(mut entry) => {
                let known = entry.get_mut();
                if row.recency() > known.recency() {
                    std::mem::swap(known, &mut row);
                }
                // Only the leader knows when a session without a connection expires.
                if known.connection.is_none() {
                    known.left_ms = known.left_ms.max(row.left_ms);
                }
            }
        }
    }
    best.into_values().collect()
}
