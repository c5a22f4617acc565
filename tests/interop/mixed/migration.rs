//! Tests a live migration. A running ZooKeeper ensemble is replaced by Oxkeeper one server at a time and then
//! rolled back, with the commands from `docs/guide/migration.md`.
//!
//! No session may expire and no acknowledged write may be lost. Ephemerals and watches are verified after
//! each step, and the history of a lock at the end.

use std::time::Duration;

use crate::mixed::held::{ClientState, Locks};
use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::history::{History, now};
use crate::support::ensemble::load::{LoadDriver, LoadSpec};
use crate::support::ensemble::{Group, Plan};
use crate::support::size::is_full;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, cache, java, ox, process, skip};

/// Replaces each member with a server of kind `to`, followers first, and verifies the clients' state after
/// each one. The time at which each member is stopped is appended to `moments`.
fn replace(
    group: &mut Group,
    to: Kind,
    held: &mut ClientState,
    moments: &mut Vec<u64>,
) -> Result<(), String> {
    let leader = group.leader(SETTLE)?;
    let order: Vec<u64> = group.ids().into_iter().filter(|id| *id != leader).chain([leader]).collect();
    for id in order {
        check(group, id, "before the stop")?;
        moments.push(now());
        group.member(id).stop();
        group.leader(SETTLE)?;
        group.member(id).kind = to;
        group.join(id)?;
        check(group, id, "after the start")?;
        held.verify().map_err(|why| format!("server {id} as {to:?}: {why}\n{}", group.logs()))?;
    }
    Ok(())
}

/// Runs `oxkeeper check zoo.cfg --against <running ensemble>`, as the migration guide prescribes, and expects
/// it to succeed.
fn check(group: &mut Group, id: u64, when: &str) -> Result<(), String> {
    let config = group.member(id).config().display().to_string();
    let all = group.addresses().join(",");
    // Both kinds of server are started with these flags.
    let host = group.member(id).host.clone();
    let flags = group.site.flags(&host);
    let deadline = std::time::Instant::now() + SETTLE;
    loop {
        let mut command = ox::command(&["check", &config, "--against", &all]);
        command.args(&flags);
        // The unoptimised command replays a growing log at a low priority, which is slow on a busy machine.
        let (status, said) = process::run(command, None, Duration::from_secs(240))?;
        if status.success() {
            return Ok(());
        }
        // Followers may still be rejoining, so retry until the deadline.
        if std::time::Instant::now() > deadline {
            return Err(format!("server {id}, {when}: {said}"));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

fn migrate(java: Kind) -> Result<String, String> {
    let mut group = Group::start(&Plan::of(&[java; 3]))?;
    let shape = LoadSpec { session: Duration::from_secs(30), ..LoadSpec::default() };
    let mut loads = vec![group.load(LoadDriver::Java, &shape)?, group.load(LoadDriver::Rust, &shape)?];
    let home = Dir::new("migration");
    let mut locks = None;
    if cache::kazoo_python().is_ok() {
        loads.push(group.load(LoadDriver::Kazoo, &shape)?);
        locks = Some(Locks::start(&group.addresses().join(","), home.path())?);
    }
    let mut held = ClientState::new(&group.addresses().join(","), java != Kind::Java3414)?;
    let mut moments = Vec::new();
    replace(&mut group, Kind::Oxkeeper, &mut held, &mut moments)?;
    group.retire_secret()?;
    replace(&mut group, java, &mut held, &mut moments)?;
    held.end()?;
    let turns = locks.map(Locks::stop).transpose()?;
    let mut history = History::default();
    for load in loads {
        history.add(load.stop()?);
    }
    let gaps: Vec<f64> = moments.iter().filter_map(|at| history.gap_after(*at)).collect();
    let (faults, state) = group.finish(&history)?;
    if !faults.is_empty() || history.expired() > 0 {
        let (n, faults) = (history.expired(), faults.join("\n"));
        return Err(format!("{n} sessions ended\n{faults}\n{}", group.logs()));
    }
    Ok(format!(
        "{} writes acknowledged, 0 lost, 0 sessions lost, {} znodes, lock held {turns:?} times, gaps {gaps:.0?} ms",
        history.acknowledged(),
        state.nodes.len()
    ))
}

#[test]
fn a_running_ensemble_is_replaced_server_by_server_and_rolled_back() {
    migration_from(Kind::Java396);
}

#[test]
fn a_running_3_9_7_ensemble_is_replaced_server_by_server_and_rolled_back() {
    if !is_full() {
        return skip::not_run("mixed: live migration from 3.9.7", "`make mixed` runs it");
    }
    migration_from(Kind::Java397);
}

#[test]
fn a_running_3_10_ensemble_is_replaced_server_by_server_and_rolled_back() {
    if !is_full() {
        return skip::not_run("mixed: live migration from 3.10", "`make mixed` runs it");
    }
    migration_from(Kind::Java3100);
}

#[test]
fn a_running_3_4_ensemble_is_replaced_server_by_server_and_rolled_back() {
    if !is_full() {
        return skip::not_run("mixed: live migration from 3.4", "`make mixed` runs it");
    }
    migration_from(Kind::Java3414);
}

fn migration_from(java: Kind) {
    let _turn = run_beside_others();
    need!(&format!("mixed: live migration from {java:?}"), java::classpath(java));
    if cache::kazoo_python().is_err() {
        skip::not_run("mixed: live migration under kazoo", &cache::why_not("kazoo"));
    }
    println!("{java:?}: {}", migrate(java).unwrap_or_else(|why| panic!("{why}")));
}
