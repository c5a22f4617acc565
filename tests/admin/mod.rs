//! The admin server: every command against Java's, identities and roles, bad requests, snapshot and restore, console.
//!
//! # Invariants
//! * Where "as Java" is claimed the same requests go to Java 3.9.6 first.
//! * Refusals are proven together with an access that works beside them.

mod actions;
mod bad;
mod commands;
mod console;
mod cross_site;
mod ensemble;
mod growth;
pub mod http;
mod identity;
mod lists;
mod members;
mod secrets;
mod snapshots;
mod usage;
