//! Runs the selected cases concurrently, prints the table, and fails where Oxkeeper is worse.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use crate::cases::{self, Case};
use crate::report::Report;
use crate::store::{self, Server};
use crate::support::ensemble::size;
use crate::support::skip;
use crate::{Result, jvm, run};

/// The delay between the first runs. Starting up takes far more processor time than the rest of a run.
const STAGGER: Duration = Duration::from_secs(4);

/// The runs to execute. All other results are taken from the store.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Both,
    Only(Server),
    Missing,
    None,
}

impl Scope {
    fn parse(name: &str) -> Result<Scope> {
        match name {
            "both" => Ok(Scope::Both),
            "oxkeeper" => Ok(Scope::Only(Server::Oxkeeper)),
            "zookeeper" => Ok(Scope::Only(Server::ZooKeeper)),
            "missing" => Ok(Scope::Missing),
            "none" => Ok(Scope::None),
            _ => Err("OXKEEPER_FAULTS_RUN must be both, oxkeeper, zookeeper, missing or none".into()),
        }
    }

    fn includes(self, case: &Case, server: Server) -> bool {
        match self {
            Scope::Both => true,
            Scope::Only(only) => server == only,
            Scope::Missing => store::load(case, server).is_none(),
            Scope::None => false,
        }
    }
}

#[test]
fn compare() -> Result<()> {
    if let Ok(task) = env::var(run::TASK) {
        return run::in_namespaces(&task);
    }
    let Ok(scope) = env::var("OXKEEPER_FAULTS_RUN") else {
        skip::not_run("outages compared with ZooKeeper's", "`make faults` runs them");
        return Ok(());
    };
    assert!(rustix::process::geteuid().is_root(), "creating network namespaces needs root");
    let scope = Scope::parse(&scope)?;
    let cases = selected_cases()?;
    let mut runs: Vec<_> = cases.iter().flat_map(|case| Server::BOTH.map(|server| (case, server))).collect();
    runs.retain(|(case, server)| scope.includes(case, *server));
    jvm::compile_client()?;
    if !jvm::has_archive()
        && let Some(index) = runs.iter().position(|(_, server)| *server == Server::ZooKeeper)
    {
        // The first run of ZooKeeper shows which classes belong in the archive.
        let (case, server) = runs.remove(index);
        run::execute(case, server)?;
        jvm::create_archive()?;
    }
    execute_all(&runs);
    let report = Report::load(&cases);
    fs::write(store::root().join("table.md"), report.to_string())?;
    println!("\n{report}\nThe table and the logs are in {}.", store::root().display());
    let failures = if scope == Scope::Only(Server::ZooKeeper) {
        cases.iter().filter(|case| store::load(case, Server::ZooKeeper).is_none()).map(Case::name).collect()
    } else {
        report.failures()
    };
    assert!(failures.is_empty(), "repeat the failed cases with OXKEEPER_FAULTS={}", failures.join(","));
    Ok(())
}

fn selected_cases() -> Result<Vec<Case>> {
    let mut cases = cases::all();
    let Ok(selectors) = env::var("OXKEEPER_FAULTS") else { return Ok(cases) };
    for selector in selectors.split(',') {
        if !cases.iter().any(|case| case.matches(selector)) {
            let names: Vec<String> = cases.iter().map(Case::name).collect();
            return Err(format!("no case matches {selector}; the cases are {}", names.join(", ")).into());
        }
    }
    cases.retain(|case| selectors.split(',').any(|selector| case.matches(selector)));
    Ok(cases)
}

fn execute_all(runs: &[(&Case, Server)]) {
    let next = AtomicUsize::new(0);
    let work = || {
        while let Some(&(case, server)) = runs.get(next.fetch_add(1, Ordering::Relaxed)) {
            let started = Instant::now();
            let result = match run::execute(case, server) {
                Ok(outcome) => format!("{outcome:?}"),
                Err(error) => error.to_string(),
            };
            println!("{} {} ({:.0?}): {result}", server.name(), case.name(), started.elapsed());
        }
    };
    thread::scope(|scope| {
        for _ in 0..size::count("OXKEEPER_FAULTS_JOBS", 5, 5).max(1).min(runs.len()) {
            scope.spawn(work);
            thread::sleep(STAGGER);
        }
    });
}
