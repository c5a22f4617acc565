//! I20: the session of a dead client ends at most one timeout later than it would with ZooKeeper.
//!
//! ZooKeeper's leader expires a session at the first tick after its timeout, and commits that as soon as it hears a
//! quorum. A new leader starts the timeout again. The checker follows that clock, with these refinements:
//!
//! * ZooKeeper replaces a silent leader only after `syncLimit`. An ensemble is granted that time if one of its
//!   members that run ZooKeeper, or have `peerSilenceMs=0`, was running when the leader fell silent. With `sslQuorum`,
//!   a ZooKeeper learner needs that time twice.
//! * The extra timeout starts again after an outage that was long enough to disconnect a live client (I19).

use super::{Check, Observation, Survey, View};
use crate::heap::{MS, SECOND, Time};
use crate::net::{MemberIndex, Port};
use std::collections::BTreeMap;

/// How far ZooKeeper would be with a dead session.
#[derive(Clone, Copy)]
enum Reference {
    CountingSince(Time),
    EndedAt(Time),
    /// The extra timeout has passed too. The close must precede the transactions after this zxid.
    Overdue(i64),
}

#[derive(Default)]
pub struct DeadSessionsEnd {
    dead: BTreeMap<i64, Reference>,
    /// The latest epoch and its leader.
    term: Option<(u32, MemberIndex)>,
    /// When ZooKeeper would have established that leader.
    elected_at: Time,
    /// When a ZooKeeper member was last running.
    mixed_at: Option<Time>,
    /// The end of the history at the previous sample.
    committed: i64,
}

impl Check for DeadSessionsEnd {
    fn number(&self) -> u8 {
        20
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let restarted = Reference::CountingSince(view.now);
        match *seen {
            Observation::Abandoned { session } => _ = self.dead.insert(session, restarted),
            // A report of earlier activity can arrive long after the client's death.
            Observation::Heard { session, .. } => {
                _ = self.dead.entry(session).and_modify(|state| *state = restarted)
            }
            Observation::Survey(survey) => {
                self.dead.retain(|session, _| {
                    view.history.sessions.get(session).is_some_and(|timeout| *timeout > 0)
                });
                if view
                    .book
                    .members
                    .iter()
                    .enumerate()
                    .any(|(who, page)| page.up && view.lacks_fast_failover(who))
                {
                    self.mixed_at = Some(view.now);
                }
                let Some(leader) = view.book.leader() else { return Ok(()) };
                self.follow_elections(view, survey, leader);
                return self.advance(view, leader);
            }
            _ => {}
        }
        Ok(())
    }
}

impl DeadSessionsEnd {
    fn follow_elections(&mut self, view: &View<'_>, survey: &Survey<'_>, leader: MemberIndex) {
        let term = (view.book.members[leader].epoch, leader);
        let Some((_, old)) = self.term.replace(term).filter(|before| *before != term) else { return };
        let were_links_closed = !view.book.members[old].up && survey.net.connects(old, leader, Port::Quorum);
        let fell_silent = view.book.members[leader].last_packet[old];
        let was_mixed = self.mixed_at.is_some_and(|at| at + 2 * view.shape.ticks.tick >= fell_silent);
        let timeouts = if view.shape.quorum_tls && view.shape.zookeepers != 0 { 2 } else { 1 };
        let delay = if were_links_closed || !was_mixed { 0 } else { timeouts * view.shape.ticks.sync_time() };
        self.elected_at = self.elected_at.max(view.now + delay);
        self.dead.values_mut().for_each(|state| *state = Reference::CountingSince(view.now));
    }

    fn advance(&mut self, view: &View<'_>, leader: MemberIndex) -> Result<(), String> {
        let now = view.now;
        let page = &view.book.members[leader];
        let commits = std::mem::replace(&mut self.committed, view.history.last()) < self.committed;
        let outage = view.book.quorum_silences(leader, now).max().unwrap_or(0);
        for (session, state) in &mut self.dead {
            // The leader's clock may be 5% slow.
            let timeout = view.history.sessions[session] as Time * MS * 17 / 16;
            *state = match *state {
                Reference::CountingSince(since)
                    if commits && now > since.max(self.elected_at) + timeout + view.shape.ticks.tick =>
                {
                    Reference::EndedAt(now)
                }
                Reference::EndedAt(_) if outage > timeout / 2 => Reference::EndedAt(now + SECOND),
                Reference::EndedAt(at) if commits && now > at + timeout + view.shape.ticks.tick => {
                    Reference::Overdue(crate::history::last(&page.log))
                }
                Reference::Overdue(zxid) if self.committed > zxid => {
                    return Err(format!(
                        "the dead session {session:x} of {} ms lasts more than one timeout longer than with ZooKeeper",
                        view.history.sessions[session]
                    ));
                }
                unchanged => unchanged,
            };
        }
        Ok(())
    }
}
