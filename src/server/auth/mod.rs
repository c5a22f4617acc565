//! Authentication of clients: setting up the SASL mechanisms, running SASL exchanges, throttling addresses
//! with many failed attempts, and limiting sessions that have not authenticated yet.

pub(crate) mod access;
pub(crate) mod groups;
pub(crate) mod logins;
pub(crate) mod penalties;
pub(crate) mod refusal_log;
pub(crate) mod unauthenticated;
