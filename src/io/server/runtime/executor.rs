//! Decides which thread runs the core loop: the dedicated core thread, or a thread that submits a message
//! while the loop is idle.
//!
//! A write passes through the core loops of several members in turn. If each of them had to wake a thread,
//! the wake-ups would account for most of the write's latency. A thread that submits a message and finds the
//! loop idle therefore runs the loop itself. The core thread handles timeouts, and takes over whenever
//! messages queue up.
//!
//! # Invariants
//!
//! * Only one thread at a time runs the loop, and it takes messages from the inbox in arrival order.
//! * A message that is submitted while another thread runs the loop is not lost, because that thread checks
//!   the inbox again after releasing the lock.
//! * The core thread wakes no later than the loop's deadline, regardless of which thread ran the loop last.
//! * Only the core thread may block on the disk.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::message::CoreMessage;
use super::queue::Queue;
use super::vital::AbortOnPanic;
use crate::os::clock;
use crate::types::Instant;

/// Maximum length of the inbox at which a submitter still runs the loop itself. A longer one would keep it from its
/// own work for too long.
const SUBMITTER_MESSAGES: usize = 8;

/// Maximum number of iterations that a submitter runs for one message. The answer to a packet that it has sent often
/// arrives before the first iteration has ended, and handling it costs less than waking the core thread.
const SUBMITTER_ITERATIONS: usize = 2;

/// Delivers messages to the core loop.
pub(crate) trait Submit: Send + Sync {
    /// Queues `message`, and may run the core loop on the calling thread.
    fn submit(&self, message: CoreMessage);
}

/// The kind of thread that is running the loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoopThread {
    /// The dedicated core thread, which may block on the disk.
    CoreThread,
    /// A thread that submitted a message. It has other work to do and must not block.
    Submitter,
}

/// A loop that an executor runs one iteration at a time.
pub(crate) trait EventLoop: Send {
    /// Handles the messages in the inbox and any work that is due.
    fn run_once(&mut self, caller: LoopThread);

    /// Returns when the loop must run next if no message arrives.
    fn deadline(&self) -> Instant;

    /// Reports that the core thread went to sleep at `since` and was not woken before its timeout `patience`
    /// expired.
    fn overslept(&self, since: Instant, patience: Duration);

    /// Returns whether the loop has finished its work and should not run again.
    fn is_finished(&self) -> bool;
}

/// Runs an event loop on the core thread, or on threads that submit messages.
pub(crate) struct CallerRunsExecutor<L> {
    /// The loop's inbox.
    pub inbox: Arc<Queue<CoreMessage>>,
    /// `None` before the loop starts and after it has finished. The thread that holds this lock runs the
    /// loop.
    running: Mutex<Option<LoopState<L>>>,
}

struct LoopState<L> {
    event_loop: L,
    /// When the core thread's current sleep times out.
    wake_at: Instant,
}

impl<L: EventLoop> CallerRunsExecutor<L> {
    /// Creates an executor. Messages stay in `inbox` until [`CallerRunsExecutor::run`] is called.
    pub(crate) fn new(inbox: Arc<Queue<CoreMessage>>) -> CallerRunsExecutor<L> {
        CallerRunsExecutor { inbox, running: Mutex::new(None) }
    }

    /// The body of the core thread. Returns when the loop has finished.
    pub(crate) fn run(&self, event_loop: L) {
        *self.running.lock() = Some(LoopState { event_loop, wake_at: Instant::default() });
        loop {
            let asleep = clock::mono();
            let patience = {
                let mut running = self.running.lock();
                let Some(running) = running.as_mut() else { return };
                running.wake_at = running.event_loop.deadline();
                running.wake_at.since(asleep)
            };
            // The lock is released during the wait, so that submitters can run the loop.
            let woken = self.inbox.wait(patience);
            let mut running = self.running.lock();
            let Some(LoopState { event_loop, .. }) = running.as_mut() else { return };
            if !woken && !patience.is_zero() {
                event_loop.overslept(asleep, patience);
            }
            event_loop.run_once(LoopThread::CoreThread);
            if event_loop.is_finished() {
                // Dropping the loop closes links and connections, which may submit messages. Release the lock
                // first.
                let over = running.take();
                drop(running);
                return drop(over);
            }
        }
    }
}

impl<L: EventLoop> Submit for CallerRunsExecutor<L> {
    /// Queues a message and runs the loop if it is idle. Use this only for messages that are cheap to handle.
    fn submit(&self, message: CoreMessage) {
        let mut queued = self.inbox.push_silent(message);
        for _ in 0..SUBMITTER_ITERATIONS {
            // If another thread holds the lock, it checks the inbox again after releasing it. Waking the core
            // thread now would only make it wait for that lock.
            let Some(mut running) = self.running.try_lock() else { return };
            if !(1..=SUBMITTER_MESSAGES).contains(&queued) {
                // Messages are piling up, or the inbox is closed.
                break;
            }
            let may_sleep = running.as_mut().is_some_and(|LoopState { event_loop, wake_at }| {
                // A panic in the loop must abort the process, whichever thread it happens on.
                let _vital = AbortOnPanic;
                event_loop.run_once(LoopThread::Submitter);
                !event_loop.is_finished() && event_loop.deadline() >= *wake_at
            });
            drop(running);
            if !may_sleep {
                // The loop has finished, or its deadline is now earlier than the core thread's timeout.
                break;
            }
            queued = self.inbox.len();
            if queued == 0 {
                return;
            }
        }
        self.inbox.notify();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

    use super::*;
    use crate::replica::DiskDone;
    use crate::server::runtime::queue::TakeOutcome;

    /// What the test loop has observed.
    #[derive(Default)]
    struct Observations {
        seen: Mutex<Vec<String>>,
        busy: AtomicBool,
        /// Number of messages handled on threads other than the core thread.
        by_submitters: AtomicUsize,
    }

    struct Recorder {
        inbox: Arc<Queue<CoreMessage>>,
        notes: Arc<Observations>,
        finished: bool,
        due: Instant,
    }

    impl EventLoop for Recorder {
        fn run_once(&mut self, caller: LoopThread) {
            assert!(!self.notes.busy.swap(true, SeqCst), "two threads run the loop");
            let mut batch = Vec::new();
            self.finished |= self.inbox.take(&mut batch, Some(Duration::ZERO)) == TakeOutcome::Closed;
            if caller == LoopThread::Submitter {
                self.notes.by_submitters.fetch_add(batch.len(), SeqCst);
            }
            for message in batch {
                match message {
                    CoreMessage::Disk(answers) => {
                        let Some(DiskDone::Failed(text)) = answers.into_iter().next() else { continue };
                        if text == "soon" {
                            self.due = clock::mono() + Duration::from_millis(20);
                        }
                        self.notes.seen.lock().push(text);
                    }
                    _ => self.finished = true,
                }
            }
            if self.due <= clock::mono() {
                self.due = clock::mono() + Duration::from_secs(3600);
                self.notes.seen.lock().push("due".to_owned());
            }
            self.notes.busy.store(false, SeqCst);
        }

        fn deadline(&self) -> Instant {
            self.due
        }

        fn overslept(&self, _: Instant, _: Duration) {}

        fn is_finished(&self) -> bool {
            self.finished
        }
    }

    fn message(text: String) -> CoreMessage {
        CoreMessage::Disk(vec![DiskDone::Failed(text)])
    }

    /// Creates an executor and starts its core thread.
    fn started() -> (Arc<CallerRunsExecutor<Recorder>>, Arc<Observations>, std::thread::JoinHandle<()>) {
        let executor = Arc::new(CallerRunsExecutor::new(Arc::new(Queue::default())));
        let notes = Arc::new(Observations::default());
        let recorder = Recorder {
            inbox: Arc::clone(&executor.inbox),
            notes: Arc::clone(&notes),
            finished: false,
            due: clock::mono() + Duration::from_secs(3600),
        };
        let me = Arc::clone(&executor);
        let core = std::thread::Builder::new().name("core".to_owned());
        let core = core.spawn(move || me.run(recorder)).expect("a thread");
        (executor, notes, core)
    }

    #[test]
    fn nothing_that_is_submitted_is_forgotten_or_overtaken() {
        let (executor, notes, core) = started();
        let senders = 4;
        let each = 20_000;
        std::thread::scope(|scope| {
            for sender in 0..senders {
                let executor = &executor;
                scope.spawn(move || {
                    for n in 0..each {
                        let message = message(format!("{sender} {n}"));
                        if n % 7 == sender {
                            executor.inbox.push(message);
                        } else {
                            executor.submit(message);
                        }
                    }
                });
            }
        });
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        while notes.seen.lock().len() < senders * each {
            assert!(std::time::Instant::now() < deadline, "{} came", notes.seen.lock().len());
            std::thread::yield_now();
        }
        let mut next = vec![0; senders];
        for text in notes.seen.lock().iter() {
            let (sender, n) = text.split_once(' ').expect("two numbers");
            let expected = &mut next[sender.parse::<usize>().expect("a number")];
            assert_eq!(n.parse::<usize>().expect("a number"), *expected);
            *expected += 1;
        }
        executor.submit(CoreMessage::Finish);
        core.join().expect("no panic");
        executor.submit(message("late".to_owned()));
        assert_eq!(
            notes.seen.lock().len(),
            senders * each,
            "messages are not handled after the loop has finished"
        );
    }

    #[test]
    fn a_submitter_runs_an_idle_loop() {
        let (executor, notes, core) = started();
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        while notes.by_submitters.load(SeqCst) == 0 {
            assert!(std::time::Instant::now() < deadline, "the core thread does everything");
            std::thread::sleep(Duration::from_millis(1));
            executor.submit(message(String::new()));
        }
        executor.inbox.close();
        core.join().expect("no panic");
    }

    #[test]
    fn the_core_thread_meets_a_deadline_set_while_a_submitter_ran_the_loop() {
        let (executor, notes, core) = started();
        std::thread::sleep(Duration::from_millis(20));
        executor.submit(message("soon".to_owned()));
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        while notes.seen.lock().len() < 2 {
            assert!(std::time::Instant::now() < deadline, "the timeout never fired");
            std::thread::sleep(Duration::from_millis(1));
        }
        assert_eq!(*notes.seen.lock(), ["soon", "due"]);
        executor.inbox.close();
        core.join().expect("no panic");
    }
}
