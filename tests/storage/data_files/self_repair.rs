//! Damages the data directory of one member of three in various ways while the ensemble is under load, and
//! checks that the member repairs itself.
//!
//! No acknowledged write may be lost, and all data directories must hold the same state at the end (see
//! `support::ensemble::check`). The damaged files must be preserved byte for byte.

use crate::support::Kind;
use crate::support::ensemble::history::now;
use crate::support::ensemble::load::{Load, LoadDriver, LoadSpec};
use crate::support::ensemble::{Group, Plan};
use crate::support::wait;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the name and content of each file in `dir`.
fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter(|e| e.path().is_file())
        .map(|e| (e.file_name().into_string().expect("UTF-8"), fs::read(e.path()).expect("read")))
        .collect()
}

/// Returns the files in `version-2` whose names begin with `start`, oldest first.
fn files_with_prefix(data: &Path, start: &str) -> Vec<PathBuf> {
    let version = data.join("version-2");
    let zxid = |name: &str| i64::from_str_radix(name.strip_prefix(start)?, 16).ok();
    let mut found: Vec<_> =
        files(&version).into_keys().filter_map(|n| Some((zxid(&n)?, version.join(&n)))).collect();
    found.sort();
    found.into_iter().map(|(_, path)| path).collect()
}

/// Flips a bit in the middle of a file's content, ignoring the zero padding at its end.
fn flip(path: &Path) {
    let mut bytes = fs::read(path).expect("read");
    let end = bytes.iter().rposition(|b| *b != 0).expect("contents");
    bytes[end / 2] ^= 0x10;
    fs::write(path, &bytes).expect("written");
}

fn newest(data: &Path, start: &str) -> PathBuf {
    files_with_prefix(data, start).pop().unwrap_or_else(|| panic!("no {start} in {}", data.display()))
}

/// A description and a function that damages the data directory of a stopped member.
type Damage = (&'static str, fn(&Path));

/// This leaves valid files, which the leader's snapshot replaces like those of a member that lags.
const SHORTENED: &str = "the newest log is gone";

const DAMAGES: &[Damage] = &[
    ("a record in the middle of the log", |data| flip(&newest(data, "log."))),
    ("every snapshot", |data| files_with_prefix(data, "snapshot.").iter().for_each(|path| flip(path))),
    (SHORTENED, |data| fs::remove_file(newest(data, "log.")).expect("removed")),
    ("the snapshots are gone", |data| {
        files_with_prefix(data, "snapshot.").iter().for_each(|path| fs::remove_file(path).expect("removed"));
    }),
    ("an epoch file", |data| fs::write(data.join("version-2/currentEpoch"), "\0\0").expect("written")),
    ("the epoch files contradict each other", |data| {
        fs::write(data.join("version-2/acceptedEpoch"), "0").expect("written");
    }),
    ("everything but myid is gone", |data| {
        fs::remove_dir_all(data.join("version-2")).expect("removed");
        fs::remove_dir_all(data.join("oxkeeper")).expect("removed");
    }),
];

/// Waits until a write that was issued after this call is acknowledged.
fn wait_for_progress(load: &Load, group: &Group) {
    let from = now();
    assert!(
        wait::within(TIMEOUT, || load.so_far().gap_after(from).is_some()),
        "no write is acknowledged any more:\n{}",
        group.logs()
    );
}

#[test]
fn a_member_with_damaged_files_comes_back_by_itself_and_loses_nothing() {
    let lines = ["preAllocSize=64", "snapCount=200", "4lw.commands.whitelist=*"].map(str::to_owned).to_vec();
    let plan = Plan { lines, ..Plan::of(&[Kind::Oxkeeper; 3]) };
    let mut group = Group::start(&plan).unwrap_or_else(|why| panic!("{why}"));
    let shape = LoadSpec { clients: 3, session: Duration::from_secs(60), ..LoadSpec::default() };
    let load = group.load(LoadDriver::Rust, &shape).unwrap_or_else(|why| panic!("{why}"));
    for (what, damage) in DAMAGES {
        wait_for_progress(&load, &group);
        // Wait for two snapshots and two logs, so that there are always logged transactions after a snapshot.
        let id = group.follower().unwrap_or_else(|why| panic!("{why}"));
        let data = group.member(id).data_dir().to_path_buf();
        let deadline = Instant::now() + TIMEOUT;
        while files_with_prefix(&data, "snapshot.").len() < 2 || files_with_prefix(&data, "log.").len() < 2 {
            assert!(Instant::now() < deadline, "{what}: there are no two snapshots\n{}", group.logs());
            std::thread::sleep(Duration::from_millis(50));
        }
        // A clean shutdown leaves exact sync marks, so the damage cannot be mistaken for a torn write.
        group.member(id).stop();
        damage(&data);
        let damaged = if *what == SHORTENED { BTreeMap::new() } else { files(&data.join("version-2")) };
        let begun = Instant::now();
        group.join(id).unwrap_or_else(|why| panic!("{what}: {why}"));
        println!("{what}: server {id} serves again after {} ms", begun.elapsed().as_millis());
        wait_for_progress(&load, &group);
        let set = data.join("version-2.damaged-1");
        let kept = files(&set);
        for (name, bytes) in &damaged {
            assert!(kept.get(name) == Some(bytes), "{what}: {name} is not kept as it was");
        }
        assert_eq!(kept.contains_key("reason.txt"), !damaged.is_empty(), "{what}");
        // The sets of damaged files are counted in the background, so the metric may lag.
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let metrics = group.member(id).ask("mntr").expect("an answer");
            let has_metric = |name: &str| metrics.lines().any(|line| line.starts_with(name));
            if !has_metric("zk_oxkeeper_relearning")
                && has_metric("zk_oxkeeper_damaged_sets_kept") != damaged.is_empty()
            {
                break;
            }
            assert!(Instant::now() < deadline, "{what}: {metrics}");
            std::thread::sleep(Duration::from_millis(20));
        }
        if set.exists() {
            fs::remove_dir_all(set).expect("removed");
        }
    }
    let history = load.stop().unwrap_or_else(|why| panic!("{why}\n{}", group.logs()));
    let (faults, _) = group.finish(&history).unwrap_or_else(|why| panic!("{why}"));
    assert!(faults.is_empty(), "{}\n{}", faults.join("\n"), group.logs());
    println!("{} writes acknowledged, none lost", history.acknowledged());
}
