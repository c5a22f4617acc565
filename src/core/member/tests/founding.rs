//! Tests of the conditions under which empty members found an ensemble, with the default `emptyMemberWait`.

use super::last_copy::{only_one_disk_left, relabel, restart};
use super::*;
use crate::lineage::Lineage;
use crate::member::EmptyVote;

/// Several times `initLimit`.
const LONG_MS: u64 = 40_000;

fn defaults(config: &mut MemberConfig) {
    config.empty_vote = EmptyVote::AfterAllVoters;
}

fn awaits(ids: &[i64]) -> Option<Abstention> {
    Some(Abstention::AwaitsFounders(ids.iter().copied().map(ServerId).collect()))
}

#[test]
fn empty_members_wait_for_the_absent_voter_and_then_serve_its_data() {
    mutant::assert_detects(&["empty-members-time-out"], || {
        let mut cluster = only_one_disk_left(3);
        cluster.adjust = defaults;
        (2..=3).for_each(|id| cluster.start(id));
        cluster.advance(LONG_MS);
        assert_eq!(cluster.leader(), None);
        assert_eq!(cluster.servers[&2].member.abstention(), awaits(&[1]));
        assert_eq!(cluster.warnings, [], "nothing shows that the ensemble has had data");
        cluster.start(1);
        assert_eq!(cluster.elect(), 1);
        assert!(cluster.exists(3, "/kept"));
    });
}

#[test]
fn without_self_repair_empty_members_found_no_ensemble_but_vote_for_any_data() {
    let mut cluster = only_one_disk_left(5);
    cluster.adjust = |config| config.empty_vote = EmptyVote::ForAnyData;
    (2..=4).for_each(|id| cluster.start(id));
    cluster.advance(LONG_MS);
    assert_eq!(cluster.leader(), None);
    assert_eq!(cluster.servers[&2].member.abstention(), awaits(&[1, 5]));
    cluster.start(1);
    assert_eq!(cluster.elect(), 1);
    assert!(cluster.exists(4, "/kept"));
}

#[test]
fn a_new_ensemble_serves_as_soon_as_its_last_voter_starts_and_awaits_no_observer() {
    for zookeepers in [&[][..], &[1], &[3], &[1, 3]] {
        let mut cluster = Cluster::stopped(3, 2, zookeepers, defaults);
        [1, 2, 4].into_iter().for_each(|id| cluster.start(id));
        cluster.advance(LONG_MS);
        assert_eq!(cluster.servers[&2].member.abstention(), awaits(&[3]));
        assert_eq!(cluster.servers[&4].member.abstention(), None);
        cluster.start(3);
        cluster.advance(1000);
        assert!(cluster.leader().is_some() && cluster.warnings.is_empty(), "{zookeepers:?}");
        assert!(cluster.servers.values().all(|server| server.member.abstention().is_none()));
    }
}

#[test]
fn an_empty_member_joins_an_established_leader_while_voters_are_absent() {
    let mut cluster = Cluster::new(5, defaults);
    cluster.elect();
    (1..=2).for_each(|id| cluster.kill(id));
    cluster.elect();
    cluster.disks.remove(&1);
    cluster.start(1);
    cluster.advance(1000);
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/joined"), Some(0));
}

#[test]
fn the_operator_can_found_an_ensemble_without_a_voter() {
    let mut cluster = Cluster::stopped(3, 0, &[], defaults);
    restart(&mut cluster, &[2, 3]);
    (2..=3).for_each(|id| relabel(&mut cluster, id, 0, Lineage::waive_wait));
    (2..=3).for_each(|id| cluster.start(id));
    cluster.advance(1000);
    assert_eq!(cluster.leader(), None, "a running voter with data gets time to answer");
    assert_eq!(cluster.servers[&2].member.abstention(), None);
    cluster.advance(LONG_MS);
    assert!(cluster.leader().is_some());
    assert!(cluster.warnings.contains(&(2, LastCopyWarning::NewEnsemble([ServerId(1)].into()))));
}
