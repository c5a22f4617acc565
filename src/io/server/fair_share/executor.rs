//! The thread that serves connections while they are over a limit.
//!
//! Requests over a limit still have to be read and queued. On a regular connection thread that work would
//! delay the requests of other clients.
//!
//! # Invariants
//!
//! * All such connections share one low-priority thread, which lives as long as the process.
//! * That thread never runs the core loop, because all clients would then depend on a low-priority thread.

use std::cell::Cell;
use std::io;

use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, Handle};

/// The amount added to the nice value of the thread that serves connections that are over a limit. It gives
/// that thread about a third of the CPU time of a normal thread. With a smaller share, pings would be
/// delayed, and so would any write that waits for this thread to finish reading the tree.
const OVER_LIMIT_NICENESS: i32 = 5;

thread_local! {
    static IS_CURRENT: Cell<bool> = const { Cell::new(false) };
}

/// Handles to the runtime of the over-limit thread, and to the regular runtime that connections return to.
pub(crate) struct OverLimitExecutor {
    over_limit: Handle,
    regular: Handle,
}

impl OverLimitExecutor {
    /// Starts the thread. This must be called within the regular runtime that serves connections.
    pub(crate) fn start() -> io::Result<OverLimitExecutor> {
        // Socket wake-ups come from other threads, so they arrive in the global queue. Check that queue
        // often, so that a connection that is never idle cannot starve the others.
        let runtime = Builder::new_current_thread().global_queue_interval(2).enable_time().build()?;
        let own = runtime.handle().clone();
        // The runtime is sent to the thread only after the spawn has succeeded. If the closure owned it, a
        // failed spawn would drop it inside the regular runtime, which panics.
        let (hand_over, handed) = std::sync::mpsc::channel::<tokio::runtime::Runtime>();
        let started = std::thread::Builder::new().name("over-limit".to_owned()).spawn(move || {
            IS_CURRENT.set(true);
            // On Linux, niceness applies to a single thread. A failure is ignored, because even at normal
            // priority this thread keeps the work off the regular threads.
            let _ = getpriority_process(None)
                .and_then(|usual| setpriority_process(None, usual + OVER_LIMIT_NICENESS));
            handed.iter().for_each(|runtime| runtime.block_on(std::future::pending()));
        });
        match started {
            Ok(_) => drop(hand_over.send(runtime)),
            // Dropping a runtime from within another runtime panics.
            Err(_) => runtime.shutdown_background(),
        }
        started.map(|_| OverLimitExecutor { over_limit: own, regular: Handle::current() })
    }

    /// Returns whether the caller is running on the over-limit thread.
    #[inline]
    pub(crate) fn is_current() -> bool {
        IS_CURRENT.get()
    }

    /// Returns the runtime of the over-limit thread.
    pub(crate) fn handle(&self) -> &Handle {
        &self.over_limit
    }

    /// Returns the runtime that a connection should move to, or `None` if the caller is already running on
    /// the right one.
    pub(crate) fn destination(&self, is_over_limit: bool) -> Option<Handle> {
        (is_over_limit != Self::is_current())
            .then(|| if is_over_limit { &self.over_limit } else { &self.regular }.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_moves_to_a_nicer_thread_and_back() {
        let executor = OverLimitExecutor::start().unwrap();
        let niceness = || getpriority_process(None).unwrap();
        let usual = niceness();
        assert!(executor.destination(false).is_none());
        let there = executor.destination(true).unwrap().spawn(async move {
            assert!(executor.destination(true).is_none());
            assert_eq!(niceness(), (usual + OVER_LIMIT_NICENESS).min(19));
            executor.destination(false).unwrap().spawn(async { OverLimitExecutor::is_current() }).await
        });
        assert!(!there.await.unwrap().unwrap());
    }
}
