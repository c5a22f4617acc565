//! The client-facing side of a server: the client ports, their TLS, the handling of connections, and
//! per-client limits.

pub mod fair_share;
pub mod front;
pub mod handshakes;
pub mod key_reload;
pub mod ports;
pub mod tls;
