//! Shuts a server down after a signal or a fatal error.
//!
//! The steps run in this order, and every wait has a timeout:
//!
//! 1. After a signal, a member with many clients closes their connections gradually (`shutdownDrainMs`).
//! 2. The tasks that accept connections are aborted.
//! 3. A member gives up its role. A leader first transfers the leadership.
//! 4. The server stops taking requests, and the snapshot thread is asked to exit.
//! 5. The core loop completes the requests in flight, for up to [`FINISH_MS`], and exits. It exits at once if
//!    the storage has failed or the member no longer has a role.
//! 6. The connections send their last replies, and the disk thread is asked to exit. The server waits up to
//!    [`FLUSH_MS`] each for the connections, the disk thread and the snapshot thread.
//! 7. The stop is recorded in the audit log, which is closed last. Its writer gets the remaining time, because it may
//!    have a large backlog.
//!
//! # Invariants
//!
//! * Even if a step hangs, the process exits after [`SHUTDOWN_DEADLINE_MS`] plus the time allowed for
//!   draining, with the same status as after a complete shutdown. This is safe because every acknowledged
//!   write is already on disk.
//! * The waits in step 6 are cut short if necessary, so that step 7 has [`FLUSH_MS`] before that deadline.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;
use tracing::{error, info, warn};

use super::drain;
use crate::error::ExitCode;
use crate::history::journal::Journal;
use crate::limits::{DRAIN_STEP_MS, FLUSH_MS, SHUTDOWN_DEADLINE_MS};
use crate::member::MemberInput;
use crate::net::KillReason;
use crate::os::clock;
use crate::server::admission::AdmissionControl;
use crate::server::lifecycle::reload::Reloader;
use crate::server::lifecycle::retirement::Retirement;
use crate::server::runtime::ensemble_status::EnsembleStatus;
use crate::server::runtime::message::CoreMessage;
use crate::server::runtime::queue::Queue;
use crate::server::runtime::snapshot_service::SnapshotCause;
use crate::server::runtime::snapshots::LogService;
use crate::server::runtime::state::ServerState;
use crate::server::runtime::vital::VitalThread;
use crate::server::telemetry::audit::Auditor;
use crate::types::audit_event::{Operation, Outcome};
use crate::types::{Instant, ServerRole};

/// How long a leader tries to transfer its leadership after SIGTERM, in milliseconds. It then shuts down
/// anyway. A transfer normally takes two round trips and one sync.
const HAND_OVER_MS: u64 = 1500;

/// How long the server waits for requests in flight to finish after SIGTERM, in milliseconds. It then closes
/// all connections.
const FINISH_MS: u64 = 4000;

/// The time that step 7 leaves for reporting lost records and exiting before the deadline.
const EXIT_TIME: Duration = Duration::from_millis(500);

// The waits in steps 3 to 5 are never cut short, so they must leave enough time for step 7.
const _: () = assert!(HAND_OVER_MS + FLUSH_MS + FINISH_MS <= SHUTDOWN_DEADLINE_MS - FLUSH_MS);

/// A running server, with the handles that are needed to stop it.
pub(crate) struct RunningServer {
    pub state: Arc<ServerState>,
    /// Reports which connections are busy during a drain.
    pub admission: Arc<AdmissionControl>,
    pub reloader: Reloader,
    pub retirement: Retirement,
    /// Background tasks, such as accept loops and periodic sweeps. They are aborted at shutdown.
    pub tasks: Vec<JoinHandle<()>>,
    /// The core loop's inbox.
    pub inbox: Arc<Queue<CoreMessage>>,
    pub log: Arc<dyn LogService>,
    /// The snapshot thread's inbox.
    pub snapshots: Arc<Queue<SnapshotCause>>,
    /// Makes the snapshot thread abandon a snapshot that is in progress.
    pub shutting_down: Arc<AtomicBool>,
    /// The core, disk and snapshot threads, in that order.
    pub threads: (VitalThread, VitalThread, VitalThread),
    pub audit: Option<Auditor>,
    pub journal: Journal,
    /// `shutdownDrainMs`.
    pub drain_limit: Duration,
}

/// Why a server stops.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StopCause {
    /// An operator asked for it. The server is healthy and can take its time.
    Signal,
    /// A fatal error occurred. The server stops without draining.
    Failure(ExitCode),
}

impl StopCause {
    fn exit_code(self) -> ExitCode {
        match self {
            StopCause::Signal => ExitCode::Finished,
            StopCause::Failure(code) => code,
        }
    }
}

impl RunningServer {
    /// Shuts the server down gracefully, in the order described in the module documentation.
    pub(crate) fn stop(self, cause: StopCause) {
        let drains =
            cause == StopCause::Signal && !self.drain_limit.is_zero() && drain::is_worthwhile(&self.state);
        let drain_limit = if drains { self.drain_limit } else { Duration::ZERO };
        let deadline = clock::mono() + drain_limit + Duration::from_millis(SHUTDOWN_DEADLINE_MS);
        spawn_shutdown_timer(deadline, cause.exit_code());
        if drains {
            self.drain();
        }
        let (core, log, snapshots) = &self.threads;
        self.tasks.iter().for_each(JoinHandle::abort);
        self.give_up_role();
        self.state.stop();
        // Writes that are waiting for their audit records must reach the core loop before `Finish` does.
        if let Some(audit) = &self.audit {
            audit.flush_writes();
        }
        self.shutting_down.store(true, Ordering::Relaxed);
        self.snapshots.close();
        self.inbox.push(CoreMessage::Finish);
        core.wait(Duration::from_millis(FINISH_MS));
        self.inbox.close();
        // A connection that is killed sends only the replies whose audit records are written.
        self.audit.iter().for_each(Auditor::flush_replies);
        self.state.listeners().kill_all(KillReason::Shutdown);
        // The disk thread stops only now, because the core loop needed it to complete the last writes.
        self.log.finish();
        let timeout = || flush_timeout(deadline.since(clock::mono()));
        self.wait_for_connections(timeout());
        self.journal.flush(timeout());
        log.wait(timeout());
        snapshots.wait(timeout());
        if let Some(trail) = self.audit.as_ref().map(Auditor::trail) {
            trail.record_server_action(Operation::ServerStop, |decision| decision.outcome = Outcome::Invoked);
            trail.stop(
                deadline.since(clock::mono()).saturating_sub(EXIT_TIME).max(Duration::from_millis(FLUSH_MS)),
            );
        }
    }

    /// Moves the clients to other members while this one is still serving. The ports stay open, so that
    /// health probes and four-letter words are still answered.
    fn drain(&self) {
        let Some(status) = self.state.ensemble_status() else { return };
        let begun = clock::mono();
        self.state.begin_draining();
        if status.role().role == ServerRole::Leader {
            self.become_follower(status, self.drain_limit.min(Duration::from_millis(HAND_OVER_MS)));
        }
        // Check again, because the quorum may have been lost meanwhile. No other member could then take the
        // clients.
        if drain::is_worthwhile(&self.state) {
            let connections = self.state.listeners().connection_count();
            info!(connections, "closing client connections gradually");
            drain::close_connections(
                &self.state,
                &self.admission,
                self.drain_limit.saturating_sub(clock::mono().since(begun)),
            );
        }
    }

    /// Transfers the leadership and waits until this member serves in the next epoch. The election is then
    /// over before the clients move, and does not take place while they are authenticating with the other
    /// members.
    fn become_follower(&self, status: &EnsembleStatus, limit: Duration) {
        let begun = clock::mono();
        let epoch = status.role().epoch;
        let outcome = status
            .request_transfer(|| self.inbox.push(CoreMessage::Member(MemberInput::Transfer { to: None })));
        if let Ok(Err(why)) = outcome.recv_timeout(limit) {
            return warn!("could not transfer the leadership before closing client connections: {why}");
        }
        let serves_again = || status.role().epoch > epoch && status.serves();
        while !serves_again() && clock::mono().since(begun) < limit {
            std::thread::sleep(Duration::from_millis(DRAIN_STEP_MS));
        }
    }

    /// Makes a member give up its role. A leader first transfers the leadership, so that the clients of other
    /// members do not have to wait for an election.
    fn give_up_role(&self) {
        let Some(ensemble_status) = self.state.ensemble_status() else { return };
        let outcome =
            ensemble_status.request_transfer(|| self.inbox.push(CoreMessage::Member(MemberInput::Stop)));
        match outcome.recv_timeout(Duration::from_millis(HAND_OVER_MS)) {
            Ok(Ok(())) => info!("this member has given up its role in the ensemble"),
            Ok(Err(why)) => warn!("could not transfer the leadership: {why}"),
            Err(_) => warn!("timed out waiting for the leadership transfer"),
        }
    }

    /// Waits for the connections to send their last replies and close.
    fn wait_for_connections(&self, patience: Duration) {
        let begun = clock::mono();
        while self.state.listeners().connection_count() > 0 && clock::mono().since(begun) < patience {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

/// Returns the timeout for one wait in step 6, given the time that is `remaining` until the process is
/// terminated. The last [`FLUSH_MS`] are reserved for the audit log.
fn flush_timeout(remaining: Duration) -> Duration {
    let flush = Duration::from_millis(FLUSH_MS);
    remaining.saturating_sub(flush).min(flush)
}

/// Spawns a thread that terminates the process with the status `code` if it is still running at `deadline`.
fn spawn_shutdown_timer(deadline: Instant, code: ExitCode) {
    let watch = move || {
        std::thread::sleep(deadline.since(clock::mono()));
        error!("shutdown is taking too long; exiting without waiting for it to complete");
        std::thread::sleep(Duration::from_millis(100)); // Allow time for the log line to be written.
        crate::kerberos::exit_immediately(code as u8);
    };
    if let Err(e) = std::thread::Builder::new().name("last-resort".to_owned()).spawn(watch) {
        warn!("cannot start the thread that enforces the shutdown timeout: {e}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_waits_leave_time_for_the_audit_log() {
        let timeout_ms = |remaining_ms| flush_timeout(Duration::from_millis(remaining_ms)).as_millis() as u64;
        assert_eq!(
            [SHUTDOWN_DEADLINE_MS, FLUSH_MS + 200, FLUSH_MS, 0].map(timeout_ms),
            [FLUSH_MS, 200, 0, 0]
        );
    }
}
