//! Compares the verdicts of the commands with what then happens. `make verdicts` runs the full form.
//!
//! Each test puts servers or files into a state, asks the commands that apply, performs the action that they
//! have judged, and enters both results in a [`table`].

mod data;
mod members;
mod runner;
mod table;

use oxkeeper_test_support::{self as support, need};

support::test_program!();
