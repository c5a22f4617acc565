//! Tests ensembles in which a member is killed, is paused, runs out of disk space, or has a slow disk.

use rustix::process::Signal;

use super::{LoadedGroup, plan, rounds};
use crate::need;
use crate::support::Kind;
use crate::support::dirs::Dir;
use crate::support::ensemble::history::now;
use crate::support::ensemble::site::available;
use crate::support::ensemble::{Plan, Security};
use crate::support::slow_disk::{SYNC_DELAY, SlowDisk};
use crate::support::small_disk::SmallDisk;
use crate::support::turns::{run_beside_others, run_exclusively};

#[test]
fn ensemble_kills_of_the_leader_lose_nothing() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let mut loaded = LoadedGroup::start(&plan()).unwrap_or_else(|why| panic!("{why}"));
    for round in 0..rounds(3, 50) {
        let id = loaded.leader();
        loaded.record_event(format!("kill -9 of leader {id}"));
        loaded.group.member(id).kill();
        loaded.wait_for_progress();
        if round % 3 == 2 {
            // Kill a second member too, so that the quorum is lost. Writes must resume once both are back.
            let other = loaded.leader();
            loaded.group.member(other).kill();
            loaded.join_both(id, other);
        } else {
            loaded.join(id);
        }
        loaded.wait_for_progress();
    }
    loaded.finish(0);
}

impl LoadedGroup {
    /// Starts two members before waiting for either of them to serve.
    fn join_both(&mut self, a: u64, b: u64) {
        for id in [a, b] {
            self.group.launch(id).unwrap_or_else(|why| panic!("{why}"));
        }
        self.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    }
}

#[test]
fn ensemble_keeps_serving_while_a_member_is_paused() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let mut loaded = LoadedGroup::start(&plan()).unwrap_or_else(|why| panic!("{why}"));
    for _ in 0..rounds(1, 6) {
        let leader = loaded.leader();
        let follower = loaded.follower();
        for id in [follower, leader] {
            loaded.record_event(format!("SIGSTOP of server {id}"));
            loaded.group.member(id).signal(Signal::STOP);
            loaded.wait_for_progress();
            loaded.group.member(id).signal(Signal::CONT);
            loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
            loaded.wait_for_progress();
        }
    }
    loaded.finish(0);
}

#[test]
fn ensemble_a_full_disk_affects_only_its_member() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let home = Dir::new("small");
    let disk = need!("ensemble: a full disk", SmallDisk::mount(home.path(), 48));
    let plan = Plan { lines: vec!["preAllocSize=64".to_owned()], ..plan() };
    let mut group = crate::support::ensemble::Group::new(&plan).unwrap_or_else(|why| panic!("{why}"));
    // The member with the highest id is the first leader, so this fills the leader's disk.
    group.member(3).put_data_in(&disk.path().join("data"));
    for id in group.ids() {
        group.launch(id).unwrap_or_else(|why| panic!("{why}"));
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    let load = group
        .load(crate::support::ensemble::load::LoadDriver::Rust, &super::shape())
        .unwrap_or_else(|w| panic!("{w}"));
    let mut loaded = LoadedGroup { group, load, moments: Vec::new() };
    for _ in 0..rounds(1, 3) {
        let leader = loaded.leader();
        loaded.record_event(format!("disk full of server 3, server {leader} leads"));
        disk.fill();
        loaded.wait_for_progress();
        disk.clear();
        if !loaded.group.member(3).is_running() {
            loaded.join(3);
        }
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        loaded.wait_for_progress();
    }
    loaded.finish(0);
}

#[test]
fn ensemble_one_slow_disk_does_not_delay_writes() {
    let _turn = run_exclusively();
    need!("ensemble: Kerberos", available());
    need!("ensemble: a slow disk", SlowDisk::possible());
    // The full run repeats the test with ZooKeeper, to show that it demands no more of Oxkeeper than
    // ZooKeeper delivers.
    let java = Plan::of(&[Kind::Java396; 3]).secured(Security::FULL);
    for plan in [plan(), java].iter().take(rounds(1, 2)) {
        slow_disks(plan);
    }
}

/// A write needs only two of the three disks, so it must not wait for one slow disk, whether that is the
/// leader's or a follower's.
fn slow_disks(plan: &Plan) {
    let mut loaded = LoadedGroup::start(plan).unwrap_or_else(|why| panic!("{why}"));
    for leads in [true, false] {
        let id = if leads { loaded.leader() } else { loaded.follower() };
        let pid = loaded.group.member(id).pid().expect("a running server");
        let disk = SlowDisk::of(pid);
        let from = now();
        std::thread::sleep(SYNC_DELAY * 2);
        let mut waits = loaded.load.so_far().waits_after(from);
        drop(disk);
        waits.sort_by(f64::total_cmp);
        let waited = |position: usize| waits.get(position).copied().unwrap_or(f64::INFINITY);
        let median = waited(waits.len() / 2);
        let longest = waited(waits.len().saturating_sub(1));
        let said = format!("{} writes, median {median:.0} ms, longest {longest:.0} ms", waits.len());
        println!("server {id}, leader: {leads}, syncs slowly: {said}");
        assert!(longest * 2.0 < SYNC_DELAY.as_millis() as f64, "writes wait for the slow disk: {said}");
    }
    loaded.finish(0);
}
