//! Wakes or kills the task of a client connection from any thread.
//!
//! # Invariants
//!
//! * A wakeup that follows [`TaskWaker::register`] is never lost, because the runtime polls a task again if
//!   it was woken while it was running. During [`TaskWaker::ignoring_wakeups`], the task itself checks again.
//! * A kill cannot be undone. If a connection is killed more than once, the first reason is kept.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::Waker;

use parking_lot::Mutex;

use super::CloseReason;
use super::direct::DirectSend;

/// The reason why another task or thread kills a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub(crate) enum KillReason {
    /// The connection was idle for too long.
    Idle = 1,
    /// The session has moved to a newer connection.
    Replaced = 2,
    /// The server is shutting down.
    Shutdown = 3,
    /// The server has stopped serving requests.
    NotServing = 4,
    /// An administrator asked the server to shed connections.
    Shed = 5,
    /// All clients together have left too much output unread.
    UnreadOutput = 6,
}

impl From<KillReason> for CloseReason {
    fn from(kill: KillReason) -> CloseReason {
        match kill {
            KillReason::Idle => CloseReason::Idle,
            KillReason::Replaced => CloseReason::Replaced,
            KillReason::Shutdown => CloseReason::Shutdown,
            KillReason::NotServing => CloseReason::NotServing,
            KillReason::UnreadOutput => CloseReason::UnreadOutput,
            KillReason::Shed => CloseReason::Ended("an administrator asked the server to shed connections"),
        }
    }
}

/// The handle through which other threads wake or kill a connection's task.
#[derive(Default)]
pub(crate) struct TaskWaker {
    targets: Mutex<WakeTargets>,
    /// The discriminant of the [`KillReason`], or 0 if the connection has not been killed.
    kill: AtomicU8,
}

#[derive(Default)]
struct WakeTargets {
    waker: Option<Waker>,
    is_ignoring: bool,
    /// Writes to the socket without waking the task.
    direct_writer: Option<Arc<dyn DirectSend>>,
}

impl TaskWaker {
    /// Stores the task's waker. The task calls this at the start of each poll.
    pub(crate) fn register(&self, waker: &Waker) {
        let mut slot = self.targets.lock();
        if !slot.waker.as_ref().is_some_and(|old| old.will_wake(waker)) {
            slot.waker = Some(waker.clone());
        }
    }

    /// Runs `work` on the connection's task, and drops the wakeups that arrive meanwhile. Afterwards the task must
    /// check everything for which it can be woken.
    ///
    /// Waking a running task makes the runtime queue it again, and wake another thread to steal it.
    pub(super) fn ignoring_wakeups(&self, work: impl FnOnce()) {
        self.targets.lock().is_ignoring = true;
        work();
        self.targets.lock().is_ignoring = false;
    }

    /// Enables direct writes for [`TaskWaker::send`].
    pub(super) fn set_direct(&self, line: Arc<dyn DirectSend>) {
        self.targets.lock().direct_writer = Some(line);
    }

    /// Writes the queued output on the calling thread if that is possible without waiting, and wakes the task
    /// otherwise.
    ///
    /// The caller pays for the system call, so use [`TaskWaker::wake`] when many connections have output at
    /// once.
    pub(crate) fn send(&self) {
        let line = self.targets.lock().direct_writer.clone();
        if !line.is_some_and(|line| line.send()) {
            self.wake();
        }
    }

    /// Wakes the task, which then checks again for queued output and backpressure.
    pub(crate) fn wake(&self) {
        // Release the lock before waking. If this thread has a lower priority, the woken task may preempt it
        // immediately and would then block on the lock.
        let targets = self.targets.lock();
        let waker = if targets.is_ignoring { None } else { targets.waker.clone() };
        drop(targets);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Tells the task to close the connection. The task makes one last attempt to write its queued output,
    /// but does not wait for the client to read it.
    pub(crate) fn kill(&self, why: KillReason) {
        let first = self.kill.compare_exchange(0, why as u8, Ordering::AcqRel, Ordering::Relaxed);
        if first.is_ok() {
            self.wake();
        }
    }

    /// Returns the reason if the connection has been killed.
    pub(crate) fn killed(&self) -> Option<KillReason> {
        match self.kill.load(Ordering::Acquire) {
            0 => None,
            1 => Some(KillReason::Idle),
            2 => Some(KillReason::Replaced),
            3 => Some(KillReason::Shutdown),
            5 => Some(KillReason::Shed),
            6 => Some(KillReason::UnreadOutput),
            _ => Some(KillReason::NotServing),
        }
    }

    /// Drops the task's waker and the direct writer after the connection has ended. This breaks the reference
    /// cycle through the direct writer, which would keep the socket open.
    pub(crate) fn retire(&self) {
        *self.targets.lock() = WakeTargets::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake;

    #[derive(Default)]
    struct Counting(AtomicUsize);
    impl Wake for Counting {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn wakeups_are_ignored_only_while_the_task_asks_for_it() {
        let task = Arc::new(Counting::default());
        let waker = TaskWaker::default();
        waker.register(&Arc::clone(&task).into());
        waker.ignoring_wakeups(|| waker.kill(KillReason::Idle));
        assert_eq!((task.0.load(Ordering::Relaxed), waker.killed()), (0, Some(KillReason::Idle)));
        waker.wake();
        assert_eq!(task.0.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn a_wake_reaches_the_last_registered_task_and_the_first_kill_stays() {
        let one = Arc::new(Counting::default());
        let two = Arc::new(Counting::default());
        let waker = TaskWaker::default();
        waker.wake();
        waker.register(&Arc::clone(&one).into());
        waker.wake();
        waker.register(&Arc::clone(&two).into());
        waker.kill(KillReason::Idle);
        waker.kill(KillReason::Shutdown);
        assert_eq!(waker.killed(), Some(KillReason::Idle));
        waker.retire();
        waker.wake();
        assert_eq!((one.0.load(Ordering::Relaxed), two.0.load(Ordering::Relaxed)), (1, 1));
    }
}
