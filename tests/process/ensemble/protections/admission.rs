//! Tests which learners receive the data.

use std::time::Duration;

use rustix::process::Signal;

use super::{Outcome, run};
use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::network::Network;
use crate::support::ensemble::{Group, Plan};
use crate::support::wait::eventually;
use crate::support::{Kind, java};

/// Writes the zoo.cfg of member `id` with the first `listed` members in it.
pub(super) fn configure(group: &Group, id: u64, listed: usize) -> Outcome {
    let member = group.members.iter().find(|member| member.id == id).expect("a member");
    member.write_config(&group.site, &group.server_lines()[..listed], &group.lines)?;
    Ok(())
}

pub(super) fn launch(group: &mut Group, id: u64, listed: usize) -> Outcome {
    configure(group, id, listed)?;
    let member = group.members.iter_mut().find(|member| member.id == id).expect("a member");
    Ok(member.launch(&group.site, &member.config())?)
}

/// Starts the first `listed` members, which know of no others, and returns the leader.
pub(super) fn found(group: &mut Group, listed: usize) -> Outcome<u64> {
    (1..).take(listed).try_for_each(|id| launch(group, id, listed))?;
    group.wait_all()?;
    Ok(group.leader(SETTLE)?)
}

fn wait_for_refusal(group: &mut Group, leader: u64, reason: &str) {
    eventually(reason, || group.member(leader).log().contains(&format!("is refused, because {reason}")));
}

fn unlisted_observer(kind: Kind) -> Outcome {
    let mut group = Group::new(&Plan { observers: vec![kind], ..Plan::of(&[Kind::Oxkeeper; 3]) })?;
    let leader = found(&mut group, 3)?;
    launch(&mut group, 4, 4)?;
    wait_for_refusal(&mut group, leader, "it is not a member");
    assert_eq!(group.member(4).mode(), None);
    configure(&group, leader, 4)?;
    group.wait_all()?;
    assert_eq!(group.leader(SETTLE)?, leader);
    Ok(())
}

#[test]
fn ensemble_an_observer_is_served_only_once_a_file_lists_it() {
    run(|| unlisted_observer(Kind::Oxkeeper));
}

#[test]
fn ensemble_a_java_observer_is_served_only_once_a_file_lists_it() {
    need!("ensemble: an unlisted ZooKeeper observer", java::classpath(Kind::Java396));
    run(|| unlisted_observer(Kind::Java396));
}

/// Starts a second server with the id of observer 4, and with other ports.
fn launch_twin(group: &Group) -> Outcome<Member> {
    let mut twin = Member::new(4, Kind::Oxkeeper, true, None, false);
    let lines = [&group.server_lines()[..3], &[twin.server_line()]].concat();
    let config = twin.write_config(&group.site, &lines, &group.lines)?;
    twin.launch(&group.site, &config)?;
    Ok(twin)
}

#[test]
fn ensemble_a_stalled_member_keeps_its_place() {
    run(|| {
        let lines = vec!["syncLimit=120".to_owned()];
        let mut group =
            Group::start(&Plan { observers: vec![Kind::Oxkeeper], lines, ..Plan::of(&[Kind::Oxkeeper; 3]) })?;
        let leader = group.leader(SETTLE)?;
        group.member(4).signal(Signal::STOP);
        let twin = launch_twin(&group)?;
        wait_for_refusal(&mut group, leader, "another server runs with that id");
        group.member(4).signal(Signal::CONT);
        assert_eq!(twin.mode(), None);
        assert!(!twin.data_dir().join("oxkeeper/session-secret").exists());
        Ok(group.wait_all()?)
    });
}

#[test]
fn ensemble_a_running_member_disowns_another_server_on_its_host() {
    run(|| {
        let mut group =
            Group::start(&Plan { observers: vec![Kind::Oxkeeper], ..Plan::of(&[Kind::Oxkeeper; 3]) })?;
        let leader = group.leader(SETTLE)?;
        let twin = launch_twin(&group)?;
        wait_for_refusal(&mut group, leader, "another server runs with that id");
        // The twin is examined again within this time, and its address must not make up for the missing answer.
        group.member(4).signal(Signal::STOP);
        std::thread::sleep(Duration::from_secs(7));
        group.member(4).signal(Signal::CONT);
        assert_eq!(twin.mode(), None);
        assert!(!twin.data_dir().join("oxkeeper/session-secret").exists());
        Ok(group.wait_all()?)
    });
}

/// Follows ZooKeeper's procedure: start the newcomers, then restart one member at a time, the leader last.
fn grow(from: usize, to: usize, edits_all_first: bool) -> Outcome {
    let lines = vec!["standaloneEnabled=false".to_owned()];
    let mut group = Group::new(&Plan { lines, ..Plan::of(&vec![Kind::Oxkeeper; to]) })?;
    let leader = found(&mut group, from)?;
    let ids = group.ids();
    let (old, new) = ids.split_at(from);
    old.iter().filter(|_| edits_all_first).try_for_each(|id| configure(&group, *id, to))?;
    for id in new {
        launch(&mut group, *id, to)?;
        match edits_all_first {
            _ if from == 1 => {}
            true => drop(group.member(*id).wait_serving(SETTLE)?),
            false => {
                eventually("the refusal", || group.member(leader).log().contains(&format!("server {id} at")))
            }
        }
    }
    for id in old.iter().filter(|id| **id != leader).chain([&leader]) {
        assert!(group.member(leader).mode().is_some(), "the leader has stopped serving:\n{}", group.logs());
        group.member(*id).stop();
        group.join(*id)?;
        group.wait_all()?;
    }
    Ok(())
}

#[test]
fn ensemble_grows_from_one_to_three() {
    run(|| grow(1, 3, true));
}

#[test]
fn ensemble_grows_when_all_files_are_edited_first() {
    run(|| grow(3, 4, true).and_then(|()| grow(3, 5, true)));
}

#[test]
fn ensemble_grows_when_each_file_is_edited_before_its_restart() {
    run(|| grow(3, 4, false).and_then(|()| grow(3, 5, false)));
}

#[test]
fn ensemble_only_java_needs_its_other_source_address_listed() {
    need!("ensemble: other source addresses", Network::new(1).map(drop).and(java::classpath(Kind::Java396)));
    run(|| {
        let plan =
            Plan { in_namespaces: true, observers: vec![Kind::Java396], ..Plan::of(&[Kind::Oxkeeper; 3]) };
        let mut group = Group::new(&plan)?;
        let sources = group.ids().into_iter().map(|id| group.network().add_source_address(id));
        let java = sources.collect::<Result<Vec<_>, _>>()?[3];
        (1..=3).try_for_each(|id| group.launch(id))?;
        group.wait_all()?;
        let leader = group.leader(SETTLE)?;
        group.launch(4)?;
        wait_for_refusal(&mut group, leader, "that is not an address of its listed host");
        assert_eq!(group.member(4).mode(), None);
        group.lines.push(format!("quorum.learnerAddresses=127.0.0.0/8, {java}"));
        for id in 1..=3 {
            group.member(id).stop();
            group.join(id)?;
        }
        Ok(group.wait_all()?)
    });
}
