//! Detects when the host pauses this virtual machine, so that the pause is not attributed to the server under
//! test.
//!
//! A virtual machine stops whenever its host runs another guest. It typically loses about a millisecond at a
//! time, around once a second, regardless of its workload. Pauses affect about 0.3 % of the time, which is
//! enough to dominate any p99.9.
//!
//! To detect them, one thread per CPU runs at a higher real-time priority than the servers and the load
//! generator, and sleeps for short intervals. Nothing on this machine can delay such a thread, so a late
//! wake-up means that the host paused the CPU. Requests that were in flight at that time are discarded. Gil
//! Tene's jHiccup uses the same technique.
//!
//! # Invariants
//!
//! * A server's own pauses (garbage collection, a slow disk, a lock) are never discarded, because a server
//!   cannot delay the detector threads.
//! * The same rule applies to every server, and the share of discarded requests is printed.
//! * The sleep interval is as long as the row allows, because detection has a cost. With 0.2 ms sleeps, the
//!   median latency of 500 writes/s rose by 0.1 ms for both Java and Oxkeeper.

use std::io;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::open::{Outcome, Sample};

/// The sensitivity of the pause detection.
#[derive(Clone, Copy)]
pub struct Sensitivity {
    /// How long a detector thread sleeps at a time.
    interval: Duration,
    /// A wake-up that is late by more than this counts as a pause.
    threshold: Duration,
}

/// For requests that take tens of microseconds. Interrupts and socket processing in the kernel stay below
/// this threshold. The kernel's monitoring of unused memory, which some hosts require, exceeds it: it
/// occupies one CPU for 100 to 200 µs a hundred times a second, and no thread can preempt it.
pub const FOR_READS: Sensitivity =
    Sensitivity { interval: Duration::from_micros(200), threshold: Duration::from_micros(80) };
/// For requests that wait for the disk. Detects only the host's own pauses, which last about a millisecond.
pub const FOR_WRITES: Sensitivity =
    Sensitivity { interval: Duration::from_millis(1), threshold: Duration::from_micros(200) };
/// For the rows that measure how much another load slows requests down. The interrupts of that load can delay
/// a detector thread briefly, and must count. Only long pauses are detected, such as those of up to 100 ms with
/// which a host enforces a CPU quota.
const FOR_SLOWDOWNS: Sensitivity =
    Sensitivity { interval: Duration::from_millis(5), threshold: Duration::from_millis(10) };

/// Runs `load`, and discards the requests that a long pause of the host affected.
pub fn without_long_pauses(load: impl FnOnce() -> io::Result<Outcome>) -> io::Result<Outcome> {
    let hiccups = Hiccups::start(FOR_SLOWDOWNS);
    let mut outcome = load()?;
    print_discarded(hiccups.discard_affected(&mut outcome));
    Ok(outcome)
}

pub fn print_discarded(share: f64) {
    println!("             discarded because of host pauses: {:.2} %", share * 100.0);
}

/// An interval during which one of this machine's CPUs was paused.
#[derive(Clone, Copy)]
struct Pause {
    from: Instant,
    to: Instant,
}

/// The running detector threads, one per CPU.
pub struct Hiccups {
    stop: Arc<AtomicBool>,
    pauses: Arc<Mutex<Vec<Pause>>>,
    threads: Vec<JoinHandle<()>>,
}

impl Hiccups {
    /// Starts the detector threads. Without permission for real-time scheduling, no pauses are detected.
    pub fn start(ear: Sensitivity) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let heard = Arc::new(Mutex::new(Vec::new()));
        let cpus = if crate::alone::realtime_permitted() {
            thread::available_parallelism().map_or(1, usize::from)
        } else {
            0
        };
        let start = |cpu: usize| {
            let stop = Arc::clone(&stop);
            let heard = Arc::clone(&heard);
            thread::spawn(move || {
                if pin_with_top_priority(cpu) {
                    detect_pauses(ear, &stop, &heard);
                }
            })
        };
        let threads = (0..cpus).map(start).collect();
        Self { stop, pauses: heard, threads }
    }

    /// Stops the detection and removes the samples that a pause affected from `outcome`. Returns the share of
    /// samples removed.
    pub fn discard_affected(mut self, outcome: &mut Outcome) -> f64 {
        self.end();
        let mut pauses = std::mem::take(&mut *self.pauses.lock().unwrap_or_else(PoisonError::into_inner));
        pauses.sort_unstable_by_key(|pause| pause.from);
        let all = outcome.samples.len().max(1);
        let begun = outcome.begun;
        outcome.samples.retain(|sample| !is_affected(sample, begun, &pauses));
        (all - outcome.samples.len()) as f64 / all as f64
    }

    fn end(&mut self) {
        self.stop.store(true, Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join(); // a detector that panicked only misses later pauses
        }
    }
}

impl Drop for Hiccups {
    fn drop(&mut self) {
        self.end();
    }
}

/// Returns whether `sample` was in flight during a pause, or was sent so soon afterwards that it queued
/// behind the delayed requests.
fn is_affected(sample: &Sample, begun: Instant, pauses: &[Pause]) -> bool {
    let sent = begun + sample.sent;
    let answered = begun + sample.sent + sample.latency;
    // Pauses on different CPUs can overlap, so check the last few that began before the reply, not only the
    // latest one.
    let behind = pauses.partition_point(|pause| pause.from < answered);
    let near = pauses.get(behind.saturating_sub(8)..behind).unwrap_or_default();
    near.iter().any(|pause| pause.to + (pause.to - pause.from) > sent)
}

fn detect_pauses(ear: Sensitivity, stop: &AtomicBool, heard: &Mutex<Vec<Pause>>) {
    while !stop.load(Relaxed) {
        let from = Instant::now();
        thread::sleep(ear.interval);
        let to = Instant::now();
        if to - from > ear.interval + ear.threshold {
            heard.lock().unwrap_or_else(PoisonError::into_inner).push(Pause { from, to });
        }
    }
}

/// Pins this thread to a CPU and gives it a higher real-time priority than the servers and the load
/// generator. Returns whether both succeeded.
fn pin_with_top_priority(cpu: usize) -> bool {
    // The link points to `<pid>/task/<tid>`.
    let own = std::fs::read_link("/proc/thread-self").unwrap_or_default();
    let tid = own.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let run = |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command.status().is_ok_and(|status| status.success())
    };
    run("taskset", &["-c", "-p", &cpu.to_string(), &tid]) && run("chrt", &["-f", "-p", "20", &tid])
}
