//! A planned change of members: the differences between `zoo.cfg` and the running ensemble that are intended.

use std::collections::BTreeSet;

use clap::Args;

use crate::config::quorum::Ensemble;
use crate::zab::Quorum;
use crate::zab::quorum::server_id;

pub const HEADING: &str = "Ensemble options";

/// Most voters for which all subsets are tried.
const MAX_ENUMERATED_VOTERS: usize = 16;

/// What is to happen to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Add,
    Remove,
    Replace,
}

/// The members that are meant to change.
#[derive(Debug, Clone, Default, Args)]
pub struct Plan {
    /// These members are about to be added
    #[arg(long, value_name = "ID", value_delimiter = ',', requires = "against", help_heading = HEADING)]
    pub adding: Vec<u64>,
    /// These members are about to be removed, and may be down
    #[arg(long, value_name = "ID", value_delimiter = ',', requires = "against", help_heading = HEADING)]
    pub removing: Vec<u64>,
    /// These members are about to get another host, port or role, and may be down
    #[arg(long, value_name = "ID", value_delimiter = ',', requires = "against", help_heading = HEADING)]
    pub replacing: Vec<u64>,
}

impl Plan {
    /// Each member that is named, with its change.
    pub fn changes(&self) -> impl Iterator<Item = (u64, Change)> + '_ {
        [(&self.adding, Change::Add), (&self.removing, Change::Remove), (&self.replacing, Change::Replace)]
            .into_iter()
            .flat_map(|(ids, change)| ids.iter().map(move |id| (*id, change)))
    }

    /// The change that is planned for a member.
    pub fn change_of(&self, id: u64) -> Option<Change> {
        self.changes().find(|(other, _)| *other == id).map(|(_, change)| change)
    }
}

/// Whether every quorum of `old` shares a voter with every quorum of `new`. If not, members that run with different
/// server lines can elect two leaders. Ensembles that are too large to enumerate are reported as not overlapping.
pub fn quorums_overlap(old: &Ensemble, new: &Ensemble) -> bool {
    let voters: BTreeSet<u64> = old.participants().chain(new.participants()).collect();
    if voters.len() > MAX_ENUMERATED_VOTERS {
        return false;
    }
    let old = Quorum::new(old);
    let new = Quorum::new(new);
    let subset = |mask: u32| {
        let chosen = voters.iter().enumerate().filter(|(bit, _)| mask & (1 << bit) != 0);
        chosen.map(|(_, id)| server_id(*id)).collect::<BTreeSet<_>>()
    };
    !(0..1u32 << voters.len()).any(|mask| old.holds(&subset(mask)) && new.holds(&subset(!mask)))
}
