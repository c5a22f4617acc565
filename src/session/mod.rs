//! Sessions: ids and passwords, who is alive, who expires when.
//!
//! # Invariants
//!
//! * A session expires only after its time-out has truly elapsed on the monotonic
//!   clock since it was last heard; a pause of the server itself is not counted.
//! * A closing session answers every check with SESSIONEXPIRED; it never revives.

mod id;
mod reports;
mod silence;
mod tracker;

pub use id::{IdSource, password};
pub use reports::{Report, Reports};
pub use silence::Silence;
pub use tracker::{EXPIRED, ExpirySets, Session, SessionStatus, Tracker};
