//! The rows in which each member has a [`HardDisk`] of its own: the latency of writes, and the flushes of an idle
//! member.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use super::members::Trio;
use super::{create_znodes, warm_follower};
use crate::alone::RealtimeGuard;
use crate::hard_disk::HardDisk;
use crate::results::Results;
use crate::rows::{Group, Measurement};
use crate::scenes::Scale;
use crate::servers::{self, Kind, Programs};
use crate::session::Session;
use crate::stats::Histogram;
use crate::support::dirs::copy_into;
use crate::tree::flush_file_system;
use crate::turns::{self, Target};
use crate::warm::Times;
use crate::wire;

const LATENCY_ROWS: [&str; 2] = ["disk-p50", "disk-p99"];
const VALUE: [u8; 10_000] = [b'd'; 10_000];
/// Time for the syncs with which a server follows its last write. Oxkeeper's checkpoint can take six seconds to begin.
const SETTLE: Duration = Duration::from_secs(12);

/// A warm ensemble on hard disks.
struct Ensemble {
    /// Comes before the disks, so that the members are stopped first.
    trio: Trio,
    disks: Vec<HardDisk>,
    follower: Target,
}

/// Runs the pending rows on the ensembles of all servers.
pub fn run(programs: &Programs, scale: &Scale, results: &mut Results) -> io::Result<()> {
    let running =
        turns::start_all(Group::HardDisk, results, |kind| Ensemble::start(programs, kind, scale.times))?;
    latency_rows(&running, scale.hard_disk, results)?;
    if running.iter().any(|(kind, _)| results.wants(&["disk-idle"], *kind)) {
        idle_row(&running, scale.idle_disk, results)?;
    }
    Ok(())
}

fn latency_rows(running: &[(Kind, Ensemble)], length: Duration, results: &mut Results) -> io::Result<()> {
    let wanted = running.iter().filter(|(kind, _)| results.wants(&LATENCY_ROWS, *kind));
    let wanted: Vec<_> = wanted.map(|(kind, ensemble)| (*kind, ensemble)).collect();
    let outcomes =
        turns::alternate(&LATENCY_ROWS, &wanted, results, |ensemble| ensemble.write(length / turns::TURNS))?;
    for ((kind, ensemble), turns) in wanted.into_iter().zip(outcomes) {
        for (id, quantile) in LATENCY_ROWS.into_iter().zip([0.5, 0.99]) {
            let latency = Measurement::quantile(turns.iter().sum(), quantile);
            results.add(id, kind, &Measurement { warm_up: Some(ensemble.follower.warm_up), ..latency });
        }
    }
    Ok(())
}

/// Counts the flushes of all ensembles at once, since they share no device.
fn idle_row(running: &[(Kind, Ensemble)], length: Duration, results: &mut Results) -> io::Result<()> {
    thread::sleep(SETTLE);
    let mut counts = Vec::new();
    for (_, ensemble) in running {
        ensemble.write_back()?;
    }
    for (_, ensemble) in running {
        counts.push(ensemble.flushes()?);
    }
    thread::sleep(length);
    for ((kind, ensemble), before) in running.iter().zip(counts) {
        results.measure("disk-idle", *kind, || {
            let flushes: Vec<_> =
                ensemble.flushes()?.iter().zip(before).map(|(now, before)| now - before).collect();
            println!("             flushes of each member in {} s: {flushes:?}", length.as_secs());
            ensemble.check_serving()?;
            let most = flushes.into_iter().max().unwrap_or(0);
            Ok(Measurement::one(most as f64 * 60.0 / length.as_secs_f64()))
        })?;
    }
    Ok(())
}

impl Ensemble {
    fn start(programs: &Programs, kind: Kind, times: Times) -> io::Result<Self> {
        let mut disks = Vec::new();
        let trio = Trio::start_configured(programs, kind, Vec::new(), |member| {
            let disk = HardDisk::mount(&programs.base)?;
            move_data_dir(member, &disk.path().join("data"))?;
            disks.push(disk);
            Ok(())
        })?;
        create_znodes(&trio)?;
        // With the delays, a JVM would get too few requests to become warm.
        let follower = warm_follower(&trio, times)?;
        let ensemble = Self { trio, disks, follower };
        ensemble.write_back()?;
        ensemble.disks.iter().try_for_each(HardDisk::enable_delays)?;
        Ok(ensemble)
    }

    /// Sends one set after another for `length`, and returns their latencies.
    fn write(&self, length: Duration) -> io::Result<Histogram> {
        let disks = self.disks.iter().map(HardDisk::pid);
        let _alone = RealtimeGuard::acquire(&disks.chain(self.trio.pids()).collect::<Vec<_>>());
        let mut session = Session::open(self.follower.addr)?;
        let request = wire::set("/bench/s0", &VALUE);
        let mut latency = Histogram::default();
        let end = Instant::now() + length;
        while Instant::now() < end {
            let sent = Instant::now();
            session.expect(&request, &[])?;
            latency.record(sent.elapsed());
        }
        session.close()?;
        Ok(latency)
    }

    /// Writes out what an earlier load has left in the page cache.
    fn write_back(&self) -> io::Result<()> {
        self.disks.iter().try_for_each(|disk| flush_file_system(&disk.path()))
    }

    fn flushes(&self) -> io::Result<Vec<u64>> {
        self.disks.iter().map(HardDisk::flushes).collect()
    }

    /// A member that has stopped would otherwise get an excellent figure.
    fn check_serving(&self) -> io::Result<()> {
        if self.trio.addresses()?.into_iter().any(|address| servers::mode(address).is_none()) {
            return Err(io::Error::other("a member is no longer serving"));
        }
        Ok(())
    }
}

/// Gives the member in the directory `member` the new data directory `data`. Its own log stays on the host's disk.
fn move_data_dir(member: &Path, data: &Path) -> io::Result<()> {
    let old = member.join("data");
    copy_into(&old, data)?;
    let file = member.join("zoo.cfg");
    let text = fs::read_to_string(&file)?.replace(&*old.to_string_lossy(), &data.to_string_lossy());
    fs::write(file, text)
}
