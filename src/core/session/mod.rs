//! Client sessions: their ids and passwords, and the tracking of their timeouts.
//!
//! [`SessionTracker`] decides when a session expires. On a leader, [`LearnerReports`] delays the expiry if
//! the client may be connected to a learner that has stopped reporting, and [`Outages`] does so while the
//! leader is cut off.
//!
//! # Invariants
//!
//! * A session expires only after its full timeout has elapsed, on the monotonic clock, since its client was
//!   last heard from. A pause of the server itself does not count.
//! * Every check of a closing session fails with SESSIONEXPIRED, and client activity does not revive it.

mod id;
mod outages;
mod reports;
mod secrets;
mod tracker;

pub(crate) use id::SessionIdGenerator;
pub use id::password;
pub(crate) use outages::Outages;
pub(crate) use reports::{LearnerReport, LearnerReports};
pub use secrets::SessionPasswords;
pub use secrets::SessionSecrets;
pub(crate) use secrets::{PasswordCheck, PasswordOrigin};
pub use tracker::EXPIRED_TIMEOUT;
pub(crate) use tracker::{Session, SessionTracker};
