//! The generation: how often the other site of an ensemble was promoted.
//!
//! It is the upper part of the epoch, so `acceptedEpoch` stores it and every zxid shows it.
//!
//! # Invariants
//!
//! * Every epoch of a generation is greater than every epoch of the generations before.

use std::fmt;

/// Bits of an epoch that count the elections within one generation.
const ELECTION_BITS: u32 = 20;

/// The first site votes in even generations, the second site in odd ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Generation(u32);

impl Generation {
    /// Before any promotion.
    pub const FIRST: Generation = Generation(0);

    /// The zxids of a later one would be negative.
    const LAST: Generation = Generation::of(i32::MAX as u32);

    /// `None` if no epoch has this number.
    pub fn new(number: u32) -> Option<Generation> {
        Some(Generation(number)).filter(|generation| *generation <= Generation::LAST)
    }

    /// The generation that an epoch belongs to.
    pub const fn of(epoch: u32) -> Generation {
        Generation(epoch >> ELECTION_BITS)
    }

    /// Promotions so far.
    pub const fn number(self) -> u32 {
        self.0
    }

    /// `None` after the last one.
    pub fn next(self) -> Option<Generation> {
        Generation::new(self.0 + 1)
    }

    /// The epoch that a member accepts when it enters this generation. Nobody leads it.
    pub const fn first_epoch(self) -> u32 {
        self.0 << ELECTION_BITS
    }

    /// No leader of this generation begins a later epoch.
    pub const fn last_epoch(self) -> u32 {
        self.first_epoch() | ((1 << ELECTION_BITS) - 1)
    }

    /// Does the second site vote?
    pub const fn is_of_second_site(self) -> bool {
        self.0 % 2 == 1
    }
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generations_cover_all_epochs_in_order() {
        let all: Vec<_> = std::iter::successors(Some(Generation::FIRST), |g| g.next()).collect();
        assert_eq!((all.len(), Generation::LAST.last_epoch()), (2048, i32::MAX as u32));
        for pair in all.windows(2) {
            assert_eq!(pair[0].last_epoch() + 1, pair[1].first_epoch());
            assert_eq!(Generation::of(pair[0].last_epoch()), pair[0]);
            assert_ne!(pair[0].is_of_second_site(), pair[1].is_of_second_site());
        }
    }
}
