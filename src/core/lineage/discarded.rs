//! Recognizes the transactions that a restore or the promotion of a site has discarded.
//!
//! An ordinary election discards only transactions that were never committed. A restore or a promotion also discards
//! committed ones, on which clients may have acted. Two facts together prove that this has happened to a zxid:
//!
//! * Its epoch is earlier than a restore or a promotion, and than the epoch in which the member serves. A serving
//!   member has every surviving transaction of those epochs.
//! * The lineage covers that part of the history, and has no such transaction.

use super::Lineage;
use crate::types::Zxid;

/// The zxids that were provably discarded. The default value contains none.
#[derive(Debug, Default)]
pub(crate) struct DiscardedZxids {
    lineage: Lineage,
    /// No transaction of this epoch or a later one is known to be discarded.
    end_epoch: u32,
}

impl DiscardedZxids {
    /// `lineage` is that of a member that begins to serve in `serving_epoch`. `promoted_at` is the epoch of the last
    /// promotion, if there are two sites.
    pub(crate) fn new(lineage: &Lineage, promoted_at: Option<u32>, serving_epoch: u32) -> DiscardedZxids {
        let end_epoch = lineage.chosen_at.max(promoted_at).unwrap_or(0).min(serving_epoch);
        DiscardedZxids { lineage: lineage.clone(), end_epoch }
    }

    pub(crate) fn contains(&self, zxid: Zxid) -> bool {
        // Replies carry the start of an epoch until its first transaction, and no history lists that zxid.
        zxid.counter() != 0 && zxid.epoch() < self.end_epoch && self.lineage.contains(zxid) == Some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lineage::{Span, SpanOrigin};

    /// Lists the transactions 11 to 20 of epoch 2, and 1 to 5 of epoch 4.
    fn lineage() -> Lineage {
        let span = |epoch, first, last| Span {
            first: Zxid::new(epoch, first),
            last: Zxid::new(epoch, last),
            origin: SpanOrigin::Unknown,
        };
        Lineage { spans: vec![span(2, 11, 20), span(4, 1, 5)], ..Lineage::ending_at(Zxid::new(2, 10)) }
    }

    #[test]
    fn only_missing_transactions_from_before_a_restore_or_a_promotion_count() {
        let restored = Lineage { chosen_at: Some(5), ..lineage() };
        for discarded in
            [DiscardedZxids::new(&restored, None, 7), DiscardedZxids::new(&lineage(), Some(5), 7)]
        {
            let contains = |(epoch, counter)| discarded.contains(Zxid::new(epoch, counter));
            assert_eq!([(2, 21), (3, 1), (4, 6)].map(contains), [true; 3]);
            assert_eq!([(2, 10), (2, 20), (4, 5)].map(contains), [false; 3], "they have survived");
            assert_eq!([(1, 99), (2, 9)].map(contains), [false; 2], "they are before the lineage");
            assert_eq!([(0, 0), (3, 0), (4, 0)].map(contains), [false; 3], "they are no transactions");
            assert_eq!([(6, 1), (7, 1)].map(contains), [false; 2], "they are later");
        }
    }

    #[test]
    fn an_ordinary_election_or_the_current_epoch_proves_nothing() {
        assert!(!DiscardedZxids::new(&lineage(), None, 7).contains(Zxid::new(4, 6)));
        assert!(!DiscardedZxids::new(&lineage(), Some(9), 4).contains(Zxid::new(4, 6)));
    }
}
