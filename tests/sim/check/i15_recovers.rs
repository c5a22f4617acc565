//! I15: liveness. After the faults end, the ensemble elects a leader, answers every request, and converges on
//! the same tree.
//!
//! The world tests these conditions itself, mostly in `world/live.rs`. This checker only turns the failures
//! into violations, so that I15 can be disabled like any other invariant.

use super::{Check, Observation, View};

pub struct Recovers;

impl Check for Recovers {
    fn number(&self) -> u8 {
        15
    }

    fn see(&mut self, _: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Stuck { what } => Err((*what).to_owned()),
            _ => Ok(()),
        }
    }
}
