//! Reacts to a disk that has stopped responding.
//!
//! The member ends its role, which is enough to keep it from holding up the ensemble. Its next election
//! starts only after the disk has completed all pending operations, so it can neither vote nor be elected
//! until then. Once the disk recovers, the member rejoins automatically.

use super::{Member, MemberPhase};
use crate::member::leading::Leading;
use crate::member::role_end::RoleEnd;
use crate::member::timing::LONG_DISK_STALL_FACTOR;
use crate::types::{Now, Rule, mutant};

impl Member {
    /// Returns whether the disk has made no progress on a pending write for longer than the stall timeout,
    /// which is derived from `peerSilenceMs`.
    pub fn is_disk_stalled(&self) -> bool {
        self.disk_watchdog.is_stalled()
    }

    /// Returns whether the disk has been stalled for longer than a slow sync explains.
    pub(super) fn is_disk_stuck(&self) -> bool {
        self.disk_watchdog.has_stalled_for(LONG_DISK_STALL_FACTOR)
    }

    pub(super) fn check_disk_stall(&mut self, now: Now) {
        self.disk_watchdog.timeout(now.mono);
        if self.is_outpacing_its_disk() {
            return self.end_role(RoleEnd::DiskBacklog, now);
        }
        if !self.disk_watchdog.is_stalled() {
            return;
        }
        if self.is_disk_stuck() && !mutant::on("stalled-member-holds") {
            Rule::StuckDiskEndsHold.mark();
            self.cx.replica.release_held_clients(
                "this server's disk is not responding, so it cannot join a leader",
                now,
            );
        }
        // The other members keep committing without this disk, so nothing else limits the memory used by the
        // transactions that are queued for it.
        if self.disk_watchdog.backlog() > self.backlog_limit(self.cx.config.stalled_backlog_bytes)
            && !mutant::on("stalled-backlog-unbounded")
        {
            Rule::StalledBacklogEndsRole.mark();
            self.end_role(RoleEnd::DiskBacklog, now);
        } else if matches!(&self.phase, MemberPhase::Leading(leading) if self.should_step_down(leading, now))
        {
            Rule::StalledLeaderStepsDown.mark();
            self.end_role(RoleEnd::DiskStalled, now);
        } else if self.is_disk_stuck()
            && let MemberPhase::Leading(leading) = &mut self.phase
            && !mutant::on("frozen-log-searched")
        {
            Rule::LogSearchAbandoned.mark_if(leading.is_log_awaited());
            // The learner that is waiting may be the one that a quorum lacks.
            leading.abandon_log_searches(now);
        }
    }

    /// Returns whether a serving learner has queued too much for a disk that works, but more slowly than those
    /// of a quorum. It catches up from the leader's log when it rejoins.
    fn is_outpacing_its_disk(&self) -> bool {
        self.disk_watchdog.backlog() > self.backlog_limit(self.cx.config.slow_backlog_bytes)
            && matches!(&self.phase, MemberPhase::Learning(learning) if learning.synchronized_with().is_some())
            && !mutant::on("slow-disk-backlog-unbounded")
    }

    /// Returns whether a leader with a stalled disk should step down.
    fn should_step_down(&self, leading: &Leading, now: Now) -> bool {
        let is_overdue = if leading.serving_epoch().is_some() {
            // A quorum of followers keeps committing without the leader's disk. Stepping down would disconnect
            // the leader's clients, so it is worthwhile only if a learner is waiting for that disk.
            let is_obstacle = leading.is_log_awaited()
                || mutant::on("frozen-leader-leaves")
                || mutant::on("gives-way-to-slow-disks");
            is_obstacle && self.is_disk_stuck() && !mutant::on("frozen-leader-stays")
        } else {
            // This leader is not established yet, so the ensemble is unavailable while it waits. It normally
            // steps down right away, although it cannot know whether the other disks are faster. If its
            // previous write was slow too, the disk is slow rather than frozen, and the leader keeps waiting.
            // So if all disks are slow, each member steps down at most once and a leader is eventually
            // established.
            let is_merely_slow =
                self.disk_watchdog.was_last_write_slow() && !mutant::on("slow-winner-gives-way");
            !is_merely_slow && !mutant::on("frozen-winner-stays")
        };
        let config = &self.cx.config;
        // Stepping down helps only if the followers can form a working quorum without this member.
        is_overdue && config.peer_silence.is_some() && leading.is_dispensable(config.disk_stall_timeout, now)
    }

    fn backlog_limit(&self, usual: usize) -> usize {
        self.cx.config.replica.memory.backlog_limit(usual)
    }
}
