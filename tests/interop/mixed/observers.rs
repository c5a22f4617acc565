//! Tests observers that connect to a follower (`observerMasterPort`): an Oxkeeper observer with ZooKeeper
//! followers, and the reverse.
//!
//! The tests check that:
//!
//! * The observer does not connect to the leader while a follower serves observers.
//! * After switching to another follower, the observer keeps receiving the leader's commits.
//! * Writes sent through the observer, and its final state, pass the same checks as those of any other
//!   member.
//!

use std::time::{Duration, Instant};

use crate::mixed::cell::wait_for_progress;
use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::history::History;
use crate::support::ensemble::load::{LoadDriver, LoadSpec};
use crate::support::ensemble::{Group, Plan};
use crate::support::size::is_full;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, fourlw, java, ports, skip};

/// Waits until `mntr` shows that the observer is connected to a server whose id satisfies `wanted`, and
/// returns that id.
fn wait_for_master(group: &mut Group, observer: u64, wanted: impl Fn(i64) -> bool) -> Result<i64, String> {
    let deadline = Instant::now() + SETTLE;
    loop {
        let said = group.member(observer).ask("mntr").unwrap_or_default();
        let id = fourlw::value(&said, "zk_observer_master_id").and_then(|id| id.parse().ok());
        match id {
            Some(id) if wanted(id) => return Ok(id),
            _ if Instant::now() > deadline => {
                return Err(format!("server {observer} is connected to {id:?}\n{}", group.logs()));
            }
            _ => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}

/// Waits until the observer has applied the zxid that member `from` has now.
fn wait_until_caught_up(group: &mut Group, observer: u64, from: u64) -> Result<(), String> {
    let applied = |group: &mut Group, id: u64| {
        let said = group.member(id).ask("srvr").unwrap_or_default();
        let hex = fourlw::value(&said, "Zxid").and_then(|zxid| zxid.strip_prefix("0x"));
        hex.and_then(|hex| i64::from_str_radix(hex, 16).ok())
    };
    let deadline = Instant::now() + SETTLE;
    let mut goal = None;
    loop {
        goal = goal.or_else(|| applied(group, from));
        let at = applied(group, observer);
        match (goal, at) {
            (Some(goal), Some(at)) if at >= goal => return Ok(()),
            _ if Instant::now() > deadline => {
                let goal = goal.unwrap_or_default();
                let at = at.unwrap_or_default();
                let said = format!("server {observer} stays at 0x{at:x}, server {from} was at 0x{goal:x}");
                return Err(format!("{said}\n{}", group.logs()));
            }
            _ => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}

/// Runs three voters and one observer under load. First kills the follower that serves the observer, and then
/// the leader.
fn run_scenario(voters: Kind, observer: Kind) -> Result<String, String> {
    let lines = vec![format!("observerMasterPort={}", ports::free())];
    let plan = Plan { observers: vec![observer], own_addresses: true, lines, ..Plan::of(&[voters; 3]) };
    let mut group = Group::start(&plan)?;
    let leader = group.leader(SETTLE)?;
    let follows = |leader: u64, id: i64| (1..=3).contains(&id) && id as u64 != leader;
    let first = wait_for_master(&mut group, 4, |id| follows(leader, id))?;
    // The clients start at different servers, so with four clients one of them uses the observer.
    let loads = vec![group.load(LoadDriver::Rust, &LoadSpec { clients: 4, ..LoadSpec::default() })?];
    wait_for_progress(&loads)?;
    group.member(first as u64).kill();
    let second = wait_for_master(&mut group, 4, |id| follows(leader, id) && id != first)?;
    wait_for_progress(&loads)?;
    wait_until_caught_up(&mut group, 4, leader)?;
    group.join(first as u64)?;
    wait_for_progress(&loads)?;
    group.member(leader).kill();
    let next = group.leader(SETTLE)?;
    let third = wait_for_master(&mut group, 4, |id| (1..=3).contains(&id) && id as u64 != leader)?;
    wait_for_progress(&loads)?;
    wait_until_caught_up(&mut group, 4, next)?;
    group.join(leader)?;
    group.wait_all()?;
    wait_for_progress(&loads)?;
    let mut history = History::default();
    for load in loads {
        history.add(load.stop().map_err(|why| format!("{why}\n{}", group.logs()))?);
    }
    let (faults, _) = group.finish(&history)?;
    if !faults.is_empty() || history.expired() > 0 {
        let ended = history.expired();
        let faults = faults.join("\n");
        return Err(format!("{ended} sessions ended\n{faults}\n{}", group.logs()));
    }
    let n = history.acknowledged();
    Ok(format!(
        "{n} writes acknowledged; server 4 behind {first}, {second}, {third}; {leader} led, then {next}"
    ))
}

#[test]
fn observers_learn_from_followers_of_the_other_kind() {
    let _turn = run_beside_others();
    need!("mixed: observers behind followers", java::classpath(Kind::Java396));
    for (voters, observer) in [(Kind::Java396, Kind::Oxkeeper), (Kind::Oxkeeper, Kind::Java396)] {
        match run_scenario(voters, observer) {
            Ok(shown) => println!("{voters:?} x 3, {observer:?} observes: {shown}"),
            Err(why) => panic!("{voters:?} x 3, {observer:?} observes: {why}"),
        }
    }
}

#[test]
fn observers_learn_from_followers_of_their_own_kind() {
    if !is_full() {
        return skip::not_run("mixed: observers of the same kind", "`make mixed` runs it");
    }
    let _turn = run_beside_others();
    println!("{}", run_scenario(Kind::Oxkeeper, Kind::Oxkeeper).unwrap_or_else(|why| panic!("{why}")));
    need!("mixed: control of observers behind followers", java::classpath(Kind::Java396));
    println!("{}", run_scenario(Kind::Java396, Kind::Java396).unwrap_or_else(|why| panic!("{why}")));
}
