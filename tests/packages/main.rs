//! Tests of what an installation contains: the wrapper scripts, the systemd units, the package contents, and
//! the server's interaction with systemd.
//!
//! These tests use the test build of the binary. The real packages need a release build, and are installed
//! and tested by `tests/packages/roots.sh` (`make package-test`).
//!
//! A test that claims compatibility with ZooKeeper gets its expected result from ZooKeeper's own script or
//! class.

mod files;
mod image;
mod links;
mod log_levels;
mod manager;
mod migrated;
mod openssl;
mod sandbox;
mod seccomp;
mod tools;
mod units;
mod wrappers;

use oxkeeper_test_support::{self as support, need};

support::test_program!();
