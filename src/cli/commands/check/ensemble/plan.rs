//! A planned membership change, which tells `oxkeeper check` which differences between `zoo.cfg` and the
//! running ensemble are intended.

use std::collections::BTreeSet;

use clap::Args;

use crate::config::quorum::Ensemble;
use crate::zab::Quorum;
use crate::zab::quorum::server_id;

/// The heading of these options in `--help`.
pub(crate) const HEADING: &str = "Ensemble options";

/// Maximum number of voters for which `quorums_overlap` enumerates all subsets.
const MAX_ENUMERATED_VOTERS: usize = 16;

/// The change that is planned for one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberChange {
    Add,
    Remove,
    Replace,
}

/// Options that list the members which are about to change.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct MembershipPlan {
    /// Ids of members that are about to be added
    #[arg(long, value_name = "ID", value_delimiter = ',', requires = "against", help_heading = HEADING)]
    pub adding: Vec<u64>,
    /// Ids of members that are about to be removed; they may be down
    #[arg(long, value_name = "ID", value_delimiter = ',', requires = "against", help_heading = HEADING)]
    pub removing: Vec<u64>,
    /// Ids of members whose host, port or role is about to change; they may be down
    #[arg(long, value_name = "ID", value_delimiter = ',', requires = "against", help_heading = HEADING)]
    pub replacing: Vec<u64>,
}

impl MembershipPlan {
    /// Returns the id and the planned change of each listed member.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (u64, MemberChange)> + '_ {
        [
            (&self.adding, MemberChange::Add),
            (&self.removing, MemberChange::Remove),
            (&self.replacing, MemberChange::Replace),
        ]
        .into_iter()
        .flat_map(|(ids, change)| ids.iter().map(move |id| (*id, change)))
    }

    /// Returns the change that is planned for member `id`, if any.
    pub(crate) fn change_of(&self, id: u64) -> Option<MemberChange> {
        self.changes().find(|(other, _)| *other == id).map(|(_, change)| change)
    }
}

/// Returns whether every quorum of `old` shares a voter with every quorum of `new`.
///
/// If two quorums are disjoint, the members with the old server lines and those with the new ones can each
/// elect a leader. Returns `false`, the cautious answer, if there are too many voters to enumerate.
pub(crate) fn quorums_overlap(old: &Ensemble, new: &Ensemble) -> bool {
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
    // Two disjoint quorums exist exactly if the voters can be split into two sets, of which one contains an
    // old quorum and the other a new quorum. Try every split.
    !(0..1u32 << voters.len())
        .any(|mask| old.contains_quorum(&subset(mask)) && new.contains_quorum(&subset(!mask)))
}
