//! The client-facing side of a server: the client ports, their TLS, the handling of connections, and
//! per-client limits.

pub(crate) mod admission;
mod audit_backpressure;
pub(crate) mod fair_share;
pub(crate) mod handshakes;
pub(crate) mod key_reload;
pub(crate) mod keys;
pub(crate) mod listeners;
pub(crate) mod ports;
pub(crate) mod service;
pub(crate) mod tls;
