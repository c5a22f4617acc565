//! A harness that runs ensembles of real servers of any kind, puts load on them, records the history of the
//! operations, and checks it for consistency.
//!
//! Test binaries include this module as `harness`, next to `support`. Each member is a separate process with
//! its own ports and directories. The same checker, [`check`], verifies every history, whichever client
//! recorded it.
#![allow(dead_code, unreachable_pub, unused_imports)] // each test binary uses only some of these helpers

pub mod check;
pub mod clients;
pub mod group;
pub mod history;
pub mod load;
pub mod member;
pub mod network;
#[path = "../pki.rs"]
pub mod pki;
pub mod site;
pub mod size;
pub mod state;
#[cfg(test)]
mod tests;

pub use group::{Group, Plan};
pub use site::{Sasl, Security, Site};
