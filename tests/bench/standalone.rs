//! The rows that share one standalone server of each kind. The servers run side by side, and only one of them
//! receives load at a time.

use std::io;

use crate::perf;
use crate::results::Results;
use crate::rows::{Group, ROWS};
use crate::scenes::{self, Scale};
use crate::servers::{self, Kind, Programs, RunningServer};
use crate::turns::{self, FixedRateLoad};

/// The servers that speak ZooKeeper's protocol.
pub const SERVERS: [Kind; 4] = [Kind::Java, Kind::Oxkeeper, Kind::Previous, Kind::Floor];

pub fn run(programs: &Programs, scale: &Scale, results: &mut Results) -> io::Result<()> {
    let mut running = Vec::new();
    for kind in SERVERS {
        let pending = results.pending(Group::Standalone, kind);
        if !pending.is_empty() {
            running.push(start(programs, kind).inspect_err(|e| results.fail(&pending, kind, e))?);
        }
    }
    for id in ROWS.iter().filter(|row| row.group == Group::Standalone).map(|row| row.id) {
        match id {
            "get-open" => {
                turns::run(id, FixedRateLoad::gets(scale.get_open), scale.times, &running, results)?
            }
            "set-open" => {
                turns::run(id, FixedRateLoad::sets(scale.set_open), scale.times, &running, results)?
            }
            _ => {
                for server in &running {
                    let load = || scenes::main_row(id, server, scale.times);
                    results.measure(id, server.kind, || {
                        perf::profile(programs, id, server.kind, &[server.pid()], load)
                    })?;
                }
            }
        }
    }
    Ok(())
}

fn start(programs: &Programs, kind: Kind) -> io::Result<RunningServer> {
    let server = servers::start(programs, kind, "")?;
    scenes::prepare(server.addr)?;
    Ok(server)
}
