//! Interoperability tests: existing ZooKeeper clients, mixed ensembles, and comparisons of replies, names and
//! configuration with the Java server.

mod clients;
#[path = "support/ensemble/mod.rs"]
mod harness;
mod mixed;
mod names;
mod oracle;
mod settings;
mod support;
mod wire;
