//! The control for the snapshot rows: the disk traffic of a log and of snapshots, without a server.
//!
//! It uses only the standard library's file operations, so a regression in Oxkeeper's disk code cannot affect
//! it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::open::{Outcome, Sample, Schedule};

/// About the size of a logged set of 100 bytes.
const RECORD: usize = 200;
/// The mean time between two snapshots of the servers.
const SNAPSHOT_EVERY: Duration = Duration::from_secs(6);
/// Oxkeeper syncs a snapshot after each chunk of this size, and limits the rate to the same value.
const CHUNK: usize = 256 << 10;
const BYTES_PER_SECOND: f64 = (64 << 20) as f64;

/// Logs one record for each request of `schedule`, while files of `snapshot_bytes` are written to the same
/// directory. Returns the latencies, and the intervals in which such a file was being written.
pub fn run(
    dir: &Path,
    schedule: Schedule,
    snapshot_bytes: u64,
) -> io::Result<(Outcome, Vec<(Duration, Duration)>)> {
    // Blocks that have been written before can be synced without a commit of the file system's journal.
    let log = dir.join("log");
    fs::write(&log, vec![0; schedule.count() as usize * RECORD])?;
    let log = File::options().write(true).open(log)?;
    log.sync_all()?;
    let begun = Instant::now();
    thread::scope(|scope| {
        let snapshots = scope.spawn(|| write_snapshots(dir, begun, schedule.length, snapshot_bytes));
        let samples = write_log(&log, begun, schedule)?;
        let intervals = snapshots.join().map_err(|_| io::Error::other("the file writer panicked"))??;
        Ok((Outcome { begun, samples }, intervals))
    })
}

/// Writes and syncs the records when they are due. Those that became due during a sync share the next one.
fn write_log(log: &File, begun: Instant, schedule: Schedule) -> io::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    let mut next = 0;
    while next < schedule.count() {
        let idle = schedule.due(next).saturating_sub(begun.elapsed());
        thread::sleep(idle);
        let now = begun.elapsed();
        let end = (next..schedule.count()).find(|n| schedule.due(*n) > now).unwrap_or(schedule.count());
        log.write_all_at(&vec![b'l'; (end - next) as usize * RECORD], next * RECORD as u64)?;
        log.sync_data()?;
        let synced = begun.elapsed();
        for due in (next..end).map(|n| schedule.due(n)).filter(|due| *due >= schedule.warm) {
            // A late wake-up from the sleep is not the disk's latency.
            let sent = if idle.is_zero() { due } else { now };
            samples.push(Sample { sent, latency: synced - sent });
        }
        next = end;
    }
    Ok(samples)
}

fn write_snapshots(
    dir: &Path,
    begun: Instant,
    length: Duration,
    bytes: u64,
) -> io::Result<Vec<(Duration, Duration)>> {
    let chunk = vec![b's'; CHUNK];
    let mut intervals = Vec::new();
    let mut due = SNAPSHOT_EVERY / 2;
    while due < length {
        thread::sleep(due.saturating_sub(begun.elapsed()));
        let start = begun.elapsed();
        let mut file = File::create(dir.join(format!("snapshot.{}", intervals.len())))?;
        for written in (0..bytes).step_by(CHUNK) {
            let allowed = start + Duration::from_secs_f64(written as f64 / BYTES_PER_SECOND);
            thread::sleep(allowed.saturating_sub(begun.elapsed()));
            file.write_all(&chunk)?;
            file.sync_data()?;
        }
        intervals.push((start, begun.elapsed()));
        due += SNAPSHOT_EVERY;
    }
    Ok(intervals)
}
