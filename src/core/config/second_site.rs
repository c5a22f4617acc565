//! Validates the `secondSite.*` keys, which designate a group of observers as a standby site that can take
//! over from the voters.
//!
//! The server lines always describe the ensemble as it was before any promotion, because a promotion does not
//! change the configuration files.

use std::collections::BTreeSet;

use super::finding::{Findings, clip};
use super::keys;
use super::parsed_values::ParsedValues;
use super::quorum::{Ensemble, MemberKind};
use super::settings::QuorumSettings;

impl Ensemble {
    /// Returns the ensemble after a promotion: the members in `site` become voters, and all others become
    /// observers.
    #[must_use]
    pub fn promoted(&self, site: &BTreeSet<u64>) -> Ensemble {
        let mut promoted = self.clone();
        for (id, member) in &mut promoted.members {
            member.role = if site.contains(id) { MemberKind::Participant } else { MemberKind::Observer };
        }
        promoted
    }
}

pub(super) fn check(given: &ParsedValues, quorum: &QuorumSettings, findings: &mut Findings) {
    let words = given.list(keys::SECOND_SITE_SERVERS);
    if words.is_empty() {
        if given.has(keys::SECOND_SITE_BANDWIDTH) {
            let remedy = "add secondSite.servers, for example with the value 4,5,6, or remove this key";
            findings.warn_for(
                given,
                keys::SECOND_SITE_BANDWIDTH,
                "this key has no effect, because no second site is configured",
                remedy,
            );
        }
        return;
    }
    for word in &words {
        let (what, remedy) = match word.parse().map(|id: u64| quorum.ensemble.members.get(&id)) {
            Ok(Some(member)) if member.role == MemberKind::Observer => continue,
            Ok(Some(_)) => (
                format!("server {word} is a voter, but the second site must consist of observers"),
                "add :observer to its server line",
            ),
            Ok(None) => (format!("there is no server.{word} line"), "add that line, with the role :observer"),
            Err(_) => (
                format!("{} is not a server id", clip(word)),
                "list server ids separated by commas, such as 4,5,6",
            ),
        };
        findings.error_for(given, keys::SECOND_SITE_SERVERS, what, remedy);
    }
    let errors = [
        (
            quorum.reconfig_enabled,
            "a second site cannot be combined with reconfiguration, which could move votes between the sites",
            "set reconfigEnabled=false",
        ),
        (
            quorum.ensemble.is_hierarchical(),
            "a second site cannot be combined with hierarchical quorums, because each site uses a \
             simple majority",
            "remove the group and weight lines",
        ),
    ];
    for (_, what, remedy) in errors.into_iter().filter(|(applies, _, _)| *applies) {
        findings.error_for(given, keys::SECOND_SITE_SERVERS, what, remedy);
    }
    // With port unification, a peer can still connect without TLS, so TLS alone does not authenticate it.
    let proven = quorum.sasl.server_require || (quorum.ssl_quorum && !quorum.port_unification);
    let warnings = [
        (
            quorum.second_site.len() < 3,
            "the second site has fewer than three servers, so it cannot tolerate a failure after promotion",
            "give the second site three servers",
        ),
        (
            !proven,
            "the servers of the two sites do not authenticate each other",
            "set sslQuorum=true or quorum.auth.serverRequireSasl=true",
        ),
    ];
    for (_, what, remedy) in warnings.into_iter().filter(|(applies, _, _)| *applies) {
        findings.warn_for(given, keys::SECOND_SITE_SERVERS, what, remedy);
    }
}
