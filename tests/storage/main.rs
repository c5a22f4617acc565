//! Storage tests: recovery from crashes and corruption, backups and archives, and taking over ZooKeeper's
//! data directories.

mod crash;
mod damage;
mod data_files;
mod takeover;

use oxkeeper_test_support::{self as support, need};

support::test_program!();
support::load_generator!();
