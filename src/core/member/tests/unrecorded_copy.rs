//! Tests of a survivor whose files are damaged, or have no record of commits.

use super::last_copy::{as_in_production, restart, stop_all};
use super::*;
use crate::disk::Disk as _;
use crate::disk::mem::MemDisk;
use crate::disk_worker::SnapshotJob;
use crate::storage::replaced::last_copy;
use crate::storage::side_files::{read_conflict, read_lineage, replace_lineage};
use crate::storage::{Dirs, StorageRules};
use std::path::{Path, PathBuf};

const SNAPSHOTS: &str = "/data/version-2";

/// Returns a stopped ensemble that has created `/old-<epoch>-<n>` in each of its epochs.
fn with_data(epochs: u32) -> Cluster {
    let mut cluster = Cluster::stopped(3, 0, &[], as_in_production);
    for epoch in 1..=epochs {
        restart(&mut cluster, &[1, 2, 3]);
        let mut client = cluster.connect(1);
        for n in 0..10 {
            assert_eq!(cluster.create(&mut client, &format!("/old-{epoch}-{n}")), Some(0));
        }
        cluster.advance(2000);
    }
    stop_all(&mut cluster);
    cluster
}

/// Gives members 2 and 3 new disks, and lets them serve until `epoch`. They create `znodes` in each epoch.
fn replace_others(cluster: &mut Cluster, epoch: u32, znodes: u32) {
    cluster.disks.retain(|id, _| *id == 1);
    cluster.now.wall_ms += 1000;
    for epoch in 1..=epoch {
        restart(cluster, &[2, 3]);
        cluster.elect();
        for n in 0..znodes {
            let mut client = cluster.connect(2);
            assert_eq!(cluster.create(&mut client, &format!("/new-{epoch}-{n}")), Some(0));
        }
    }
    cluster.warnings.clear();
}

/// Lets member 1 write a snapshot of its whole log, as ZooKeeper does at an election.
fn write_snapshot(cluster: &mut Cluster) {
    cluster.start(1);
    let server = &cluster.servers[&1];
    let lock = server.worker.history_lock();
    let rules = StorageRules::default();
    let job =
        SnapshotJob::begin(&server.member.shared(), &cluster.disks[&1], SNAPSHOTS.as_ref(), &rules, &lock);
    let mut job = job.unwrap().unwrap();
    while job.step(usize::MAX).unwrap() {}
    let _written = job.finish().unwrap();
    stop_all(cluster);
}

/// Leaves member 1 only the files that ZooKeeper has.
fn remove_records(cluster: &Cluster) {
    let disk = &cluster.disks[&1];
    let files = disk.state().names.into_keys();
    files
        .filter(|path| path.to_string_lossy().contains("oxkeeper"))
        .for_each(|path| disk.remove(&path).unwrap());
}

fn empty_epoch_file(cluster: &Cluster) {
    assert!(cluster.disks[&1].damage(&Path::new(SNAPSHOTS).join("acceptedEpoch"), Vec::clear));
}

fn flip_bit(cluster: &Cluster) {
    assert!(cluster.disks[&1].damage("/log/version-2/log.100000001".as_ref(), |log| {
        let path = log.windows(8).position(|bytes| bytes == b"/old-1-5").unwrap();
        log[path] ^= 4;
    }));
}

fn kept(cluster: &Cluster) -> Vec<PathBuf> {
    last_copy::kept(&cluster.disks[&1], &Dirs::new("/data".as_ref(), "/log".as_ref()))
}

fn serves(cluster: &Cluster) -> bool {
    cluster.servers[&1].roles.last().is_some_and(|role| role.serving)
}

fn has_file(cluster: &Cluster, path: &str) -> bool {
    cluster.disks[&1].exists(path.as_ref()).unwrap()
}

fn start_survivor(cluster: &mut Cluster, millis: u64) {
    cluster.start(1);
    cluster.advance(millis);
}

#[test]
fn a_damaged_member_refuses_a_leader_that_it_would_refuse_with_intact_files() {
    mutant::assert_detects(&["damaged-files-uncompared"], || {
        for damage in [flip_bit, empty_epoch_file] {
            for (epoch, znodes) in [(1, 0), (1, 2), (2, 0), (3, 2)] {
                let mut cluster = with_data(2);
                damage(&cluster);
                replace_others(&mut cluster, epoch, znodes);
                start_survivor(&mut cluster, 8000);
                assert!(cluster.servers[&1].member.refuses_leader() && !serves(&cluster), "{epoch} {znodes}");
                assert!(has_file(&cluster, "/log/version-2/log.100000001"));
                assert!(read_conflict(&cluster.disks[&1], SNAPSHOTS.as_ref()).is_some());
            }
        }
    });
}

#[test]
fn a_repair_from_an_intact_majority_reports_no_last_copy() {
    for damage in [flip_bit, empty_epoch_file] {
        for has_records in [true, false] {
            let mut cluster = with_data(2);
            damage(&cluster);
            if !has_records {
                remove_records(&cluster);
            }
            restart(&mut cluster, &[1, 2, 3]);
            assert!(serves(&cluster) && cluster.exists(1, "/old-2-9"));
            assert!(kept(&cluster).is_empty() && cluster.warnings.is_empty());
        }
    }
}

#[test]
fn files_without_records_are_kept_if_the_leader_lacks_their_data() {
    mutant::assert_detects(&["missing-data-unnoticed"], || {
        // The leader has never changed a znode, or lacks a change on which a later epoch has built.
        for (old_epochs, znodes) in [(1, 0), (2, 0), (2, 1)] {
            for damage in [|_: &Cluster| (), empty_epoch_file] {
                let mut cluster = with_data(old_epochs);
                write_snapshot(&mut cluster);
                remove_records(&cluster);
                damage(&cluster);
                replace_others(&mut cluster, old_epochs + 1, znodes);
                start_survivor(&mut cluster, 5000);
                assert!(serves(&cluster) && !cluster.exists(1, "/old-1-0"), "{old_epochs} {znodes}");
                assert!(
                    has_file(&cluster, "/log/last-copy-1/version-2/log.100000001"),
                    "{old_epochs} {znodes}"
                );
                assert_eq!(kept(&cluster).len(), 2);
                cluster.assert_converged();
            }
        }
    });
}

#[test]
fn a_restore_is_not_reported_as_a_loss() {
    for damage in [|_: &Cluster| (), flip_bit, remove_records] {
        let mut cluster = with_data(2);
        damage(&cluster);
        replace_others(&mut cluster, 3, 0);
        stop_all(&mut cluster);
        for disk in [&cluster.disks[&2], &cluster.disks[&3]] {
            let mut lineage = read_lineage(disk, SNAPSHOTS.as_ref());
            lineage.mark_chosen(3);
            replace_lineage(disk, SNAPSHOTS.as_ref(), &lineage).unwrap();
        }
        restart(&mut cluster, &[2, 3]);
        start_survivor(&mut cluster, 5000);
        assert!(serves(&cluster) && kept(&cluster).is_empty());
        let saved = ["/data/before-resync-20000000b/README", "/data/version-2.damaged-1/reason.txt"];
        assert!(saved.iter().any(|file| has_file(&cluster, file)));
    }
}

/// Exchanges the disk of a stopped member with that of member 1.
fn swap_disks(cluster: &mut Cluster, id: i64) {
    let first = cluster.disks[&1].clone();
    let other = cluster.disks[&id].clone();
    cluster.disks.extend([(id, first), (1, other)]);
}

/// Returns a stopped ensemble in which member 1 has ZooKeeper's files, with an uncommitted write in their snapshot.
fn with_tail_in_snapshot() -> Cluster {
    let mut cluster = with_data(1);
    restart(&mut cluster, &[1, 2, 3]);
    let leader = cluster.elect();
    let mut client = cluster.connect(leader);
    let followers: Vec<i64> = (1..=3).filter(|id| *id != leader).collect();
    followers.iter().for_each(|id| cluster.servers.get_mut(id).unwrap().stalled = true);
    assert_eq!(cluster.create(&mut client, "/unacknowledged"), None);
    stop_all(&mut cluster);
    swap_disks(&mut cluster, leader);
    write_snapshot(&mut cluster);
    remove_records(&cluster);
    cluster
}

#[test]
fn an_uncommitted_tail_in_a_snapshot_is_set_aside_without_a_report() {
    let mut cluster = with_tail_in_snapshot();
    restart(&mut cluster, &[2, 3]);
    start_survivor(&mut cluster, 5000);
    assert!(serves(&cluster) && !cluster.exists(1, "/unacknowledged") && cluster.exists(1, "/old-1-9"));
    assert!(
        kept(&cluster).is_empty() && has_file(&cluster, "/log/before-snapshot-1/version-2/log.200000001")
    );
}

#[test]
fn an_empty_leader_of_an_earlier_epoch_is_reported_before_the_grace_period_ends() {
    let mut cluster = with_data(2);
    replace_others(&mut cluster, 1, 0);
    start_survivor(&mut cluster, 5000);
    assert!(cluster.servers[&1].member.refuses_leader());
}

#[test]
fn a_wait_that_only_the_accepted_epoch_causes_is_reported_and_costs_no_vote() {
    let mut cluster = with_data(1);
    let _written = cluster.disks[&1].replace(&Path::new(SNAPSHOTS).join("acceptedEpoch"), b"5").unwrap();
    let conflict = |cluster: &Cluster| read_conflict(&cluster.disks[&1], SNAPSHOTS.as_ref());
    restart(&mut cluster, &[2, 3]);
    start_survivor(&mut cluster, 8000);
    assert!(conflict(&cluster).is_none());
    cluster.advance(4000);
    let member = &cluster.servers[&1].member;
    assert!(matches!(member.abstention(), Some(Abstention::EpochAhead(_))) && !member.refuses_leader());
    assert!(conflict(&cluster).unwrap().concerns_only_epochs());

    let with_record = MemDisk::with(cluster.disks[&1].state());
    cluster.kill(3);
    cluster.elect();
    assert!(serves(&cluster) && conflict(&cluster).is_none());
    cluster.kill(1);
    cluster.disks.insert(1, with_record);
    cluster.start(1);
    assert!(!cluster.servers[&1].member.refuses_leader());
}

#[test]
fn a_leader_whose_tree_is_in_doubt_does_not_replace_the_tree_that_can_repair_it() {
    let mut cluster = with_data(2);
    write_snapshot(&mut cluster);
    // As after ZooKeeper and a careless purge: only the digests show that member 3 lacks the first epoch.
    for disk in cluster.disks.values() {
        let files = disk.state().names.into_keys();
        let is_removed =
            |path: &PathBuf| path.to_string_lossy().contains("oxkeeper") || path.ends_with("log.100000001");
        files.filter(is_removed).for_each(|path| disk.remove(&path).unwrap());
    }
    restart(&mut cluster, &[1, 3]);
    assert!(cluster.servers[&3].roles.iter().any(|change| change.role == ServerRole::Leader));
    assert!(cluster.exists(1, "/old-1-0"));
    assert!(
        cluster.servers[&3].roles.iter().any(has_diverged),
        "the successor's digest exposes the wrong tree"
    );
    assert!(kept(&cluster).is_empty());
}

#[test]
fn a_member_that_cannot_keep_its_files_leaves_them_alone_until_it_can() {
    for damage in [|_: &Cluster| (), empty_epoch_file] {
        let mut cluster = with_data(1);
        write_snapshot(&mut cluster);
        remove_records(&cluster);
        damage(&cluster);
        replace_others(&mut cluster, 2, 0);
        cluster.disks[&1].refuse_directories(true);
        start_survivor(&mut cluster, 5000);
        for _ in 0..3 {
            cluster.check_space(1);
            cluster.advance(2000);
        }
        assert!(!serves(&cluster) && cluster.servers[&1].member.shared().is_disk_full());
        assert!(has_file(&cluster, "/log/version-2/log.100000001") && kept(&cluster).is_empty());

        cluster.disks[&1].refuse_directories(false);
        cluster.check_space(1);
        cluster.advance(5000);
        assert!(serves(&cluster) && has_file(&cluster, "/log/last-copy-1/version-2/log.100000001"));
        cluster.assert_converged();
    }
}

/// Returns the names and contents of member 1's snapshots and logs, wherever they are.
fn history_files(cluster: &Cluster) -> Vec<(PathBuf, Vec<u8>)> {
    let disk = &cluster.disks[&1];
    let is_history =
        |path: &PathBuf| ["/log.", "/snapshot."].iter().any(|name| path.to_string_lossy().contains(name));
    let files = disk.state().names.into_keys().filter(is_history);
    files.map(|path| (path.clone(), disk.read_small(&path, 1 << 28).unwrap())).collect()
}

#[test]
fn a_member_that_can_move_only_some_of_its_files_moves_them_back_and_waits() {
    // A leader without any transaction sends a snapshot with the name of the first local one.
    for (znodes, is_damaged, restarts) in
        [(0, false, false), (0, false, true), (1, false, false), (0, true, false), (0, true, true)]
    {
        let mut cluster = with_data(2);
        write_snapshot(&mut cluster);
        remove_records(&cluster);
        if is_damaged {
            empty_epoch_file(&cluster);
        }
        replace_others(&mut cluster, 4, znodes);
        let before = history_files(&cluster);
        let target = Some("last-copy-1/version-2/log.200000001");
        cluster.disks[&1].refuse_rename(target);
        start_survivor(&mut cluster, 5000);
        for _ in 0..25 {
            cluster.check_space(1);
            cluster.advance(1000);
            assert!(!serves(&cluster) && cluster.servers[&1].member.shared().is_disk_full());
        }
        assert!(history_files(&cluster) == before && kept(&cluster).is_empty());

        if restarts {
            cluster.kill(1);
            assert!(history_files(&cluster) == before, "the files are back durably");
            // Recovery would fail if it had a move to complete.
            cluster.disks[&1].refuse_rename(target);
            start_survivor(&mut cluster, 5000);
            assert!(!serves(&cluster) && history_files(&cluster) == before);
        }
        cluster.disks[&1].refuse_rename(None);
        for _ in 0..15 {
            cluster.check_space(1);
            cluster.advance(1000);
        }
        assert!(serves(&cluster));
        let after = history_files(&cluster);
        for (path, bytes) in before {
            let moved = path.to_string_lossy().replace("version-2", "last-copy-1/version-2");
            assert!(after.contains(&(moved.into(), bytes)), "{}", path.display());
        }
        cluster.assert_converged();
    }
}

/// Lets `members` serve one epoch for each entry of `creates`, in which a client creates that many znodes.
fn serve_epochs(cluster: &mut Cluster, members: &[i64], name: &str, creates: &[u32]) {
    for (epoch, count) in (1..).zip(creates) {
        restart(cluster, members);
        cluster.elect();
        if *count > 0 {
            let mut client = cluster.connect(2);
            for n in 0..*count {
                assert_eq!(cluster.create(&mut client, &format!("/{name}-{epoch}-{n}")), Some(0));
            }
        }
    }
}

/// Leaves member 1 only a snapshot, so that none of its transactions can be compared with the leader's.
fn remove_logs(cluster: &Cluster) {
    let disk = &cluster.disks[&1];
    let files = disk.state().names.into_keys();
    files.filter(|path| path.starts_with("/log/version-2")).for_each(|path| disk.remove(&path).unwrap());
}

/// Returns an ensemble whose stopped member 1 has ZooKeeper's files, while the others serve a new history. Their clocks
/// are `later_ms` ahead of the old history.
fn with_replacements(old: &[u32], new: &[u32], later_ms: i64, has_logs: bool) -> Cluster {
    let mut cluster = Cluster::stopped(3, 0, &[], as_in_production);
    serve_epochs(&mut cluster, &[1, 2, 3], "old", old);
    stop_all(&mut cluster);
    write_snapshot(&mut cluster);
    remove_records(&cluster);
    if !has_logs {
        remove_logs(&cluster);
    }
    cluster.disks.retain(|id, _| *id == 1);
    cluster.now.wall_ms += later_ms;
    serve_epochs(&mut cluster, &[2, 3], "new", new);
    cluster
}

/// Returns whether member 1 follows its leader, and has the data of `old` in a last copy.
fn follows_with_last_copy(cluster: &Cluster, old: &[u32]) -> bool {
    let znode = format!("/old-{}-99", old.len());
    let state = cluster.disks[&1].state();
    let has_znode =
        |path: &PathBuf| state.read(path).unwrap().windows(znode.len()).any(|name| name == znode.as_bytes());
    let is_kept = state.names.keys().filter(|path| path.starts_with("/data/last-copy-1")).any(has_znode);
    is_kept && serves(cluster) && !cluster.exists(1, &znode)
}

/// The creates in each epoch, by the old ensemble and by the replacements.
const LAYOUTS: [(&[u32], &[u32]); 8] = [
    (&[100], &[3]),
    (&[100], &[3, 3]),
    (&[100], &[150, 3]),
    (&[100], &[150]),
    (&[0, 100], &[3, 3, 3]),
    (&[5, 100], &[20, 3, 3]),
    (&[100, 100], &[3, 3, 3]),
    (&[100], &[0, 5]),
];

#[test]
fn writes_to_the_replacements_do_not_hide_the_last_copy() {
    for (old, new) in LAYOUTS {
        for damage in [|_: &Cluster| (), empty_epoch_file] {
            let mut cluster = with_replacements(old, new, 60_000, false);
            damage(&cluster);
            start_survivor(&mut cluster, 5000);
            assert!(follows_with_last_copy(&cluster, old), "{old:?} {new:?}");
            cluster.assert_converged();
        }
    }
}

#[test]
fn a_survivor_whose_log_reaches_back_refuses_the_replacements_or_keeps_its_files() {
    for (old, new) in LAYOUTS {
        let mut cluster = with_replacements(old, new, 60_000, true);
        start_survivor(&mut cluster, 5000);
        let refuses = cluster.servers[&1].member.refuses_leader();
        assert!(refuses || follows_with_last_copy(&cluster, old), "{old:?} {new:?}");
    }
}

#[test]
fn the_last_copy_is_kept_without_the_evidence_of_the_clocks() {
    // The leader lacks the first change, or its first transactions reveal another tree.
    for new in [&[0, 5][..], &[150]] {
        let mut cluster = with_replacements(&[100], new, -60_000, false);
        start_survivor(&mut cluster, 8000);
        assert!(follows_with_last_copy(&cluster, &[100]), "{new:?}");
        cluster.assert_converged();
    }
}

#[test]
fn a_member_that_lags_at_its_migration_reports_no_last_copy() {
    for (has_logs, do_others_have_records) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut cluster = with_data(1);
        write_snapshot(&mut cluster);
        remove_records(&cluster);
        if !has_logs {
            remove_logs(&cluster);
        }
        cluster.now.wall_ms += 60_000;
        serve_epochs(&mut cluster, &[2, 3], "new", &[3, 3]);
        stop_all(&mut cluster);
        // The lineages of the others then begin after the end of member 1's history.
        for id in [2, 3].into_iter().filter(|_| !do_others_have_records) {
            swap_disks(&mut cluster, id);
            write_snapshot(&mut cluster);
            remove_records(&cluster);
            swap_disks(&mut cluster, id);
        }
        serve_epochs(&mut cluster, &[2, 3], "later", &[3]);
        start_survivor(&mut cluster, 5000);
        assert!(serves(&cluster) && cluster.exists(1, "/later-1-2") && cluster.exists(1, "/old-1-9"));
        assert!(kept(&cluster).is_empty(), "{has_logs} {do_others_have_records}");
    }
}

#[test]
fn an_uncommitted_tail_is_not_reported_after_the_ensemble_has_moved_on() {
    for has_logs in [true, false] {
        let mut cluster = with_tail_in_snapshot();
        if !has_logs {
            remove_logs(&cluster);
        }
        cluster.now.wall_ms += 60_000;
        serve_epochs(&mut cluster, &[2, 3], "new", &[3]);
        start_survivor(&mut cluster, 5000);
        assert!(serves(&cluster) && !cluster.exists(1, "/unacknowledged") && cluster.exists(1, "/new-1-2"));
        assert!(kept(&cluster).is_empty(), "{has_logs}");
    }
}
