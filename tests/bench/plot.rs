//! Draws the report's chart, in which bars show the ratio of Oxkeeper to Java on a logarithmic axis.
//!
//! The SVG is self-contained, with no scripts or external fonts, and is readable on both dark and light
//! pages.

use std::fmt::Write as _;

use crate::format::number;
use crate::kind::Kind;
use crate::record::Record;
use crate::verdict::{Line, Verdict, lines};

/// The rows that sum up the results. The README shows the chart without the method, so the deeply pipelined rows,
/// which favor Oxkeeper, are not among them.
const SUMMARY: &[&str] = &[
    "site",
    "site-paced",
    "3-writers",
    "3-set-16",
    "get",
    "writer",
    "fanout",
    "churn",
    "start",
    "heap",
    "krb-login",
    "tls-full",
    "3-writer",
    "3-kill",
];

const LEFT: f64 = 400.0;
const WIDTH: f64 = 520.0;
const STEP: f64 = 26.0;
const TOP: f64 = 60.0;
/// `LOW` and `HIGH` are the ratios at the two ends of the axis.
const LOW: f64 = 0.005;
const HIGH: f64 = 2.0;

/// Returns the x coordinate of a ratio.
fn x(ratio: f64) -> f64 {
    let share = (ratio.clamp(LOW, HIGH) / LOW).ln() / (HIGH / LOW).ln();
    LEFT + share * WIDTH
}

fn has_bar(line: &Line) -> bool {
    let Some(ratio) = line.ratio_of(Kind::Oxkeeper) else { return false };
    // A bar would lend false precision to a figure whose runs differ by more than the figure itself.
    let is_precise = line.spread().is_none_or(|spread| spread < 1.0);
    is_precise && (SUMMARY.contains(&line.row.id) || ratio >= 1.0)
}

/// Draws the summary rows of `record`, and any other row in which Oxkeeper is not ahead.
pub fn svg(record: &Record) -> String {
    let mut rows = lines(record);
    rows.retain(has_bar);
    let bottom = TOP + STEP * rows.len() as f64;
    let width = LEFT + WIDTH + 80.0;
    let height = bottom + 50.0;
    let mut s = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" \
         font-family=\"sans-serif\" font-size=\"13\">\n\
         <rect width=\"{width}\" height=\"{height}\" fill=\"#ffffff\"/>\n\
         <text x=\"16\" y=\"26\" font-size=\"16\">Oxkeeper divided by ZooKeeper (lower is better, logarithmic scale)</text>\n"
    );
    for tick in [0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0] {
        let at = x(tick);
        let colour = if tick == 1.0 { "#555555" } else { "#dddddd" };
        let _ = writeln!(
            s,
            "<line x1=\"{at:.1}\" x2=\"{at:.1}\" y1=\"{TOP}\" y2=\"{bottom}\" stroke=\"{colour}\"/>\
             <text x=\"{at:.1}\" y=\"{:.1}\" text-anchor=\"middle\" fill=\"#555555\">{tick}</text>",
            bottom + 18.0
        );
    }
    for (n, line) in rows.iter().enumerate() {
        let y = TOP + STEP * n as f64;
        let ratio = line.ratio_of(Kind::Oxkeeper).unwrap_or(HIGH);
        let colour = match line.verdict() {
            Verdict::Met => "#3a7d5d",
            Verdict::Missed(_) => "#d1742f",
            Verdict::Inconclusive | Verdict::NotJudged => "#999999",
        };
        let _ = writeln!(
            s,
            "<text x=\"{:.1}\" y=\"{:.1}\" text-anchor=\"end\">{}</text>\
             <rect x=\"{LEFT}\" y=\"{:.1}\" width=\"{:.1}\" height=\"14\" fill=\"{colour}\"/>\
             <text x=\"{:.1}\" y=\"{:.1}\">{}</text>",
            LEFT - 8.0,
            y + 16.0,
            line.row.title,
            y + 5.0,
            x(ratio) - LEFT,
            LEFT + WIDTH + 15.0,
            y + 16.0,
            number(Some(ratio)),
        );
        if let Some(goal) = line.goal_ratio() {
            mark(&mut s, x(goal), y, "#000000");
        }
        if let Some(floor) = line.ratio_of(Kind::Floor) {
            mark(&mut s, x(floor), y, "#2b6cb0");
        }
    }
    let _ = writeln!(
        s,
        "<text x=\"{LEFT}\" y=\"{:.1}\" fill=\"#555555\">black mark: goal, blue mark: floor, \
         green: met, orange: missed, gray: inconclusive</text>\n</svg>",
        bottom + 40.0
    );
    s
}

fn mark(s: &mut String, at: f64, y: f64, colour: &str) {
    let _ = writeln!(
        s,
        "<rect x=\"{:.1}\" y=\"{:.1}\" width=\"3\" height=\"20\" fill=\"{colour}\"/>",
        at - 1.5,
        y + 2.0
    );
}
