//! Exhausts the file descriptors, the memory and the disks of all three members of a Kerberized ensemble, in
//! turn. No member may exit, Hadoop's elector must keep its lock, and writes must work again without a restart.

use super::actor::Actor;
use super::field::{ClientMode, Testbed, Tools};
use crate::need;
use crate::support::Kind;
use crate::support::dirs::Dir;
use crate::support::ensemble::member::Member;
use crate::support::raw_client::Wire;
use crate::support::size::is_full;
use crate::support::small_disk::SmallDisk;

const OPEN_FILES: usize = 400;
/// Nothing purges the small disk, which has room for only a few snapshots of a full tree.
const SNAP_COUNT: usize = 5000;
const SESSION_MS: i32 = 120_000;
const LOCK: &str = "/hadoop-ha/cluster/ActiveStandbyElectorLock";

fn limit(member: &mut Member, disk: &SmallDisk) {
    member.resource_limits = vec![format!("--nofile={OPEN_FILES}"), format!("--data={}", 256 << 20)];
    member.put_data_in(&disk.path().join(member.id.to_string()));
    // Only the clients that cause the load do not authenticate.
    let lines = ["sessionRequireClientSASLAuth=false", "preAllocSize=64", "peerSilenceMs=5000"];
    member.lines.extend(lines.map(str::to_owned));
    member.lines.push(format!("snapCount={SNAP_COUNT}"));
}

fn elector(field: &Testbed<'_>, name: &str) -> Actor {
    let conf = [
        ("name", name.to_owned()),
        ("parent", "/hadoop-ha/cluster".to_owned()),
        ("ha.zookeeper.quorum", field.servers()),
        ("ha.zookeeper.acl", "sasl:hdfs:rwcda".to_owned()),
        ("ha.zookeeper.session-timeout.ms", SESSION_MS.to_string()),
    ];
    field.actor(name, "hdfs", true, "Zkfc", &conf)
}

fn connect(member: &Member) -> Option<Wire> {
    Wire::connect(member.port(), SESSION_MS).ok()
}

fn assert_still_active(field: &mut Testbed<'_>, active: &mut Actor) {
    assert!(field.group.members.iter_mut().all(Member::is_running), "{}", field.group.logs());
    active.ask("who", "leads");
    active.assert_not_printed(&["neutral", "standby", "fatal"]);
}

fn assert_recovers(field: &mut Testbed<'_>, active: &mut Actor) {
    for id in field.group.ids() {
        field.wait_until("each member accepts writes", |field| {
            connect(field.group.member(id))?.create("/again-", &[0; 9999], 2).ok().filter(|code| *code == 0)
        });
    }
    assert!(field.owner("hdfs", LOCK).is_some());
    assert_still_active(field, active);
}

fn exhaust_descriptors(field: &mut Testbed<'_>, active: &mut Actor) {
    let mut crowd = Vec::new();
    for member in &field.group.members {
        let clients: Vec<Wire> = (0..OPEN_FILES).map_while(|_| connect(member)).collect();
        assert!((1..OPEN_FILES).contains(&clients.len()), "{}", member.log_end());
        crowd.extend(clients);
    }
    // Each member must open a snapshot and a new log meanwhile.
    for _ in 0..SNAP_COUNT + 100 {
        assert_eq!(crowd[0].create("/busy-", b"", 2).unwrap(), 0);
    }
    assert_still_active(field, active);
}

/// Creates znodes until even the smallest is refused, and returns their paths.
///
/// The capacity can grow meanwhile. Filling that room with the smallest znodes would take so many transactions that
/// their snapshots would fill the disk, so the larger size is always tried first.
fn fill_memory(job: &mut Wire) -> Vec<String> {
    let mut paths = job.fill(500_000).unwrap();
    for number in 0..SNAP_COUNT * 2 {
        let path = format!("/filler-{number}");
        let is_refused = |bytes| match job.create(&path, &vec![7; bytes], 0).unwrap() {
            0 => false,
            -1 => true,
            code => panic!("{path}: error {code}"),
        };
        if [10_000, 1].into_iter().all(is_refused) {
            return paths;
        }
        paths.push(path);
    }
    panic!("the smallest znodes are never refused");
}

/// Also fails over while the memory is full, to an elector that has no session yet. Returns that elector.
fn exhaust_memory(field: &mut Testbed<'_>, mut active: Actor) -> Actor {
    let mut job = connect(field.group.member(1)).unwrap();
    let paths = fill_memory(&mut job);
    let mut next = elector(field, "namenode2");
    next.ask("join", "standby");
    assert_still_active(field, &mut active);
    active.ask("quit", "gone");
    next.wait_for_line("active");
    next.mark();
    for path in paths {
        assert_eq!(job.delete(&path).unwrap(), 0);
    }
    next
}

fn exhaust_disk(field: &mut Testbed<'_>, active: &mut Actor, disk: &SmallDisk) {
    disk.fill();
    field.wait_until("writes are refused", |field| {
        connect(field.group.member(1))?.create("/full-", &[0; 99_999], 2).ok().filter(|code| *code == -1)
    });
    // Reading the lock needs a new Kerberos authentication.
    assert!(field.owner("hdfs", LOCK).is_some());
    assert_still_active(field, active);
    disk.clear();
}

#[test]
fn an_elector_keeps_its_lock_while_descriptors_memory_and_disks_run_out() {
    let part = "Hadoop's elector while resources run out";
    if !is_full() {
        return crate::support::skip::not_run(part, "`make hadoop` runs it");
    }
    need!(part, crate::support::ensemble::site::available());
    let tools = need!(part, Tools::prepare());
    let home = Dir::new("small-disk");
    let disk = need!(part, SmallDisk::mount(home.path(), 800));
    let way = ClientMode { ticket: false, tls: false };
    let mut field = Testbed::start_with(Kind::Oxkeeper, way, &tools, |member| limit(member, &disk))
        .unwrap_or_else(|why| panic!("{why}"));
    let mut active = elector(&field, "nn1");
    active.ask("format", "formatted");
    active.ask("join", "active");
    active.mark();

    exhaust_descriptors(&mut field, &mut active);
    assert_recovers(&mut field, &mut active);
    let mut active = exhaust_memory(&mut field, active);
    assert_recovers(&mut field, &mut active);
    exhaust_disk(&mut field, &mut active, &disk);
    assert_recovers(&mut field, &mut active);
}
