//! Quorum connections, called *links*: between a leader and its learners, and between a follower and the
//! observers that it serves. This module implements both ends.
//!
//! Each link has an outgoing queue (its outbox), a sending task and a receiving task. The core loop controls
//! the links through [`Links`] and receives [`LinkEvent`]s from them.
//!
//! | module | purpose |
//! |---|---|
//! | [`config`] | settings |
//! | [`types`] | outgoing data, events, and the interface to snapshot storage |
//! | `outbox` | the outgoing queue of a link |
//! | `send`, `receive` | the sending and receiving tasks of a link |
//! | `keep_alive` | keep-alives that are sent while the core loop is busy |
//! | `bandwidth` | the bandwidth limit for links to the other site |
//! | `accept` | incoming connections from learners |
//! | `gate`, `evidence` | the admission of a learner |
//! | `dial` | outgoing connections to a leader, or to a follower that serves observers |
//!
//! # Invariants
//!
//! * [`Links::send`] never waits for the peer. Data that cannot be sent accumulates in the link's outbox. If
//!   that exceeds its limit, the link is closed, and other links are not affected.
//! * Packets and streams arrive in the order in which they were sent on a link.
//! * The end of a link is reported at most once, and no events follow it. Link ids are never reused.
//! * A link that is paused by [`Links::pause_reading`] is not read, so the peer experiences TCP backpressure.
//! * The core loop learns of an incoming connection only after the peer has passed the configured
//!   authentication, has sent a valid first packet and is admitted. Any earlier failure closes only that connection.

mod accept;
mod bandwidth;
pub(crate) mod config;
mod dial;
mod error;
mod evidence;
mod gate;
mod keep_alive;
mod outbox;
mod receive;
mod send;
mod sender;
pub(crate) mod types;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::sleep;
use tracing::warn;

use super::peering::listen::{PeerAddress, Reserved};
use super::peering::names::MemberHosts;
use super::peering::silent_addresses::AddressHistory;
use super::peering::{PeerAcceptor, PeerAuth, PortError};
use crate::config::quorum::{ConfiguredMember, Ensemble};
use crate::limits::LINK_HANGUP_MS;
use crate::metrics::Metrics;
use crate::types::{LinkId, ServerId};

use bandwidth::Bandwidth;
pub use config::LinksConfig;
pub(crate) use error::LinkError;
pub use error::StreamError;
pub use evidence::is_same_host;
pub(crate) use gate::Gate;
use outbox::{LinkOutbox, QueueMeter};
pub(crate) use types::{Chunks, InboxPermit, LinkEvents};
pub use types::{LinkEvent, LinkOut, Staging, StagingProvider};

/// Maximum number of links for which the producing thread writes directly to the sockets. With more links,
/// all writes are left to the links' tasks, because the core would have to make them one after another.
const LINKS_SENT_INLINE: usize = 8;

/// Number of threads that serve the links between a leader and its learners. While one thread processes a
/// packet that it has read, the other keeps reading and writing. Additional threads would be idle.
const LINK_THREADS: usize = 2;

/// A link that is established or still connecting.
struct LinkEntry {
    /// The peer's id, if known.
    member: Option<ServerId>,
    /// The learner's address, or `None` if this member dialed the link.
    accepted_from: Option<IpAddr>,
    /// The number of events reported so far, which grows while the link is active.
    events: u64,
    outbox: Arc<LinkOutbox>,
    /// The tasks to abort when the link ends.
    tasks: Vec<AbortHandle>,
    /// The address that was dialed and its history, kept until the first packet arrives. It is set only if
    /// the peer has other addresses.
    unanswered: Option<(SocketAddr, Arc<AddressHistory>)>,
}

/// One of the two ports on which a member accepts links.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LinkPort {
    /// The quorum port, on which the leader accepts all learners.
    Quorum,
    /// The port on which a follower accepts observers (`observerMasterPort`).
    Observers,
}

/// The listening state of one port.
#[derive(Default)]
struct PortListener {
    /// The addresses to bind.
    listen: Vec<PeerAddress>,
    /// Sockets that are bound but not listening yet.
    reserved: Vec<Reserved>,
    /// The accept tasks. This is empty while the port is closed.
    accept_tasks: Vec<AbortHandle>,
    /// Incremented whenever the port is closed, so that a task that is still binding it cannot reopen it.
    generation: u64,
}

impl PortListener {
    fn is_open(&self) -> bool {
        !self.accept_tasks.is_empty()
    }
}

/// The listening state of both ports.
struct Listeners {
    quorum: Mutex<PortListener>,
    observers: Mutex<PortListener>,
}

impl Listeners {
    fn of(&self, port: LinkPort) -> &Mutex<PortListener> {
        match port {
            LinkPort::Quorum => &self.quorum,
            LinkPort::Observers => &self.observers,
        }
    }
}

/// The state shared by the tasks of all links.
struct LinksContext {
    config: LinksConfig,
    auth: Arc<PeerAuth>,
    store: Arc<dyn StagingProvider>,
    events: LinkEvents,
    ensembles: RwLock<Vec<Arc<Ensemble>>>,
    /// Keeps the addresses of all members known, for links and for election connections.
    hosts: Arc<MemberHosts>,
    links: Mutex<BTreeMap<LinkId, LinkEntry>>,
    histories: Mutex<BTreeMap<(ServerId, LinkPort), Arc<AddressHistory>>>,
    listeners: Listeners,
    gate: Arc<Gate>,
    /// The id for the next accepted link.
    next_accepted_id: AtomicU64,
    /// The bandwidth limit shared by all links to learners in the other site.
    bandwidth: Option<Arc<Bandwidth>>,
    /// The link whose reading is paused, if any.
    paused: watch::Sender<Option<LinkId>>,
    acceptor: Arc<PeerAcceptor>,
    metrics: Arc<Metrics>,
}

impl LinksContext {
    fn emit(&self, event: LinkEvent) {
        (self.events)(event);
    }

    /// Reports an event of a link, unless the link has ended or this member has hung it up.
    fn emit_if_open(&self, link: LinkId, event: LinkEvent) {
        let mut links = self.links.lock();
        let Some(found) = links.get_mut(&link).filter(|l| !l.outbox.was_hung_up()) else { return };
        found.events += 1;
        if let Some((_, history)) = found.unanswered.take() {
            history.answered();
        }
        // Release the lock first, because the callback may run the core loop, which sends on links.
        drop(links);
        self.emit(event);
    }

    /// Allocates the id of an accepted link. These ids are even and start at 2. The member uses odd ids for
    /// the links that it dials.
    fn allocate_link_id(&self) -> LinkId {
        LinkId(self.next_accepted_id.fetch_add(2, Ordering::Relaxed))
    }

    /// Registers a new link. If the peer is a learner, the link's outbox records queue metrics.
    fn register(&self, link: LinkId, member: Option<ServerId>, accepted_from: Option<IpAddr>) {
        let learner = member.filter(|_| accepted_from.is_some());
        let meter = learner.map(|learner| QueueMeter::new(Arc::clone(&self.metrics), learner));
        let outbox = Arc::new(LinkOutbox::new(self.config.outbox_bytes, meter));
        self.links.lock().insert(
            link,
            LinkEntry { member, accepted_from, events: 0, outbox, tasks: Vec::new(), unanswered: None },
        );
    }

    /// Attaches a task to a link, so that it is aborted when the link ends. If the link has already ended,
    /// the task is aborted now.
    fn attach_task(&self, link: LinkId, task: AbortHandle) {
        match self.links.lock().get_mut(&link) {
            Some(found) => found.tasks.push(task),
            None => task.abort(),
        }
    }

    /// Removes a link and aborts its tasks. Reports [`LinkEvent::Down`] unless this member hung up the link.
    /// Does nothing if the link has already ended.
    fn close_link(&self, link: LinkId, why: LinkError) {
        let Some(ended) = self.links.lock().remove(&link) else { return };
        self.gate.link_closed(link);
        let closed_by_peer = !ended.outbox.was_hung_up();
        ended.tasks.iter().for_each(AbortHandle::abort);
        if let Some((at, _)) = ended.unanswered {
            warn!(
                "{at} accepted a connection but sent no packet; that member's other addresses will be \
                 tried first"
            );
        }
        if closed_by_peer {
            self.acceptor.log.ended(ended.member, &why.to_string());
            self.emit(LinkEvent::Down { link, why });
        }
    }
}

/// All links of a member. Dropping this closes them.
pub struct Links {
    shared: Arc<LinksContext>,
}

impl std::fmt::Debug for Links {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Links({})", self.shared.config.me)
    }
}

impl Links {
    /// Binds the quorum port and starts the threads on which links run. The port refuses connections until
    /// [`Links::lead`] opens it.
    ///
    /// # Errors
    ///
    /// Fails if no address can be bound or the threads cannot be started.
    pub fn start(
        config: LinksConfig,
        auth: Arc<PeerAuth>,
        store: Arc<dyn StagingProvider>,
        events: LinkEvents,
        metrics: Arc<Metrics>,
    ) -> Result<Links, PortError> {
        let hosts = Arc::new(MemberHosts::default());
        hosts.set(config.listen.iter().filter_map(|at| at.host.as_deref()));
        let listeners = Listeners {
            observers: Mutex::new(PortListener {
                listen: config.observers_at(&config.listen),
                ..PortListener::default()
            }),
            quorum: Mutex::new(PortListener {
                reserved: accept::reserve(&config.listen)?,
                listen: config.listen.clone(),
                ..PortListener::default()
            }),
        };
        let shared = LinksContext {
            bandwidth: config.site_bandwidth.map(|rate| Arc::new(Bandwidth::new(rate))),
            config,
            auth,
            store,
            events,
            ensembles: RwLock::default(),
            hosts,
            links: Mutex::default(),
            histories: Mutex::default(),
            listeners,
            gate: Arc::default(),
            next_accepted_id: AtomicU64::new(2),
            paused: watch::Sender::new(None),
            acceptor: Arc::new(PeerAcceptor::new("quorum", LINK_THREADS)?),
            metrics,
        };
        shared.acceptor.spawn(Arc::clone(&shared.hosts).refresh_loop());
        Ok(Links { shared: Arc::new(shared) })
    }

    /// Sets the active configuration and, during a reconfiguration, the proposed one.
    pub fn set_ensembles(&self, active: &Arc<Ensemble>, next: Option<&Arc<Ensemble>>) {
        let members = std::iter::once(active).chain(next).flat_map(|ensemble| ensemble.members.values());
        self.shared.hosts.set(members.flat_map(|member| &member.addresses).map(|at| at.host.as_str()));
        let ensembles: Vec<_> = std::iter::once(active).chain(next).cloned().collect();
        self.shared.ensembles.write().clone_from(&ensembles);
        self.shared.gate.set_ensembles(ensembles);
    }

    pub(crate) fn gate(&self) -> Arc<Gate> {
        Arc::clone(&self.shared.gate)
    }

    /// Opens the quorum port if `leads` is true, and closes it otherwise. Established links are not affected.
    ///
    /// # Errors
    ///
    /// Fails if the port cannot listen on any of its addresses. Further attempts are made in the background.
    pub fn lead(&self, leads: bool) -> Result<(), PortError> {
        accept::open(&self.shared, LinkPort::Quorum, leads)
    }

    /// Opens the observer port if `serves` is true, and closes it otherwise. Established links are not
    /// affected. Does nothing unless `observerMasterPort` is set.
    ///
    /// # Errors
    ///
    /// Fails if the port cannot listen on any of its addresses. Observers must then connect to another
    /// member.
    pub(crate) fn serve_observers(&self, serves: bool) -> Result<(), PortError> {
        let serves = serves && self.shared.config.observers.is_some();
        accept::open(&self.shared, LinkPort::Observers, serves)
    }

    /// Applies a change of this member's server line. Each port uses its new addresses the next time it is
    /// opened.
    pub(crate) fn move_to(&self, own: &ConfiguredMember) {
        let config = &self.shared.config;
        let quorum = PeerAddress::of(own, config.listen_on_all_ips, config.stack, |a| a.quorum_port);
        accept::move_to(&self.shared, LinkPort::Observers, config.observers_at(&quorum));
        accept::move_to(&self.shared, LinkPort::Quorum, quorum);
    }

    /// Starts connecting to a port of another member. The result is reported as [`LinkEvent::Up`] or
    /// [`LinkEvent::Down`].
    pub fn dial(&self, link: LinkId, to: ServerId, port: LinkPort) {
        dial::begin(&self.shared, link, to, port);
    }

    /// Queues data on a link, and writes it immediately if that is cheap. Does nothing if the link has ended.
    pub fn send(&self, link: LinkId, out: LinkOut) {
        let found = {
            let links = self.shared.links.lock();
            links.get(&link).map(|l| (Arc::clone(&l.outbox), links.len()))
        };
        let Some((outbox, links)) = found else { return };
        match outbox.push(out) {
            Err(why) => self.shared.close_link(link, why),
            // Write directly only if there are few links. With many, the caller would spend too long making
            // one write after another, so each link's task does the writing.
            Ok(()) if links <= LINKS_SENT_INLINE && send::try_send_directly(&outbox) => {}
            Ok(()) => outbox.notify(),
        }
    }

    /// Pauses reading from `link`, and resumes the link that was paused before, if any. At most one link is
    /// paused at a time. A learner pauses its link while it installs a snapshot.
    pub(crate) fn pause_reading(&self, link: Option<LinkId>) {
        self.shared.paused.send_if_modified(|held| std::mem::replace(held, link) != link);
    }

    /// Closes a link after its queued data has been sent, or after [`LINK_HANGUP_MS`] milliseconds if the
    /// peer does not read it. No further events are reported for the link.
    pub fn hangup(&self, link: LinkId, why: &str) {
        let found = self.shared.links.lock().get(&link).map(|l| (Arc::clone(&l.outbox), l.member));
        let Some((outbox, member)) = found else { return };
        self.shared.acceptor.log.hung_up(member, why);
        if !outbox.hang_up() {
            // The link is still connecting, so there is no point in waiting for its queue to drain.
            return self.shared.close_link(link, LinkError::HungUp);
        }
        let shared = Arc::clone(&self.shared);
        self.shared.acceptor.spawn(async move {
            sleep(Duration::from_millis(LINK_HANGUP_MS)).await;
            shared.close_link(link, LinkError::HangupTimeout);
        });
    }

    /// Returns the number of links, including those that are still connecting.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.shared.links.lock().len()
    }

    /// Returns whether there are no links.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.shared.acceptor.shutdown();
    }
}
