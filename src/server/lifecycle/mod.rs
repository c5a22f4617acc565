//! Operational tasks around a running server: checks before startup, startup warnings, reloading on SIGHUP,
//! and systemd integration.
//!
//! The server's threads are started and stopped in [`super::runtime`].

pub mod audit;
pub mod ports;
pub mod preflight;
pub mod reload;
pub mod systemd;
pub mod warnings;
pub mod watchdog;
