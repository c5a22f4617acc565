//! A ZooKeeper client library, used by the shell, the command-line tools and the tests.
//!
//! A [`Client`] is a handle to one session. A background task owns the connection: it connects to one of the
//! listed servers, sends pings, and matches replies to requests. When the connection is lost, the task
//! connects to the next server and restores the session's watches and identities there. To pipeline requests,
//! pass their futures to [`pipeline()`]. [`Blocking`] wraps the client for callers that have no tokio
//! runtime.
//!
//! TLS and SASL plug in through the [`Connector`] and [`SaslClient`] traits, so the
//! session logic is the same with or without them.
//!
//! ```no_run
//! # async fn tour() -> Result<(), oxkeeper::client::ClientError> {
//! use oxkeeper::client::{Client, ClientConfig};
//! use oxkeeper_core::types::{Acl, CreateMode};
//! let (zk, mut events) = Client::start(ClientConfig::new("127.0.0.1:2181/app")?);
//! zk.wait_connected(std::time::Duration::from_secs(10)).await?;
//! zk.create("/a", Some(b"data"), &[Acl::open()], CreateMode::Persistent).await?;
//! let (data, stat) = zk.get("/a", true).await?;
//! zk.set("/a", Some(b"more"), stat.version).await?;
//! let event = events.recv().await;
//! # let _ = (data, event); zk.close().await; Ok(()) }
//! ```
//!
//! # Invariants
//!
//! * The length of every reply is checked against a limit before the reply is buffered or decoded.

mod blocking;
mod config;
mod connect_string;
mod error;
mod event;
mod fourlw;
mod handle;
mod handshake;
pub(crate) mod login;
pub mod login_probe;
mod multi;
mod online;
mod pipeline;
pub mod properties;
pub mod reply;
mod sasl;
mod session;
mod stream;
mod task;
#[cfg(test)]
mod tests;
mod tls;
mod watches;
pub mod wire;

pub use blocking::Blocking;
#[cfg(test)]
pub(crate) use config::SessionCredentials;
pub use config::{ClientConfig, Queueing};
pub use connect_string::ConnectString;
pub use connect_string::{DEFAULT_PORT, HostPort};
pub use error::ClientError;
pub use error::NEEDS_LOGIN;
pub use event::WatchedEvent;
pub use event::{EventType, KeeperState};
pub use fourlw::{four_letter_word, four_letter_word_via, parse_pairs, sanitize};
pub use handle::{Client, Events};
pub use handle::{CreateOptions, wait_for_reply};
pub use handshake::LOGIN_ERROR_PREFIX;
pub use login::LoginOptions;
pub use multi::MultiOperation;
pub use pipeline::pipeline;
pub use reply::{OpResult, ReadResult};
pub use sasl::ClientAuthenticator;
pub use session::SessionState;
pub use stream::{Connector, SaslClient, SaslSession, Tcp};
pub use tls::{SECURE, TlsConnector};
