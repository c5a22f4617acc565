//! The core loop: takes everything that waits, tells the state machine, and hands on what came of it.
//! Which thread runs it is the matter of the [`executor`](super::executor).
//!
//! # Invariants
//!
//! * Messages are handled for [`CORE_BUDGET_MS`](crate::limits::CORE_BUDGET_MS) at most, or what is due is done in one
//!   portion; then what came of it is handed on: pings, proposals, acknowledgements and replies leave in between.
//! * It does not sleep while messages are left, or while something is due; waiting messages are taken in between.
//! * Time comes in once a batch, and each touched connection is woken once a batch. Where they are few, their
//!   answers are sent here: a synchronous client does not wait for a second thread. Of a crowd, those that the
//!   budget leaves are the first ones of the next batch.
//! * What a batch has for other members leaves before the disk hears of it: all logs sync side by side.
//! * Disk operations leave in the order in which the state machine made them. The loop waits for the disk only where
//!   nobody could go on without it: on the core thread of a standalone server, while the log is at rest.
//! * When the storage has failed nothing is served any more: connections are closed, and what was not durable is
//!   answered by nobody.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tracing::error;

use super::backlog::{Backlog, TimeSlice};
use super::batch_timing::BatchTiming;
use super::disk_thread::{DiskService, DiskWork};
use super::executor::{Caller, EventLoop};
use super::log_activity::storage_is;
use super::message::CoreMessage;
use super::queue::{Queue, Taken};
use super::snapshot_service::{Restored, Restoring};
use super::state_machine::StateMachine;
use super::throttle::RequestThrottle;
use crate::disk::Disk;
use crate::limits::{CORE_TICK_MS, SENT_BY_CORE, WOKEN_AT_ONCE, WRITTEN_BY_CORE};
use crate::metrics::Step;
use crate::net::{Kill, LargeGuard};
use crate::os::clock;
use crate::replica::{Conn, DiskDone, DiskOp, StorageState};
use crate::server::clients::front::Front;
use crate::types::{Instant, Now};

/// A state machine and its surroundings.
pub struct Core<M, D: Disk> {
    /// The state machine.
    pub machine: M,
    /// What comes in.
    pub inbox: Arc<Queue<CoreMessage>>,
    pub disk: Arc<DiskService<D>>,
    /// The way to the snapshot thread: a snapshot is due.
    pub snapshots: Arc<Queue<()>>,
    /// Tells the snapshot thread that messages or committed transactions are left for the next batch.
    pub behind: Arc<AtomicBool>,
    /// In front of the state machine.
    pub throttle: RequestThrottle,
    /// Where connections are.
    pub front: Arc<Front>,
    /// Told once, when the server cannot go on, why.
    pub on_failure: Box<dyn FnMut(String) + Send>,
}

/// The loop, from batch to batch.
pub struct CoreLoop<M, D: Disk> {
    core: Core<M, D>,
    timing: BatchTiming,
    batch: Vec<CoreMessage>,
    /// What earlier batches left.
    backlog: Backlog,
    ops: Vec<DiskOp>,
    /// `ops` on their way to the disk thread.
    work: Vec<DiskWork<D>>,
    /// Transactions that the disk has and has not written. On a member, whose disk gives some up, it says nothing.
    unwritten: u64,
    touched: Vec<Arc<Conn>>,
    large: Vec<(Arc<Conn>, LargeGuard)>,
    storage: StorageState,
    restoring: Option<Box<Restoring>>,
    /// The inbox takes nothing in any more, and nothing is left in it.
    closed: bool,
    finishing: bool,
    failed: bool,
}

impl<M: StateMachine, D: Disk> CoreLoop<M, D> {
    /// What the state machine has to say at its start is handed on.
    pub fn new(core: Core<M, D>) -> CoreLoop<M, D> {
        let timing = BatchTiming::new(Arc::clone(&core.front.metrics), core.machine.node().last_proposed());
        let mut first = CoreLoop {
            core,
            timing,
            batch: Vec::new(),
            backlog: Backlog::default(),
            ops: Vec::new(),
            work: Vec::new(),
            unwritten: 0,
            touched: Vec::new(),
            large: Vec::new(),
            storage: StorageState::Good,
            restoring: None,
            closed: false,
            finishing: false,
            failed: false,
        };
        first.hand_on(Caller::Submitter);
        first
    }

    /// Handles messages until the budget is spent; how many. What is left of `batch` waits.
    fn handle_messages(&mut self, batch: &mut Vec<CoreMessage>, now: Now) -> usize {
        let (mut handled, mut messages) = (0, batch.drain(..));
        if self.backlog.is_empty() {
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
            messages.for_each(|message| self.backlog.push(message));
            handled += self.work_off(now, Backlog::next_of_ensemble);
            handled += self.work_off(clock::now(), Backlog::next_of_clients);
        }
        handled
    }

    /// Handles messages of one lane until its half of the budget is spent; how many.
    fn work_off(&mut self, now: Now, next: fn(&mut Backlog) -> Option<CoreMessage>) -> usize {
        let (mut handled, budget) = (0, TimeSlice::half(now.mono));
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
            CoreMessage::Large(conn, guard) => self.large.push((conn, guard)),
            CoreMessage::Member(input) => machine.handle_member(input, now),
            CoreMessage::Packets { link, packets, charge } => {
                let mut packets = packets.into_iter();
                machine.handle_packets(link, &mut packets, budget, now);
                if packets.len() > 0 {
                    let packets = packets.collect();
                    self.backlog.put_back(CoreMessage::Packets { link, packets, charge });
                }
            }
            CoreMessage::Disk(answers) => self.handle_disk(answers, now),
            CoreMessage::Restore(restoring) if !M::RESTORES => {
                drop(restoring.refuse("this is a member of an ensemble"));
            }
            CoreMessage::Restore(restoring) => {
                // Nothing new comes, and what is under way finds its end.
                self.core.front.restores(true);
                self.restoring = Some(restoring);
            }
            CoreMessage::Finish => self.finishing = true,
        }
    }

    fn handle_disk(&mut self, answers: Vec<DiskDone>, now: Now) {
        for answer in answers {
            let (mut state, mut failure) = (None, None);
            match &answer {
                DiskDone::Logged { snapshot_due, state: is, written, .. } => {
                    state = Some(*is);
                    self.unwritten = self.unwritten.saturating_sub(written.0);
                    if *snapshot_due {
                        self.core.snapshots.push(());
                    }
                }
                DiskDone::Failed(why) => failure = Some(why.clone()),
                _ => {}
            }
            self.core.machine.handle_disk(answer, now);
            if let Some(state) = state {
                storage_is(&mut self.storage, state);
            }
            if let Some(why) = failure {
                self.fail(&why);
            }
        }
    }

    /// Nothing can be promised any more.
    fn fail(&mut self, why: &str) {
        if !std::mem::replace(&mut self.failed, true) {
            self.core.front.metrics.unrecoverable_error_count.inc();
            error!("{why}");
            error!("nothing can be promised any more, {}", M::ON_FAILURE);
            self.core.front.stop();
            self.core.front.kill_all(Kill::NotServing);
            (self.core.on_failure)(why.to_owned());
        }
    }

    /// What came of a batch goes to other members, to the disk and to the connections.
    fn hand_on(&mut self, caller: Caller) {
        loop {
            if let Err(why) = self.core.machine.take_disk_ops(&mut self.ops) {
                // What is not written is not acknowledged.
                self.ops.clear();
                self.fail(&why);
            }
            self.timing.handed_over();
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
        self.answer();
        self.timing.end(Step::CoreOutputs);
    }

    /// Writes appends at once where that holds up nobody; true when they are written.
    fn append_now(&mut self, caller: Caller) -> bool {
        let may_wait = M::APPENDS_INLINE && caller == Caller::CoreThread;
        if !may_wait || self.unwritten > 0 || self.ops.len() > WRITTEN_BY_CORE {
            return false;
        }
        let appends = self.ops.len() as u64;
        self.timing.end(Step::CoreOutputs);
        let Some(answers) = self.core.disk.append_now(&mut self.ops) else { return false };
        self.unwritten = appends;
        let now = clock::now();
        self.timing.begin(now.mono);
        self.handle_disk(answers, now);
        self.core.throttle.advance(&mut self.core.machine, now); // there is room again
        true
    }

    /// Connections with replies send them.
    fn answer(&mut self) {
        self.core.machine.take_dirty_conns(&mut self.touched);
        let touched = &mut self.touched;
        if touched.len() <= SENT_BY_CORE {
            self.timing.sends(touched.len(), || touched.drain(..).for_each(|conn| conn.send()));
        } else {
            let (budget, mut woken) = (TimeSlice::half(clock::mono()), 0);
            for conns in touched.chunks(WOKEN_AT_ONCE) {
                conns.iter().for_each(|conn| conn.wake());
                woken += conns.len();
                if budget.is_spent() {
                    break;
                }
            }
            touched.drain(..woken);
        }
        if !self.large.is_empty() {
            self.large.retain(|(conn, _)| conn.in_flight() > 0);
        }
    }

    /// Replaces the state as soon as nothing is under way.
    fn restore(&mut self, now: Now) {
        let Some(restoring) = self.restoring.take() else { return };
        let quiet = self.unwritten == 0 && self.is_idle();
        let outcome = match quiet {
            _ if self.failed => restoring.refuse("the disk failed"),
            true => self.core.machine.restore(*restoring, now),
            false if restoring.is_late() => {
                restoring.refuse("requests are under way that do not end: ask again")
            }
            false => return self.restoring = Some(restoring),
        };
        match outcome {
            Restored::Failed(why) => self.fail(&why),
            Restored::Yes | Restored::No => self.core.front.restores(false),
        }
    }

    /// Are all requests worked off?
    fn is_idle(&self) -> bool {
        self.core.machine.in_process() == 0 && self.core.throttle.is_empty() && self.backlog.is_empty()
    }
}

impl<M: StateMachine, D: Disk> EventLoop for CoreLoop<M, D> {
    fn run_once(&mut self, caller: Caller) {
        let mut batch = std::mem::take(&mut self.batch);
        self.closed = self.core.inbox.take(&mut batch, Some(Duration::ZERO)) == Taken::Closed;
        let now = clock::now();
        self.core.front.watchdog.beat(now.mono);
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
        let (proposed, assigns) = (machine.node().last_proposed(), machine.assigns_zxids());
        self.timing.handled(messages, now.mono, proposed, assigns);
        self.hand_on(caller);
        self.restore(now);
        let behind = !self.backlog.is_empty() || self.core.machine.node().is_behind();
        self.core.behind.store(behind, Ordering::Relaxed);
    }

    fn deadline(&self) -> Instant {
        if !self.backlog.is_empty() || !self.touched.is_empty() {
            return Instant::default();
        }
        let tick = clock::mono() + Duration::from_millis(CORE_TICK_MS);
        self.core.machine.poll_timeout().min(tick)
    }

    fn overslept(&self, since: Instant, patience: Duration) {
        self.timing.overslept(since, patience);
    }

    fn is_finished(&self) -> bool {
        let over = self.is_idle() || self.failed || !self.core.front.has_role();
        self.touched.is_empty() && (self.closed && self.backlog.is_empty() || self.finishing && over)
    }
}

#[cfg(test)]
mod tests;
