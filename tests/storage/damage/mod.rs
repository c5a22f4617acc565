//! Damages the logs of generated data directories, and checks what a start, `fsck` and `backup` make of them.
//!
//! The directories are on a real file system, where releasing space erases it.

mod directory;

use crate::data_files::backup::{path_str, run};
use crate::data_files::files::summary;
use crate::need;
use crate::support::dirs::{Dir, copy_into};
use crate::support::rng::Rng;
use crate::support::skip::Missing;
use crate::support::{Kind, java, process, size};
use directory::{Directory, Log, open, znode};
use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::disk_worker::LoadedDatabase;
use oxkeeper_core::types::Zxid;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The commands run on one of this many directories, because they take most of the time.
const COMMANDS_EVERY: u64 = 4;

/// Loses a whole epoch between a backup and the next one, well before the newest snapshot.
const LOST_EPOCH_SEED: u64 = 2624;

/// Cuts the newest log within the zeros that begin a record, so that only the marks show the loss.
const CLEAN_CUT_SEED: u64 = 2907;

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// A damaged directory, and what the rules say about it.
struct Case {
    directory: Directory,
    /// The files in `version-2` before the first start.
    files: Files,
    /// A backup from before the damage, if the commands are tested.
    archive: Option<PathBuf>,
    label: String,
}

fn files_of(data: &Path) -> Files {
    let paths = fs::read_dir(data.join("version-2")).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

fn znodes_of(loaded: &LoadedDatabase<RealDisk>) -> BTreeSet<String> {
    summary(&loaded.recovered).nodes.into_keys().filter(|path| path.starts_with("/n")).collect()
}

impl Case {
    fn generate(home: &Path, seed: u64, has_commands: bool) -> Case {
        let mut rng = Rng::new(seed);
        let data = home.join("data");
        let archive = has_commands.then(|| home.join("earlier"));
        let directory = Directory::write(&data, &mut rng, || {
            if let Some(archive) = &archive {
                let (code, said) = run(&["backup", "--data-dir", path_str(&data), "--to", path_str(archive)]);
                assert_eq!(code, 0, "seed {seed}: {said}");
            }
        });
        let count = rng.weighted(&[(4, 1), (1, 2)]);
        let damage: Vec<String> = (0..count).map(|_| directory.damage(&mut rng)).collect();
        let files = files_of(&data);
        let names: Vec<_> = files.keys().filter_map(|path| path.file_name()).collect();
        let label = format!("seed {seed}: {damage:?} in {names:?}, marks: {}", directory.has_marks);
        Case { directory, files, archive, label }
    }

    /// Returns the damaged logs, each with the next one that has had records.
    fn damaged(&self) -> impl Iterator<Item = (&Log, Option<&Log>)> {
        let logs = &self.directory.logs;
        let all = logs.iter().enumerate().map(|(i, log)| (log, logs.get(i + 1)));
        all.filter(|(log, _)| self.files[&log.path] != log.written)
    }

    /// Returns whether the files prove that the snapshot covers every damaged log.
    fn is_harmless(&self) -> bool {
        let Directory { snapshot, empty_log, has_marks, .. } = self.directory;
        self.damaged().all(|(log, next)| {
            let is_succeeded =
                next.map(Log::first).or(empty_log).is_some_and(|name| name.0 <= snapshot.0 + 1);
            let is_end_known = log.has_end(&self.files[&log.path]) || (has_marks && next.is_some());
            log.last() <= snapshot && (is_succeeded || is_end_known)
        })
    }

    /// Returns the zxids that may be lost without a trace: those of a log that has lost its end, before a new epoch.
    /// With marks, that needs a cut exactly after a record, which is how ZooKeeper truncates a log.
    fn untraceable(&self) -> Vec<Zxid> {
        let hidden = self.damaged().filter(|(log, next)| {
            let bytes = &self.files[&log.path];
            let is_truncated = log.records.iter().any(|(_, range)| range.end == bytes.len());
            next.is_some_and(|next| next.first().counter() == 1)
                && !log.has_end(bytes)
                && (is_truncated || !self.directory.has_marks)
        });
        hidden.flat_map(|(log, _)| log.records.iter().map(|(zxid, _)| *zxid)).collect()
    }

    fn history_up_to(&self, last: Zxid) -> BTreeSet<String> {
        self.directory.history.iter().copied().filter(|zxid| *zxid <= last).map(znode).collect()
    }

    fn end(&self) -> Zxid {
        *self.directory.history.last().unwrap()
    }

    /// Starts twice, and returns the znodes unless the starts are refused.
    fn check_starts(&self) -> Option<BTreeSet<String>> {
        let label = &self.label;
        let [first, second] = [(); 2].map(|()| match open(&self.directory.path) {
            Ok(loaded) => Some(self.check_start(&loaded)),
            Err(refusal) => {
                assert!(!self.is_harmless(), "{label}: {refusal}");
                assert!(files_of(&self.directory.path) == self.files, "{label}: a refusal has changed files");
                None
            }
        });
        // A standalone server has nobody to wait for, so only its first start reports that its marks reach further.
        let whole = self.directory.history.len();
        let is_reported_once = |znodes: &BTreeSet<String>| self.directory.has_marks && znodes.len() < whole;
        let verdict = |(znodes, is_doubtful)| {
            let is_doubtful = is_doubtful && !is_reported_once(&znodes);
            (znodes, is_doubtful)
        };
        let first = first.map(verdict);
        assert_eq!(first, second, "{label}: the second start differs");
        first.map(|(znodes, _)| znodes)
    }

    fn check_start(&self, loaded: &LoadedDatabase<RealDisk>) -> (BTreeSet<String>, bool) {
        let Case { directory, label, .. } = self;
        let znodes = znodes_of(loaded);
        let excused: BTreeSet<String> =
            self.untraceable().into_iter().filter(|zxid| *zxid > directory.snapshot).map(znode).collect();
        let expected = self.history_up_to(loaded.last);
        assert!(expected.symmetric_difference(&znodes).all(|path| excused.contains(path)), "{label}: a gap");
        if self.is_harmless() {
            assert_eq!((loaded.last, loaded.doubtful), (self.end(), false), "{label}");
        }
        // Only the end of what is left of the log may be taken for a torn write.
        let continued = directory.logs.iter().rfind(|log| log.first() <= loaded.last).map(Log::first);
        for log in directory.logs.iter().filter(|log| Some(log.first()) < continued) {
            assert!(
                fs::read(&log.path).ok().as_ref() == Some(&self.files[&log.path]),
                "{label}: a log has changed"
            );
        }
        for warning in
            loaded.notices.iter().filter(|notice| notice.text.contains("makes that part unnecessary"))
        {
            assert_eq!(warning.severity, oxkeeper_core::storage::Severity::Warning, "{label}");
            let named =
                self.damaged().find(|(log, _)| warning.text.contains(&format!("{} ", log.path.display())));
            let (log, _) = named.unwrap_or_else(|| panic!("{label}: {warning}"));
            assert!(
                fs::read(&log.path).unwrap() == self.files[&log.path],
                "{label}: the named log has changed"
            );
        }
        self.check_learners(loaded);
        (znodes, loaded.doubtful)
    }

    /// A learner is sent the transactions that follow its last one, until the log fails.
    fn check_learners(&self, loaded: &LoadedDatabase<RealDisk>) {
        let history = &self.directory.history;
        let untraceable = self.untraceable();
        for learner in self.directory.logs.iter().flat_map(|log| [log.first(), log.last()]) {
            let mut sent = loaded.storage.read_after(learner).unwrap();
            for expected in history.iter().filter(|zxid| **zxid > learner) {
                let Ok(Some((zxid, _))) = sent.next_entry() else { break };
                if zxid != *expected {
                    assert!(untraceable.contains(expected), "{}: {zxid} instead of {expected}", self.label);
                    break;
                }
            }
        }
    }

    /// Runs the commands before the first start. None of them has anything to change.
    fn check_commands(&self, home: &Path, earlier: &Path) {
        let data = path_str(&self.directory.path);
        let succeed = |args: &[&str]| {
            let (code, said) = run(args);
            assert_eq!(code, 0, "{}: {args:?}: {said}", self.label);
        };
        succeed(&["fsck", data]);
        succeed(&["fsck", data, "--repair", "--backup", path_str(&home.join("before-repair"))]);
        assert!(files_of(&self.directory.path) == self.files, "{}: the repair has changed files", self.label);
        let full = home.join("full");
        let all = home.join("all");
        for (archive, options) in [(full.as_path(), &[][..]), (&all, &["--all"]), (earlier, &[])] {
            let (code, said) =
                run(&[&["backup", "--data-dir", data, "--to", path_str(archive)], options].concat());
            // Without marks, a log that has lost its end looks like that of a server that was restored.
            let has_lost_end = self.damaged().any(|(log, _)| !log.has_end(&self.files[&log.path]));
            if archive == earlier && has_lost_end && said.contains("start a new backup directory") {
                assert!(!self.directory.has_marks, "{}: {said}", self.label);
                continue;
            }
            assert_eq!(code, 0, "{}: {archive:?}: {said}", self.label);
            let restored = archive.with_extension("restored");
            succeed(&["restore", "--from", path_str(archive), "--data-dir", path_str(&restored)]);
            let znodes = znodes_of(&open(&restored).unwrap());
            let excused: Vec<String> = self.untraceable().into_iter().map(znode).collect();
            let whole = self.history_up_to(self.end());
            let lost: Vec<_> = whole
                .difference(&znodes)
                .filter(|path| archive != earlier || !excused.contains(path))
                .collect();
            assert!(lost.is_empty(), "{}: {archive:?} lacks {lost:?}: {said}", self.label);
        }
    }
}

fn seeds(variable: &str, short: usize, full: usize) -> std::ops::Range<u64> {
    let first = size::count("OXKEEPER_DAMAGE_FROM", 0, 0) as u64;
    first..first + size::count(variable, short, full) as u64
}

#[test]
fn damage_stops_a_server_only_if_it_may_hide_a_transaction() {
    let mut outcomes = BTreeMap::<_, usize>::new();
    for seed in seeds("OXKEEPER_DAMAGE_SEEDS", 120, 5000).chain([LOST_EPOCH_SEED, CLEAN_CUT_SEED]) {
        let home = Dir::new("damage");
        let case = Case::generate(home.path(), seed, seed.is_multiple_of(COMMANDS_EVERY));
        if let Some(earlier) = case.archive.as_ref().filter(|_| case.is_harmless()) {
            case.check_commands(home.path(), earlier);
        }
        let outcome = match case.check_starts() {
            Some(_) if case.is_harmless() => "started with covered damage",
            Some(_) => "started with other damage",
            None => "refused",
        };
        *outcomes.entry(outcome).or_default() += 1;
    }
    println!("{outcomes:?}");
}

/// Returns the last zxid and the number of the root's children that ZooKeeper loads from each directory.
fn load_with_zookeeper(directories: &[PathBuf]) -> Result<Vec<Option<(Zxid, usize)>>, Missing> {
    let mut command = java::java(Kind::Java396)?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/storage/damage/Restore.java");
    command.arg("-Doxkeeper.log=OFF").arg(source).args(directories);
    let (status, said) = process::run(command, None, Duration::from_secs(600)).unwrap();
    let outcomes: Vec<_> = said.lines().filter_map(|line| line.strip_prefix("outcome ")).collect();
    assert!(status.success() && outcomes.len() == directories.len(), "{said}");
    let parse = |(last, children): (&str, &str)| (Zxid(last.parse().unwrap()), children.parse().unwrap());
    Ok(outcomes.into_iter().map(|outcome| outcome.split_once(' ').map(parse)).collect())
}

#[test]
fn zookeeper_loads_after_a_start_what_it_has_loaded_before() {
    let home = Dir::new("damage-zookeeper");
    let mut cases = Vec::new();
    let mut directories = Vec::new();
    for seed in seeds("OXKEEPER_DAMAGE_BESIDE_ZOOKEEPER", 40, 300) {
        let home = home.path().join(seed.to_string());
        let case = Case::generate(&home, seed, false);
        copy_into(&case.directory.path.join("version-2"), &home.join("before/version-2")).unwrap();
        directories.extend([home.join("before"), case.directory.path.clone()]);
        cases.push((case.check_starts(), case));
    }
    let outcomes = need!("damaged directories beside ZooKeeper 3.9.6", load_with_zookeeper(&directories));
    let mut whole_trees = BTreeMap::<_, usize>::new();
    for ((served, case), [before, after]) in cases.iter().zip(outcomes.as_chunks::<2>().0) {
        let label = &case.label;
        let count = case.directory.history.len();
        // The root also has the child `zookeeper`.
        let is_whole = *before == Some((case.end(), count + 1));
        assert!(before.is_none() || after.is_some(), "{label}: ZooKeeper no longer starts");
        assert!(!is_whole || after == before, "{label}: ZooKeeper now loads {after:?}");
        assert!(
            !is_whole || served.as_ref().is_none_or(|znodes| znodes.len() == count),
            "{label}: znodes are missing"
        );
        let has_all = served.as_ref().is_some_and(|znodes| znodes.len() == count);
        *whole_trees.entry((is_whole, has_all)).or_default() += 1;
    }
    println!("whether ZooKeeper and Oxkeeper have the whole tree: {whole_trees:?}");
    assert!(whole_trees.contains_key(&(true, true)), "ZooKeeper cannot read the generated files");
}
