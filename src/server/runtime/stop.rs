//! From a signal or a failure to the end.
//!
//! # Invariants
//!
//! * What is under way is finished, logged, applied and answered, as far as the disk and the
//!   clients let it within [`FINISH_MS`] and [`FLUSH_MS`].
//! * Whatever hangs, the process ends within [`LAST_RESORT_MS`] and the time allowed for draining, with 0: what was
//!   promised is on the disk by then, as always.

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
use crate::limits::{DRAIN_STEP_MS, FINISH_MS, FLUSH_MS, HAND_OVER_MS, LAST_RESORT_MS};
use crate::net::Kill;
use crate::net::peering::PeerAuth;
use crate::os::clock;
use crate::replica::member::MemberInput;
use crate::server::clients::front::Front;
use crate::server::ensemble::EnsembleStatus;
use crate::types::ServerRole;
use crate::types::decision::{Operation, Outcome};

/// A serving server.
pub struct Running {
    /// What connections see.
    pub front: Arc<Front>,
    /// Accepting and sweeping.
    pub tasks: Vec<JoinHandle<()>>,
    /// The core's inbox.
    pub inbox: Arc<Queue<CoreMessage>>,
    pub log: Arc<dyn LogService>,
    /// The snapshot thread's.
    pub snapshots: Arc<Queue<()>>,
    /// Tells the snapshot thread to give up.
    pub ending: Arc<AtomicBool>,
    /// Core, log, snapshots.
    pub threads: (VitalThread, VitalThread, VitalThread),
    /// The audit log.
    pub trail: Option<Arc<Trail>>,
    /// Keys and trust towards other members.
    pub auth: Option<Arc<PeerAuth>>,
    /// `shutdownDrainMs`.
    pub drain_limit: Duration,
}

/// Why a server stops.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopCause {
    /// An operator asked for it. The server is healthy and can take its time.
    Signal,
    Failure,
}

impl Running {
    /// Ends it in good order.
    pub fn stop(self, cause: StopCause) {
        if cause == StopCause::Signal && !self.drain_limit.is_zero() && drain::is_worthwhile(&self.front) {
            last_resort(self.drain_limit);
            self.drain();
        } else {
            last_resort(Duration::ZERO);
        }
        let (core, log, snapshots) = &self.threads;
        self.tasks.iter().for_each(JoinHandle::abort);
        self.hand_over();
        self.front.stop();
        if let Some(audit) = self.front.audit() {
            audit.flush_writes();
        }
        self.ending.store(true, Ordering::Relaxed);
        self.snapshots.close();
        self.inbox.push(CoreMessage::Finish);
        core.wait(Duration::from_millis(FINISH_MS));
        self.inbox.close();
        self.front.kill_all(Kill::Shutdown);
        self.log.finish();
        self.wait_for_connections();
        log.wait(Duration::from_millis(FLUSH_MS));
        snapshots.wait(Duration::from_millis(FLUSH_MS));
        if let Some(trail) = &self.trail {
            trail.server(Operation::ServerStop, |decision| decision.outcome = Outcome::Invoked);
            trail.stop(Duration::from_millis(FLUSH_MS));
        }
    }

    /// Moves the clients to other members while this one still serves. The ports stay open, so that probes and
    /// four-letter words are answered meanwhile.
    fn drain(&self) {
        let Some(status) = self.front.ensemble_status() else { return };
        let begun = clock::mono();
        self.front.begin_draining();
        if status.role().role == ServerRole::Leader {
            self.become_follower(status, self.drain_limit.min(Duration::from_millis(HAND_OVER_MS)));
        }
        // Without a quorum no other member would take the clients.
        if drain::is_worthwhile(&self.front) {
            let connections = self.front.connections();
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
        let outcome = status.outcome();
        self.inbox.push(CoreMessage::Member(MemberInput::Transfer { to: None }));
        if let Ok(Err(why)) = outcome.recv_timeout(limit) {
            return warn!("the leadership was not handed over before closing client connections: {why}");
        }
        let serves_again = || status.role().epoch > epoch && status.serves();
        while !serves_again() && clock::mono().since(begun) < limit {
            std::thread::sleep(Duration::from_millis(DRAIN_STEP_MS));
        }
    }

    /// A leader makes another member the leader first: clients elsewhere lose no time to an election.
    fn hand_over(&self) {
        let Some(ensemble_status) = self.front.ensemble_status() else { return };
        let outcome = ensemble_status.outcome();
        self.inbox.push(CoreMessage::Member(MemberInput::Stop));
        match outcome.recv_timeout(Duration::from_millis(HAND_OVER_MS)) {
            Ok(Ok(())) => info!("this member leads no more"),
            Ok(Err(why)) => warn!("the leadership was not handed over: {why}"),
            Err(_) => warn!("the leadership was not handed over in time"),
        }
    }

    /// Connections send their last replies.
    fn wait_for_connections(&self) {
        let begun = clock::mono();
        let patience = Duration::from_millis(FLUSH_MS);
        while self.front.connections() > 0 && clock::mono().since(begun) < patience {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

/// Ends the process when nothing else does.
fn last_resort(drain_limit: Duration) {
    let watch = move || {
        std::thread::sleep(drain_limit + Duration::from_millis(LAST_RESORT_MS));
        error!("something hangs; the process ends without waiting for it");
        std::thread::sleep(Duration::from_millis(100)); // for the line above
        crate::kerberos::leave(0);
    };
    if let Err(e) = std::thread::Builder::new().name("last-resort".to_owned()).spawn(watch) {
        warn!("the end is not watched over: {e}");
    }
}
