//! Compares two builds of Oxkeeper that were run alternately, and reports which rows have regressed.
//!
//! A row counts as better or worse only if the difference exceeds the spread between runs of the same build.
//! A single run per build therefore gives no verdict.

use std::fmt::Write as _;

use crate::Results;
use crate::report::number;
use crate::rows::{Measurement, ROWS, Row};
use crate::servers::Kind;
use crate::stats::{median, spread};

/// The results of both builds for one row.
struct Line {
    row: &'static Row,
    before: f64,
    now: f64,
    spread: f64,
}

impl Line {
    fn new(row: &'static Row, results: &Results) -> Option<Line> {
        let of = |kind| {
            median(&results.runs(row.id, kind).iter().flat_map(|s| s.values.clone()).collect::<Vec<_>>())
        };
        let among = |kind| {
            let runs = results.runs(row.id, kind).iter();
            spread(&runs.filter_map(|seen: &Measurement| median(&seen.values)).collect::<Vec<_>>())
                .unwrap_or(f64::INFINITY)
        };
        let spread = among(Kind::Before).max(among(Kind::Oxkeeper));
        Some(Line { row, before: of(Kind::Before)?, now: of(Kind::Oxkeeper)?, spread })
    }

    fn verdict(&self) -> &'static str {
        let ratio = self.now / self.before;
        match ratio {
            _ if self.spread.is_infinite() => "needs at least two runs",
            _ if ratio > 1.0 + self.spread => "WORSE",
            _ if ratio < 1.0 - self.spread => "better",
            _ => "the same",
        }
    }
}

/// Formats the comparison table and a summary line.
pub fn text(results: &Results) -> String {
    let lines: Vec<Line> = ROWS.iter().filter_map(|row| Line::new(row, results)).collect();
    let mut text = format!(
        "{:<48} {:<14} {:>9} {:>9} {:>6} {:>7}  verdict\n",
        "row (less is better)", "unit", "before", "now", "ratio", "spread"
    );
    for line in &lines {
        let _ = writeln!(
            text,
            "{:<48} {:<14} {:>9} {:>9} {:>6.2} {:>5.0} %  {}",
            line.row.title,
            line.row.unit,
            number(Some(line.before)),
            number(Some(line.now)),
            line.now / line.before,
            line.spread * 100.0,
            line.verdict()
        );
    }
    let worse = lines.iter().filter(|line| line.verdict() == "WORSE").count();
    let _ = write!(text, "{worse} of {} rows are worse than before", lines.len());
    for failure in &results.failures {
        let _ = write!(text, "\nFAILED {failure}");
    }
    text
}
