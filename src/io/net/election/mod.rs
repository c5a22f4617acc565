//! The connections that carry leader election messages, the counterpart of ZooKeeper's `QuorumCnxManager`.
//!
//! Any two members share one connection, which is opened by the member with the larger id. The member with
//! the smaller id connects only to identify itself and ask the other to connect back (a *call-back*).
//! [`crate::zab::dialling`] decides when to connect and what to send, and this module performs the I/O.
//!
//! | module | purpose |
//! |---|---|
//! | [`config`] | settings |
//! | `address_book` | the election addresses of all members |
//! | `peers` | the pending messages and current connection of each member |
//! | `accept` | incoming connections |
//! | `dial` | outgoing connections |
//! | `inquiry` | requests between members for the web console, on separate connections |
//! | `loopback` | the warning that other hosts cannot reach the election port |
//! | `notifications` | sends and receives notifications on an established connection |
//!
//! # Invariants
//!
//! * [`ElectionNetwork::send`] never waits for another member, whatever the state of the connection.
//! * A notification is attributed to the server id that was checked when its connection was established,
//!   never to an id in the message.

mod accept;
mod address_book;
pub(crate) mod config;
mod dial;
mod inquiry;
mod loopback;
mod notifications;
mod peers;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::task::AbortHandle;

use super::peering::listen::PeerAddress;
use super::peering::{PeerAcceptor, PeerAuth, PortError};
use crate::config::quorum::{ConfiguredMember, Ensemble};
use crate::jute::Writer;
use crate::peer_proto::{Heartbeat, Notification, Probe};
use crate::types::ServerId;

use address_book::AddressBook;
pub use config::ElectionConfig;
use config::election_addresses;
pub(crate) use inquiry::Protection;
pub use inquiry::{Inquiries, InquiryError};
use loopback::LoopbackWarning;
use peers::PeerTable;

/// Number of threads that serve election connections. One is enough, because an election takes only a few
/// short messages.
const ELECTION_THREADS: usize = 1;

/// An event that the election network reports to the member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ElectionEvent {
    Notification {
        /// The sender.
        from: ServerId,
        note: Notification,
    },
    Heartbeat {
        /// The sender.
        from: ServerId,
        heartbeat: Heartbeat,
    },
    Probe {
        /// The sender.
        from: ServerId,
        probe: Probe,
    },
    /// The connection to this member was lost, or an attempt to connect to it failed.
    PeerLost(ServerId),
}

/// The callback that receives [`ElectionEvent`]s. It runs on the election network's threads.
pub(crate) type ElectionEvents = Arc<dyn Fn(ElectionEvent) + Send + Sync>;

/// The state shared by all tasks of the election network.
struct ElectionContext {
    config: ElectionConfig,
    auth: Arc<PeerAuth>,
    events: ElectionEvents,
    book: AddressBook,
    peers: PeerTable,
    acceptor: Arc<PeerAcceptor>,
    /// The accept task of each address that this member listens on.
    accept_tasks: Mutex<BTreeMap<PeerAddress, AbortHandle>>,
    /// Serializes changes of the listening addresses.
    rebind_lock: tokio::sync::Mutex<()>,
    inquiries: OnceLock<Arc<Inquiries>>,
    loopback: LoopbackWarning,
}

impl ElectionContext {
    fn emit(&self, event: ElectionEvent) {
        (self.events)(event);
    }
}

/// A member's election port and its connections to the other members. Dropping it closes them all.
pub struct ElectionNetwork {
    shared: Arc<ElectionContext>,
}

impl std::fmt::Debug for ElectionNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ElectionNetwork({})", self.shared.config.me)
    }
}

impl ElectionNetwork {
    /// Binds the election port and starts listening on dedicated threads. If an address cannot be bound, this
    /// blocks for a second before each retry (`electionPortBindRetry`).
    ///
    /// # Errors
    ///
    /// Fails if no address can be bound or the threads cannot be started.
    pub fn start(
        config: ElectionConfig,
        auth: Arc<PeerAuth>,
        events: ElectionEvents,
    ) -> Result<ElectionNetwork, PortError> {
        let sockets = accept::bind(&config.listen, config.bind_tries)?;
        let peers = PeerTable::new(config.me, config.redial_delay);
        let shared = Arc::new(ElectionContext {
            book: AddressBook::new(config.own.clone()),
            config,
            auth,
            events,
            peers,
            acceptor: Arc::new(PeerAcceptor::new("election", ELECTION_THREADS)?),
            accept_tasks: Mutex::default(),
            rebind_lock: tokio::sync::Mutex::default(),
            inquiries: OnceLock::new(),
            loopback: LoopbackWarning::default(),
        });
        shared.loopback.set_sockets(&sockets);
        sockets.into_iter().try_for_each(|socket| accept::open(&shared, socket))?;
        Ok(ElectionNetwork { shared })
    }

    /// Enables this member to send and answer console inquiries.
    pub(crate) fn enable_inquiries(&self, inquiries: &Arc<Inquiries>) {
        inquiries.identify_as(self.shared.config.me, &self.shared.auth);
        self.shared.inquiries.get_or_init(|| Arc::clone(inquiries));
    }

    /// Sets the active configuration and, during a reconfiguration, the proposed one.
    pub fn set_ensembles(&self, active: &Arc<Ensemble>, next: Option<&Arc<Ensemble>>) {
        self.shared.book.set(active, next);
    }

    /// Moves the election port to the addresses in this member's new server line. Established connections
    /// stay open.
    ///
    /// This returns immediately and does the work in the background. If the new addresses cannot be bound, an
    /// error is logged and the old ones stay in use.
    pub(crate) fn move_to(&self, own: &ConfiguredMember) {
        self.shared.book.set_own(election_addresses(own));
        let config = &self.shared.config;
        let listen = PeerAddress::of(own, config.listen_on_all_ips, config.stack, |a| a.election_port);
        self.shared.acceptor.spawn(accept::move_to(Arc::clone(&self.shared), listen));
    }

    /// Queues a notification for a member, and connects to the member if necessary. It replaces any earlier
    /// notification that has not been sent yet.
    pub fn send(&self, to: ServerId, note: &Notification) {
        let frame = framed(|body| note.encode(body));
        self.shared.peers.post(to, |channel| channel.post(frame, note.state));
        dial::begin_if_needed(&self.shared, to);
    }

    /// Queues a heartbeat for a member, without replacing a queued notification. If there is no connection,
    /// one is opened only if this member has the larger id.
    pub(crate) fn send_heartbeat(&self, to: ServerId, heartbeat: &Heartbeat) {
        let frame = framed(|body| heartbeat.encode(body));
        self.shared.peers.post(to, |channel| channel.post_heartbeat(frame));
        dial::begin_if_needed(&self.shared, to);
    }

    /// Queues a question or an answer of the pre-vote, without replacing a queued notification.
    pub(crate) fn send_probe(&self, to: ServerId, probe: &Probe) {
        let frame = framed(|body| probe.encode(body));
        let now = self.shared.peers.clock().now();
        self.shared.peers.post(to, |channel| match probe.is_question {
            true => channel.post_question(frame, now),
            false => channel.post_answer(frame),
        });
        dial::begin_if_needed(&self.shared, to);
    }
}

/// Returns a length-prefixed frame whose body is written by `body`.
fn framed(body: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut frame = Vec::new();
    Writer::new(&mut frame).framed(body);
    frame.into()
}

impl Drop for ElectionNetwork {
    fn drop(&mut self) {
        self.shared.acceptor.shutdown();
    }
}
