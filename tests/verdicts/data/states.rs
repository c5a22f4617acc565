//! The states of a member's files and of its backups.

use std::fs;
use std::path::PathBuf;

use super::answer::{Answer, command};
use super::judge::{judge_end, record};
use super::model::{FILLER, connect, meanwhile};
use super::scene::{Scene, corrupt, files_in, mark};
use super::{Form, Prepared, disks, zookeeper};
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::wait::eventually;
use crate::support::{Kind, size};

/// The condition of the member's own files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Files {
    Healthy,
    Damaged,
}

/// The words with which a command must give its advice, and the steps that follow it.
type Remedy = (&'static str, fn(&mut Scene));

pub struct State {
    pub name: &'static str,
    pub form: Form,
    pub kind: Kind,
    pub lines: &'static [&'static str],
    pub prepare: fn(&mut Scene) -> Prepared,
    pub files: Files,
    /// Set if the state prevents a good backup.
    pub remedy: Option<Remedy>,
}

const fn state(name: &'static str, prepare: fn(&mut Scene) -> Prepared) -> State {
    State {
        name,
        form: Form::Full,
        kind: Kind::Oxkeeper,
        lines: &[],
        prepare,
        files: Files::Healthy,
        remedy: None,
    }
}

const OFTEN: &[&str] = &["snapCount=100"];
const SNAPSHOT_SYNC: &[&str] = &["snapshotSizeFactor=-1"];
const OTHER_MEMBER: Option<Remedy> = Some(("another member", other_member));
const NEW_DIRECTORY: Option<Remedy> = Some(("start a new backup directory", new_directory));

pub const STATES: &[State] = &[
    State { form: Form::Short, ..state("a healthy ensemble", plain) },
    state("several restarts", restarts),
    State {
        lines: &["snapshot.compression.method=gz", "snapCount=60"],
        ..state("compressed snapshots", snapshots)
    },
    State { lines: &["digest.enabled=false"], ..state("digests are disabled", restarts) },
    state("writes to / and Chinese paths", unusual_paths),
    State { form: Form::Short, lines: OFTEN, ..state("the server writes, rolls and purges meanwhile", busy) },
    state("a member has fetched a snapshot", refetched),
    state("the ensemble was restored earlier", restored_earlier),
    state("too little memory for the tree", disks::little_memory),
    state("the logs of the first epoch were removed", first_epoch_removed),
    State { form: Form::Short, ..state("the logs of a later epoch were removed", later_epoch_removed) },
    State {
        form: Form::Short,
        files: Files::Damaged,
        remedy: OTHER_MEMBER,
        ..state("the newest snapshot is outdated", outdated_snapshot)
    },
    State {
        lines: OFTEN,
        files: Files::Damaged,
        remedy: OTHER_MEMBER,
        ..state("the log after the only snapshot is missing", log_missing)
    },
    State {
        files: Files::Damaged,
        remedy: OTHER_MEMBER,
        ..state("the newest log is damaged", newest_log_damaged)
    },
    State { lines: OFTEN, files: Files::Damaged, ..state("an old log is damaged", old_log_damaged) },
    State { files: Files::Damaged, ..state("the newest snapshot is damaged", snapshot_damaged) },
    State { files: Files::Damaged, ..state("the epoch files contradict each other", epochs_damaged) },
    state("a backup directory is used again after an election", reused_after_election),
    State {
        form: Form::Short,
        lines: OFTEN,
        ..state("a backup directory is used again after a purge", reused_after_purge)
    },
    State {
        remedy: NEW_DIRECTORY,
        ..state("a backup directory is used again after a restore", reused_after_restore)
    },
    State {
        form: Form::Short,
        remedy: NEW_DIRECTORY,
        ..state("a damaged backup directory is used again", reused_damaged)
    },
    State { form: Form::Short, lines: OFTEN, ..state("scheduled backups on two days", two_days) },
    State {
        lines: OFTEN,
        ..state("the logs since an earlier day exceed the backup's disk", disks::large_backlog)
    },
    State {
        remedy: Some(("free some disk space", |scene| scene.disks[0].clear())),
        ..state("the backup's disk is full", disks::backup_full)
    },
    State {
        remedy: Some(("make the file system writable", |scene| disks::remount(scene, "rw"))),
        ..state("the backup's disk is read-only", disks::backup_read_only)
    },
    state("the disk to restore to is full or read-only", disks::target_unusable),
    state("logs have filled the disks of a large tree", disks::filled_by_logs),
    State { kind: Kind::Java396, ..state("ZooKeeper 3.9 has written to /", zookeeper::root_write) },
    State { kind: Kind::Java363, ..state("ZooKeeper 3.6 has written to /", zookeeper::root_write) },
    State { form: Form::Short, kind: Kind::Java396, ..state("ZooKeeper 3.9 with GBK", zookeeper::gbk) },
    State { kind: Kind::Java381, ..state("ZooKeeper 3.8 with GBK, then migrated", zookeeper::gbk_migrated) },
    State {
        kind: Kind::Java396,
        lines: OFTEN,
        ..state("ZooKeeper 3.9 writes, rolls and purges meanwhile", busy)
    },
    State {
        kind: Kind::Java396,
        lines: SNAPSHOT_SYNC,
        ..state("ZooKeeper 3.9 has a gap after a restart", zookeeper::restarted_follower)
    },
    State {
        kind: Kind::Java363,
        lines: SNAPSHOT_SYNC,
        ..state("ZooKeeper 3.6 has a gap after a pause", zookeeper::paused_follower)
    },
    State {
        kind: Kind::Java3414,
        ..state("ZooKeeper 3.4 has a gap after a pause", zookeeper::paused_follower)
    },
    State { kind: Kind::Java3414, ..state("ZooKeeper 3.4 has no snapshot", zookeeper::no_snapshot) },
    State { kind: Kind::Java3414, ..state("ZooKeeper 3.4 has had no transaction", zookeeper::unused) },
];

fn new_directory(scene: &mut Scene) {
    scene.archive.set_file_name("second-backup");
}

fn other_member(scene: &mut Scene) {
    scene.subject = 2;
    new_directory(scene);
}

fn remove(files: impl IntoIterator<Item = PathBuf>) {
    files.into_iter().for_each(|file| fs::remove_file(file).unwrap());
}

/// Leaves the oldest snapshot and the `newest` ones, as further restarts would.
fn keep_snapshots(scene: &Scene, newest: usize) {
    for file in scene.files("snapshot.").iter().skip(1).rev().skip(newest) {
        // The server may be removing the same file.
        assert!(fs::remove_file(file).is_ok() || !file.exists());
    }
}

fn plain(scene: &mut Scene) -> Prepared {
    scene.start().write().write().accident();
    Ok(())
}

fn restarts(scene: &mut Scene) -> Prepared {
    scene.start().write().restart().write().restart().write().accident().restart();
    Ok(())
}

fn snapshots(scene: &mut Scene) -> Prepared {
    scene.start().write().roll().write().accident().roll();
    Ok(())
}

fn unusual_paths(scene: &mut Scene) -> Prepared {
    scene.start().write().change(|model, session| {
        model.put(session, "/app/表", "值".as_bytes());
        session.wait(session.client().set("/", Some(b"root"), -1)).unwrap();
    });
    scene.restart().accident();
    Ok(())
}

fn busy(scene: &mut Scene) -> Prepared {
    scene.start().write().fill_log(1);
    let session = connect(&scene.address());
    let purge = format!("purge {} -n 3", scene.data().display());
    let write = || {
        for _ in 0..100 {
            session.wait(session.client().set(FILLER, Some(&[b'x'; 5000]), -1)).unwrap();
        }
        assert!(Answer::of(command(&purge)).is_yes);
    };
    let archive = |round| scene.home.path().join(format!("round{round}")).display().to_string();
    let ask = |round| {
        (
            scene.ask("fsck CONFIG"),
            scene.ask(&format!("backup CONFIG --all --rate 0 --to {}", archive(round))),
        )
    };
    let answers: Vec<_> = meanwhile(write, || (0..size::count("OXKEEPER_ROUNDS", 3, 10)).map(ask).collect());
    session.close();
    for (round, (fsck, backup)) in answers.iter().enumerate() {
        let target = Dir::new("restored");
        let restore =
            scene.ask(&format!("restore --from {} --data-dir {}", archive(round), target.path().display()));
        let has_worked = restore.is_yes && scene.model.is_served_from(target.path(), &[]);
        record(scene, &format!("backup {round} under load"), backup, has_worked, false);
        record(scene, &format!("fsck {round} under load"), fsck, has_worked || !backup.is_yes, false);
    }
    scene.lose_from(0).write().accident();
    Ok(())
}

fn refetched(scene: &mut Scene) -> Prepared {
    scene.start().write().group.member(1).stop();
    scene.run("resolve CONFIG --keep other --force");
    scene.group.join(1).unwrap();
    scene.lose_from(0).restart().write().accident();
    Ok(())
}

fn restored_earlier(scene: &mut Scene) -> Prepared {
    reused_after_restore(scene)?;
    new_directory(scene);
    Ok(())
}

fn first_epoch_removed(scene: &mut Scene) -> Prepared {
    scene.start().write().restart();
    remove(scene.files("log."));
    scene.write().accident().lose_from(0).restart().change(|_, _| {}).restart();
    keep_snapshots(scene, 2);
    Ok(())
}

fn later_epoch_removed(scene: &mut Scene) -> Prepared {
    scene.start().write().restart().write().restart();
    remove(scene.log_with(1));
    scene.write().accident().lose_from(1).restart();
    keep_snapshots(scene, 1);
    Ok(())
}

fn outdated_snapshot(scene: &mut Scene) -> Prepared {
    scene.start().write().restart();
    remove(scene.files("log."));
    scene.write().accident();
    keep_snapshots(scene, 0);
    Ok(())
}

fn log_missing(scene: &mut Scene) -> Prepared {
    scene.start().write().roll().write().accident();
    remove(scene.log_with(0));
    keep_snapshots(scene, 0);
    Ok(())
}

fn newest_log_damaged(scene: &mut Scene) -> Prepared {
    scene.start().write().write().accident();
    // This is the first write after a point, so the intact part of the log has the tree of that point.
    corrupt(&scene.log_with(1).unwrap(), "/other1");
    Ok(())
}

fn old_log_damaged(scene: &mut Scene) -> Prepared {
    scene.start().write().lose_from(0).roll().roll().write().accident();
    corrupt(&scene.log_with(0).unwrap(), &mark(0));
    Ok(())
}

fn snapshot_damaged(scene: &mut Scene) -> Prepared {
    scene.start().write().restart().write().accident();
    corrupt(&scene.files("snapshot.").pop().unwrap(), &mark(0));
    Ok(())
}

fn epochs_damaged(scene: &mut Scene) -> Prepared {
    plain(scene)?;
    fs::write(scene.data().join("version-2/acceptedEpoch"), "0").unwrap();
    Ok(())
}

fn reused_after_election(scene: &mut Scene) -> Prepared {
    scene.start().write().restart();
    // Only the leader's zxid is that of the new epoch.
    scene.subject = scene.group.leader(SETTLE).unwrap();
    judge_end(scene, "an earlier backup");
    scene.backed_up = scene.points.last().cloned();
    scene.write().restart().write().accident().restart();
    Ok(())
}

fn reused_after_purge(scene: &mut Scene) -> Prepared {
    scene.start().write().take_backup();
    scene.write().lose_from(1).purge_history().write().accident().roll();
    Ok(())
}

fn reused_after_restore(scene: &mut Scene) -> Prepared {
    scene.start().write().write().take_backup();
    scene.restore_ensemble(&format!("{:#x}", scene.points[0].zxid));
    scene.model = scene.points[0].tree.clone();
    scene.points.truncate(1);
    scene.write().accident();
    Ok(())
}

fn reused_damaged(scene: &mut Scene) -> Prepared {
    scene.start().write().take_backup();
    corrupt(&files_in(&scene.archive.join("version-2"), "log.")[0], &mark(0));
    scene.accident();
    Ok(())
}

pub fn take_backup_on_earlier_day(scene: &mut Scene) {
    scene.backup_options = "--keep-days 7";
    scene.start().write();
    eventually("the member is in sync", || scene.data().join("oxkeeper/in-sync").exists());
    scene.take_backup();
    fs::rename(&files_in(&scene.archive, "auto-")[0], scene.archive.join("auto-000001-2020-01-01")).unwrap();
}

fn two_days(scene: &mut Scene) -> Prepared {
    take_backup_on_earlier_day(scene);
    scene.write().accident().roll().roll().change(|_, _| {});
    Ok(())
}
