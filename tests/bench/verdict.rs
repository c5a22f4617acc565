//! Judges the measurements of a row against its goal.
//!
//! # Invariants
//!
//! * A verdict depends only on the record and on the goals in `ROWS`.
//! * If a JVM was still cold when a run on Java was measured, none of that release's figures for the row is used.

use std::fmt;

use crate::kind::Kind;
use crate::record::{Record, RowRecord, Run};
use crate::rows::{Goal, ROWS, Row};
use crate::stats::{LEAST_SLOWDOWN, median, spread};
use crate::warm::Ending;

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Verdict {
    Met,
    /// The result is this multiple of the goal.
    Missed(f64),
    Inconclusive,
    /// The row has no goal, or a figure that the goal refers to is missing.
    NotJudged,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Met => f.write_str("met"),
            Self::Missed(factor) => write!(f, "missed by {factor:.2} ×"),
            Self::Inconclusive => f.write_str("inconclusive"),
            Self::NotJudged => f.write_str("-"),
        }
    }
}

/// Why a row makes the benchmark fail.
#[derive(Clone, Copy, PartialEq, Debug, thiserror::Error)]
pub enum Defect {
    #[error("an attempt on Oxkeeper failed")]
    Failed,
    #[error("a figure is missing, because a JVM stayed cold or perf could not count system calls")]
    NoFigure,
    #[error("its result is at least {0:.2} times its goal")]
    TooHigh(f64),
}

/// A row with its measurements.
pub struct Line<'a> {
    pub row: &'static Row,
    pub record: &'a RowRecord,
}

/// Returns the rows that `record` has, in the order of `ROWS`.
pub fn lines(record: &Record) -> Vec<Line<'_>> {
    ROWS.iter().filter_map(|row| Some(Line { row, record: record.row(row.id)? })).collect()
}

impl Line<'_> {
    /// Returns the worst way in which a warm-up of `server` ended.
    pub fn ending(&self, server: Kind) -> Option<Ending> {
        self.record.runs_on(server).filter_map(|run| Some(run.warm_up?.ending)).max()
    }

    /// Returns the runs on `server` that may be shown.
    pub fn runs(&self, server: Kind) -> impl Iterator<Item = &Run> {
        let is_cold = server.is_java() && self.ending(server) == Some(Ending::Cold);
        self.record.runs_on(server).filter(move |_| !is_cold)
    }

    fn values(&self, server: Kind) -> Vec<f64> {
        self.runs(server).flat_map(|run| run.values.iter().copied()).collect()
    }

    /// Returns the median of the windows of all runs.
    pub fn value(&self, server: Kind) -> Option<f64> {
        median(&self.values(server))
    }

    /// Returns the median of each run.
    pub fn run_values(&self, server: Kind) -> Vec<f64> {
        self.runs(server).filter_map(|run| median(&run.values)).collect()
    }

    /// Returns the median of a figure that each run has once.
    pub fn median_of(&self, server: Kind, figure: impl Fn(&Run) -> Option<f64>) -> Option<f64> {
        median(&self.runs(server).filter_map(figure).collect::<Vec<_>>())
    }

    /// Returns the median of each percentile over the runs. A row whose value is a percentile has one value
    /// per run, so both are the same figure.
    pub fn latency(&self, server: Kind) -> Option<[f64; 3]> {
        let [p50, p99, p999] = [0, 1, 2].map(|n| self.median_of(server, |run| Some(run.latency?[n])));
        Some([p50?, p99?, p999?])
    }

    /// Returns the release of ZooKeeper with the lower value.
    pub fn java(&self) -> Kind {
        let values = Kind::JAVA.into_iter().filter_map(|release| Some((release, self.value(release)?)));
        values.min_by(|a, b| a.1.total_cmp(&b.1)).map_or(Kind::Java, |(release, _)| release)
    }

    /// Returns the servers that the page shows side by side.
    pub fn compared(&self) -> [Kind; 2] {
        [self.java(), Kind::Oxkeeper]
    }

    /// Returns the value of `server` divided by Java's. A slowdown has no ratio, because each server's is
    /// relative to a different baseline.
    pub fn ratio_of(&self, server: Kind) -> Option<f64> {
        if matches!(self.row.goal, Goal::Slowdown(_)) {
            return None;
        }
        Some(self.value(server)? / self.value(self.java())?).filter(|ratio| ratio.is_finite())
    }

    pub fn spread_of(&self, server: Kind) -> Option<f64> {
        spread(&self.values(server))
    }

    /// Returns the servers whose figures the goal refers to.
    fn judged(&self) -> impl Iterator<Item = Kind> {
        let baseline = match self.row.goal {
            Goal::Ratio(_) | Goal::Comparison => Some(self.java()),
            Goal::OverFloor(_) => Some(Kind::Floor),
            Goal::Absolute(_) | Goal::Slowdown(_) => None,
        };
        baseline.into_iter().chain([Kind::Oxkeeper])
    }

    /// Returns the largest spread among the judged servers, or `None` if one of them has a single value.
    pub fn spread(&self) -> Option<f64> {
        self.judged().try_fold(0.0, |largest: f64, server| Some(largest.max(self.spread_of(server)?)))
    }

    /// Returns a `value` of Oxkeeper as a multiple of its goal.
    fn excess(&self, value: Option<f64>) -> Option<f64> {
        match self.row.goal {
            Goal::Comparison => None,
            Goal::Ratio(goal) => Some(value? / self.value(self.java())? / goal),
            Goal::OverFloor(goal) => Some(value? / self.value(Kind::Floor)? / goal),
            // A goal of zero cannot be a divisor, so 1 is added. A single higher value misses that goal.
            Goal::Absolute(0.0) => Some(1.0 + self.values(Kind::Oxkeeper).into_iter().reduce(f64::max)?),
            Goal::Absolute(goal) | Goal::Slowdown(goal) => Some(value? / goal),
        }
    }

    /// Judges the best run, so that one disturbed run fails nothing and a large spread excuses nothing.
    pub fn defect(&self) -> Option<Defect> {
        if self.record.failed.contains(&Kind::Oxkeeper) {
            return Some(Defect::Failed);
        }
        if self.judged().any(|server| self.value(server).is_none()) {
            return Some(Defect::NoFigure);
        }
        let best = self.run_values(Kind::Oxkeeper).into_iter().reduce(f64::min);
        self.excess(best).filter(|excess| *excess > self.row.tolerance()).map(Defect::TooHigh)
    }

    pub fn verdict(&self) -> Verdict {
        let Some(excess) = self.excess(self.value(Kind::Oxkeeper)) else { return Verdict::NotJudged };
        // The share by which the larger of the result and the goal exceeds the smaller.
        let margin = excess.max(1.0 / excess) - 1.0;
        let is_exact = matches!(self.row.goal, Goal::Absolute(0.0));
        // A figure whose runs differ by more than the figure itself supports no verdict, whatever the margin.
        let is_noisy = !is_exact && self.spread().is_none_or(|spread| spread > margin.min(1.0));
        // The windows of one process agree far better than two processes do, above all for a JVM.
        let is_unrepeated = self.judged().any(|server| self.runs(server).count() < 2);
        // The slower release of ZooKeeper might have been the faster one without its trouble.
        let releases = Kind::JAVA.into_iter().filter(|_| matches!(self.row.goal, Goal::Ratio(_)));
        let involved: Vec<_> = self.judged().chain(releases).collect();
        let is_unsteady = involved.iter().any(|server| self.ending(*server) > Some(Ending::Steady));
        let has_failed = involved.iter().any(|server| self.record.failed.contains(server));
        let has_disturbed_baseline = matches!(self.row.goal, Goal::Slowdown(_))
            && self.value(Kind::Oxkeeper).is_some_and(|slowdown| slowdown < LEAST_SLOWDOWN);
        if is_noisy || is_unrepeated || is_unsteady || has_failed || has_disturbed_baseline {
            Verdict::Inconclusive
        } else if excess <= 1.0 {
            Verdict::Met
        } else {
            Verdict::Missed(excess)
        }
    }

    /// Returns whether Oxkeeper's throughput is below Java's by more than the spread.
    pub fn is_slower_than_java(&self) -> bool {
        let [Some(java), Some(oxkeeper)] =
            self.compared().map(|server| self.median_of(server, |run| run.rate))
        else {
            return false;
        };
        oxkeeper < java * (1.0 - self.spread().unwrap_or(0.0))
    }
}
