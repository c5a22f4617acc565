//! The generation of a two-site ensemble, which counts how often the standby site has been promoted.
//!
//! The generation is stored in the upper bits of the epoch. It is therefore persisted in `acceptedEpoch` and
//! visible in every zxid.
//!
//! # Invariants
//!
//! * Every epoch of a generation is greater than all epochs of earlier generations.

use std::fmt;

/// Number of low bits of an epoch that count the elections within one generation.
const ELECTION_BITS: u32 = 20;

/// The number of promotions so far. The first site votes in even generations, and the second site in odd
/// ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Generation(u32);

impl Generation {
    /// The generation before any promotion.
    pub const FIRST: Generation = Generation(0);

    /// The highest generation. In a later one, zxids would be negative.
    const LAST: Generation = Generation::of(i32::MAX as u32);

    /// Returns the generation with this number, or `None` if the number is out of range.
    pub(crate) fn new(number: u32) -> Option<Generation> {
        Some(Generation(number)).filter(|generation| *generation <= Generation::LAST)
    }

    /// Returns the generation that `epoch` belongs to.
    pub const fn of(epoch: u32) -> Generation {
        Generation(epoch >> ELECTION_BITS)
    }

    /// Returns the number of promotions so far.
    pub const fn number(self) -> u32 {
        self.0
    }

    /// Returns the next generation, or `None` if this is the last one.
    pub fn next(self) -> Option<Generation> {
        Generation::new(self.0 + 1)
    }

    /// Returns the epoch that a member accepts when it enters this generation. This epoch never has a leader.
    pub const fn first_epoch(self) -> u32 {
        self.0 << ELECTION_BITS
    }

    /// Returns the highest epoch that a leader of this generation may start.
    pub(crate) const fn last_epoch(self) -> u32 {
        self.first_epoch() | ((1 << ELECTION_BITS) - 1)
    }

    /// Returns whether the second site is the one that votes in this generation.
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
