//! Code shared by election and quorum connections: listening, connecting and authenticating peers.
//!
//! | module | purpose |
//! |---|---|
//! | [`auth`] | TLS and SASL for incoming and outgoing connections |
//! | [`conn`] | a connection together with its read buffer |
//! | [`handshake_limiter`] | limits the number of connections that have not identified themselves |
//! | [`acceptor`] | accepts connections on a port and runs their tasks |
//! | [`dial`] | resolves a member's host names and connects to one of its addresses |
//! | [`history`] | remembers addresses that accepted a connection but never responded |
//! | [`clock`] | supplies the time to the state machines that decide when to dial |
//! | [`listen`] | binds ports at startup so that they can listen later |
//! | [`runtime`] | the dedicated threads of the election and quorum ports |
//! | [`complain`] | rate-limited logging of refused and closed connections |
//!
//! # Invariants
//!
//! * Nothing that a peer sends is acted upon until the configured TLS and SASL handshakes have completed.
//! * Invalid input closes only the connection that sent it.

pub mod acceptor;
pub mod auth;
pub mod clock;
pub mod complain;
pub mod conn;
pub mod dial;
mod error;
pub mod handshake_limiter;
pub mod history;
pub mod listen;
pub mod runtime;

pub use acceptor::PeerAcceptor;
pub use auth::{PeerAuth, PeerAuthStatus};
pub use conn::{PeerConnection, describe_io_error};
pub use error::PortError;
