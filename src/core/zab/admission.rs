//! Decides whether a master may send the data to a learner. See "Admitting learners" in `design.md`.
//!
//! The I/O layer collects the evidence, and keeps the connection away from the state machine until the learner is
//! admitted.

use crate::config::properties::parse_properties;
use crate::config::quorum::{ConfiguredMember, Ensemble, parse_member};
use crate::types::{ServerId, mutant};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The server lines of one configuration, by id.
pub type ServerLines = BTreeMap<u64, ConfiguredMember>;

/// Returns the valid server lines in a file or in the text of a configuration, and ignores everything else.
pub fn server_lines(text: &[u8]) -> ServerLines {
    let entries = parse_properties(text).unwrap_or_default();
    let lines = entries.iter().filter_map(|entry| {
        Some((
            entry.key.trim().strip_prefix("server.")?.parse().ok()?,
            parse_member(entry.value.trim()).ok()?,
        ))
    });
    lines.collect()
}

/// The configurations in which a learner can be listed.
#[derive(Debug, Default)]
pub struct Roster {
    /// The master's active and proposed configurations.
    pub own: Vec<Arc<Ensemble>>,
    /// The master's files, as last read.
    pub on_disk: ServerLines,
    /// The latest configuration of each learner that has had a verified link.
    of_learners: BTreeMap<ServerId, ServerLines>,
}

impl Roster {
    /// Records the configuration of a learner with a verified link, and returns whether it has changed.
    pub fn record(&mut self, reporter: ServerId, mut lines: ServerLines) -> bool {
        // A server's own line, or a wildcard, may have an address that means something else on the master's host.
        lines.retain(|id, line| {
            id.cast_signed() != reporter.0 && !line.addresses.iter().any(|at| at.is_wildcard())
        });
        self.is_member(reporter) && self.of_learners.insert(reporter, lines.clone()) != Some(lines)
    }

    /// Returns whether the master's own configuration has `server`.
    pub fn is_configured(&self, server: ServerId) -> bool {
        self.own.iter().any(|ensemble| ensemble.members.contains_key(&server.0.cast_unsigned()))
    }

    /// Only these servers can list others. Otherwise, members that have been removed could keep listing each other.
    fn is_member(&self, server: ServerId) -> bool {
        self.is_configured(server) || self.on_disk.contains_key(&server.0.cast_unsigned())
    }

    /// Returns the different server lines of `server`.
    pub fn lines(&self, server: ServerId) -> Vec<ConfiguredMember> {
        let own = self.own.iter().map(|ensemble| &ensemble.members).chain([&self.on_disk]);
        let reported = self.of_learners.iter().filter(|(id, _)| self.is_member(**id)).map(|(_, lines)| lines);
        let reported = reported.filter(|_| !mutant::on("newcomer-needs-the-leaders-line"));
        let mut found: Vec<ConfiguredMember> = Vec::new();
        for line in own.chain(reported).filter_map(|lines| lines.get(&server.0.cast_unsigned())) {
            if !found.iter().any(|known| known.addresses == line.addresses) {
                found.push(line.clone());
            }
        }
        found
    }
}

/// What the server at a listed address says about a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answer {
    Confirms,
    Disowns,
    /// It has not answered in time, does not understand the question, or has another id.
    None,
}

/// How the source of a connection compares with the addresses of a listed host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Source {
    Matches,
    Differs,
    /// It matches no known address, and the latest lookup of the name has failed.
    Unresolved,
}

/// The evidence for one server line.
#[derive(Clone, Copy, Debug)]
pub struct LineEvidence {
    pub answer: Answer,
    pub source: Source,
}

/// What a master knows about a connection.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    /// Whether the connection uses TLS, or the learner has authenticated with SASL.
    pub is_authenticated: bool,
    /// Whether it comes from an address in `quorum.learnerAddresses`.
    pub is_from_allowed_address: bool,
    /// `reconfigEnabled`.
    pub admits_joiners: bool,
    /// One entry for each of [`Roster::lines`].
    pub lines: Vec<LineEvidence>,
}

/// Why a link is not verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Objection {
    #[error("no member's configuration lists it")]
    Unlisted,
    #[error("the server at its listed address has not opened this connection")]
    Disowned,
    #[error("it connects from an address that is not one of its listed host")]
    OtherAddress,
    #[error("the name of its host cannot be resolved")]
    Unresolved,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admission {
    /// The learner gets the data and the session secret.
    Verified,
    /// The learner gets the data.
    Unverified(Objection),
    Refused(Objection),
}

impl Evidence {
    pub fn decide(&self) -> Admission {
        match self.objection() {
            None => Admission::Verified,
            Some(why @ Objection::Unresolved) => Admission::Unverified(why),
            Some(why) if self.is_authenticated || self.admits_joiners => Admission::Unverified(why),
            Some(why) if mutant::on("unlisted-learner-served") => Admission::Unverified(why),
            Some(why) => Admission::Refused(why),
        }
    }

    fn objection(&self) -> Option<Objection> {
        let of_line = |line: &LineEvidence| match (line.answer, line.source) {
            _ if self.is_authenticated => None,
            (Answer::Confirms, _) => None,
            (Answer::Disowns, _) if !mutant::on("disowned-learner-served") => Some(Objection::Disowned),
            _ if self.is_from_allowed_address => None,
            (_, Source::Matches) => None,
            (_, Source::Unresolved) => Some(Objection::Unresolved),
            (_, Source::Differs) => Some(Objection::OtherAddress),
        };
        if self.lines.is_empty() {
            return (!self.is_from_allowed_address).then_some(Objection::Unlisted);
        }
        // A member that has moved can have two lines, and one is enough.
        let objections: Vec<Objection> = self.lines.iter().map(of_line).collect::<Option<_>>()?;
        [Objection::Disowned, Objection::Unresolved, Objection::OtherAddress]
            .into_iter()
            .find(|why| objections.contains(why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Admission::{Refused, Unverified, Verified};

    fn evidence(lines: &[(Answer, Source)]) -> Evidence {
        let lines = lines.iter().map(|&(answer, source)| LineEvidence { answer, source }).collect();
        Evidence { lines, ..Evidence::default() }
    }

    #[test]
    fn an_answer_decides_and_otherwise_the_address() {
        mutant::assert_detects(&["unlisted-learner-served", "disowned-learner-served"], || {
            let decide = |answer, source| evidence(&[(answer, source)]).decide();
            assert_eq!(decide(Answer::Confirms, Source::Differs), Verified);
            assert_eq!(decide(Answer::Disowns, Source::Matches), Refused(Objection::Disowned));
            assert_eq!(decide(Answer::None, Source::Matches), Verified);
            assert_eq!(decide(Answer::None, Source::Differs), Refused(Objection::OtherAddress));
            assert_eq!(decide(Answer::None, Source::Unresolved), Unverified(Objection::Unresolved));
            assert_eq!(evidence(&[]).decide(), Refused(Objection::Unlisted));
            let moved = [(Answer::Disowns, Source::Differs), (Answer::Confirms, Source::Matches)];
            assert_eq!(evidence(&moved).decide(), Verified);
        });
    }

    #[test]
    fn only_a_listed_learner_or_an_allowed_address_is_verified() {
        let unlisted = Unverified(Objection::Unlisted);
        assert_eq!(Evidence { admits_joiners: true, ..evidence(&[]) }.decide(), unlisted);
        assert_eq!(Evidence { is_authenticated: true, ..evidence(&[]) }.decide(), unlisted);
        let elsewhere = evidence(&[(Answer::None, Source::Differs)]);
        assert_eq!(Evidence { is_authenticated: true, ..elsewhere.clone() }.decide(), Verified);
        let allowed = |evidence| Evidence { is_from_allowed_address: true, ..evidence }.decide();
        assert_eq!((allowed(elsewhere), allowed(evidence(&[]))), (Verified, Verified));
        assert_eq!(allowed(evidence(&[(Answer::Disowns, Source::Matches)])), Refused(Objection::Disowned));
    }

    #[test]
    fn only_members_can_list_a_newcomer() {
        let mut roster = Roster {
            on_disk: server_lines(b"tickTime=1\nserver.1=a:1:2 \nserver.x=b\nserver.2=b:1:2"),
            ..Roster::default()
        };
        roster.record(ServerId(2), server_lines(b"server.1=0.0.0.0:1:2\nserver.2=x:1:2\nserver.4=d:1:2"));
        roster.record(ServerId(4), server_lines(b"server.4=d:1:2\nserver.5=e:1:2"));
        assert_eq!([1, 2, 4, 5].map(|id| roster.lines(ServerId(id)).len()), [1, 1, 1, 0]);
    }
}
