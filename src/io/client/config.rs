//! The settings of a client session, and the credentials needed to resume one.

use super::connect_string::ConnectString;
use super::error::ClientError;
use super::stream::{Connector, SaslClient, Tcp};
use crate::limits::{DEFAULT_JUTE_MAX_BUFFER, PASSWORD_LENGTH};
use crate::types::SessionId;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The id and password of a session. With them, any process can resume the session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SessionCredentials {
    pub id: SessionId,
    /// The session password. The `Debug` output omits it.
    pub password: [u8; PASSWORD_LENGTH],
}

impl fmt::Debug for SessionCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({})", self.id)
    }
}

/// How long a request that has not been sent waits for a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Queueing {
    /// Until a connection attempt fails, as in the Java client.
    OneServer,
    /// Until every server has failed since the last connection.
    AllServers,
}

/// The settings of a client session.
#[derive(Clone)]
pub struct ClientConfig {
    /// The servers to connect to, and the chroot.
    pub servers: ConnectString,
    /// The session timeout to request. The server may grant a different one.
    pub timeout: Duration,
    /// Whether the client accepts a connection to a read-only server.
    pub read_only: bool,
    /// Maximum size of a request, in bytes (`jute.maxbuffer`). It also limits replies, except that an
    /// established session always accepts `CLIENT_REPLY_BYTES`.
    pub max_buffer: usize,
    /// Whether to try the servers in random order, which spreads clients over the ensemble.
    pub shuffle: bool,
    pub queueing: Queueing,
    /// An existing session to resume. With `None`, the client opens a new session.
    pub resume: Option<SessionCredentials>,
    /// The last zxid that the resumed session has seen, or 0 for a new session.
    pub last_zxid: i64,
    /// Opens the connections, over plain TCP or TLS.
    pub connector: Arc<dyn Connector>,
    /// If set, authenticates each connection with SASL before any request is sent on it.
    pub sasl: Option<Arc<dyn SaslClient>>,
}

impl ClientConfig {
    /// Returns the default settings for a connect string: a timeout of 30 seconds, plain TCP and no SASL.
    pub fn new(connect_string: &str) -> Result<ClientConfig, ClientError> {
        Ok(ClientConfig {
            servers: ConnectString::parse(connect_string)?,
            timeout: Duration::from_secs(30),
            read_only: false,
            max_buffer: DEFAULT_JUTE_MAX_BUFFER,
            shuffle: true,
            queueing: Queueing::OneServer,
            resume: None,
            last_zxid: 0,
            connector: Arc::new(Tcp),
            sasl: None,
        })
    }

    /// Sets the session timeout to request.
    pub fn timeout(mut self, timeout: Duration) -> ClientConfig {
        self.timeout = timeout;
        self
    }
}
