//! I22: a member with a full disk does not stay the leader while a voter with room could lead.
//!
//! An election does not restart the count, so full members cannot pass by handing the leadership to each other.

use super::{Check, Observation, View};
use crate::book::id;

/// The limit in surveys, which are a second apart. It covers the checks of the free space and one failed hand-over.
const LIMIT: u32 = 6;

#[derive(Default)]
pub struct LeaderHasRoom {
    surveys: u32,
}

impl Check for LeaderHasRoom {
    fn number(&self) -> u8 {
        22
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let Observation::Survey(survey) = seen else { return Ok(()) };
        match survey.needless_full_leader {
            Some(leader) if self.surveys == LIMIT => {
                return Err(format!(
                    "{} still leads with a full disk, although a follower has room",
                    id(leader)
                ));
            }
            Some(_) => self.surveys += 1,
            None if view.book.leader().is_some() => self.surveys = 0,
            None => {}
        }
        Ok(())
    }
}
