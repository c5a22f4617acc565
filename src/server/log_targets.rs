//! The log targets that differ from the path of the module that uses them.
//!
//! A target appears in every log line, and operators name it in log levels and in their own filters. A module
//! therefore keeps the target with which it was released.

pub(super) const START: &str = "oxkeeper::server::runtime::start";
pub(super) const STOP: &str = "oxkeeper::server::runtime::stop";
pub(super) const FAIR_SHARE_METER: &str = "oxkeeper::server::clients::fair_share::meter";
pub(super) const CONNECTION_CLOSED: &str = "oxkeeper::net::connection::closing";
pub(super) const CLIENT_TLS: &str = "oxkeeper::server::clients::tls";
pub(super) const TLS_KEYS: &str = "oxkeeper::server::clients::keys";
pub(super) const KEY_RELOAD: &str = "oxkeeper::server::clients::key_reload";
