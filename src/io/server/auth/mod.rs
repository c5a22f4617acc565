//! Authentication of clients: setting up the SASL mechanisms, running SASL exchanges, throttling addresses
//! with many failed attempts, and limiting sessions that have not authenticated yet. It also holds the
//! roles of operators, and decides what they may see of the tree.

pub(crate) mod access;
pub mod groups;
pub(crate) mod logins;
pub(crate) mod penalties;
pub(crate) mod refusal_log;
pub(crate) mod roles;
pub(crate) mod tree_reader;
pub(crate) mod unauthenticated;
