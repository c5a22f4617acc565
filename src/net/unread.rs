//! Limits the total output that waits because clients' sockets are full.
//!
//! Each connection has its own limit, but thousands of them together could exhaust the memory. While the
//! total is over the budget, the connections whose clients have stopped reading are closed, largest backlog
//! first. A client that reads is neither delayed nor disconnected, unless the total reaches a higher ceiling
//! and its own backlog is beyond what flow control allows. Meanwhile, new replies share their data: see
//! `replica::values`.
//!
//! A connection whose output is written at once never touches the budget.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;

use super::waker::{KillReason, TaskWaker};
use crate::limits::{
    FLOW_CONTROLLED_BYTES, UNREAD_OUTPUT_BYTES, UNREAD_OUTPUT_CEILING_SHARE, UNREAD_OUTPUT_SHARE,
};
use crate::types::ConnId;

/// Waiting output of a connection, in bytes, that is too little to be worth a disconnect.
const UNREAD_OUTPUT_IGNORED: usize = 16 << 10;

/// Interval between two checks while there is too much waiting output, in milliseconds.
const UNREAD_OUTPUT_CHECK_MS: u64 = 100;

/// Number of those checks without progress after which a client has stopped reading. Three seconds outlast
/// several TCP retransmissions and most pauses for garbage collection.
const STOPPED_READER_CHECKS: u32 = 30;

/// Number of those checks between two attempts to write to a full socket. The last attempt comes shortly
/// before [`STOPPED_READER_CHECKS`].
const WRITE_RETRY_CHECKS: u32 = 7;

/// The budget that the connections of both client ports share.
pub(crate) struct OutputBudget {
    limit: usize,
    ceiling: usize,
    /// Whether a task is running [`OutputBudget::enforce`]. It changes only while `state` is locked.
    is_enforcing: Arc<AtomicBool>,
    state: Mutex<BudgetState>,
}

#[derive(Default)]
struct BudgetState {
    backlogs: HashMap<ConnId, Backlog>,
    total: usize,
}

struct Backlog {
    bytes: usize,
    /// The unsent part of `bytes` that was allocated for this connection. Only it counts towards the ceiling.
    own: usize,
    /// The checks since the socket last accepted bytes. Unlike a time, this does not grow while the server
    /// itself is paused.
    idle_checks: u32,
    waker: Arc<TaskWaker>,
}

impl OutputBudget {
    /// Creates the budget of a process that may use `memory` bytes.
    pub(crate) fn new(memory: u64) -> Arc<OutputBudget> {
        let memory = usize::try_from(memory).unwrap_or(usize::MAX);
        Arc::new(OutputBudget {
            limit: (memory / UNREAD_OUTPUT_SHARE).min(UNREAD_OUTPUT_BYTES),
            ceiling: memory / UNREAD_OUTPUT_CEILING_SHARE,
            is_enforcing: Arc::default(),
            state: Mutex::default(),
        })
    }

    /// Returns a flag that is set while the total is over the budget.
    pub(crate) fn pressure(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_enforcing)
    }

    /// Sets the backlog of a connection. `has_written` is whether its socket has accepted bytes since the
    /// last call.
    pub(super) fn charge(
        self: &Arc<Self>,
        id: ConnId,
        waker: &Arc<TaskWaker>,
        bytes: usize,
        own: usize,
        has_written: bool,
    ) {
        let mut state = self.state.lock();
        let new = || Backlog { bytes: 0, own: 0, idle_checks: 0, waker: Arc::clone(waker) };
        let backlog = state.backlogs.entry(id).or_insert_with(new);
        if has_written {
            backlog.idle_checks = 0;
        }
        backlog.own = own;
        let before = std::mem::replace(&mut backlog.bytes, bytes);
        state.total = state.total - before + bytes;
        if state.total > self.limit && !self.is_enforcing.swap(true, Relaxed) {
            tokio::spawn(Arc::clone(self).enforce());
        }
    }

    /// Returns the bytes that are charged to a connection.
    pub(crate) fn backlog_of(&self, id: ConnId) -> usize {
        self.state.lock().backlogs.get(&id).map_or(0, |backlog| backlog.bytes)
    }

    pub(super) fn release(&self, id: ConnId) {
        let mut state = self.state.lock();
        state.total -= state.backlogs.remove(&id).map_or(0, |backlog| backlog.bytes);
    }

    async fn enforce(self: Arc<Self>) {
        loop {
            tokio::time::sleep(Duration::from_millis(UNREAD_OUTPUT_CHECK_MS)).await;
            let Some(closing) = self.check() else { return };
            closing.iter().for_each(|waker| waker.kill(KillReason::UnreadOutput));
        }
    }

    /// Returns the connections to close, or `None` if the total is within the budget again.
    pub(super) fn check(&self) -> Option<Vec<Arc<TaskWaker>>> {
        let mut state = self.state.lock();
        if state.total <= self.limit {
            self.is_enforcing.store(false, Relaxed);
            return None;
        }
        let (mut total, mut own) = (0, 0);
        let mut candidates = Vec::new();
        for backlog in state.backlogs.values_mut().filter(|backlog| backlog.waker.killed().is_none()) {
            backlog.idle_checks = backlog.idle_checks.saturating_add(1);
            if backlog.idle_checks.is_multiple_of(WRITE_RETRY_CHECKS) {
                // Only another attempt to write reveals slow progress: see `super::eager`.
                backlog.waker.wake();
            }
            total += backlog.bytes;
            own += backlog.own;
            let has_stopped =
                backlog.idle_checks >= STOPPED_READER_CHECKS && backlog.bytes > UNREAD_OUTPUT_IGNORED;
            if has_stopped || backlog.own > FLOW_CONTROLLED_BYTES {
                candidates.push((has_stopped, &*backlog));
            }
        }
        candidates.sort_unstable_by_key(|(has_stopped, backlog)| Reverse((*has_stopped, backlog.bytes)));
        let mut closing = Vec::new();
        for (has_stopped, backlog) in candidates {
            if (has_stopped && total > self.limit) || own > self.ceiling {
                total -= backlog.bytes;
                own -= backlog.own;
                closing.push(Arc::clone(&backlog.waker));
            }
        }
        Some(closing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns which clients are closed under a budget of 10 MiB and a ceiling of 20 MiB. Each client is
    /// given as its backlog in MiB and whether it reads.
    fn closed(clients: &[(usize, bool)], checks: u32) -> Vec<usize> {
        let budget = OutputBudget::new(160 << 20);
        let wakers: Vec<Arc<TaskWaker>> = clients.iter().map(|_| Arc::default()).collect();
        for _ in 0..checks {
            for (n, (size, reads)) in clients.iter().enumerate() {
                budget.charge(ConnId(n as u64), &wakers[n], size << 20, size << 20, *reads);
            }
            budget.check().iter().flatten().for_each(|waker| waker.kill(KillReason::UnreadOutput));
        }
        (0..clients.len()).filter(|n| wakers[*n].killed().is_some()).collect()
    }

    #[tokio::test]
    async fn only_as_many_stopped_readers_are_closed_as_necessary() {
        let clients = [(1, false), (3, false), (8, true)];
        assert_eq!(closed(&clients, 100), [1]);
        assert!(closed(&clients, STOPPED_READER_CHECKS - 1).is_empty(), "a short pause");
        assert!(closed(&[(9, false)], 100).is_empty(), "within the budget");
    }

    #[tokio::test]
    async fn a_reader_is_closed_only_above_the_ceiling_and_beyond_flow_control() {
        assert!(closed(&[(2, true); 50], 100).is_empty());
        assert_eq!(closed(&[(12, true), (15, true)], 100), [1]);
    }
}
