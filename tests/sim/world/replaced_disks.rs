//! Every disk but one is replaced, and the member with the data starts either before the others or far too late.
//!
//! If it is too late, the empty members rightly found a new ensemble. There are two histories from then on, so the run
//! has no clients and no liveness phase. It checks only that the last copy of the old history is left alone.

use super::{Event, World};
use crate::book::id;
use crate::check::Checks;
use crate::heap::{MS, Time};
use crate::net::Who;
use oxkeeper::replica::DiskOp;

/// The member with the only copy of a history that the other members have abandoned.
#[derive(Clone, Copy)]
pub struct LastCopy {
    who: Who,
    has_refused: bool,
}

impl World {
    /// Stops all members and empties every disk but one, which has the whole history. Returns the member that keeps it.
    fn replace_other_disks(&mut self, power: bool) -> Who {
        let last = self.history.log.last().expect("a history");
        // The others cannot connect to the largest id, and depend on its call-back.
        let survivor = self.book.holders(last.zxid, last.chain).pop_last().expect("a quorum has it");
        for who in 0..self.machines.len() {
            self.die(who, power);
            if who != survivor {
                self.empty(who);
                self.book.pages[who].as_new = true;
                self.book.pages[who].in_empty_majority = true;
            }
        }
        survivor
    }

    fn start_all(&mut self, survivor: Who, survivor_after: Time, others_after: Time) {
        for who in 0..self.machines.len() {
            let wait = if who == survivor { survivor_after } else { others_after };
            let jitter = self.rng.below(20 * MS);
            self.heap.after(wait + jitter, Event::Start { who });
        }
    }

    /// See [`What::LastCopyStartsFirst`](crate::faults::What::LastCopyStartsFirst).
    pub(super) fn start_last_copy_first(&mut self, power: bool, head_start: Time) {
        let survivor = self.replace_other_disks(power);
        self.start_all(survivor, 0, head_start);
    }

    /// See [`What::LastCopyStartsLate`](crate::faults::What::LastCopyStartsLate).
    pub(super) fn start_last_copy_late(&mut self, delay: Time) {
        let who = self.replace_other_disks(false);
        self.start_all(who, delay, 0);
        self.last_copy = Some(LastCopy { who, has_refused: false });
        self.checks = Checks::new(Some(15), self.plan.off.clone());
    }

    /// Fails if the operation would change the last copy.
    pub(super) fn guard_last_copy(&self, who: Who, op: &DiskOp) {
        let changes_log = matches!(op, DiskOp::Append(_) | DiskOp::Truncate(_) | DiskOp::Install { .. });
        assert!(
            !changes_log || self.last_copy.is_none_or(|copy| copy.who != who),
            "I2: {} gives up the last copy of committed transactions for a leader that lacks them",
            id(who)
        );
    }

    /// Records that a member has refused its leader. Returns whether it has a reason to.
    pub(super) fn note_refusal(&mut self, who: Who) -> bool {
        let Some(copy) = self.last_copy.as_mut().filter(|copy| copy.who == who) else { return false };
        copy.has_refused = true;
        true
    }

    /// What is wrong at the end of a run with two histories.
    pub(super) fn unreported(&self, copy: LastCopy) -> Option<String> {
        let is_reported = copy.has_refused && !self.book.pages[copy.who].serving;
        (!is_reported).then(|| format!("{} does not report that it refuses the new ensemble", id(copy.who)))
    }
}
