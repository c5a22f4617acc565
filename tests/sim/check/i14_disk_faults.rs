//! I14: members handle disk faults safely.
//!
//! * After its disk has failed, a member sends no more acknowledgements and gives up its role.
//! * Recovery either detects that a disk is damaged, or restores everything that was durable on it.
//! * A member that has lost its data does not vote until it has synchronized with a leader.
//! * A member whose log may be incomplete waits for `initLimit` before it votes for itself, unless all voters
//!   have been running since it started.

use super::{Check, Observation, View};
use crate::book::{id, voters};
use crate::heap::{SECOND, Time};
use crate::history::z;
use oxkeeper_core::peer_proto::{PacketKind, PeerState};
use oxkeeper_core::types::ServerRole;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct DiskFaults {
    /// When each member was last seen running.
    up_at: BTreeMap<usize, Time>,
}

impl Check for DiskFaults {
    fn number(&self) -> u8 {
        14
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        if let Observation::Voted { .. } = seen {
            let running = view.book.members.iter().enumerate().filter(|(_, page)| page.up);
            self.up_at.extend(running.map(|(who, _)| (who, view.now)));
        }
        match seen {
            Observation::Sent { who, packet, .. } if view.book.members[*who].knows_disk_failed => {
                match packet.kind {
                    PacketKind::Ack | PacketKind::AckEpoch => {
                        let kind = packet.kind;
                        let zxid = packet.zxid;
                        Err(format!("{} sends {kind:?} {zxid} after its disk failed", id(*who)))
                    }
                    _ => Ok(()),
                }
            }
            Observation::Tick => {
                for (who, page) in view.book.members.iter().enumerate() {
                    let Some(since) = page.disk_failed_at.filter(|_| page.up) else { continue };
                    // If the failure hit only the file of an incoming snapshot, the member has not been
                    // notified of it yet. It may still be LOOKING, and finds out when it next writes to the
                    // disk.
                    let out = page.role == ServerRole::Stopped
                        || (page.role == ServerRole::Looking && !page.knows_disk_failed);
                    if !out && view.now > since.max(page.resumes_at) + 2 * SECOND {
                        return Err(format!(
                            "{} is still {:?} two seconds after its disk failed",
                            id(who),
                            page.role
                        ));
                    }
                }
                Ok(())
            }
            // Damage within the last group commit is indistinguishable from a torn write, so recovery may
            // drop that group silently. It must not drop anything older.
            Observation::Recovered { who, last, least, doubtful: false, .. }
                if last.max(&0) < least
                    && view.book.members[*who].damaged
                    && *last < view.book.members[*who].durable_before_last_group =>
            {
                let last = z(*last);
                let least = z(*least);
                Err(format!(
                    "{} does not notice that its disk is damaged: it recovers up to {last}, but its log \
                     was durable up to {least}",
                    id(*who)
                ))
            }
            // If a majority of the disks was emptied, those members may vote for a member that has the whole
            // history. No leader could be elected otherwise.
            Observation::Voted { who, note }
                if view.book.members[*who].in_empty_majority
                    && note.leader != id(*who)
                    && note.zxid.0 >= view.history.last() =>
            {
                Ok(())
            }
            // A voter that has lost its data must synchronize with a leader before it votes. If it starts
            // like a new server, it cannot know about the loss, so it may vote with zxid 0.
            Observation::Voted { who, note }
                if view.book.members[*who].wiped
                    && view.book.ensembles.iter().all(|e| voters(e).contains(who))
                    && note.zxid.0 >= i64::from(view.book.members[*who].starts_as_new)
                    && (note.state == PeerState::Looking || note.leader == id(*who)) =>
            {
                Err(format!("{} votes for {}, although it has lost its data", id(*who), note.leader))
            }
            Observation::Voted { who, note } if note.zxid.0 >= 0 && note.leader == id(*who) => {
                // The wait is reduced by 5% to allow for clock drift.
                let patience = view.shape.ticks.init_time() * 19 / 20;
                match view.book.members[*who].doubtful_since {
                    Some(since) if view.now < since + patience && !have_all_run(view, &self.up_at, since) => {
                        Err(format!("{} votes for itself, although its log may be incomplete", id(*who)))
                    }
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

fn have_all_run(view: &View<'_>, up_at: &BTreeMap<usize, Time>, since: Time) -> bool {
    let has_run = |who: &usize| up_at.get(who).is_some_and(|at| *at >= since);
    view.book.ensembles.iter().any(|ensemble| voters(ensemble).iter().all(has_run))
}
