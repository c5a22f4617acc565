//! I7: when a learner starts to serve, its log is a prefix of the leader's log and contains all of the
//! leader's initial history.

use super::{Check, Observation, View};
use crate::book::id;
use crate::history::{self, z};
use oxkeeper_core::types::ServerRole;

pub struct ExactSync;

impl Check for ExactSync {
    fn number(&self) -> u8 {
        7
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let Observation::Role { who, change } = seen else { return Ok(()) };
        if !change.serving || !matches!(change.role, ServerRole::Follower | ServerRole::Observer) {
            return Ok(());
        }
        let Some(named) = change.leader.map(crate::book::who) else { return Ok(()) };
        // A relay does not tell its observers who leads, and may have joined a later leader than they elected.
        let established =
            view.book.leaders.get(&change.epoch).filter(|_| change.role == ServerRole::Observer);
        let leader = established.copied().unwrap_or(named);
        let own = &view.book.members[*who].log;
        let its = &view.book.members[leader].log;
        let Some(mine) = own.last() else { return Ok(()) };
        let here = id(*who);
        match history::entry(its, mine.zxid) {
            Some(e) if e.chain == mine.chain => {}
            // The leader may have been deposed and truncated its log in the meantime, or lost its disk. Its
            // current log then says nothing about this epoch.
            _ if view.book.members[leader].epoch != change.epoch || view.book.members[leader].wiped => {
                return Ok(());
            }
            _ => {
                return Err(format!(
                    "{here} serves epoch {} with a log that ends at {} and is not a prefix of the log \
                     of its leader {}, which ends at {}",
                    change.epoch,
                    z(mine.zxid),
                    id(leader),
                    z(history::last(its))
                ));
            }
        }
        match view.book.initial_histories.get(&change.epoch) {
            Some((zxid, _)) if mine.zxid < *zxid => Err(format!(
                "{here} serves epoch {} without transaction {} of the leader's initial history",
                change.epoch,
                z(*zxid)
            )),
            _ => Ok(()),
        }
    }
}
