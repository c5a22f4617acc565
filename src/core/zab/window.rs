//! An in-memory window of the most recently committed transactions (ZooKeeper's `ZKDatabase.committedLog`).
//!
//! A learner that lags only slightly is synchronized from the window instead of with a snapshot. Followers
//! keep a window too, because they may become the next leader.
//!
//! # Invariants
//!
//! * The transactions in the window are contiguous, and the last one is the last committed transaction.
//! * The window is bounded both in number of transactions and in bytes. The oldest transactions are evicted
//!   first.

use super::types::Proposal;
use crate::limits::WINDOW_BYTES;
use crate::types::{Zxid, mutant};
use std::collections::VecDeque;

/// Whether `next` can come directly after `last` in a history.
///
/// It must have the next counter in the same epoch, or counter 1 in a later epoch. Counter 0 is reserved for
/// NEWLEADER and never appears in a log.
pub(crate) fn follows(last: Zxid, next: Zxid) -> bool {
    last.next() == Some(next) || (next.epoch() > last.epoch() && next.counter() == 1)
}

/// The most recently committed transactions.
#[derive(Clone, Debug)]
pub struct CommitWindow {
    limit: usize,
    entries: VecDeque<Proposal>,
    bytes: usize,
    end: Zxid,
}

impl CommitWindow {
    /// Creates a window of at most `limit` transactions (`commitLogCount`) for a history whose last zxid is
    /// `end`.
    ///
    /// `entries` are the last transactions of that history, oldest first. Only those that lead up to `end`
    /// without a gap are kept.
    pub fn new(limit: usize, end: Zxid, entries: Vec<Proposal>) -> CommitWindow {
        let mut window = CommitWindow { limit, entries: VecDeque::new(), bytes: 0, end: Zxid::ZERO };
        for entry in entries {
            window.push(entry);
        }
        if window.end != end {
            window.clear();
        }
        window.end = end;
        window
    }

    /// Appends the next committed transaction. If there is a gap before it, the older transactions are
    /// dropped, so that a learner is never sent a history with a gap.
    pub(crate) fn push(&mut self, entry: Proposal) {
        if !self.entries.is_empty() && !follows(self.end, entry.zxid) && !mutant::on("window-hole") {
            self.clear();
        }
        self.end = entry.zxid;
        self.bytes += entry.bytes.len();
        self.entries.push_back(entry);
        while self.entries.len() > self.limit || self.bytes > WINDOW_BYTES {
            let Some(oldest) = self.entries.pop_front() else { return };
            self.bytes -= oldest.bytes.len();
        }
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    /// The last committed transaction.
    pub(crate) fn end(&self) -> Zxid {
        self.end
    }

    /// The first transaction in the window, or the last committed transaction if the window is empty.
    pub(crate) fn start(&self) -> Zxid {
        self.entries.front().map_or(self.end, |p| p.zxid)
    }

    /// The maximum number of transactions in the window.
    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// The transactions after `zxid`, oldest first.
    pub(crate) fn after(&self, zxid: Zxid) -> impl Iterator<Item = &Proposal> {
        self.entries.range(self.entries.partition_point(|p| p.zxid <= zxid)..)
    }

    /// Returns the last transaction before `zxid`, and the first one at or after it.
    pub(crate) fn around(&self, zxid: Zxid) -> (Option<Zxid>, Option<Zxid>) {
        let at = self.entries.partition_point(|p| p.zxid < zxid);
        let before = at.checked_sub(1).and_then(|i| self.entries.get(i));
        (before.map(|p| p.zxid), self.entries.get(at).map(|p| p.zxid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn entry(epoch: u32, counter: u32) -> Proposal {
        Proposal { zxid: Zxid::new(epoch, counter), bytes: Bytes::from_static(b"0123456789") }
    }

    fn zxids(window: &CommitWindow, after: Zxid) -> Vec<Zxid> {
        window.after(after).map(|p| p.zxid).collect()
    }

    #[test]
    fn the_oldest_go_first_and_the_end_is_the_last_committed() {
        let mut w = CommitWindow::new(3, Zxid::new(1, 2), vec![entry(1, 1), entry(1, 2)]);
        for counter in 3..=5 {
            w.push(entry(1, counter));
        }
        assert_eq!((w.start(), w.end()), (Zxid::new(1, 3), Zxid::new(1, 5)));
        assert_eq!(zxids(&w, Zxid::new(1, 4)), [Zxid::new(1, 5)]);
        assert_eq!(w.around(Zxid::new(1, 4)), (Some(Zxid::new(1, 3)), Some(Zxid::new(1, 4))));
        assert_eq!(w.around(Zxid::new(2, 0)), (Some(Zxid::new(1, 5)), None));
    }

    #[test]
    fn the_window_never_contains_a_gap() {
        let mut w = CommitWindow::new(9, Zxid::new(1, 2), vec![entry(1, 1), entry(1, 2)]);
        w.push(entry(1, 4));
        assert_eq!(zxids(&w, Zxid::ZERO), [Zxid::new(1, 4)]);
        w.push(entry(2, 1));
        assert_eq!(w.start(), Zxid::new(1, 4), "a new epoch is not a gap");
        let w = CommitWindow::new(9, Zxid::new(1, 7), vec![entry(1, 1), entry(1, 2)]);
        assert_eq!(
            (w.start(), w.end()),
            (Zxid::new(1, 7), Zxid::new(1, 7)),
            "the entries do not reach the end of the history"
        );
    }

    #[test]
    fn large_transactions_leave_earlier() {
        let large =
            |counter| Proposal { zxid: Zxid::new(1, counter), bytes: Bytes::from(vec![0; WINDOW_BYTES / 2]) };
        let mut w = CommitWindow::new(500, Zxid::ZERO, Vec::new());
        for counter in 1..=4 {
            w.push(large(counter));
        }
        assert_eq!(w.start(), Zxid::new(1, 3));
    }
}
