//! What a member reports about the clients that it has recently turned away.
//!
//! Any client can cause these refusals, so they are not [problems](super::problem), and affect no verdict.
//!
//! # Invariants
//!
//! * The line in `hlth` has no tab, because earlier releases read every line with a tab as a problem. It has no
//!   names either, because everybody may read it.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// How long a refusal counts as recent.
pub const RECENT_MINUTES: u64 = 5;

/// Precedes the [`RecentCounts`] in a line after the list of problems.
const LABEL: &str = "Turned away:";

/// A reason for refusals that the operator of the servers can remedy.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The client's address has reached `maxClientCnxns`.
    ConnectionLimit,
    /// A request is larger than `jute.maxbuffer`.
    RequestSize,
    /// The keytab has no key that decrypts the client's ticket.
    Keytab,
    /// A TLS handshake has failed after the client's offer.
    Handshake,
    /// A policy or `access.anonymous.*` has refused what the ACL allows.
    Policy,
}

impl Cause {
    pub const ALL: [Cause; 5] =
        [Cause::ConnectionLimit, Cause::RequestSize, Cause::Keytab, Cause::Handshake, Cause::Policy];

    /// Returns the name in `hlth`, in JSON and in the labels of metrics.
    pub fn name(self) -> &'static str {
        match self {
            Cause::ConnectionLimit => "connection_limit",
            Cause::RequestSize => "request_size",
            Cause::Keytab => "keytab",
            Cause::Handshake => "handshake",
            Cause::Policy => "policy",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct RecentCount {
    pub count: u64,
    pub seconds_since_last: u64,
}

/// The causes that have occurred within [`RECENT_MINUTES`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct RecentCounts(pub BTreeMap<Cause, RecentCount>);

impl RecentCounts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Finds the line in a response to `hlth`. Causes that a later release adds are ignored.
    pub fn parse(report: &str) -> RecentCounts {
        let line = report.lines().find_map(|line| line.strip_prefix(LABEL)).unwrap_or_default();
        let field = |name: &str| {
            line.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('=')?.parse::<u64>().ok())
        };
        let of = |cause: Cause| {
            let seconds_since_last = field(&format!("{}_age", cause.name()))?;
            Some((cause, RecentCount { count: field(cause.name())?, seconds_since_last }))
        };
        RecentCounts(Cause::ALL.into_iter().filter_map(of).collect())
    }
}

impl fmt::Display for RecentCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(LABEL)?;
        self.0.iter().try_for_each(|(cause, recent)| {
            let name = cause.name();
            write!(f, " {name}={} {name}_age={}", recent.count, recent.seconds_since_last)
        })
    }
}

/// An address or a principal. The name may come from a client.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NamedCount {
    pub name: String,
    pub count: u64,
}

/// The clients that one cause concerns most, the commonest first. Among very many, the counts are lower bounds.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RefusedClients {
    pub addresses: Vec<NamedCount>,
    pub principals: Vec<NamedCount>,
    /// For `maxClientCnxns`, the open connections of `addresses` by principal. The client that is refused is
    /// often not the one that has used up the limit.
    pub holders: Vec<NamedCount>,
}

/// Who was recently turned away, by the [name](Cause::name) of the cause. This is only for the host's operator.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RefusalSummary {
    pub causes: BTreeMap<String, RefusedClients>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_no_tab_and_is_read_back_beside_unknown_causes() {
        let recent = |count| RecentCount { count, seconds_since_last: 7 };
        let counts = RecentCounts(Cause::ALL.into_iter().zip([1, 2, 3, 4, u64::MAX].map(recent)).collect());
        assert!(!counts.to_string().contains('\t'));
        assert_eq!(RecentCounts::parse(&format!("Problems:\n{counts} later=1 later_age=2\n")), counts);
        assert!(RecentCounts::parse("Problems:\n").is_empty());
    }

    #[test]
    fn a_cause_has_the_same_name_in_json() {
        for cause in Cause::ALL {
            assert_eq!(serde_json::to_value(cause).unwrap(), cause.name());
        }
    }
}
