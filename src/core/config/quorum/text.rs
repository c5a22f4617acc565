//! The text form of a quorum configuration, as produced by ZooKeeper's `QuorumVerifier.toString`. It is
//! stored in the configuration znode, and sent in NEWLEADER packets and in every election notification.
//!
//! # Invariants
//!
//! * [`Ensemble::parse`] reads the `Display` output of an [`Ensemble`] back with the same members, groups,
//!   weights and version.
//! * The last line holds the version and has no trailing newline.

use std::collections::BTreeSet;
use std::fmt;

use super::super::finding::{ConfigLocation, Findings};
use super::super::properties::parse_properties;
use super::{Ensemble, MemberKind, QuorumConfigError, kind_of};

impl Ensemble {
    /// Returns whether quorums are determined by groups and weights rather than by a simple majority.
    pub(crate) fn is_hierarchical(&self) -> bool {
        !self.groups.is_empty() || !self.weights.is_empty()
    }

    /// Returns the ids of the voting members in ascending order.
    pub fn participants(&self) -> impl Iterator<Item = u64> + '_ {
        self.members.iter().filter(|(_, m)| m.role == MemberKind::Participant).map(|(&id, _)| id)
    }

    /// Returns the ids of the observers in ascending order.
    pub fn observers(&self) -> impl Iterator<Item = u64> + '_ {
        self.members.iter().filter(|(_, m)| m.role == MemberKind::Observer).map(|(&id, _)| id)
    }

    /// Parses a configuration from the configuration znode, a NEWLEADER packet, an election notification or a
    /// dynamic configuration file. If `multi_address` is set, a member may have several addresses.
    ///
    /// # Errors
    ///
    /// Fails where ZooKeeper's `parseDynamicConfig` throws: if the text is not in the properties format, has
    /// an unrelated key or an invalid line, or has a voter that is not in any group. Also fails if the
    /// version does not fit in a Java `long`, or if there are no voters.
    pub fn parse(text: &str, multi_address: bool) -> Result<Ensemble, QuorumConfigError> {
        let broken = |_| {
            QuorumConfigError::new(
                "the configuration is not in the Java properties format",
                "put each server.N=... entry on its own line",
            )
        };
        let entries = parse_properties(text.as_bytes()).map_err(broken)?;
        let mut ensemble = Ensemble::default();
        for entry in &entries {
            if kind_of(&entry.key).is_none() {
                let what = format!("unrecognised parameter: {}", super::clip(&entry.key));
                return Err(QuorumConfigError::new(
                    what,
                    "keep only server, group, weight and version lines",
                ));
            }
            ensemble.add(&entry.key, &entry.value, multi_address)?;
        }
        if i64::try_from(ensemble.version).is_err() {
            return Err(QuorumConfigError::malformed_number(
                "the version is not a valid zxid",
                "use a value such as 100000000",
            ));
        }
        let mut findings = Findings::default();
        ensemble.check_groups(&ConfigLocation::default(), &mut findings);
        if let Some(error) = findings.errors().next() {
            return Err(QuorumConfigError::new(error.message.clone(), error.remedy.clone()));
        }
        if ensemble.voters() == 0 {
            return Err(QuorumConfigError::malformed_number(
                "the configuration has no participant",
                "add at least one voting server",
            ));
        }
        Ok(ensemble)
    }
}

/// Formats the configuration as `QuorumMaj` and `QuorumHierarchical` do. The text is read as a properties file,
/// so a backslash or line break in a mistyped host is escaped.
impl fmt::Display for Ensemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for id in java_order(self.members.keys().copied()) {
            if let Some(member) = self.members.get(&id) {
                let value = member.to_string().replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r");
                writeln!(f, "server.{id}={value}")?;
            }
        }
        if self.is_hierarchical() {
            for group in java_order(self.groups.keys().copied()) {
                let servers = self.groups.get(&group).into_iter().flatten().copied();
                let servers: Vec<String> = java_order(servers).iter().map(u64::to_string).collect();
                writeln!(f, "group.{group}={}", servers.join(":"))?;
            }
            for id in java_order(self.participants().chain(self.weights.keys().copied())) {
                writeln!(f, "weight.{id}={}", self.weights.get(&id).copied().unwrap_or(1))?;
            }
        }
        write!(f, "version={:x}", self.version)
    }
}

/// Returns the distinct ids in the iteration order of a Java `HashMap`, so that the text matches ZooKeeper's.
/// A `HashMap` iterates by bucket, which for small ids is ascending order.
fn java_order(ids: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut ids: Vec<u64> = ids.collect::<BTreeSet<u64>>().into_iter().collect();
    // A `HashMap` starts with 16 buckets and doubles whenever it is more than three quarters full.
    let mut buckets = 16;
    while ids.len() > buckets / 4 * 3 {
        buckets *= 2;
    }
    // This is `Long.hashCode`, followed by the bit spreading that `HashMap` applies to every hash.
    let bucket = |id: u64| {
        let hash = (id ^ (id >> 32)) & 0xffff_ffff;
        (hash ^ (hash >> 16)) & (buckets as u64 - 1)
    };
    ids.sort_by_key(|&id| (bucket(id), id));
    ids
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAJORITY: &str = "server.1=a:1:2:participant;0.0.0.0:3\nserver.2=b:1:2:observer\nversion=100000003";
    const GROUPS: &str = "server.1=a:1:2:participant\nserver.2=b:1:2:participant\n\
                          group.1=1:2\nweight.1=1\nweight.2=0\nversion=0";

    #[test]
    fn texts_of_java_are_read_and_written_back() {
        for text in [MAJORITY, GROUPS] {
            assert_eq!(Ensemble::parse(text, false).map(|e| e.to_string()), Ok(text.to_owned()));
        }
    }

    #[test]
    fn mistyped_hosts_are_read_back() {
        for host in [r"a\b", r"a\", r"a\u", r"a\nb", "a\nb", "a\rb", "[\na]", "[\x01]", "\x01a]"] {
            let mut ensemble = Ensemble::default();
            ensemble.add("server.1", &format!("{host}:1:2;{host}:3"), false).expect("a server line");
            let read = Ensemble::parse(&ensemble.to_string(), false);
            assert_eq!(read.map(|e| e.members), Ok(ensemble.members), "{host:?}");
        }
    }

    #[test]
    fn weights_that_are_not_given_are_written_as_one() {
        let given = "server.1=a:1:2\nserver.2=b:1:2\ngroup.1=2:1\nweight.2=0\n";
        assert_eq!(Ensemble::parse(given, false).map(|e| e.to_string()), Ok(GROUPS.to_owned()));
    }

    #[test]
    fn texts_that_java_refuses_are_refused() {
        let refused = |text: &str| Ensemble::parse(text, false).unwrap_err().message;
        assert_eq!(refused("tickTime=1"), "unrecognised parameter: tickTime");
        assert_eq!(refused("server.1=a:1:2:observer"), "the configuration has no participant");
        assert_eq!(refused(""), "the configuration has no participant");
        assert_eq!(refused("server.1=a:1:2\nversion=ffffffffffffffff"), "the version is not a valid zxid");
        assert_eq!(refused("server.1=a:1:2\nversion=x"), "the version is not a hexadecimal zxid");
        assert!(refused("server.1=a:1:2|b:1:2").contains("several addresses"));
        assert!(refused("server.1=a:1:2\nserver.2=b:1:2\ngroup.1=1").contains("not in any group"));
        assert!(Ensemble::parse("server.1=a:1:2|b:1:2", true).is_ok());
    }

    #[test]
    fn members_are_ordered_as_in_a_java_hash_map() {
        assert_eq!(java_order([17, 1, 16, 3, 2].into_iter()), [16, 1, 17, 2, 3]);
        assert_eq!(java_order((1..=12).chain([30])), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 30]);
        assert_eq!(java_order([0x1_0000, 2, 1].into_iter()), [1, 0x1_0000, 2]);
    }
}
