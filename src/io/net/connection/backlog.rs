//! What a connection keeps while it is [backlogged](super::backlogged).

use std::collections::VecDeque;
use std::pin::Pin;

use tokio::time::Sleep;

use crate::net::unread::BudgetAccount;

/// Maximum input that one connection buffers, in bytes. kazoo may send a whole batch of large writes before it reads.
pub(in crate::net) const MAX_INPUT_BYTES: usize = 64 << 20;

/// The input that a connection may buffer even if the budget has no room, in bytes. It holds 85 pings.
const MIN_INPUT_BYTES: usize = 1 << 10;

/// The state that a connection has only while output or buffered input is waiting.
#[derive(Default)]
pub(super) struct Backlog {
    /// The input that follows `Connection::leftover`, in chunks of at most one read.
    input: VecDeque<Vec<u8>>,
    input_bytes: usize,
    /// An upper bound on the part of the unsent output that consists of watch events.
    pub event_bytes: usize,
    pub retry: Option<Pin<Box<Sleep>>>,
    pub account: Option<BudgetAccount>,
}

impl Backlog {
    pub(super) fn input_bytes(&self) -> usize {
        self.input_bytes
    }

    /// Moves buffered input to `into`, and returns its size. The rest stays here, where it is charged to the budget.
    pub(super) fn take_input(&mut self, into: &mut [u8]) -> Option<usize> {
        let chunk = self.input.pop_front()?;
        let (taken, rest) = chunk.split_at(into.len().min(chunk.len()));
        into[..taken.len()].copy_from_slice(taken);
        if !rest.is_empty() {
            self.input.push_front(rest.to_vec());
        }
        self.input_bytes -= taken.len();
        Some(taken.len())
    }

    pub(super) fn push_input(&mut self, bytes: &[u8]) {
        self.input_bytes += bytes.len();
        match self.input.back_mut() {
            // An allocation for each ping would take several times the memory that is charged.
            Some(last) if last.len() + bytes.len() <= MIN_INPUT_BYTES => last.extend_from_slice(bytes),
            _ => self.input.push_back(bytes.to_vec()),
        }
    }

    pub(super) fn input_room(&self) -> usize {
        let in_budget = self.account.as_ref().map_or(usize::MAX, BudgetAccount::input_room);
        in_budget
            .max(MIN_INPUT_BYTES.saturating_sub(self.input_bytes))
            .min(MAX_INPUT_BYTES - self.input_bytes)
    }
}
