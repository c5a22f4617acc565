//! Compares the availability of this build with that of ZooKeeper and of the previous release, under faults of
//! hosts, the network, the disks, the name server and the KDC. `make faults` runs the comparison, and
//! tests/faults/README.md describes its settings.
//!
//! A case is one of the named [`scenarios`], or comes from a seed through [`draw`]. For each case, [`matrix`]
//! starts a [`comparison`], which executes each [`run`] that it needs in separate namespaces. A run reduces what
//! its clients noticed to an [`outcome`], and [`judge`] compares the outcomes. [`self_comparison`] and [`defects`]
//! check the verdict itself.

mod cases;
mod clients;
mod comparison;
mod conditions;
mod defects;
mod draw;
mod ensemble;
mod exceptions;
mod fault;
mod firewall;
mod injector;
mod judge;
mod locks;
mod manual;
mod matrix;
mod name_server;
mod noise;
mod outcome;
mod release;
mod report;
mod run;
mod scenarios;
mod self_comparison;
mod setup;
mod store;
mod zookeeper;

use std::process::Command;

use oxkeeper_test_support as support;

support::test_program!();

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
