//! Logins of clients: what is answered, who it is afterwards, and what strangers can do to others.
//!
//! # Invariants
//! * Where "as Java" is claimed the same case runs against Java 3.9.6 first.
//! * Every realm is private to its test.

mod audit;
mod crowd;
mod identity;
mod realms;
mod replies;
pub mod site;
mod strangers;
