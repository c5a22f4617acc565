//! The list of watches, each with the client that has set it.

use serde::{Deserialize, Serialize};

use super::MemberId;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchFilter {
    #[default]
    All,
    /// The watches on this znode and below it, and the recursive watches above it.
    Subtree(String),
    /// The watches whose path contains this text.
    Text(String),
    Session(i64),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WatchQuery {
    pub filter: WatchFilter,
    /// The last watch of the previous page.
    pub after: Option<WatchPosition>,
    pub limit: usize,
}

/// The sort key of the list, which also serves as the cursor between pages.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WatchPosition {
    /// The beginning of the path, if that is very long.
    pub path: String,
    pub member: MemberId,
    /// Distinguishes the watches of one member.
    pub number: u64,
}

impl WatchPosition {
    /// Formats the position as the value of a URL parameter.
    pub(crate) fn parameter(&self) -> String {
        format!("{}.{}.{}", self.member.map(|id| id.to_string()).unwrap_or_default(), self.number, self.path)
    }

    pub(crate) fn parse(parameter: &str) -> Option<WatchPosition> {
        let (member, rest) = parameter.split_once('.')?;
        let (number, path) = rest.split_once('.')?;
        Some(WatchPosition {
            path: path.to_owned(),
            member: member.parse().ok(),
            number: number.parse().ok()?,
        })
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WatchRow {
    pub position: WatchPosition,
    pub is_path_shortened: bool,
    /// `data`, `children`, `persistent` or `recursive`.
    pub kind: String,
    pub session: i64,
    pub identity: Option<String>,
    pub address: String,
}
