//! What was observed during a run.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::action::Id;
use crate::batch::Batches;
use crate::site::Product;

/// What the operator has done to a member's files since it last served in the ensemble, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Condition {
    Intact,
    /// The files are new, replaced or were used alone, but hold a complete history.
    InDoubt,
    RecordsMissing,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Service {
    Leads(Batches),
    Follows(Batches),
    Waits,
    Exited,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberState {
    pub product: Product,
    pub service: Service,
    pub condition: Condition,
    pub on_disk: Batches,
    /// Whether the member started beside a serving majority, and has not served since.
    pub is_late: bool,
    /// The log since the member's start.
    #[serde(skip)]
    pub log: String,
}

impl MemberState {
    pub fn served(&self) -> Option<&Batches> {
        match &self.service {
            Service::Leads(batches) | Service::Follows(batches) => Some(batches),
            Service::Waits | Service::Exited => None,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Observation {
    pub step: usize,
    /// The number of configured voters, which is 1 for a member that runs alone.
    pub voters: usize,
    /// The voters that were started.
    pub members: BTreeMap<Id, MemberState>,
    pub acknowledged: Batches,
    /// The acknowledged batches, except those whose last copy the operator has removed.
    pub all_data: Batches,
}

impl Observation {
    /// Counts the members that serve at least these batches.
    pub fn serving(&self, batches: &Batches) -> usize {
        self.members
            .values()
            .filter_map(MemberState::served)
            .filter(|served| served.is_superset(batches))
            .count()
    }

    pub fn refusing(&self) -> Vec<Id> {
        self.members.iter().filter(|(_, member)| member.served().is_none()).map(|(id, _)| *id).collect()
    }

    /// Returns what the leader serves, which is nothing if there is no leader.
    pub fn leaders_data(&self) -> Batches {
        let leader = self.members.values().find(|member| matches!(member.service, Service::Leads(_)));
        leader.and_then(MemberState::served).cloned().unwrap_or_default()
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "  {:2} all data {:?}", self.step, self.all_data)?;
        for (id, member) in &self.members {
            write!(f, "; {id}: {:?}", member.service)?;
            if member.served() != Some(&member.on_disk) {
                write!(f, " ({:?}, on disk {:?})", member.condition, member.on_disk)?;
            }
        }
        writeln!(f)
    }
}
