//! Tracks which measurements a run still needs, and stores each one as soon as it is finished.
//!
//! # Invariants
//!
//! * A pass attempts each row at most once on each server, so two runs never share a server process.
//! * A finished measurement is never repeated or replaced, and a failed attempt stays in the record.

use std::io;
use std::path::PathBuf;

use crate::format::{number, percentiles};
use crate::kind::Kind;
use crate::record::{Record, Run};
use crate::rows::{Group, Measurement, Need, ROWS, Row};
use crate::stats::median;
use crate::warm::Ending;

/// The measurements that a run consists of.
#[derive(Clone, PartialEq)]
pub struct Plan {
    /// The requested rows. If there are none, the published rows run.
    pub rows: Vec<&'static str>,
    /// The requested servers. If there are none, each row runs on those that the page shows.
    pub servers: Vec<Kind>,
    pub runs: usize,
}

impl Plan {
    pub const PUBLISHED: Self = Self { rows: Vec::new(), servers: Vec::new(), runs: 2 };

    fn includes(&self, row: &Row, server: Kind) -> bool {
        let has_row = if self.rows.is_empty() { row.is_published } else { self.rows.contains(&row.id) };
        let has_server = match row.need_for(server) {
            Need::Always => self.servers.is_empty() || self.servers.contains(&server),
            Need::OnRequest => self.servers.contains(&server),
            Need::Never => false,
        };
        has_row && has_server
    }

    /// Returns the rows and servers for which `record` has too few runs.
    pub fn missing(&self, record: &Record) -> Vec<(&'static Row, Kind)> {
        ROWS.iter()
            .flat_map(|row| Kind::ALL.map(|server| (row, server)))
            .filter(|(row, server)| self.includes(row, *server) && record.count(row.id, *server) < self.runs)
            .collect()
    }
}

/// A run in progress.
pub struct Results {
    record: Record,
    /// Where the record is stored, if the run can be resumed.
    file: Option<PathBuf>,
    /// What the current pass has yet to attempt.
    pending: Vec<(&'static Row, Kind)>,
    failures: usize,
}

impl Results {
    /// Continues the run in `file` if there is one, and otherwise begins with `empty`.
    pub fn open(empty: Record, file: Option<PathBuf>) -> io::Result<Self> {
        let record = match &file {
            Some(file) if file.exists() => Record::load(file)?,
            _ => empty,
        };
        Ok(Self { record, file, pending: Vec::new(), failures: 0 })
    }

    /// Calls `pass` once for each unfinished run of `plan`, and once more if a failure has left a gap.
    pub fn complete(mut self, plan: &Plan, mut pass: impl FnMut(&mut Self)) -> Record {
        for runs in (1..=plan.runs).chain([plan.runs]) {
            self.pending = Plan { runs, ..plan.clone() }.missing(&self.record);
            if !self.pending.is_empty() {
                println!("run {runs} of {}: {} measurements", plan.runs, self.pending.len());
                pass(&mut self);
            }
        }
        self.record
    }

    pub fn wants(&self, ids: &[&str], server: Kind) -> bool {
        self.pending.iter().any(|(row, kind)| *kind == server && ids.contains(&row.id))
    }

    /// Returns the rows of `group` that this pass has yet to attempt on `server`.
    pub fn pending(&self, group: Group, server: Kind) -> Vec<&'static str> {
        let pending = self.pending.iter().filter(|(row, kind)| row.group == group && *kind == server);
        pending.map(|(row, _)| row.id).collect()
    }

    /// Calls `run`, which starts `servers` and measures the pending rows of `group` until one fails. That row
    /// may have damaged the servers, so `run` is then called again for the others.
    pub fn run_group(
        &mut self,
        group: Group,
        servers: &[Kind],
        mut run: impl FnMut(&mut Self) -> io::Result<()>,
    ) {
        while servers.iter().any(|server| !self.pending(group, *server).is_empty()) {
            let failures = self.failures;
            let Err(error) = run(self) else { return };
            if self.failures == failures {
                // The error belongs to no single row, as when a server does not start.
                for server in servers {
                    self.fail(&self.pending(group, *server), *server, &error);
                }
            }
        }
    }

    /// Measures the row `id` if it is pending.
    pub fn measure(
        &mut self,
        id: &str,
        server: Kind,
        load: impl FnOnce() -> io::Result<Measurement>,
    ) -> io::Result<()> {
        self.measure_all([id], server, || Ok([load()?]))
    }

    /// Measures rows that come from one load, if any of them is pending.
    pub fn measure_all<const N: usize>(
        &mut self,
        ids: [&str; N],
        server: Kind,
        load: impl FnOnce() -> io::Result<[Measurement; N]>,
    ) -> io::Result<()> {
        if self.wants(&ids, server) {
            let measurements = load().inspect_err(|error| self.fail(&ids, server, error))?;
            for (id, measurement) in ids.into_iter().zip(measurements) {
                self.add(id, server, &measurement);
            }
        }
        Ok(())
    }

    /// Stores a measurement if its row is pending.
    pub fn add(&mut self, id: &str, server: Kind, measurement: &Measurement) {
        if self.take_pending(id, server) {
            let run = Run::new(server, measurement);
            println!("  {:<9} {id:<13} {}", server.name(), describe(&run));
            self.record.add(id, run);
            self.record.dates.insert(jiff::Timestamp::now().strftime("%F").to_string());
            self.save();
        }
    }

    pub fn fail(&mut self, ids: &[&str], server: Kind, error: &io::Error) {
        for id in ids {
            if self.take_pending(id, server) {
                println!("  FAILED {id} on {}: {error}", server.name());
                self.record.add_failure(id, server);
                self.failures += 1;
            }
        }
        self.save();
    }

    fn take_pending(&mut self, id: &str, server: Kind) -> bool {
        let position = self.pending.iter().position(|(row, kind)| row.id == id && *kind == server);
        position.map(|position| self.pending.remove(position)).is_some()
    }

    /// An error does not end the run, which can still finish with the record in memory.
    fn save(&self) {
        if let Some(file) = &self.file
            && let Err(error) = self.record.save(file)
        {
            eprintln!("cannot write {}, so an interruption will lose measurements: {error}", file.display());
        }
    }
}

fn describe(run: &Run) -> String {
    let mut line = format!("{:>9}", number(median(&run.values)));
    if run.rate.is_some() {
        line += &format!("  {}/s", number(run.rate));
    }
    if run.latency.is_some() {
        line += &format!("  {} µs", percentiles(run.latency));
    }
    if let Some(warm_up) = run.warm_up {
        let limit = if warm_up.ending == Ending::Steady { "" } else { ", which reached its limit" };
        line += &format!("  after a warm-up of {} s{limit}", warm_up.seconds);
    }
    line
}
