//! The published measurements, which are kept in `results.json`.
//!
//! `results.md` is generated from this record alone, so some rows can be measured again and published
//! without running the others.
//!
//! # Invariants
//!
//! * All runs of a row were measured under the same [`Conditions`], so a ratio never compares two machines.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::kind::Kind;
use crate::rows::Measurement;
use crate::stats::{Histogram, median};
use crate::warm::WarmUp;

/// The measurements of some or all rows, by the id of the row.
#[derive(Default, Serialize, Deserialize)]
pub struct Record {
    /// The conditions that the rows refer to.
    conditions: Vec<Conditions>,
    rows: BTreeMap<String, RowRecord>,
}

/// When, where and how rows were measured, as the lines of a list.
pub type Conditions = Vec<String>;

/// The measurements of one row.
#[derive(Serialize, Deserialize)]
pub struct RowRecord {
    /// Index into [`Record::conditions`].
    pub conditions: usize,
    pub runs: Vec<Run>,
    /// The servers on which a run failed. The reasons are only printed, because they contain local paths.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<Kind>,
}

/// One run of one row on one server.
#[derive(Clone, Serialize, Deserialize)]
pub struct Run {
    pub server: Kind,
    /// Values in the row's unit, one per window or repetition.
    pub values: Vec<f64>,
    /// Median of the operations per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<f64>,
    /// The p50, p99 and p99.9 latency in µs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<[f64; 3]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wake_ups: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system_calls: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warm_up: Option<WarmUp>,
}

/// What happens to the runs that a row already has when new ones are published.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Merge {
    Replace,
    Append,
}

impl Run {
    pub fn new(server: Kind, measurement: &Measurement) -> Self {
        let percentiles = |latency: &Histogram| {
            let [p50, p99, p999] = [0.5, 0.99, 0.999].map(|q| latency.quantile_us(q).map(round));
            Some([p50?, p99?, p999?])
        };
        Self {
            server,
            values: measurement.values.iter().copied().filter(|value| value.is_finite()).map(round).collect(),
            rate: median(&measurement.rates).map(round),
            latency: measurement.latency.as_ref().and_then(percentiles),
            wake_ups: measurement.wake_ups.map(round),
            system_calls: measurement.system_calls.map(round),
            warm_up: measurement.warm_up,
        }
    }
}

/// Rounds to four significant digits, which keeps the file readable.
fn round(value: f64) -> f64 {
    format!("{value:.3e}").parse().unwrap_or(value)
}

impl RowRecord {
    pub fn runs_on(&self, server: Kind) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(move |run| run.server == server)
    }
}

impl Record {
    /// Creates an empty record for measurements under `conditions`.
    pub fn new(conditions: Conditions) -> Self {
        Self { conditions: vec![conditions], rows: BTreeMap::new() }
    }

    pub fn load(file: &Path) -> io::Result<Self> {
        Ok(serde_json::from_slice(&std::fs::read(file)?)?)
    }

    /// Writes the record with one line per row, so that a diff shows which rows were measured again.
    pub fn save(&self, file: &Path) -> io::Result<()> {
        let conditions = serde_json::to_string_pretty(&self.conditions)?;
        let mut rows = Vec::new();
        for (id, row) in &self.rows {
            rows.push(format!("  \"{id}\": {}", serde_json::to_string(row)?));
        }
        std::fs::write(
            file,
            format!("{{\n\"conditions\": {conditions},\n\"rows\": {{\n{}\n}}\n}}\n", rows.join(",\n")),
        )
    }

    pub fn conditions(&self) -> &[Conditions] {
        &self.conditions
    }

    pub fn row(&self, id: &str) -> Option<&RowRecord> {
        self.rows.get(id)
    }

    /// Adds a run that was measured under the conditions given to [`Record::new`].
    pub fn add(&mut self, id: &str, run: Run) {
        self.entry(id).runs.push(run);
    }

    pub fn add_failure(&mut self, id: &str, server: Kind) {
        self.entry(id).failed.push(server);
    }

    fn entry(&mut self, id: &str) -> &mut RowRecord {
        let empty = RowRecord { conditions: 0, runs: Vec::new(), failed: Vec::new() };
        self.rows.entry(id.to_owned()).or_insert(empty)
    }

    /// Takes over the rows of `newer`, and keeps all others. A row that was measured under other conditions
    /// is always replaced.
    pub fn merge(&mut self, newer: Record, merge: Merge) {
        let mut older = std::mem::take(self);
        for (id, mut row) in newer.rows {
            let conditions = &newer.conditions[row.conditions];
            if let Some(old) = older.rows.remove(&id)
                && merge == Merge::Append
                && older.conditions[old.conditions] == *conditions
            {
                row.runs.splice(..0, old.runs);
                row.failed.splice(..0, old.failed);
            }
            self.insert(id, row, conditions);
        }
        let mut kept: Vec<_> = older.rows.into_iter().collect();
        kept.sort_by_key(|(_, row)| row.conditions);
        for (id, row) in kept {
            let conditions = &older.conditions[row.conditions];
            self.insert(id, row, conditions);
        }
    }

    fn insert(&mut self, id: String, row: RowRecord, conditions: &Conditions) {
        let index = self.conditions.iter().position(|known| known == conditions).unwrap_or_else(|| {
            self.conditions.push(conditions.clone());
            self.conditions.len() - 1
        });
        self.rows.insert(id, RowRecord { conditions: index, ..row });
    }
}
