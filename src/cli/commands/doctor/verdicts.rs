//! Reduces the doctor's reports to the verdicts on which the playbooks act.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use super::codes::{Doc, FindingCode};
use super::jaas::{JaasArgs, Vendor};
use super::keytab::KeytabArgs;
use super::report::{DoctorReport, Finding, KeyProof};
use super::{DoctorArgs, DoctorCommand, DoctorUsageError};
use crate::auth::reason::Reason;
use crate::config::Severity;
use crate::host::service::ServiceArgs;

#[derive(Debug, Clone, Args)]
pub(crate) struct KeyArgs {
    keytab: PathBuf,
    #[arg(long)]
    principal: String,
    /// Set a system property
    #[arg(short = 'D', value_name = "NAME=VALUE")]
    property: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum KeyState {
    /// The key yields a ticket, and a service's key also decrypts the tickets for it.
    Valid,
    Wrong,
    Untested,
}

#[derive(Debug, Serialize)]
pub(crate) struct KeyVerdict {
    state: KeyState,
    /// Whether another attempt could lock the account. Unless the key is wrong, only one of several KDCs has rejected it.
    is_rejected: bool,
    /// The most serious finding.
    reason: Option<String>,
    /// The findings that show the key to be wrong.
    error: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct TicketVerdict {
    /// The findings with which a restarted member may not obtain the tickets for the others.
    obstacle: BTreeSet<String>,
}

pub(crate) fn try_key(args: &KeyArgs) -> KeyVerdict {
    let keytab = KeytabArgs { file: Some(args.keytab.clone()), principal: Some(args.principal.clone()) };
    judge_key(&examine(None, &args.property, DoctorCommand::Keytab(keytab)), &args.principal)
}

pub(crate) fn try_tickets(config: &Path) -> TicketVerdict {
    let jaas = JaasArgs { file: None, section: None, vendor: Vendor::Sun };
    let report = examine(Some(config), &[], DoctorCommand::Jaas(jaas));
    // The failure of one member's ticket is only a warning, because the member that is being replaced may be gone.
    let is_obstacle = |finding: &&Finding| {
        finding.severity == Severity::Error || finding.is_unanswered || has_code(finding, Doc::KdcUnreachable)
    };
    TicketVerdict { obstacle: report.findings().iter().filter(is_obstacle).map(describe).collect() }
}

fn examine(config: Option<&Path>, property: &[String], what: DoctorCommand) -> DoctorReport {
    let args = DoctorArgs {
        config: config.map(Path::to_owned),
        property: property.to_vec(),
        krb5_conf: None,
        json: false,
        service: ServiceArgs::default(),
        what,
    };
    // The arguments are complete, so a usage error means that the configuration names no JAAS file.
    super::examine(&args).unwrap_or_else(|DoctorUsageError(why)| {
        let mut report = DoctorReport::default();
        report.add_finding(Finding::error(Doc::Config, why));
        report
    })
}

fn judge_key(report: &DoctorReport, principal: &str) -> KeyVerdict {
    let is_rejection = |finding: &&Finding| {
        has_code(finding, Doc::KeytabStale)
            || [Reason::KrbKeytab, Reason::KrbNoKey, Reason::KrbWrongKey]
                .into_iter()
                .any(|code| has_code(finding, code))
    };
    let is_error = |finding: &&Finding| finding.severity == Severity::Error;
    let rejections = || report.findings().iter().filter(is_rejection);
    let error: Vec<String> = rejections().filter(is_error).map(describe).collect();
    let is_rejected = rejections().next().is_some();
    let is_proven = report.has_proof(KeyProof::Login)
        && (!principal.contains('/') || report.has_proof(KeyProof::Decryption));
    let state = if !error.is_empty() {
        KeyState::Wrong
    } else if is_proven && !is_rejected {
        KeyState::Valid
    } else {
        KeyState::Untested
    };
    let reasons = || report.findings().iter().filter(|finding| !has_code(finding, Doc::FileOpen));
    let reason = reasons().find(is_error).or_else(|| reasons().next()).map(|finding| finding.what.clone());
    KeyVerdict { state, is_rejected, reason, error }
}

fn has_code(finding: &Finding, code: impl Into<FindingCode>) -> bool {
    finding.code == code.into().name()
}

fn describe(finding: &Finding) -> String {
    let severity = if finding.severity == Severity::Error { "error" } else { "warning" };
    format!("{severity}  {}  {}", finding.code, finding.what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_valid_or_wrong_only_with_evidence() {
        let judge = |principal, proofs: &[KeyProof], finding: Option<Finding>| {
            let mut report = DoctorReport::default();
            proofs.iter().for_each(|proof| report.add_proof(*proof));
            report.add_findings(finding);
            let verdict = judge_key(&report, principal);
            (verdict.state, verdict.is_rejected)
        };
        let both = &[KeyProof::Login, KeyProof::Decryption];
        assert_eq!(
            judge("zk/a@R", both, Some(Finding::warning(Doc::FileOpen, ""))),
            (KeyState::Valid, false)
        );
        assert_eq!(judge("zk@R", &both[..1], None), (KeyState::Valid, false));
        assert_eq!(judge("zk/a@R", &both[..1], None), (KeyState::Untested, false));
        assert_eq!(judge("zk/a@R", &both[1..], None), (KeyState::Untested, false));
        assert_eq!(
            judge("zk@R", &[], Some(Finding::error(Doc::KeyExpired, ""))),
            (KeyState::Untested, false)
        );
        assert_eq!(
            judge("zk/a@R", both, Some(Finding::warning(Doc::KeytabStale, ""))),
            (KeyState::Untested, true)
        );
        assert_eq!(
            judge("zk/a@R", &both[..1], Some(Finding::error(Reason::KrbNoKey, ""))),
            (KeyState::Wrong, true)
        );
    }
}
