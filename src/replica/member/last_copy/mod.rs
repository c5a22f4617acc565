//! Protects the last remaining copy of the data when other members lose their disks.
//!
//! ZAB assumes that a member never loses what it has written to disk. In practice, disks are replaced and
//! files get damaged, so Oxkeeper adds three rules:
//!
//! | rule | module |
//! |---|---|
//! | A member that may have lost acknowledged data does not vote. | [`history`] |
//! | A member without data votes only after it has found out whether the other voters have data. | [`survey`] |
//! | A member does not follow a leader that lacks committed transactions. | [`committed`] |
//!
//! The first two rules prevent a member without the data from being elected. The third limits the damage if
//! that happens anyway, for example because ZooKeeper servers elected it, or because the member with the data
//! was down.

mod committed;
mod history;
mod survey;
mod warning;

pub(super) use committed::{CommittedBound, LeaderVerdict, SyncOffer};
pub(super) use history::HistoryState;
pub use warning::LastCopyWarning;
pub(crate) use warning::LeaderRefusal;
