//! Sequences from common runbooks. Each implicitly ends by starting the stopped members and reading.

use crate::action::Action::{self, *};
use crate::action::FileKind::*;
use crate::action::Files::*;
use crate::action::Layout::{self, *};
use crate::action::Method::*;
use crate::action::Solo::*;
use crate::action::Source::*;
use crate::action::Usage::*;
use crate::action::{ALL, Sequence};

#[rustfmt::skip]
const CASES: &[(&str, Layout, &[Action])] = &[
    ("emptied-majority", DataDirOnly, &[
        Start(ALL), Write, Pause, Stop(ALL), Remove(&[2, 3], Version2), Start(&[1, 2]), Stop(&[2]),
    ]),
    ("emptied-standalone", DataDirOnly, &[
        RunAlone(1, Standalone, Znodes), Remove(&[1], Version2), RunAlone(1, Standalone, Idle),
        RunAlone(1, Standalone, Sessions),
    ]),
    ("copy-from-peer", DataDirOnly, &[
        Start(ALL), Write, Stop(&[1]), Start(&[1]), Write, Pause, Kill(ALL),
        Replace(&[2, 3], Version2, Peer(1)),
    ]),
    ("live-backup", WithDataLogDir, &[
        Start(ALL), Write, Backup(ALL, Version2, Copies), Write, Pause, Backup(ALL, OutsideVersion2, Copies),
        Stop(ALL), Replace(ALL, Everything, OwnBackup),
    ]),
    ("linked-backup", DataDirOnly, &[
        Start(ALL), Write, Pause, Stop(ALL), Backup(ALL, Everything, HardLinks), Start(ALL), Write, Pause,
        Stop(ALL), Replace(ALL, Everything, OwnBackup),
    ]),
    ("backup-on-new-disks", DataDirOnly, &[
        Start(ALL), Write, Pause, Stop(ALL), Backup(ALL, Version2, Copies), Start(ALL), Write, Pause,
        Stop(ALL), Remove(&[2, 3], Everything), Replace(ALL, Version2, BackupOf(1)),
    ]),
    ("backup-of-version-2", WithDataLogDir, &[
        Start(ALL), Write, Pause, Stop(ALL), Backup(ALL, Version2, Copies), Start(ALL), Write, Pause,
        Stop(ALL), Replace(ALL, Version2, OwnBackup),
    ]),
    ("staggered-backups", DataDirOnly, &[
        Start(ALL), Write, Backup(&[1, 2], Everything, Copies), Read, Pause, Backup(&[3], Everything, Copies),
        Stop(ALL), Replace(ALL, Everything, OwnBackup),
    ]),
    ("staggered-backups-with-writes", DataDirOnly, &[
        Start(ALL), Write, Backup(&[1, 2], Everything, Copies), Write, Pause,
        Backup(&[3], Everything, Copies), Stop(ALL), Replace(ALL, Everything, OwnBackup),
    ]),
    ("snapshots-only", DataDirOnly, &[
        Start(ALL), Write, Stop(ALL), Start(ALL), Pause, Stop(ALL), Backup(ALL, Every(Snapshot), Copies),
        Remove(ALL, Everything), Replace(ALL, Every(Snapshot), BackupOf(2)),
    ]),
    // A power failure with forceSync=no takes the end of the logs, and may spare all other files.
    ("unsynced-logs", DataDirOnly, &[
        Start(ALL), Write, Backup(ALL, Every(Log), Copies), Write, Pause, Kill(ALL),
        Replace(ALL, Every(Log), OwnBackup),
    ]),
    ("lost-log-disks", WithDataLogDir, &[
        Start(ALL), Write, Stop(ALL), Start(ALL), Read, Pause, Stop(ALL), Remove(ALL, LogDisk),
    ]),
    ("growing-back", DataDirOnly, &[
        Start(ALL), Write, Pause, Kill(&[1]), Read, Pause, Kill(ALL), RunAlone(1, EnsembleOfOne, Znodes),
    ]),
    ("two-branches", DataDirOnly, &[
        Start(ALL), Write, Stop(&[1]), Write, Pause, Stop(ALL), RunAlone(1, EnsembleOfOne, Znodes),
    ]),
    ("tested-servers", DataDirOnly, &[
        RunAlone(1, Standalone, Sessions), RunAlone(2, Standalone, Sessions),
        RunAlone(3, Standalone, Sessions),
    ]),
    ("tested-replacement", DataDirOnly, &[
        Start(ALL), Write, Stop(&[1]), Remove(&[1], Everything), RunAlone(1, Standalone, Sessions),
    ]),
    ("java-for-a-while", DataDirOnly, &[
        Start(ALL), Write, Pause, Stop(ALL), StartJava(&[1, 2]), Write, Stop(ALL), StartJava(&[1, 2]), Write,
        Stop(ALL), Start(&[1, 2]), Write, Pause,
    ]),
    ("java-beside-oxkeeper", DataDirOnly, &[
        Start(ALL), Write, Pause, Stop(&[1, 2]), StartJava(&[1, 2]), Write, Pause, Stop(ALL),
        StartJava(&[1, 2]), Write, Stop(ALL), Start(&[1, 2]), Write, Pause,
    ]),
    ("java-beside-lagging", DataDirOnly, &[
        Start(ALL), Write, Pause, Stop(ALL), StartJava(&[1, 2]), Write, Stop(ALL), Start(&[1, 3]), Read,
    ]),
    ("doubted-leader-restarts", DataDirOnly, &[
        Start(&[2, 1, 3]), Write, Pause, Stop(&[2, 1, 3]), StartJava(&[2, 1, 3]), Write, Kill(ALL),
        Remove(ALL, Oldest(Log)), Start(&[2, 3]), Stop(&[3]), Start(&[3]), Start(ALL), Write,
    ]),
    ("restored-java-majority", DataDirOnly, &[
        StartJava(&[1, 2]), Start(ALL), Write, Backup(ALL, Version2, Copies), Write, Pause, Stop(ALL),
        Replace(&[1, 2], Version2, OwnBackup), StartJava(&[1, 2]),
    ]),
];

pub fn sequences() -> Vec<Sequence> {
    let listed = CASES.iter().map(|(name, layout, actions)| Sequence::new(name, *layout, ALL, actions));
    listed.chain([pruned_by_age()]).collect()
}

/// A quiet ensemble has a rolling restart now and then, and a cron job keeps the newest files.
fn pruned_by_age() -> Sequence {
    let mut actions = vec![Start(ALL), Write];
    for _ in 0..3 {
        actions.extend(ALL.chunks(1).flat_map(|member| [Stop(member), Read, Start(member), Write]));
        actions.extend([Pause, Remove(ALL, AllButNewest(3))]);
    }
    actions.push(Stop(ALL));
    Sequence::new("pruned-by-age", DataDirOnly, ALL, &actions)
}
