//! Code shared by election and quorum connections: listening, connecting and authenticating peers.
//!
//! | module | purpose |
//! |---|---|
//! | [`auth`] | TLS and SASL for incoming and outgoing connections |
//! | [`call_back`] | asks a member whether a link is its own |
//! | [`conn`] | a connection together with its read buffer |
//! | [`handshake_limiter`] | limits the number of connections that have not identified themselves |
//! | [`acceptor`] | accepts connections on a port and runs their tasks |
//! | [`dial`] | resolves a member's host names and connects to one of its addresses |
//! | [`dial_timeout`] | gives a slow member more time for its handshakes |
//! | [`names`] | remembers the addresses of the members' host names |
//! | [`silent_addresses`] | remembers addresses that accepted a connection but never responded |
//! | [`clock`] | supplies the time to the state machines that decide when to dial |
//! | [`listen`] | binds ports at startup so that they can listen later |
//! | [`runtime`] | the dedicated threads of the election and quorum ports |
//! | [`connection_log`] | rate-limited logging of refused and closed connections |
//!
//! # Invariants
//!
//! * Nothing that a peer sends is acted upon until the configured TLS and SASL handshakes have completed.
//! * Invalid input closes only the connection that sent it.

pub(crate) mod acceptor;
pub mod auth;
pub(crate) mod call_back;
pub(crate) mod clock;
pub(crate) mod conn;
pub(crate) mod connection_log;
pub(crate) mod dial;
mod dial_timeout;
mod error;
pub(crate) mod handshake_limiter;
pub(crate) mod listen;
pub(crate) mod names;
pub(crate) mod runtime;
pub(crate) mod silent_addresses;

pub(crate) use acceptor::PeerAcceptor;
pub use auth::{PeerAuth, PeerAuthStatus};
pub use conn::PeerConnection;
pub(crate) use conn::describe_io_error;
pub(crate) use error::PortError;
