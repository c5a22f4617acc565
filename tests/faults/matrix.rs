//! Compares the selected cases concurrently, prints the table, and fails where this build is worse.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, fs, thread};

use crate::cases::{self, Case};
use crate::comparison::{Comparison, Scope, Verdict};
use crate::release::Variant;
use crate::support::size;
use crate::support::skip;
use crate::{Result, manual, report, run, store, zookeeper};

#[test]
fn compare() -> Result<()> {
    if let Ok(task) = env::var(run::TASK) {
        return run::in_namespaces(&task);
    }
    let Ok(scope) = env::var("OXKEEPER_FAULTS_RUN") else {
        skip::not_run("outages compared with ZooKeeper's", "`make faults` runs them");
        return Ok(());
    };
    let scope = Scope::parse(&scope)?;
    let cases = cases::select(env::var("OXKEEPER_FAULTS").as_deref().unwrap_or("named,drawn"))?;
    fs::create_dir_all(store::root())?;
    if scope != Scope::None {
        assert!(rustix::process::geteuid().is_root(), "creating network namespaces needs root");
        prepare_java()?;
    }
    let comparisons = compare_all(&cases, scope);
    let page = report::page(&comparisons);
    fs::write(store::root().join("table.md"), &page)?;
    println!("\n{page}\nThe table and the logs are in {}.", store::root().display());
    if env::var_os("OXKEEPER_WRITE_DOCS").is_some() {
        fs::write("tests/faults/results.md", page)?;
        manual::update(&comparisons)?;
    }
    let failed = comparisons.iter().filter(|comparison| comparison.verdict() == Verdict::Failed);
    let names: Vec<String> = failed.map(|comparison| comparison.case.name()).collect();
    assert!(names.is_empty(), "replay with OXKEEPER_FAULTS_RUN=all OXKEEPER_FAULTS={}", names.join(","));
    Ok(())
}

fn prepare_java() -> Result<()> {
    zookeeper::compile_client()?;
    zookeeper::jvm()?.prepare(|| {
        // A run with Kerberos, TLS and an election shows which classes belong in the archive.
        let case = cases::select("crash.3")?.remove(0);
        run::execute(&case, Variant::ZooKeeper, &store::dir(&case, Variant::ZooKeeper)?)?;
        Ok(())
    })
}

fn compare_all(cases: &[Case], scope: Scope) -> Vec<Comparison<'_>> {
    let slots: Vec<_> = cases.iter().map(|case| (case, OnceLock::new())).collect();
    let next = AtomicUsize::new(0);
    let work = || {
        while let Some((case, slot)) = slots.get(next.fetch_add(1, Ordering::Relaxed)) {
            let comparison =
                Comparison::of(case, scope).unwrap_or_else(|why| panic!("{}: {why}", case.name()));
            println!("{}: {}", case.name(), report::verdict(&comparison));
            slot.get_or_init(|| comparison);
        }
    };
    thread::scope(|threads| {
        for _ in 0..size::count("OXKEEPER_FAULTS_JOBS", 12, 12).max(1) {
            threads.spawn(work);
        }
    });
    slots.into_iter().map(|(_, slot)| slot.into_inner().expect("every case was compared")).collect()
}
