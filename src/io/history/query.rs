//! The queries of the log, and their results.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::types::java::rfc3339;
use crate::types::path::is_at_or_below;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    Znode(String),
    Subtree(String),
    Session(i64),
}

impl Subject {
    /// Returns whether a change of `path` by `session` belongs to this subject.
    pub(super) fn covers(&self, session: i64, path: &str) -> bool {
        match self {
            Subject::Znode(znode) => path == znode,
            Subject::Subtree(root) => is_at_or_below(path, root),
            Subject::Session(id) => session == *id,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogQuery {
    pub subject: Subject,
    pub since_ms: Option<i64>,
    pub until_ms: Option<i64>,
    /// The number of newest events to keep.
    pub limit: usize,
    /// The number of newest log segments to read, or `None` for all of them.
    pub segments: Option<usize>,
}

impl LogQuery {
    pub(super) fn overlaps(&self, from_ms: i64, to_ms: i64) -> bool {
        self.since_ms.is_none_or(|since| from_ms.max(to_ms) >= since)
            && self.until_ms.is_none_or(|until| from_ms.min(to_ms) <= until)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    Created,
    CreatedEphemeral,
    DataChanged,
    AclChanged,
    Deleted,
    DeletedWithSession {
        by_client: bool,
    },
    SessionOpened,
    SessionEnded {
        by_client: bool,
    },
    /// The first transaction of an epoch. `after_ms` is the time of the previous transaction.
    Election {
        after_ms: i64,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LogEvent {
    pub at_ms: i64,
    pub zxid: i64,
    /// `None` for an election, and when the server deletes a container or a TTL znode.
    pub session: Option<i64>,
    pub kind: EventKind,
    pub path: Option<String>,
}

/// A reason why events may be missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Gap {
    #[error("there are no transactions in the log; check dataLogDir or --data-log-dir")]
    NoLog,
    #[error("the log begins at {}; earlier transactions are no longer there", rfc3339(*.first_ms))]
    Purged { first_ms: i64 },
    #[error("the log lacks transactions between {} and {}", rfc3339(*.from_ms), rfc3339(*.to_ms))]
    Missing { from_ms: i64, to_ms: i64 },
    #[error("the log ends at {}; later transactions are only in a snapshot", rfc3339(*.last_ms))]
    EndsEarly { last_ms: i64 },
    #[error("{0}")]
    Unreadable(String),
    #[error("some sessions ended without a list of their ephemerals, so deletions may be missing")]
    UnknownEphemerals,
    #[error("the search stopped before the end of the log; use oxkeeper history")]
    Stopped,
    #[error("ACLs or policies hide some znodes from you")]
    Hidden,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LogExcerpt {
    /// Oldest first.
    pub events: VecDeque<LogEvent>,
    /// Whether older events were dropped because of the query's limit.
    pub is_truncated: bool,
    /// The times of the first and the last transaction that were read.
    pub searched_ms: Option<(i64, i64)>,
    pub gaps: Vec<Gap>,
}

impl LogExcerpt {
    /// Returns the sessions whose records are needed to explain the events.
    pub fn sessions(&self, subject: &Subject) -> BTreeSet<i64> {
        let mut ids: BTreeSet<i64> = self.events.iter().filter_map(|event| event.session).collect();
        if let Subject::Session(id) = subject {
            ids.insert(*id);
        }
        ids
    }
}
