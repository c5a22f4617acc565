//! What one member asks another for the console, and the answers. Both travel as JSON.
//!
//! Members of different releases exchange these, so a new field needs a default and no field changes its meaning.
//! Session ids and zxids are plain numbers here.

use serde::{Deserialize, Serialize};

use crate::limits::CONSOLE_NAME_CHARS;
use crate::types::{SessionEnd, SessionId};

#[derive(Serialize, Deserialize)]
pub enum Question {
    Status,
    Sessions { viewer: Viewer, query: SessionQuery },
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Answer {
    Status(MemberReport),
    Sessions(SessionReport),
    Withheld(Withheld),
}

/// The user of the asking member's console. It has no `Debug`, because an id may contain a password hash.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Viewer {
    /// The schemes and ids that the user has proven.
    pub ids: Vec<(String, String)>,
    pub uses_https: bool,
    pub has_certificate: bool,
}

/// Why a member does not name its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Withheld {
    #[error("the link between the members is not authenticated; set sslQuorum or quorum.auth.enableSasl")]
    Unauthenticated,
    #[error(
        "its console requires TLS on the whole way; set sslQuorum, and use HTTPS as its admin.* keys require"
    )]
    Unencrypted,
    #[error("its admin.auth keys give you no role (a login by password is passed on only with sslQuorum)")]
    NoRole,
}

/// The state of one member, in its own words.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberReport {
    /// As `srvr` names it, or `looking`.
    pub role: String,
    pub serves: bool,
    pub zxid: i64,
    pub connections: u64,
    pub mean_latency_ms: f64,
    pub version: String,
    /// On a leader: the learners that are in sync, each with the last transaction that it has acknowledged.
    pub learners: Vec<(u64, i64)>,
    pub problems: Vec<Problem>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub what: String,
    pub remedy: String,
}

impl Problem {
    pub fn new(what: impl Into<String>, remedy: &str) -> Problem {
        Problem { what: what.into(), remedy: remedy.to_owned() }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionList {
    #[default]
    Live,
    /// Ended by a server or an operator.
    Ended,
    /// Closed by their clients.
    Closed,
}

/// One page of a list of sessions.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionQuery {
    pub list: SessionList,
    /// A part of the id, address, identity or ephemeral znode.
    pub find: String,
    /// The position of the last row of the previous page.
    pub after: Option<Position>,
    /// If this is not empty, exactly these ended sessions are wanted.
    pub ids: Vec<i64>,
}

/// The order of the lists: by time, the newest first, and then by id. Live sessions all have the time 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    negated_ms: i64,
    id: u64,
}

impl Position {
    pub fn new(ended_ms: i64, id: i64) -> Position {
        Position { negated_ms: ended_ms.saturating_neg(), id: id.cast_unsigned() }
    }

    /// Reads what [`Position::parameter`] writes.
    pub fn parse(text: &str) -> Option<Position> {
        let (ms, id) = text.split_once('.')?;
        Some(Position::new(ms.parse().ok()?, u64::from_str_radix(id, 16).ok()?.cast_signed()))
    }

    /// The value for a URL.
    pub fn parameter(self) -> String {
        format!("{}.{:x}", self.negated_ms.saturating_neg(), self.id)
    }
}

impl SessionQuery {
    pub fn is_on_or_after_page(&self, position: Position) -> bool {
        self.after.is_none_or(|after| position > after)
    }

    /// Whether the search text is part of the id or of one of `texts`.
    pub fn matches(&self, id: i64, texts: &[Option<&str>]) -> bool {
        self.find.is_empty()
            || texts.iter().flatten().any(|text| text.contains(&self.find))
            || SessionId(id).to_string().contains(&self.find)
    }
}

/// What one member knows about the sessions of a page.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionReport {
    pub connected: Vec<ConnectedSession>,
    pub ended: Vec<EndedSession>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectedSession {
    pub id: i64,
    pub client: String,
    pub identity: Option<String>,
    pub timeout_ms: u32,
    /// The time since the client was last heard.
    pub silent_ms: u64,
    pub watches: u64,
}

/// Times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedSession {
    pub id: i64,
    /// The time of the closing transaction, which is the same on every member.
    pub ended_ms: i64,
    pub cause: SessionEnd,
    pub client: Option<String>,
    pub identity: Option<String>,
    /// When the member that the client was connected to last heard it.
    pub heard_ms: Option<i64>,
    /// When the leader last heard of it.
    pub reported_ms: Option<i64>,
    pub timeout_ms: Option<u32>,
    /// One of the znodes that were deleted with it. It often identifies the client best.
    pub ephemeral: Option<String>,
}

/// When a client was last heard, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Heard {
    Exactly(i64),
    /// By the leader's account, which lags by the time between two pings of the client's member.
    AtTheLatest(i64),
}

impl Heard {
    pub fn wall_ms(self) -> i64 {
        let (Heard::Exactly(ms) | Heard::AtTheLatest(ms)) = self;
        ms
    }
}

impl EndedSession {
    pub fn position(&self) -> Position {
        Position::new(self.ended_ms, self.id)
    }

    pub fn last_heard(&self) -> Option<Heard> {
        // A connection that was last heard long before the leader's last report is not the client's last one.
        let timeout_ms = i64::from(self.timeout_ms.unwrap_or(0));
        let is_last = |heard: &i64| {
            self.reported_ms.is_none_or(|reported| reported.saturating_sub(*heard) <= timeout_ms)
        };
        self.heard_ms.filter(is_last).map(Heard::Exactly).or(self.reported_ms.map(Heard::AtTheLatest))
    }

    /// Adds what another member knows about the same session. Returns whether that member heard the client last.
    pub fn merge(&mut self, other: EndedSession) -> bool {
        let is_later = other.heard_ms > self.heard_ms;
        let join = |own: &mut Option<String>, other: Option<String>| {
            if other.is_some() && (is_later || own.is_none()) {
                *own = other;
            }
        };
        join(&mut self.client, other.client);
        join(&mut self.identity, other.identity);
        join(&mut self.ephemeral, other.ephemeral);
        self.cause = self.cause.max(other.cause);
        self.heard_ms = self.heard_ms.max(other.heard_ms);
        self.reported_ms = self.reported_ms.max(other.reported_ms);
        self.timeout_ms = self.timeout_ms.max(other.timeout_ms);
        is_later
    }
}

/// Shortens a name that a client chose to [`CONSOLE_NAME_CHARS`].
pub fn clip(text: &str) -> String {
    match text.char_indices().nth(CONSOLE_NAME_CHARS) {
        Some((end, _)) => text.split_at(end).0.to_owned() + "…",
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(cause: SessionEnd, client: Option<&str>, heard_ms: Option<i64>) -> EndedSession {
        EndedSession {
            id: 1,
            ended_ms: 100_000,
            cause,
            client: client.map(str::to_owned),
            identity: None,
            heard_ms,
            reported_ms: None,
            timeout_ms: Some(10_000),
            ephemeral: None,
        }
    }

    #[test]
    fn the_leader_knows_the_cause_and_the_last_connection_knows_the_client() {
        let mut joined = EndedSession { reported_ms: Some(90_000), ..ended(SessionEnd::Expired, None, None) };
        assert!(joined.merge(ended(SessionEnd::ByServer, Some("earlier"), Some(5_000))));
        assert_eq!(joined.last_heard(), Some(Heard::AtTheLatest(90_000)));
        assert!(joined.merge(ended(SessionEnd::ByServer, Some("last"), Some(89_500))));
        assert!(!joined.merge(ended(SessionEnd::ByServer, Some("first"), Some(1_000))));
        assert_eq!((joined.cause, joined.client.as_deref()), (SessionEnd::Expired, Some("last")));
        assert_eq!(joined.last_heard(), Some(Heard::Exactly(89_500)));
    }

    #[test]
    fn positions_survive_a_url_and_put_the_newest_first() {
        let position = Position::new(1_700_000_000_000, -5);
        assert_eq!(Position::parse(&position.parameter()), Some(position));
        assert!(Position::new(2, 9) < Position::new(1, 1) && Position::new(0, 1) < Position::new(0, -1));
        assert_eq!(Position::parse("x"), None);
    }
}
