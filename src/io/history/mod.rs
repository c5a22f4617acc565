//! Reconstructs what happened to a subtree or a session, for `oxkeeper history` and the console.
//!
//! Any member's transaction log has every change, but names only its session. The client behind a session is known
//! to the members that it was connected to, and the reason for its end to the member that ended it. A timeline
//! therefore joins one member's log with the session journals of all members.
//!
//! | module | purpose |
//! |---|---|
//! | [`query`] | what is searched for, and what is found |
//! | [`search`] | reads the transaction log |
//! | `ephemerals` | finds the ephemerals that the end of a session deletes, if the log does not list them |
//! | [`session`], [`journal`] | what a member knows about a session, and the files that keep it |
//! | [`timeline`] | joins the two sources |
//!
//! # Invariants
//!
//! * No result contains znode data, ACLs or credentials.
//! * Memory use does not depend on the size of the log.

mod ephemerals;
pub mod journal;
pub mod query;
pub mod search;
pub mod session;
#[cfg(test)]
mod tests;
pub mod timeline;
