//! `secondSite.*`: the observers that stand by for the voters.
//!
//! # Invariants
//!
//! * The server lines describe the ensemble before any promotion. A promotion changes no configuration file.

use std::collections::BTreeSet;

use super::finding::{Findings, clip};
use super::parsed_values::ParsedValues;
use super::quorum::{Ensemble, MemberKind};
use super::rules::at;
use super::settings::Quorum;

const SERVERS: &str = "secondSite.servers";
const BANDWIDTH: &str = "secondSite.bandwidth";

impl Ensemble {
    /// The same members while the observers `site` vote in the place of the voters.
    #[must_use]
    pub fn promoted(&self, site: &BTreeSet<u64>) -> Ensemble {
        let mut promoted = self.clone();
        for (id, member) in &mut promoted.members {
            member.role = if site.contains(id) { MemberKind::Participant } else { MemberKind::Observer };
        }
        promoted
    }
}

pub(super) fn check(given: &ParsedValues, quorum: &Quorum, findings: &mut Findings) {
    let (place, words) = (at(given, SERVERS), given.list(SERVERS));
    if words.is_empty() {
        if given.has(BANDWIDTH) {
            let cure = "add secondSite.servers=4,5,6, or drop it";
            findings.warn(&at(given, BANDWIDTH), BANDWIDTH, "there is no second site", cure);
        }
        return;
    }
    for word in &words {
        let (what, cure) = match word.parse().map(|id: u64| quorum.ensemble.members.get(&id)) {
            Ok(Some(member)) if member.role == MemberKind::Observer => continue,
            Ok(Some(_)) => (format!("server {word} has a vote"), "add :observer to its server line"),
            Ok(None) => (format!("there is no line server.{word}"), "add it, with :observer"),
            Err(_) => (format!("{} is no server's number", clip(word)), "write it as 4,5,6"),
        };
        findings.error(&place, SERVERS, what, cure);
    }
    let errors = [
        (
            quorum.reconfig_enabled,
            "a reconfiguration could move votes between the sites",
            "set reconfigEnabled=false",
        ),
        (
            quorum.ensemble.is_hierarchical(),
            "each site decides by its majority",
            "drop the group and weight lines",
        ),
    ];
    for (_, what, cure) in errors.into_iter().filter(|(applies, _, _)| *applies) {
        findings.error(&place, SERVERS, what, cure);
    }
    let proven = quorum.sasl.server_require || (quorum.ssl_quorum && !quorum.port_unification);
    let warnings = [
        (
            quorum.second_site.len() < 3,
            "once promoted, this site survives no failure",
            "give it three servers",
        ),
        (
            !proven,
            "the sites do not prove who they are",
            "set sslQuorum=true or quorum.auth.serverRequireSasl=true",
        ),
    ];
    for (_, what, cure) in warnings.into_iter().filter(|(applies, _, _)| *applies) {
        findings.warn(&place, SERVERS, what, cure);
    }
}
