//! A dedicated tokio runtime for the election or the quorum port.
//!
//! The ensemble keeps its quorum only if messages between members are handled promptly. A slow client request
//! occupies a thread of the client runtime, so connections between members get threads of their own.
//!
//! # Invariants
//!
//! * The sockets, handshakes and authentication of connections between members are driven by these threads,
//!   and no client task runs on them.
//! * The threads have a higher scheduling priority than the rest of the process, if the system allows it
//!   (`CAP_SYS_NICE`, `RLIMIT_NICE`). Long-running work on snapshot and log files first calls
//!   [`restore_normal_priority`].
//! * Shutting down does not wait for the tasks, because the caller may be one of the runtime's own threads.

use std::cell::Cell;
use std::future::Future;

use parking_lot::Mutex;
use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, EnterGuard, Handle, Runtime};
use tokio::task::{AbortHandle, JoinSet};

use super::error::PortError;
use crate::limits::PEER_BLOCKING_THREADS;
use crate::os::runtime::build_with_blocking_thread;

/// The amount subtracted from the nice value of the link and election threads, so that they run before other
/// threads. It has no effect if the process is not allowed to raise its priority.
const PEER_PRIORITY: i32 = 5;

thread_local! {
    /// The normal nice value of the process. It is set only while this thread runs at a raised priority.
    static NORMAL_NICENESS: Cell<Option<i32>> = const { Cell::new(None) };
}

/// A tokio runtime and the tasks spawned on it.
#[derive(Debug)]
pub(crate) struct PeerRuntime {
    handle: Handle,
    /// `None` after shutdown.
    runtime: Mutex<Option<Runtime>>,
    tasks: Mutex<JoinSet<()>>,
}

impl PeerRuntime {
    /// Starts a runtime with `threads` worker threads named `name`.
    ///
    /// # Errors
    ///
    /// Fails if the threads cannot be started.
    pub(crate) fn start(name: &'static str, threads: usize) -> Result<PeerRuntime, PortError> {
        let usual = getpriority_process(None).unwrap_or(0);
        let mut builder = Builder::new_multi_thread();
        builder
            .thread_name(name)
            .worker_threads(threads)
            .max_blocking_threads(PEER_BLOCKING_THREADS)
            .on_thread_start(move || raise_priority(usual))
            .enable_all();
        let runtime = build_with_blocking_thread(&mut builder)
            .map_err(|cause| PortError::Threads { port: name, cause })?;
        let handle = runtime.handle().clone();
        Ok(PeerRuntime { handle, runtime: Mutex::new(Some(runtime)), tasks: Mutex::default() })
    }

    /// Enters the runtime's context, so that sockets created while the guard exists are registered with this
    /// runtime.
    pub(crate) fn enter(&self) -> EnterGuard<'_> {
        self.handle.enter()
    }

    /// Spawns a task. It is aborted if the runtime shuts down first.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        let mut tasks = self.tasks.lock();
        // Remove finished tasks, so that the set does not grow without bound.
        while tasks.try_join_next().is_some() {}
        tasks.spawn_on(task, &self.handle)
    }

    /// Aborts all tasks and shuts down the runtime without waiting. Each thread exits when its current work
    /// is done.
    pub(crate) fn shutdown(&self) {
        self.tasks.lock().abort_all();
        // Shut down with no lock held, because a task that is ending may still call `spawn`.
        let runtime = self.runtime.lock().take();
        if let Some(runtime) = runtime {
            runtime.shutdown_background();
        }
    }
}

/// Raises the calling thread's priority. On Linux the nice value applies to a single thread. If the system
/// refuses, the thread keeps the normal priority.
fn raise_priority(usual: i32) {
    let allowed = setpriority_process(None, usual - PEER_PRIORITY).is_ok();
    NORMAL_NICENESS.set(allowed.then_some(usual));
}

/// Returns the calling thread to the normal priority for the rest of its life. A blocking thread calls this
/// before it starts long-running work.
pub(crate) fn restore_normal_priority() {
    if let Some(usual) = NORMAL_NICENESS.take() {
        // Lowering the priority needs no privilege, so this does not fail.
        let _ = setpriority_process(None, usual);
    }
}

impl Drop for PeerRuntime {
    fn drop(&mut self) {
        self.shutdown();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::mpsc::channel;

    #[test]
    fn long_work_runs_at_normal_priority() {
        let runtime = PeerRuntime::start("quorum", 1).unwrap();
        let usual = getpriority_process(None).unwrap();
        let (sender, receiver) = channel();
        let niceness = || getpriority_process(None).unwrap();
        runtime.spawn(async move {
            let first = (niceness(), NORMAL_NICENESS.get().is_some());
            let long = tokio::task::spawn_blocking(move || {
                restore_normal_priority();
                niceness()
            });
            sender.send((first, long.await.unwrap())).unwrap();
        });
        let ((first, allowed), long) = receiver.recv().unwrap();
        assert_eq!(first, if allowed { usual - PEER_PRIORITY } else { usual });
        assert_eq!(long, usual);
    }

    #[test]
    fn it_ends_from_one_of_its_own_threads() {
        let runtime = Arc::new(PeerRuntime::start("quorum", 1).unwrap());
        let (sender, receiver) = channel();
        let me = Arc::clone(&runtime);
        runtime.spawn(async move {
            let name = std::thread::current().name().map(str::to_owned);
            me.shutdown();
            sender.send(name).unwrap();
        });
        assert_eq!(receiver.recv().unwrap().as_deref(), Some("quorum"));
        let late = runtime.spawn(std::future::pending());
        while !late.is_finished() {
            std::thread::yield_now();
        }
    }
}
