//! One member of an ensemble, as a state machine without I/O.
//!
//! A [`Member`] connects the ZAB protocol ([`crate::zab`]) to the replicated tree ([`Node`](super::Node)) and to the
//! disk. The I/O layer, which is the server or the simulator, passes in messages, completed disk operations and the time.
//! It then drains [`Member::poll_output`] and carries the outputs out in order.
//!
//! A member is always in one of three phases. Each phase is a type that owns its state and its unfinished work:
//!
//! ```text
//!              wins an election                  another member wins
//!   Leading <------------------- Electing -------------------------> Learning
//!           ------------------->          <-------------------------
//!                role ends                         role ends
//! ```
//!
//! | module | job |
//! |---|---|
//! | `machine` | [`Member`] itself: routes each input to the current phase, and changes the phase |
//! | `electing` | the time between two roles: finish the log, run an election (ZAB phase 0), or withdraw |
//! | `leading` | discovery, synchronization and broadcast (ZAB phases 1 to 3) as the leader |
//! | `learning` | the same as a follower or an observer |
//! | `context` | the parts that outlive a phase, which the member lends to the current one |
//! | `last_copy` | rules that ZAB does not need, because it assumes that no disk is ever lost |
//! | `links` | what is sent over the connections between a leader and its learners |
//!
//! A phase never replaces itself. It returns a `RoleEnd`, and `machine` makes the transition.
//!
//! # Invariants
//!
//! * During an election the node holds exactly the transactions that are durable in the log: all in its tree, or the
//!   uncommitted ones in its pipeline if it keeps its clients connected.
//! * Votes and acknowledgements are built from [`Promises`](crate::zab::Promises), which change only when the disk
//!   reports a completed sync.
//! * A member whose storage has failed, or whose log has no room, neither votes nor acknowledges.
//! * A member whose tree differs from the ensemble's replaces the tree before it votes again.

mod config;
mod context;
mod disk_watch;
mod electing;
mod io;
mod last_copy;
mod leading;
mod learning;
mod links;
mod machine;
mod random;
mod role_end;
mod second_site;
mod status;
mod transfer;

#[cfg(test)]
mod tests;

pub use config::{Integrity, MemberConfig, MemberStart};
pub use io::{LinkItem, MemberInput, MemberOutput, RoleChange};
pub use last_copy::{Refusal, Warning};
pub use links::OpenSnapshot;
pub use machine::Member;
pub use status::MemberStatus;
