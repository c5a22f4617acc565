//! Decides from the members' problems whether one of them could return after a stop.

use std::collections::BTreeSet;

use super::problems::MemberProblem;
use super::survey::EnsembleSurvey;
use crate::control::problem::{ProblemKind, RestartRisk};

/// A member that is to be restarted, and the ensemble that it has to join.
pub(super) struct Rejoin<'a> {
    pub survey: &'a EnsembleSurvey,
    pub id: u64,
    pub leader: Option<u64>,
    /// The other members that are in sync.
    pub remaining: &'a BTreeSet<u64>,
    pub is_quorum: &'a dyn Fn(&BTreeSet<u64>) -> bool,
}

impl Rejoin<'_> {
    /// Returns why the member may not return.
    pub(super) fn obstacle(&self) -> Option<String> {
        if let Some(problem) = self.problem_of(self.id, RestartRisk::MayNotReturn) {
            return Some(format!("it may not start again: {}", problem.text));
        }
        if self.survey.probes.get(&self.id).is_none_or(|probe| probe.trouble.is_some()) {
            return None;
        }
        if let Some(problem) = self.problem_of(self.id, RestartRisk::MayNotRejoin) {
            return Some(format!("it may not join again: {}", problem.text));
        }
        self.unreachable_peer()
    }

    /// Returns a doubt that must not prevent the stop, which may be a part of the repair.
    pub(super) fn unchecked(&self) -> Option<&'static str> {
        let probe = self.survey.probes.get(&self.id);
        if probe.is_none_or(|probe| !probe.has_answered()) {
            return Some("whether it can return, because it does not answer");
        }
        let problems = &self.survey.reported.get(&self.id)?.problems;
        let is_full = problems.iter().any(|problem| problem.kind == Some(ProblemKind::DiskFull));
        is_full.then_some("whether it can return with a full disk")
    }

    /// A restarted member needs new tickets and handshakes, both for the leader and for a quorum that names it.
    fn unreachable_peer(&self) -> Option<String> {
        let problem = |id: u64| Some((id, self.problem_of(id, RestartRisk::MayNotRejoin)?));
        let reachable = self.remaining.iter().copied().filter(|id| problem(*id).is_none()).collect();
        // If the leader stops, any other voter may succeed it.
        let needs_all = self.leader == Some(self.id) || !(self.is_quorum)(&reachable);
        let voters =
            self.survey.ensemble.participants().filter(|id| needs_all && self.remaining.contains(id));
        let (id, problem) = self.leader.into_iter().chain(voters).find_map(problem)?;
        Some(format!("it may not be able to connect to member {id} again, which reports: {}", problem.text))
    }

    fn problem_of(&self, id: u64, risk: RestartRisk) -> Option<&MemberProblem> {
        let applies = |kind: ProblemKind| {
            kind.restart_risk() == risk
                && (kind != ProblemKind::KeytabOutdated || self.survey.kerberos.between_members)
        };
        self.survey.reported.get(&id)?.problems.iter().find(|problem| problem.kind.is_some_and(applies))
    }
}
