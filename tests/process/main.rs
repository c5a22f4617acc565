//! The binary as a process: start, refusal, signals, kill -9, unfriendly clients, three of it as an ensemble; its admin
//! server, its shell and its packages.
//!
//! # Invariants
//!
//! * Every server listens on loopback, on a free port, in a directory of its own.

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
