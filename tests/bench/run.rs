//! The entry point of `make bench`, which compares Java ZooKeeper, Oxkeeper and a minimal echo server.
//!
//! The servers run one at a time in alternation (A B A B A). For the latency rows, they all run at once and
//! take turns receiving load. Every server gets a fresh directory on the same file system, the same
//! configuration with real syncing, and the same load generator.
//!
//! The result of a row is the median of its windows over all runs. The variation between runs of the same
//! server is reported as the A/A spread.
//!
//! # Invariants
//!
//! * A row that could not be measured is reported as failed, never omitted.
//! * Only a full run writes the report to `docs/`, unless `--write` is given.

mod alone;
mod arrival;
mod big;
mod compare;
mod crowd;
mod etcd;
mod floor;
mod fresh;
mod greedy;
mod hiccup;
mod load;
mod multiplex;
mod open;
mod perf;
mod plot;
mod procfs;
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
mod tree;
mod trio;
mod turns;
mod wire;

use std::collections::HashMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use rows::{Group, Measurement, ROWS};
use scenes::Scale;
use servers::{Kind, Programs};

const HELP: &str = "\
usage: cargo bench --bench bench -- [options] [rows]
       cargo bench --bench bench -- big --help    what crowds do to three servers

  rows            names of rows (see --list); none means all
  --list          list the rows with their targets
  --quick         short windows, one run a server: for developers
  --only a,b      servers: java, oxkeeper, floor, etcd
  --runs N        runs of each server (default 2, and one more of Java; 1 with --quick, 6 with --before)
  --perf          attach perf during the rows of CPU and print the hot spots
  --leaves N      size of the large tree (default 1000000)
  --oxkeeper FILE the server under test (default: the one cargo has just built)
  --before FILE   an earlier build of it: both run by turns, and the rows that are worse are named
  --dir D         where data directories are made (default: below target/)
  --write         write docs/benchmarks.md and .svg although the run is partial
";

/// The parsed command line.
struct Options {
    rows: Vec<String>,
    quick: bool,
    write: bool,
    perf: bool,
    runs: Option<usize>,
    kinds: Vec<Kind>,
    leaves: u64,
    dir: PathBuf,
    oxkeeper: PathBuf,
    before: Option<PathBuf>,
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let result = match args.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["--floor", port, log] => match port.parse() {
            Ok(port) => floor::run(port, Path::new(log)),
            Err(_) => Err(io::Error::other("--floor needs a port")),
        },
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
        println!("{:<12} {:<52} {:<14} {}", row.id, row.title, row.unit, report::target(row));
    }
}

fn parse(args: &[&str]) -> io::Result<Options> {
    let base = Path::new(env!("CARGO_BIN_EXE_oxkeeper"));
    let target = base.parent().and_then(Path::parent).unwrap_or(Path::new("target"));
    let mut options = Options {
        rows: Vec::new(),
        quick: false,
        write: false,
        perf: false,
        runs: None,
        kinds: vec![Kind::Java, Kind::Oxkeeper, Kind::Floor, Kind::Etcd],
        leaves: 1_000_000,
        dir: target.join("bench-data"),
        oxkeeper: base.to_path_buf(),
        before: None,
    };
    let bad = |what: &str| io::Error::other(format!("{what}\n\n{HELP}"));
    let mut args = args.iter().filter(|a| **a != "--bench");
    while let Some(arg) = args.next() {
        let mut value = || args.next().copied().ok_or_else(|| bad("an option lacks its value"));
        match *arg {
            "--quick" => options.quick = true,
            "--write" => options.write = true,
            "--perf" => options.perf = true,
            "--runs" => options.runs = Some(value()?.parse().map_err(|_| bad("--runs: a number"))?),
            "--leaves" => {
                options.leaves = value()?.parse().map_err(|_| bad("--leaves: a number"))?;
            }
            "--oxkeeper" => options.oxkeeper = PathBuf::from(value()?),
            "--before" => {
                options.before = Some(PathBuf::from(value()?));
                options.kinds = vec![Kind::Before, Kind::Oxkeeper];
            }
            "--dir" => options.dir = PathBuf::from(value()?),
            "--only" => options.kinds = kinds(value()?).ok_or_else(|| bad("--only: servers"))?,
            id if rows::find(id).is_some() => options.rows.push(id.to_string()),
            other => return Err(bad(&format!("unknown row or option {other}"))),
        }
    }
    Ok(options)
}

fn kinds(list: &str) -> Option<Vec<Kind>> {
    list.split(',')
        .map(|name| match name {
            "java" => Some(Kind::Java),
            "oxkeeper" => Some(Kind::Oxkeeper),
            "floor" => Some(Kind::Floor),
            "etcd" => Some(Kind::Etcd),
            _ => None,
        })
        .collect()
}

impl Options {
    fn wants(&self, id: &str) -> bool {
        self.rows.is_empty() || self.rows.iter().any(|r| r == id)
    }

    fn pace(&self) -> Scale {
        let ms = Duration::from_millis;
        let s = Duration::from_secs;
        let leaves = self.leaves;
        if self.quick {
            let times = load::Times { warm: ms(600), window: ms(500), windows: 3 };
            let get_open = s(4);
            let set_open = s(6);
            return Scale { times, warm: s(4), get_open, set_open, snapshot: s(20), idle: 2000, leaves };
        }
        let times = load::Times { warm: ms(1200), window: ms(1000), windows: 3 };
        let get_open = s(30);
        let set_open = s(60);
        Scale { times, warm: s(6), get_open, set_open, snapshot: s(30), idle: 10_000, leaves }
    }

    /// Returns the number of runs per server.
    fn runs(&self) -> usize {
        // Two builds may differ by only a few percent, which takes many runs to distinguish from the noise of
        // the host.
        let usual = if self.before.is_some() { 6 } else { 2 - usize::from(self.quick) };
        self.runs.unwrap_or(usual)
    }

    /// Returns the order in which the servers run, alternating A B A B. In the main group, whose runs are
    /// short, the echo server runs after each B, and A gets an extra run for the A/A spread.
    fn order(&self, group: Group) -> Vec<Kind> {
        let runs = match group {
            Group::Greedy => 1,
            Group::Grown | Group::Backup if self.before.is_none() => 1,
            _ => self.runs(),
        };
        let mut order = Vec::new();
        for _ in 0..runs {
            order.extend([Kind::Java, Kind::Before, Kind::Oxkeeper]);
            if group == Group::Main {
                order.push(Kind::Floor);
            }
        }
        if runs > 1 && group == Group::Main {
            order.extend([Kind::Java, Kind::Before]);
        }
        order.retain(|k| *k != Kind::Floor || !matches!(group, Group::Secure | Group::Flood | Group::Trio));
        order.retain(|k| matches!(k, Kind::Before | Kind::Oxkeeper) || group != Group::Backup);
        order.retain(|k| group != Group::Greedy || *k == Kind::Oxkeeper && self.before.is_none());
        order.retain(|k| self.kinds.contains(k));
        order
    }
}

/// All measurements, by row and server, with one entry per run.
#[derive(Default)]
pub struct Results {
    measurements: HashMap<(&'static str, &'static str), Vec<Measurement>>,
    /// Rows that could not be measured, with the reason.
    pub failures: Vec<String>,
}

impl Results {
    /// The runs of `id` on `kind`.
    pub fn runs(&self, id: &'static str, kind: Kind) -> &[Measurement] {
        self.measurements.get(&(id, kind.name())).map_or(&[], Vec::as_slice)
    }

    fn add(&mut self, id: &'static str, kind: Kind, seen: Measurement) {
        report::progress(id, kind, &seen);
        self.measurements.entry((id, kind.name())).or_default().push(seen);
    }

    fn fail(&mut self, what: &str, kind: Kind, error: &io::Error) {
        let text = format!("{what} on {}: {error}", kind.name());
        println!("  FAILED {text}");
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
    programs.before = options.before.clone();
    let begun = Instant::now();
    let mut results = Results::default();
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
        let wanted = ROWS.iter().any(|r| r.group == group && options.wants(r.id));
        match group {
            _ if !wanted => {}
            Group::Latency => latency_group(options, &programs, &mut results),
            _ => run_group(options, &programs, group, &mut results)?,
        }
    }
    if options.before.is_some() {
        println!("\n{}", compare::text(&results));
        return check_for_failures(&results);
    }
    let etcd = etcd_rows(options, &programs, &mut results)?;
    let facts = report::RunInfo { quick: options.quick, leaves: options.leaves, took: begun.elapsed(), etcd };
    let report = report::Report::new(&programs, &facts, &results);
    println!("\n{}", report.text());
    let full = options.rows.is_empty() && !options.quick && options.kinds.len() == 4;
    if (options.write || full) && !options.perf {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
        std::fs::create_dir_all(&docs)?;
        std::fs::write(docs.join("benchmarks.md"), report.markdown())?;
        std::fs::write(docs.join("benchmarks.svg"), plot::svg(&report))?;
        println!("written: docs/benchmarks.md, docs/benchmarks.svg");
    }
    check_for_failures(&results)
}

fn check_for_failures(results: &Results) -> io::Result<()> {
    match results.failures.len() {
        0 => Ok(()),
        n => Err(io::Error::other(format!("{n} measurements failed, see above"))),
    }
}

fn run_group(options: &Options, programs: &Programs, group: Group, results: &mut Results) -> io::Result<()> {
    let pace = options.pace();
    let seed = match group {
        Group::Tree | Group::Backup => Some(tree::write_seed(&programs.base, pace.leaves)?),
        _ => None,
    };
    let secure_env = match group {
        Group::Secure | Group::Flood | Group::Greedy | Group::Setup => Some(secure::SecureEnv::new()?),
        _ => None,
    };
    for kind in options.order(group) {
        println!("{} ({group:?})", kind.name());
        io::stdout().flush()?;
        let outcome = match (group, &seed) {
            (Group::Main, _) => main_group(options, programs, kind, &pace, results),
            (Group::Idle, _) => idle_group(options, programs, kind, &pace, results),
            (Group::Tree, Some(seed)) => tree::run(programs, kind, seed, &pace, &|id| options.wants(id))
                .map(|found| add_wanted(options, kind, found, results)),
            (Group::Backup, Some(seed)) => {
                tree::run_backup(programs, kind, seed, &pace, &|id| options.wants(id))
                    .map(|found| add_wanted(options, kind, found, results))
            }
            (Group::Secure, _) => match &secure_env {
                Some(secure_env) => secure::run(programs, kind, secure_env, &pace, &|id| options.wants(id))
                    .map(|found| add_wanted(options, kind, found, results)),
                None => Ok(()),
            },
            (Group::Flood, _) => match &secure_env {
                Some(secure_env) => secure::flood(programs, kind, secure_env, options.quick)
                    .map(|seen| add_wanted(options, kind, vec![("flood", seen)], results)),
                None => Ok(()),
            },
            (Group::Greedy, _) => match &secure_env {
                Some(secure_env) => greedy::run(programs, secure_env, options.quick, &|id| options.wants(id))
                    .map(|found| add_wanted(options, kind, found, results)),
                None => Ok(()),
            },
            (Group::Setup, _) => match &secure_env {
                Some(secure_env) => {
                    secure::setup::run(programs, kind, secure_env, &pace, &|id| options.wants(id))
                        .map(|found| add_wanted(options, kind, found, results))
                }
                None => Ok(()),
            },
            (Group::Trio, _) => trio::run(programs, kind, &pace, &|id| options.wants(id))
                .map(|found| add_wanted(options, kind, found, results)),
            _ => {
                tree::run_grown(programs, kind, &pace).map(|found| add_wanted(options, kind, found, results))
            }
        };
        if let Err(e) = outcome {
            results.fail(&format!("{group:?} rows"), kind, &e);
        }
    }
    if let Some(seed) = seed {
        std::fs::remove_file(seed)?;
    }
    Ok(())
}

/// Runs the rows that etcd has. Returns its version, or `None` if it is not wanted or not installed.
fn etcd_rows(options: &Options, programs: &Programs, results: &mut Results) -> io::Result<Option<String>> {
    if !options.kinds.contains(&Kind::Etcd) {
        return Ok(None);
    }
    let Ok(program) = support::cache::etcd().inspect_err(|why| println!("not run: {why}")) else {
        return Ok(None);
    };
    for _ in 0..options.runs() {
        println!("{}", Kind::Etcd.name());
        match etcd::run(&program, &programs.base, options.pace().times, &|id| options.wants(id)) {
            Ok(found) => add_wanted(options, Kind::Etcd, found, results),
            Err(e) => results.fail("rows", Kind::Etcd, &e),
        }
    }
    etcd::version(&program).map(Some)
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
    scenes::warm_up(&server, pace.warm)?;
    for row in ROWS.iter().filter(|r| r.group == Group::Main && options.wants(r.id)) {
        let profiler = match options.perf {
            true => Some(perf::Profiler::attach(server.pid(), &programs.base, row.id)?),
            false => None,
        };
        let seen = scenes::main_row(row.id, &server, pace);
        profiler.map_or(Ok(()), perf::Profiler::report)?;
        match seen {
            Ok(seen) => results.add(row.id, kind, seen),
            Err(e) => results.fail(row.title, kind, &e),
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
    if matches!(kind, Kind::Oxkeeper | Kind::Before) {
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
