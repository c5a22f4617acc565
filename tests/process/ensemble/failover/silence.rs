//! Tests failover when a host's packets are dropped or its disk stops responding. Each member runs in its own
//! network namespace.
//!
//! A short run (CI) executes each scenario once, with three members and long ticks. With those
//! ticks, a member that waited for `initLimit` or `syncLimit` would take far longer than fast failure
//! detection takes even on an overloaded machine. The short run can therefore distinguish the two without a
//! tight time limit.

use std::cell::Cell;
use std::fmt;
use std::time::{Duration, Instant};

use oxkeeper::client::{Client, Events, KeeperState};
use oxkeeper_core::types::{Acl, CreateMode};

use super::{LONG_HOLD, LONG_SESSION, RETRY, connect, ensure, must, others, retry, runtime, summary};
use crate::need;
use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::network::Network;
use crate::support::ensemble::{Group, Plan};
use crate::support::size;
use crate::support::slow_disk::SlowDisk;
use crate::support::turns::run_exclusively;

const NAMESPACES: &str = "ensemble: silent hosts in network namespaces";
const ZNODE: &str = "/znode";

/// A limit that is shorter than both `initLimit` and `syncLimit` under [`Ticks::Long`].
const BELOW_TICK_LIMITS: Duration = Duration::from_secs(35);

#[derive(Clone, Copy, Debug)]
enum Ticks {
    /// ZooKeeper's sample configuration.
    Default,
    /// The defaults of Huawei's MRS.
    Long,
}

#[derive(Clone, Copy)]
struct Setup {
    members: usize,
    ticks: Ticks,
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} members, {:?} ticks", self.members, self.ticks)
    }
}

impl Setup {
    fn start(self) -> Group {
        let ticks = match self.ticks {
            Ticks::Default => ["tickTime=2000", "initLimit=10", "syncLimit=5"],
            Ticks::Long => ["tickTime=4000", "initLimit=10", "syncLimit=15"],
        };
        let lines = ticks.into_iter().chain([LONG_HOLD, "preAllocSize=1024"]).map(str::to_owned).collect();
        must(Group::start(&Plan {
            in_namespaces: true,
            lines,
            ..Plan::of(&vec![Kind::Oxkeeper; self.members])
        }))
    }
}

/// Runs a scenario in every setup, each time on a new ensemble. Prints each setup's results as formatted by
/// `describe`, and returns all results.
fn measure<T>(scenario: impl Fn(&mut Group) -> T, describe: impl Fn(&[T]) -> String) -> Vec<T> {
    let all = [(3, Ticks::Long), (3, Ticks::Default), (5, Ticks::Long), (5, Ticks::Default)];
    let mut results = Vec::new();
    for (members, ticks) in all.into_iter().take(if size::is_full() { all.len() } else { 1 }) {
        let setting = Setup { members, ticks };
        let runs = 0..size::count("OXKEEPER_REPEATS", 1, 3);
        let of_setting: Vec<T> = runs.map(|_| run_once(setting, &scenario)).collect();
        println!("{setting}: {}", describe(&of_setting));
        results.extend(of_setting);
    }
    results
}

fn run_once<T>(setting: Setup, scenario: impl Fn(&mut Group) -> T) -> T {
    let mut group = setting.start();
    let result = scenario(&mut group);
    group.members.iter_mut().for_each(|member| member.kill());
    result
}

fn assert_within(outages: &[Duration], target: Duration) {
    let limit = if size::is_full() { target } else { BELOW_TICK_LIMITS };
    assert!(outages.iter().all(|outage| *outage < limit), "not all within {limit:?}: {outages:?}");
}

async fn client_at(group: &mut Group, id: u64) -> (Client, Events) {
    let (client, events) = connect(&group.member(id).address(), LONG_SESSION).await;
    retry(async || ensure(&client, ZNODE).await).await;
    (client, events)
}

/// Writes to the test znode, retrying until the write succeeds. Returns the znode's new version.
async fn write(client: &Client) -> i32 {
    retry(async || client.set(ZNODE, None, -1).await).await.version
}

#[test]
fn surviving_members_close_no_connection() {
    const CLIENTS: usize = 102;
    let _turn = run_exclusively();
    need!(NAMESPACES, Network::new(1).map(drop));
    let closed_by = async |group: &mut Group, is_killed: bool| {
        let leader = must(group.leader(SETTLE));
        let mut clients = Vec::new();
        for id in others(group, leader).into_iter().cycle().take(CLIENTS) {
            clients.push(client_at(group, id).await);
        }
        if is_killed {
            group.member(leader).kill();
        } else {
            group.member(leader).stop();
        }
        let mut closed = 0;
        for (client, events) in &mut clients {
            write(client).await;
            let mut states = std::iter::from_fn(|| events.try_recv().ok()).map(|event| event.state);
            closed += usize::from(states.any(|state| state == KeeperState::Disconnected));
        }
        must(group.join(leader));
        closed
    };
    let closed = measure(
        |group| [true, false].map(|is_killed| runtime().block_on(closed_by(group, is_killed))),
        |closed| format!("connections closed of {CLIENTS}, by [SIGKILL, SIGTERM] of the leader: {closed:?}"),
    );
    assert!(closed.iter().all(|closed| *closed == [0, 0]));
}

#[test]
fn a_silent_leader_is_replaced_regardless_of_tick_settings() {
    let _turn = run_exclusively();
    need!(NAMESPACES, Network::new(1).map(drop));
    let scenario = async |group: &mut Group| {
        let leader = must(group.leader(SETTLE));
        let follower = must(group.follower());
        let (client, _) = client_at(group, follower).await;
        let silenced = Instant::now();
        must(group.network().isolate(leader));
        write(&client).await;
        silenced.elapsed()
    };
    let outages = measure(
        |group| runtime().block_on(scenario(group)),
        |outages| format!("next write after the leader's host went silent: {}", summary(outages)),
    );
    assert_within(&outages, Duration::from_secs(2));
}

/// Cuts a member off from the others while one of its clients holds a lock. Returns the seconds between that
/// client losing its connection and a client of another member acquiring the lock. A negative result means
/// that both held the lock at once.
async fn margin_between_holders(group: &mut Group, victim: u64) -> f64 {
    const LOCK: &str = "/lock";
    let lock = async |client: &Client| client.create(LOCK, None, &[Acl::open()], CreateMode::Ephemeral).await;
    let (holder, mut events) = connect(&group.member(victim).address(), Duration::from_secs(10)).await;
    let (rival, _) = client_at(group, others(group, victim)[0]).await;
    lock(&holder).await.expect("the lock is free");
    let cut = Instant::now();
    must(group.network().cut_off(victim));
    let gave_up = async {
        while events.recv().await.is_some_and(|event| event.state != KeeperState::Disconnected) {}
        cut.elapsed()
    };
    let taken = async {
        while lock(&rival).await.is_err() {
            tokio::time::sleep(10 * RETRY).await;
        }
        cut.elapsed()
    };
    let both = tokio::time::timeout(2 * SETTLE, async { tokio::join!(gave_up, taken) }).await;
    let (gave_up, taken) =
        both.unwrap_or_else(|_| panic!("the lock does not change hands:\n{}", group.logs()));
    taken.as_secs_f64() - gave_up.as_secs_f64()
}

fn assert_lock_never_has_two_holders(victim: impl Fn(&mut Group) -> u64) {
    let margins = measure(
        |group| {
            let victim = victim(group);
            runtime().block_on(margin_between_holders(group, victim))
        },
        |margins| {
            format!("seconds from the holder's disconnect until another client had its lock: {margins:.1?}")
        },
    );
    assert!(margins.iter().all(|margin| *margin > 0.0), "two clients held the lock");
}

#[test]
fn the_client_of_a_cut_off_follower_gives_up_before_it_loses_its_lock() {
    let _turn = run_exclusively();
    need!(NAMESPACES, Network::new(1).map(drop));
    assert_lock_never_has_two_holders(|group| must(group.follower()));
}

#[test]
fn the_client_of_a_cut_off_leader_gives_up_before_it_loses_its_lock() {
    let _turn = run_exclusively();
    need!(NAMESPACES, Network::new(1).map(drop));
    assert_lock_never_has_two_holders(|group| must(group.leader(SETTLE)));
}

/// Repeatedly syncs and reads on a leader that is cut off, while the other members elect a new leader and
/// accept writes. Returns the number of stale reads and the total number of reads. A read is stale if it
/// misses a write that was acknowledged before its `sync`.
async fn stale_reads(group: &mut Group) -> (usize, usize) {
    let leader = must(group.leader(SETTLE));
    let followers = others(group, leader);
    let (reader, _) = client_at(group, leader).await;
    let (writer, _) = client_at(group, followers[0]).await;
    let acknowledged = Cell::new(write(&writer).await);
    let mut stale = 0;
    let mut reads = 0;
    let mut read = async || {
        let expected = acknowledged.get();
        if reader.sync(ZNODE).await.is_ok()
            && let Ok((_, stat)) = reader.get(ZNODE, false).await
        {
            reads += 1;
            stale += usize::from(stat.version < expected);
        }
    };
    read().await;
    must(group.network().cut_off(leader));
    // Restart the followers so that they elect a leader immediately. Otherwise they would wait for a timeout
    // that also makes the old leader step down.
    followers.iter().for_each(|id| group.member(*id).kill());
    followers.iter().for_each(|id| must(group.launch(*id)));
    let reading = async {
        loop {
            read().await;
            tokio::time::sleep(RETRY).await;
        }
    };
    let writing = async {
        for _ in 0..100 {
            acknowledged.set(write(&writer).await);
            tokio::time::sleep(RETRY).await;
        }
    };
    tokio::select! {
        () = reading => {}
        () = writing => {}
    }
    (stale, reads)
}

#[test]
fn a_read_after_sync_at_a_deposed_leader_is_never_stale() {
    let _turn = run_exclusively();
    need!(NAMESPACES, Network::new(1).map(drop));
    let counts = measure(
        |group| runtime().block_on(stale_reads(group)),
        |counts| format!("(stale reads, reads) after sync at a deposed leader: {counts:?}"),
    );
    assert!(counts.iter().all(|(stale, reads)| *stale == 0 && *reads > 0));
}

/// Freezes the disk of the member that would win the next election, and kills the leader. Returns the time
/// until the next write succeeds.
async fn outage_with_frozen_favourite(group: &mut Group) -> Duration {
    // Among members with equal histories, the one with the highest id wins the election.
    let favourite = group.members.len() as u64;
    while must(group.leader(SETTLE)) == favourite {
        group.member(favourite).kill();
        must(group.leader(SETTLE));
        must(group.join(favourite));
    }
    let leader = must(group.leader(SETTLE));
    let witness = if leader == 1 { 2 } else { 1 };
    let (client, _) = client_at(group, witness).await;
    must(group.wait_in_sync());
    let _disk = SlowDisk::frozen(group.member(favourite).pid().expect("it runs"));
    let killed = Instant::now();
    group.member(leader).kill();
    // In an ensemble of three, a quorum needs both members with working disks, so the killed one must come
    // back.
    if group.members.len() == 3 {
        must(group.launch(leader));
    }
    write(&client).await;
    killed.elapsed()
}

#[test]
fn a_member_with_a_frozen_disk_does_not_hold_up_an_election() {
    let _turn = run_exclusively();
    need!(NAMESPACES, Network::new(1).map(drop));
    need!("ensemble: a frozen disk", SlowDisk::possible());
    let outages = measure(
        |group| runtime().block_on(outage_with_frozen_favourite(group)),
        |outages| format!("next write when the election's favourite has a frozen disk: {}", summary(outages)),
    );
    assert_within(&outages, Duration::from_secs(3));
}
