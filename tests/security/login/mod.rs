//! Tests of client authentication: the server's replies, the identity that a client ends up with, and the
//! limits that keep unauthenticated clients from affecting others.
//!
//! A test that claims compatibility with ZooKeeper first runs the same case against ZooKeeper 3.9.6. Each
//! test that needs Kerberos starts its own realm.

mod audit;
mod crowd;
mod identity;
mod realms;
mod replies;
pub mod site;
mod unauthenticated;
