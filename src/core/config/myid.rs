//! Parses the file `myid`, for the server and for every command that needs to know what the server will read.

use super::properties::{BadProperties, decode_text};

#[derive(Debug, PartialEq, Eq)]
pub enum BadMyId {
    Unreadable(BadProperties),
    NoId,
}

impl BadMyId {
    /// Returns a message and a remedy for the operator.
    pub fn explain(&self) -> (String, &'static str) {
        match self {
            BadMyId::Unreadable(bad) => bad.explain(),
            BadMyId::NoId => (
                "the file does not contain a valid server id".to_owned(),
                "put a number such as 1 on its first line",
            ),
        }
    }
}

impl std::fmt::Display for BadMyId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (message, remedy) = self.explain();
        write!(f, "{message}; {remedy}")
    }
}

/// Returns the server id on the first line.
///
/// # Errors
///
/// Fails if that line is not a number that fits into ZooKeeper's signed 64-bit ids.
pub fn parse_myid(bytes: &[u8]) -> Result<u64, BadMyId> {
    let text = decode_text(bytes).map_err(BadMyId::Unreadable)?;
    let first = text.lines().next().unwrap_or_default().trim();
    first.parse().ok().filter(|&id: &u64| i64::try_from(id).is_ok()).ok_or(BadMyId::NoId)
}
