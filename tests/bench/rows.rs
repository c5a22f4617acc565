//! Defines the benchmarks. Each one is a *row* of the report, with a name, a unit and a goal.
//!
//! Goals are defined only here. The report and the output of `--list` are generated from this table.

use Goal::{Absolute, Comparison, OverFloor, Ratio, Slowdown};
use Group::{
    Backup, Commands, FixedRate, Flood, Fresh, Greedy, HardDisk, Metrics, Rejoin, Secure, Setup, Standalone,
    Tree, Trio,
};

use crate::kind::Kind;
use crate::stats::Histogram;
use crate::warm::WarmUp;

/// The goal that a row has to meet.
#[derive(Clone, Copy)]
pub enum Goal {
    /// Oxkeeper's value divided by that of the faster release of ZooKeeper must not exceed this.
    Ratio(f64),
    /// Oxkeeper's value divided by the floor's must not exceed this.
    OverFloor(f64),
    /// Oxkeeper's own value must not exceed this.
    Absolute(f64),
    /// Oxkeeper's latency or CPU time with some extra load, divided by that without, must not exceed this.
    Slowdown(f64),
    /// The row only compares the servers, and has no goal.
    Comparison,
}

/// The server setup that a row runs on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Group {
    /// One server with a small tree, shared by all rows of the group.
    Standalone,
    /// A fresh server for each row.
    Fresh,
    /// A server started from a snapshot of the large tree.
    Tree,
    /// Like `Tree`, but the server takes no snapshots. Its metrics are scraped, and then it is backed up
    /// repeatedly. Oxkeeper only.
    Backup,
    /// A fresh server with a keytab and a TLS port.
    Secure,
    /// Like `Secure`, but the server requires authentication and is flooded by unauthenticated clients.
    Flood,
    /// A fresh server on which one client exceeds its limit while others read. Oxkeeper only.
    Greedy,
    /// An ensemble of three servers.
    Trio,
    /// Like `Trio`, but the ensembles of all servers run side by side.
    FixedRate,
    /// Like `FixedRate`, but each member has a simulated hard disk of its own.
    HardDisk,
    /// Like `Trio`, but with another metrics provider than the default.
    Metrics,
    /// Like `Trio`, but with the large tree.
    Rejoin,
    /// Three servers with the configuration that `oxkeeper setup` writes.
    Setup,
    /// Oxkeeper's commands, which reach a server through a relay that counts their round trips.
    Commands,
}

impl Group {
    /// All groups, in the order in which they run.
    pub const ALL: [Self; 14] = [
        Setup, Trio, FixedRate, HardDisk, Metrics, Rejoin, Secure, Flood, Greedy, Tree, Backup, Standalone,
        Fresh, Commands,
    ];

    /// Returns whether all servers run at the same time and take turns, instead of one after another.
    pub fn is_side_by_side(self) -> bool {
        matches!(self, FixedRate | HardDisk | Tree | Standalone)
    }
}

/// When a row runs on a server.
#[derive(Clone, Copy)]
pub enum Need {
    Always,
    OnRequest,
    Never,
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
    /// Whether the row is part of the full run. The others run only if they are named.
    pub is_published: bool,
}

impl Row {
    const fn on_request(self) -> Self {
        Self { is_published: false, ..self }
    }

    pub fn need_for(&self, server: Kind) -> Need {
        match (server, self.group, self.id) {
            (Kind::Oxkeeper, ..) => Need::Always,
            (_, Commands, _) => Need::Never,
            (Kind::Java | Kind::Java310, Backup | Greedy, _) => Need::Never,
            (Kind::Java | Kind::Java310, _, "ready" | "help") => Need::Never,
            // A second JVM in every row would nearly double the duration of a run.
            (Kind::Java310, ..) if self.unit == CPU && matches!(self.goal, Ratio(_)) => Need::Always,
            (Kind::Java310, ..) => Need::OnRequest,
            // These take long on Java, and their goals do not refer to it.
            (Kind::Java, _, "3-handover" | "3-silent" | "flood" | "grown" | "mntr" | "envi") => {
                Need::OnRequest
            }
            (Kind::Java, ..) => Need::Always,
            (Kind::Floor, _, "3-writer" | "3-writer-cpu" | "writer" | "fanout") => Need::Always,
            // The floor has neither elections nor a tree.
            (
                Kind::Floor,
                _,
                "3-kill" | "3-closed" | "3-handover" | "3-silent" | "start" | "rss" | "heap" | "listing",
            ) => Need::Never,
            (Kind::Floor, _, "watches-100" | "watches-10k" | "watches-100k" | "multi-read") => Need::Never,
            (Kind::Previous, ..)
            | (Kind::Floor, Setup | Trio | FixedRate | Standalone | Tree | Greedy, _) => Need::OnRequest,
            (Kind::Floor, ..) => Need::Never,
        }
    }

    /// Returns the multiple of the goal above which the benchmark fails. An absolute goal is a ceiling. The other
    /// goals are aims that some rows miss, and latencies also depend on the host's disk and scheduler.
    pub fn tolerance(&self) -> f64 {
        match self.goal {
            Absolute(_) | Comparison => 1.0,
            Ratio(_) | OverFloor(_) if self.unit != LATENCY => 2.0,
            Ratio(_) | OverFloor(_) | Slowdown(_) => 4.0,
        }
    }
}

const CPU: &str = "CPU s / 10⁶";
const IDLE: &str = "CPU ms / s";
const LATENCY: &str = "µs";

const fn row(group: Group, id: &'static str, title: &'static str, unit: &'static str, goal: Goal) -> Row {
    Row { id, title, unit, goal, group, is_published: true }
}

const fn round_trips(id: &'static str, title: &'static str) -> Row {
    row(Commands, id, title, "times", Absolute(1.0))
}

/// All rows in the order in which they are printed.
pub const ROWS: &[Row] = &[
    row(Setup, "site", "three secured servers: 120 Java clients, 90% reads", CPU, Ratio(0.3)),
    row(Setup, "site-paced", "three secured servers: the same at 2,000/s", CPU, Ratio(0.5)),
    row(Setup, "site-quiet", "three secured servers: the same at 30/s, per member", IDLE, Comparison),
    row(Setup, "site-idle", "three secured servers: idle member with 50 sessions", IDLE, Absolute(10.0)),
    row(Setup, "site-empty", "three secured servers: idle member without sessions", IDLE, Absolute(10.0)),
    row(Setup, "setup-set", "three secured servers: set 100 B, pipelined", CPU, Ratio(0.2)),
    row(Setup, "required-set", "three secured servers: the same with audit.required", CPU, Ratio(1.0)),
    row(Setup, "setup-get", "three secured servers: get 1 KiB, pipelined", CPU, Ratio(0.2)).on_request(),
    row(Trio, "3-writers", "three servers: 16 synchronous writers, set 1 KiB", CPU, Ratio(0.3)),
    row(Trio, "3-calls", "three servers: 16 writers, system calls per set", "calls", Absolute(12.0)),
    row(Trio, "3-wake-ups", "three servers: 16 writers, wake-ups per set", "wake-ups", Absolute(4.0)),
    row(Metrics, "3-prometheus", "three servers: 16 writers, Prometheus", CPU, Comparison).on_request(),
    row(Metrics, "3-null", "three servers: 16 writers, null metrics provider", CPU, Comparison).on_request(),
    row(Trio, "3-set-16", "three servers: 16 sessions × 16 in flight, set 100 B", CPU, Ratio(0.15)),
    row(Trio, "3-writer", "three servers: one synchronous writer, p50", LATENCY, OverFloor(1.2)),
    row(Trio, "3-writer-cpu", "three servers: one synchronous writer, CPU time", CPU, OverFloor(1.5)),
    row(FixedRate, "3-open", "three servers: set 100 B at 500/s, p99", LATENCY, Ratio(0.5)),
    row(Trio, "3-kill", "three servers: next write after leader's kill -9", "ms", Absolute(150.0)),
    row(Trio, "3-closed", "three servers: disconnects per election, 100 clients", "clients", Absolute(0.0)),
    row(Trio, "3-handover", "three servers: write gap at leader's SIGTERM", "ms", Absolute(50.0)),
    row(Trio, "3-silent", "three servers: next write after leader goes silent", "ms", Absolute(2000.0)),
    row(HardDisk, "disk-p50", "three servers on hard disks: set 10 kB, p50", LATENCY, Ratio(1.0)),
    row(HardDisk, "disk-p99", "three servers on hard disks: set 10 kB, p99", LATENCY, Ratio(1.0)),
    row(
        HardDisk,
        "disk-idle",
        "three servers on hard disks: idle member's flushes",
        "per minute",
        Absolute(4.0),
    ),
    row(Rejoin, "3-rejoin", "three servers: rejoin with the large tree", "s", Ratio(0.25)).on_request(),
    row(Standalone, "get", "get 1 KiB, depth 1", CPU, Ratio(1.0 / 3.0)),
    row(Standalone, "get-open", "get 1 KiB at 5,000/s, p99.9", LATENCY, Ratio(1.0 / 3.0)),
    row(Standalone, "get-pipe", "get 1 KiB, pipelined", CPU, Ratio(0.125)),
    row(Standalone, "children", "getChildren of 100, pipelined", CPU, Ratio(0.2)).on_request(),
    row(Standalone, "listing", "list 10,000 unchanged children", CPU, Comparison),
    row(Standalone, "writer", "one synchronous writer, set 100 B", CPU, Ratio(0.5)),
    row(Standalone, "set-open", "set 100 B at 500/s, p99", LATENCY, Ratio(0.5)),
    row(Standalone, "set-pipe", "set 100 B, pipelined", CPU, Ratio(1.0 / 6.0)).on_request(),
    row(Standalone, "create-pipe", "create 100 B, pipelined", CPU, Ratio(1.0 / 6.0)).on_request(),
    row(Standalone, "multi", "multi of 10 sets, pipelined", CPU, Ratio(0.11)),
    row(Standalone, "fanout", "watch fan-out, 1,000 watchers, per event", CPU, Ratio(0.5)),
    row(Standalone, "fanout-burst", "watch fan-out, 10 sets at once", CPU, Ratio(0.3)).on_request(),
    row(Standalone, "churn", "connect and close", CPU, Ratio(0.45)),
    row(Standalone, "watches-100", "reconnect with 100 watches", CPU, Ratio(0.4)),
    row(Standalone, "watches-10k", "reconnect with 10,000 watches", CPU, Ratio(0.4)),
    row(Standalone, "watches-100k", "reconnect with 100,000 watches", CPU, Ratio(0.4)),
    row(Standalone, "multi-read", "multi-read of 100 znodes", CPU, Ratio(0.4)),
    row(Standalone, "set-large", "set 100 kB", CPU, Ratio(0.4)),
    row(Secure, "krb-login", "connect, authenticate with Kerberos and close", CPU, Ratio(0.5)),
    row(Secure, "krb-calls", "system calls per Kerberos connection", "calls", Absolute(70.0)),
    row(Secure, "tls-full", "full TLS 1.3 handshake", CPU, Ratio(0.5)),
    row(Secure, "tls-resumed", "TLS 1.3 handshake of a resuming client", CPU, Ratio(1.0 / 3.0)).on_request(),
    row(Flood, "flood", "get at 2,000/s, p99 during a flood / without", "times", Slowdown(5.0)),
    row(Greedy, "greedy", "get, p99 with a rate-limited 50 kB writer / without", "times", Slowdown(1.3)),
    row(Greedy, "greedy-small", "get, p99 with a rate-limited 1 kB writer / without", "times", Slowdown(1.3)),
    row(Fresh, "ready", "start to READY on an empty directory", "ms", Absolute(50.0)),
    row(Fresh, "help", "oxkeeper --help", "ms", Absolute(10.0)),
    row(Fresh, "idle", "RSS per idle session", "bytes", Absolute(8192.0)),
    row(Fresh, "mntr", "mntr, CPU time with 10,000 sessions / with 10", "times", Slowdown(1.5)),
    row(Fresh, "envi", "envi, CPU time with 10,000 sessions / with 10", "times", Slowdown(1.5)),
    row(Fresh, "grown", "RSS per znode, created by requests", "bytes", Absolute(280.0)),
    row(Tree, "rss", "RSS per znode, loaded from a snapshot", "bytes", Absolute(280.0)),
    row(Tree, "heap", "memory per loaded znode, Java's live heap", "bytes", Ratio(1.0)),
    row(Tree, "start", "start from a snapshot of the large tree", "s", Ratio(1.0 / 6.0)),
    row(Tree, "snap", "set at 500/s during snapshots, p99", LATENCY, Ratio(1.0)),
    row(Tree, "snap-between", "set at 500/s between snapshots, p99", LATENCY, Ratio(1.0)),
    row(Tree, "snap-calm", "p99 during snapshots / p99 between them", "times", Slowdown(2.0)),
    row(Backup, "scrape", "scrape of 1,000 series, large tree", "CPU ms", Absolute(5.0)),
    row(Backup, "backup", "set at 500/s, p99 during a backup / without", "times", Slowdown(2.0)),
    round_trips("du", "du: round trips / bound"),
    round_trips("diff", "diff: round trips / bound"),
    round_trips("acl-audit", "acl audit: round trips / bound"),
    round_trips("acl-apply", "acl apply: round trips / bound"),
    round_trips("prune", "prune: round trips / bound"),
    round_trips("undelete", "undelete: round trips / bound"),
    round_trips("restore", "restore --subtree: round trips / bound"),
    round_trips("ls", "ls -R: round trips / bound"),
    round_trips("set-acl", "setAcl -R: round trips / bound"),
];

/// The rows that a site would notice, with which the page begins.
pub const MAIN_ROWS: [&str; 15] = [
    "site",
    "site-paced",
    "site-quiet",
    "site-idle",
    "3-writer",
    "3-open",
    "disk-p50",
    "disk-p99",
    "disk-idle",
    "3-kill",
    "3-closed",
    "listing",
    "krb-login",
    "heap",
    "start",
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
    /// Voluntary context switches of the servers per operation, or per server and second in the idle rows.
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

    /// Creates the measurement of another row from a `count` that was taken under the same load.
    pub fn derive(&self, count: Option<f64>) -> Self {
        Self { values: count.into_iter().collect(), warm_up: self.warm_up, ..Self::default() }
    }

    /// Replaces the values by the median latency, in µs.
    pub fn with_median_latency(self) -> Self {
        Self { values: self.latency.iter().filter_map(|latency| latency.quantile_us(0.5)).collect(), ..self }
    }
}

/// Returns the 15-byte name of child `i` in the rows that list children.
pub fn child_name(i: usize) -> String {
    format!("child-{i:09}")
}
