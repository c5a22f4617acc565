//! Decides when a server is warm, so that its measurement can begin.
//!
//! A JVM interprets code at first, and compiles it while it runs. Three ZooKeeper servers on two cores use
//! several times as much CPU per request during their first seconds as they do later. The load therefore runs
//! in windows, and the warm-up ends when two successive windows agree. Two windows can also agree on a
//! plateau before the next batch of compilations, so the compiler threads must have been idle in both.
//!
//! # Invariants
//!
//! * The windows that ended the warm-up are not part of the result. They were chosen because they agree, and
//!   would understate the spread.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Two windows agree if the higher CPU time per operation exceeds the lower by at most this share.
const TOLERANCE: f64 = 0.1;
/// A JVM's compilers count as idle if they were runnable for at most this share of a window.
const IDLE_COMPILERS: f64 = 0.1;
/// The shortest warm-up of a JVM. A method is fully compiled only after thousands of calls, so the compilers
/// can be idle while code that runs once per disk sync is still slow.
const SHORTEST_FOR_JVM: Duration = Duration::from_secs(20);

/// How long a load runs.
#[derive(Clone, Copy)]
pub struct Times {
    /// The warm-up ends after this time, even if the windows do not agree.
    pub warm_up_limit: Duration,
    /// The shortest warm-up of a JVM.
    pub shortest_for_jvm: Duration,
    /// Length of a window in the warm-up of a JVM. It must be longer than a pause between compilations.
    pub jvm_window: Duration,
    /// Length of any other window.
    pub window: Duration,
    /// Number of measured windows.
    pub windows: usize,
}

impl Times {
    pub const FULL: Self = Self {
        warm_up_limit: Duration::from_secs(180),
        shortest_for_jvm: SHORTEST_FOR_JVM,
        jvm_window: Duration::from_secs(3),
        window: Duration::from_millis(1500),
        windows: 5,
    };

    pub const QUICK: Self = Self {
        warm_up_limit: Duration::from_secs(1),
        jvm_window: Duration::from_millis(500),
        window: Duration::from_millis(500),
        windows: 2,
        ..Self::FULL
    };

    /// Returns the times for a JVM that has already had a whole warm-up with the same type of request. Its
    /// windows must still agree, and its compilers must still be idle.
    pub fn continued(self) -> Self {
        Self { shortest_for_jvm: 2 * self.jvm_window, ..self }
    }

    /// Returns the same warm-up without measured windows.
    pub fn warm_up_only(self) -> Self {
        Self { windows: 0, ..self }
    }
}

/// The op codes of the requests with which running servers have been warmed up.
#[derive(Default)]
pub struct History(RefCell<BTreeSet<i32>>);

impl History {
    /// Records that a load of requests of type `op` begins, and returns the times for it.
    pub fn begin(&self, op: i32, times: Times) -> Times {
        if self.0.borrow_mut().insert(op) { times } else { times.continued() }
    }
}

/// The measurements of one window.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    pub length: Duration,
    /// Server CPU seconds per million operations, without a JVM's compiler threads.
    pub cpu_per_million: f64,
    /// Operations per second.
    pub rate: f64,
    /// Voluntary context switches of the servers per operation.
    pub wake_ups: f64,
    /// The share of the window in which the compilers of the busiest JVM were running or waiting for a
    /// processor. `None` if neither a server nor the client is a JVM.
    pub compiling: Option<f64>,
}

/// Why a warm-up ended. The variants are ordered from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ending {
    /// Successive windows agreed.
    Steady,
    /// The limit was reached while the windows still differed.
    Unsteady,
    /// The limit was reached before a JVM had finished compiling.
    Cold,
}

/// The course of a warm-up.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct WarmUp {
    pub seconds: u64,
    pub ending: Ending,
}

impl WarmUp {
    /// Returns the sum of this warm-up and a `later` one.
    pub fn followed_by(self, later: Self) -> Self {
        Self { seconds: self.seconds + later.seconds, ending: self.ending.max(later.ending) }
    }
}

/// Whether a window belongs to the warm-up or to the result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Phase {
    WarmUp,
    Measured,
}

/// The result of a load that was warmed up and then measured.
pub struct Series {
    pub warm_up: WarmUp,
    /// The measured windows.
    pub windows: Vec<Window>,
}

/// Calls `run_window` with a length until the servers are warm, and then once for each measured window.
pub fn series(
    times: Times,
    mut run_window: impl FnMut(Phase, Duration) -> io::Result<Window>,
) -> io::Result<Series> {
    let mut early: Vec<Window> = Vec::new();
    while ending(&early, times) != Ending::Steady && length(&early) < times.warm_up_limit {
        let has_jvm = early.iter().any(|window| window.compiling.is_some());
        let window = run_window(Phase::WarmUp, if has_jvm { times.jvm_window } else { times.window })?;
        let compiling = window.compiling.map(|share| format!(", compilers busy for {:.0} %", share * 100.0));
        println!(
            "    warming up: {:.2} CPU s / 10⁶{}",
            window.cpu_per_million,
            compiling.unwrap_or_default()
        );
        early.push(window);
    }
    let warm_up =
        WarmUp { seconds: length(&early).as_secs_f64().round() as u64, ending: ending(&early, times) };
    let windows =
        (0..times.windows).map(|_| run_window(Phase::Measured, times.window)).collect::<io::Result<_>>()?;
    Ok(Series { warm_up, windows })
}

fn length(windows: &[Window]) -> Duration {
    windows.iter().map(|window| window.length).sum()
}

/// Classifies a warm-up that ends after `windows`.
fn ending(windows: &[Window], times: Times) -> Ending {
    let is_cold = |window: &Window| {
        window
            .compiling
            .is_some_and(|share| share > IDLE_COMPILERS || length(windows) < times.shortest_for_jvm)
    };
    if windows.iter().rev().take(2).any(is_cold) {
        return Ending::Cold;
    }
    let [.., first, second] = windows else { return Ending::Unsteady };
    let lower = first.cpu_per_million.min(second.cpu_per_million);
    let higher = first.cpu_per_million.max(second.cpu_per_million);
    if higher <= lower * (1.0 + TOLERANCE) { Ending::Steady } else { Ending::Unsteady }
}
