//! Transaction IDs (zxids), which hold the leader's epoch in the upper 32 bits and a counter in the lower 32
//! bits.
//!
//! Zxids define the order of transactions. They are compared as signed integers, as in ZooKeeper.

use std::fmt;

/// A ZooKeeper transaction ID. It is signed, as on the wire, but the zxid of a real transaction is always
/// positive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Zxid(pub i64);

impl Zxid {
    /// The zxid of a tree to which no transaction has been applied.
    pub const ZERO: Zxid = Zxid(0);

    /// The highest counter value. No transaction in an ensemble has it, because the leader steps down first
    /// (ZooKeeper's `XidRolloverException`).
    pub const EPOCH_END: u32 = u32::MAX;

    /// Builds a zxid from an epoch and a counter.
    pub const fn new(epoch: u32, counter: u32) -> Zxid {
        Zxid((((epoch as u64) << 32) | counter as u64) as i64)
    }

    /// Returns the epoch of the leader that issued this zxid.
    pub const fn epoch(self) -> u32 {
        ((self.0 as u64) >> 32) as u32
    }

    /// Returns the position within the epoch. The value 0 is reserved for NEWLEADER.
    pub const fn counter(self) -> u32 {
        self.0 as u32
    }

    /// Returns the next zxid in the same epoch, or `None` if the counter is exhausted. The leader must then
    /// step down, so that a new epoch begins.
    pub const fn next(self) -> Option<Zxid> {
        if self.counter() == u32::MAX { None } else { Some(Zxid(self.0 + 1)) }
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{:x}", self.0)
    }
}

impl fmt::Debug for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Zxid(0x{:x})", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halves_survive_and_the_counter_never_carries_into_the_epoch() {
        let z = Zxid::new(7, 9);
        assert_eq!((z.epoch(), z.counter()), (7, 9));
        assert_eq!(z.next(), Some(Zxid::new(7, 10)));
        assert_eq!(Zxid::new(7, u32::MAX).next(), None);
        assert_eq!(format!("{z}"), "0x700000009");
    }
}
