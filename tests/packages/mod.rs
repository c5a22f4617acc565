//! What an installation consists of: wrappers, units, packages, and how the server and systemd speak to each other.
//!
//! The packages themselves are installed by `tests/packages/roots.sh` (`make package-test`), which takes a release
//! build; these tests take the binary of the tests.
//!
//! # Invariants
//!
//! * Where something is said to be as ZooKeeper's, ZooKeeper's own script or class says it first.

mod files;
mod image;
mod log_levels;
mod manager;
mod sandbox;
mod seccomp;
mod tools;
mod units;
mod wrappers;
