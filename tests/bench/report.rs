//! Formats a record for the terminal, and as `results.md`.
//!
//! # Invariants
//!
//! * Only a complete run is published, and it replaces the whole page. If the benchmark has gained
//!   measurements since that run, the page names them.
//! * The page contains no host name and no local path.

use std::fmt::Write as _;
use std::path::Path;
use std::{fs, io};

use crate::format::{Table, number, percent, percentiles};
use crate::kind::Kind;
use crate::plot;
use crate::record::{Record, Run};
use crate::results::Plan;
use crate::rows::{Goal, MAIN_ROWS, Row};
use crate::verdict::{Line, Verdict, lines};
use crate::warm::Ending;

pub const RECORD: &str = "tests/bench/results.json";
pub const PAGE: &str = "tests/bench/results.md";
pub const CHART: &str = "docs/images/benchmarks.svg";

const INTRODUCTION: &str = "\
# Benchmarks

`make bench` generates this page. The [README](README.md#what-limits-the-rows) explains what limits each row.

Lower is better in every row, and the ratio is Oxkeeper divided by Java. The two runs behind each figure are in parentheses. Java is
ZooKeeper 3.9, unless two releases were measured, in which case its column names the faster one. The floor is a server that only uses
sockets and the disk. The last three columns give Java / Oxkeeper. CPU seconds per million operations equal microseconds per operation.
See the [method](#method) for what each figure means.
";

pub fn check_complete(plan: &Plan, record: &Record) -> io::Result<()> {
    let missing: Vec<_> =
        plan.missing(record).iter().map(|(row, server)| format!("{} on {}", row.id, server.name())).collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(io::Error::other(format!("runs are missing for {}; repeat the command", missing.join(", "))))
}

/// Writes the record, the page and the chart into the source tree at `root`.
pub fn publish(record: &Record, root: &Path) -> io::Result<()> {
    check_complete(&Plan::PUBLISHED, record)?;
    record.save(&root.join(RECORD))?;
    generate(record, root)
}

/// Writes the page and the chart of a published record.
pub fn generate(record: &Record, root: &Path) -> io::Result<()> {
    fs::write(root.join(PAGE), markdown(record))?;
    fs::write(root.join(CHART), plot::svg(record))?;
    println!("written from {RECORD}: {PAGE}, {CHART}");
    Ok(())
}

/// Formats the goal of a row.
pub fn goal(row: &Row) -> String {
    match row.goal {
        Goal::Comparison => "-".into(),
        Goal::Ratio(1.0) => "≤ Java".into(),
        Goal::Ratio(goal) => format!("≤ {} × Java", (goal * 1000.0).round() / 1000.0),
        Goal::OverFloor(goal) => format!("≤ {goal} × floor"),
        Goal::Absolute(goal) | Goal::Slowdown(goal) => format!("≤ {goal} {}", row.unit),
    }
}

/// Formats a record for the terminal.
pub fn text(record: &Record) -> String {
    let lines = lines(record);
    let parts = [details(&lines).text(), results(&lines).text(), remarks(&lines), summary(&lines)];
    format!("{}\n\n{}", record.conditions.join("\n"), parts.join("\n"))
}

/// Formats a record as `results.md`.
pub fn markdown(record: &Record) -> String {
    let lines = lines(record);
    let summary = summary(&lines);
    let (main, further): (Vec<_>, Vec<_>) =
        lines.into_iter().partition(|line| MAIN_ROWS.contains(&line.row.id));
    let mut page = INTRODUCTION.to_owned();
    for (heading, lines) in [("What a site would notice", main), ("Further rows", further)] {
        let _ = write!(page, "\n## {heading}\n\n{}{}", results(&lines).markdown(), remarks(&lines));
    }
    let dates: Vec<_> = record.dates.iter().map(String::as_str).collect();
    let _ = writeln!(page, "\n## The run\n\n* {summary}\n* Measured on {}", dates.join(" and "));
    for condition in &record.conditions {
        let _ = writeln!(page, "* {condition}");
    }
    page + &later_additions(record) + "\n" + include_str!("method.md")
}

/// Lists the measurements that were added to the benchmark after the run.
fn later_additions(record: &Record) -> String {
    let missing = Plan::PUBLISHED.missing(record);
    let mut text = String::new();
    for server in Kind::ALL {
        let own = missing.iter().filter(|(_, kind)| *kind == server);
        let ids = own.map(|(row, _)| format!("`{}`", row.id)).collect::<Vec<_>>().join(", ");
        if !ids.is_empty() {
            let _ = writeln!(text, "* Added after this run, and not yet measured ({}): {ids}", server.name());
        }
    }
    text
}

fn summary(lines: &[Line]) -> String {
    let with_goal = || lines.iter().filter(|line| !matches!(line.row.goal, Goal::Comparison));
    let count = |wanted: fn(Verdict) -> bool| with_goal().filter(|line| wanted(line.verdict())).count();
    format!(
        "Goals: {} met, {} missed, {} inconclusive, {} not judged for lack of a figure",
        count(|verdict| verdict == Verdict::Met),
        count(|verdict| matches!(verdict, Verdict::Missed(_))),
        count(|verdict| verdict == Verdict::Inconclusive),
        count(|verdict| verdict == Verdict::NotJudged),
    )
}

fn results(lines: &[Line]) -> Table {
    let header = [
        "row",
        "unit",
        "Java",
        "Oxkeeper",
        "floor",
        "ratio",
        "goal",
        "spread",
        "verdict",
        "warm-ups, s",
        "ops/s",
        "p99, µs",
    ];
    let mut table = Table::new(&header);
    for line in lines {
        let mut cells = vec![line.row.title.to_owned(), line.row.unit.to_owned()];
        cells.extend([
            java_figure(line),
            figure(line, Kind::Oxkeeper),
            figure(line, Kind::Floor),
            ratios(line),
        ]);
        cells.extend([goal(line.row), percent(line.spread()), line.verdict().to_string()]);
        cells.push(pair(line, |server| warm_ups(line, server)));
        cells.push(pair(line, |server| number(line.median_of(server, |run| run.rate))));
        cells.push(pair(line, |server| number(line.latency(server).map(|[_, p99, _]| p99))));
        table.push(cells);
    }
    table
}

/// Formats the value of `server`, followed by that of each run.
fn figure(line: &Line, server: Kind) -> String {
    let value = number(line.value(server));
    let runs: Vec<_> = line.run_values(server).into_iter().map(|value| number(Some(value))).collect();
    if runs.len() < 2 { value } else { format!("{value} ({})", runs.join("; ")) }
}

fn java_figure(line: &Line) -> String {
    let figure = figure(line, line.java());
    match line.java() {
        Kind::Java310 => format!("3.10: {figure}"),
        _ if line.value(Kind::Java310).is_some() => format!("3.9: {figure}"),
        _ => figure,
    }
}

/// Formats Oxkeeper's ratio to Java, followed by that to the floor.
fn ratios(line: &Line) -> String {
    let to_java = number(line.ratio_of(Kind::Oxkeeper));
    match (line.value(Kind::Oxkeeper), line.value(Kind::Floor)) {
        (Some(oxkeeper), Some(floor)) => format!("{to_java}; {} × floor", number(Some(oxkeeper / floor))),
        _ => to_java,
    }
}

fn warm_ups(line: &Line, server: Kind) -> String {
    let seconds: Vec<_> =
        line.runs(server).filter_map(|run| Some(run.warm_up?.seconds.to_string())).collect();
    if seconds.is_empty() { "-".into() } else { seconds.join("; ") }
}

fn pair(line: &Line, cell: impl Fn(Kind) -> String) -> String {
    let cells = line.compared().map(cell);
    if cells == ["-", "-"] { "-".into() } else { cells.join(" / ") }
}

/// Lists all figures of every server that has run, for the terminal.
fn details(lines: &[Line]) -> Table {
    let mut table = Table::new(&[
        "row",
        "server",
        "value",
        "spread",
        "ops/s",
        "p50 / p99 / p99.9, µs",
        "system calls",
        "wake-ups",
    ]);
    for line in lines {
        let mut title = line.row.id;
        for server in Kind::ALL.into_iter().filter(|server| line.value(*server).is_some()) {
            let median = |figure: fn(&Run) -> Option<f64>| number(line.median_of(server, figure));
            table.push([
                std::mem::take(&mut title).to_owned(),
                server.name().to_owned(),
                figure(line, server),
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

/// Lists everything that a reader must know to interpret the figures of `lines`.
fn remarks(lines: &[Line]) -> String {
    let mut text = String::new();
    for line in lines {
        let mut remark = |remark: &str| {
            let _ = writeln!(text, "* *{}*: {remark}.", line.row.title);
        };
        for server in Kind::ALL {
            let name = server.name();
            match line.ending(server) {
                None | Some(Ending::Steady) => {}
                Some(Ending::Cold) if server.is_java() => {
                    remark(&format!(
                        "the warm-up reached its limit while a JVM was cold, so {name}'s figures are withheld"
                    ));
                }
                Some(_) => remark(&format!("a warm-up ({name}) reached its limit before it was steady")),
            }
            if line.record.failed.contains(&server) {
                remark(&format!("an attempt ({name}) failed"));
            }
        }
        if line.ratio_of(Kind::Oxkeeper).is_some_and(|ratio| ratio > 1.0) {
            remark("Oxkeeper's figure is above Java's");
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
