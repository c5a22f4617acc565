//! Judges the results against their targets, and formats them for the terminal and as Markdown.
//!
//! # Invariants
//!
//! * A verdict is computed only from the measurements and the targets in `ROWS`.
//! * The report contains no host name and no local path.

use std::fmt::Write as _;
use std::time::Duration;

use crate::Results;
use crate::alone;
use crate::procfs::Machine;
use crate::rows::{Measurement, ROWS, Row, Target};
use crate::servers::{JVM, Kind, Programs};
use crate::stats::{Histogram, is_noise, median, spread};

/// A row with the median result of each server.
pub struct Line {
    pub row: &'static Row,
    /// Median of Java's windows.
    pub java: Option<f64>,
    /// Median of Oxkeeper's windows.
    pub oxkeeper: Option<f64>,
    /// Median of the floor's windows.
    pub floor: Option<f64>,
    etcd: Option<f64>,
    etcd_rate: Option<f64>,
    /// Relative spread between the Java runs.
    pub spread: Option<f64>,
    /// Whether the runs are too noisy to show that the target is met.
    is_noise: bool,
    rates: [Option<f64>; 3],
    rate_spread: Option<f64>,
    latency: [Histogram; 3],
}

/// Information about the benchmark run itself.
pub struct RunInfo {
    /// Whether this was a `--quick` run, with shorter windows and fewer repetitions.
    pub quick: bool,
    /// Number of leaves in the large tree.
    pub leaves: u64,
    /// Total duration of the run.
    pub took: Duration,
    /// The name and version of etcd, if it ran.
    pub etcd: Option<String>,
}

/// A finished comparison.
pub struct Report {
    /// All rows that were measured.
    pub lines: Vec<Line>,
    head: Vec<String>,
    etcd: Option<String>,
    failures: Vec<String>,
}

/// The kinds in the order of the columns.
const KINDS: [Kind; 3] = [Kind::Java, Kind::Oxkeeper, Kind::Floor];

/// Formats the target of a row.
pub fn target(row: &Row) -> String {
    match row.target {
        Target::Ratio(t) if t < 1.0 => format!("<= {t:.3} x Java"),
        Target::Ratio(_) => "<= Java".into(),
        Target::Absolute(t) | Target::Slowdown(t) => format!("<= {t} {}", row.unit),
    }
}

/// Prints a progress line with the result of one run.
pub fn progress(id: &'static str, kind: Kind, seen: &Measurement) {
    let Some(row) = crate::rows::find(id) else { return };
    let value = number(median(&seen.values));
    let rate = median(&seen.rates).map_or(String::new(), |r| format!("{}/s", number(Some(r))));
    let latency = seen.latency.as_ref().map_or(String::new(), latency_text);
    println!("  {:<10} {:<52} {value:>9} {:<12} {rate:>12} {latency}", kind.name(), row.title, row.unit);
}

fn latency_text(h: &Histogram) -> String {
    match (h.quantile_us(0.5), h.quantile_us(0.99), h.quantile_us(0.999)) {
        (Some(a), Some(b), Some(c)) => {
            format!("{} / {} / {}", number(Some(a)), number(Some(b)), number(Some(c)))
        }
        _ => String::new(),
    }
}

/// Formats a number with three significant digits, or as an integer with thousands separators from 1,000
/// upwards.
pub fn number(value: Option<f64>) -> String {
    let Some(v) = value else { return "-".into() };
    if v >= 1000.0 {
        let mut digits = format!("{v:.0}");
        let mut at = digits.len();
        while at > 3 {
            at -= 3;
            digits.insert(at, ',');
        }
        return digits;
    }
    match v {
        v if v >= 100.0 => format!("{v:.0}"),
        v if v >= 10.0 => format!("{v:.1}"),
        v if v >= 1.0 => format!("{v:.2}"),
        v => format!("{v:.3}"),
    }
}

impl Line {
    fn new(row: &'static Row, results: &Results) -> Option<Self> {
        let all =
            |kind| -> Vec<f64> { results.runs(row.id, kind).iter().flat_map(|s| s.values.clone()).collect() };
        let rates =
            |kind| -> Vec<f64> { results.runs(row.id, kind).iter().flat_map(|s| s.rates.clone()).collect() };
        let per_run = |pick: fn(&Measurement) -> &Vec<f64>| -> Vec<f64> {
            results.runs(row.id, Kind::Java).iter().filter_map(|s| median(pick(s))).collect()
        };
        let merged = |kind| {
            let mut h = Histogram::default();
            for seen in results.runs(row.id, kind) {
                if let Some(l) = &seen.latency {
                    h.merge(l);
                }
            }
            h
        };
        let line = Self {
            row,
            java: median(&all(Kind::Java)),
            oxkeeper: median(&all(Kind::Oxkeeper)),
            floor: median(&all(Kind::Floor)),
            etcd: median(&all(Kind::Etcd)),
            etcd_rate: median(&rates(Kind::Etcd)),
            spread: spread(&per_run(|s| &s.values)),
            is_noise: matches!(row.target, Target::Slowdown(t) if is_noise(&all(Kind::Oxkeeper), t)),
            rates: KINDS.map(|k| median(&rates(k))),
            rate_spread: spread(&per_run(|s| &s.rates)),
            latency: KINDS.map(merged),
        };
        let empty = [line.java, line.oxkeeper, line.floor, line.etcd].iter().all(Option::is_none);
        (!empty).then_some(line)
    }

    /// Returns Oxkeeper's value divided by Java's.
    pub fn ratio(&self) -> Option<f64> {
        Some(self.oxkeeper? / self.java?)
    }

    /// The target on the scale of [`Line::ratio`].
    pub fn target_ratio(&self) -> Option<f64> {
        match self.row.target {
            Target::Ratio(t) => Some(t),
            Target::Absolute(t) | Target::Slowdown(t) => Some(t / self.java?),
        }
    }

    /// Returns the result as a multiple of its target. The target is missed if this exceeds 1.
    fn excess(&self) -> Option<f64> {
        match self.row.target {
            Target::Ratio(t) => Some(self.ratio()? / t),
            // A target of zero cannot be a divisor. Adding 1 makes 0 meet the target and any higher value
            // miss it.
            Target::Absolute(0.0) => Some(1.0 + self.oxkeeper?),
            Target::Absolute(t) | Target::Slowdown(t) => Some(self.oxkeeper? / t),
        }
    }

    pub fn is_met(&self) -> bool {
        !self.is_noise && self.excess().is_some_and(|x| x <= 1.0)
    }

    fn verdict(&self) -> String {
        match self.excess() {
            Some(_) if self.is_met() => "met".into(),
            Some(x) if x <= 1.0 => "inconclusive".into(),
            Some(x) => format!("missed by {x:.2} x"),
            None => "-".into(),
        }
    }

    /// Judges the throughput. Oxkeeper's may be below Java's by at most the spread between the Java runs.
    fn rate_verdict(&self) -> String {
        let [Some(java), Some(ox), _] = self.rates else { return "-".into() };
        let allowed = java * (1.0 - self.rate_spread.unwrap_or(0.0));
        if ox >= allowed { "met".into() } else { format!("missed by {:.2} x", java / ox) }
    }
}

impl Report {
    /// Judges everything that was measured.
    pub fn new(programs: &Programs, facts: &RunInfo, results: &Results) -> Self {
        let machine = Machine::read(&programs.base);
        let minutes = facts.took.as_secs_f64() / 60.0;
        let head = vec![
            format!("Machine: {}, {}, Linux {}", machine.cpu, machine.memory, machine.kernel),
            format!("Data directories: {}, every commit synced", machine.filesystem),
            format!("{} on {}, {}", programs.java_version, java(), JVM.join(" ")),
            format!("Oxkeeper {}", env!("CARGO_PKG_VERSION")),
            format!("Large tree: {} leaf znodes", number(Some(facts.leaves as f64))),
            format!(
                "{} run of {minutes:.1} minutes; the load generator and the servers share the cores",
                if facts.quick { "Quick" } else { "Full" }
            ),
            if alone::realtime_permitted() {
                "Latency rows: the generator and the server run in the real-time scheduling class, and processors are kept from sleeping"
            } else {
                "Latency rows: normal scheduling class, so other processes on the machine affect the results"
            }
            .to_owned(),
        ];
        let lines = ROWS.iter().filter_map(|row| Line::new(row, results)).collect();
        Self { lines, head, etcd: facts.etcd.clone(), failures: results.failures.clone() }
    }

    fn summary(&self) -> String {
        let judged: Vec<f64> = self.lines.iter().filter_map(Line::excess).collect();
        let met = self.lines.iter().filter(|line| line.is_met()).count();
        let rates: Vec<String> = self.lines.iter().map(Line::rate_verdict).collect();
        let slow = rates.iter().filter(|v| v.starts_with("missed")).count();
        format!(
            "{met} of {} targets met; throughput below Java's in {slow} rows; {} measurements failed",
            judged.len(),
            self.failures.len()
        )
    }

    /// Plain text for the terminal.
    pub fn text(&self) -> String {
        let mut t = self.head.join("\n");
        t.push('\n');
        let _ = writeln!(
            t,
            "\n{:<52} {:<14} {:>9} {:>9} {:>9} {:>7} {:<16} {:<16} {:>6}  throughput",
            "row", "unit", "Java", "Oxkeeper", "floor", "ratio", "target", "verdict", "A/A"
        );
        for l in &self.lines {
            let _ = writeln!(
                t,
                "{:<52} {:<14} {:>9} {:>9} {:>9} {:>7} {:<16} {:<16} {:>6}  {}",
                l.row.title,
                l.row.unit,
                number(l.java),
                number(l.oxkeeper),
                number(l.floor),
                number(l.ratio()),
                target(l.row),
                l.verdict(),
                percent(l.spread),
                if l.row.throughput { l.rate_verdict() } else { String::new() },
            );
        }
        t.push_str(&self.summary());
        t.push('\n');
        t.push_str(&self.floor_faults());
        t.push_str(&self.etcd_section());
        for failure in &self.failures {
            let _ = write!(t, "\nFAILED {failure}");
        }
        t
    }

    /// Formats the report as the Markdown page in `docs/`.
    pub fn markdown(&self) -> String {
        let mut m = String::from(
            "# Benchmarks\n\n`make bench` generates this page. [Performance](performance.md) explains what limits each row.\n\n",
        );
        for line in &self.head {
            let _ = writeln!(m, "* {line}");
        }
        let _ = writeln!(
            m,
            "\n**{}.**\n\nLower is better in every row, and the ratio is Oxkeeper divided by Java. The [method](#method) is described below.\n\n![Ratio of Oxkeeper to Java for each row](benchmarks.svg)\n",
            self.summary()
        );
        m.push_str(
            "| row | unit | Java | Oxkeeper | echo floor | ratio | target | verdict | A/A spread |\n\
             |---|---|---:|---:|---:|---:|---|---|---:|\n",
        );
        for l in &self.lines {
            let _ = writeln!(
                m,
                "| {} | {} | {} | {} | {} | {} | {} | {} | {} |",
                l.row.title,
                l.row.unit,
                number(l.java),
                number(l.oxkeeper),
                number(l.floor),
                number(l.ratio()),
                target(l.row).replace("<=", "≤").replace(" x ", " × "),
                l.verdict().replace(" x", " ×"),
                percent(l.spread),
            );
        }
        m.push_str(&self.floor_faults());
        m.push_str("\n## Throughput and latency\n\n");
        m.push_str(
            "Throughput is in operations per second, and latency is p50 / p99 / p99.9 in µs. Depending\n\
             on the row, a latency is the time for one request (depth 1), one block of requests (pipelined),\n\
             one whole fan-out, or opening and closing one connection.\n\n\
             | row | Java ops/s | Oxkeeper ops/s | floor ops/s | verdict | Java µs | Oxkeeper µs | floor µs |\n\
             |---|---:|---:|---:|---|---|---|---|\n",
        );
        for l in self.lines.iter().filter(|l| l.latency.iter().any(|h| h.len() > 0)) {
            let [java, ox, floor] = l.rates.map(number);
            let [lj, lo, lf] = [0, 1, 2].map(|i| l.latency.get(i).map_or(String::new(), latency_text));
            let verdict = l.rate_verdict().replace(" x", " ×");
            let title = l.row.title;
            let _ = writeln!(m, "| {title} | {java} | {ox} | {floor} | {verdict} | {lj} | {lo} | {lf} |");
        }
        m.push_str(&self.etcd_section());
        for failure in &self.failures {
            let _ = writeln!(m, "\nNot measured: {failure}");
        }
        m.push_str(NOTES);
        m
    }

    /// Names the rows in which the echo floor is not a lower bound, so that no reader takes it for one.
    fn floor_faults(&self) -> String {
        let is_above = |line: &&Line| match (line.floor, line.oxkeeper) {
            (Some(floor), Some(oxkeeper)) => floor > oxkeeper * (1.0 + line.spread.unwrap_or(0.0)),
            _ => false,
        };
        let titles: Vec<_> = self.lines.iter().filter(is_above).map(|line| line.row.title).collect();
        if titles.is_empty() {
            return String::new();
        }
        format!(
            "\nIn the following rows the echo floor is not a lower bound, because it exceeded Oxkeeper's \
             result by more than the A/A spread: {}.\n",
            titles.join("; ")
        )
    }

    fn etcd_section(&self) -> String {
        let Some(version) = &self.etcd else { return String::new() };
        let mut text = format!(
            "\n## Comparison with etcd\n\n\
             These rows also ran on {version} with its default settings, through its gRPC interface. A get is a \
             serializable range request for one key, and a set is a put. etcd does more for each write, because it \
             keeps earlier revisions in a database on disk. It notices a lost leader through its election timeout, \
             which is one second by default.\n\n\
             | row | unit | Java | etcd | Oxkeeper | Java ops/s | etcd ops/s | Oxkeeper ops/s |\n\
             |---|---|---:|---:|---:|---:|---:|---:|\n"
        );
        for line in self.lines.iter().filter(|line| line.etcd.is_some()) {
            let [java_rate, oxkeeper_rate, _] = line.rates;
            let etcd_rate = line.etcd_rate.filter(|_| oxkeeper_rate.is_some());
            let cells =
                [line.java, line.etcd, line.oxkeeper, java_rate, etcd_rate, oxkeeper_rate].map(number);
            let _ = writeln!(text, "| {} | {} | {} |", line.row.title, line.row.unit, cells.join(" | "));
        }
        text
    }
}

const NOTES: &str = "
## Method

* **CPU** is the time that the kernel accounts to the server process, in seconds per million operations. For Java it includes garbage
  collection and compilation. In the fan-out rows an operation is one event, and in the multi row it is one multi.
* **The echo floor** is a minimal server that sends canned replies of the right size, and appends writes to a file through Oxkeeper's own disk
  code before it answers them. It has no tree, sessions or checks, so it shows what sockets and syncs cost on this machine. It has a single
  thread, so it is a lower bound for CPU time and latency but not an upper bound for throughput.
* **The A/A spread** estimates the noise. It is (max - min) / median over the runs of Java alone.
* **Inconclusive** rows do not count as met. They compare a latency with and without some extra load, and either the load appeared to lower the
  latency by more than a tenth, or only some of the runs met the target.
* **Three servers** form an ensemble on this one machine, over loopback and with all data on one disk. CPU is the sum of the three processes.
  Sessions are spread over all members, except that the single writer and the fixed-rate row use a follower.
* **Three secured servers** use the files that `oxkeeper setup` writes: Kerberos and TLS for clients and between members, the audit log,
  metrics and policies. Paths and ports differ, the members share the name `localhost`, the admin server is off, and a plaintext port is open
  for `srvr`. Six sessions keep 400 requests in flight, in blocks of 100. Java gets the same file and uses Netty. It ignores the keys that only
  Oxkeeper has, so it checks no policies and does not sync its audit log, even with `audit.required`.
* **Loss of the leader** is measured by a client that retries immediately, trying the other members one after
  another. The write gap is the longest time between two acknowledged writes.
  A silent leader is one that has been
  stopped with SIGSTOP, with `tickTime=2000` and `syncLimit=10`. The disconnects row counts how many of 100 idle connections to the followers
  are closed when the leader is killed.
* **Rejoin** is the time from starting a follower that has missed 2,000 sets until it follows the leader.
* **RSS per znode** is the resident memory with the large tree, minus that of an empty server, divided by the number of leaf znodes.
* **Start to READY** is the time from starting the process until it notifies systemd.
* **A scrape** is one compressed Prometheus request on a new connection.

In the source tree, `tests/bench/README.md` describes how the load of the other rows is generated.
";

fn percent(share: Option<f64>) -> String {
    share.map_or("-".into(), |s| format!("{:.0} %", s * 100.0))
}

fn java() -> String {
    let output = std::process::Command::new("java").arg("-version").output();
    let text = output.map(|o| String::from_utf8_lossy(&o.stderr).into_owned()).unwrap_or_default();
    text.lines().next().unwrap_or("unknown Java").replace('"', "")
}
