//! The entry point of `make bench`, which compares Java ZooKeeper, Oxkeeper and a minimal echo server.
//!
//! The servers run one at a time in alternation (A B A B). For the latency rows, they all run at once and
//! take turns receiving load. Every server gets a fresh directory on the same file system, the same
//! settings with real syncing, and the same load generator. `method.md` describes the figures.
//!
//! # Invariants
//!
//! * A row that could not be measured is reported as failed, never omitted. The only exception is Java in
//!   the flood row, which has no goal that refers to Java.
//! * Only a full run publishes its results, unless `--write` or `--append` is given.

mod alone;
mod arrival;
mod big;
mod compare;
mod crowd;
mod etcd;
mod floor;
mod format;
mod fresh;
mod greedy;
mod hiccup;
mod kind;
mod load;
mod multiplex;
mod open;
mod perf;
mod plot;
mod procfs;
mod record;
mod report;
mod rows;
mod scenes;
mod scrape;
mod secure;
mod seed;
mod servers;
mod session;
mod stats;
#[path = "../support/mod.rs"]
mod support;
mod syscalls;
mod tree;
mod trio;
mod turns;
mod verdict;
mod warm;
mod wire;

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use format::{number, percentiles};
use record::{Conditions, Merge, Record, Run};
use rows::{Group, Measurement, ROWS};
use scenes::Scale;
use servers::{Kind, Programs};
use warm::{Ending, Times};

const HELP: &str = "\
usage: cargo bench --bench bench -- [options] [rows]
       cargo bench --bench bench -- big --help    what crowds do to three servers

  rows            names of rows (see --list); none means all
  --list          list the rows with their goals
  --quick         short windows, one run a server: for developers
  --only a,b      servers: java, oxkeeper, previous, floor, etcd
  --runs N        runs of each server (default 2; 1 with --quick, 6 with --before)
  --perf          attach perf during the rows of CPU and print the hot spots
  --leaves N      size of the large tree (default 1000000)
  --oxkeeper FILE the server under test (default: the one cargo has just built)
  --previous FILE the previous release, as a further server in the tables
  --before FILE   an earlier build: only the two builds run, and the rows that are worse are named
  --dir D         where data directories are made (default: below target/)
  --write         publish the measured rows in tests/bench/results.md, and keep the other rows
  --append        like --write, but keep earlier runs of these rows under the same conditions
  --note TEXT     a further line for the published conditions
  --report        measure nothing, and generate the page again from tests/bench/results.json
";

const ALL_KINDS: [Kind; 5] = [Kind::Java, Kind::Oxkeeper, Kind::Previous, Kind::Floor, Kind::Etcd];

/// The parsed command line.
struct Options {
    rows: Vec<String>,
    quick: bool,
    /// How the results are published, if they are.
    publish: Option<Merge>,
    notes: Vec<String>,
    perf: bool,
    runs: Option<usize>,
    kinds: Vec<Kind>,
    leaves: u64,
    dir: PathBuf,
    oxkeeper: PathBuf,
    previous: Option<PathBuf>,
    /// Whether only two builds are compared, as with `--before`.
    compares_builds: bool,
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let result = match args.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["--floor", port, log] => match port.parse() {
            Ok(port) => floor::run(port, Path::new(log)),
            Err(_) => Err(io::Error::other("--floor needs a port")),
        },
        ["--floor-member", config] => floor::member::run(Path::new(config)),
        ["--crowd", plain, tls, token] => secure::crowd(plain, tls, Path::new(token)),
        ["--greedy", address, rate, size, principal, keytab] => greedy::greedy(
            address,
            rate,
            size,
            &secure::Clients::with_keytab(keytab.into(), principal.to_string()),
        ),
        ["--awake"] => {
            alone::stay_awake();
            Ok(())
        }
        // `cargo test --all-targets` runs benches without this flag.
        list if !list.contains(&"--bench") => {
            println!("the benchmark runs by `make bench` only");
            Ok(())
        }
        ["big", rest @ ..] => {
            let options = parse(&[]);
            options.and_then(|options| big::run(rest, options.oxkeeper, options.dir))
        }
        list if list.contains(&"--list") => {
            list_rows();
            Ok(())
        }
        list if list.contains(&"--report") => publish(Record::default(), Merge::Replace),
        list if list.contains(&"--help") => {
            print!("{HELP}");
            Ok(())
        }
        list => parse(list).and_then(|options| run(&options)),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("bench: {e}");
            ExitCode::FAILURE
        }
    }
}

fn list_rows() {
    for row in ROWS {
        println!("{:<12} {:<54} {:<14} {}", row.id, row.title, row.unit, report::goal(row));
    }
}

fn parse(args: &[&str]) -> io::Result<Options> {
    let base = Path::new(env!("CARGO_BIN_EXE_oxkeeper"));
    let target = base.parent().and_then(Path::parent).unwrap_or(Path::new("target"));
    let mut options = Options {
        rows: Vec::new(),
        quick: false,
        publish: None,
        notes: Vec::new(),
        perf: false,
        runs: None,
        kinds: ALL_KINDS.to_vec(),
        leaves: 1_000_000,
        dir: target.join("bench-data"),
        oxkeeper: base.to_path_buf(),
        previous: None,
        compares_builds: false,
    };
    let bad = |what: &str| io::Error::other(format!("{what}\n\n{HELP}"));
    let mut args = args.iter().filter(|a| **a != "--bench");
    while let Some(arg) = args.next() {
        let mut value = || args.next().copied().ok_or_else(|| bad("an option lacks its value"));
        match *arg {
            "--quick" => options.quick = true,
            "--write" => options.publish = Some(Merge::Replace),
            "--append" => options.publish = Some(Merge::Append),
            "--note" => options.notes.push(value()?.to_owned()),
            "--perf" => options.perf = true,
            "--runs" => options.runs = Some(value()?.parse().map_err(|_| bad("--runs: a number"))?),
            "--leaves" => {
                options.leaves = value()?.parse().map_err(|_| bad("--leaves: a number"))?;
            }
            "--oxkeeper" => options.oxkeeper = PathBuf::from(value()?),
            "--previous" => options.previous = Some(PathBuf::from(value()?)),
            "--before" => {
                options.previous = Some(PathBuf::from(value()?));
                options.compares_builds = true;
                options.kinds = vec![Kind::Previous, Kind::Oxkeeper];
            }
            "--dir" => options.dir = PathBuf::from(value()?),
            "--only" => options.kinds = kinds(value()?).ok_or_else(|| bad("--only: servers"))?,
            id if rows::find(id).is_some() => options.rows.push(id.to_string()),
            other => return Err(bad(&format!("unknown row or option {other}"))),
        }
    }
    if options.rows.is_empty() && !options.quick && options.kinds == ALL_KINDS {
        options.publish.get_or_insert(Merge::Replace);
    }
    if options.previous.is_none() {
        options.kinds.retain(|kind| *kind != Kind::Previous);
    }
    Ok(options)
}

fn kinds(list: &str) -> Option<Vec<Kind>> {
    list.split(',')
        .map(|name| ALL_KINDS.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name)))
        .collect()
}

impl Options {
    fn wants(&self, id: &str) -> bool {
        self.rows.is_empty() || self.rows.iter().any(|r| r == id)
    }

    /// Returns the selected rows of a group.
    fn rows_of(&self, group: Group) -> impl Iterator<Item = &'static str> {
        ROWS.iter().filter(move |row| row.group == group && self.wants(row.id)).map(|row| row.id)
    }

    fn pace(&self) -> Scale {
        let ms = Duration::from_millis;
        let s = Duration::from_secs;
        let leaves = self.leaves;
        if self.quick {
            let times = Times { warm_up_limit: s(2), window: ms(500), windows: 3 };
            let get_open = s(4);
            let set_open = s(6);
            return Scale { times, get_open, set_open, snapshot: s(20), idle: 2000, leaves };
        }
        let times = Times { warm_up_limit: s(300), window: s(3), windows: 5 };
        let get_open = s(30);
        let set_open = s(60);
        Scale { times, get_open, set_open, snapshot: s(30), idle: 10_000, leaves }
    }

    /// Returns the number of runs per server.
    fn runs(&self) -> usize {
        // Two builds may differ by only a few percent, which takes many runs to distinguish from the noise of
        // the host.
        let usual = if self.compares_builds { 6 } else { 2 - usize::from(self.quick) };
        self.runs.unwrap_or(usual)
    }

    /// Returns the order in which the servers run, alternating A B A B.
    fn order(&self, group: Group) -> Vec<Kind> {
        let mut round = match group {
            Group::Main | Group::Latency | Group::Tree | Group::Trio | Group::Setup => {
                vec![Kind::Java, Kind::Oxkeeper, Kind::Previous, Kind::Floor]
            }
            Group::Idle | Group::Grown | Group::Secure | Group::Flood => {
                vec![Kind::Java, Kind::Oxkeeper, Kind::Previous]
            }
            Group::Backup => vec![Kind::Oxkeeper, Kind::Previous],
            Group::Greedy if self.compares_builds => Vec::new(),
            Group::Greedy => vec![Kind::Oxkeeper],
        };
        round.retain(|kind| self.kinds.contains(kind));
        round.repeat(self.runs())
    }
}

/// The measurements of this run of the benchmark.
pub struct Results {
    record: Record,
    /// The reasons why rows could not be measured.
    failures: Vec<String>,
}

impl Results {
    fn add(&mut self, id: &'static str, kind: Kind, measurement: Measurement) {
        let run = Run::new(kind, &measurement);
        let mut line = format!("  {:<9} {id:<12} {:>9}", kind.name(), number(stats::median(&run.values)));
        if let Some(rate) = run.rate {
            line += &format!("  {}/s", number(Some(rate)));
        }
        if run.latency.is_some() {
            line += &format!("  {} µs", percentiles(run.latency));
        }
        if let Some(warm_up) = run.warm_up {
            let limit = if warm_up.ending == Ending::Steady { "" } else { ", which reached its limit" };
            line += &format!("  after a warm-up of {} s{limit}", warm_up.seconds);
        }
        println!("{line}");
        self.record.add(id, run);
    }

    fn fail(&mut self, ids: impl IntoIterator<Item = &'static str>, kind: Kind, error: &io::Error) {
        let ids: Vec<&str> = ids.into_iter().collect();
        for id in &ids {
            self.record.add_failure(id, kind);
        }
        let text = format!("FAILED {} on {}: {error}", ids.join(", "), kind.name());
        println!("  {text}");
        self.failures.push(text);
    }
}

/// Raises the open-file limit. The idle-session row needs one descriptor per session, both here and in the
/// servers, which inherit the limit.
fn raise_descriptor_limit() -> io::Result<()> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

fn run(options: &Options) -> io::Result<()> {
    raise_descriptor_limit()?;
    let mut programs = Programs::find(options.oxkeeper.clone(), options.dir.clone())?;
    programs.previous = options.previous.clone();
    let begun = Instant::now();
    let mut results = Results { record: Record::new(conditions(options, &programs)?), failures: Vec::new() };
    for group in [
        Group::Main,
        Group::Latency,
        Group::Idle,
        Group::Tree,
        Group::Backup,
        Group::Grown,
        Group::Secure,
        Group::Flood,
        Group::Greedy,
        Group::Trio,
        Group::Setup,
    ] {
        match group {
            _ if options.rows_of(group).next().is_none() => {}
            Group::Latency => latency_group(options, &programs, &mut results),
            _ => run_group(options, &programs, group, &mut results),
        }
    }
    etcd_rows(options, &programs, &mut results);
    let text =
        if options.compares_builds { compare::text(&results.record) } else { report::text(&results.record) };
    println!("\n{text}\nThe run took {:.1} minutes.", begun.elapsed().as_secs_f64() / 60.0);
    if let Some(merge) = options.publish.filter(|_| !options.perf && !options.compares_builds) {
        publish(results.record, merge)?;
    }
    if results.failures.is_empty() { Ok(()) } else { Err(io::Error::other(results.failures.join("\n"))) }
}

/// Describes this run for the published page.
fn conditions(options: &Options, programs: &Programs) -> io::Result<Conditions> {
    let machine = procfs::Machine::read(&programs.base);
    let times = options.pace().times;
    let mut builds = format!("Oxkeeper {}", oxkeeper_version(&programs.oxkeeper)?);
    if let Some(previous) = &programs.previous {
        builds += &format!("; previous: {}", oxkeeper_version(previous)?);
    }
    let jvm = Command::new("java").arg("-version").output()?.stderr;
    let jvm = String::from_utf8_lossy(&jvm).lines().next().unwrap_or("an unknown JVM").replace('"', "");
    let mut lines = vec![
        format!(
            "Measured on {}: {}, {}, Linux {}, {} with every commit synced",
            jiff::Timestamp::now().strftime("%F"),
            machine.cpu,
            machine.memory,
            machine.kernel,
            machine.filesystem
        ),
        builds,
        format!("{} on {jvm}, {}", programs.java_version, servers::JVM.join(" ")),
        format!(
            "{} windows of {} s per run, after a warm-up of at most {} s; the large tree has {} leaves",
            times.windows,
            times.window.as_secs_f64(),
            times.warm_up_limit.as_secs(),
            number(Some(options.leaves as f64))
        ),
    ];
    if let Ok(program) = support::cache::etcd()
        && options.kinds.contains(&Kind::Etcd)
    {
        lines.push(etcd::version(&program)?);
    }
    if !alone::realtime_permitted() {
        lines.push("Without real-time scheduling, so other processes affect the latency rows".to_owned());
    }
    lines.extend(options.notes.iter().cloned());
    Ok(lines)
}

/// Returns the version and the commit of an Oxkeeper binary, such as `0.2.0-e8b91fc4`.
fn oxkeeper_version(binary: &Path) -> io::Result<String> {
    let output = Command::new(binary).arg("--version").output();
    let output = output.map_err(|e| io::Error::other(format!("cannot run {}: {e}", binary.display())))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.split_once("-oxkeeper-").and_then(|(_, rest)| rest.split_ascii_whitespace().next());
    Ok(version.unwrap_or("of an unknown version").to_owned())
}

/// Merges `newer` into the published record, and generates the page and its chart from the result.
fn publish(newer: Record, merge: Merge) -> io::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file = root.join("tests/bench/results.json");
    let mut record = Record::load(&file)?;
    record.merge(newer, merge);
    record.save(&file)?;
    std::fs::write(root.join("tests/bench/results.md"), report::markdown(&record))?;
    std::fs::write(root.join("docs/images/benchmarks.svg"), plot::svg(&record))?;
    println!("written: tests/bench/results.json, tests/bench/results.md, docs/images/benchmarks.svg");
    Ok(())
}

fn run_group(options: &Options, programs: &Programs, group: Group, results: &mut Results) {
    let fixtures = match Fixtures::prepare(group, programs, options.pace().leaves) {
        Ok(fixtures) => fixtures,
        Err(e) => return results.fail(options.rows_of(group), Kind::Oxkeeper, &e),
    };
    for kind in options.order(group) {
        println!("{} ({group:?})", kind.name());
        let mut found = Vec::new();
        let outcome = match group {
            Group::Main => main_group(options, programs, kind, &options.pace(), results),
            Group::Idle => idle_group(options, programs, kind, &options.pace(), results),
            _ => fixtures.measure(options, programs, group, kind, &mut found),
        };
        if let Err(e) = outcome {
            let missing =
                options.rows_of(group).filter(|id| found.iter().all(|(measured, _)| measured != id));
            results.fail(missing, kind, &e);
        }
        add_wanted(options, kind, found, results);
    }
}

/// What all runs of a group share.
enum Fixtures {
    None,
    /// The snapshot of the large tree.
    Seed(tempfile::TempPath),
    Realm(Box<secure::SecureEnv>),
}

impl Fixtures {
    fn prepare(group: Group, programs: &Programs, leaves: u64) -> io::Result<Fixtures> {
        Ok(match group {
            Group::Tree | Group::Backup => {
                Fixtures::Seed(tempfile::TempPath::try_from_path(tree::write_seed(&programs.base, leaves)?)?)
            }
            Group::Secure | Group::Flood | Group::Greedy | Group::Setup => {
                Fixtures::Realm(Box::new(secure::SecureEnv::new()?))
            }
            Group::Main | Group::Latency | Group::Idle | Group::Grown | Group::Trio => Fixtures::None,
        })
    }

    /// Runs `group` once. After a failure, `found` has the rows that were measured before it.
    fn measure(
        &self,
        options: &Options,
        programs: &Programs,
        group: Group,
        kind: Kind,
        found: &mut tree::Measurements,
    ) -> io::Result<()> {
        let pace = &options.pace();
        let wanted = &|id: &str| options.wants(id);
        match (group, self) {
            (Group::Tree, Fixtures::Seed(seed)) => tree::run(programs, kind, seed, pace, wanted, found)?,
            (Group::Backup, Fixtures::Seed(seed)) => {
                *found = tree::run_backup(programs, kind, seed, pace, wanted)?
            }
            (Group::Secure, Fixtures::Realm(env)) => secure::run(programs, kind, env, pace, wanted, found)?,
            (Group::Flood, Fixtures::Realm(env)) => {
                found.push(("flood", secure::flood(programs, kind, env, pace.times, options.quick)?));
            }
            (Group::Greedy, Fixtures::Realm(env)) => {
                *found = greedy::run(programs, env, options.quick, wanted)?
            }
            (Group::Setup, Fixtures::Realm(env)) => {
                secure::setup::run(programs, kind, env, pace, wanted, found)?
            }
            (Group::Trio, _) => trio::run(programs, kind, pace, wanted, found)?,
            (Group::Grown, _) => *found = tree::run_grown(programs, kind, pace)?,
            _ => unreachable!("{group:?} does not run with these fixtures"),
        }
        Ok(())
    }
}

/// Runs the rows that etcd has, if it is wanted and installed.
fn etcd_rows(options: &Options, programs: &Programs, results: &mut Results) {
    let ids: Vec<_> = etcd::SINGLE.into_iter().chain(etcd::ENSEMBLE).filter(|id| options.wants(id)).collect();
    if ids.is_empty() || !options.kinds.contains(&Kind::Etcd) {
        return;
    }
    let Ok(program) = support::cache::etcd().inspect_err(|why| println!("not run: {why}")) else { return };
    for _ in 0..options.runs() {
        println!("{}", Kind::Etcd.name());
        match etcd::run(&program, &programs.base, options.pace().times, &|id| options.wants(id)) {
            Ok(found) => add_wanted(options, Kind::Etcd, found, results),
            Err(e) => results.fail(ids.iter().copied(), Kind::Etcd, &e),
        }
    }
}

fn latency_group(options: &Options, programs: &Programs, results: &mut Results) {
    for _ in 0..options.runs() {
        println!("by turns (Latency)");
        turns::run(programs, &options.kinds, &options.pace(), &|id| options.wants(id), results);
    }
}

fn add_wanted(options: &Options, kind: Kind, found: tree::Measurements, results: &mut Results) {
    for (id, seen) in found {
        if options.wants(id) {
            results.add(id, kind, seen);
        }
    }
}

fn main_group(
    options: &Options,
    programs: &Programs,
    kind: Kind,
    pace: &Scale,
    results: &mut Results,
) -> io::Result<()> {
    let server = servers::start(programs, kind, "")?;
    scenes::prepare(server.addr)?;
    for row in ROWS.iter().filter(|r| r.group == Group::Main && options.wants(r.id)) {
        let profiler = match options.perf {
            true => Some(perf::Profiler::attach(server.pid(), &programs.base, row.id)?),
            false => None,
        };
        let seen = scenes::main_row(row.id, &server, pace);
        profiler.map_or(Ok(()), perf::Profiler::report)?;
        match seen {
            Ok(seen) => results.add(row.id, kind, seen),
            Err(e) => results.fail([row.id], kind, &e),
        }
    }
    Ok(())
}

fn idle_group(
    options: &Options,
    programs: &Programs,
    kind: Kind,
    pace: &Scale,
    results: &mut Results,
) -> io::Result<()> {
    if matches!(kind, Kind::Oxkeeper | Kind::Previous) {
        add_wanted(options, kind, fresh::run(programs, kind, &|id| options.wants(id))?, results);
    }
    if !options.wants("idle") {
        return Ok(());
    }
    let server = servers::start(programs, kind, "")?;
    let bytes = crowd::idle(server.addr, server.pid(), pace.idle)?;
    results.add("idle", kind, Measurement::one(bytes));
    Ok(())
}
