//! The measurements of one binary on one machine. `results.md` is generated from such a record alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::kind::Kind;
use crate::rows::Measurement;
use crate::stats::{Histogram, median};
use crate::warm::WarmUp;

/// The measurements of some or all rows, by the id of the row.
#[derive(Default, Serialize, Deserialize)]
pub struct Record {
    /// The days on which rows were measured.
    pub dates: BTreeSet<String>,
    /// The binary, the machine and the timing, as the lines of a list.
    pub conditions: Vec<String>,
    rows: BTreeMap<String, RowRecord>,
}

/// The measurements of one row.
#[derive(Default, Serialize, Deserialize)]
pub struct RowRecord {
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
    pub fn new(conditions: Vec<String>) -> Self {
        Self { conditions, ..Self::default() }
    }

    /// Returns a name that only records with the same conditions and the same `location` share.
    pub fn file_name(&self, location: &str) -> String {
        let key = Sha256::digest(format!("{location}\n{}", self.conditions.join("\n")));
        format!("{}.json", hex::encode(&key[..8]))
    }

    pub fn load(file: &Path) -> io::Result<Self> {
        let record = fs::read(file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        record.map_err(|e| {
            io::Error::other(format!("cannot read {}: {e}; measure again with --restart", file.display()))
        })
    }

    /// Writes the record with one line per row. An interruption leaves the previous file intact.
    pub fn save(&self, file: &Path) -> io::Result<()> {
        let dates = serde_json::to_string(&self.dates)?;
        let conditions = serde_json::to_string_pretty(&self.conditions)?;
        let mut rows = Vec::new();
        for (id, row) in &self.rows {
            rows.push(format!("  \"{id}\": {}", serde_json::to_string(row)?));
        }
        let rows = rows.join(",\n");
        let temporary = file.with_extension("tmp");
        fs::write(
            &temporary,
            format!("{{\n\"dates\": {dates},\n\"conditions\": {conditions},\n\"rows\": {{\n{rows}\n}}\n}}\n"),
        )?;
        File::open(&temporary)?.sync_all()?;
        fs::rename(temporary, file)
    }

    pub fn row(&self, id: &str) -> Option<&RowRecord> {
        self.rows.get(id)
    }

    /// Returns the number of finished runs of a row on `server`.
    pub fn count(&self, id: &str, server: Kind) -> usize {
        self.row(id).map_or(0, |row| row.runs_on(server).count())
    }

    pub fn add(&mut self, id: &str, run: Run) {
        self.rows.entry(id.to_owned()).or_default().runs.push(run);
    }

    pub fn add_failure(&mut self, id: &str, server: Kind) {
        self.rows.entry(id.to_owned()).or_default().failed.push(server);
    }
}
