//! From a signal or a failure to the end.
//!
//! # Invariants
//!
//! * What is under way is finished, logged, applied and answered, as far as the disk and the
//!   clients let it within [`FINISH_MS`] and [`FLUSH_MS`].
//! * Whatever hangs, the process ends within [`LAST_RESORT_MS`], with 0: what was promised is
//!   on the disk by then, as always.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;
use tracing::{error, info, warn};

use super::message::CoreMessage;
use super::queue::Queue;
use super::snapshots::LogService;
use super::vital::VitalThread;
use crate::audit::Trail;
use crate::limits::{FINISH_MS, FLUSH_MS, HAND_OVER_MS, LAST_RESORT_MS};
use crate::net::Kill;
use crate::net::peering::PeerAuth;
use crate::os::clock;
use crate::replica::member::MemberInput;
use crate::server::clients::front::Front;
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
}

impl Running {
    /// Ends it in good order.
    pub fn stop(self) {
        last_resort();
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
fn last_resort() {
    let watch = || {
        std::thread::sleep(Duration::from_millis(LAST_RESORT_MS));
        error!("something hangs; the process ends without waiting for it");
        std::thread::sleep(Duration::from_millis(100)); // for the line above
        crate::kerberos::leave(0);
    };
    if let Err(e) = std::thread::Builder::new().name("last-resort".to_owned()).spawn(watch) {
        warn!("the end is not watched over: {e}");
    }
}
