//! Compares the availability of Oxkeeper and ZooKeeper under faults of the network, the disks, the name
//! server and the KDC. `make faults` runs the comparison, and tests/README.md describes its settings.
//!
//! [`scenarios`] describes the faults, and [`cases`] combines them. For each case and server, [`matrix`] starts
//! a [`run`] in namespaces of its own. The run reduces what its clients noticed to an [`outcome`], and
//! [`judge`] compares the outcomes of the two servers.

mod cases;
mod clients;
mod ensemble;
mod fault;
mod firewall;
mod injector;
mod judge;
mod jvm;
mod matrix;
mod name_server;
mod outcome;
mod report;
mod run;
mod scenarios;
mod store;
#[path = "../support/mod.rs"]
mod support;

use std::process::Command;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Runs a command that must succeed, and returns its standard output.
fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output().map_err(|e| format!("{command:?}: {e}"))?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        return Err(format!("{command:?}: {printed}{}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(printed)
}
