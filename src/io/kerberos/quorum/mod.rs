//! SASL authentication between ensemble members. It runs at the start of a connection, before the quorum or
//! election protocol.
//!
//! As in ZooKeeper, the member that opens the connection is called the *learner* here and the member that
//! accepts it the *server*, regardless of their roles in the ensemble. Both sides are state machines that
//! consume and produce packets. `net::peering` runs them over the connections.
//!
//! # Invariants
//!
//! * No message of the quorum or election protocol is processed before authentication has ended.
//! * A learner that fails authentication is always disconnected. A learner that does not attempt it is
//!   admitted only if `quorum.auth.serverRequireSasl` is false, and is then marked as unauthenticated.
//! * A Kerberos learner is authorized by its full principal. That principal must either be listed explicitly,
//!   or have this member's service name and realm together with the host of an ensemble member. A match of
//!   only the service name, the host or the realm is not enough.

mod config;
mod config_check;
mod held_tickets;
mod host_names;
mod judge;
mod learner;
mod members;
mod prefetch;
mod server;

#[cfg(test)]
mod tests;

pub use config::learner_login;
pub(crate) use config::{SharedAllowedPrincipals, server_logins};
pub use config_check::config_warning;
pub(crate) use host_names::HostNaming;
pub(crate) use judge::token_verifier;
pub use learner::{AuthLearner, LearnerStep};
pub(crate) use members::AllowedPrincipals;
pub(super) use prefetch::retry_peer_tickets;
pub(crate) use prefetch::{LearnerLogin, peer_ticket_problems, refresh_peer_tickets};
pub(crate) use server::LearnerAdmission;
pub(crate) use server::{AuthServer, ServerStep, TokenVerdict, TokenVerifier};
