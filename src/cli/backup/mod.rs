//! Backup and recovery: writes archives, finds a past state in them, and brings that state back.
//!
//! | module | purpose |
//! |---|---|
//! | [`archive`] | the format of an archive, and how it is planned, written, opened and verified |
//! | [`create`] | one run of a manual or scheduled backup |
//! | [`choice`], [`point`] | choose the archive and the transaction for a requested point |
//! | [`point_in_time`] | rebuilds znodes as they were at a transaction |
//! | [`digest`], [`coverage`] | compare a tree with its log, and find the points that cannot be restored |
//! | [`damage`] | decides whether a point needs a missing or damaged file |
//! | [`deletions`] | finds recursive deletes in the log |
//! | [`offline`] | replaces the data of a stopped server |
//! | [`live`] | brings znodes back into a running ensemble |
//! | [`notices`] | prints what the others report |
//!
//! Apart from `notices`, this module neither parses arguments nor prints.
//! It returns its results as values. Whatever an operator has to
//! see during a long operation, or even if the operation fails, goes to a callback that the command supplies.

pub mod archive;
pub(crate) mod choice;
pub(crate) mod coverage;
pub(crate) mod create;
pub(crate) mod damage;
pub(crate) mod deletions;
pub(crate) mod digest;
pub(crate) mod live;
pub(crate) mod notices;
pub(crate) mod offline;
pub(crate) mod point;
pub(crate) mod point_in_time;
