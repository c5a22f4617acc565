//! Growing an ensemble and replacing its disks, with the members started in different orders.

use std::time::Duration;

use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper::types::{Acl, CreateMode};

use super::{rounds, turn};
use crate::harness::{Group, Plan};
use crate::support::Kind;

/// What the ensemble is before all of its members are started.
#[derive(Clone, Copy, Debug)]
enum Before {
    Standalone,
    EnsembleOfOne,
    ThreeOfFive,
    TwoDisksReplaced,
    LogDiskReplaced,
}

const WAYS: [Before; 5] = [
    Before::Standalone,
    Before::EnsembleOfOne,
    Before::ThreeOfFive,
    Before::TwoDisksReplaced,
    Before::LogDiskReplaced,
];

fn connect(address: &str) -> Blocking {
    let config = ClientConfig::new(address).expect("an address").timeout(Duration::from_secs(60));
    Blocking::connect(config).expect("a session").0
}

/// Runs the first `count` members as an ensemble of their own, writes `/kept`, and kills them.
fn write_with(group: &mut Group, count: usize, more: &[&str]) -> Result<(), String> {
    let servers = &group.server_lines()[..count];
    let lines: Vec<String> =
        group.lines.iter().cloned().chain(more.iter().map(|line| (*line).to_owned())).collect();
    for member in &mut group.members[..count] {
        let config = member.write_config(&group.site, servers, &lines)?;
        member.launch(&group.site, &config)?;
    }
    let zk = connect(&group.members[0].address());
    zk.wait(zk.client().create("/kept", None, &[Acl::open()], CreateMode::Persistent)).expect("created");
    // A member may apply a transaction before its own disk has it, but a clean stop syncs the log.
    group.members[0].stop();
    group.members.iter_mut().for_each(crate::harness::member::Member::kill);
    Ok(())
}

fn prepare(before: Before) -> Result<Group, String> {
    let voters = if matches!(before, Before::ThreeOfFive) { 5 } else { 3 };
    let lines = ["preAllocSize=64", "dataLogDir={home}/txlog"].map(str::to_owned).to_vec();
    let mut group = Group::new(&Plan { lines, ..Plan::of(&vec![Kind::Oxkeeper; voters]) })?;
    match before {
        Before::Standalone => write_with(&mut group, 1, &[])?,
        Before::EnsembleOfOne => write_with(&mut group, 1, &["standaloneEnabled=false"])?,
        _ => write_with(&mut group, 3, &[])?,
    }
    let lost: &[(u64, &str)] = match before {
        Before::TwoDisksReplaced => &[(2, "data"), (2, "txlog"), (3, "data"), (3, "txlog")],
        Before::LogDiskReplaced => &[(3, "txlog")],
        _ => &[],
    };
    for (id, dir) in lost {
        std::fs::remove_dir_all(group.member(*id).home().join(dir)).map_err(|e| e.to_string())?;
    }
    Ok(group)
}

/// The permutation of `ids` with this number.
fn order(mut ids: Vec<u64>, mut number: usize) -> Vec<u64> {
    let mut order = Vec::new();
    while !ids.is_empty() {
        let left = ids.len();
        order.push(ids.remove(number % left));
        number /= left;
    }
    order
}

fn round(number: usize) -> Result<(), String> {
    let before = WAYS[number % WAYS.len()];
    let mut group = prepare(before)?;
    // Seven has no factor in common with the number of ways or of orders, so each way meets each order.
    let order = order(group.ids(), 5 + number / WAYS.len() * 7);
    let pause = Duration::from_millis([600, 0][number / 30 % 2]);
    println!("round {number}: {before:?}, started as {order:?}, {pause:?} apart");
    for id in order {
        group.launch(id)?;
        std::thread::sleep(pause);
    }
    group.wait_all()?;
    for address in group.addresses() {
        let zk = connect(&address);
        zk.wait(zk.client().sync("/")).expect("synced");
        let written = zk.wait(zk.client().set("/kept", Some(b"still here"), -1));
        written.map_err(|e| format!("/kept at {address}: {e}\n{}", group.logs()))?;
        zk.close();
    }
    Ok(())
}

#[test]
fn growing_and_repairing_lose_nothing_in_any_start_order() {
    let _turn = turn();
    for number in 0..rounds(WAYS.len(), 200) {
        round(number).unwrap_or_else(|why| panic!("round {number}: {why}"));
    }
}
