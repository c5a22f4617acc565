//! Asks servers for the problems that they know about, with the four-letter word `hlth`.

use std::io::{self, ErrorKind};

use crate::cli::connection::probe::{ProbeFailure, ProbeResult, Prober};
use crate::client::{HostPort, sanitize};
use crate::types::problem::{Impact, ProblemKind, REPORT_HEADING, UNDISCLOSED};

/// Maximum number of problems that are read from one server.
const MAX_PROBLEMS: usize = 100;

/// The `mntr` metrics that reveal a problem of a server without `hlth`.
const METRICS: [(&str, ProblemKind); 10] = [
    ("unrecoverable_error_count", ProblemKind::StorageFailed),
    ("oxkeeper_cut_off", ProblemKind::CutOff),
    ("oxkeeper_disk_stalled", ProblemKind::DiskStalled),
    ("oxkeeper_leader_refused", ProblemKind::LeaderRefused),
    ("oxkeeper_site_unconfirmed", ProblemKind::SiteUnconfirmed),
    ("oxkeeper_relearning", ProblemKind::Relearning),
    ("oxkeeper_audit_unwritable", ProblemKind::AuditUnwritable),
    ("oxkeeper_lagging", ProblemKind::Lagging),
    ("oxkeeper_memory_low", ProblemKind::MemoryLow),
    ("oxkeeper_damaged_sets_kept", ProblemKind::DamagedFilesKept),
];

/// A problem that a server has reported. A newer server may report kinds that this program does not know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MemberProblem {
    pub impact: Impact,
    pub text: String,
}

impl MemberProblem {
    fn new(name: &str, impact: Impact) -> MemberProblem {
        let text = match ProblemKind::parse(name) {
            Some(kind) => format!("{} ({name}); {}", kind.description(), kind.remedy()),
            None if name == UNDISCLOSED => {
                "a protection is not in effect; its console and its metrics say which".to_owned()
            }
            None => format!("it reports {}; see its console", sanitize(name)),
        };
        MemberProblem { impact, text }
    }
}

/// Returns the problems of each server, in the order of `servers`.
pub(super) fn query(prober: &Prober, servers: &[(&HostPort, &ProbeResult)]) -> Vec<Vec<MemberProblem>> {
    let asked = servers.iter().filter(|(_, probe)| may_know_word(probe));
    let asked: Vec<HostPort> = asked.map(|(address, _)| (*address).clone()).collect();
    let mut answers = prober.ask_all(&asked, "hlth").into_iter();
    let of_server = |probe: &ProbeResult| match may_know_word(probe).then(|| answers.next()).flatten() {
        Some(answer) => evaluate(answer, probe),
        None => from_metrics(probe),
    };
    servers.iter().map(|(_, probe)| *probe).map(of_server).collect()
}

/// A server that is not serving does not print its version, but its problems may say why it is not.
fn may_know_word(probe: &ProbeResult) -> bool {
    probe.trouble == Some(ProbeFailure::NotServing)
        || probe.srvr.get("Zookeeper version").is_some_and(|version| version.contains("-oxkeeper-"))
}

fn evaluate(answer: io::Result<String>, probe: &ProbeResult) -> Vec<MemberProblem> {
    // A server that does not know the word closes the connection.
    let closed = [ErrorKind::ConnectionReset, ErrorKind::UnexpectedEof, ErrorKind::BrokenPipe];
    match answer.map(|text| parse(&text)) {
        Ok(Some(problems)) => problems,
        Err(error) if !closed.contains(&error.kind()) => {
            let text = format!("its problems could not be read: {error}");
            vec![MemberProblem { impact: Impact::Unreliable, text }]
        }
        _ if probe.mntr.is_empty() && probe.trouble.is_none() => {
            let text = "its problems were not checked; upgrade it, or add mntr to its whitelist".to_owned();
            vec![MemberProblem { impact: Impact::Advisory, text }]
        }
        _ => from_metrics(probe),
    }
}

fn parse(report: &str) -> Option<Vec<MemberProblem>> {
    let lines = report.strip_prefix(REPORT_HEADING)?.lines().take(MAX_PROBLEMS);
    let problem =
        |(name, impact)| MemberProblem::new(name, Impact::parse(impact).unwrap_or(Impact::Unreliable));
    Some(lines.filter_map(|line| line.split_once('\t')).map(problem).collect())
}

pub(super) fn from_metrics(probe: &ProbeResult) -> Vec<MemberProblem> {
    let raised = METRICS.iter().filter(|(name, _)| probe.metric(name).is_some_and(|value| value > 0));
    raised.map(|(_, kind)| MemberProblem::new(kind.name(), kind.impact())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::problem::{Disclosure, report};

    #[test]
    fn every_kind_keeps_its_impact_and_only_confidential_ones_lose_their_name() {
        for kind in ProblemKind::ALL {
            let read = parse(&report(&[*kind], Disclosure::Public)).unwrap().remove(0);
            assert_eq!(read.impact, kind.impact());
            assert_eq!(read.text.contains(kind.name()), !kind.is_confidential());
        }
    }

    #[test]
    fn a_missing_answer_is_not_an_empty_list() {
        let impact = |answer| evaluate(answer, &ProbeResult::default()).pop().map(|problem| problem.impact);
        assert_eq!(impact(Ok(report(&[], Disclosure::Full))), None);
        assert_eq!(impact(Ok(String::new())), Some(Impact::Advisory));
        assert_eq!(impact(Err(ErrorKind::TimedOut.into())), Some(Impact::Unreliable));
        assert_eq!(impact(Ok(format!("{REPORT_HEADING}new_kind\tnew_impact\n"))), Some(Impact::Unreliable));
    }
}
