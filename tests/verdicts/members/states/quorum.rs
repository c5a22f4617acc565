//! States in which members are missing, slow or of different kinds.

use oxkeeper_core::proto::OpCode;
use rustix::process::Signal;

use super::{edit, put_back};
use crate::members::lab::{LEADER, Lab, PATIENCE, SUBJECT, VOTERS, WITNESS};
use crate::members::question::{NEXT_START, OTHER_MEMBERS};
use crate::members::state::{State, fault, healthy};
use crate::support::Kind::{Java396, Oxkeeper};
use crate::support::raw_client::{Wire, set_record};
use crate::support::slow_disk::SlowDisk;
use crate::support::wait::eventually;

const OTHERS: [u64; 2] = [WITNESS, LEADER];
const STANDBY: [u64; 3] = [4, 5, 6];

pub fn rows() -> Vec<State> {
    let with_two_sites = |row: State| row.members([Oxkeeper; 3], 3).settings("secondSite.servers=4,5,6");
    [of_absent_members(), of_slow_members()]
        .into_iter()
        .flatten()
        .chain(of_sites().into_iter().map(with_two_sites))
        .collect()
}

fn of_absent_members() -> Vec<State> {
    let clone_id = |lab: &mut Lab| edit(&lab.file(SUBJECT, "data/myid"), |_| "1".to_owned());
    vec![
        healthy("a new leader without a write", |lab| lab.elect(SUBJECT)),
        healthy("an observer", |_| ()).members([Oxkeeper; 3], 1),
        healthy("ZooKeeper leads", |_| ())
            .members([Oxkeeper, Oxkeeper, Java396], 0)
            .settings("quorum.auth.serverRequireSasl=false")
            .before_start(|lab| lab.set(LEADER, "quorum.auth.learnerRequireSasl=false")),
        fault("the member is down", |lab| kill(lab, &[SUBJECT]), start_missing),
        fault("another member is down", |lab| kill(lab, &[WITNESS]), start_missing).short(),
        fault("both other members are down", |lab| kill(lab, &OTHERS), start_missing)
            .unknown(&[OTHER_MEMBERS]),
        fault("a wrong myid", clone_id, |lab| put_back(&lab.file(SUBJECT, "data/myid")))
            .unknown(&[NEXT_START]),
        fault("a conflicting history", write_alone, keep_other_history)
            .reports("leader_refused")
            .unknown(&[NEXT_START, OTHER_MEMBERS]),
    ]
}

fn of_slow_members() -> Vec<State> {
    vec![
        fault(
            "both other members are paused",
            |lab| signal(lab, &OTHERS, Signal::STOP),
            |lab| signal(lab, &OTHERS, Signal::CONT),
        )
        .settings("peerSilenceMs=4000")
        .reports("cut_off")
        .unknown(&[OTHER_MEMBERS]),
        fault("another member's disk stalls", stall_disk, |lab| lab.held.clear())
            .settings("peerSilenceMs=4000")
            .reported_by(WITNESS, "disk_stalled")
            .unknown(&[OTHER_MEMBERS]),
        fault("requests pile up before stalled disks", pile_up_requests, |lab| lab.held.clear())
            .settings("peerSilenceMs=4000\nglobalOutstandingLimit=5000\nsessionRequireClientSASLAuth=false")
            .reported_by(WITNESS, "requests_queued")
            .reported_by(WITNESS, "disk_stalled")
            .unknown(&[OTHER_MEMBERS]),
    ]
}

fn of_sites() -> Vec<State> {
    vec![
        healthy("two sites", |_| ()),
        fault("the active site is down", |lab| kill(lab, &VOTERS), start_missing)
            .reported_by(4, "site_lagging")
            .unknown(&[OTHER_MEMBERS]),
        fault("a start without the other site", start_one_site, start_missing)
            .reports("site_unconfirmed")
            .unknown(&[OTHER_MEMBERS]),
    ]
}

fn signal(lab: &mut Lab, ids: &[u64], signal: Signal) {
    ids.iter().for_each(|id| lab.group.member(*id).signal(signal));
}

pub fn kill(lab: &mut Lab, ids: &[u64]) {
    assert!(lab.accepts_client(ids[0], PATIENCE));
    signal(lab, ids, Signal::KILL);
    ids.iter().for_each(|id| lab.group.member(*id).kill());
}

pub fn start_missing(lab: &mut Lab) {
    for id in lab.group.ids() {
        if !lab.group.member(id).is_running() {
            lab.launch(id);
        }
    }
    lab.await_all();
}

fn start_one_site(lab: &mut Lab) {
    kill(lab, &[VOTERS, STANDBY].concat());
    VOTERS.into_iter().for_each(|id| lab.launch(id));
}

/// Lets the member take writes as a standalone server, while the ensemble takes others.
fn write_alone(lab: &mut Lab) {
    kill(lab, &[SUBJECT]);
    edit(&lab.member(SUBJECT).config(), |text| text.replace("\nserver.", "\n#server."));
    let answer = lab.run(SUBJECT, "resolve --standalone");
    assert!(answer.is_success, "{}", answer.text);
    lab.restart(SUBJECT);
    assert!(lab.accepts_client(SUBJECT, PATIENCE) && lab.accepts_client(LEADER, PATIENCE));
    lab.stop(SUBJECT);
    put_back(&lab.member(SUBJECT).config());
    lab.launch(SUBJECT);
}

fn keep_other_history(lab: &mut Lab) {
    lab.stop(SUBJECT);
    let answer = lab.run(SUBJECT, "resolve --keep other --force");
    assert!(answer.is_success, "{}", answer.text);
    lab.launch(SUBJECT);
}

fn freeze_disk(lab: &mut Lab, id: u64) {
    lab.held.push(Box::new(SlowDisk::frozen(lab.member(id).pid().unwrap())));
}

fn stall_disk(lab: &mut Lab) {
    freeze_disk(lab, WITNESS);
    eventually("a stalled write", || {
        lab.accepts_client(LEADER, PATIENCE) && lab.reports(WITNESS, "disk_stalled")
    });
}

fn pile_up_requests(lab: &mut Lab) {
    let clients: Vec<_> =
        (0..20).map(|_| Wire::connect(lab.member(WITNESS).port(), 120_000).unwrap()).collect();
    OTHERS.into_iter().for_each(|id| freeze_disk(lab, id));
    for mut client in clients {
        let mut requests = Vec::new();
        for _ in 0..100 {
            client.put(&mut requests, OpCode::SetData, |record| set_record(record, "/", b"x"));
        }
        client.send(&requests).unwrap();
        lab.held.push(Box::new(client));
    }
}
