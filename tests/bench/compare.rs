//! Compares two builds of Oxkeeper that were run alternately, and reports which rows have regressed.
//!
//! A row counts as better or worse only if the difference exceeds the spread between runs of the same build.
//! A single run per build therefore gives no verdict.

use crate::format::{Table, number, percent};
use crate::kind::Kind;
use crate::record::Record;
use crate::stats::spread;
use crate::verdict::{Line, lines};

/// Returns the larger of the two builds' spreads between runs.
fn spread_between_runs(line: &Line) -> Option<f64> {
    let of = |build| spread(&line.run_values(build));
    Some(of(Kind::Previous)?.max(of(Kind::Oxkeeper)?))
}

/// Formats the comparison table and a summary line.
pub fn text(record: &Record) -> String {
    let mut table =
        Table::new(&["row (less is better)", "unit", "before", "now", "ratio", "spread", "verdict"]);
    let mut worse = 0;
    for line in lines(record) {
        let (Some(before), Some(now)) = (line.value(Kind::Previous), line.value(Kind::Oxkeeper)) else {
            continue;
        };
        let spread = spread_between_runs(&line);
        let verdict = match spread {
            None => "needs at least two runs",
            Some(spread) if now > before * (1.0 + spread) => {
                worse += 1;
                "WORSE"
            }
            Some(spread) if now < before * (1.0 - spread) => "better",
            Some(_) => "the same",
        };
        let mut cells = vec![line.row.title.to_owned(), line.row.unit.to_owned()];
        cells.extend([before, now, now / before].map(|value| number(Some(value))));
        cells.extend([percent(spread), verdict.to_owned()]);
        table.push(cells);
    }
    format!("{}{worse} rows are worse than before", table.text())
}
