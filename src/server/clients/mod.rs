//! The client-facing side of a server: the client ports, their TLS, the handling of connections, and
//! per-client limits.

pub mod admission;
pub mod fair_share;
pub mod handshakes;
pub mod key_reload;
pub mod keys;
pub mod listeners;
pub mod ports;
pub mod service;
pub mod tls;
