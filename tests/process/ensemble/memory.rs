//! Tests ensembles whose tree grows to the limit of their memory.

use std::time::{Duration, Instant};

use oxkeeper::proto::OpCode;
use rustix::process::Signal;

use super::run_exclusively;
use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::{Group, Plan};
use crate::support::raw_client::{Wire, set_record};

const VALUE: usize = 450_000;

fn start(adjust: impl Fn(&mut Member)) -> Group {
    // An election on an overloaded machine would disconnect the clients, which do not reconnect.
    let lines = ["preAllocSize=1024", "peerSilenceMs=0", "syncLimit=120"];
    let plan = Plan { lines: lines.map(str::to_owned).into(), ..Plan::of(&[Kind::Oxkeeper; 3]) };
    let mut group = Group::new(&plan).unwrap();
    group.members.iter_mut().for_each(adjust);
    launch_all(&mut group);
    group
}

fn launch_all(group: &mut Group) {
    for id in group.ids() {
        group.launch(id).unwrap();
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
}

fn connect(group: &mut Group) -> Wire {
    let leader = group.leader(SETTLE).unwrap();
    Wire::connect(group.member(leader).port(), 120_000).unwrap()
}

fn wait_until(group: &Group, what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + SETTLE;
    while !is_so() {
        assert!(Instant::now() < deadline, "never: {what}\n{}", group.logs());
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Returns the resident memory without the pages of the binary.
fn heap_mebibytes(member: &Member) -> usize {
    let text = std::fs::read_to_string(format!("/proc/{}/statm", member.pid().unwrap())).unwrap();
    let pages: Vec<usize> = text.split_whitespace().map(|field| field.parse().unwrap()).collect();
    ((pages[1] - pages[2]) * rustix::param::page_size()) >> 20
}

#[test]
fn a_full_ensemble_resynchronizes_restarts_and_gives_its_memory_back() {
    let _turn = run_exclusively();
    let mut group = start(|member| {
        member.resource_limits = vec![format!("--data={}", 256 << 20)];
        member.lines = vec!["forceSnapshotSync=true".to_owned()];
    });
    let mut client = connect(&mut group);
    let paths = client.fill(VALUE).unwrap();
    wait_until(&group, "all warn", || {
        group.members.iter().all(|m| m.metric("oxkeeper_memory_low") == Some(1))
    });
    // The log that a restart replays is then larger than the memory.
    for path in paths.iter().cycle().take(450) {
        assert_eq!(client.ask(OpCode::SetData, |w| set_record(w, path, &vec![8; VALUE])).unwrap().err, 0);
    }
    assert!(group.members.iter_mut().all(Member::is_running), "{}", group.logs());

    group.members.iter_mut().for_each(Member::kill);
    launch_all(&mut group);
    let mut client = connect(&mut group);
    assert_eq!(client.create("/more", &vec![0; VALUE], 0).unwrap(), -1);
    for path in &paths {
        assert_eq!(client.delete(path).unwrap(), 0);
    }
    // These displace the large transactions that are kept for learners.
    for n in 0..500 {
        assert_eq!(client.create(&format!("/{n}"), b"", 0).unwrap(), 0);
    }
    wait_until(&group, "all shrink", || group.members.iter().all(|member| heap_mebibytes(member) < 32));
}

#[test]
fn the_capacity_of_a_quorum_counts_whichever_member_leads() {
    let _turn = run_exclusively();
    let mut group = start(|member| member.lines = vec!["memory.maxDataMb=1".to_owned()]);
    let mut client = connect(&mut group);
    assert_eq!(client.fill(VALUE).unwrap().len(), 2);

    let leader = group.leader(SETTLE).unwrap();
    let followers = group.members.iter_mut().filter(|member| member.id != leader);
    for (member, mebibytes) in followers.zip([2, 0]) {
        let config = std::fs::read_to_string(member.config()).unwrap();
        std::fs::write(member.config(), config.replace("DataMb=1", &format!("DataMb={mebibytes}"))).unwrap();
        member.signal(Signal::HUP);
    }
    let mut create = |path| client.create(path, &vec![0; VALUE], 0).unwrap();
    wait_until(&group, "the followers' capacity counts", || create("/third") == 0);
    assert_eq!([create("/fourth"), create("/fifth")], [0, -1]);
}
