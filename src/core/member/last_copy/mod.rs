//! Protects the data from members that have lost their files, or have the wrong ones.
//!
//! ZAB assumes that a member keeps what it has written to disk, and that only the ensemble writes there. In
//! practice, disks are replaced, files get damaged, and operators copy and restore them. [`decision`] therefore
//! determines how a member may vote, or why it may not, from these facts, which [`HistoryGuard`] owns:
//!
//! | fact | module |
//! |---|---|
//! | How far the member can trust its own files | [`history`] |
//! | What the other voters have, and how that relates to the local history | [`voters`] |
//! | For a member without data: whether the ensemble is new | [`survey`] |
//!
//! A member without the data can be elected nevertheless, by ZooKeeper servers or while the member with the data is
//! down. A learner therefore also checks its leader, with the help of [`committed`].

mod committed;
mod decision;
mod guard;
mod history;
mod survey;
mod voters;
mod warning;

pub(super) use committed::{LeaderVerdict, SyncOffer};
pub(super) use decision::Situation;
pub(super) use guard::HistoryGuard;
pub(super) use history::HistoryState;
pub(super) use survey::SurveyWait;
pub use warning::Abstention;
pub use warning::LastCopyWarning;
pub(crate) use warning::{EpochWait, LeaderRefusal};
