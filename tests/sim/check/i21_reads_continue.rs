//! I21: a member that cannot reach a leader does not deny the reads that ZooKeeper would answer.
//!
//! * With `readonlymode.enabled`, a member that reaches no other member admits read-only clients within a bound that
//!   does not depend on `syncLimit`. Under a ZooKeeper leader, or with `peerSilenceMs=0`, that bound starts when the
//!   member leaves its role.
//! * A learner of a ZooKeeper leader that has lost power does not both keep its role and let its clients time out,
//!   unless they could move to another leader.

use super::i17_leader_in_time::{awaits_timeout, has_working_leader};
use super::{Check, Observation, Survey, View};
use crate::book::id;
use crate::heap::{SECOND, Time};
use crate::leases::Leases;
use crate::net::MemberIndex;

/// The time for noticing the silence, in addition to two ticks.
const READ_ONLY_WITHIN: Time = 8 * SECOND;

#[derive(Default)]
pub struct ReadsContinue {
    /// For each member, when it last admitted read-only clients or did not have to.
    excused_at: Vec<Time>,
    has_leader: bool,
}

impl Check for ReadsContinue {
    fn number(&self) -> u8 {
        21
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match *seen {
            Observation::Survey(survey) if view.shape.read_only || view.shape.zookeepers != 0 => {
                self.has_leader = has_working_leader(view, survey);
                self.check_read_only_mode(view, survey)
            }
            Observation::Starved { who, client }
                if !self.has_leader
                    && zookeeper_master(view, who).is_some_and(|master| !view.book.members[master].up) =>
            {
                Err(format!(
                    "{} stays with a dead ZooKeeper leader, but does not answer client {client}",
                    id(who)
                ))
            }
            _ => Ok(()),
        }
    }
}

impl ReadsContinue {
    fn check_read_only_mode(&mut self, view: &View<'_>, survey: &Survey<'_>) -> Result<(), String> {
        self.excused_at.resize(view.book.members.len(), view.now);
        for (who, excused_at) in self.excused_at.iter_mut().enumerate() {
            let has_slow_role = match view.shape.leases {
                Leases::On => zookeeper_master(view, who).is_some(),
                Leases::Off | Leases::TurningOff | Leases::TurningOn => awaits_timeout(view, who),
            };
            if !survey.denies_readers[who] || has_slow_role || survey.leader_within.is_none() {
                *excused_at = view.now;
            } else if view.now > *excused_at + READ_ONLY_WITHIN + 2 * view.shape.ticks.tick {
                return Err(format!(
                    "{} has been alone for {} s without admitting read-only clients",
                    id(who),
                    (view.now - *excused_at) / SECOND
                ));
            }
        }
        Ok(())
    }
}

/// Returns the ZooKeeper leader under which this member serves.
fn zookeeper_master(view: &View<'_>, who: MemberIndex) -> Option<MemberIndex> {
    let page = &view.book.members[who];
    page.leader.filter(|leader| page.serving && view.shape.is_zookeeper(*leader))
}
