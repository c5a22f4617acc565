//! I5: when a member's `currentEpoch` becomes durable, the initial history of that epoch's leader is already
//! durable on the member.

use super::{Check, Observation, View};
use crate::book::id;
use crate::history::z;

pub struct EpochAfterHistory;

impl Check for EpochAfterHistory {
    fn number(&self) -> u8 {
        5
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let Observation::Epoch { who, accepted: false, epoch } = seen else { return Ok(()) };
        let Some((zxid, chain)) = view.book.initial_histories.get(epoch) else { return Ok(()) };
        // Data that is lost from a damaged disk is covered by I14.
        if view.book.members[*who].damaged {
            return Ok(());
        }
        if *zxid == 0 || view.book.members[*who].holds(*zxid, *chain) {
            return Ok(());
        }
        Err(format!(
            "currentEpoch of {} is {epoch}, but the leader's initial history ends at {} and the member \
             does not have it on disk (its log is durable up to {})",
            id(*who),
            z(*zxid),
            z(view.book.members[*who].durable)
        ))
    }
}
