//! Counts answered requests by operation and outcome.
//!
//! ZooKeeper has no such metric. It is exported as `oxkeeper_decisions` in the Prometheus format, and the
//! default provider's `mntr` output does not include it.

use std::sync::Arc;

use super::kinds::Counter;
use super::slots::Pool;
use crate::error::Code;
use crate::types::audit_event::{Operation, Outcome};

/// The name of the metric.
pub(crate) const NAME: &str = "oxkeeper_decisions";

/// One counter for each combination of operation and outcome.
pub struct DecisionCounts {
    counters: Vec<Counter>,
}

impl Default for DecisionCounts {
    fn default() -> Self {
        let size = Operation::ALL.len() * Outcome::ALL.len();
        let pool = Arc::new(Pool::new(size, 0));
        Self { counters: (0..size).map(|_| Counter::in_pool(&pool)).collect() }
    }
}

impl DecisionCounts {
    fn counter(&self, operation: Operation, outcome: Outcome) -> Option<&Counter> {
        self.counters.get(operation as usize * Outcome::ALL.len() + outcome as usize)
    }

    /// Counts a request that was answered with `code`.
    #[inline]
    pub(crate) fn count(&self, operation: Operation, code: Code) {
        if let Some(counter) = self.counter(operation, Outcome::of(code)) {
            counter.inc();
        }
    }

    /// Returns the number of `operation` requests that ended with `outcome`.
    pub(crate) fn get(&self, operation: Operation, outcome: Outcome) -> u64 {
        self.counter(operation, outcome).map_or(0, Counter::get)
    }

    /// Returns all non-zero counts.
    pub(crate) fn all(&self) -> Vec<(Operation, Outcome, u64)> {
        let pairs = Operation::ALL.iter().flat_map(|op| Outcome::ALL.iter().map(move |out| (*op, *out)));
        pairs.map(|(op, out)| (op, out, self.get(op, out))).filter(|(_, _, n)| *n > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decisions_are_counted_by_operation_and_outcome() {
        let counts = DecisionCounts::default();
        let decide = |op, code| counts.count(op, code);
        decide(Operation::GetData, Code::Ok);
        decide(Operation::GetData, Code::NoAuth);
        decide(Operation::GetData, Code::NoAuth);
        decide(Operation::Admin, Code::SystemError);
        assert_eq!(
            counts.all(),
            [
                (Operation::GetData, Outcome::Ok, 1),
                (Operation::GetData, Outcome::Denied, 2),
                (Operation::Admin, Outcome::Failed, 1),
            ]
        );
    }

    #[test]
    fn every_pair_has_its_own_counter() {
        let counts = DecisionCounts::default();
        for (i, counter) in counts.counters.iter().enumerate() {
            counter.add(1 + i as u64);
        }
        let mut seen: Vec<u64> = counts.all().iter().map(|(_, _, n)| *n).collect();
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen.len(), Operation::ALL.len() * Outcome::ALL.len());
    }
}
