//! Threads that the server cannot run without.
//!
//! If one of them panics, the process aborts. Otherwise the server would look alive while making no progress.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use tracing::warn;

/// A thread whose panic aborts the process.
pub(crate) struct VitalThread {
    name: &'static str,
    /// Disconnects when the thread exits. Unlike a `JoinHandle`, this can be waited for with a timeout.
    exited: Receiver<()>,
}

/// A guard that aborts the process if its thread panics. A release build aborts on any panic even without it.
pub(crate) struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::abort();
        }
    }
}

impl VitalThread {
    /// Spawns a thread called `name` that runs `work`.
    pub(crate) fn spawn(name: &'static str, work: impl FnOnce() + Send + 'static) -> io::Result<VitalThread> {
        let (alive, over) = channel();
        std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            let _alive = alive;
            let _vital = AbortOnPanic;
            work();
        })?;
        Ok(VitalThread { name, exited: over })
    }

    /// Waits up to `patience` for the thread to exit, and logs a warning if it does not.
    pub(crate) fn wait(&self, patience: Duration) {
        if self.exited.recv_timeout(patience) == Err(RecvTimeoutError::Timeout) {
            warn!(thread = self.name, "a thread did not exit in time; continuing the shutdown without it");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::clock;

    #[test]
    fn waiting_ends_when_the_thread_exits_or_the_timeout_expires() {
        let thread = VitalThread::spawn("short", || {}).expect("a thread");
        let begun = clock::mono();
        thread.wait(Duration::from_secs(60));
        assert!(clock::mono().since(begun) < Duration::from_secs(30));
        let (hold, held) = channel::<()>();
        let long = VitalThread::spawn("long", move || held.recv().unwrap_or_default()).expect("a thread");
        long.wait(Duration::from_millis(1));
        drop(hold);
        assert_eq!(long.exited.recv(), Err(std::sync::mpsc::RecvError));
    }
}
