//! The client-facing side of a server: the client ports, and the handling of their connections.

mod audit_backpressure;
mod close_log;
mod connection_limit;
pub(crate) mod handshakes;
pub(crate) mod ports;
pub(crate) mod service;
