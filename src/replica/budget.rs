//! Measures the work of the state machine, so that a step can stop after a bounded amount.
//!
//! The state machine has no clock, so work is counted in units of a few microseconds each: see
//! [`STEP_WORK`](crate::limits::STEP_WORK). Code that does work calls [`WorkMeter::charge`], also outside a step. A loop
//! that a client can make long takes a [`Budget`] and stops when it is spent. The item that crosses the limit is
//! finished, so every step makes progress.

/// The total work done since the node started. Equal inputs give equal totals.
#[derive(Debug, Default)]
pub(super) struct WorkMeter {
    done: u64,
}

/// The work that one task may do in one step, as a reading of the [`WorkMeter`] at which it must stop.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    end: u64,
}

impl Budget {
    /// Already spent: whatever is left waits for the next step.
    pub const NONE: Budget = Budget { end: 0 };
    /// For work that is bounded in another way.
    pub const UNLIMITED: Budget = Budget { end: u64::MAX };
}

impl WorkMeter {
    #[inline]
    pub fn charge(&mut self, units: u64) {
        self.done += units;
    }

    pub fn done(&self) -> u64 {
        self.done
    }

    /// A budget of `units`, counted from now.
    #[inline]
    pub fn budget(&self, units: u64) -> Budget {
        Budget { end: self.done + units }
    }

    #[inline]
    pub fn is_spent(&self, budget: Budget) -> bool {
        self.done >= budget.end
    }
}
