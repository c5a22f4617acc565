//! The rows that use a tree of a million znodes: startup time, memory use, and write latency during snapshots
//! and backups.
//!
//! # Invariants
//!
//! * Both servers start from byte-identical copies of one snapshot, which are synced to disk and still in the
//!   page cache.
//! * A write counts as "during a snapshot" if it was sent between the first and the last growth of a
//!   snapshot file. This is observed from outside, in the same way for both servers.
//! * The snapshot rows use normal scheduling. Under a real-time policy, Java's snapshot thread would hold a
//!   processor for whole time slices, while Oxkeeper's would be exempt because it lowers its own priority.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::alone::{RealtimeGuard, normal_priority_command};
use crate::floor;
use crate::hiccup::without_long_pauses;
use crate::load::{self, Shape, Template};
use crate::open::{self, Outcome, Sample, Schedule};
use crate::procfs::rss;
use crate::results::Results;
use crate::rows::{Group, Measurement};
use crate::scenes::{self, Scale};
use crate::scrape;
use crate::seed;
use crate::servers::{self, Kind, Programs, RunningServer};
use crate::stats::Histogram;
use crate::support::ports;
use crate::turns;
use crate::warm::WarmUp;
use crate::wire;

const SNAPSHOT_ROWS: [&str; 3] = ["snap", "snap-between", "snap-calm"];
/// Value of every leaf.
const VALUE: [u8; 100] = [b'v'; 100];
/// Triggers a snapshot every 4 to 8 s at 500 writes per second.
const SNAP_COUNT: &str = "snapCount=4000\n";
/// Writes that are sent this close to a snapshot count neither as during it nor as between two.
const PAUSE: Duration = Duration::from_millis(300);

/// Writes the snapshot that both servers start from, and returns its path.
pub fn write_seed(base: &Path, leaves: u64) -> io::Result<PathBuf> {
    let dir = base.join("seed");
    fs::create_dir_all(&dir)?;
    let file = dir.join(format!("snapshot.{:x}", seed::ZXID));
    seed::write(&file, leaves, &VALUE)?;
    Ok(file)
}

/// Starts `kind` from a copy of the seed. `extra` is appended to its `zoo.cfg`.
fn start(
    programs: &Programs,
    kind: Kind,
    seed: &Path,
    leaves: u64,
    extra: &str,
) -> io::Result<RunningServer> {
    let dir = servers::prepare(programs, kind)?;
    fs::copy(seed, dir.join("data/version-2").join(seed.file_name().unwrap_or_default()))?;
    flush_file_system(&dir)?;
    let server = servers::start_in(programs, kind, dir, extra)?;
    check_loaded(&server, leaves)?;
    Ok(server)
}

/// A server that has loaded the seed.
struct LoadedServer {
    server: RunningServer,
    /// The memory use of the same kind of server without the tree.
    empty: Memory,
    /// The resident memory before any request, in bytes.
    resident: u64,
}

/// Measures the start from the seed, the memory, and the latency around snapshots.
pub fn run(programs: &Programs, seed: &Path, pace: &Scale, results: &mut Results) -> io::Result<()> {
    // The control has no server. After this, it has no pending row either.
    results.measure_all(SNAPSHOT_ROWS, Kind::Floor, || plain_file_writer(programs, seed, pace))?;
    let running = turns::start_all(Group::Tree, results, |kind| {
        let empty = empty_memory(&servers::start(programs, kind, "")?)?;
        let server = start(programs, kind, seed, pace.leaves, SNAP_COUNT)?;
        thread::sleep(Duration::from_secs(3));
        Ok(LoadedServer { resident: rss(server.pid())?, server, empty })
    })?;
    for (kind, loaded) in &running {
        results.add("start", *kind, &Measurement::one(loaded.server.startup_time.as_secs_f64()));
    }
    snapshots_in_turns(&running, pace, results)?;
    // The full collection comes last, because it can shrink the heap and slow down the JVM.
    for (kind, LoadedServer { server, empty, resident }) in &running {
        results.measure_all(["rss", "heap"], *kind, || {
            Ok(Memory::with_resident(server, *resident)?.per_leaf(empty, pace.leaves))
        })?;
    }
    Ok(())
}

fn snapshots_in_turns(
    running: &[(Kind, LoadedServer)],
    pace: &Scale,
    results: &mut Results,
) -> io::Result<()> {
    let mut warm = Vec::new();
    for (kind, LoadedServer { server, .. }) in running {
        if results.wants(&SNAPSHOT_ROWS, *kind) {
            let warm_up = warm_up(server, pace).inspect_err(|e| results.fail(&SNAPSHOT_ROWS, *kind, e))?;
            warm.push((*kind, (server, warm_up)));
        }
    }
    let schedule = snapshot_schedule(pace.snapshot / turns::TURNS);
    let outcomes = turns::alternate(&SNAPSHOT_ROWS, &warm, results, |(server, _)| {
        let mut monitor = SnapshotMonitor::new(server.data.clone());
        let outcome = open::run(server.addr, schedule, &leaf_sets(), |_| {
            monitor.poll();
        })?;
        let intervals = monitor.intervals(outcome.begun);
        // An unfinished snapshot must not disturb the next server's turn.
        monitor.wait_until_idle();
        flush_file_system(&server.data)?;
        Ok((outcome, intervals))
    })?;
    for ((kind, (_, warm_up)), turns) in warm.into_iter().zip(outcomes) {
        results.measure_all(SNAPSHOT_ROWS, kind, || snapshot_rows(&turns, Some(warm_up)))?;
    }
    Ok(())
}

/// Runs the control for the snapshot rows.
fn plain_file_writer(programs: &Programs, seed: &Path, pace: &Scale) -> io::Result<[Measurement; 3]> {
    let dir = tempfile::tempdir_in(&programs.base)?;
    flush_file_system(dir.path())?;
    let turn = floor::disk::run(dir.path(), snapshot_schedule(pace.snapshot), seed.metadata()?.len())?;
    snapshot_rows(&[turn], None)
}

/// Warms up the code for writes and for snapshots, and waits until the disk is idle again.
fn warm_up(server: &RunningServer, pace: &Scale) -> io::Result<WarmUp> {
    // Few writers, because the server starts a new log file every few thousand writes.
    let shape = Shape { threads: 4, conns: 1, block: 1, ahead: 1 };
    let set = |n: usize| Template::fixed(wire::set(&seed::leaf(n as u64, 0), &VALUE), 0);
    let outcome = load::run(&[server.addr], &[server.pid()], shape, pace.times.warm_up_only(), set)?;
    SnapshotMonitor::new(server.data.clone()).wait_until_idle();
    flush_file_system(&server.data)?;
    Ok(outcome.series.warm_up)
}

pub fn flush_file_system(dir: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(File::open(dir)?)?)
}

/// Starts `kind` from the seed, scrapes it, and backs it up under load.
pub fn run_backup(
    programs: &Programs,
    kind: Kind,
    seed: &Path,
    pace: &Scale,
    results: &mut Results,
) -> io::Result<()> {
    let metrics = ports::free();
    let server = start(programs, kind, seed, pace.leaves, &scrape::zoo_cfg(metrics))?;
    results.measure("scrape", kind, || scrape::run(&server, metrics))?;
    results.measure("backup", kind, || {
        let _alone = RealtimeGuard::acquire(&[server.pid()]);
        let (during, calm) = latency_during_backups(programs, &server, pace)?;
        let [during, calm] = [during, calm].map(|latency| Measurement::quantile(latency, 0.99));
        Ok(Measurement { values: vec![during.values[0] / calm.values[0]], ..during })
    })
}

/// Builds the tree through client requests on a fresh server, and measures the memory use.
pub fn grown(programs: &Programs, kind: Kind, pace: &Scale) -> io::Result<Measurement> {
    let server = servers::start(programs, kind, "")?;
    let empty = empty_memory(&server)?;
    scenes::grow(server.addr, pace.leaves, &VALUE)?;
    thread::sleep(Duration::from_secs(3));
    let [resident, _] = Memory::of(&server)?.per_leaf(&empty, pace.leaves);
    Ok(resident)
}

/// The memory use of a server, in bytes.
struct Memory {
    resident: u64,
    /// Java's live heap. For Oxkeeper, this is the resident memory as well.
    live: u64,
}

impl Memory {
    fn of(server: &RunningServer) -> io::Result<Self> {
        // The collection can shrink the heap, so read the resident memory first.
        Self::with_resident(server, rss(server.pid())?)
    }

    fn with_resident(server: &RunningServer, resident: u64) -> io::Result<Self> {
        let live = if server.kind.is_java() { live_heap(server.pid())? } else { resident };
        Ok(Self { resident, live })
    }

    /// Returns the growth of the resident and of the live memory per leaf.
    fn per_leaf(&self, empty: &Self, leaves: u64) -> [Measurement; 2] {
        [self.resident.saturating_sub(empty.resident), self.live.saturating_sub(empty.live)]
            .map(|bytes| Measurement::one(bytes as f64 / leaves as f64))
    }
}

fn empty_memory(server: &RunningServer) -> io::Result<Memory> {
    thread::sleep(Duration::from_secs(1));
    Memory::of(server)
}

/// Returns the total size of a JVM's reachable objects. Taking the histogram forces a full collection.
fn live_heap(pid: u32) -> io::Result<u64> {
    let output = Command::new("jcmd").arg(pid.to_string()).arg("GC.class_histogram").output();
    let output = output.map_err(|e| io::Error::other(format!("cannot run the JDK's jcmd: {e}")))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let total = text.lines().find_map(|line| line.strip_prefix("Total"));
    total
        .and_then(|counts| counts.split_ascii_whitespace().nth(1)?.parse().ok())
        .ok_or_else(|| io::Error::other("jcmd printed no class histogram"))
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

fn snapshot_schedule(length: Duration) -> Schedule {
    let warm = Duration::from_secs(1);
    Schedule { rate: 500, length: length + warm, warm, conns: 16 }
}

fn leaf_sets() -> Vec<Vec<u8>> {
    (0..997u64).map(|i| wire::set(&seed::leaf(i % seed::PARENTS, i % 7), &VALUE)).collect()
}

/// The writes of one turn, and the intervals in which the server wrote snapshots.
type SnapshotTurn = (Outcome, Vec<(Duration, Duration)>);

/// Separates the writes that were sent during snapshots from those between them.
fn snapshot_rows(turns: &[SnapshotTurn], warm_up: Option<WarmUp>) -> io::Result<[Measurement; 3]> {
    let mut during = Histogram::default();
    let mut calm = Histogram::default();
    for (outcome, intervals) in turns {
        for &Sample { sent, latency } in &outcome.samples {
            let within = |(from, to): &(Duration, Duration)| *from <= sent && sent <= *to;
            let near = |(from, to): &(Duration, Duration)| *from <= sent + PAUSE && sent <= *to + PAUSE;
            if intervals.iter().any(within) {
                during.record(latency);
            } else if !intervals.iter().any(near) {
                calm.record(latency);
            }
        }
    }
    if during.len() < 100 || calm.len() < 100 {
        let text = format!(
            "too few samples: {} snapshots were observed, with {} writes during them and {} between them",
            turns.iter().map(|(_, intervals)| intervals.len()).sum::<usize>(),
            during.len(),
            calm.len()
        );
        return Err(io::Error::other(text));
    }
    let [during, calm] =
        [during, calm].map(|latency| Measurement { warm_up, ..Measurement::quantile(latency, 0.99) });
    let slowdown = Measurement { warm_up, ..Measurement::one(during.values[0] / calm.values[0]) };
    Ok([during, calm, slowdown])
}

/// Sends 500 writes per second while backups run. Returns the latencies during backups and between them.
fn latency_during_backups(
    programs: &Programs,
    server: &RunningServer,
    pace: &Scale,
) -> io::Result<(Histogram, Histogram)> {
    let warm = Duration::from_secs(1);
    let schedule = Schedule { rate: 500, length: pace.snapshot * 3 / 2 + warm, warm, conns: 16 };
    let frames = leaf_sets();
    let kind = server.kind;
    let data = &server.data;
    let ended = AtomicBool::new(false);
    let (outcome, backups) = thread::scope(|s| {
        let backups = s.spawn(|| backups(programs, kind, data, &ended));
        let outcome = without_long_pauses(|| open::run(server.addr, schedule, &frames, |_| {}));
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
fn backups(
    programs: &Programs,
    kind: Kind,
    data: &Path,
    ended: &AtomicBool,
) -> io::Result<Vec<(Instant, Instant)>> {
    let all = tempfile::tempdir_in(&programs.base)?;
    let mut spans = Vec::new();
    loop {
        for _ in 0..80 {
            if ended.load(Ordering::Relaxed) {
                // Deleting a large file earlier would delay the syncs that serve as the baseline.
                all.close()?;
                return Ok(spans);
            }
            thread::sleep(Duration::from_millis(100));
        }
        let to = all.path().join(spans.len().to_string());
        let begun = Instant::now();
        let done = normal_priority_command(programs.binary(kind))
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
    /// The size of each file. The key is its inode, because a snapshot is renamed when it is complete.
    sizes: HashMap<u64, u64>,
    /// The first and the last growth of each file.
    growth: HashMap<u64, (Instant, Instant)>,
}

impl SnapshotMonitor {
    fn new(dir: PathBuf) -> Self {
        let mut sizes = HashMap::new();
        collect_snapshot_files(&dir, &mut sizes);
        Self { dir, sizes, growth: HashMap::new() }
    }

    /// Returns whether a file has grown since the last call.
    fn poll(&mut self) -> bool {
        let before = std::mem::take(&mut self.sizes);
        collect_snapshot_files(&self.dir, &mut self.sizes);
        let now = Instant::now();
        let mut has_grown = false;
        for (inode, _) in self.sizes.iter().filter(|(inode, size)| before.get(inode) != Some(size)) {
            self.growth.entry(*inode).or_insert((now, now)).1 = now;
            has_grown = true;
        }
        has_grown
    }

    /// Waits until no snapshot file has grown for a second.
    fn wait_until_idle(mut self) {
        loop {
            thread::sleep(Duration::from_secs(1));
            if !self.poll() {
                return;
            }
        }
    }

    /// Returns the intervals in which a snapshot file grew, relative to `begun`.
    fn intervals(&self, begun: Instant) -> Vec<(Duration, Duration)> {
        let since = |at: &Instant| at.saturating_duration_since(begun);
        self.growth.values().map(|(first, last)| (since(first), since(last))).collect()
    }
}

/// Collects the inodes and sizes of all files under `dir` whose name contains "snap".
fn collect_snapshot_files(dir: &Path, found: &mut HashMap<u64, u64>) {
    // Files can disappear during the listing. Ignoring them is correct, since they are no longer growing.
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries.flatten() {
        let Ok(meta) = entry.metadata() else { continue };
        if meta.is_dir() {
            collect_snapshot_files(&entry.path(), found);
        } else if entry.file_name().to_string_lossy().contains("snap") {
            found.insert(meta.ino(), meta.len());
        }
    }
}
