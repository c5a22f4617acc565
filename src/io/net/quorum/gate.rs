//! Keeps a learner's connection from the core loop until it is admitted. See "Admitting learners" in `design.md`.
//!
//! # Invariants
//!
//! * A waiting connection holds its handshake permit, which bounds their number, and is closed with its port.
//! * Nothing but [`NOT_ADMITTED`] is sent to it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, interval_at, sleep, timeout};
use tracing::{info, warn};

use super::evidence::{Candidate, examine};
use super::types::LinkEvent;
use super::{LinkPort, LinksContext};
use crate::config::quorum::{ConfiguredMember, Ensemble};
use crate::control::learners::{IrregularLearner, Standing};
use crate::disk::Disk as _;
use crate::net::peering::PeerConnection;
use crate::os::disk::RealDisk;
use crate::peer_proto::{LinkToken, NOT_ADMITTED};
use crate::types::{LinkId, ServerId};
use crate::zab::admission::{Admission, Objection, Roster, ServerLines, server_lines};

/// The interval of the notices to a waiting learner, and of the examination of an unlisted one.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The interval of other examinations. ZooKeeper logs an error for each call-back.
const SLOW_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long a refusal is reported after the last examination. It covers the pause between a learner's attempts.
const REFUSAL_REPORTED: Duration = Duration::from_secs(30);
const MAX_REFUSALS: usize = 64;
const MAX_FILE_BYTES: usize = 4 << 20;
/// The files are read on another thread, which is not waited for if their disk hangs.
const FILE_PATIENCE: Duration = Duration::from_secs(1);

/// The id that a learner has given, and its address.
type Origin = (Option<ServerId>, IpAddr);

/// What a master knows about the servers that may be its learners, and about those that have tried.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    roster: Mutex<Roster>,
    /// Wakes the waiting connections when the roster has changed or a port has closed.
    changes: watch::Sender<()>,
    /// Held by the thread that reads the files.
    reader: Arc<tokio::sync::Mutex<()>>,
    admitted: Mutex<BTreeMap<LinkId, (Candidate, Admission)>>,
    /// The listed servers that have disowned a connection.
    impersonated: Mutex<BTreeSet<ServerId>>,
    /// The token that each listed server has confirmed last.
    confirmed: Mutex<BTreeMap<ServerId, LinkToken>>,
    refused: Mutex<BTreeMap<Origin, (Standing, Instant)>>,
}

impl Gate {
    pub(super) fn set_ensembles(&self, ensembles: Vec<Arc<Ensemble>>) {
        self.roster.lock().own = ensembles;
        self.wake();
    }

    pub(super) fn wake(&self) {
        self.changes.send_replace(());
    }

    pub(super) fn lines(&self, server: ServerId) -> Vec<ConfiguredMember> {
        self.roster.lock().lines(server)
    }

    pub(super) fn record_lines(&self, reporter: ServerId, lines: ServerLines) {
        if self.roster.lock().record(reporter, lines) {
            self.wake();
        }
    }

    /// A file that cannot be read lists nobody.
    pub(super) async fn read_files(&self, files: &[PathBuf]) {
        let files = files.to_vec();
        let read = async {
            let turn = Arc::clone(&self.reader).lock_owned().await;
            spawn_blocking(move || {
                let _turn = turn;
                let texts =
                    files.iter().filter_map(|file| RealDisk::new().read_small(file, MAX_FILE_BYTES).ok());
                texts.flat_map(|text| server_lines(&text)).collect()
            })
            .await
        };
        if let Ok(Ok(lines)) = timeout(FILE_PATIENCE, read).await {
            self.roster.lock().on_disk = lines;
        }
    }

    /// Records a refusal, and logs it unless it repeats a recent one.
    pub(super) fn refuse(&self, server: Option<ServerId>, from: IpAddr, standing: Standing) {
        let mut refused = self.refused.lock();
        refused.retain(|_, (_, when)| when.elapsed() < REFUSAL_REPORTED);
        if refused.len() >= MAX_REFUSALS && !refused.contains_key(&(server, from)) {
            return;
        }
        if refused.insert((server, from), (standing, Instant::now())).is_none_or(|(was, _)| was != standing) {
            warn!("{}", IrregularLearner { server: server.map(|id| id.0), from, standing });
        }
    }

    pub(super) fn record_impersonation(&self, server: ServerId) {
        self.impersonated.lock().insert(server);
    }

    pub(super) fn record_confirmation(&self, candidate: Candidate) {
        self.confirmed.lock().extend(candidate.token.map(|token| (candidate.server, token)));
    }

    /// Returns whether a call-back to `server` that times out counts as a refusal. Otherwise, another user of its host
    /// would get in whenever the real member is slow for a moment.
    pub(super) fn needs_answer(&self, server: ServerId) -> bool {
        let confirmed = self.confirmed.lock().get(&server).copied();
        let is_linked = |token| self.admitted.lock().values().any(|(link, _)| link.token == Some(token));
        confirmed.is_some_and(is_linked) || self.impersonated.lock().contains(&server)
    }

    pub(super) fn link_closed(&self, link: LinkId) {
        self.admitted.lock().remove(&link);
    }

    /// Returns the learners that are refused, that are not verified, or that this member's configuration lacks.
    pub(crate) fn irregular_learners(&self) -> Vec<IrregularLearner> {
        let admitted: Vec<_> = self.admitted.lock().values().copied().collect();
        let mut found = Vec::new();
        for (Candidate { server, from, .. }, admission) in admitted {
            let standing = match admission {
                Admission::Verified if self.roster.lock().is_configured(server) => continue,
                admission => Standing::from(admission),
            };
            found.push(IrregularLearner { server: Some(server.0), from, standing });
        }
        for (&(server, from), &(standing, when)) in self.refused.lock().iter() {
            let learner = IrregularLearner { server: server.map(|id| id.0), from, standing };
            found.extend((when.elapsed() < REFUSAL_REPORTED).then_some(learner));
        }
        found
    }
}

/// Waits until the learner is admitted. Returns `None` if the connection is to be closed instead.
pub(super) async fn pass(
    shared: &LinksContext,
    port: LinkPort,
    conn: &mut PeerConnection,
    candidate: Candidate,
    from: SocketAddr,
) -> Option<Admission> {
    let mut admitted = std::pin::pin!(examine_until_admitted(shared, port, candidate));
    let mut notices = interval_at(Instant::now() + RETRY_INTERVAL, RETRY_INTERVAL);
    // A learner that gets no notices gives up after `initLimit`, and a dead one would never close its connection.
    let mut abandoned = std::pin::pin!(sleep(shared.config.handshake_timeout));
    let mut notice = Vec::new();
    NOT_ADMITTED.encode(&mut notice);
    loop {
        tokio::select! {
            admission = &mut admitted => return admission,
            () = &mut abandoned, if candidate.token.is_none() => return None,
            _ = notices.tick(), if candidate.token.is_some() => {
                timeout(RETRY_INTERVAL, conn.write(&notice)).await.ok()?.ok()?;
            }
            // A learner waits for the reply to its first packet, so it is read only to notice that it has left.
            read = conn.read_more(), if conn.read_buffer.is_empty() => if read.is_err() {
                shared.acceptor.log.handshake_abandoned(from, "the learner has left before it was admitted");
                return None;
            },
        }
    }
}

async fn examine_until_admitted(
    shared: &LinksContext,
    port: LinkPort,
    candidate: Candidate,
) -> Option<Admission> {
    let generation = || shared.listeners.of(port).lock().generation;
    let opened = generation();
    let mut changes = shared.gate.changes.subscribe();
    loop {
        let admission = examine(shared, candidate).await;
        let Admission::Refused(objection) = admission else { return Some(admission) };
        shared.gate.refuse(Some(candidate.server), candidate.from, admission.into());
        // An observer has other masters to try.
        if port == LinkPort::Observers {
            return None;
        }
        let _ = timeout(retry_interval(objection), changes.changed()).await;
        if generation() != opened || !shared.listeners.of(port).lock().is_open() {
            return None;
        }
    }
}

fn retry_interval(objection: Objection) -> Duration {
    if objection == Objection::Unlisted { RETRY_INTERVAL } else { SLOW_RETRY_INTERVAL }
}

/// Records a new link, before the core loop learns of it. An unverified one is examined until it is verified.
pub(super) fn register(shared: &Arc<LinksContext>, link: LinkId, candidate: Candidate, admission: Admission) {
    let Candidate { server, from, .. } = candidate;
    if shared.gate.refused.lock().remove(&(Some(server), from)).is_some() {
        info!(%server, %from, "this learner is now admitted");
    }
    shared.gate.admitted.lock().insert(link, (candidate, admission));
    let Admission::Unverified(mut objection) = admission else { return };
    info!("{}", IrregularLearner { server: Some(server.0), from, standing: admission.into() });
    let me = Arc::clone(shared);
    let task = shared.acceptor.spawn(async move {
        // ZooKeeper will never answer, and its address will not change.
        while candidate.token.is_some() || objection != Objection::OtherAddress {
            sleep(retry_interval(objection)).await;
            let admission = examine(&me, candidate).await;
            me.gate.admitted.lock().entry(link).and_modify(|entry| entry.1 = admission);
            match admission {
                Admission::Verified => return me.emit_if_open(link, LinkEvent::Verified { link }),
                Admission::Unverified(why) => objection = why,
                // Its name can be resolved again, and the learner is not at that address.
                Admission::Refused(why) => return me.close_link(link, why.into()),
            }
        }
    });
    shared.attach_task(link, task);
}
