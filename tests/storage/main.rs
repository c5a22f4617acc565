//! Storage tests: recovery from crashes and corruption, backups and archives, and taking over ZooKeeper's
//! data directories.

mod crash;
mod damage;
mod data_files;
#[path = "../support/mod.rs"]
mod support;
mod takeover;
