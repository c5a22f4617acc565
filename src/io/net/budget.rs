//! Limits the memory used by large requests (`largeRequestThreshold`, `largeRequestMaxBytes`).
//!
//! All client connections share one [`LargeBudget`]. Each large request reserves its length in the budget and
//! receives a [`LargeGuard`], which releases the bytes when it is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::CloseReason;

/// Counts the bytes of the large requests that the server is currently processing.
#[derive(Debug)]
pub(crate) struct LargeBudget {
    threshold: usize,
    limit: usize,
    reserved: AtomicUsize,
}

impl LargeBudget {
    /// Creates a budget. A request of more than `threshold` bytes is large, and all large requests together
    /// may use up to `limit` bytes.
    pub(crate) fn new(threshold: usize, limit: usize) -> LargeBudget {
        LargeBudget { threshold, limit, reserved: AtomicUsize::new(0) }
    }

    /// Returns whether a request of `length` bytes would fit now. This reserves nothing, so a later
    /// [`LargeBudget::reserve`] can still fail.
    pub(crate) fn has_room(&self, length: usize) -> bool {
        length <= self.threshold || self.reserved.load(Ordering::Relaxed).saturating_add(length) <= self.limit
    }

    /// Returns the reason to close a connection whose request of `length` bytes does not fit.
    pub(crate) fn refusal(&self, length: usize) -> CloseReason {
        CloseReason::LargeRequests { length, limit: self.limit }
    }

    /// Reserves room for a request of `length` bytes, or returns `None` if the budget is exhausted. A request
    /// that is not large always succeeds and reserves nothing.
    pub(crate) fn reserve(self: &Arc<Self>, length: usize) -> Option<LargeGuard> {
        if length <= self.threshold {
            return Some(LargeGuard { budget: Arc::clone(self), length: 0 });
        }
        let add = |taken: usize| taken.checked_add(length).filter(|sum| *sum <= self.limit);
        let taken = self.reserved.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
        taken.ok().map(|_| LargeGuard { budget: Arc::clone(self), length })
    }

    /// Returns the number of bytes currently reserved.
    #[cfg(test)]
    pub(crate) fn reserved(&self) -> usize {
        self.reserved.load(Ordering::Relaxed)
    }
}

/// One request's reservation in a [`LargeBudget`]. Dropping the guard releases it.
#[derive(Debug)]
pub(crate) struct LargeGuard {
    budget: Arc<LargeBudget>,
    length: usize,
}

impl Drop for LargeGuard {
    fn drop(&mut self) {
        self.budget.reserved.fetch_sub(self.length, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_requests_share_a_budget_and_small_ones_are_free() {
        let budget = Arc::new(LargeBudget::new(100, 500));
        let small = budget.reserve(100);
        assert!(small.is_some());
        let one = budget.reserve(300).expect("room");
        assert!(budget.has_room(200) && !budget.has_room(201));
        assert!(budget.reserve(201).is_none());
        let two = budget.reserve(200).expect("room");
        assert_eq!(budget.reserved(), 500);
        assert!(budget.reserve(100).is_some());
        drop((one, two, small));
        assert_eq!(budget.reserved(), 0);
    }
}
