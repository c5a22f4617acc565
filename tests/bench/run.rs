//! The entry point of `make bench`, which compares Oxkeeper with Java ZooKeeper.
//!
//! The servers alternate (A B A B). Each gets a fresh directory on the same file system, the same settings with
//! real syncing, and the same load generator. `method.md` describes the figures.

mod alone;
mod arrival;
mod big;
mod compare;
mod conditions;
mod crowd;
mod floor;
mod format;
mod fresh;
mod greedy;
mod groups;
mod hard_disk;
mod hiccup;
mod kind;
mod load;
mod multiplex;
mod open;
mod options;
mod perf;
mod plot;
mod procfs;
mod record;
mod report;
mod results;
mod round_trips;
mod rows;
mod scenes;
mod scrape;
mod secure;
mod seed;
mod servers;
mod session;
mod standalone;
mod stats;
mod syscalls;
mod tree;
mod trio;
mod turns;
mod verdict;
mod warm;
mod wire;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

use groups::Runner;
use options::{HELP, Options};
use record::Record;
use results::Results;
use rows::ROWS;
use servers::Programs;

use oxkeeper_test_support as support;

support::test_program!();

/// The exit status of a run that is complete, but has not passed.
const NOT_PASSED: u8 = 2;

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
        ["--hard-disk", dir] => hard_disk::serve(Path::new(dir)),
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
            let options = Options::default();
            big::run(rest, options.oxkeeper, options.dir)
        }
        list if list.contains(&"--list") => {
            list_rows();
            Ok(())
        }
        list if list.contains(&"--report") => {
            Record::load(&root().join(report::RECORD)).and_then(|record| report::generate(&record, root()))
        }
        list if list.contains(&"--help") => {
            print!("{HELP}");
            Ok(())
        }
        list => match Options::parse(list).and_then(|options| run(&options)) {
            Ok(status) => return status,
            Err(e) => Err(e),
        },
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("bench: {e}");
            ExitCode::FAILURE
        }
    }
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn list_rows() {
    for row in ROWS {
        let remark = if row.is_published { "" } else { " (on request)" };
        println!("{:<13} {:<62} {:<12} {}{remark}", row.id, row.title, row.unit, report::goal(row));
    }
}

/// Raises the open-file limit. The idle-session row needs one descriptor per session, both here and in the
/// servers, which inherit the limit.
fn raise_descriptor_limit() -> io::Result<()> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

fn run(options: &Options) -> io::Result<ExitCode> {
    raise_descriptor_limit()?;
    let mut programs = Programs::find(options.oxkeeper.clone(), options.dir.clone())?;
    programs.previous = options.before.clone();
    programs.is_profiled = options.perf;
    let empty = Record::new(conditions::describe(&programs, &options.scale())?);
    if options.plan.missing(&empty).is_empty() {
        return Err(io::Error::other("none of these rows runs on these servers"));
    }
    let mut file = None;
    if options.is_full_run() {
        file = Some(progress_file(options, &programs, &empty)?);
    }
    // A build during the run must not replace the binary that the conditions name.
    let copies = tempfile::tempdir_in(&programs.base)?;
    programs.oxkeeper = copies.path().join("oxkeeper");
    fs::copy(&options.oxkeeper, &programs.oxkeeper)?;

    let mut runner = Runner::new(options, &programs)?;
    let mut record =
        Results::open(empty, file.clone())?.complete(&options.plan, |results| runner.pass(results));
    record.conditions.extend(options.notes.iter().cloned());
    println!("\n{}", report::text(&record));
    if options.before.is_some() {
        println!("\n{}", compare::text(&record));
    }
    println!("This took {:.1} minutes.", runner.minutes());
    report::check_complete(&options.plan, &record)?;
    if let Some(file) = file {
        report::publish(&record, root())?;
        // Otherwise the next call would report these measurements as its own.
        fs::remove_file(file)?;
    }
    Ok(judge(options, &record))
}

/// Returns the file that stores the measurements under the conditions of `record`.
fn progress_file(options: &Options, programs: &Programs, record: &Record) -> io::Result<PathBuf> {
    let dir = support::cache::root().join("bench");
    fs::create_dir_all(&dir)?;
    let file = dir.join(record.file_name(&conditions::location(programs)?));
    if options.restart && file.exists() {
        fs::remove_file(&file)?;
    }
    println!("{} the run in {}", if file.exists() { "continuing" } else { "storing" }, file.display());
    Ok(file)
}

fn judge(options: &Options, record: &Record) -> ExitCode {
    let mut status = ExitCode::SUCCESS;
    for line in verdict::lines(record) {
        if let Some(defect) = line.defect()
            && (options.is_judged() || defect == verdict::Defect::Failed)
        {
            eprintln!("bench: {} has not passed: {defect}", line.row.id);
            status = ExitCode::from(NOT_PASSED);
        }
    }
    status
}
