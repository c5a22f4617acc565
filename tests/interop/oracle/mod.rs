//! Differential tests that use ZooKeeper 3.9.6 and 3.10.0 as an oracle: they send the same random requests to ZooKeeper
//! (the *reference*) and to Oxkeeper, and compare every byte of every reply.
//!
//! A script is generated from a seed. It uses several sessions and covers every op code, ACLs and identities,
//! multis, watches, all kinds of znodes (sequential, ephemeral, container and TTL), quotas, unusual paths,
//! malformed records and unknown op codes. It also closes sessions, takes them over from other connections,
//! and lets them expire.
//!
//! Both servers receive the same raw frames. The replies, the watch events, their relative order, and the
//! final tree must all be equal, except for the differences listed in `differences.rs`. A script that shows
//! any other difference is shrunk, and printed with a command that replays it.
//!
//! These environment variables control a run:
//!
//! * `OXKEEPER_ORACLE_REQUESTS`: the number of requests. The default is small, and `make oracle` uses
//!   100,000.
//! * `OXKEEPER_ORACLE_SEED`: the first seed.
//! * `OXKEEPER_ORACLE_PROFILE` and `OXKEEPER_ORACLE_KEEP`: the profile and the parts of a script to replay
//!   (see `Script::atoms`).
//!

use crate::need;
use crate::support;

mod control;
mod counters;
mod coverage;
mod decode;
mod differences;
mod make;
mod multi_read_limits;
mod pilot;
mod record;
mod releases;
mod requests;
mod rig;
mod script;
mod shrink;
mod values;

use coverage::Coverage;
use make::Profile;
use rig::{Difference, Rig};
use script::Script;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use support::{Kind, java};

/// The number of requests in one script.
const REQUESTS_PER_SCRIPT: usize = 250;
/// The run of a profile stops after this many scripts have shown a difference.
const MAX_DIFFERENCES: usize = 3;

fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|v| !v.is_empty())
}

/// The results of a run.
#[derive(Default)]
struct Report {
    requests: usize,
    scripts: usize,
    coverage: Coverage,
    text: String,
    differences: usize,
    intended: BTreeMap<&'static str, usize>,
}

/// Runs scripts for one profile until `requests` requests have been sent, and adds the results to `report`.
fn compare_profile(
    profile: Profile,
    kinds: [Kind; 2],
    requests: usize,
    report: &mut Report,
) -> Result<(), String> {
    let mut rig = Rig::start(profile, kinds)?;
    let first: u64 = setting("OXKEEPER_ORACLE_SEED").and_then(|s| s.parse().ok()).unwrap_or(1);
    let mut made = 0;
    let mut found = 0;
    for seed in first.. {
        if made >= requests || found >= MAX_DIFFERENCES {
            break;
        }
        let script = make::script(profile, seed, REQUESTS_PER_SCRIPT.min(requests));
        made += script.requests();
        report.scripts += 1;
        let differences = rig.run(&script)?;
        if differences.iter().any(|d| d.intended.is_none()) {
            found += 1;
            explain(&mut rig, profile, &script, &differences, &mut report.text);
        }
    }
    report.requests += made;
    report.differences += found;
    report.coverage.add(&rig.coverage);
    for (name, n) in &rig.intended {
        *report.intended.entry(name).or_default() += n;
    }
    Ok(())
}

/// Shrinks a script that shows a difference, and appends the result and a replay command to `text`. The
/// servers are restarted whenever their states have diverged.
fn explain(rig: &mut Rig, profile: Profile, script: &Script, first: &[Difference], text: &mut String) {
    let unintended = |found: &[Difference]| found.iter().find(|d| d.intended.is_none()).cloned();
    if let Some(d) = unintended(first) {
        let step = script.steps.get(d.step).map(ToString::to_string).unwrap_or_default();
        let _ = writeln!(
            text,
            "seed {} of {profile:?}, step {}: {step}\n  java: {}\n  ours: {}",
            script.seed, d.step, d.java, d.ours
        );
    }
    let _ = rig.restart_if_diverged();
    let (small, atoms) = shrink::shrink(script, |s| {
        let shows = rig.run(s).map_or(true, |found| unintended(&found).is_some());
        if shows {
            let _ = rig.restart_if_diverged();
        }
        shows
    });
    let again = rig.run(&small).unwrap_or_default();
    let _ = rig.restart_if_diverged();
    let difference = unintended(&again).or_else(|| unintended(first));
    let keep: Vec<String> = atoms.iter().map(|(s, p)| format!("{s}.{p}")).collect();
    let _ =
        writeln!(text, "DIFFERENCE, seed {} of {profile:?}, in {} steps:", script.seed, small.steps.len());
    for (at, step) in small.steps.iter().enumerate() {
        let _ = writeln!(text, "  {at:3} {step}");
    }
    if let Some(d) = difference {
        let _ = writeln!(text, "  at step {}\n  java: {}\n  ours: {}", d.step, d.java, d.ours);
    }
    let against = if rig.servers[0].kind() == Kind::Java3100 { "OXKEEPER_ORACLE_AGAINST=3.10 " } else { "" };
    let _ = writeln!(
        text,
        "  replay: {against}OXKEEPER_ORACLE_SEED={} OXKEEPER_ORACLE_PROFILE={profile:?} OXKEEPER_ORACLE_KEEP={} cargo test \
         --test interop oracle::replay -- --nocapture",
        script.seed,
        keep.join(",")
    );
}

/// Returns the number of requests from `OXKEEPER_ORACLE_REQUESTS`, or `default` if it is not set.
fn requests(default: usize) -> usize {
    setting("OXKEEPER_ORACLE_REQUESTS").and_then(|s| s.parse().ok()).unwrap_or(default)
}

/// Runs all profiles, or only the one named in `OXKEEPER_ORACLE_PROFILE`.
fn compare_profiles(kinds: [Kind; 2], total: usize) -> Report {
    let mut report = Report::default();
    for (profile, share) in Profile::ALL.into_iter().zip([50, 20, 20, 10]) {
        match setting("OXKEEPER_ORACLE_PROFILE") {
            Some(only) if only != format!("{profile:?}") => {}
            _ => {
                compare_profile(profile, kinds, total * share / 100, &mut report).expect("both servers live")
            }
        }
    }
    report
}

/// Prints the report, and asserts that there were no unintended differences.
fn conclude(report: &Report) {
    println!("{} requests in {} scripts", report.requests, report.scripts);
    println!("{}{}", report.text, report.coverage.table());
    for known in differences::INTENDED {
        let lines = report.intended.get(known.name).copied().unwrap_or(0);
        println!("  intended, {lines} lines: {}: {}", known.name, known.reason);
    }
    assert_eq!(report.differences, 0, "\n{}", report.text);
}

/// Validates the oracle itself. Two ZooKeeper servers agree only if every value that a server may choose is
/// masked, and no script depends on timing or chance.
#[test]
fn java_against_java_shows_no_difference() {
    if setting("OXKEEPER_ORACLE_REQUESTS").is_none() {
        return crate::support::skip::not_run(
            "oracle: control with only ZooKeeper",
            "`make oracle-defects` runs it",
        );
    }
    need!("zookeeper-3.9.6", java::classpath(Kind::Java396));
    conclude(&compare_profiles([Kind::Java396; 2], requests(1000)));
}

/// Oxkeeper answers every kind of request as ZooKeeper does, apart from the intended differences.
#[test]
fn oxkeeper_answers_as_java_does() {
    compare_with(Kind::Java396);
}

#[test]
fn oxkeeper_answers_as_3_10_does() {
    compare_with(Kind::Java3100);
}

fn compare_with(reference: Kind) {
    need!(&format!("oracle: {reference:?}"), java::classpath(reference));
    let report = compare_profiles([reference, Kind::Oxkeeper], requests(6000));
    conclude(&report);
    let missing = report.coverage.missing();
    assert!(missing.is_empty(), "not reached: {missing:?}");
}

/// Shows that the oracle can fail: it must detect each mutant whose effect is visible to clients.
#[test]
fn every_defect_that_clients_can_see_is_found() {
    if !cfg!(feature = "mutants") {
        return crate::support::skip::not_run("oracle: injected defects", "`make oracle-defects` runs it");
    }
    need!("zookeeper-3.9.6", java::classpath(Kind::Java396));
    const SEEN_BY_CLIENTS: [&str; 12] = [
        "read-overtakes-write",
        "event-lost",
        "event-unfiltered",
        "one-shot-stays",
        "cversion-skips-delete",
        "sequence-without-padding",
        "multi-partial",
        "acl-ignored",
        "quota-ignored",
        "ephemeral-stays",
        "zxid-in-auth-reply",
        "error-code",
    ];
    let mut missed = Vec::new();
    for name in SEEN_BY_CLIENTS {
        assert!(oxkeeper_core::types::mutant::ALL.iter().any(|(n, _)| *n == name), "{name} is a defect");
        let profile = if name == "quota-ignored" { Profile::Quota } else { Profile::Full };
        let mut spec = rig::spec(profile);
        spec.env.push(("OXKEEPER_MUTANT".into(), name.into()));
        let mut rig = Rig::with(profile, [Kind::Java396, Kind::Oxkeeper], &spec).expect("both servers live");
        let mut requests = 0;
        let found = (1..=40).find(|seed| {
            let script = make::script(profile, *seed, REQUESTS_PER_SCRIPT);
            requests += script.requests();
            let differences = rig.run(&script).unwrap_or_else(|why| panic!("{name}, seed {seed}: {why}"));
            differences.iter().any(|d| d.intended.is_none())
        });
        match found {
            Some(_) => println!("{name}: found within {requests} requests"),
            None => missed.push(name),
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}

/// Returns the reference and the server under test of a replay, which `OXKEEPER_ORACLE_AGAINST` selects.
fn replayed_kinds() -> [Kind; 2] {
    match setting("OXKEEPER_ORACLE_AGAINST").as_deref() {
        Some("java") => [Kind::Java396; 2],
        Some("3.10") => [Kind::Java3100, Kind::Oxkeeper],
        _ => [Kind::Java396, Kind::Oxkeeper],
    }
}

/// Replays the parts of a script that `OXKEEPER_ORACLE_KEEP` lists, and prints the lines on which the servers
/// differ. By default, these are its first steps.
#[test]
fn replay() {
    need!("a replay against ZooKeeper", java::classpath(replayed_kinds()[0]));
    let keep = setting("OXKEEPER_ORACLE_KEEP").unwrap_or_else(|| "0.0,1.0,2.0,3.0".to_owned());
    let seed = setting("OXKEEPER_ORACLE_SEED").and_then(|s| s.parse().ok()).unwrap_or(1);
    let name = setting("OXKEEPER_ORACLE_PROFILE").unwrap_or_default();
    let profile = Profile::ALL.into_iter().find(|p| format!("{p:?}") == name).unwrap_or(Profile::Full);
    let atoms: Vec<(usize, usize)> = keep
        .split(',')
        .filter_map(|a| a.split_once('.'))
        .filter_map(|(s, p)| Some((s.parse().ok()?, p.parse().ok()?)))
        .collect();
    let script = make::script(profile, seed, REQUESTS_PER_SCRIPT).keep(&atoms);
    let mut rig = Rig::start(profile, replayed_kinds()).expect("both servers live");
    let found = rig.run(&script).expect("both servers live");
    for (at, step) in script.steps.iter().enumerate() {
        println!("{at:3} {step}");
    }
    for d in &found {
        println!("step {}: java: {}\n        ours: {}", d.step, d.java, d.ours);
    }
    assert!(!script.steps.is_empty(), "the script has none of these parts");
    assert!(found.iter().all(|difference| difference.intended.is_some()), "the servers differ");
}
