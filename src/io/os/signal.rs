//! Handles the signals that ask the server to shut down or to reload its configuration.
//!
//! The handlers must be installed before the server accepts connections. From then on, these signals are
//! never lost and never trigger their default action of killing the process. The server also survives every signal
//! that a JVM survives, because runbooks and cluster managers send them.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Keeps the process alive through SIGQUIT, SIGUSR2, SIGXFSZ and the real-time signal that Java's I/O uses. Rust's
/// runtime already ignores SIGPIPE. This starts no thread, so it can precede everything else.
///
/// # Errors
///
/// Returns an error if a handler cannot be installed.
pub fn survive_what_a_jvm_survives() -> io::Result<()> {
    // tokio never removes a handler, so the runtime is needed only to install them.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _inside = runtime.enter();
    [libc::SIGQUIT, libc::SIGUSR2, libc::SIGXFSZ, libc::SIGRTMAX() - 2]
        .into_iter()
        .try_for_each(|number| signal(SignalKind::from_raw(number)).map(drop))
}

async fn answer_thread_dump_requests(mut quit: Signal) {
    while quit.recv().await.is_some() {
        tracing::warn!(
            "received SIGQUIT, with which jstack asks a JVM for its threads; the server goes on, and `oxkeeper report` \
             collects its state"
        );
    }
}

/// A signal that asks the server to shut down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShutdownSignal {
    /// SIGTERM, usually from the service manager.
    Terminate,
    /// SIGINT, usually from a terminal.
    Interrupt,
}

impl std::fmt::Display for ShutdownSignal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            ShutdownSignal::Terminate => "SIGTERM",
            ShutdownSignal::Interrupt => "SIGINT",
        })
    }
}

/// The action that a signal requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignalRequest {
    Shutdown(ShutdownSignal),
    /// SIGHUP: reload the settings that can be changed while the server is running.
    Reload,
}

/// Listens for signals.
#[derive(Debug)]
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
}

impl Signals {
    /// Installs the signal handlers. Must be called from within a tokio runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if a handler cannot be installed.
    pub(crate) fn new() -> io::Result<Signals> {
        tokio::spawn(answer_thread_dump_requests(signal(SignalKind::quit())?));
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for the next signal. Signals of the same kind that arrived since the last call are merged into
    /// one.
    pub(crate) async fn next(&mut self) -> SignalRequest {
        tokio::select! {
            _ = self.terminate.recv() => SignalRequest::Shutdown(ShutdownSignal::Terminate),
            _ = self.interrupt.recv() => SignalRequest::Shutdown(ShutdownSignal::Interrupt),
            _ = self.hang_up.recv() => SignalRequest::Reload,
        }
    }

    /// Waits for SIGTERM or SIGINT. A SIGHUP stays pending until [`Signals::next`] is called.
    pub(crate) async fn next_shutdown(&mut self) -> ShutdownSignal {
        tokio::select! {
            _ = self.terminate.recv() => ShutdownSignal::Terminate,
            _ = self.interrupt.recv() => ShutdownSignal::Interrupt,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{Signal as Number, getpid, kill_process};

    #[tokio::test]
    async fn a_signal_is_delivered_and_does_not_kill_the_process() {
        let mut signals = Signals::new().expect("handlers");
        // A reload that is requested during startup must still be pending afterwards.
        kill_process(getpid(), Number::HUP).expect("sent");
        kill_process(getpid(), Number::TERM).expect("sent");
        assert_eq!(signals.next_shutdown().await, ShutdownSignal::Terminate);
        kill_process(getpid(), Number::INT).expect("sent");
        assert_eq!(signals.next_shutdown().await, ShutdownSignal::Interrupt);
        assert_eq!(signals.next().await, SignalRequest::Reload);
        kill_process(getpid(), Number::TERM).expect("sent");
        assert_eq!(signals.next().await, SignalRequest::Shutdown(ShutdownSignal::Terminate));
    }
}
