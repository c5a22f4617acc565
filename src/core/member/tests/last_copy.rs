//! Tests of ensembles in which most disks are empty and one member has the only copy of the data.

use super::*;
use crate::disk::Disk as _;
use crate::disk::mem::MemDisk;
use crate::disk_worker::start_member;
use crate::lineage::Lineage;
use crate::storage::side_files::{read_conflict, replace_lineage};
use crate::storage::{Dirs, StorageRules};

const WAIT_MS: u64 = 10_000;

/// Also sets `emptyMemberWait`, so that empty members can form an ensemble that the last copy has to withstand.
pub(super) fn as_in_production(config: &mut MemberConfig) {
    config.empty_vote = crate::member::EmptyVote::AfterAllVoters;
    config.empty_wait = Some(Duration::from_millis(WAIT_MS));
    config.record_commits = true;
}

/// Returns a stopped ensemble in which `/kept` was created, and only member 1 still has its disk.
pub(super) fn only_one_disk_left(voters: i64) -> Cluster {
    let mut cluster = Cluster::new(voters, as_in_production);
    cluster.elect();
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
    cluster.advance(2000);
    // Copy the disk including its unsynced writes, as if the process were killed but the machine kept
    // running.
    let survivor = MemDisk::with(cluster.disks[&1].state());
    (1..=voters).for_each(|id| cluster.kill(id));
    cluster.disks = [(1, survivor)].into();
    cluster
}

fn warned(cluster: &Cluster, is: impl Fn(&LastCopyWarning) -> bool) -> bool {
    cluster.warnings.iter().any(|(_, warning)| is(warning))
}

#[test]
fn a_new_ensemble_waits_only_for_voters_that_are_silent() {
    let mut cluster = Cluster::new(3, as_in_production);
    cluster.advance(1000);
    assert!(cluster.leader().is_some() && cluster.warnings.is_empty());

    let mut cluster = Cluster::new(3, as_in_production);
    cluster.kill(1);
    cluster.advance(WAIT_MS - 100);
    assert_eq!(cluster.leader(), None);
    cluster.advance(1000);
    assert!(cluster.leader().is_some());
    assert!(warned(&cluster, |warning| *warning == LastCopyWarning::NewEnsemble([ServerId(1)].into())));
}

#[test]
fn the_last_copy_is_elected_in_any_start_order() {
    for order in [&[1, 2, 3][..], &[2, 1, 3], &[3, 2, 1], &[5, 4, 3, 2, 1], &[2, 3, 1, 4, 5]] {
        let mut cluster = only_one_disk_left(order.len() as i64);
        for id in order {
            cluster.start(*id);
            cluster.advance(2000);
        }
        assert_eq!(cluster.elect(), 1, "{order:?}");
        assert!(order.iter().all(|id| cluster.exists(*id, "/kept")), "{order:?}");
        assert!(warned(&cluster, |warning| matches!(warning, LastCopyWarning::BestCopy(_))));
    }
}

#[test]
fn an_empty_member_that_has_heard_of_data_never_starts_a_new_ensemble() {
    let mut cluster = only_one_disk_left(3);
    cluster.start(1);
    cluster.start(2);
    cluster.advance(2 * WAIT_MS);
    assert_eq!(cluster.leader(), None, "member 3 may have more recent data");
    assert!(warned(&cluster, |warning| *warning == LastCopyWarning::WaitsForVoters([ServerId(3)].into())));
    cluster.kill(1);
    cluster.start(3);
    cluster.advance(6 * WAIT_MS);
    assert_eq!(cluster.leader(), None);
}

#[test]
fn damaged_files_may_be_the_better_copy_and_block_the_election() {
    let mut cluster = only_one_disk_left(3);
    let damaged = MemDisk::with(cluster.disks[&1].state());
    assert!(damaged.damage("/data/version-2/currentEpoch".as_ref(), |bytes| bytes.fill(0)));
    cluster.disks.insert(2, damaged);
    (1..=3).for_each(|id| cluster.start(id));
    cluster.advance(6 * WAIT_MS);
    assert_eq!(cluster.leader(), None);
}

#[test]
fn a_leader_without_the_committed_data_is_refused_until_the_operator_decides() {
    let mut cluster = only_one_disk_left(3);
    cluster.start(2);
    cluster.start(3);
    cluster.elect();
    let mut client = cluster.connect(2);
    assert_eq!(cluster.create(&mut client, "/other"), Some(0));
    cluster.start(1);
    cluster.advance(10_000);
    let survivor = &cluster.servers[&1];
    assert!(survivor.member.refuses_leader() && !survivor.roles.iter().any(|role| role.serving));
    assert!(warned(&cluster, |warning| matches!(warning, LastCopyWarning::Refused(_))));
    let readme = std::path::Path::new("/data/before-resync-100000002/README");
    assert!(cluster.disks[&1].exists(readme).unwrap());

    cluster.kill(1);
    cluster.disks[&1].remove(readme).unwrap();
    cluster.start(1);
    cluster.advance(1000);
    assert!(cluster.disks[&1].exists(readme).unwrap(), "an interrupted copy is made again");

    for id in [2, 3] {
        cluster.kill(id);
        cluster.disks.remove(&id);
    }
    cluster.start(2);
    cluster.start(3);
    assert_eq!(cluster.elect(), 1);
    assert!(cluster.exists(3, "/kept") && !cluster.servers[&1].member.refuses_leader());
}

#[test]
fn a_leader_whose_epoch_is_lower_than_that_of_the_data_is_reported_too() {
    let mut cluster = Cluster::new(3, as_in_production);
    let first = cluster.elect();
    cluster.kill(first);
    cluster.elect();
    cluster.start(first);
    cluster.elect();
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
    cluster.advance(2000);
    let last = *cluster.servers[&1].member.promises().last_zxid.get();
    assert!(last.epoch() > 1);
    let survivor = MemDisk::with(cluster.disks[&1].state());
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.disks = [(1, survivor)].into();

    // The two empty members start again at epoch 1.
    cluster.start(2);
    cluster.start(3);
    cluster.elect();
    let mut client = cluster.connect(2);
    assert_eq!(cluster.create(&mut client, "/other"), Some(0));
    cluster.start(1);
    cluster.advance(15_000);
    assert!(cluster.servers[&1].member.refuses_leader());
    assert!(warned(&cluster, |warning| matches!(warning, LastCopyWarning::Refused(_))));
    let readme = format!("/data/before-resync-{:x}/README", last.0);
    assert!(cluster.disks[&1].exists(readme.as_ref()).unwrap());
}

#[test]
fn a_running_observer_refuses_wiped_voters_that_elect_the_same_leader_in_the_same_epoch() {
    let mut cluster = Cluster::with_observers(3, 1, as_in_production);
    let leader = cluster.elect();
    let mut client = cluster.connect(leader);
    assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
    cluster.advance(2000);
    for id in 1..=3 {
        cluster.kill(id);
        cluster.disks.remove(&id);
    }
    (1..=3).for_each(|id| cluster.start(id));
    cluster.advance(15_000);
    assert!(cluster.servers[&4].member.refuses_leader() && cluster.exists(4, "/kept"));
    assert!(cluster.disks[&4].exists("/data/before-resync-100000002/README".as_ref()).unwrap());
}

#[test]
fn a_snapshot_sets_the_previous_files_aside() {
    let mut cluster = Cluster::new(3, |config| {
        as_in_production(config);
        config.force_snapshot = true;
    });
    cluster.elect();
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
    cluster.advance(2000);
    cluster.kill(1);
    for _ in 0..2 {
        let leader = cluster.elect();
        cluster.kill(leader);
        cluster.start(leader);
    }
    cluster.elect();
    cluster.start(1);
    cluster.elect();
    assert!(cluster.disks[&1].exists("/log/before-snapshot-1/version-2/log.100000001".as_ref()).unwrap());
}

#[test]
fn an_uncommitted_tail_is_saved_before_it_is_cut() {
    let mut cluster = Cluster::new(3, as_in_production);
    let leader = cluster.elect();
    let mut client = cluster.connect(leader);
    let followers: Vec<i64> = (1..=3).filter(|id| *id != leader).collect();
    followers.iter().for_each(|id| cluster.servers.get_mut(id).unwrap().stalled = true);
    assert_eq!(cluster.create(&mut client, "/unacknowledged"), None);
    (1..=3).for_each(|id| cluster.kill(id));
    followers.iter().for_each(|id| cluster.start(*id));
    cluster.elect();
    cluster.start(leader);
    cluster.elect();
    assert!(!cluster.exists(leader, "/unacknowledged"));
    let state = cluster.disks[&leader].state();
    let saved = state.names.keys().filter(|path| path.starts_with("/log/oxkeeper/cut"));
    let mut contents = saved.filter_map(|path| state.read(path));
    assert!(contents.any(|bytes| String::from_utf8_lossy(bytes).contains("/unacknowledged")));
}

/// Changes the path in the logged create of `/kept`, and corrects the record's checksum.
fn alter_create(disk: &MemDisk) {
    const FILE_HEADER: usize = 16;
    const RECORD_HEADER: usize = 12;
    assert!(disk.damage("/log/version-2/log.100000001".as_ref(), |log| {
        let length =
            |log: &[u8], at: usize| u32::from_be_bytes(log[at + 8..][..4].try_into().unwrap()) as usize;
        let second = FILE_HEADER + RECORD_HEADER + length(log, FILE_HEADER) + 1;
        let path = log.windows(5).position(|bytes| bytes == b"/kept").unwrap();
        log[path + 1] = b'w';
        let checksum = simd_adler32::adler32(&&log[second + RECORD_HEADER..][..length(log, second)]);
        log[second..][..8].copy_from_slice(&u64::from(checksum).to_be_bytes());
    }));
}

#[test]
fn a_member_with_a_wrong_tree_elects_a_healthy_one_and_gets_its_tree() {
    let mut cluster = only_one_disk_left(3);
    cluster.disks.insert(3, MemDisk::with(cluster.disks[&1].state()));
    alter_create(&cluster.disks[&3]);
    cluster.start(3);
    cluster.start(1);
    assert_eq!(cluster.elect(), 1);
    assert!(cluster.exists(3, "/kept") && !cluster.exists(3, "/wept"));
}

#[test]
fn a_mismatch_on_all_members_does_not_stop_the_ensemble() {
    let mut cluster = only_one_disk_left(3);
    alter_create(&cluster.disks[&1]);
    for id in [2, 3] {
        cluster.disks.insert(id, MemDisk::with(cluster.disks[&1].state()));
        cluster.start(id);
    }
    cluster.elect();
    let mut client = cluster.connect(2);
    assert_eq!(cluster.create(&mut client, "/new"), Some(0));
}

/// Stops a member, and gives it the epoch and the lineage that `change` produces.
pub(super) fn relabel(cluster: &mut Cluster, id: i64, epoch: u32, change: impl FnOnce(&mut Lineage)) {
    cluster.kill(id);
    let disk = &cluster.disks[&id];
    let dir = std::path::Path::new("/data/version-2");
    let mut lineage = Lineage::default();
    change(&mut lineage);
    replace_lineage(disk, dir, &lineage).unwrap();
    for name in ["acceptedEpoch", "currentEpoch"] {
        let _written = disk.replace(&dir.join(name), epoch.to_string().as_bytes()).unwrap();
    }
}

#[test]
fn a_restored_member_and_one_that_lags_do_not_overrule_the_third() {
    mutant::assert_detects(&["minority-restore-wins"], || {
        let mut cluster = Cluster::new(3, as_in_production);
        assert_eq!(cluster.elect(), 3);
        let mut client = cluster.connect(3);
        cluster.kill(2);
        let backup = cluster.disks[&1].crash_losing_all();
        assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
        cluster.disks.insert(1, backup);
        relabel(&mut cluster, 1, 9, |lineage| lineage.mark_chosen(9));
        cluster.kill(3);
        for id in 1..=3 {
            cluster.start(id);
            cluster.advance(3000);
        }
        assert!(cluster.leader() == Some(3) && cluster.exists(2, "/kept"));
    });
}

/// Returns a stopped ensemble whose member 1 has only a snapshot of another ensemble, without a lineage.
fn with_unidentified_member() -> Cluster {
    let mut foreign = Cluster::new(3, |config| config.force_snapshot = true);
    assert_eq!(foreign.elect(), 3);
    foreign.kill(1);
    (0..10).for_each(|_| drop(foreign.connect(3)));
    foreign.start(1);
    foreign.elect();
    relabel(&mut foreign, 1, 1, |_| {});
    let mut cluster = only_one_disk_left(3);
    for id in [2, 3] {
        cluster.disks.insert(id, MemDisk::with(cluster.disks[&1].state()));
    }
    cluster.disks.insert(1, foreign.disks[&1].clone());
    cluster
}

#[test]
fn files_that_cannot_be_compared_lead_only_if_the_others_elect_nobody() {
    mutant::assert_detects(&["unidentified-history-stands"], || {
        let mut cluster = with_unidentified_member();
        cluster.start(1);
        cluster.advance(60_000);
        (2..=3).for_each(|id| cluster.start(id));
        cluster.advance(3000);
        assert!(cluster.leader() == Some(3) && cluster.exists(2, "/kept"));
    });
    let mut cluster = with_unidentified_member();
    (1..=2).for_each(|id| cluster.start(id));
    assert_eq!(cluster.elect(), 1);
}

#[test]
fn an_operator_can_end_the_wait_for_an_absent_voter() {
    let mut cluster = only_one_disk_left(3);
    (1..=2).for_each(|id| cluster.start(id));
    cluster.advance(2 * WAIT_MS);
    assert_eq!(cluster.servers[&2].member.abstention(), Some(Abstention::AwaitsVoters([ServerId(3)].into())));
    relabel(&mut cluster, 2, 0, Lineage::waive_wait);
    cluster.start(2);
    assert_eq!(cluster.elect(), 1);
    assert!(cluster.exists(2, "/kept"));
    let stored = crate::storage::side_files::read_lineage(&cluster.disks[&2], "/data/version-2".as_ref());
    assert!(!stored.is_wait_waived(), "the permission is used up");
}

/// Stops member 1, and gives it the files that it has after running as an ensemble of one.
fn run_alone(cluster: &mut Cluster, changes_znodes: bool) {
    cluster.kill(1);
    let mut alone = Cluster::stopped(1, 0, &[], as_in_production);
    alone.disks.insert(1, cluster.disks[&1].clone());
    alone.start(1);
    alone.elect();
    let mut stray = alone.connect(1);
    assert!(!changes_znodes || alone.create(&mut stray, "/stray") == Some(0));
    alone.advance(2000);
    cluster.disks.insert(1, MemDisk::with(alone.disks[&1].state()));
}

/// Returns an ensemble whose members 2 and 3 serve from copies that were made before `/mistake` was created. Member 1
/// has that znode and is down. It has seen `elections` elections since the copies were made.
fn rolled_back(elections: usize) -> Cluster {
    let mut cluster = Cluster::new(3, as_in_production);
    cluster.elect();
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
    let copies = [2, 3].map(|id| (id, MemDisk::with(cluster.disks[&id].state())));
    for _ in 0..elections {
        restart(&mut cluster, &[1, 2, 3]);
    }
    let mut client = cluster.connect(1);
    assert_eq!(cluster.create(&mut client, "/mistake"), Some(0));
    cluster.advance(2000);
    stop_all(&mut cluster);
    cluster.disks.extend(copies);
    restart(&mut cluster, &[2, 3]);
    cluster
}

/// Stops all members without a loss of power.
pub(super) fn stop_all(cluster: &mut Cluster) {
    let disks = cluster.disks.iter().map(|(id, disk)| (*id, MemDisk::with(disk.state()))).collect();
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.disks = disks;
}

pub(super) fn restart(cluster: &mut Cluster, members: &[i64]) {
    stop_all(cluster);
    members.iter().for_each(|id| cluster.start(*id));
    cluster.advance(5000);
}

#[test]
fn a_late_member_does_not_undo_a_rollback_at_once_or_after_restarts() {
    for (elections, has_client) in [0, 1, 4].into_iter().flat_map(|n| [(n, false), (n, true)]) {
        let mut cluster = rolled_back(elections);
        if has_client {
            cluster.connect(2);
        }
        let roles = cluster.servers[&3].roles.len();
        cluster.start(1);
        cluster.advance(15_000);
        assert_eq!(cluster.servers[&3].roles.len(), roles, "{elections} {has_client}: the leader stays");
        assert!(cluster.servers[&1].member.refuses_leader());
        for members in [&[1, 2, 3][..], &[2, 3], &[1, 2], &[3, 2, 1]] {
            restart(&mut cluster, members);
            assert_eq!(cluster.leader().is_some(), members.contains(&3));
            assert!(!cluster.exists(2, "/mistake"), "{elections} {has_client} {members:?}");
        }
        assert!(cluster.exists(1, "/mistake"));
    }
}

/// The late member's own record is missing if it crashed early, and does not last if it runs release 0.3.0.
#[test]
fn the_majority_remembers_a_conflict_until_it_no_longer_exists() {
    mutant::assert_detects(&["served-majority-gives-way", "recorded-conflict-gives-way"], || {
        let mut cluster = rolled_back(0);
        let without_record = MemDisk::with(cluster.disks[&1].state());
        cluster.start(1);
        cluster.advance(1000);
        restart(&mut cluster, &[2, 3]);
        cluster.disks.insert(1, without_record);
        for members in [&[1, 2][..], &[1, 2, 3]] {
            restart(&mut cluster, members);
            assert!(!cluster.exists(2, "/mistake"));
        }

        stop_all(&mut cluster);
        cluster.disks.remove(&1);
        restart(&mut cluster, &[1, 2, 3]);
        cluster.assert_converged();
        assert!(cluster.disks.values().all(|disk| read_conflict(disk, "/data/version-2".as_ref()).is_none()));
    });
}

#[test]
fn a_branch_without_changes_gives_way_in_an_election_without_a_recorded_conflict() {
    let mut cluster = rolled_back(0);
    restart(&mut cluster, &[1, 2]);
    assert!(cluster.leader() == Some(1) && cluster.exists(2, "/mistake"));
}

#[test]
fn a_leader_steps_down_for_a_voter_that_only_has_a_higher_epoch() {
    mutant::assert_detects(&["late-voter-left-out"], || {
        let mut cluster = Cluster::new(3, as_in_production);
        cluster.elect();
        (0..3).for_each(|_| run_alone(&mut cluster, false));
        let mut client = cluster.connect(2);
        cluster.start(1);
        cluster.advance(3000);
        assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
        assert!(cluster.exists(1, "/kept"));
    });
}

#[test]
fn a_serving_ensemble_keeps_its_sessions_against_a_member_that_has_strayed() {
    for changes_znodes in [false, true] {
        let mut cluster = Cluster::new(3, as_in_production);
        assert_eq!(cluster.elect(), 3);
        run_alone(&mut cluster, changes_znodes);
        let mut client = cluster.connect(2);
        cluster.start(1);
        cluster.advance(3000);
        assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
        assert!(!cluster.exists(2, "/stray"));
        assert_eq!(cluster.exists(1, "/kept"), !changes_znodes);
    }
}

#[test]
fn a_refusing_member_does_not_take_over_from_a_majority_that_has_used_the_same_zxids() {
    mutant::assert_detects(&["zxids-resolve-refusal"], || {
        let mut cluster = Cluster::new(3, as_in_production);
        cluster.elect();
        let mut client = cluster.connect(2);
        assert_eq!(cluster.create(&mut client, "/kept"), Some(0));
        run_alone(&mut cluster, true);
        // The others reach the stray member's epoch and zxid without changing a znode.
        cluster.now.wall_ms += 1000;
        restart(&mut cluster, &[2, 3]);
        (0..3).for_each(|_| drop(cluster.connect(2)));
        cluster.start(1);
        cluster.advance(5000);
        assert!(cluster.servers[&1].member.refuses_leader());
        for id in [2, 3] {
            cluster.kill(id);
            cluster.start(id);
            cluster.advance(5000);
            assert!(matches!(cluster.leader(), Some(2 | 3)) && !cluster.exists(id, "/stray"));
            assert!(cluster.servers[&1].member.abstention().is_some());
        }
    });
}

/// Returns a disk that has only the given epoch files.
fn bare_epochs(accepted: u32, current: u32) -> MemDisk {
    let disk = MemDisk::new();
    let dir = std::path::Path::new("/data/version-2");
    disk.create_dir_all(dir).unwrap();
    for (name, epoch) in [("acceptedEpoch", accepted), ("currentEpoch", current)] {
        let _written = disk.replace(&dir.join(name), epoch.to_string().as_bytes()).unwrap();
    }
    disk
}

#[test]
fn members_that_know_of_an_epoch_wait_for_the_last_copy() {
    mutant::assert_detects(&["bare-epoch-trusted"], || {
        for epochs in [[(1, 1), (1, 1)], [(3, 3), (0, 0)], [(1, 0), (0, 0)]] {
            let mut cluster = only_one_disk_left(3);
            cluster.disks.extend((2..).zip(epochs.map(|(accepted, current)| bare_epochs(accepted, current))));
            for _ in 0..2 {
                restart(&mut cluster, &[2, 3]);
                cluster.advance(3 * WAIT_MS);
                assert_eq!(cluster.leader(), None, "{epochs:?}");
            }
            cluster.start(1);
            assert_eq!(cluster.elect(), 1);
            assert!(cluster.exists(2, "/kept") && cluster.exists(3, "/kept"));
            assert!(!warned(&cluster, |warning| matches!(warning, LastCopyWarning::Incomplete(_))));
        }
    });
}

#[test]
fn an_empty_tree_is_served_and_reported_if_no_voter_has_more_than_epochs() {
    for epochs in [[2, 2, 2], [3, 2, 1], [2, 0, 0], [0, 0, 2], [2, 2, 0]] {
        let mut cluster = Cluster::stopped(3, 0, &[], as_in_production);
        cluster.disks.extend((1..).zip(epochs.map(|epoch| bare_epochs(epoch, epoch))));
        restart(&mut cluster, &[1, 2, 3]);
        assert!(cluster.leader().is_some(), "{epochs:?}");
        cluster.elect();
        assert!(warned(&cluster, |warning| matches!(warning, LastCopyWarning::Incomplete(_))));
    }
}

#[test]
fn empty_voters_that_hear_an_observers_epoch_need_an_operator_to_start_afresh() {
    let mut cluster = Cluster::with_observers(3, 1, as_in_production);
    cluster.elect();
    stop_all(&mut cluster);
    cluster.disks.retain(|id, _| *id == 4);
    restart(&mut cluster, &[2, 3]);
    cluster.advance(3 * WAIT_MS);
    assert_eq!(cluster.leader(), None);
    (2..=3).for_each(|id| relabel(&mut cluster, id, 0, Lineage::waive_wait));
    restart(&mut cluster, &[2, 3]);
    cluster.advance(WAIT_MS);
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn a_log_without_its_beginning_is_repaired_or_reported_despite_snapshot_trust_empty() {
    let mut cluster = rolled_back(1);
    let disk = cluster.disks.remove(&1).unwrap();
    let dirs = Dirs::new("/data".as_ref(), "/log".as_ref());
    let load = |self_repair| {
        let rules = StorageRules { trust_empty_snapshot: true, self_repair, ..StorageRules::default() };
        let files = start_member(&MemDisk::with(disk.state()), &dirs, &rules, Default::default(), 0).unwrap();
        (files.integrity(), files.start.may_be_incomplete())
    };
    disk.remove("/data/version-2/snapshot.0".as_ref()).unwrap();
    assert_eq!(load(true), (Integrity::Intact, false));
    disk.remove("/log/version-2/log.100000001".as_ref()).unwrap();
    assert_eq!(load(true), (Integrity::Damaged, false));
    assert!(load(false).1);
}
