//! The rows that share one standalone server of each kind. The servers run side by side, and only one of them
//! receives load at a time.

use std::io;

use crate::perf;
use crate::results::Results;
use crate::rows::{Group, ROWS};
use crate::scenes::{self, Scale};
use crate::servers::{self, Kind, Programs, RunningServer};
use crate::turns::{self, FixedRateLoad, Target};
use crate::warm::Times;

pub fn run(programs: &Programs, scale: &Scale, results: &mut Results) -> io::Result<()> {
    let running = turns::start_all(Group::Standalone, results, |kind| start(programs, kind))?;
    for id in ROWS.iter().filter(|row| row.group == Group::Standalone).map(|row| row.id) {
        match id {
            "get-open" => {
                fixed_rate(id, FixedRateLoad::gets(scale.get_open), scale.times, &running, results)?
            }
            "set-open" => {
                fixed_rate(id, FixedRateLoad::sets(scale.set_open), scale.times, &running, results)?
            }
            _ => {
                for (_, server) in &running {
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

/// Runs the row `id` on those of the `running` servers that need it.
fn fixed_rate(
    id: &str,
    load: FixedRateLoad,
    times: Times,
    running: &[(Kind, RunningServer)],
    results: &mut Results,
) -> io::Result<()> {
    let mut targets = Vec::new();
    for (kind, server) in running {
        if results.wants(&[id], *kind) {
            let warm_up = scenes::warm_up(server, load.warm_up_row, times)
                .inspect_err(|e| results.fail(&[id], *kind, e))?;
            targets.push((*kind, Target { addr: server.addr, pids: vec![server.pid()], warm_up }));
        }
    }
    turns::run(id, load, &targets, results)
}

fn start(programs: &Programs, kind: Kind) -> io::Result<RunningServer> {
    let server = servers::start(programs, kind, "")?;
    scenes::prepare(server.addr)?;
    Ok(server)
}
