//! The list of connected sessions for `oxkeeper doctor sessions`, which root requests over the rescue socket.
//!
//! It contains only names and times, never passwords, tokens or znode data.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One connection with a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionRow {
    /// The session id, formatted as in `cons`.
    pub session: String,
    /// Address and port of the client.
    pub peer: String,
    /// When the connection was established, in milliseconds since the Unix epoch.
    pub since_ms: i64,
    /// The SASL mechanism, or `None` if the client has not authenticated with SASL.
    pub mechanism: Option<String>,
    /// The authenticated principal.
    pub principal: Option<String>,
    /// When the client's Kerberos ticket expires, in seconds since the Unix epoch.
    pub ticket_ends: Option<i64>,
}

/// The report that is sent to `oxkeeper doctor sessions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sessions {
    /// The server's current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The connections that have a session.
    pub sessions: Vec<SessionRow>,
    /// Number of connections that were omitted because of the limit.
    pub more: usize,
    /// Number of failed authentications since startup, by reason code.
    pub refusals: BTreeMap<String, u64>,
}
