//! One module for each command, with its arguments, its logic and its output.
//!
//! A command does not import another one. What two of them need belongs in one of the crate's other modules. The
//! exceptions are `serve`, `container`, `report` and `decide`, whose job includes running other commands.

pub(crate) mod acl;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod check;
pub(crate) mod container;
pub(crate) mod decide;
pub(crate) mod diff;
pub(crate) mod doctor;
pub(crate) mod du;
pub(crate) mod dump;
pub(crate) mod fsck;
pub(crate) mod generate;
pub(crate) mod history;
pub(crate) mod init;
pub(crate) mod keys;
pub(crate) mod promote;
pub(crate) mod prune;
pub(crate) mod purge;
pub(crate) mod reload;
pub(crate) mod report;
pub(crate) mod rescue;
pub(crate) mod resolve;
pub(crate) mod restore;
pub(crate) mod serve;
pub(crate) mod setup;
pub mod shell;
pub(crate) mod status;
pub(crate) mod top;
pub(crate) mod transfer;
pub(crate) mod txnlog;
pub(crate) mod undelete;
