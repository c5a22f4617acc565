//! The shell's ZooKeeper session, and the task that prints its watch events.
//!
//! # Invariants
//!
//! * Events that arrived before a reply are printed before the output of the command that received the reply.

use super::answer::{ShellOutput, ShellPrinter};
use crate::client::{
    Blocking, Client, ClientConfig, ClientError, EventType, Events, SessionState, WatchedEvent,
    wait_for_reply,
};
use crate::common::output;
use std::future::Future;
use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{mpsc, oneshot};

/// What the line editor shows while it waits for input. It is empty at all other times.
#[derive(Default)]
pub(crate) struct EditedLine {
    pub prompt: String,
    pub text: String,
}

/// Prints watch events. The shell shares these settings with the task that receives the events.
#[derive(Clone)]
pub(crate) struct EventPrinter {
    /// Whether events are printed, as set by the `printwatches` command.
    pub enabled: Arc<AtomicBool>,
    /// Is printed again after an event, so that the user sees what Enter would run.
    pub edited: Arc<parking_lot::Mutex<EditedLine>>,
    /// Formats events as text or as JSON.
    pub printer: ShellPrinter,
    /// Whether changes of the session state are printed as well.
    pub prints_state_changes: bool,
}

impl EventPrinter {
    /// Creates a printer that writes to standard output.
    pub(crate) fn new(voice: ShellPrinter, states: bool) -> EventPrinter {
        EventPrinter {
            enabled: Arc::new(AtomicBool::new(true)),
            edited: Arc::default(),
            printer: voice,
            prints_state_changes: states,
        }
    }

    fn show(&self, event: WatchedEvent) {
        let wanted = self.prints_state_changes || event.kind != EventType::None;
        if wanted && self.enabled.load(Ordering::Relaxed) {
            let (text, _) = self.printer.render(&ShellOutput::Event(event));
            let mut out = output::stdout();
            let edited = self.edited.lock();
            let _ =
                out.write_all((text + &edited.prompt + &edited.text).as_bytes()).and_then(|()| out.flush());
        }
    }
}

/// A session together with the task that prints its events.
pub(crate) struct ShellSession {
    zk: Blocking,
    /// Asks the printing task to reply once it has printed all pending events.
    flush: mpsc::Sender<oneshot::Sender<()>>,
}

impl ShellSession {
    /// Starts a session without waiting for it to be established.
    pub(crate) fn start(config: ClientConfig, watching: EventPrinter) -> Result<ShellSession, ClientError> {
        let (zk, events) = Blocking::start(config)?;
        let (flush, flushes) = mpsc::channel(1);
        zk.spawn(print_events(events, flushes, watching));
        Ok(ShellSession { zk, flush })
    }

    pub(crate) fn client(&self) -> &Client {
        self.zk.client()
    }

    /// Waits for `future`, and then until all events that arrived before it completed have been printed.
    pub(crate) fn wait<F: Future>(&self, future: F) -> F::Output {
        let output = self.zk.wait(future);
        self.zk.wait(async {
            let (done, printed) = oneshot::channel();
            if self.flush.send(done).await.is_ok() {
                wait_for_reply(&self.flush, printed).await;
            }
        });
        output
    }

    /// Returns the name of the session state for the prompt, as in `ZooKeeper.States`.
    pub(crate) fn state_name(&self) -> &'static str {
        match self.client().state() {
            SessionState::Connecting => "CONNECTING",
            SessionState::Connected { read_only: false, .. } => "CONNECTED",
            SessionState::Connected { read_only: true, .. } => "CONNECTEDREADONLY",
            SessionState::Ended(ClientError::AuthFailed(_)) => "AUTH_FAILED",
            SessionState::Ended(_) => "CLOSED",
        }
    }

    /// Returns whether the session can still be used.
    pub(crate) fn is_alive(&self) -> bool {
        !matches!(self.client().state(), SessionState::Ended(_))
    }
}

async fn print_events(
    mut events: Events,
    mut flushes: mpsc::Receiver<oneshot::Sender<()>>,
    watching: EventPrinter,
) {
    loop {
        // `biased` gives events priority, so a flush request is answered only when no event is pending.
        tokio::select! {
            biased;
            event = events.recv() => match event {
                Some(event) => watching.show(event),
                None => break,
            },
            done = flushes.recv() => match done {
                Some(done) => drop(done.send(())),
                None => break,
            },
        }
    }
}
