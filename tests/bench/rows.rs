//! Defines the benchmarks. Each one is a *row* of the report, with a name, a unit and a goal.
//!
//! Goals are defined only here. The report and the output of `--list` are generated from this table.

use crate::stats::Histogram;
use crate::warm::WarmUp;

/// The goal that a row has to meet.
#[derive(Clone, Copy)]
pub enum Goal {
    /// Oxkeeper's value divided by Java's must not exceed this.
    Ratio(f64),
    /// Oxkeeper's own value must not exceed this.
    Absolute(f64),
    /// Oxkeeper's latency with some extra load, divided by its latency without, must not exceed this.
    Slowdown(f64),
}

/// The server setup that a row runs on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Group {
    /// One server with a small tree, shared by all rows of the group.
    Main,
    /// All servers run at the same time and take turns receiving load.
    Latency,
    /// Fresh servers, for Oxkeeper's startup time and for the memory use of thousands of idle sessions.
    Idle,
    /// A server started from a snapshot of the large tree.
    Tree,
    /// Like `Tree`, but the server takes no snapshots. Its metrics are scraped, and then it is backed up
    /// repeatedly. Oxkeeper only.
    Backup,
    /// A fresh server in which the large tree is created by requests.
    Grown,
    /// A fresh server with a keytab and a TLS port.
    Secure,
    /// Like `Secure`, but the server requires authentication and is flooded by unauthenticated clients.
    Flood,
    /// A fresh server on which one client exceeds its limit while others read. Oxkeeper only.
    Greedy,
    /// An ensemble of three servers.
    Trio,
    /// Three servers with the configuration that `oxkeeper setup` writes.
    Setup,
}

/// The definition of one benchmark.
pub struct Row {
    /// The name on the command line.
    pub id: &'static str,
    /// The name in the table.
    pub title: &'static str,
    /// Unit of the value that is judged.
    pub unit: &'static str,
    pub goal: Goal,
    /// The server setup that the row runs on.
    pub group: Group,
}

const CPU: &str = "CPU s / 10⁶";

const fn cpu(id: &'static str, title: &'static str, goal: f64) -> Row {
    let goal = Goal::Ratio(goal);
    Row { id, title, unit: CPU, goal, group: Group::Main }
}

const fn secure(id: &'static str, title: &'static str, goal: f64) -> Row {
    let goal = Goal::Ratio(goal);
    Row { id, title, unit: CPU, goal, group: Group::Secure }
}

const fn other(id: &'static str, title: &'static str, unit: &'static str, goal: Goal, group: Group) -> Row {
    Row { id, title, unit, goal, group }
}

const fn trio(id: &'static str, title: &'static str, unit: &'static str, goal: Goal) -> Row {
    Row { id, title, unit, goal, group: Group::Trio }
}

const fn trio_cpu(id: &'static str, title: &'static str, goal: f64) -> Row {
    trio(id, title, CPU, Goal::Ratio(goal))
}

const fn setup(id: &'static str, title: &'static str, goal: f64) -> Row {
    Row { group: Group::Setup, ..cpu(id, title, goal) }
}

/// All rows in the order in which they are printed.
pub const ROWS: &[Row] = &[
    setup("site", "three secured servers: 120 Java clients, 90% reads", 0.25),
    setup("site-paced", "three secured servers: the same at 2,000/s", 1.0),
    other(
        "site-idle",
        "three secured servers: idle, per member",
        "CPU ms / s",
        Goal::Ratio(1.0),
        Group::Setup,
    ),
    trio_cpu("3-writers", "three servers: 16 synchronous writers, set 1 KiB", 0.33),
    trio_cpu("3-set-16", "three servers: 16 sessions × 16 in flight, set 100 B", 0.15),
    cpu("get", "get 1 KiB, depth 1", 1.0 / 3.0),
    cpu("exists", "exists, depth 1", 1.0 / 3.0),
    cpu("children", "getChildren of 100, pipelined", 1.0 / 5.0),
    cpu("get-pipe", "get 1 KiB, pipelined", 1.0 / 8.0),
    cpu("set-pipe", "set 100 B, pipelined", 1.0 / 6.0),
    cpu("create-pipe", "create 100 B, pipelined", 1.0 / 6.0),
    cpu("writer", "one synchronous writer, set 100 B", 1.0 / 2.0),
    cpu("multi", "multi of 10 sets, pipelined", 0.11),
    cpu("fanout", "watch fan-out, 1,000 watchers, per event", 0.3),
    cpu("fanout-burst", "watch fan-out, 10 sets at once, per event", 0.3),
    cpu("churn", "connect and close", 0.4),
    other("get-open", "get 1 KiB at 5,000/s, p99.9", "µs", Goal::Ratio(1.0 / 3.0), Group::Latency),
    other("set-open", "set 100 B at 500/s, p99", "µs", Goal::Ratio(1.0 / 2.0), Group::Latency),
    other("ready", "start to READY on an empty directory", "ms", Goal::Absolute(50.0), Group::Idle),
    other("help", "oxkeeper --help", "ms", Goal::Absolute(10.0), Group::Idle),
    other("idle", "RSS per idle session", "bytes", Goal::Absolute(8192.0), Group::Idle),
    other("start", "start from a snapshot of the large tree", "s", Goal::Ratio(1.0 / 6.0), Group::Tree),
    other("rss", "RSS per znode, loaded from a snapshot", "bytes", Goal::Absolute(280.0), Group::Tree),
    other("heap", "memory per loaded znode, Java's live heap", "bytes", Goal::Ratio(1.0), Group::Tree),
    other("snap", "set at 500/s during snapshots, p99", "µs", Goal::Ratio(1.0), Group::Tree),
    other("snap-between", "set at 500/s between snapshots, p99", "µs", Goal::Ratio(1.0), Group::Tree),
    other("snap-calm", "p99 during snapshots / p99 between them", "times", Goal::Slowdown(2.0), Group::Tree),
    other("scrape", "scrape of 1,000 series, large tree", "CPU ms", Goal::Absolute(5.0), Group::Backup),
    other(
        "backup",
        "set at 500/s, p99 during a backup / without",
        "times",
        Goal::Slowdown(2.0),
        Group::Backup,
    ),
    other("grown", "RSS per znode, created by requests", "bytes", Goal::Absolute(280.0), Group::Grown),
    other(
        "grown-heap",
        "memory per created znode, Java's live heap",
        "bytes",
        Goal::Ratio(1.0),
        Group::Grown,
    ),
    secure("krb-login", "connect, authenticate with Kerberos and close", 0.4),
    secure("tls-full", "full TLS 1.3 handshake", 1.0 / 2.0),
    secure("tls-resumed", "TLS 1.3 handshake of a resuming client", 1.0 / 3.0),
    secure("tls-get", "get 1 KiB through TLS, pipelined", 1.0 / 4.0),
    other(
        "flood",
        "get at 2,000/s, p99 during a flood / without",
        "times",
        Goal::Slowdown(2.0),
        Group::Flood,
    ),
    other(
        "greedy",
        "get, p99 with a rate-limited 50 kB writer / without",
        "times",
        Goal::Slowdown(1.3),
        Group::Greedy,
    ),
    other(
        "greedy-small",
        "get, p99 with a rate-limited 1 kB writer / without",
        "times",
        Goal::Slowdown(1.3),
        Group::Greedy,
    ),
    trio_cpu("3-set", "three servers: set 100 B, pipelined", 1.0 / 5.0),
    trio_cpu("3-create", "three servers: create 100 B, pipelined", 1.0 / 5.0),
    trio("3-sync", "three servers: 16 synchronous sessions, time per set", "µs", Goal::Ratio(1.0 / 2.0)),
    trio("3-writer", "three servers: one synchronous writer, p50", "µs", Goal::Ratio(1.0)),
    trio("3-open", "three servers: set 100 B at 500/s, p99", "µs", Goal::Ratio(1.0 / 2.0)),
    trio("3-kill", "three servers: next write after leader's kill -9", "ms", Goal::Absolute(150.0)),
    trio("3-handover", "three servers: write gap at leader's SIGTERM", "ms", Goal::Absolute(50.0)),
    trio("3-silent", "three servers: next write after leader goes silent", "ms", Goal::Absolute(2000.0)),
    trio("3-closed", "three servers: disconnects per election, 100 clients", "clients", Goal::Absolute(0.0)),
    trio("3-rejoin", "three servers: rejoin with the large tree", "s", Goal::Ratio(1.0 / 4.0)),
    setup("setup-set", "three secured servers: set 100 B, pipelined", 1.0 / 5.0),
    setup("setup-get", "three secured servers: get 1 KiB, pipelined", 1.0 / 5.0),
    setup("required-set", "three secured servers, audit.required: set, pipelined", 1.0),
    setup("required-get", "three secured servers, audit.required: get, pipelined", 1.0),
];

/// The row called `id`.
pub fn find(id: &str) -> Option<&'static Row> {
    ROWS.iter().find(|r| r.id == id)
}

/// The result of one run of one row on one server.
#[derive(Clone, Default)]
pub struct Measurement {
    /// Values in the row's unit, one per window.
    pub values: Vec<f64>,
    /// Operations per second, one per window.
    pub rates: Vec<f64>,
    /// Latencies, if the row records them.
    pub latency: Option<Histogram>,
    /// Voluntary context switches of the servers per operation.
    pub wake_ups: Option<f64>,
    /// System calls of the servers per operation.
    pub system_calls: Option<f64>,
    /// `None` in rows that do not depend on the speed of compiled code, or that time a new process.
    pub warm_up: Option<WarmUp>,
}

impl Measurement {
    /// Creates a measurement with a single value.
    pub fn one(value: f64) -> Self {
        Self { values: vec![value], ..Self::default() }
    }

    /// Creates a measurement whose value is a quantile of `latency`, in µs.
    pub fn quantile(latency: Histogram, quantile: f64) -> Self {
        let values = latency.quantile_us(quantile).into_iter().collect();
        Self { values, latency: Some(latency), ..Self::default() }
    }

    /// Replaces the values by the time per operation, in µs.
    pub fn with_time_per_operation(self) -> Self {
        Self { values: self.rates.iter().map(|rate| 1e6 / rate).collect(), ..self }
    }

    /// Replaces the values by the median latency, in µs.
    pub fn with_median_latency(self) -> Self {
        Self { values: self.latency.iter().filter_map(|latency| latency.quantile_us(0.5)).collect(), ..self }
    }
}

/// Returns the 15-byte name of child `i` in the `getChildren` row.
pub fn child_name(i: usize) -> String {
    format!("child-{i:09}")
}
