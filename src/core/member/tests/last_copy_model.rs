//! Explores the last-copy decision for every combination of three members' files, and every choice of a member that
//! starts late. The members are the real state machines on real files in memory. The simulator varies the order of
//! messages, which is fixed here.

use super::last_copy::{as_in_production, relabel};
use super::*;
use crate::disk::Disk as _;
use crate::disk::mem::MemDisk;
use std::collections::BTreeMap;

/// The state of a member's files. The ensemble has committed `/old`, and later `/new`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Files {
    Intact,
    /// The member was down when `/new` was committed.
    Lagging,
    /// `version-2` was removed, and the member was started once.
    Emptied,
    /// `version-2` was replaced by a copy without `/new`.
    Copied,
    /// It lagged, and then opened a session as an ensemble of one.
    IdleStray,
    /// Like `IdleStray`, but it also created `/stray`.
    Stray,
    /// A backup without `/new` was restored with Oxkeeper's command.
    Restored,
    Damaged,
}

use Files::{Copied, Damaged, Emptied, IdleStray, Intact, Lagging, Restored, Stray};

impl Files {
    fn newest_znode(self) -> Option<&'static str> {
        match self {
            Intact => Some("/new"),
            Stray => Some("/stray"),
            Lagging | Copied | IdleStray | Restored => Some("/old"),
            Emptied | Damaged => None,
        }
    }
}

type Images = BTreeMap<Files, MemDisk>;

fn copy(disk: &MemDisk) -> MemDisk {
    MemDisk::with(disk.state())
}

/// Slow pings keep the runs short.
fn configure(config: &mut MemberConfig) {
    as_in_production(config);
    config.ping_interval = config.tick / 2;
}

fn commit(cluster: &mut Cluster, path: Option<&str>) -> MemDisk {
    cluster.elect();
    let mut client = cluster.connect(1);
    assert!(path.is_none_or(|path| cluster.create(&mut client, path) == Some(0)));
    cluster.advance(2000);
    copy(&cluster.disks[&1])
}

fn stopped(voters: i64) -> Cluster {
    let mut cluster = Cluster::stopped(voters, 0, &[], configure);
    cluster.now.wall_ms += 1000;
    cluster
}

fn started_with(voters: i64, disk: &MemDisk) -> Cluster {
    let mut cluster = stopped(voters);
    cluster.disks.insert(1, copy(disk));
    cluster.start(1);
    cluster
}

/// Returns `disk` with the `version-2` directories of `source`.
fn with_database_of(disk: &MemDisk, source: &MemDisk) -> MemDisk {
    let result = copy(disk);
    let is_database =
        |path: &&std::path::PathBuf| path.parent().is_some_and(|dir| dir.ends_with("version-2"));
    disk.state().names.keys().filter(is_database).for_each(|path| result.remove(path).unwrap());
    let source = source.state();
    for path in source.names.keys().filter(is_database) {
        let _written = result.replace(path, source.read(path).unwrap()).unwrap();
    }
    result
}

fn images() -> Images {
    let mut cluster = Cluster::new(3, configure);
    let lagging = commit(&mut cluster, Some("/old"));
    let intact = commit(&mut cluster, Some("/new"));
    let damaged = copy(&intact);
    assert!(damaged.damage("/log/version-2/log.100000001".as_ref(), |log| log[40] ^= 1));
    let mut restored = started_with(3, &lagging);
    relabel(&mut restored, 1, 5, |lineage| lineage.mark_chosen(5));
    let emptied = started_with(3, &with_database_of(&intact, &MemDisk::new()));
    BTreeMap::from([
        (Emptied, copy(&emptied.disks[&1])),
        (Copied, with_database_of(&intact, &lagging)),
        (IdleStray, commit(&mut started_with(1, &lagging), None)),
        (Stray, commit(&mut started_with(1, &lagging), Some("/stray"))),
        (Restored, copy(&restored.disks[&1])),
        (Damaged, damaged),
        (Lagging, lagging),
        (Intact, intact),
    ])
}

#[derive(Clone, Copy, Debug)]
struct Case {
    files: [Files; 3],
    /// The member that starts two seconds after the others.
    late: Option<i64>,
}

impl Case {
    fn count(&self, kinds: &[Files]) -> usize {
        self.files.iter().filter(|files| kinds.contains(files)).count()
    }

    /// Whether a quorum has had `/new`, a member still has it, and the operator has not restored a majority.
    fn must_keep_commit(&self) -> bool {
        self.count(&[Lagging, IdleStray, Stray]) <= 1
            && self.count(&[Intact]) > 0
            && self.count(&[Restored]) < 2
    }

    /// Whether no rule gives any member a reason to stay out.
    fn must_all_serve(&self) -> bool {
        let changed = usize::from(self.count(&[Intact]) > 0) + usize::from(self.count(&[Stray]) > 0);
        let can_repair = self.count(&[Damaged]) == 0 || self.count(&[Intact, Lagging, IdleStray, Stray]) == 2;
        can_repair
            && changed + usize::from(self.count(&[Restored]) == 1) < 2
            && (self.count(&[Restored]) < 2 || changed == 0)
    }

    fn check(&self, images: &Images) {
        let mut cluster = stopped(3);
        cluster.now.wall_ms += 1000;
        cluster.disks = (1..).zip(self.files.map(|files| copy(&images[&files]))).collect();
        (1..=3).filter(|id| Some(*id) != self.late).for_each(|id| cluster.start(id));
        let mut must_all_serve = self.must_all_serve();
        if let Some(late) = self.late {
            let early = self.run(&mut cluster, 2);
            // A serving majority does not give way to the znodes of a late member.
            let is_missing = |path| early.iter().any(|id| !cluster.exists(*id, path));
            must_all_serve &= !self.files[late as usize - 1].newest_znode().is_some_and(is_missing);
            cluster.start(late);
        }
        let has_majority = self.count(&[Intact, Lagging]) >= 2 || self.count(&[Restored]) >= 2;
        let mut serving = self.run(&mut cluster, 4);
        // After a split election, a follower waits for `initLimit` ticks here, because no port is ever closed.
        if (has_majority && serving.len() < 2) || must_all_serve {
            serving = self.run(&mut cluster, 12);
        }
        let roles: Vec<Vec<_>> = cluster
            .servers
            .values()
            .map(|server| server.roles.iter().map(|role| role.why.to_string()).collect())
            .collect();
        assert!(!has_majority || serving.len() >= 2, "{self:?}: the majority has no leader: {roles:#?}");
        if must_all_serve {
            assert_eq!(serving, [1, 2, 3], "{self:?}: {roles:#?}");
            for (holder, path) in [(Intact, "/new"), (Stray, "/stray"), (Copied, "/old"), (Lagging, "/old")] {
                let is_served = serving.iter().all(|id| cluster.exists(*id, path));
                assert!(is_served || self.count(&[holder]) == 0, "{self:?}: {path} is lost");
            }
            cluster.assert_converged();
        }
        if serving.is_empty() {
            let mut reasons = cluster.servers.values().filter_map(|server| server.member.abstention());
            assert!(reasons.any(|why| why.to_string().contains("oxkeeper resolve")), "{self:?}: no way out");
        }
        let is_reported = cluster.warnings.iter().any(|(_, w)| matches!(w, LastCopyWarning::Incomplete(_)));
        if serving.len() == 3 {
            let is_missed = self.count(&[Copied]) > 0 && !cluster.exists(1, "/new");
            assert_eq!(is_reported, is_missed, "{self:?}: the report of missing transactions");
        }
    }

    /// Runs until all started members serve, for at most `seconds`. Returns those that serve.
    fn run(&self, cluster: &mut Cluster, seconds: u64) -> Vec<i64> {
        let mut serving = Vec::new();
        for _ in 0..seconds * 4 {
            cluster.advance(250);
            let serves = |id: &i64| cluster.servers[id].roles.last().is_some_and(|role| role.serving);
            serving = cluster.servers.keys().copied().filter(serves).collect();
            let has_commit = serving.iter().all(|id| cluster.exists(*id, "/new"));
            assert!(has_commit || !self.must_keep_commit(), "{self:?}: a commit is lost");
            if serving.len() == cluster.servers.len() {
                break;
            }
        }
        serving
    }
}

fn explore(kinds: &[Files]) {
    let images = images();
    for first in kinds {
        for second in kinds {
            for third in kinds {
                for late in [None, Some(1), Some(2), Some(3)] {
                    Case { files: [*first, *second, *third], late }.check(&images);
                }
            }
        }
    }
}

#[test]
fn no_combination_of_files_loses_a_commit_or_stops_an_intact_majority() {
    let mutants = [
        "sessions-count-as-data",
        "changes-count-as-sessions",
        "absent-voter-unawaited",
        "doubt-never-ends",
        "commits-uncompared",
        "minority-restore-wins",
        "empty-members-elect",
        "last-copy-unelected",
    ];
    mutant::assert_detects(&mutants, || {
        explore(&[Intact, Lagging, Emptied, Copied, IdleStray, Stray, Restored, Damaged])
    });
}

#[test]
fn a_shortened_history_leads_empty_members_that_vote_immediately() {
    let shortened = &images()[&Copied];
    for voters in [2, 3] {
        let mut cluster = Cluster::stopped(voters, 0, &[], |config| config.record_commits = true);
        cluster.disks.insert(1, copy(shortened));
        (1..=voters).for_each(|id| cluster.start(id));
        assert_eq!(cluster.elect(), 1);
        assert!(cluster.exists(2, "/old"));
    }
}
