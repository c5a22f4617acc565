//! A harness that runs ensembles of real servers of any kind, puts load on them, records the history of the
//! operations, and checks it for consistency.
//!
//! Each member is a separate process with its own ports and directories.
//! The same checker, [`check`], verifies every history, whichever client
//! recorded it.

pub mod check;
pub mod clients;
pub mod group;
pub mod history;
pub mod load;
pub mod member;
pub mod network;
pub mod site;
pub mod state;

pub use group::{Group, Plan};
pub use site::{Sasl, Security, Site};
