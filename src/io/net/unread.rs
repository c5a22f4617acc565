//! Limits the total output that waits because clients' sockets are full, and the input that is buffered meanwhile.
//!
//! Each connection has its own limit, but thousands of them together could exhaust the memory. The usual cause is a
//! saturated link, for which no client is to blame, so the server first slows down. It takes these steps as the
//! total grows:
//!
//! 1. **Throttling.** Replies refer to large values in the tree instead of copying them, and a connection takes
//!    further requests only while its socket has accepted nearly all of its output. Each connection then holds
//!    about one reply.
//! 2. **Queuing.** When the allowance is exhausted, requests with large replies wait for their turn, in the order
//!    of their arrival. Pings and small requests of other connections do not wait. Replies always have some room
//!    of their own, because watch events can fill the allowance for minutes. Throttling alone is not enough: one
//!    listing or multi-read for each of thousands of clients exceeds the memory of a nearly full member.
//! 3. **Closing stalled connections.** A client that has stopped reading looks just like one whose packets are being
//!    lost on a congested link. Both are therefore left alone, unless they hold so much of the allowance, or of
//!    the room for replies, that the queue could hardly advance.
//! 4. **Closing other connections.** Watch events cannot be slowed down. Above a ceiling, the connections with the
//!    largest backlogs of events are closed, stalled ones first. So are those with more replies than flow control
//!    allows.
//!
//! A connection whose output is written at once is never charged to the budget.

use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::waker::{KillReason, TaskWaker};
use crate::limits::{FLOW_CONTROLLED_BYTES, OUTGOING_CHUNK_BYTES, OUTGOING_HIGH_WATER};
use crate::types::ConnId;
use crate::types::capacity::OutputAllowance;

/// The bytes that a throttled connection reads, buffers and copies from a long reply at a time.
pub(super) const THROTTLED_BYTES: usize = 8 << 10;

/// Throttling begins at a quarter of the allowance, or at this many bytes if that is less.
const THROTTLING_FROM_BYTES: usize = 64 << 20;

/// Replies may always take a quarter of the allowance, or this many bytes if that is less.
const MIN_REPLY_ROOM_BYTES: usize = 48 << 20;

/// The two results of [`OutputBudget::unsent_limit`]. The smaller one costs a client that is 20 ms away about a
/// fifth of its throughput for large pipelined reads.
const SCARCE_UNSENT_BYTES: u32 = 128 << 10;
const AMPLE_UNSENT_BYTES: u32 = 2 << 20;

/// Interval between two checks while connections are throttled.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Number of those checks without progress after which a connection has stalled. Three seconds outlast several TCP
/// retransmissions and most pauses for garbage collection.
const STALLED_CHECKS: u32 = 30;

/// How far the waiting output has filled the allowance.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum OutputLevel {
    #[default]
    Low,
    Throttled,
    /// Like `Throttled`, and requests with large replies have to queue.
    Exhausted,
}

/// The budget that the connections of both client ports share.
pub(crate) struct OutputBudget {
    /// Both flags change only while `state` is locked.
    is_throttling: Arc<AtomicBool>,
    is_exhausted: AtomicBool,
    throttling_began: Notify,
    state: Mutex<BudgetState>,
}

struct BudgetState {
    allowance: OutputAllowance,
    backlogs: HashMap<ConnId, BudgetEntry>,
    total: BacklogSize,
    queue: VecDeque<QueuedRequest>,
}

/// The memory of what is waiting on a connection, in bytes.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct BacklogSize {
    pub replies: usize,
    /// The data in the tree to which the replies refer.
    pub shared: usize,
    pub events: usize,
    pub input: usize,
}

impl BacklogSize {
    /// Returns the memory that was allocated for the connection.
    fn own(self) -> usize {
        self.replies + self.events + self.input
    }

    fn output(self) -> usize {
        self.replies + self.shared + self.events
    }

    /// Returns what the replies count towards the allowance. Shared data takes memory only once its znode has changed.
    /// That is not tracked, but it shows in the size of the process.
    fn counted_replies(self, allowance: OutputAllowance) -> usize {
        if allowance.is_critical { self.replies + self.shared } else { self.replies }
    }

    fn replace(&mut self, before: BacklogSize, after: BacklogSize) {
        self.replies = self.replies - before.replies + after.replies;
        self.shared = self.shared - before.shared + after.shared;
        self.events = self.events - before.events + after.events;
        self.input = self.input - before.input + after.input;
    }
}

struct BudgetEntry {
    size: BacklogSize,
    /// The checks since the socket last accepted bytes. Unlike a time, this does not grow while the server
    /// itself is paused.
    idle_checks: u32,
    waker: Arc<TaskWaker>,
}

impl BudgetEntry {
    fn has_stalled(&self) -> bool {
        self.idle_checks >= STALLED_CHECKS
    }
}

struct QueuedRequest {
    reply_bytes: usize,
    is_granted: Weak<AtomicBool>,
    waker: Arc<TaskWaker>,
}

/// A request's position in the queue. Dropping it leaves the queue.
pub(super) struct QueueTicket(Arc<AtomicBool>);

impl QueueTicket {
    pub(super) fn is_granted(&self) -> bool {
        self.0.load(Relaxed)
    }
}

/// A connection's entry in the budget. Dropping it releases what was charged.
pub(super) struct BudgetAccount {
    budget: Arc<OutputBudget>,
    id: ConnId,
}

impl BudgetAccount {
    /// Sets the connection's backlog. Unless it `has_progressed` now and then, it counts as stalled.
    pub(super) fn charge(&self, size: BacklogSize, has_progressed: bool) {
        let mut state = self.budget.state.lock();
        // The entry is missing if the budget has closed the connection.
        let Some(backlog) = state.backlogs.get_mut(&self.id) else { return };
        if has_progressed {
            backlog.idle_checks = 0;
        }
        let before = std::mem::replace(&mut backlog.size, size);
        state.total.replace(before, size);
        // The events of many watchers can outgrow the reserve between two checks.
        state.limit_events();
        self.budget.raise_level(&state);
    }

    /// Returns how much more input all connections may buffer. Input may take half of the allowance however much
    /// output is waiting, because it shows which clients are alive.
    pub(super) fn input_room(&self) -> usize {
        let state = self.budget.state.lock();
        (state.allowance.bytes / 2).saturating_sub(state.total.input)
    }
}

impl Drop for BudgetAccount {
    fn drop(&mut self) {
        self.budget.state.lock().remove(self.id);
    }
}

impl OutputBudget {
    pub(crate) fn new(allowance: OutputAllowance) -> Arc<OutputBudget> {
        let state = BudgetState {
            allowance,
            backlogs: HashMap::new(),
            total: BacklogSize::default(),
            queue: VecDeque::new(),
        };
        Arc::new(OutputBudget {
            is_throttling: Arc::default(),
            is_exhausted: AtomicBool::new(false),
            throttling_began: Notify::new(),
            state: Mutex::new(state),
        })
    }

    pub(crate) fn set_allowance(&self, allowance: OutputAllowance) {
        self.state.lock().allowance = allowance;
    }

    /// Returns the output that a new socket, one of `connections`, accepts beyond what it can send now, in bytes
    /// (`TCP_NOTSENT_LOWAT`, which Linux has since 3.12). A port's sockets with the larger limit hold at most a quarter of
    /// the ceiling together.
    ///
    /// Without a limit, a paused reader holds up to 4 MiB in the kernel, which cgroup v2 charges to the server, but
    /// which this budget cannot see. `SO_SNDBUF` would also limit the bytes in flight.
    pub(super) fn unsent_limit(&self, connections: usize) -> u32 {
        let affordable = self.state.lock().allowance.ceiling / 4 / AMPLE_UNSENT_BYTES as usize;
        if connections <= affordable { AMPLE_UNSENT_BYTES } else { SCARCE_UNSENT_BYTES }
    }

    /// Returns the memory of the waiting output and input, in bytes.
    pub(crate) fn used(&self) -> usize {
        self.state.lock().total.own()
    }

    /// Returns a flag that is set while connections are throttled.
    pub(crate) fn pressure(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_throttling)
    }

    #[inline]
    pub(super) fn level(&self) -> OutputLevel {
        if !self.is_throttling.load(Relaxed) {
            OutputLevel::Low
        } else if self.is_exhausted.load(Relaxed) {
            OutputLevel::Exhausted
        } else {
            OutputLevel::Throttled
        }
    }

    /// Returns how many bytes of a long reply a connection may copy into its own buffer.
    #[inline]
    pub(crate) fn chunk_bytes(&self) -> usize {
        if self.is_throttling.load(Relaxed) { THROTTLED_BYTES } else { OUTGOING_CHUNK_BYTES }
    }

    pub(super) fn open_account(self: &Arc<Self>, id: ConnId, waker: &Arc<TaskWaker>) -> BudgetAccount {
        let backlog = BudgetEntry { size: BacklogSize::default(), idle_checks: 0, waker: Arc::clone(waker) };
        let earlier = self.state.lock().backlogs.insert(id, backlog);
        assert!(earlier.is_none(), "a connection has only one account");
        BudgetAccount { budget: Arc::clone(self), id }
    }

    /// Queues a request. The connection is woken when it is its turn.
    pub(super) fn enqueue(&self, waker: &Arc<TaskWaker>, reply_bytes: usize) -> QueueTicket {
        let ticket = QueueTicket(Arc::default());
        let mut state = self.state.lock();
        state.queue.push_back(QueuedRequest {
            reply_bytes,
            is_granted: Arc::downgrade(&ticket.0),
            waker: Arc::clone(waker),
        });
        self.raise_level(&state);
        ticket
    }

    /// Returns the output that is charged to a connection, in bytes.
    pub(crate) fn backlog_of(&self, id: ConnId) -> usize {
        self.state.lock().backlogs.get(&id).map_or(0, |backlog| backlog.size.output())
    }

    /// Only [`OutputBudget::check`] lowers the level, so that it does not change with every write.
    fn raise_level(&self, state: &BudgetState) {
        let level = state.level();
        if level == OutputLevel::Exhausted {
            self.is_exhausted.store(true, Relaxed);
        }
        if level != OutputLevel::Low && !self.is_throttling.swap(true, Relaxed) {
            self.throttling_began.notify_one();
        }
    }

    /// Checks the budget whenever connections are throttled. This runs for as long as the server does.
    pub(crate) async fn enforce(self: Arc<Self>) {
        loop {
            self.throttling_began.notified().await;
            while self.level() != OutputLevel::Low {
                tokio::time::sleep(CHECK_INTERVAL).await;
                self.check();
            }
        }
    }

    /// Closes connections if necessary, advances the queue, and updates the level.
    pub(super) fn check(&self) {
        let mut state = self.state.lock();
        for backlog in state.backlogs.values_mut() {
            backlog.idle_checks = backlog.idle_checks.saturating_add(1);
        }
        let allowance = state.allowance;
        state.limit_stalled(allowance.bytes, |size| {
            size.counted_replies(allowance) + size.events + size.input
        });
        if !state.queue.is_empty() {
            let room = state.reply_room();
            state.limit_stalled(room, |size| size.counted_replies(allowance));
        }
        state.limit_events();
        state.limit_replies();
        state.advance_queue();
        let level = state.level();
        self.is_exhausted.store(level == OutputLevel::Exhausted, Relaxed);
        self.is_throttling.store(level != OutputLevel::Low, Relaxed);
    }
}

impl BudgetState {
    fn remove(&mut self, id: ConnId) -> Option<BudgetEntry> {
        self.backlogs.remove(&id).inspect(|backlog| self.total.replace(backlog.size, BacklogSize::default()))
    }

    fn level(&self) -> OutputLevel {
        if self.total.counted_replies(self.allowance) > self.reply_room() || !self.queue.is_empty() {
            OutputLevel::Exhausted
        } else if self.total.output() > (self.allowance.bytes / 4).min(THROTTLING_FROM_BYTES) {
            OutputLevel::Throttled
        } else {
            OutputLevel::Low
        }
    }

    /// Returns the bytes that replies may take.
    fn reply_room(&self) -> usize {
        let unused = self.allowance.bytes.saturating_sub(self.total.events + self.total.input);
        unused.max((self.allowance.bytes / 4).min(MIN_REPLY_ROOM_BYTES))
    }

    /// Lets as many requests proceed as there is room for their replies.
    fn advance_queue(&mut self) {
        let mut used = self.total.counted_replies(self.allowance);
        while used <= self.reply_room()
            && let Some(request) = self.queue.pop_front()
        {
            if let Some(is_granted) = request.is_granted.upgrade() {
                used += request.reply_bytes;
                is_granted.store(true, Relaxed);
                request.waker.wake();
            }
        }
    }

    /// If stalled connections hold seven eighths of `room`, closes them until they hold half.
    fn limit_stalled(&mut self, room: usize, bytes: impl Fn(BacklogSize) -> usize) {
        let stalled = |backlog: &BudgetEntry| if backlog.has_stalled() { bytes(backlog.size) } else { 0 };
        let held: usize = self.backlogs.values().map(stalled).sum();
        if held > room / 8 * 7 {
            self.close_largest(held - room / 2, stalled);
        }
    }

    /// Closes watchers above the ceiling. Events may always take a quarter of it, so that readers in a crowd are not
    /// closed for a few events each.
    fn limit_events(&mut self) {
        let ceiling = self.allowance.ceiling;
        let room = ceiling.saturating_sub(self.total.replies + self.total.input).max(ceiling / 4);
        if self.total.events > room {
            // Freeing a little more keeps the next event from sorting all connections again.
            self.close_largest(self.total.events - room / 16 * 15, |backlog| backlog.size.events);
        }
    }

    /// Above the ceiling, closes stalled connections and those whose replies are larger than the queue expected.
    fn limit_replies(&mut self) {
        let Some(excess) = self.total.own().checked_sub(self.allowance.ceiling) else { return };
        let flow_controlled =
            if self.allowance.is_critical { OUTGOING_HIGH_WATER } else { FLOW_CONTROLLED_BYTES };
        self.close_largest(excess, |backlog| {
            if backlog.has_stalled() || backlog.size.replies > flow_controlled {
                backlog.size.own()
            } else {
                0
            }
        });
    }

    /// Closes connections until their `bytes` add up to `excess`: stalled ones first, and then by size.
    fn close_largest(&mut self, mut excess: usize, bytes: impl Fn(&BudgetEntry) -> usize) {
        let all = self.backlogs.iter().map(|(id, backlog)| (backlog.has_stalled(), bytes(backlog), *id));
        let mut candidates: BinaryHeap<_> = all.filter(|(_, bytes, _)| *bytes > 0).collect();
        while excess > 0
            && let Some((_, bytes, id)) = candidates.pop()
            && let Some(backlog) = self.remove(id)
        {
            excess = excess.saturating_sub(bytes);
            backlog.waker.kill(KillReason::UnreadOutput);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALLOWANCE: OutputAllowance =
        OutputAllowance { bytes: 10 << 20, ceiling: 20 << 20, is_critical: false };

    fn replies(mebibytes: usize) -> BacklogSize {
        BacklogSize { replies: mebibytes << 20, ..BacklogSize::default() }
    }

    fn events(mebibytes: usize) -> BacklogSize {
        BacklogSize { events: mebibytes << 20, ..BacklogSize::default() }
    }

    /// Returns which clients are closed. Each is given as its backlog and whether it reads.
    fn closed(allowance: OutputAllowance, clients: &[(BacklogSize, bool)], checks: u32) -> Vec<usize> {
        let budget = OutputBudget::new(allowance);
        let wakers: Vec<Arc<TaskWaker>> = clients.iter().map(|_| Arc::default()).collect();
        let accounts: Vec<_> =
            wakers.iter().zip(0..).map(|(waker, n)| budget.open_account(ConnId(n), waker)).collect();
        let charge = || {
            accounts.iter().zip(clients).for_each(|(account, (size, reads))| account.charge(*size, *reads))
        };
        charge();
        for _ in 0..checks {
            budget.check();
            charge();
        }
        drop(accounts);
        assert_eq!(budget.used(), 0);
        (0..clients.len()).filter(|n| wakers[*n].killed().is_some()).collect()
    }

    #[test]
    fn only_as_many_sockets_get_the_larger_limit_as_the_memory_affords() {
        let budget = OutputBudget::new(ALLOWANCE);
        assert_eq!([1, 2, 3, 100_000].map(|open| budget.unsent_limit(open) >> 10), [2048, 2048, 128, 128]);
    }

    #[test]
    fn stalled_connections_are_closed_only_if_they_would_block_the_queue() {
        let clients = [(replies(2), false), (replies(7), false), (replies(8), true)];
        assert_eq!(closed(ALLOWANCE, &clients, 100), [1]);
        assert!(closed(ALLOWANCE, &clients, STALLED_CHECKS - 1).is_empty(), "a short pause");
        assert!(closed(ALLOWANCE, &clients[1..], 100).is_empty(), "the readers make room in time");
    }

    #[test]
    fn shared_data_counts_only_while_the_process_is_too_large() {
        let clients = [(BacklogSize { replies: 100, shared: 50 << 20, ..replies(0) }, false)];
        assert!(closed(ALLOWANCE, &clients, 100).is_empty());
        assert_eq!(closed(OutputAllowance { is_critical: true, ..ALLOWANCE }, &clients, 100), [0]);
    }

    #[test]
    fn a_reader_is_closed_only_above_the_ceiling_and_beyond_flow_control() {
        assert!(closed(ALLOWANCE, &[(BacklogSize { events: 1000, ..replies(2) }, true); 50], 100).is_empty());
        assert_eq!(closed(ALLOWANCE, &[(replies(12), true), (replies(15), true)], 100), [1]);
    }

    #[test]
    fn the_largest_backlogs_of_events_are_closed_as_soon_as_they_reach_the_ceiling() {
        assert!(closed(ALLOWANCE, &[(events(1), true); 20], 100).is_empty());
        assert_eq!(closed(ALLOWANCE, &[(events(1), true); 21], 0).len(), 3);
        assert_eq!(closed(ALLOWANCE, &[(replies(12), true), (events(6), true), (events(3), true)], 0), [1]);
    }

    #[test]
    fn events_and_input_do_not_stop_the_queue_and_neither_does_a_stalled_reply() {
        let budget = OutputBudget::new(ALLOWANCE);
        let [watcher, stalled, reader] = [(); 3].map(|()| Arc::<TaskWaker>::default());
        let watching = budget.open_account(ConnId(1), &watcher);
        let read_slowly = |checks: u32| {
            for _ in 0..checks {
                watching.charge(BacklogSize { input: 4 << 20, ..events(11) }, true);
                budget.check();
            }
        };
        read_slowly(1);
        assert_eq!((budget.level(), watching.input_room()), (OutputLevel::Throttled, 1 << 20));
        let stalling = budget.open_account(ConnId(2), &stalled);
        stalling.charge(replies(3), true);
        let ticket = budget.enqueue(&reader, 10_000);
        read_slowly(STALLED_CHECKS - 1);
        assert!(!ticket.is_granted());
        read_slowly(1);
        assert!(ticket.is_granted() && stalled.killed().is_some() && watcher.killed().is_none());
    }

    #[test]
    fn queued_requests_proceed_in_order_as_output_drains() {
        let budget = OutputBudget::new(ALLOWANCE);
        let waker = Arc::default();
        let account = budget.open_account(ConnId(1), &waker);
        account.charge(replies(3), true);
        assert_eq!(budget.level(), OutputLevel::Throttled);
        account.charge(replies(11), true);
        assert_eq!(budget.level(), OutputLevel::Exhausted);
        drop(budget.enqueue(&waker, 6 << 20));
        let tickets = [(); 3].map(|()| budget.enqueue(&waker, 6 << 20));
        let granted = || {
            budget.check();
            (tickets.each_ref().map(QueueTicket::is_granted), budget.level())
        };
        assert_eq!(granted(), ([false; 3], OutputLevel::Exhausted));
        drop(account);
        assert_eq!(granted(), ([true, true, false], OutputLevel::Exhausted));
        assert_eq!(granted(), ([true; 3], OutputLevel::Low));
    }
}
