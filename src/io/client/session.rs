//! The state of a client session, and the messages that handles send to the session task.
//!
//! The state outlives individual connections. It holds the watches, the identities and the last zxid, which
//! the client sends again after each reconnection. The loop that drives the state is in the `task` module.

use super::config::{ClientConfig, SessionCredentials};
use super::connect_string::HostPort;
use super::error::ClientError;
use super::event::{KeeperState, WatchedEvent};
use super::watches::{ClientWatches, WatchEffect};
use super::wire::Reply;
use crate::types::SessionId;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use zeroize::Zeroizing;

/// The channel through which the session task returns the result of a request to the caller.
pub(crate) type ReplySender = oneshot::Sender<Result<Reply, ClientError>>;

/// A request from a handle to the session task. It does not implement `Debug`, because it may contain a
/// password.
pub(crate) enum SessionCommand {
    /// Sends a request with the next xid.
    Request {
        /// The opcode, as the number that is sent on the wire.
        op: i32,
        /// The encoded request, without its header.
        record: Vec<u8>,
        /// How the reply changes the watch table.
        effect: WatchEffect,
        /// Receives the reply.
        answer: ReplySender,
    },
    /// Sends an identity on the current connection and on every later one.
    Auth {
        scheme: String,
        /// The credentials, such as `user:password`. They are erased from memory when dropped.
        auth: Zeroizing<Vec<u8>>,
        /// Receives the server's first reply to the identity.
        answer: ReplySender,
    },
}

/// A control message to the session task. These have their own channel, so that they do not wait behind
/// queued requests.
#[derive(Debug)]
pub(crate) enum Control {
    /// Closes the session after the requests that are already queued. The sender is notified when the session
    /// is closed.
    Close(oneshot::Sender<()>),
}

/// The state of a session (Java's `ZooKeeper.States`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SessionState {
    /// The client is connecting or reconnecting.
    Connecting,
    /// The client is connected to `server`.
    Connected {
        /// The id and password of the session.
        credentials: SessionCredentials,
        /// The session timeout that the server granted.
        timeout: Duration,
        /// Whether the server is in read-only mode because it has no quorum.
        read_only: bool,
        server: HostPort,
    },
    /// The session has ended for the given reason. This state is final.
    Ended(ClientError),
}

/// An identity that was added with `add_auth`. It does not implement `Debug`, because it may contain a
/// password.
pub(crate) struct Identity {
    pub scheme: String,
    /// The credentials, such as `user:password`. They are erased from memory when dropped.
    pub auth: Zeroizing<Vec<u8>>,
    /// The caller that is waiting for the server's reply. `None` after the first reply.
    pub answer: Option<ReplySender>,
}

/// Why a connection or a connection attempt ended.
#[derive(Debug)]
pub(crate) enum ConnectionEnd {
    /// The connection was lost, but the session may still be alive. The client tries the next server.
    Lost(ClientError),
    /// The session has ended, so the client does not reconnect.
    SessionEnded(ClientError),
}

/// The state that the session task keeps across connections.
pub(crate) struct SessionTask {
    pub(super) config: ClientConfig,
    pub(super) commands: mpsc::Receiver<SessionCommand>,
    pub(super) control: mpsc::Receiver<Control>,
    pub(super) events: mpsc::Sender<WatchedEvent>,
    pub(super) state: watch::Sender<SessionState>,
    pub(super) watches: ClientWatches,
    pub(super) identities: Vec<Identity>,
    pub(super) last_zxid: i64,
    /// The xid of the most recent request.
    pub(super) xid: i32,
    /// The session state that is reported in watch events.
    pub(super) keeper_state: KeeperState,
    /// Set once the application has asked to close the session. The task notifies the application through
    /// this sender when it ends.
    pub(super) closing: Option<oneshot::Sender<()>>,
    /// `None` until a server has granted the session, unless an existing session is being resumed.
    pub(super) credentials: Option<SessionCredentials>,
    /// The session timeout that the server granted, or the requested timeout before the first connection.
    pub(super) session_timeout: Duration,
    /// When a server was last heard from. Updated whenever a connection ends.
    pub(super) last_heard: Instant,
    /// The servers, in the order in which they are tried.
    pub(super) servers: Vec<HostPort>,
    next_server: usize,
    /// The number of consecutive failures, which determines the backoff. A successful connection resets it.
    pub(super) failures: u32,
    pub(super) last_error: LastConnectError,
}

/// The reason why the last connection attempt failed. It is shared with the handles, so that `wait_connected`
/// can report it after a timeout.
pub(crate) type LastConnectError = Arc<Mutex<Option<String>>>;

impl SessionTask {
    /// Creates the state of a session that has not connected yet.
    pub(crate) fn new(
        config: ClientConfig,
        commands: mpsc::Receiver<SessionCommand>,
        control: mpsc::Receiver<Control>,
        events: mpsc::Sender<WatchedEvent>,
        state: watch::Sender<SessionState>,
        trouble: LastConnectError,
    ) -> SessionTask {
        let mut servers = config.servers.servers.clone();
        if config.shuffle {
            shuffle(&mut servers);
        }
        SessionTask {
            commands,
            control,
            events,
            state,
            watches: ClientWatches::default(),
            identities: Vec::new(),
            last_zxid: config.last_zxid,
            xid: 0,
            keeper_state: KeeperState::Disconnected,
            closing: None,
            credentials: config.resume,
            session_timeout: config.timeout,
            last_heard: Instant::now(),
            servers,
            next_server: 0,
            failures: 0,
            last_error: trouble,
            config,
        }
    }

    /// Returns the next server in round-robin order.
    pub(super) fn pick_server(&mut self) -> HostPort {
        let at = self.next_server % self.servers.len().max(1);
        self.next_server = at + 1;
        self.servers.get(at).cloned().unwrap_or_else(|| HostPort {
            host: "localhost".into(),
            port: super::connect_string::DEFAULT_PORT,
        })
    }

    /// Returns the next server to probe in the search for a read-write server. This advances the same
    /// round-robin position as `pick_server`.
    pub(super) fn pick_server_to_probe(&mut self) -> HostPort {
        self.pick_server()
    }

    /// Makes `server` the target of the next connection attempt.
    pub(super) fn prefer(&mut self, server: &HostPort) {
        if let Some(at) = self.servers.iter().position(|s| s == server) {
            self.next_server = at;
        }
    }

    /// Records a new session state and reports it to the application as an event.
    pub(super) fn report_state(&mut self, state: KeeperState) {
        self.keeper_state = state;
        let _ = self.deliver_event(WatchedEvent::of_state(state));
    }

    /// Delivers an event to the application. Returns `false` if the event queue is full. If the application
    /// has dropped the receiver, the event is discarded, which counts as success.
    pub(super) fn deliver_event(&mut self, event: WatchedEvent) -> bool {
        !matches!(self.events.try_send(event), Err(mpsc::error::TrySendError::Full(_)))
    }

    /// Returns the session id, or `SessionId::NONE` if no server has granted a session yet.
    pub(super) fn id(&self) -> SessionId {
        self.credentials.map_or(SessionId::NONE, |c| c.id)
    }
}

fn shuffle<T>(items: &mut [T]) {
    for i in (1..items.len()).rev() {
        let j = usize::try_from(random_below(i as u64 + 1)).unwrap_or(0);
        items.swap(i, j);
    }
}

/// Returns a random number below `bound`. It is only used to spread load, so the modulo bias and the fallback
/// to 0 are harmless.
pub(super) fn random_below(bound: u64) -> u64 {
    getrandom::u64().unwrap_or(0) % bound.max(1)
}
