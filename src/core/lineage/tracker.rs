//! Keeps the lineage of the local log up to date.

use super::{Authorship, Fingerprint, HistorySummary, Lineage, Span, SpanOrigin};
use crate::txn::kind;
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
    /// The zxid and the hash of the last change to a znode that was appended or replayed.
    change: Option<(Zxid, u32)>,
    /// Whether another program has appended to the log since the ensemble id was stored.
    has_unknown_writer: bool,
    /// The last zxid that the member once had, if recovery has found less.
    previous_last: Option<Zxid>,
    /// The zxid of the snapshot that was last loaded or installed.
    snapshot: Zxid,
    /// The transaction before the log segment that leads up to the snapshot, if that segment begins within an epoch.
    covered_base: Option<Zxid>,
    seen: SeenChanges,
    /// The milliseconds by which the last transaction that was appended or replayed is dated before the newest one.
    clock_setback: i64,
}

/// The changes that znodes or transactions have shown. Unlike [`Lineage::last_change`], which is only an upper
/// bound, these zxids are certain to be changes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SeenChanges {
    latest: Option<Zxid>,
    /// The latest change in an epoch before that of `latest`.
    earlier: Option<Zxid>,
    earliest: Option<Zxid>,
    /// The highest wall-clock time of any transaction that has been seen, whether or not it was a change.
    newest_time: i64,
}

impl SeenChanges {
    /// Records a change that was made at the wall-clock time `time`. The order of the calls does not matter.
    pub(crate) fn record(&mut self, zxid: Zxid, time: i64) {
        // `/zookeeper/config` can have the zxid that starts an epoch, which is not a transaction.
        if zxid <= Zxid::ZERO || zxid.counter() == 0 {
            return;
        }
        let latest = self.latest.unwrap_or(zxid);
        if latest.epoch() != zxid.epoch() {
            self.earlier = self.earlier.max(Some(latest.min(zxid)));
        }
        self.latest = Some(latest.max(zxid));
        self.earliest = Some(self.earliest.unwrap_or(zxid).min(zxid));
        self.newest_time = self.newest_time.max(time);
    }

    /// Returns the latest recorded changes up to `last`, latest first.
    fn up_to(self, last: Zxid) -> impl Iterator<Item = Zxid> {
        [self.latest, self.earlier].into_iter().flatten().filter(move |zxid| *zxid <= last)
    }
}

impl LineageTracker {
    /// Starts from a snapshot at `snapshot`. `known` describes the same history at any earlier or later time.
    pub(crate) fn at_snapshot(mut known: Lineage, snapshot: Zxid) -> LineageTracker {
        let mut expected = known.spans.clone();
        expected.retain(|span| span.first > snapshot && matches!(span.origin, SpanOrigin::Standalone(_)));
        known.set_last(snapshot);
        LineageTracker { lineage: known, expected, snapshot, ..LineageTracker::default() }
    }

    /// Like [`LineageTracker::at_snapshot`], for the lineage in the local files. `last_change` is the latest zxid
    /// in the snapshot's znodes.
    pub(crate) fn recovered(mut stored: Lineage, snapshot: Zxid, last_change: Zxid) -> LineageTracker {
        // If such a change still exists, the replay finds it.
        // The start of an epoch is no change, although releases up to 0.6.0 have stored it as one.
        if stored.last_change > snapshot || stored.last_change.counter() == 0 {
            stored.last_change = Zxid::ZERO;
        }
        stored.record_change(last_change);
        LineageTracker::at_snapshot(stored, snapshot)
    }

    /// Forgets the spans that the replay cannot verify, because another program has written the log.
    pub(crate) fn forget_stored_spans(&mut self) {
        self.has_unknown_writer = true;
        self.lineage.base = self.lineage.last();
        self.lineage.spans.clear();
        self.lineage.chosen_at = None;
    }

    /// Records the changes that the znodes of the snapshot show.
    pub(crate) fn set_seen_changes(&mut self, seen: SeenChanges) {
        let last = self.lineage.last();
        self.seen = SeenChanges::default();
        seen.up_to(last).for_each(|zxid| self.seen.record(zxid, seen.newest_time));
        self.seen.earliest = seen.earliest.filter(|zxid| *zxid <= last);
    }

    /// Continues the history of damaged files up to `last`, from the lineage that was stored with them.
    pub(crate) fn extended(&self, mut stored: Lineage, last: Zxid) -> LineageTracker {
        stored.record_change(self.lineage.last_change);
        LineageTracker { seen: self.seen, ..LineageTracker::at_snapshot(stored, last) }
    }

    pub(crate) fn snapshot(&self) -> Zxid {
        self.snapshot
    }

    pub(super) fn seen_change(&self) -> Option<Zxid> {
        self.seen.latest
    }

    /// Returns a change that the history itself records as committed, because it continues in a later epoch. Only an
    /// established leader assigns the zxids of an epoch, and it has committed everything before them.
    pub(crate) fn committed_change(&self) -> Option<Zxid> {
        let last = self.lineage.last();
        self.seen.up_to(last).find(|zxid| zxid.epoch() < last.epoch())
    }

    /// Returns transactions that the rest of the history has built on, and that an uncommitted tail does not reach back
    /// to: the first known change, the end of an earlier log segment, and a snapshot whose epoch went on after it. A
    /// server puts uncommitted transactions into a snapshot only at an election, which ends their epoch.
    pub(super) fn foundations(&self) -> impl Iterator<Item = Zxid> {
        let last = self.lineage.last();
        let is_continued = |zxid: &Zxid| zxid.counter() != 0 && zxid.epoch() == last.epoch() && *zxid < last;
        [self.seen.earliest, self.covered_base, Some(self.snapshot).filter(is_continued)]
            .into_iter()
            .flatten()
    }

    /// Returns whether `other` began an epoch in which this history has a change only after everything in this history
    /// was written.
    ///
    /// An epoch has one writer, and so one clock. Its first transaction cannot be younger than all the later ones, unless
    /// that clock was set back by more than the rest of the history took. This shows different writers even if the local
    /// history has only a snapshot, which has no fingerprints.
    ///
    /// If the history ends before its newest date, a clock was set back, and a gap up to that size shows nothing.
    pub(super) fn predates(&self, other: &Lineage) -> bool {
        let tolerance = if mutant::on("clock-set-back-shows-other-writer") { 0 } else { self.clock_setback };
        let SeenChanges { latest, earlier, earliest, newest_time } = self.seen;
        let has_change_in =
            |epoch| [latest, earlier, earliest].into_iter().flatten().any(|zxid| zxid.epoch() == epoch);
        other.spans.iter().any(|span| {
            matches!(span.origin, SpanOrigin::Epoch(first) if first.time > newest_time.saturating_add(tolerance))
                && has_change_in(span.first.epoch())
        })
    }

    pub(super) fn has_unknown_writer(&self) -> bool {
        self.has_unknown_writer
    }

    pub fn previous_last(&self) -> Option<Zxid> {
        self.previous_last
    }

    pub(crate) fn set_previous_last(&mut self, previous_last: Option<Zxid>) {
        self.previous_last = previous_last;
    }

    /// Forgets what recovery has found out about the files, because the log is now a leader's history.
    pub(crate) fn confirm(&mut self) {
        self.has_unknown_writer = false;
        self.previous_last = None;
        self.lineage.is_wait_waived = false;
    }

    /// Records the consecutive transactions that end at the snapshot, before any later one is appended.
    pub(crate) fn set_covered(&mut self, covered: LineageTracker) {
        self.lineage.record_change(covered.lineage.last_change);
        self.change = covered.change;
        let first = covered.lineage.spans.first().map(|span| span.first);
        self.covered_base = first.filter(|first| first.counter() > 1).map(|first| Zxid(first.0 - 1));
        // These changes only date the history. The znodes may have been deleted since, and are then no data to keep.
        self.seen.earliest = self.seen.earliest.into_iter().chain(covered.seen.earliest).min();
        self.seen.newest_time = self.seen.newest_time.max(covered.seen.newest_time);
        self.recent = covered.recent;
    }

    pub fn lineage(&self) -> &Lineage {
        &self.lineage
    }

    /// Records the next transaction. Returns whether it begins a span.
    pub(crate) fn append(&mut self, zxid: Zxid, fingerprint: Fingerprint, kind: i32) -> bool {
        // The ephemerals of a session that is closed on only one branch are deleted on the other when it expires.
        if !matches!(kind, kind::CREATE_SESSION | kind::CLOSE_SESSION | kind::ERROR) {
            self.lineage.record_change(zxid);
            self.change = Some((zxid, fingerprint.hash));
            self.seen.record(zxid, fingerprint.time);
        }
        self.seen.newest_time = self.seen.newest_time.max(fingerprint.time);
        self.clock_setback = self.seen.newest_time.saturating_sub(fingerprint.time);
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
        self.snapshot = self.snapshot.min(last);
        self.covered_base = self.covered_base.filter(|zxid| *zxid <= last);
        self.set_seen_changes(self.seen);
    }

    /// Takes over what a leader knows about the history, of which the local log is a prefix.
    pub(crate) fn adopt(&mut self, leader: &Lineage) {
        let theirs = LineageTracker::at_snapshot(leader.clone(), self.lineage.last());
        let own = &mut self.lineage;
        if theirs.lineage.base < own.base || theirs.lineage.differs_from(own) {
            own.base = theirs.lineage.base;
            own.spans = theirs.lineage.spans;
        }
        own.ensemble_id = leader.ensemble_id.or(own.ensemble_id);
        own.chosen_at = leader.chosen_at.max(own.chosen_at);
        own.authorship = leader.authorship;
        self.expected = theirs.expected;
    }

    pub(crate) fn set_authorship(&mut self, authorship: Authorship) {
        self.lineage.authorship = authorship;
    }

    pub(crate) fn set_ensemble_id(&mut self, id: NonZeroU64) {
        self.lineage.ensemble_id = Some(id);
    }

    /// Returns the hash of the last transaction, unless that transaction is only in a snapshot.
    pub(crate) fn last_hash(&self) -> Option<u32> {
        self.recent.back().copied()
    }

    pub(crate) fn change_hash(&self) -> Option<u32> {
        self.change.filter(|(zxid, _)| *zxid == self.lineage.last_change()).map(|(_, hash)| hash)
    }

    /// Returns whether the other history has a different transaction under a zxid of the local one. This
    /// never happens within one ensemble, whether or not the transactions were committed.
    pub(crate) fn contradicts(&self, other: &HistorySummary) -> bool {
        match self.has_last_of(other) {
            Some(is_equal) => !is_equal,
            None => self.lineage.differs_from(&other.lineage) && !mutant::on("spans-ignored"),
        }
    }

    /// Returns whether the local log has the other history's last transaction, if the hashes show that. This is
    /// better evidence than the spans, which lack a standalone writer if the logs were copied without the lineage.
    pub(super) fn has_last_of(&self, other: &HistorySummary) -> Option<bool> {
        let own = self.recent[self.recent_index(other.lineage.last())?];
        (!mutant::on("last-hash-ignored")).then_some(own == other.last_hash?)
    }

    /// Like [`LineageTracker::has_last_of`], for the other history's last change to a znode.
    pub(super) fn has_change_of(&self, other: &HistorySummary) -> Option<bool> {
        Some(self.recent[self.recent_index(other.lineage.last_change())?] == other.change_hash?)
    }

    fn recent_index(&self, zxid: Zxid) -> Option<usize> {
        let age = usize::try_from(self.lineage.last().0.checked_sub(zxid.0)?).ok()?;
        self.recent.len().checked_sub(1)?.checked_sub(age)
    }
}
