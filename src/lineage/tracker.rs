//! Keeps the lineage of the local log up to date.

use super::{Fingerprint, HistorySummary, Lineage, Overlap, Span, SpanOrigin};
use crate::types::{Zxid, mutant};
use std::collections::VecDeque;
use std::num::NonZeroU64;

/// The number of transactions whose hashes are kept, in 512 KiB. This covers everything that a server replays
/// at startup with the default `snapCount`.
const RECENT_HASHES: usize = 1 << 17;

/// The lineage of the local log, and the hashes of its most recent transactions.
#[derive(Clone, Debug, Default)]
pub struct LineageTracker {
    lineage: Lineage,
    /// Standalone spans that start after the end of the log. A transaction does not show that a standalone
    /// server wrote it, so these come from the stored lineage or from the leader's.
    expected: Vec<Span>,
    /// The hashes of the last transactions, which all belong to the last epoch. They reveal a writer that
    /// started no span, such as a standalone ZooKeeper server.
    recent: VecDeque<u32>,
}

impl LineageTracker {
    /// Starts from a snapshot at `snapshot`. `known` describes the same history at any earlier or later time.
    pub(crate) fn at_snapshot(mut known: Lineage, snapshot: Zxid) -> LineageTracker {
        let mut expected = known.spans.clone();
        expected.retain(|span| span.first > snapshot && matches!(span.origin, SpanOrigin::Standalone(_)));
        known.set_last(snapshot);
        LineageTracker { lineage: known, expected, recent: VecDeque::new() }
    }

    pub(crate) fn lineage(&self) -> &Lineage {
        &self.lineage
    }

    /// Records the next transaction. Returns whether it begins a span.
    pub(crate) fn append(&mut self, zxid: Zxid, fingerprint: Fingerprint) -> bool {
        if zxid.0 != self.lineage.last().0.wrapping_add(1) {
            self.recent.clear();
        } else if self.recent.len() == RECENT_HASHES {
            self.recent.pop_front();
        }
        self.recent.push_back(fingerprint.hash);
        let standalone = SpanOrigin::Standalone(fingerprint);
        let origin = match self.lineage.spans.last_mut() {
            _ if self.expected.iter().any(|span| (span.first, span.origin) == (zxid, standalone)) => {
                standalone
            }
            Some(span) if span.first.epoch() == zxid.epoch() => {
                span.last = zxid;
                return false;
            }
            _ if zxid.counter() == 1 => SpanOrigin::Epoch(fingerprint),
            _ => SpanOrigin::Unknown,
        };
        self.lineage.push(Span { first: zxid, last: zxid, origin });
        true
    }

    /// Records that the log now ends at `last`.
    pub(crate) fn truncate(&mut self, last: Zxid) {
        self.recent.truncate(self.recent_index(last).map_or(0, |index| index + 1));
        self.lineage.set_last(last);
    }

    /// Takes over what a leader knows about the history, of which the local log is a prefix.
    pub(crate) fn adopt(&mut self, leader: &Lineage) {
        let theirs = LineageTracker::at_snapshot(leader.clone(), self.lineage.last());
        let own = &mut self.lineage;
        if theirs.lineage.base < own.base {
            own.base = theirs.lineage.base;
            own.spans = theirs.lineage.spans;
        }
        own.ensemble_id = leader.ensemble_id.or(own.ensemble_id);
        own.chosen_at = leader.chosen_at.max(own.chosen_at);
        self.expected = theirs.expected;
    }

    pub(crate) fn set_ensemble_id(&mut self, id: NonZeroU64) {
        self.lineage.ensemble_id = Some(id);
    }

    /// Returns the hash of the last transaction, unless that transaction is only in a snapshot.
    pub(crate) fn last_hash(&self) -> Option<u32> {
        self.recent.back().copied()
    }

    /// Returns whether the other history has a different transaction under a zxid of the local one. This
    /// never happens within one ensemble, whether or not the transactions were committed.
    pub(crate) fn contradicts(&self, other: &HistorySummary) -> bool {
        let own_hash = self.recent_index(other.lineage.last()).map(|index| self.recent[index]);
        let last_differs = own_hash.zip(other.last_hash).is_some_and(|(own, theirs)| own != theirs);
        let spans_differ = self.lineage.overlap(&other.lineage) == Overlap::Different;
        (last_differs && !mutant::on("last-hash-ignored")) || (spans_differ && !mutant::on("spans-ignored"))
    }

    fn recent_index(&self, zxid: Zxid) -> Option<usize> {
        let age = usize::try_from(self.lineage.last().0.checked_sub(zxid.0)?).ok()?;
        self.recent.len().checked_sub(1)?.checked_sub(age)
    }
}
