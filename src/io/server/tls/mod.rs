//! The TLS configuration of the client ports, and the keys and certificates of all ports.

pub(crate) mod clients;
pub(crate) mod key_reload;
pub(crate) mod keys;
