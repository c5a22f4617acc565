//! What a member does about a disk that does not answer.
//!
//! It ends its role, and that is enough to keep it out of the way: an election begins only after the disk has answered
//! everything, so the member neither votes nor wins until then, and takes part again by itself.

use super::{Member, Phase};
use crate::limits::STALLED_LEADER_PATIENCE;
use crate::replica::member::leading::Leading;
use crate::replica::member::role_end::RoleEnd;
use crate::types::{Now, mutant};

impl Member {
    /// Whether the disk has left a write unanswered for longer than `peerSilenceMs`.
    pub fn is_disk_stalled(&self) -> bool {
        self.disk_watch.is_stalled()
    }

    pub(super) fn check_disk_stall(&mut self, now: Now) {
        self.disk_watch.timeout(now.mono);
        if !self.disk_watch.is_stalled() {
            return;
        }
        // The others commit without this disk, so nothing else limits what piles up in front of it.
        if self.disk_watch.backlog() > self.cx.config.stalled_backlog
            && !mutant::on("stalled-backlog-unbounded")
        {
            self.end_role(RoleEnd::DiskBacklog, now);
        } else if matches!(&self.phase, Phase::Leading(leading) if self.should_give_way(leading, now)) {
            self.end_role(RoleEnd::DiskStalled, now);
        }
    }

    fn should_give_way(&self, leading: &Leading, now: Now) -> bool {
        let is_overdue = if leading.serving_epoch().is_some() {
            // A quorum of followers keeps committing, so there is time to sit out a slow sync.
            self.disk_watch.has_stalled_for(STALLED_LEADER_PATIENCE) && !mutant::on("frozen-leader-stays")
        } else {
            // The ensemble is without a leader, and nobody knows whether the other disks are better. A member whose last
            // write was slow as well waits for this one. So if all disks are slow, each member gives way once at most.
            let is_merely_slow =
                self.disk_watch.was_last_write_slow() && !mutant::on("slow-winner-gives-way");
            !is_merely_slow && !mutant::on("frozen-winner-stays")
        };
        let config = &self.cx.config;
        is_overdue && config.silence.is_some() && leading.is_dispensable(config.disk_patience, now)
    }
}
