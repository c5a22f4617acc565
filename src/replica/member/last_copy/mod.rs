//! Protects the data from members that have lost their files, or have the wrong ones.
//!
//! ZAB assumes that a member keeps what it has written to disk, and that only the ensemble writes there. In
//! practice, disks are replaced, files get damaged and operators make mistakes, so Oxkeeper adds four rules:
//!
//! | rule | module |
//! |---|---|
//! | A member that may have lost acknowledged data does not vote. | [`history`] |
//! | A member without data votes only after it has found out whether the other voters have data. | [`survey`] |
//! | Members whose histories conflict do not elect each other. | [`rivals`] |
//! | A member does not follow a leader that lacks committed transactions. | [`committed`] |
//!
//! The first three rules prevent a member without the data from being elected. The last limits the damage if
//! that happens anyway, for example because ZooKeeper servers elected it, or because the member with the data
//! was down.

mod committed;
mod history;
mod rivals;
mod survey;
mod warning;

pub(super) use committed::{CommittedBound, LeaderVerdict, SyncOffer};
pub(super) use history::HistoryState;
pub(super) use rivals::{Eligibility, VoterHistories};
pub use warning::LastCopyWarning;
pub(crate) use warning::LeaderRefusal;
