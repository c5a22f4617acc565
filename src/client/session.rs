//! The state of a session, and what a handle and its task say to each other.
//!
//! # Invariants
//!
//! * The state outlives connections: watches, identities and the last zxid are sent again on each.

use super::config::{ClientConfig, Credentials};
use super::connect_string::HostPort;
use super::error::ClientError;
use super::event::{KeeperState, WatchedEvent};
use super::watches::{Effect, Watches};
use super::wire::Reply;
use crate::types::SessionId;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use zeroize::Zeroizing;

/// How one request ends.
pub type Answer = oneshot::Sender<Result<Reply, ClientError>>;

/// What a handle asks of the task. Not for printing: it may hold a password.
pub enum Command {
    /// Send this record under a fresh xid.
    Request {
        /// Op code number, known or not.
        op: i32,
        /// The record behind the header.
        record: Vec<u8>,
        /// What its reply does to the watch table.
        effect: Effect,
        /// Where the reply goes.
        answer: Answer,
    },
    /// Present an identity now and on every later connection.
    Auth {
        scheme: String,
        /// Proof.
        auth: Zeroizing<Vec<u8>>,
        /// Where the outcome goes.
        answer: Answer,
    },
}

/// Orders that do not wait in the queue of requests.
#[derive(Debug)]
pub enum Control {
    /// Close the session after the requests that were made before; told when it is done.
    Close(oneshot::Sender<()>),
    /// Break the connection and make another one (tests, and moving between servers).
    Reconnect,
}

/// Where a session stands (`ZooKeeper.States`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SessionState {
    /// Looking for a server.
    Connecting,
    /// Served; `read_only`: by a server without quorum.
    Connected {
        /// The session.
        credentials: Credentials,
        /// Negotiated time-out.
        timeout: Duration,
        /// Is the server read-only?
        read_only: bool,
        server: HostPort,
    },
    /// Over, and why.
    Over(ClientError),
}

/// An identity, and who still waits to hear how it was taken. Not for printing.
pub struct Identity {
    pub scheme: String,
    /// Proof.
    pub auth: Zeroizing<Vec<u8>>,
    /// Filled until the first reply.
    pub answer: Option<Answer>,
}

/// How a connection ended.
#[derive(Debug)]
pub enum Ending {
    /// Try the next server.
    Lost(ClientError),
    /// The session is over.
    Over(ClientError),
}

/// The task's state.
pub struct Session {
    pub(super) config: ClientConfig,
    pub(super) commands: mpsc::Receiver<Command>,
    pub(super) control: mpsc::Receiver<Control>,
    pub(super) events: mpsc::Sender<WatchedEvent>,
    pub(super) state: watch::Sender<SessionState>,
    pub(super) watches: Watches,
    pub(super) identities: Vec<Identity>,
    pub(super) last_zxid: i64,
    pub(super) xid: i32,
    /// What events about the session itself carry.
    pub(super) keeper_state: KeeperState,
    /// Told when the closing is done.
    pub(super) closing: Option<oneshot::Sender<()>>,
    pub(super) credentials: Option<Credentials>,
    pub(super) negotiated: Duration,
    pub(super) heard: Instant,
    pub(super) servers: Vec<HostPort>,
    next_server: usize,
    /// Attempts to connect that failed, one behind the other.
    pub(super) failures: u32,
    pub(super) trouble: Trouble,
}

/// Why the last attempt to connect failed, for who waits in vain.
pub type Trouble = Arc<Mutex<Option<String>>>;

impl Session {
    /// A session that is not connected yet.
    pub fn new(
        config: ClientConfig,
        commands: mpsc::Receiver<Command>,
        control: mpsc::Receiver<Control>,
        events: mpsc::Sender<WatchedEvent>,
        state: watch::Sender<SessionState>,
        trouble: Trouble,
    ) -> Session {
        let mut servers = config.servers.servers.clone();
        if config.shuffle {
            shuffle(&mut servers);
        }
        Session {
            commands,
            control,
            events,
            state,
            watches: Watches::default(),
            identities: Vec::new(),
            last_zxid: config.last_zxid,
            xid: 0,
            keeper_state: KeeperState::Disconnected,
            closing: None,
            credentials: config.resume,
            negotiated: config.timeout,
            heard: Instant::now(),
            servers,
            next_server: 0,
            failures: 0,
            trouble,
            config,
        }
    }

    /// The server to try next.
    pub(super) fn next(&mut self) -> HostPort {
        let at = self.next_server % self.servers.len().max(1);
        self.next_server = at + 1;
        self.servers.get(at).cloned().unwrap_or_else(|| HostPort {
            host: "localhost".into(),
            port: super::connect_string::DEFAULT_PORT,
        })
    }

    /// The servers but the one in use, for the search of a read/write server.
    pub(super) fn peek_next(&mut self) -> HostPort {
        self.next()
    }

    /// Makes `server` the next one to be tried.
    pub(super) fn prefer(&mut self, server: &HostPort) {
        if let Some(at) = self.servers.iter().position(|s| s == server) {
            self.next_server = at;
        }
    }

    /// Tells the owner of a new state.
    pub(super) fn tell(&mut self, state: KeeperState) {
        self.keeper_state = state;
        let _ = self.event(WatchedEvent::of_state(state));
    }

    /// Hands an event to the owner; false if nobody has read for too long.
    pub(super) fn event(&mut self, event: WatchedEvent) -> bool {
        !matches!(self.events.try_send(event), Err(mpsc::error::TrySendError::Full(_)))
    }

    /// The credentials of a session that has them.
    pub(super) fn id(&self) -> SessionId {
        self.credentials.map_or(SessionId::NONE, |c| c.id)
    }
}

fn shuffle<T>(items: &mut [T]) {
    for i in (1..items.len()).rev() {
        let j = usize::try_from(random(i as u64 + 1)).unwrap_or(0);
        items.swap(i, j);
    }
}

/// A number below `bound`; spreading needs no more than this.
pub(super) fn random(bound: u64) -> u64 {
    getrandom::u64().unwrap_or(0) % bound.max(1)
}
