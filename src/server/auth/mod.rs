//! Authentication of clients: setting up the SASL mechanisms, running SASL exchanges, throttling addresses
//! with many failed attempts, and limiting sessions that have not authenticated yet.

pub mod access;
pub mod logins;
mod penalties;
pub mod refusal_log;
pub mod unauthenticated;
