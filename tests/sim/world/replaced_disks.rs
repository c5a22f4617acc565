//! Faults in which all disks but one are replaced, and the member with the data starts either before the
//! others or much later.
//!
//! If it starts much later, `emptyMemberWait` lets the empty members form a new ensemble. From then on there are two
//! histories, so the run continues without clients and has no liveness phase. It checks only that the member
//! keeps the last copy of the old history, and that the new ensemble keeps serving without it.

use super::{Event, World};
use crate::book::id;
use crate::check::Checks;
use crate::heap::{MS, Time};
use crate::net::MemberIndex;
use oxkeeper_core::replica::DiskOp;

/// The member with the only copy of a history that the other members have abandoned.
#[derive(Clone, Copy)]
pub struct LastCopy {
    who: MemberIndex,
}

impl World {
    /// Stops all members, and empties all disks except one that has the whole history. Returns the member
    /// that keeps its data.
    fn replace_other_disks(&mut self, power: bool) -> MemberIndex {
        let last = self.history.log.last().expect("a history");
        // Choose the highest id. The member with the higher id opens an election connection, so the others
        // depend on this member to call them back.
        let survivor = self.book.holders(last.zxid, last.chain).pop_last().expect("a quorum has it");
        for who in 0..self.machines.len() {
            self.kill(who, power);
            if who != survivor {
                self.empty_disk(who);
                self.book.members[who].starts_as_new = true;
                self.book.members[who].in_empty_majority = true;
            }
        }
        survivor
    }

    fn start_all(&mut self, survivor: MemberIndex, survivor_after: Time, others_after: Time) {
        for who in 0..self.machines.len() {
            let wait = if who == survivor { survivor_after } else { others_after };
            let jitter = self.rng.below(20 * MS);
            self.heap.after(wait + jitter, Event::Start { who });
        }
    }

    /// See [`FaultKind::LastCopyStartsFirst`](crate::faults::FaultKind::LastCopyStartsFirst).
    pub(super) fn start_last_copy_first(&mut self, power: bool, head_start: Time) {
        let survivor = self.replace_other_disks(power);
        self.start_all(survivor, 0, head_start);
    }

    /// See [`FaultKind::LastCopyStartsLate`](crate::faults::FaultKind::LastCopyStartsLate).
    pub(super) fn start_last_copy_late(&mut self, delay: Time) {
        let who = self.replace_other_disks(false);
        self.start_all(who, delay, 0);
        self.last_copy = Some(LastCopy { who });
        // The safety checkers assume a single history, so only I15 stays enabled.
        self.checks = Checks::new(Some(15), self.plan.disabled_checks.clone());
    }

    /// Panics if this disk operation would remove a part of the last copy (I2).
    pub(super) fn guard_last_copy(&self, who: MemberIndex, op: &DiskOp) {
        let changes_log = matches!(op, DiskOp::Truncate(_) | DiskOp::Install { .. });
        assert!(
            !changes_log || self.last_copy.is_none_or(|copy| copy.who != who),
            "I2: {} gives up the last copy of committed transactions for a leader that lacks them",
            id(who)
        );
    }

    /// Returns a failure message unless all members have a leader, except for the one with the last copy.
    pub(super) fn missing_refusal(&self, copy: LastCopy) -> Option<String> {
        let mut pages = self.book.members.iter().enumerate();
        let stays_out = pages.all(|(who, page)| page.serving == (who != copy.who));
        (!stays_out).then(|| format!("the new ensemble does not serve without {}", id(copy.who)))
    }
}
