//! Draws the README's chart: pairs of bars for ZooKeeper and Oxkeeper, each on a linear scale from zero.
//!
//! The SVG is self-contained, with no scripts or external fonts, and is readable on both dark and light
//! pages.

use std::fmt::Write as _;

use crate::format::number;
use crate::kind::Kind;
use crate::record::Record;
use crate::verdict::lines;

/// The id, title and unit of each row in the chart. The README shows it without the method, so it omits the
/// pipelined rows, which favor Oxkeeper, and includes the latency that the disk determines for both servers.
///
/// CPU seconds per million requests are microseconds per request.
const PAIRS: [(&str, &str, &str); 5] = [
    ("site", "CPU time per request: Kerberos and TLS, 90% reads, at full speed", "µs"),
    ("site-paced", "CPU time per request: the same at 2,000 requests per second", "µs"),
    ("3-writers", "CPU time per write: 16 synchronous writers", "µs"),
    ("heap", "Memory per small znode on one server: Java's live heap, Oxkeeper's resident memory", "bytes"),
    ("3-open", "Write latency, 99th percentile: 500 writes per second", "µs"),
];

const TOP: usize = 64;
const PAIR_HEIGHT: usize = 78;
const LEFT: f64 = 104.0;
const LONGEST_BAR: f64 = 520.0;

/// Draws those of the [`PAIRS`] for which `record` has the figures of both servers.
pub fn svg(record: &Record) -> String {
    let measured = lines(record);
    let mut body = String::new();
    let mut y = TOP;
    for (id, title, unit) in PAIRS {
        let Some(line) = measured.iter().find(|line| line.row.id == id) else { continue };
        let Some(java) = line.value(line.java()) else { continue };
        let Some(oxkeeper) = line.value(Kind::Oxkeeper) else { continue };
        let _ = writeln!(body, "<text x=\"16\" y=\"{y}\">{title}</text>");
        let bars = [("ZooKeeper", "#9aa3ad", java, y + 9), ("Oxkeeper", "#2f7d5b", oxkeeper, y + 30)];
        for (name, color, value, top) in bars {
            let length = (value / java.max(oxkeeper) * LONGEST_BAR).floor();
            let end = LEFT + length + 8.0;
            let baseline = top + 14;
            let figure = number(Some(value));
            let _ = writeln!(
                body,
                "<text x=\"16\" y=\"{baseline}\" fill=\"#555555\">{name}</text>\
                 <rect x=\"{LEFT}\" y=\"{top}\" width=\"{length}\" height=\"18\" fill=\"{color}\"/>\
                 <text x=\"{end}\" y=\"{baseline}\">{figure} {unit}</text>"
            );
        }
        y += PAIR_HEIGHT;
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 720 {y}\" width=\"720\" \
         font-family=\"sans-serif\" font-size=\"14\">\n\
         <rect width=\"720\" height=\"{y}\" fill=\"#ffffff\"/>\n\
         <text x=\"16\" y=\"30\" font-size=\"17\" font-weight=\"bold\">\
         An ensemble of three members (shorter is better)</text>\n\
         {body}</svg>\n"
    )
}
