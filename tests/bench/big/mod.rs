//! Implements `make bench ARGS=big`, which measures how large-scale events disturb an ensemble of three
//! servers.
//!
//! Each event runs on a fresh ensemble. Throughout the event, one client writes continuously through a
//! follower, and idle sessions send pings. The table shows:
//!
//! * the longest time without an acknowledged write
//! * the longest sync of a plain file on the same disk during that time
//! * how often the epoch changed
//! * how many idle sessions were lost
//!
//! For Oxkeeper, it also shows the longest steps of the members' threads since startup. These are given in
//! both wall-clock and CPU time, because the members and the clients share the same CPUs.
//!
//! An event that could not be measured appears as a row with the reason. Every wait has a timeout.

mod clients;
mod crowd;
mod disk;
mod events;
mod log;
mod probe;
mod requests;
mod scene;
mod tree;
mod watches;

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::servers::{Kind, Programs};
use crate::trio::members::Trio;
use disk::DiskProbe;
use events::{EVENTS, Event};
use probe::Probe;
use scene::Scene;

const HELP: &str = "\
usage: cargo bench --bench bench -- big [options] [events]

  events          names of events (see --list); none means all
  --list          list the events
  --times N       N times the usual size (0.1 for a try)
  --only a,b      servers: java, oxkeeper
  --oxkeeper FILE the server under test (default: the one cargo has just built)
  --dir D         where data directories are made (default: below target/)
";

struct Options {
    events: Vec<&'static Event>,
    kinds: Vec<Kind>,
    times: f64,
    oxkeeper: PathBuf,
    dir: PathBuf,
}

/// Runs the events selected on the command line and prints the table.
pub fn run(args: &[&str], oxkeeper: PathBuf, dir: PathBuf) -> io::Result<()> {
    if args.contains(&"--help") {
        print!("{HELP}");
        return Ok(());
    }
    if args.contains(&"--list") {
        EVENTS.iter().for_each(|event| println!("{:<14} {}", event.id, event.title));
        return Ok(());
    }
    let options = parse(
        args,
        Options { events: Vec::new(), kinds: vec![Kind::Java, Kind::Oxkeeper], times: 1.0, oxkeeper, dir },
    )?;
    crowd::raise_descriptor_limit()?;
    let programs = Programs::find(options.oxkeeper.clone(), options.dir.clone())?;
    let mut failed = 0;
    println!(
        "{:<14} {:<9} {:>10} {:>10} {:>7} {:>6} {:>8}  notes",
        "event", "server", "no write", "disk", "epochs", "lost", "took"
    );
    for event in
        EVENTS.iter().filter(|e| options.events.is_empty() || options.events.iter().any(|o| o.id == e.id))
    {
        for kind in &options.kinds {
            if let Err(e) = measure(&programs, *kind, event, options.times) {
                println!("{:<14} {:<9} FAILED: {e}", event.id, kind.name());
                failed += 1;
            }
        }
    }
    if failed > 0 { Err(io::Error::other(format!("{failed} events could not be measured"))) } else { Ok(()) }
}

fn measure(programs: &Programs, kind: Kind, event: &Event, times: f64) -> io::Result<()> {
    let znodes = (event.znodes as f64 * times) as u64;
    let seed = (znodes > 0).then(|| crate::tree::write_seed(&programs.base, znodes)).transpose()?;
    let launched = Instant::now();
    let trio = Trio::start_with(programs, kind, seed.as_deref(), event.config, event.servers);
    let start = launched.elapsed();
    seed.map_or(Ok(()), std::fs::remove_file)?;
    let mut trio = trio?;
    let mut scene = Scene { trio: &mut trio, scale: times, startup_time: start };
    let state = (event.prepare)(&mut scene)?;
    let leader = scene.trio.leader()?;
    let mut addresses = scene.trio.addresses()?;
    let epoch = probe::epoch(&addresses)?;
    // Put a follower first, so that the writer does not lose its connection when an event kills the leader.
    addresses.rotate_left(leader + 1);
    let probe = Probe::start(&addresses)?;
    let disk = DiskProbe::start(&programs.base)?;
    let begun = Instant::now();
    let outcome = (event.run)(&mut scene, state);
    let took = begun.elapsed();
    std::thread::sleep(Duration::from_millis(500));
    let seen = probe.stop()?;
    let longest_sync = disk.stop()?;
    let mut outcome = outcome?;
    outcome.notes.extend(probe::longest_steps(&trio.metrics()));
    let epochs = probe::epoch(&addresses)?.saturating_sub(epoch);
    println!(
        "{:<14} {:<9} {:>7.0} ms {:>7.0} ms {:>7} {:>6} {:>6.1} s  {}",
        event.id,
        kind.name(),
        seen.longest.as_secs_f64() * 1e3,
        longest_sync.as_secs_f64() * 1e3,
        epochs,
        format!("{}/{}", seen.lost, seen.idle),
        took.as_secs_f64(),
        outcome.notes.join("; ")
    );
    Ok(())
}

fn parse(args: &[&str], mut options: Options) -> io::Result<Options> {
    let bad = |what: &str| io::Error::other(format!("{what}\n\n{HELP}"));
    let mut args = args.iter().filter(|a| **a != "--bench");
    while let Some(arg) = args.next() {
        let mut value = || args.next().copied().ok_or_else(|| bad("an option lacks its value"));
        match *arg {
            "--times" => options.times = value()?.parse().map_err(|_| bad("--times: a number"))?,
            "--oxkeeper" => options.oxkeeper = PathBuf::from(value()?),
            "--dir" => options.dir = PathBuf::from(value()?),
            "--only" => options.kinds = Kind::parse_list(value()?).ok_or_else(|| bad("--only: servers"))?,
            id => match EVENTS.iter().find(|event| event.id == id) {
                Some(event) => options.events.push(event),
                None => return Err(bad(&format!("unknown event or option {id}"))),
            },
        }
    }
    Ok(options)
}
