//! Tests that run the Oxkeeper binary as a separate process. They cover startup and its failures, signals,
//! `kill -9`, misbehaving clients, ensembles, the admin server and the shell.
//!
//! Every server listens on a free loopback port and has its own directory, so the tests can run in parallel.

mod access;
mod admin;
mod alerts;
mod audit;
mod audit_complete;
mod audit_many;
mod audit_routes;
mod audit_script;
mod backup;
mod canary;
mod clients;
mod crash;
mod descriptors;
mod directories;
mod ensemble;
mod fair_share;
mod fips;
mod full_disk;
mod history_checker;
mod hostile_text;
mod incidents;
mod lifecycle;
mod locale;
mod long_requests;
mod metrics;
mod named_files;
mod plans;
mod platform;
mod readiness;
mod reload;
mod rescue;
mod service;
mod shell;
mod shell_input;
mod trials;
mod turned_away;
mod tutorial;

use oxkeeper_test_support::{self as support, need};

support::test_program!();
support::load_generator!();
