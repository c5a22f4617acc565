//! Keeps the last copy of the data alive when members lose their disks.
//!
//! ZAB assumes that a member never forgets what it has written. Disks do get replaced and files do get damaged, so three
//! rules are added to it:
//!
//! | rule | where |
//! |---|---|
//! | A member that may have forgotten something does not vote. | [`history`] |
//! | A member without data votes only after it has asked the other voters for theirs. | [`survey`] |
//! | A member does not follow a leader that lacks committed transactions. | [`committed`] |
//!
//! The first two keep a leader without the data from being elected. The third limits the damage if one is elected all the
//! same, for example by ZooKeeper servers or while the member with the data is down.

mod committed;
mod history;
mod survey;
mod warning;

pub(super) use committed::{Committed, Judgement, Offer};
pub(super) use history::History;
pub use warning::{Refusal, Warning};
