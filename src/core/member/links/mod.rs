//! The sending side of the connections between a leader and its learners, and between a relaying follower and
//! its observers.

mod open_snapshot;
mod outbox;
mod sync_source;

pub use open_snapshot::OpenSnapshot;
pub(super) use outbox::MemberOutbox;
pub(super) use sync_source::SyncSource;
