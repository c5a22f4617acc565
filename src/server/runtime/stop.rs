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
//! 7. The stop is recorded in the audit log, which is closed last.
//!
//! # Invariants
//!
//! * Even if a step hangs, the process exits with status 0 after [`SHUTDOWN_DEADLINE_MS`] plus the time allowed for
//!   draining. This is safe because every acknowledged write is already on disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;
use tracing::{error, info, warn};

use super::drain;
use super::message::CoreMessage;
use super::queue::Queue;
use super::snapshots::LogService;
use super::vital::VitalThread;
use crate::audit::Trail;
use crate::limits::{DRAIN_STEP_MS, FINISH_MS, FLUSH_MS, HAND_OVER_MS, SHUTDOWN_DEADLINE_MS};
use crate::net::KillReason;
use crate::net::peering::PeerAuth;
use crate::os::clock;
use crate::replica::member::MemberInput;
use crate::server::clients::front::Front;
use crate::server::ensemble::EnsembleStatus;
use crate::types::ServerRole;
use crate::types::decision::{Operation, Outcome};

/// A running server, with the handles that are needed to stop it.
pub struct RunningServer {
    /// The service that handles client connections.
    pub front: Arc<Front>,
    /// Background tasks, such as accept loops and periodic sweeps. They are aborted at shutdown.
    pub tasks: Vec<JoinHandle<()>>,
    /// The core loop's inbox.
    pub inbox: Arc<Queue<CoreMessage>>,
    pub log: Arc<dyn LogService>,
    /// The snapshot thread's inbox.
    pub snapshots: Arc<Queue<()>>,
    /// Makes the snapshot thread abandon a snapshot that is in progress.
    pub shutting_down: Arc<AtomicBool>,
    /// The core, disk and snapshot threads, in that order.
    pub threads: (VitalThread, VitalThread, VitalThread),
    /// The audit log.
    pub trail: Option<Arc<Trail>>,
    /// Authenticates other members. `None` on a standalone server.
    pub auth: Option<Arc<PeerAuth>>,
    /// `shutdownDrainMs`.
    pub drain_limit: Duration,
}

/// Why a server stops.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopCause {
    /// An operator asked for it. The server is healthy and can take its time.
    Signal,
    /// A fatal error occurred. The server stops without draining.
    Failure,
}

impl RunningServer {
    /// Shuts the server down gracefully, in the order described in the module documentation.
    pub fn stop(self, cause: StopCause) {
        if cause == StopCause::Signal && !self.drain_limit.is_zero() && drain::is_worthwhile(&self.front) {
            spawn_shutdown_timer(self.drain_limit);
            self.drain();
        } else {
            spawn_shutdown_timer(Duration::ZERO);
        }
        let (core, log, snapshots) = &self.threads;
        self.tasks.iter().for_each(JoinHandle::abort);
        self.give_up_role();
        self.front.stop();
        // Writes that are waiting for their audit records must reach the core loop before `Finish` does.
        if let Some(audit) = self.front.audit() {
            audit.flush_writes();
        }
        self.shutting_down.store(true, Ordering::Relaxed);
        self.snapshots.close();
        self.inbox.push(CoreMessage::Finish);
        core.wait(Duration::from_millis(FINISH_MS));
        self.inbox.close();
        self.front.kill_all(KillReason::Shutdown);
        // The disk thread stops only now, because the core loop needed it to complete the last writes.
        self.log.finish();
        self.wait_for_connections();
        log.wait(Duration::from_millis(FLUSH_MS));
        snapshots.wait(Duration::from_millis(FLUSH_MS));
        if let Some(trail) = &self.trail {
            trail.server(Operation::ServerStop, |decision| decision.outcome = Outcome::Invoked);
            trail.stop(Duration::from_millis(FLUSH_MS));
        }
    }

    /// Moves the clients to other members while this one is still serving. The ports stay open, so that
    /// health probes and four-letter words are still answered.
    fn drain(&self) {
        let Some(status) = self.front.ensemble_status() else { return };
        let begun = clock::mono();
        self.front.begin_draining();
        if status.role().role == ServerRole::Leader {
            self.become_follower(status, self.drain_limit.min(Duration::from_millis(HAND_OVER_MS)));
        }
        // Check again, because the quorum may have been lost meanwhile. No other member could then take the
        // clients.
        if drain::is_worthwhile(&self.front) {
            let connections = self.front.connection_count();
            info!(connections, "closing client connections gradually");
            drain::close_connections(
                &self.front,
                self.drain_limit.saturating_sub(clock::mono().since(begun)),
            );
        }
    }

    /// Transfers the leadership and waits until this member serves in the next epoch. The election then happens before
    /// the clients move, instead of while they authenticate at the other members.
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
        let Some(ensemble_status) = self.front.ensemble_status() else { return };
        let outcome =
            ensemble_status.request_transfer(|| self.inbox.push(CoreMessage::Member(MemberInput::Stop)));
        match outcome.recv_timeout(Duration::from_millis(HAND_OVER_MS)) {
            Ok(Ok(())) => info!("this member has given up its role in the ensemble"),
            Ok(Err(why)) => warn!("could not transfer the leadership: {why}"),
            Err(_) => warn!("timed out waiting for the leadership transfer"),
        }
    }

    /// Waits for the connections to send their last replies and close.
    fn wait_for_connections(&self) {
        let begun = clock::mono();
        let patience = Duration::from_millis(FLUSH_MS);
        while self.front.connection_count() > 0 && clock::mono().since(begun) < patience {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

/// Spawns a thread that terminates the process if the shutdown takes too long.
fn spawn_shutdown_timer(drain_limit: Duration) {
    let watch = move || {
        std::thread::sleep(drain_limit + Duration::from_millis(SHUTDOWN_DEADLINE_MS));
        error!("shutdown is taking too long; exiting without waiting for it to complete");
        std::thread::sleep(Duration::from_millis(100)); // Allow time for the log line to be written.
        crate::kerberos::exit_immediately(0);
    };
    if let Err(e) = std::thread::Builder::new().name("last-resort".to_owned()).spawn(watch) {
        warn!("cannot start the thread that enforces the shutdown timeout: {e}");
    }
}
