//! The rows that use a tree of a million znodes: startup time, memory use, and write latency during snapshots
//! and backups.
//!
//! # Invariants
//!
//! * Both servers start from byte-identical copies of one snapshot, which are synced to disk and still in the
//!   page cache.
//! * A write counts as "during a snapshot" if it was sent while a snapshot file was growing. This is observed
//!   from outside, in the same way for both servers.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::alone::{RealtimeGuard, normal_priority_command};
use crate::open::{self, Sample, Schedule};
use crate::procfs::rss;
use crate::rows::Measurement;
use crate::scenes::{self, Scale};
use crate::scrape;
use crate::seed;
use crate::servers::{self, Kind, Programs, RunningServer};
use crate::stats::Histogram;
use crate::support::ports;
use crate::wire;

/// Value of every leaf.
const VALUE: [u8; 100] = [b'v'; 100];
/// Triggers a snapshot every 4 to 8 s at 500 writes per second.
const SNAP_COUNT: &str = "snapCount=4000\n";
/// Periods of file growth that are at most this far apart belong to the same snapshot.
const PAUSE: Duration = Duration::from_millis(300);

/// Writes the snapshot that both servers start from, and returns its path.
pub fn write_seed(base: &Path, leaves: u64) -> io::Result<PathBuf> {
    let dir = base.join("seed");
    fs::create_dir_all(&dir)?;
    let file = dir.join(format!("snapshot.{:x}", seed::ZXID));
    seed::write(&file, leaves, &VALUE)?;
    Ok(file)
}

/// Measurements, each with the id of its row.
pub type Measurements = Vec<(&'static str, Measurement)>;

/// Starts `kind` from the seed and runs the rows that `wanted` selects.
pub fn run(
    programs: &Programs,
    kind: Kind,
    seed: &Path,
    pace: &Scale,
    wanted: &dyn Fn(&str) -> bool,
) -> io::Result<Measurements> {
    let mut results = Vec::new();
    let empty = empty_rss(programs, kind)?;
    let dir = servers::prepare(programs, kind)?;
    let copy = dir.join("data/version-2").join(seed.file_name().unwrap_or_default());
    fs::copy(seed, &copy)?;
    File::open(&copy)?.sync_all()?;
    let server = servers::start_in(programs, kind, dir, SNAP_COUNT)?;
    check_loaded(&server, pace.leaves)?;
    results.push(("start", Measurement::one(server.startup_time.as_secs_f64())));
    thread::sleep(Duration::from_secs(3));
    let loaded = rss(server.pid())?;
    results.push(("rss", Measurement::one(per_leaf(loaded, empty, pace.leaves))));
    if wanted("snap") || wanted("snap-calm") {
        let _alone = RealtimeGuard::acquire(&[server.pid()]);
        let (during, calm) = latency_during_snapshots(&server, pace)?;
        if let (Some(d), Some(c)) = (during.quantile_us(0.99), calm.quantile_us(0.99)) {
            results.push(("snap-calm", Measurement::one(d / c)));
            let seen = Measurement { values: vec![d], rates: Vec::new(), latency: Some(during) };
            results.push(("snap", seen));
        }
    }
    Ok(results)
}

/// Starts `kind` from the seed, scrapes it, and backs it up under load.
pub fn run_backup(
    programs: &Programs,
    kind: Kind,
    seed: &Path,
    pace: &Scale,
    wanted: &dyn Fn(&str) -> bool,
) -> io::Result<Measurements> {
    let mut results = Vec::new();
    let dir = servers::prepare(programs, kind)?;
    let copy = dir.join("data/version-2").join(seed.file_name().unwrap_or_default());
    fs::copy(seed, &copy)?;
    File::open(&copy)?.sync_all()?;
    let metrics = ports::free();
    let server = servers::start_in(programs, kind, dir, &scrape::zoo_cfg(metrics))?;
    check_loaded(&server, pace.leaves)?;
    if wanted("scrape") {
        results.push(("scrape", scrape::run(&server, metrics)?));
    }
    if !wanted("backup") {
        return Ok(results);
    }
    let _alone = RealtimeGuard::acquire(&[server.pid()]);
    let (during, calm) = latency_during_backups(programs, &server, pace)?;
    if let (Some(d), Some(c)) = (during.quantile_us(0.99), calm.quantile_us(0.99)) {
        results
            .push(("backup", Measurement { values: vec![d / c], rates: Vec::new(), latency: Some(during) }));
    }
    Ok(results)
}

/// Builds the tree through client requests on a fresh server, and measures the memory use.
pub fn run_grown(programs: &Programs, kind: Kind, pace: &Scale) -> io::Result<Measurements> {
    let server = servers::start(programs, kind, "")?;
    thread::sleep(Duration::from_secs(1));
    let empty = rss(server.pid())?;
    scenes::grow(server.addr, pace.leaves, &VALUE)?;
    thread::sleep(Duration::from_secs(3));
    let grown = rss(server.pid())?;
    Ok(vec![("grown", Measurement::one(per_leaf(grown, empty, pace.leaves)))])
}

fn per_leaf(full: u64, empty: u64, leaves: u64) -> f64 {
    full.saturating_sub(empty) as f64 / leaves as f64
}

fn empty_rss(programs: &Programs, kind: Kind) -> io::Result<u64> {
    let server = servers::start(programs, kind, "")?;
    thread::sleep(Duration::from_secs(1));
    rss(server.pid())
}

/// Checks that the last leaf exists. A server that ignored the snapshot would otherwise get an excellent
/// startup time.
fn check_loaded(server: &RunningServer, leaves: u64) -> io::Result<()> {
    let parents = seed::PARENTS.min(leaves.max(1));
    let path = seed::leaf(parents - 1, leaves / parents - 1);
    let mut session = crate::session::Session::open(server.addr)?;
    session.expect(&wire::read(wire::op::GET, &path, false), &[])?;
    session.close()
}

/// Sends 500 writes per second while the server takes snapshots. Returns the latencies during snapshots and
/// between them.
fn latency_during_snapshots(server: &RunningServer, pace: &Scale) -> io::Result<(Histogram, Histogram)> {
    let warm = Duration::from_secs(1);
    let schedule = Schedule { rate: 500, length: pace.snapshot + warm, warm, conns: 16 };
    let frames: Vec<_> =
        (0..997u64).map(|i| wire::set(&seed::leaf(i % seed::PARENTS, i % 7), &VALUE)).collect();
    let mut watch = SnapshotMonitor::new(server.data.clone());
    let outcome = open::run(server.addr, schedule, &frames, |_| watch.poll())?;
    let intervals = watch.intervals(outcome.begun);
    let mut during = Histogram::default();
    let mut calm = Histogram::default();
    for Sample { sent, latency } in outcome.samples {
        let within = |(from, to): &(Duration, Duration)| *from <= sent && sent <= *to;
        let near = |(from, to): &(Duration, Duration)| *from <= sent + PAUSE && sent <= *to + PAUSE;
        if intervals.iter().any(within) {
            during.record(latency);
        } else if !intervals.iter().any(near) {
            calm.record(latency);
        }
    }
    if during.len() < 100 || calm.len() < 100 {
        let text = format!(
            "too few samples: {} snapshots were observed, with {} writes during them and {} between them",
            intervals.len(),
            during.len(),
            calm.len()
        );
        return Err(io::Error::other(text));
    }
    Ok((during, calm))
}

/// Sends 500 writes per second while backups run. Returns the latencies during backups and between them.
fn latency_during_backups(
    programs: &Programs,
    server: &RunningServer,
    pace: &Scale,
) -> io::Result<(Histogram, Histogram)> {
    let warm = Duration::from_secs(1);
    let schedule = Schedule { rate: 500, length: 2 * pace.snapshot + warm, warm, conns: 16 };
    let frames: Vec<_> =
        (0..997u64).map(|i| wire::set(&seed::leaf(i % seed::PARENTS, i % 7), &VALUE)).collect();
    let ended = AtomicBool::new(false);
    let (outcome, backups) = thread::scope(|s| {
        let backups = s.spawn(|| backups(programs, &server.data, &ended));
        let outcome = open::run(server.addr, schedule, &frames, |_| {});
        ended.store(true, Ordering::Relaxed);
        (outcome, backups.join().unwrap_or_else(|_| Err(io::Error::other("the backups panicked"))))
    });
    let outcome = outcome?;
    let backups = backups?;
    let since = |at: &Instant| at.saturating_duration_since(outcome.begun);
    let mut during = Histogram::default();
    let mut calm = Histogram::default();
    for Sample { sent, latency } in outcome.samples {
        match backups.iter().any(|(from, to)| since(from) <= sent && sent <= since(to)) {
            true => during.record(latency),
            false => calm.record(latency),
        }
    }
    if during.len() < 1000 || calm.len() < 1000 {
        let text = format!(
            "too few samples: {} writes during backups and {} between them",
            during.len(),
            calm.len()
        );
        return Err(io::Error::other(text));
    }
    Ok((during, calm))
}

/// Backs up the server repeatedly, with a pause in between, until `ended` is set. Returns the start and end
/// time of each backup.
fn backups(programs: &Programs, data: &Path, ended: &AtomicBool) -> io::Result<Vec<(Instant, Instant)>> {
    let all = programs.base.join("backup");
    fs::create_dir_all(&all)?;
    let mut spans = Vec::new();
    loop {
        for _ in 0..80 {
            if ended.load(Ordering::Relaxed) {
                // Deleting a large file earlier would delay the syncs that serve as the baseline.
                fs::remove_dir_all(&all)?;
                return Ok(spans);
            }
            thread::sleep(Duration::from_millis(100));
        }
        let to = all.join(spans.len().to_string());
        let begun = Instant::now();
        let done = normal_priority_command(&programs.oxkeeper)
            .args([OsStr::new("backup"), OsStr::new("--data-dir"), data.as_os_str()])
            .args([OsStr::new("--to"), to.as_os_str()])
            .stdout(Stdio::null())
            .status()?;
        if !done.success() {
            return Err(io::Error::other(format!("oxkeeper backup failed with {done}")));
        }
        spans.push((begun, Instant::now()));
    }
}

/// Records when the snapshot files in a data directory grow.
struct SnapshotMonitor {
    dir: PathBuf,
    sizes: HashMap<PathBuf, u64>,
    changes: Vec<Instant>,
    first: bool,
}

impl SnapshotMonitor {
    fn new(dir: PathBuf) -> Self {
        Self { dir, sizes: HashMap::new(), changes: Vec::new(), first: true }
    }

    fn poll(&mut self) {
        let mut found = Vec::new();
        collect_snapshot_files(&self.dir, &mut found);
        let mut changed = false;
        for (path, size) in found {
            changed |= self.sizes.insert(path, size) != Some(size);
        }
        if changed && !self.first {
            self.changes.push(Instant::now());
        }
        self.first = false;
    }

    /// Returns the intervals in which a snapshot file grew, relative to `begun`.
    fn intervals(&self, begun: Instant) -> Vec<(Duration, Duration)> {
        let mut spans: Vec<(Duration, Duration)> = Vec::new();
        for at in &self.changes {
            let at = at.saturating_duration_since(begun);
            match spans.last_mut() {
                Some((_, to)) if at <= *to + PAUSE => *to = at,
                _ => spans.push((at, at)),
            }
        }
        spans
    }
}

/// Collects all files under `dir` whose name contains "snap", with their sizes.
fn collect_snapshot_files(dir: &Path, found: &mut Vec<(PathBuf, u64)>) {
    // Files can disappear during the listing. Ignoring them is correct, since they are no longer growing.
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries.flatten() {
        let Ok(meta) = entry.metadata() else { continue };
        if meta.is_dir() {
            collect_snapshot_files(&entry.path(), found);
        } else if entry.file_name().to_string_lossy().contains("snap") {
            found.push((entry.path(), meta.len()));
        }
    }
}
