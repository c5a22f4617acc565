//! I1: all members deliver the same history. For any two members, the transactions that one has delivered are
//! a prefix of those that the other has delivered.

use super::{Check, Observation, View};
use crate::book::id;
use crate::history::{self, count_up_to, z};

pub struct OneHistory;

impl Check for OneHistory {
    fn number(&self) -> u8 {
        1
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let Observation::Delivering { who, upto: zxid } = seen else { return Ok(()) };
        let own = &view.book.members[*who].log;
        let all = &view.history.log;
        let Some(mine) = count_up_to(own, *zxid).checked_sub(1).map(|i| &own[i]) else { return Ok(()) };
        // Compare the two logs at the point where the shorter one ends. If the chain hashes are equal there,
        // so are all earlier entries.
        let common = mine.zxid.min(history::last(all));
        let Some(theirs) = count_up_to(all, common).checked_sub(1).map(|i| &all[i]) else { return Ok(()) };
        match history::entry(own, theirs.zxid) {
            Some(e) if e.chain == theirs.chain => Ok(()),
            found => Err(format!(
                "{} delivers up to {}, but its log entry at {} is {} the delivered history",
                id(*who),
                z(*zxid),
                z(theirs.zxid),
                if found.is_some() { "different from the one in" } else { "missing, although it is in" }
            )),
        }
    }
}
