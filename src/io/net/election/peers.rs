//! The election network's state for each peer: its [`Channel`], its current connection and its dial task.
//!
//! # Invariants
//!
//! * A peer has at most one connection. A new connection replaces the old one, and nothing more is sent on
//!   the old one.
//! * The number of peers that are not in the configuration is limited.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::task::AbortHandle;

use crate::net::peering::clock::Clock;
use crate::net::peering::silent_addresses::AddressHistory;
use crate::peer_proto::ElectionAddress;
use crate::types::{Instant, ServerId};
use crate::zab::dialling::{Channel, DialStep, Incoming};

/// Maximum number of servers outside the configuration that may have an election connection. Further ones are
/// refused. Such connections come from servers that are about to join the ensemble.
const PEER_UNCONFIGURED_SERVERS: usize = 32;

/// Age below which an election connection may have crossed with the peer's own dial, in milliseconds.
const CROSSED_DIALS_MS: u64 = 2000;

/// The current connection to a peer.
#[derive(Debug)]
struct ActiveConnection {
    /// Distinguishes this connection from earlier and later ones to the same peer.
    number: u64,
    from: SocketAddr,
    since: Instant,
    wake: Arc<Notify>,
    task: Option<AbortHandle>,
}

impl ActiveConnection {
    fn close(self) {
        if let Some(task) = self.task {
            task.abort();
        }
    }
}

#[derive(Debug)]
struct ElectionPeer {
    channel: Channel,
    connection: Option<ActiveConnection>,
    /// Whether a task is polling the channel for dials.
    has_dialler: bool,
    /// The number of failed dials since the last successful connection.
    failures: u32,
    /// The addresses that the peer announced in its last initial message.
    announced: Vec<ElectionAddress>,
    /// The source of the peer's last incoming connection.
    last_caller: Option<IpAddr>,
    /// Whether the peer has connected since this member's latest greeting began.
    has_called: bool,
    history: Arc<AddressHistory>,
}

impl ElectionPeer {
    fn uses(&self, connection: u64) -> bool {
        self.connection.as_ref().is_some_and(|live| live.number == connection)
    }
}

/// The state of all peers, shared between the tasks of the election network.
#[derive(Debug)]
pub(crate) struct PeerTable {
    me: ServerId,
    first_pause: Duration,
    clock: Clock,
    all: Mutex<PeerTableState>,
    /// Notified when a member connects or asks for a call-back.
    contact: Notify,
}

#[derive(Debug, Default)]
struct PeerTableState {
    peers: BTreeMap<ServerId, ElectionPeer>,
    /// The number of connections registered so far, used to number the next one.
    connections: u64,
}

/// The registration of a new connection.
#[derive(Debug)]
pub(crate) struct Registered {
    pub number: u64,
    /// Notified when there is something to send.
    pub wake: Arc<Notify>,
}

impl PeerTable {
    /// Creates an empty table. `first_pause` is the delay after the first failed dial of a peer.
    pub(crate) fn new(me: ServerId, first_pause: Duration) -> PeerTable {
        PeerTable { me, first_pause, clock: Clock::start(), all: Mutex::default(), contact: Notify::new() }
    }

    /// Returns the clock that the times in a [`DialStep`] refer to.
    pub(crate) fn clock(&self) -> Clock {
        self.clock
    }

    fn entry<'a>(&self, all: &'a mut PeerTableState, member: ServerId) -> &'a mut ElectionPeer {
        all.peers.entry(member).or_insert_with(|| ElectionPeer {
            channel: Channel::new(self.me, member, self.first_pause),
            connection: None,
            has_dialler: false,
            failures: 0,
            announced: Vec::new(),
            last_caller: None,
            has_called: false,
            history: Arc::default(),
        })
    }

    fn with<T>(&self, member: ServerId, change: impl FnOnce(&mut ElectionPeer) -> T) -> T {
        change(self.entry(&mut self.all.lock(), member))
    }

    /// Lets `post` queue a message in a member's channel, and wakes the connection.
    pub(crate) fn post(&self, to: ServerId, post: impl FnOnce(&mut Channel)) {
        self.with(to, |peer| {
            post(&mut peer.channel);
            if let Some(live) = &peer.connection {
                live.wake.notify_one();
            }
        });
    }

    /// Returns true if the caller must start a task that polls [`PeerTable::poll_dial`] until the channel is
    /// idle.
    pub(crate) fn claim_dialling(&self, to: ServerId) -> bool {
        self.with(to, |peer| peer.channel.is_dialling() && !std::mem::replace(&mut peer.has_dialler, true))
    }

    /// Returns the next step for the task that dials `to`.
    pub(crate) fn poll_dial(&self, to: ServerId) -> DialStep {
        self.with(to, |peer| {
            let step = peer.channel.poll(self.clock.now());
            // Clear the flag under the same lock as the poll, so that a message queued after `Idle` starts a
            // new task.
            peer.has_dialler = step != DialStep::Idle;
            step
        })
    }

    /// Completes when any member connects or asks for a call-back.
    pub(crate) fn contact(&self) -> Notified<'_> {
        self.contact.notified()
    }

    /// See [`Channel::received`].
    pub(crate) fn received(&self, from: ServerId) {
        self.with(from, |peer| peer.channel.received());
    }

    /// See [`Channel::reached`].
    pub(crate) fn reached(&self, to: ServerId) -> bool {
        self.with(to, |peer| peer.channel.reached())
    }

    /// Completes if a greeting that begins now turns out to be stale, but not before `grace` has passed.
    ///
    /// A host that hangs still accepts connections, so its greetings get ever longer timeouts. If it then restarts
    /// and calls, the call-back must not wait for one of those. A greeting that follows a call is never stale, because
    /// the repeated calls of a slow peer would otherwise cancel every greeting.
    pub(crate) async fn greeting_is_stale(&self, to: ServerId, grace: Duration) {
        if self.with(to, |peer| std::mem::take(&mut peer.has_called)) {
            return std::future::pending().await;
        }
        tokio::time::sleep(grace).await;
        loop {
            let contact = self.contact();
            if self.with(to, |peer| peer.has_called) {
                return;
            }
            contact.await;
        }
    }

    /// See [`Channel::keeps_dialled`].
    pub(crate) fn keeps_dialled(&self, to: ServerId) -> bool {
        self.with(to, |peer| peer.channel.keeps_dialled())
    }

    /// See [`Channel::greeted`].
    pub(crate) fn greeted(&self, to: ServerId) {
        self.with(to, |peer| peer.channel.greeted());
    }

    /// Records a failed dial. Returns the number of failures in a row, or `None` if the dial was no longer
    /// needed.
    pub(crate) fn failed(&self, to: ServerId) -> Option<u32> {
        self.with(to, |peer| {
            peer.channel.failed(self.clock.now()).then(|| {
                peer.failures = peer.failures.saturating_add(1);
                peer.failures
            })
        })
    }

    /// Records the source of an incoming connection. If the peer is still connected from another address,
    /// which suggests two servers with one id, returns that address.
    pub(crate) fn record_caller(&self, server: ServerId, from: IpAddr) -> Option<IpAddr> {
        self.with(server, |peer| {
            let last_caller = peer.last_caller.replace(from);
            let live = peer.connection.as_ref()?;
            // A host may call from another address than the one at which it is dialed, so the dialed address
            // counts only if the peer had no reason to call.
            let is_settled = self.clock.now().since(live.since) >= Duration::from_millis(CROSSED_DIALS_MS);
            last_caller.or(is_settled.then(|| live.from.ip())).filter(|first| *first != from)
        })
    }

    /// Decides whether to keep an incoming connection or to call the peer back. In the second case the
    /// current connection is closed too, because the peer would not ask for a call-back if that connection
    /// still worked.
    pub(crate) fn incoming(&self, from: ServerId) -> Incoming {
        self.with(from, |peer| {
            peer.has_called = true;
            let incoming = peer.channel.incoming();
            if incoming == Incoming::CallBack {
                if let Some(live) = peer.connection.take() {
                    live.close();
                }
                self.contact.notify_waiters();
            }
            incoming
        })
    }

    /// Returns the addresses that a peer announced in its last initial message.
    pub(crate) fn announced(&self, of: ServerId) -> Vec<ElectionAddress> {
        self.all.lock().peers.get(&of).map(|peer| peer.announced.clone()).unwrap_or_default()
    }

    /// Returns the record of which of a peer's election addresses have been silent.
    pub(crate) fn history(&self, of: ServerId) -> Arc<AddressHistory> {
        self.with(of, |peer| Arc::clone(&peer.history))
    }

    /// Records the addresses that a peer has announced. Returns false if the peer is not in any configuration
    /// (according to `known`) and the limit on such peers is reached.
    pub(crate) fn announce(
        &self,
        of: ServerId,
        addresses: Vec<ElectionAddress>,
        known: impl Fn(ServerId) -> bool,
    ) -> bool {
        let mut all = self.all.lock();
        if !all.peers.contains_key(&of) && !known(of) {
            // Make room by forgetting unknown peers that are neither connected nor being dialed.
            all.peers.retain(|id, peer| {
                known(*id) || peer.connection.is_some() || peer.has_dialler || peer.channel.is_dialling()
            });
            if all.peers.keys().filter(|id| !known(**id)).count() >= PEER_UNCONFIGURED_SERVERS {
                return false;
            }
        }
        self.entry(&mut all, of).announced = addresses;
        true
    }

    /// Registers a new connection, and closes the previous one.
    pub(crate) fn connect(&self, to: ServerId, from: SocketAddr) -> Registered {
        let mut all = self.all.lock();
        all.connections += 1;
        let number = all.connections;
        let peer = self.entry(&mut all, to);
        peer.failures = 0;
        peer.channel.connected();
        let wake = Arc::new(Notify::new());
        let before = peer.connection.replace(ActiveConnection {
            number,
            from,
            since: self.clock.now(),
            wake: Arc::clone(&wake),
            task: None,
        });
        self.contact.notify_waiters();
        if let Some(live) = before {
            live.close();
        }
        Registered { number, wake }
    }

    /// Records the task of a connection, so that it can be closed.
    pub(crate) fn set_task(&self, to: ServerId, number: u64, task: AbortHandle) {
        let mut all = self.all.lock();
        match all.peers.get_mut(&to).and_then(|p| p.connection.as_mut()).filter(|live| live.number == number)
        {
            Some(live) => live.task = Some(task),
            // The connection has been replaced already.
            None => task.abort(),
        }
    }

    /// Records that a connection's task has ended. Returns true if it was still the peer's current
    /// connection.
    pub(crate) fn ended(&self, from: ServerId, number: u64) -> bool {
        let mut all = self.all.lock();
        let Some(peer) = all.peers.get_mut(&from).filter(|peer| peer.uses(number)) else { return false };
        peer.connection = None;
        peer.channel.disconnected();
        true
    }

    /// Takes the next message to send on connection `number`, provided that it is still the peer's current
    /// connection.
    pub(crate) fn next(&self, to: ServerId, number: u64) -> Option<Bytes> {
        self.all.lock().peers.get_mut(&to).filter(|peer| peer.uses(number))?.channel.next_frame()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer_proto::PeerState;
    use tokio::time::timeout;

    const A: ServerId = ServerId(1);

    fn peers() -> PeerTable {
        PeerTable::new(ServerId(1000), Duration::ZERO)
    }

    fn from(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn a_replaced_connection_sends_nothing_and_its_end_is_not_reported() {
        let peers = peers();
        peers.post(A, |channel| channel.post(Bytes::from("vote"), PeerState::Looking));
        let first = peers.connect(A, from(1));
        let second = peers.connect(A, from(2));
        assert_eq!(peers.next(A, first.number), None);
        assert!(!peers.ended(A, first.number));
        assert_eq!(peers.next(A, second.number), Some(Bytes::from("vote")));
        assert!(peers.ended(A, second.number));
    }

    #[test]
    fn a_second_address_is_noticed_for_smaller_and_larger_ids() {
        let peers = peers();
        let first = from(1).ip();
        for server in [A, ServerId(2000)] {
            assert_eq!(peers.record_caller(server, first), None);
            peers.connect(server, from(1));
            assert_eq!(peers.record_caller(server, first), None);
            assert_eq!(peers.record_caller(server, IpAddr::from([127, 0, 0, 9])), Some(first));
        }
    }

    #[test]
    fn one_task_dials_a_member() {
        let peers = peers();
        assert!(!peers.claim_dialling(A));
        for _ in 0..2 {
            peers.incoming(A);
            assert!(peers.claim_dialling(A));
            assert!(!peers.claim_dialling(A));
            peers.connect(A, from(1));
            assert_eq!(peers.poll_dial(A), DialStep::Idle);
        }
    }

    #[test]
    fn unknown_members_are_bounded_and_idle_ones_make_room() {
        let peers = peers();
        let known = |id: ServerId| id == A;
        let count = i64::try_from(PEER_UNCONFIGURED_SERVERS).unwrap();
        for id in 2..2 + count {
            assert!(peers.announce(ServerId(id), Vec::new(), known));
            peers.connect(ServerId(id), from(1));
        }
        assert!(!peers.announce(ServerId(900), Vec::new(), known));
        assert!(peers.announce(A, Vec::new(), known), "a member always has room");
        assert!(peers.ended(ServerId(2), 1));
        assert!(peers.announce(ServerId(900), Vec::new(), known));
    }

    #[tokio::test]
    async fn a_call_cancels_only_a_greeting_that_began_without_one() {
        const SHORT: Duration = Duration::from_millis(20);
        let peers = peers();
        let mut first = Box::pin(peers.greeting_is_stale(A, Duration::ZERO));
        assert!(timeout(SHORT, &mut first).await.is_err());
        peers.incoming(ServerId(8));
        assert!(timeout(SHORT, &mut first).await.is_err());
        peers.incoming(A);
        assert!(timeout(Duration::from_secs(60), first).await.is_ok());

        let mut second = Box::pin(peers.greeting_is_stale(A, Duration::ZERO));
        assert!(timeout(SHORT, &mut second).await.is_err());
        peers.incoming(A);
        assert!(timeout(SHORT, second).await.is_err());
    }
}
