//! Tests that inject faults into ensembles of real server processes under load. The default ensemble has
//! three members, with Kerberos and TLS on every port.
//!
//! A scenario under load must end with all members serving, the same state in all data directories, and no
//! acknowledged write lost (see `support::ensemble::check`).
//!
//! CI runs a few rounds of each scenario, and `make process` (`OXKEEPER_FULL=1`) runs all
//! rounds.

mod addresses;
mod command_line;
mod conflicts;
mod failover;
pub mod faults;
mod handover;
mod last_copy;
mod memory;
mod network;
mod operations;
mod protections;
pub mod quarantine;
mod restored;
pub mod second_site;
mod securing;
mod upgrade;
pub mod wan;

use std::fmt::Write as _;
use std::time::Duration;

use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::history::{History, now};
use crate::support::ensemble::load::{Load, LoadDriver, LoadSpec};
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::wait;

/// Returns the number of rounds for a scenario: `few` in CI, and `many` under `make process`.
pub fn rounds(few: usize, many: usize) -> usize {
    if crate::support::size::is_full() { many } else { few }
}

/// Returns the plan for three Oxkeeper servers with all security features enabled. Log preallocation is small
/// and snapshots are frequent, because a test build on a busy machine is slow to read preallocated space, and
/// slower still to replay a long log.
fn plan() -> Plan {
    let lines = vec!["preAllocSize=1024".to_owned(), "snapCount=2000".to_owned()];
    Plan { lines, ..Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::FULL) }
}

/// Returns a load of four clients. Their session timeout is long enough to survive two simultaneous kills on
/// a busy machine.
fn shape() -> LoadSpec {
    LoadSpec { clients: 4, session: Duration::from_secs(60), ..LoadSpec::default() }
}

/// An ensemble under load.
struct LoadedGroup {
    group: Group,
    load: Load,
    /// The time and description of each injected event. The report shows how long the next write took after
    /// each.
    moments: Vec<(u64, String)>,
}

impl LoadedGroup {
    fn start(plan: &Plan) -> Result<LoadedGroup, String> {
        let group = Group::start(plan)?;
        let load = group.load(LoadDriver::Rust, &shape())?;
        Ok(LoadedGroup { group, load, moments: Vec::new() })
    }

    /// Records that an event is happening now.
    fn record_event(&mut self, what: String) {
        self.moments.push((now(), what));
    }

    /// Waits until a write that was sent after this call began has been acknowledged.
    fn wait_for_progress(&self) {
        let from = now();
        assert!(
            wait::within(SETTLE, || self.load.so_far().gap_after(from).is_some()),
            "no write is acknowledged any more:\n{}",
            self.group.logs()
        );
    }

    fn leader(&mut self) -> u64 {
        self.group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"))
    }

    fn follower(&mut self) -> u64 {
        self.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        self.group.follower().unwrap_or_else(|why| panic!("{why}"))
    }

    fn join(&mut self, id: u64) {
        self.group.join(id).unwrap_or_else(|why| panic!("{why}"));
    }

    /// Stops the load, verifies its history, and prints a report. At most `sessions` sessions may have
    /// expired.
    fn finish(mut self, sessions: usize) -> History {
        let history = self.load.stop().unwrap_or_else(|why| panic!("{why}\n{}", self.group.logs()));
        let (faults, state) = self.group.finish(&history).unwrap_or_else(|why| panic!("{why}"));
        let mut report = String::new();
        for (moment, what) in &self.moments {
            let gap = history.gap_after(*moment);
            let _ =
                writeln!(report, "  {what}: next acknowledged write after {:.0} ms", gap.unwrap_or(f64::NAN));
        }
        let mut gaps: Vec<f64> = self.moments.iter().filter_map(|(at, _)| history.gap_after(*at)).collect();
        gaps.sort_by(f64::total_cmp);
        let median = gaps.get(gaps.len() / 2).copied().unwrap_or_default();
        println!(
            "{} writes acknowledged, {} reads, {} sessions ended, {} znodes; gaps: median {median:.0} ms\n{report}",
            history.acknowledged(),
            history.count(crate::support::ensemble::history::Act::Get),
            history.expired(),
            state.nodes.len()
        );
        assert!(faults.is_empty(), "{}\n{}", faults.join("\n"), self.group.logs());
        assert!(
            history.expired() <= sessions,
            "{} sessions ended:\n{}",
            history.expired(),
            self.group.logs()
        );
        assert!(history.acknowledged() > 20, "there was no load");
        history
    }
}
