//! Formats a record for the terminal, and as `results.md`.
//!
//! # Invariants
//!
//! * Every row of `ROWS` appears on the page, either with the conditions of its measurement or as not measured.
//! * The page contains no host name and no local path.

use std::fmt::Write as _;

use crate::format::{Table, number, percent, percentiles};
use crate::kind::Kind;
use crate::record::{Record, Run};
use crate::rows::{Goal, ROWS, Row};
use crate::verdict::{Line, Verdict, lines};
use crate::warm::Ending;

/// The servers that have a column in the main table.
const COLUMNS: [Kind; 4] = [Kind::Java, Kind::Oxkeeper, Kind::Previous, Kind::Floor];

const INTRODUCTION: &str = "\
# Benchmarks

`make bench` generates this page. The [README](README.md#what-limits-the-rows) explains what limits each row.

Lower is better in every row, and the ratio is Oxkeeper divided by Java. *Previous* is the previous release of Oxkeeper, and the
*floor* is what sockets and the disk alone cost. The first row is the closest to what a Kerberized site runs. See the
[method](#method) for what each figure means.
";

const DETAILS: &str = "
## Throughput, latency and cost per operation

Each figure is the median over the runs. Depending on the row, a latency is the time for one request, one block of pipelined
requests, one whole fan-out, or opening and closing one connection. System calls and wake-ups are per operation, summed over the
servers.

";

const ETCD: &str = "
## Comparison with etcd

These rows also ran on etcd with its default settings, through its gRPC interface. A get is a serializable range request for one
key, and a set is a put. etcd does more for each write, because it keeps earlier revisions in a database on disk. It notices a
lost leader through its election timeout, which is one second by default.
Each row was measured under the conditions that are listed with its results above.

";

/// Formats the goal of a row.
pub fn goal(row: &Row) -> String {
    match row.goal {
        Goal::Ratio(1.0) => "≤ Java".into(),
        Goal::Ratio(goal) => format!("≤ {} × Java", (goal * 1000.0).round() / 1000.0),
        Goal::Absolute(goal) | Goal::Slowdown(goal) => format!("≤ {goal} {}", row.unit),
    }
}

/// Formats a record for the terminal.
pub fn text(record: &Record) -> String {
    let lines = lines(record);
    let parts = [results(&lines).text(), details(&lines).text(), remarks(&lines), summary(&lines)];
    format!("{}\n\n{}", record.conditions().concat().join("\n"), parts.join("\n"))
}

/// Formats a record as `results.md`.
pub fn markdown(record: &Record) -> String {
    let lines = lines(record);
    let mut page = format!("{INTRODUCTION}\n**{}.**\n\n", summary(&lines));
    page += "![ZooKeeper and Oxkeeper in the main rows](../../docs/images/benchmarks.svg)\n";
    // The conditions of the first row come first.
    let mut order: Vec<usize> = Vec::new();
    for line in &lines {
        if !order.contains(&line.record.conditions) {
            order.push(line.record.conditions);
        }
    }
    for (position, index) in order.iter().enumerate() {
        let heading = match order.len() {
            1 => "Results".to_owned(),
            count => format!("Results, part {} of {count}", position + 1),
        };
        let _ = writeln!(page, "\n## {heading}\n");
        for condition in &record.conditions()[*index] {
            let _ = writeln!(page, "* {condition}");
        }
        let mut part = self::lines(record);
        part.retain(|line| line.record.conditions == *index);
        let _ = write!(page, "\n{}{}", results(&part).markdown(), remarks(&part));
    }
    let missing: Vec<_> =
        ROWS.iter().filter(|row| record.row(row.id).is_none()).map(|row| row.title).collect();
    if !missing.is_empty() {
        let _ = writeln!(page, "\nNot measured: {}.", missing.join("; "));
    }
    for (introduction, table) in [(DETAILS, details(&lines)), (ETCD, etcd(&lines))] {
        if !table.is_empty() {
            page += introduction;
            page += &table.markdown();
        }
    }
    page + "\n" + include_str!("method.md")
}

fn summary(lines: &[Line]) -> String {
    let count = |wanted: fn(Verdict) -> bool| lines.iter().filter(|line| wanted(line.verdict())).count();
    format!(
        "Goals: {} met, {} missed, {} inconclusive, {} not judged for lack of a figure",
        count(|verdict| verdict == Verdict::Met),
        count(|verdict| matches!(verdict, Verdict::Missed(_))),
        count(|verdict| verdict == Verdict::Inconclusive),
        count(|verdict| verdict == Verdict::NotJudged),
    )
}

fn results(lines: &[Line]) -> Table {
    let header =
        ["row", "unit", "Java", "Oxkeeper", "previous", "floor", "ratio", "goal", "spread", "verdict"];
    let mut table = Table::new(&header);
    for line in lines {
        let mut cells = vec![line.row.title.to_owned(), line.row.unit.to_owned()];
        cells.extend(COLUMNS.map(|server| number(line.value(server))));
        cells.push(number(line.ratio_of(Kind::Oxkeeper)));
        cells.extend([goal(line.row), percent(line.spread()), line.verdict().to_string()]);
        table.push(cells);
    }
    table
}

/// Lists the runs of the rows that record more than their value.
fn details(lines: &[Line]) -> Table {
    let mut table = Table::new(&[
        "row",
        "server",
        "runs",
        "longest warm-up, s",
        "spread",
        "ops/s",
        "p50 / p99 / p99.9, µs",
        "system calls",
        "wake-ups",
    ]);
    for line in lines {
        let mut title = line.row.title;
        for server in COLUMNS.into_iter().filter(|server| line.latency(*server).is_some()) {
            let warm_up = line.runs(server).filter_map(|run| Some(run.warm_up?.seconds)).max();
            let median = |figure: fn(&Run) -> Option<f64>| number(line.median_of(server, figure));
            table.push([
                std::mem::take(&mut title).to_owned(),
                server.name().to_owned(),
                line.runs(server).count().to_string(),
                warm_up.map_or("-".into(), |seconds| seconds.to_string()),
                percent(line.spread_of(server)),
                median(|run| run.rate),
                percentiles(line.latency(server)),
                median(|run| run.system_calls),
                median(|run| run.wake_ups),
            ]);
        }
    }
    table
}

fn etcd(lines: &[Line]) -> Table {
    let servers = [Kind::Etcd, Kind::Oxkeeper];
    let mut table = Table::new(&["row", "unit", "etcd", "Oxkeeper", "etcd ops/s", "Oxkeeper ops/s"]);
    for line in lines.iter().filter(|line| line.value(Kind::Etcd).is_some()) {
        let mut cells = vec![line.row.title.to_owned(), line.row.unit.to_owned()];
        cells.extend(servers.map(|server| number(line.value(server))));
        cells.extend(servers.map(|server| number(line.median_of(server, |run| run.rate))));
        table.push(cells);
    }
    table
}

/// Lists everything that a reader must know to interpret the figures of `lines`.
fn remarks(lines: &[Line]) -> String {
    let mut text = String::new();
    for line in lines {
        let mut remark = |remark: &str| {
            let _ = writeln!(text, "* *{}*: {remark}.", line.row.title);
        };
        for server in COLUMNS.into_iter().chain([Kind::Etcd]) {
            let name = server.name();
            match line.ending(server) {
                None | Some(Ending::Steady) => {}
                Some(Ending::Cold) if server == Kind::Java => {
                    remark(
                        "the warm-up reached its limit while a JVM was cold, so Java's figures are withheld",
                    );
                }
                Some(_) => remark(&format!("a warm-up ({name}) reached its limit before it was steady")),
            }
            if line.record.failed.contains(&server) {
                remark(&format!("a run ({name}) failed"));
            }
        }
        if line.is_slower_than_java() {
            remark("Oxkeeper's throughput was below Java's");
        }
        if let (Some(floor), Some(oxkeeper)) = (line.value(Kind::Floor), line.value(Kind::Oxkeeper))
            && floor > oxkeeper
            && !matches!(line.row.goal, Goal::Slowdown(_))
        {
            remark("the floor's figure is above Oxkeeper's, so it is not a lower bound here");
        }
    }
    if text.is_empty() { text } else { format!("\n{text}") }
}
