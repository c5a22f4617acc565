//! Storage tests: recovery from crashes and corruption, backups and archives, and taking over ZooKeeper's
//! data directories.

mod crash;
mod disk;
#[path = "support/ensemble/mod.rs"]
mod harness;
mod support;
mod takeover;
