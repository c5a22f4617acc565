//! Election connections: one between any two members, kept by the one with the larger id.
//!
//! | module | |
//! |---|---|
//! | [`config`] | settings |
//! | `address_book` | who is where |
//! | `peers` | the channel of each member, and the connection that it uses |
//! | `accept` | connections that come in |
//! | `dial` | connections that are made |
//! | `inquiry` | questions of another member's console, on connections of their own |
//! | `notifications` | notifications over a connection |
//!
//! # Invariants
//!
//! * [`crate::zab::dialling`] decides who dials whom and when, and what is sent. This module only carries that out.
//! * Nothing here waits for a member: [`ElectionNetwork::send`] returns at once, whatever state its connection is in.
//! * Notifications come with the id that the connection was admitted with, not with one that they claim.

mod accept;
mod address_book;
pub mod config;
mod dial;
mod inquiry;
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
use super::peering::{PeerAcceptor, PeerAuth};
use crate::config::quorum::{Ensemble, Member};
use crate::jute::Writer;
use crate::limits::ELECTION_THREADS;
use crate::peer::{Heartbeat, Notification};
use crate::types::ServerId;

use address_book::AddressBook;
pub use config::ElectionConfig;
use config::own_addresses;
pub use inquiry::{Inquiries, InquiryError, Protection};
use peers::Peers;

/// What the election network tells.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ElectionEvent {
    Notification {
        /// Of whom.
        from: ServerId,
        /// What it says.
        note: Notification,
    },
    Heartbeat {
        /// Of whom.
        from: ServerId,
        /// What it says.
        heartbeat: Heartbeat,
    },
    /// The connection to this member was lost, or it could not be reached just now.
    PeerLost(ServerId),
}

/// Who is told.
pub type ElectionEvents = Arc<dyn Fn(ElectionEvent) + Send + Sync>;

/// What all tasks share.
struct Shared {
    config: ElectionConfig,
    auth: Arc<PeerAuth>,
    events: ElectionEvents,
    book: AddressBook,
    peers: Peers,
    acceptor: Arc<PeerAcceptor>,
    /// Where it listens.
    open: Mutex<BTreeMap<PeerAddress, AbortHandle>>,
    /// Ports move one move after the other.
    moving: tokio::sync::Mutex<()>,
    inquiries: OnceLock<Arc<Inquiries>>,
}

impl Shared {
    fn tell(&self, event: ElectionEvent) {
        (self.events)(event);
    }
}

/// The election connections of a member. They end when it is dropped.
pub struct ElectionNetwork {
    shared: Arc<Shared>,
}

impl std::fmt::Debug for ElectionNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ElectionNetwork({})", self.shared.config.me)
    }
}

impl ElectionNetwork {
    /// Binds the election port and listens, on threads of its own. Blocks for a second between tries of a port in use
    /// (`electionPortBindRetry`).
    ///
    /// # Errors
    ///
    /// No address can be bound, in words with the cure; or there is no thread.
    pub fn start(
        config: ElectionConfig,
        auth: Arc<PeerAuth>,
        events: ElectionEvents,
    ) -> Result<ElectionNetwork, String> {
        let sockets = accept::bind(&config.listen, config.bind_tries)?;
        let peers = Peers::new(config.me, config.redial);
        let shared = Arc::new(Shared {
            book: AddressBook::new(config.own.clone()),
            config,
            auth,
            events,
            peers,
            acceptor: Arc::new(PeerAcceptor::new("election", ELECTION_THREADS)?),
            open: Mutex::default(),
            moving: tokio::sync::Mutex::default(),
            inquiries: OnceLock::new(),
        });
        sockets.into_iter().try_for_each(|socket| accept::open(&shared, socket))?;
        Ok(ElectionNetwork { shared })
    }

    /// From now on this member asks and answers inquiries.
    pub fn take_inquiries(&self, inquiries: &Arc<Inquiries>) {
        inquiries.identify_as(self.shared.config.me, &self.shared.auth);
        self.shared.inquiries.get_or_init(|| Arc::clone(inquiries));
    }

    /// Who the members are: those of the configuration in force, and of the one that is to come.
    pub fn set_ensembles(&self, active: &Arc<Ensemble>, next: Option<&Arc<Ensemble>>) {
        self.shared.book.set(active, next);
    }

    /// The own server line is this one now: the election port is bound where it says, and closed where it said
    /// before. Connections that stand are not touched. Returns at once; a port that cannot be bound is logged, and
    /// the ones of before stay.
    pub fn move_to(&self, own: &Member) {
        self.shared.book.moved(own_addresses(own));
        let config = &self.shared.config;
        let listen = PeerAddress::of(own, config.everywhere, config.stack, |a| a.election_port);
        self.shared.acceptor.spawn(accept::move_to(Arc::clone(&self.shared), listen));
    }

    /// Tells a member something, as soon as there is a connection to it; one is made if there is none.
    pub fn send(&self, to: ServerId, note: &Notification) {
        let frame = framed(|body| note.encode(body));
        self.shared.peers.post(to, |channel| channel.post(frame, note.state));
        dial::begin_if_needed(&self.shared, to);
    }

    /// Sends a heartbeat. It replaces no notification, and only the member with the larger id connects for it.
    pub fn send_heartbeat(&self, to: ServerId, heartbeat: &Heartbeat) {
        let frame = framed(|body| heartbeat.encode(body));
        self.shared.peers.post(to, |channel| channel.post_heartbeat(frame));
        dial::begin_if_needed(&self.shared, to);
    }

    /// Members that there is a connection to.
    pub fn connected(&self) -> Vec<ServerId> {
        self.shared.peers.connected()
    }
}

fn framed(body: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut frame = Vec::new();
    Writer::new(&mut frame).framed(body);
    frame.into()
}

impl Drop for ElectionNetwork {
    fn drop(&mut self) {
        self.shared.acceptor.end();
    }
}
