//! What election and quorum connections have in common: listening, dialling, and who the other end is.
//!
//! | module | |
//! |---|---|
//! | [`auth`] | TLS and SASL between servers, both directions |
//! | [`conn`] | a connection and what was read of it beyond its handshake |
//! | [`handshake_limiter`] | bounds of connections that have not said who they are |
//! | [`acceptor`] | a port: accepting, greeting, and the tasks behind |
//! | [`dial`] | names to connections: resolved at each dial, each address of a member independently |
//! | [`history`] | addresses that accepted a connection and delivered nothing |
//! | [`clock`] | the time for the state machines that decide when to dial |
//! | [`listen`] | sockets that are bound, and opened when they are wanted |
//! | [`runtime`] | the threads of a port for members |
//! | [`complain`] | log lines about strangers, a few a second |
//!
//! # Invariants
//!
//! * Nothing that a connection says is acted upon before TLS and SASL, where they are asked for, are done.
//! * Whatever a connection sends harms that connection alone.

pub mod acceptor;
pub mod auth;
pub mod clock;
pub mod complain;
pub mod conn;
pub mod dial;
pub mod handshake_limiter;
pub mod history;
pub mod listen;
pub mod runtime;

pub use acceptor::PeerAcceptor;
pub use auth::{PeerAuth, Who};
pub use conn::{Conn, ended};
