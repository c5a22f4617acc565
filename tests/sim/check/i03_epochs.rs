//! I3: the rules for epochs.
//!
//! * Each epoch has at most one leader.
//! * A member's `acceptedEpoch` and `currentEpoch` never decrease, and `currentEpoch` never exceeds
//!   `acceptedEpoch`.
//! * The zxid counter never overflows.
//! * After the other site has been promoted, the members of a lost site never serve one of their old epochs
//!   again.

use super::{Check, Observation, View};
use crate::book::id;
use crate::net::MemberIndex;
use oxkeeper_core::types::ServerRole;
use oxkeeper_core::types::Zxid;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Epochs {
    established: BTreeMap<u32, MemberIndex>,
}

impl Check for Epochs {
    fn number(&self) -> u8 {
        3
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Epoch { who, accepted, epoch } => {
                let page = &view.book.members[*who];
                let (name, old) =
                    if *accepted { ("acceptedEpoch", page.accepted) } else { ("currentEpoch", page.current) };
                if *epoch < old {
                    return Err(format!("{name} of {} decreases from {old} to {epoch}", id(*who)));
                }
                if !accepted && *epoch > page.accepted {
                    let accepted = page.accepted;
                    return Err(format!(
                        "currentEpoch of {} is {epoch}, which exceeds its acceptedEpoch {accepted}",
                        id(*who)
                    ));
                }
                Ok(())
            }
            Observation::Role { who, change }
                if change.serving && change.epoch < view.book.members[*who].min_epoch =>
            {
                Err(format!("{} serves epoch {} after the other site was promoted", id(*who), change.epoch))
            }
            Observation::Role { who, change } if change.role == ServerRole::Leader && change.serving => {
                match self.established.insert(change.epoch, *who) {
                    Some(other) if other != *who => {
                        Err(format!("{} and {} both lead epoch {}", id(other), id(*who), change.epoch))
                    }
                    _ => Ok(()),
                }
            }
            Observation::Appended { who, zxid, .. } if Zxid(*zxid).counter() >= view.book.epoch_end => {
                Err(format!(
                    "{} logs {}, although the zxid counter of that epoch is exhausted",
                    id(*who),
                    Zxid(*zxid)
                ))
            }
            _ => Ok(()),
        }
    }
}
