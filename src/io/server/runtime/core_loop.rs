//! The core loop, which feeds messages to the state machine and dispatches its output.
//!
//! The [`executor`](super::executor) decides which thread runs the loop. One iteration handles one batch:
//!
//! 1. Take all messages from the inbox and handle them for up to
//!    [`CORE_BUDGET_MS`](crate::limits::CORE_BUDGET_MS). The rest goes to the backlog.
//! 2. If the state machine's timeout is due, let it do one bounded step of work.
//! 3. Flush the output: first packets for other members, then disk operations, then replies to clients.
//!
//! The time limit ensures that pings, proposals, acknowledgments and replies keep flowing under any load. The
//! state machine is given one timestamp for many messages, and each connection with new output is woken once
//! per batch. If there are only a few such connections, the loop writes to their sockets itself, which saves
//! a synchronous client a thread switch.
//!
//! # Invariants
//!
//! * The loop does not sleep while messages are left or work is due. It checks its inbox between any two
//!   steps of long-running work.
//! * Packets for other members are sent before the local disk receives the batch, so that all members sync
//!   their logs in parallel.
//! * Disk operations are executed in the order in which the state machine produced them.
//! * The loop blocks on the disk only on the core thread of a standalone server, and only if the disk thread
//!   has nothing left to write. Blocking delays nothing there, because every request that reaches a
//!   standalone server's loop depends on the disk anyway.
//! * After a storage failure nothing is served. All connections are closed, and writes that were not durable
//!   get no reply.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tracing::error;

use super::batch_timing::BatchTiming;
use super::disk_thread::{DiskService, DiskWork};
use super::executor::{EventLoop, LoopThread};
use super::lanes::{MessageLanes, TimeSlice};
use super::log_activity::update_storage_state;
use super::message::CoreMessage;
use super::queue::{Queue, TakeOutcome};
use super::snapshot_service::{PendingRestore, RestoreError, RestoreOutcome, SnapshotCause};
use super::state::ServerState;
use super::state_machine::StateMachine;
use super::throttle::RequestThrottle;
use super::watchdog::Watchdog;
use crate::disk::Disk;
use crate::limits::{CORE_TICK_MS, WOKEN_AT_ONCE};
use crate::metrics::{Metrics, Step};
use crate::net::{KillReason, LargeGuard};
use crate::os::clock;
use crate::replica::{Conn, DiskDone, DiskOp, StorageState};
use crate::types::{Instant, Now};

/// Maximum number of transactions that the core thread of a standalone server writes to the log itself.
/// Larger batches go to the disk thread.
///
/// The value is the default of `globalOutstandingLimit`. Normally, therefore, all requests that arrive while
/// the core waits for the disk form one batch, and no handover between threads is needed.
const WRITTEN_BY_CORE: usize = 1000;

/// Maximum number of connections to which the core thread writes replies itself after a batch. This saves a
/// thread switch for each of a few synchronous clients. If more connections have replies, the network threads
/// write them.
const SENT_BY_CORE: usize = 16;

/// The state machine, and the handles through which the core loop reaches other threads.
pub(crate) struct Core<M, D: Disk> {
    pub machine: M,
    /// Incoming messages.
    pub inbox: Arc<Queue<CoreMessage>>,
    pub disk: Arc<DiskService<D>>,
    /// The snapshot thread's inbox. Pushing an item requests a snapshot.
    pub snapshots: Arc<Queue<SnapshotCause>>,
    /// Set while messages or committed transactions are left over for the next batch. The snapshot thread
    /// then yields to the core loop.
    pub behind: Arc<AtomicBool>,
    /// All client input passes through the throttle before it reaches the state machine.
    pub throttle: RequestThrottle,
    /// The serving state, which the loop changes during a restore and after a fatal error.
    pub state: Arc<ServerState>,
    pub metrics: Arc<Metrics>,
    /// Sends keep-alive notifications to the service manager's watchdog.
    pub watchdog: Watchdog,
    /// Called at most once, with the reason, when the server cannot continue.
    pub on_failure: Box<dyn FnMut(String) + Send>,
}

/// The core loop and the state that it keeps between batches.
pub(crate) struct CoreLoop<M, D: Disk> {
    core: Core<M, D>,
    timing: BatchTiming,
    /// Reusable buffer for the messages taken from the inbox.
    batch: Vec<CoreMessage>,
    /// Messages left over from earlier batches.
    backlog: MessageLanes,
    ops: Vec<DiskOp>,
    /// Reusable buffer for passing `ops` to the disk thread.
    work: Vec<DiskWork<D>>,
    /// Number of transactions that were passed to the disk and are not written yet. The value is meaningful
    /// only on a standalone server. On an ensemble member it also counts disk operations other than appends,
    /// and it counts appends that were dropped unwritten while they waited for disk space.
    unwritten: u64,
    /// Connections that have new output and have not been woken yet.
    dirty_conns: Vec<Arc<Conn>>,
    /// Shares of the large-request budget. Each is released once its connection has no request in flight.
    large_requests: Vec<(Arc<Conn>, LargeGuard)>,
    storage: StorageState,
    /// A restore that is waiting for the requests in flight to complete.
    restoring: Option<Box<PendingRestore>>,
    /// Whether the inbox is closed and empty.
    closed: bool,
    /// Whether `CoreMessage::Finish` has been received.
    finishing: bool,
    failed: bool,
}

impl<M: StateMachine, D: Disk> CoreLoop<M, D> {
    /// Creates the loop and flushes the state machine's initial output.
    pub(crate) fn new(core: Core<M, D>) -> CoreLoop<M, D> {
        let timing = BatchTiming::new(Arc::clone(&core.metrics), core.machine.replica().last_proposed());
        let mut first = CoreLoop {
            core,
            timing,
            batch: Vec::new(),
            backlog: MessageLanes::default(),
            ops: Vec::new(),
            work: Vec::new(),
            unwritten: 0,
            dirty_conns: Vec::new(),
            large_requests: Vec::new(),
            storage: StorageState::Good,
            restoring: None,
            closed: false,
            finishing: false,
            failed: false,
        };
        first.flush_outputs(LoopThread::Submitter);
        first
    }

    /// Handles messages until the time slice is used up, and returns how many were handled. The rest of
    /// `batch` is moved to the backlog.
    fn handle_messages(&mut self, batch: &mut Vec<CoreMessage>, now: Now) -> usize {
        let mut handled = 0;
        let mut messages = batch.drain(..);
        if self.backlog.is_empty() {
            // Common case: with no backlog, handle the messages in arrival order without sorting them into
            // the backlog's two lanes (one for other members and the disk, one for clients).
            let budget = TimeSlice::new(now.mono);
            while let Some(message) = messages.next() {
                self.handle(message, &budget, now);
                handled += 1;
                if messages.len() > 0 && budget.is_spent() {
                    break;
                }
            }
            messages.for_each(|message| self.backlog.push(message));
        } else {
            // New messages must not overtake the backlog. Each lane gets half of the time slice, and the
            // ensemble lane goes first.
            messages.for_each(|message| self.backlog.push(message));
            handled += self.process_lane(now, MessageLanes::pop_ensemble);
            handled += self.process_lane(clock::now(), MessageLanes::pop_client);
        }
        handled
    }

    /// Handles messages from one lane for up to half a time slice, and returns how many were handled.
    fn process_lane(&mut self, now: Now, next: fn(&mut MessageLanes) -> Option<CoreMessage>) -> usize {
        let mut handled = 0;
        let budget = TimeSlice::half(now.mono);
        while let Some(message) = next(&mut self.backlog) {
            self.handle(message, &budget, now);
            handled += 1;
            if budget.is_spent() {
                break;
            }
        }
        handled
    }

    fn handle(&mut self, message: CoreMessage, budget: &TimeSlice, now: Now) {
        let machine = &mut self.core.machine;
        match message {
            CoreMessage::Input(input) => self.core.throttle.offer(machine, input, now),
            CoreMessage::Large(conn, guard) => self.large_requests.push((conn, guard)),
            CoreMessage::Member(input) => machine.handle_member(input, now),
            CoreMessage::Packets { link, packets, charge } => {
                let mut packets = packets.into_iter();
                machine.handle_packets(link, &mut packets, budget, now);
                if packets.len() > 0 {
                    // The time slice ran out. The remaining packets keep `charge`, the permit for the buffer
                    // space that they occupy, so the link cannot read further ahead.
                    let packets = packets.collect();
                    self.backlog.put_back(CoreMessage::Packets { link, packets, charge });
                }
            }
            CoreMessage::Disk(answers) => self.handle_disk(answers, now),
            CoreMessage::Restore(restoring) if !M::SUPPORTS_RESTORE => {
                drop(restoring.refuse(RestoreError::EnsembleMember));
            }
            CoreMessage::Restore(restoring) => {
                // Close all connections and admit no new ones. The restore runs once the requests in flight
                // have completed.
                self.core.state.set_restoring(true);
                self.restoring = Some(restoring);
            }
            CoreMessage::Finish => self.finishing = true,
        }
    }

    fn handle_disk(&mut self, answers: Vec<DiskDone>, now: Now) {
        for answer in answers {
            let mut state = None;
            let mut failure = None;
            match &answer {
                DiskDone::Logged { snapshot_due, state: is, written, .. } => {
                    state = Some(*is);
                    self.unwritten = self.unwritten.saturating_sub(written.0);
                    if *snapshot_due {
                        self.core.snapshots.push(SnapshotCause::Due);
                    }
                }
                DiskDone::Failed(why) => failure = Some(why.clone()),
                _ => {}
            }
            self.core.machine.handle_disk(answer, now);
            if let Some(state) = state {
                update_storage_state(&mut self.storage, state, M::ON_LOW_SPACE);
            }
            if let Some(why) = failure {
                self.fail(&why);
            }
        }
    }

    /// Stops serving after a fatal error and requests a shutdown. Only the first call has an effect.
    fn fail(&mut self, why: &str) {
        if !std::mem::replace(&mut self.failed, true) {
            self.core.metrics.unrecoverable_error_count.inc();
            error!("{why}");
            error!("writes can no longer be made durable; {}", M::ON_FAILURE);
            self.core.state.stop();
            self.core.state.listeners().kill_all(KillReason::NotServing);
            (self.core.on_failure)(why.to_owned());
        }
    }

    /// Dispatches the state machine's output to other members, to the disk and to client connections.
    fn flush_outputs(&mut self, caller: LoopThread) {
        // If this thread writes the log itself (`append_now`), the completed writes make room in the
        // throttle, which can then admit more writes. Repeat until no operations are left, or until the
        // remaining ones have to go to the disk thread.
        loop {
            if let Err(why) = self.core.machine.take_disk_ops(&mut self.ops) {
                // Dropping the operations ensures that they are never acknowledged.
                self.ops.clear();
                self.fail(&why.to_string());
            }
            self.timing.record_dispatch();
            if self.ops.is_empty() || !self.append_now(caller) {
                break;
            }
        }
        if !self.ops.is_empty() {
            let now = clock::mono();
            self.unwritten += self.ops.len() as u64;
            self.work.extend(self.ops.drain(..).map(|op| DiskWork::Op(op, now)));
            self.core.disk.inbox.push_all(&mut self.work);
        }
        self.core.machine.batch_done();
        self.flush_connections();
        self.timing.end(Step::CoreOutputs);
    }

    /// Writes the pending appends on this thread if that delays no other work. Returns `true` if it did.
    fn append_now(&mut self, caller: LoopThread) -> bool {
        let may_wait = M::APPENDS_INLINE && caller == LoopThread::CoreThread;
        // Writing while the disk thread still has unwritten transactions would reorder the log.
        if !may_wait || self.unwritten > 0 || self.ops.len() > WRITTEN_BY_CORE {
            return false;
        }
        let appends = self.ops.len() as u64;
        self.timing.end(Step::CoreOutputs);
        let Some(answers) = self.core.disk.append_now(&mut self.ops) else { return false };
        // `handle_disk` subtracts the transactions that were actually written.
        self.unwritten = appends;
        let now = clock::now();
        self.timing.begin(now.mono);
        self.handle_disk(answers, now);
        // Completed writes have made room for throttled requests.
        self.core.throttle.advance(&mut self.core.machine, now);
        true
    }

    /// Sends the queued replies and events, or wakes the connections' tasks to do so.
    fn flush_connections(&mut self) {
        self.core.machine.take_dirty_conns(&mut self.dirty_conns);
        let touched = &mut self.dirty_conns;
        if touched.len() <= SENT_BY_CORE {
            self.timing.time_replies(touched.len(), || touched.drain(..).for_each(|conn| conn.send()));
        } else {
            // Waking thousands of tasks takes time too. Connections that do not fit into this slice stay at
            // the front of the list for the next batch.
            let budget = TimeSlice::half(clock::mono());
            let mut woken = 0;
            for conns in touched.chunks(WOKEN_AT_ONCE) {
                conns.iter().for_each(|conn| conn.wake());
                woken += conns.len();
                if budget.is_spent() {
                    break;
                }
            }
            touched.drain(..woken);
        }
        if !self.large_requests.is_empty() {
            self.large_requests.retain(|(conn, _)| conn.in_flight() > 0);
        }
    }

    /// Runs a pending restore once nothing is in flight, or refuses it if that takes too long.
    fn poll_restore(&mut self, now: Now) {
        let Some(restoring) = self.restoring.take() else { return };
        let quiet = self.unwritten == 0 && self.is_idle();
        let outcome = match quiet {
            _ if self.failed => restoring.refuse(RestoreError::DiskFailed),
            true => self.core.machine.restore(*restoring, now),
            false if restoring.has_timed_out() => restoring.refuse(RestoreError::TimedOut),
            false => return self.restoring = Some(restoring),
        };
        match outcome {
            RestoreOutcome::Failed(why) => self.fail(&why),
            RestoreOutcome::Replaced | RestoreOutcome::Refused => self.core.state.set_restoring(false),
        }
    }

    /// Returns whether every request that the loop has taken in has been processed.
    fn is_idle(&self) -> bool {
        self.core.machine.in_process() == 0 && self.core.throttle.is_empty() && self.backlog.is_empty()
    }
}

impl<M: StateMachine, D: Disk> EventLoop for CoreLoop<M, D> {
    fn run_once(&mut self, caller: LoopThread) {
        let mut batch = std::mem::take(&mut self.batch);
        self.closed = self.core.inbox.take(&mut batch, Some(Duration::ZERO)) == TakeOutcome::Closed;
        let now = clock::now();
        self.core.watchdog.beat(now.mono);
        self.timing.begin(now.mono);
        let messages = self.handle_messages(&mut batch, now);
        self.batch = batch;
        let machine = &mut self.core.machine;
        self.core.throttle.advance(machine, now);
        self.timing.end(Step::CoreMessages);
        if machine.poll_timeout() <= now.mono {
            machine.handle_timeout(now);
            self.timing.end(Step::CoreTimeouts);
        }
        let proposed = machine.replica().last_proposed();
        let assigns = machine.assigns_zxids();
        self.timing.record_batch(messages, now.mono, proposed, assigns);
        self.flush_outputs(caller);
        self.poll_restore(now);
        let behind = !self.backlog.is_empty() || self.core.machine.replica().is_behind();
        self.core.behind.store(behind, Ordering::Relaxed);
    }

    fn deadline(&self) -> Instant {
        if !self.backlog.is_empty() || !self.dirty_conns.is_empty() {
            // A deadline in the past makes the executor run the loop again without sleeping.
            return Instant::default();
        }
        let tick = clock::mono() + Duration::from_millis(CORE_TICK_MS);
        self.core.machine.poll_timeout().min(tick)
    }

    fn overslept(&self, since: Instant, patience: Duration) {
        self.timing.record_pause(since, patience);
    }

    fn is_finished(&self) -> bool {
        // Requests in flight cannot complete after a failure, or while this member has no role in which it
        // can serve clients, so do not wait for them.
        let over = self.is_idle() || self.failed || !self.core.state.has_role();
        self.dirty_conns.is_empty() && (self.closed && self.backlog.is_empty() || self.finishing && over)
    }
}

#[cfg(test)]
mod tests;
