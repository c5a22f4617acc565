//! I18: an outage that ends before `syncLimit`, and during which no new leader could have been elected, changes no
//! member's role.
//!
//! A plan with only such outages sets `Plan::stable_from`. It also forbids disconnects, through
//! `Plan::allowed_disruption`.

use super::{Check, Observation, View};
use crate::book::id;

#[derive(Default)]
pub struct NoNeedlessElection {
    is_stable: bool,
}

impl Check for NoNeedlessElection {
    fn number(&self) -> u8 {
        18
    }

    fn see(&mut self, _: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Stable => self.is_stable = true,
            Observation::Role { who, change } if self.is_stable => {
                return Err(format!("{} gives up its role: {}", id(*who), change.why));
            }
            _ => {}
        }
        Ok(())
    }
}
