//! Decides whether the remaining members could take over the work of a member that stops.
//!
//! Only what the stop would make worse counts. If the whole ensemble is short of memory, for example, the operator
//! must still be able to restart its members with a higher limit.

use std::collections::{BTreeMap, BTreeSet};

use super::problems::SelfReport;
use crate::admin::console::units;
use crate::common::output::counted;
use crate::control::headroom::{Headroom, Load};
use crate::control::problem::{Impact, ProblemKind, Urgency};

/// The members before and after a stop.
pub(super) struct Takeover<'a> {
    pub reports: &'a BTreeMap<u64, SelfReport>,
    pub stopping: u64,
    /// The other members that are in sync.
    pub remaining: &'a BTreeSet<u64>,
    pub voters: &'a BTreeSet<u64>,
    pub is_quorum: &'a dyn Fn(&BTreeSet<u64>) -> bool,
}

impl Takeover<'_> {
    /// Returns what the remaining members could not do.
    pub(super) fn shortfall(&self) -> Option<String> {
        self.common_problem().or_else(|| self.refused_writes()).or_else(|| self.refused_clients())
    }

    /// Returns the remaining members whose headroom is unknown, if that of the stopping member is known.
    pub(super) fn unchecked(&self) -> Vec<u64> {
        let is_unchecked = |id: &u64| self.headroom(self.stopping).is_some() && self.headroom(*id).is_none();
        self.remaining.iter().copied().filter(is_unchecked).collect()
    }

    fn headroom(&self, id: u64) -> Option<Headroom> {
        self.reports.get(&id)?.headroom
    }

    fn has_problem(&self, id: u64, kind: ProblemKind) -> bool {
        self.reports
            .get(&id)
            .is_some_and(|report| report.problems.iter().any(|problem| problem.kind == Some(kind)))
    }

    /// A member with a critical problem that leaves it in sync turns some clients away. They depend on the members
    /// that do not have that problem.
    fn common_problem(&self) -> Option<String> {
        let turns_clients_away =
            |kind: &ProblemKind| kind.urgency() == Urgency::Critical && kind.impact() == Impact::Degraded;
        let is_last_without = |kind: &ProblemKind| {
            !self.has_problem(self.stopping, *kind)
                && self.remaining.iter().all(|id| self.has_problem(*id, *kind))
        };
        let kind = ProblemKind::ALL.iter().copied().filter(turns_clients_away).find(is_last_without)?;
        Some(format!("it is the only member without this problem: {}", kind.description()))
    }

    fn refused_writes(&self) -> Option<String> {
        let voters_without = |is_short: fn(Headroom) -> bool| {
            let has_room = |id: &u64| self.voters.contains(id) && !self.headroom(*id).is_some_and(is_short);
            let after: BTreeSet<u64> = self.remaining.iter().copied().filter(has_room).collect();
            let stopping = self.headroom(self.stopping).map(|_| self.stopping).filter(has_room);
            (after.iter().copied().chain(stopping).collect::<BTreeSet<u64>>(), after)
        };
        let (before, after) = voters_without(|headroom| headroom.is_memory_full);
        if (self.is_quorum)(&before) && !(self.is_quorum)(&after) {
            return Some(
                "the other voters have too little memory for the tree, and would refuse writes".to_owned(),
            );
        }
        // Only the leader refuses writes for lack of disk space, and it hands over to a member that has some.
        let (before, after) = voters_without(|headroom| headroom.is_disk_full);
        (!before.is_empty() && after.is_empty())
            .then(|| "the disks of the other voters are full, and they would refuse writes".to_owned())
    }

    fn refused_clients(&self) -> Option<String> {
        if let Some(Load { used, spare }) = self.excess(|headroom| headroom.connections) {
            return Some(format!(
                "it has {}, but maxCnxns and the limits on open files of the other members allow only {spare} more",
                counted(used, "connection")
            ));
        }
        let Load { used, spare } = self.excess(|headroom| headroom.watch_bytes)?;
        Some(format!(
            "the watches of its clients take {}, but the other members have only {} left for watches",
            units::bytes(used),
            units::bytes(spare)
        ))
    }

    /// Returns the stopping member's use of a resource and the total that the others have spare, if that is too
    /// little. The total counts because a client that one member refuses tries the next.
    fn excess(&self, resource: fn(Headroom) -> Load) -> Option<Load> {
        let used = resource(self.headroom(self.stopping)?).used;
        let spares: Option<Vec<u64>> =
            self.remaining.iter().map(|id| Some(resource(self.headroom(*id)?).spare)).collect();
        let spare = spares?.into_iter().fold(0, u64::saturating_add);
        (used > spare).then_some(Load { used, spare })
    }
}
