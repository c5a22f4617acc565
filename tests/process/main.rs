//! Tests that run the Oxkeeper binary as a separate process. They cover startup and its failures, signals,
//! `kill -9`, misbehaving clients, ensembles, the admin server, the shell and the packages.
//!
//! Every server listens on a free loopback port and has its own directory, so the tests can run in parallel.

#[path = "../admin/mod.rs"]
mod admin;
mod audit;
mod audit_complete;
mod audit_many;
mod audit_routes;
mod audit_script;
mod canary;
mod clients;
mod crash;
mod ensemble;
mod fair_share;
mod fips;
#[path = "../support/ensemble/mod.rs"]
mod harness;
mod hostile_text;
mod lifecycle;
mod long_requests;
mod metrics;
#[path = "../packages/mod.rs"]
mod packages;
mod platform;
mod rescue;
#[path = "../shell/mod.rs"]
mod shell;
#[path = "../support/mod.rs"]
mod support;
mod tutorial;
mod wire;
