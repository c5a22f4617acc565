//! Runs one cell of the test matrix: applies load, kills the leader repeatedly, and checks the result.
//!
//! Clients may lose their connections during a run, but never their sessions.

use std::time::{Duration, Instant};

use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::history::{History, now};
use crate::support::ensemble::load::{LoadDriver, LoadSpec};
use crate::support::ensemble::{Group, Plan};

/// The number of consecutive writes that each load must complete before the leader is killed.
const WRITES_BEFORE_KILL: usize = 20;

/// The results of a cell that passed.
pub struct CellReport {
    /// The number of acknowledged writes.
    pub acknowledged: usize,
    /// The kind of each leader that was killed, in order.
    pub killed: Vec<Kind>,
    /// The time from each kill to the next acknowledged write, in milliseconds.
    pub gaps: Vec<f64>,
}

impl std::fmt::Display for CellReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let n = self.acknowledged;
        let killed = &self.killed;
        let gaps = &self.gaps;
        write!(f, "{n} writes acknowledged, leaders killed: {killed:?}, next write after {gaps:.0?} ms")
    }
}

/// Starts an ensemble whose first leader is of kind `leader`, kills the current leader `kills` times under
/// load, and verifies the history and the final state.
///
/// # Errors
/// Describes the check that failed, usually with the logs of the members.
pub fn run(plan: &Plan, leader: Kind, kills: usize) -> Result<CellReport, String> {
    let mut group = Group::start_led_by(plan, leader)?;
    let shape = LoadSpec::default();
    let mut loads = vec![group.load(LoadDriver::Rust, &shape)?];
    if !plan.security.clients && crate::support::cache::kazoo_python().is_ok() {
        loads.push(group.load(LoadDriver::Kazoo, &LoadSpec { clients: 2, ..shape })?);
    }
    let mut killed = Vec::new();
    let mut moments = Vec::new();
    for _ in 0..kills {
        wait_until_steady(&mut group, &loads)?;
        let id = group.leader(SETTLE)?;
        killed.push(group.member(id).kind);
        moments.push(now());
        group.member(id).kill();
        group.leader(SETTLE)?;
        wait_for_progress(&loads)?;
        group.join(id)?;
        wait_for_progress(&loads)?;
    }
    let mut history = History::default();
    for load in loads {
        history.add(load.stop().map_err(|why| format!("{why}\n{}", group.logs()))?);
    }
    if history.expired() > 0 {
        let ended: Vec<_> = history.0.iter().filter(|op| !op.failure.is_empty()).take(5).collect();
        return Err(format!("{} sessions expired: {ended:?}\n{}", history.expired(), group.logs()));
    }
    let (faults, _) = group.finish(&history)?;
    if !faults.is_empty() {
        return Err(format!("{}\n{}", faults.join("\n"), group.logs()));
    }
    let gaps = moments.iter().filter_map(|at| history.gap_after(*at)).collect();
    Ok(CellReport { acknowledged: history.acknowledged(), killed, gaps })
}

/// Waits until all members are serving and each load has completed `WRITES_BEFORE_KILL` writes, so that the
/// next kill hits a complete ensemble.
fn wait_until_steady(
    group: &mut Group,
    loads: &[crate::support::ensemble::load::Load],
) -> Result<(), String> {
    group.wait_all()?;
    (0..WRITES_BEFORE_KILL).try_for_each(|_| wait_for_progress(loads))
}

/// Waits until every load has received the acknowledgement of a write that it sent after this call began.
pub fn wait_for_progress(loads: &[crate::support::ensemble::load::Load]) -> Result<(), String> {
    let from = now();
    let deadline = Instant::now() + SETTLE;
    for load in loads {
        while load.so_far().gap_after(from).is_none() {
            if Instant::now() > deadline {
                return Err(format!("no write of {:?} is acknowledged any more", load.by()));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    Ok(())
}
