//! Values of zoo.cfg against Java: the same lines through ZooKeeper 3.9.6's own classes and through the loader.
//!
//! # Invariants
//!
//! * What ZooKeeper starts from, Oxkeeper starts from with the same value, but for the lines of
//!   `tests/data/config-differences.txt`, each with its reason. A line that no case needs is an error.

use crate::{need, support};

mod digests;
mod starts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use oxkeeper::config::keys::{self, ConfigValueKind, Key, KeySupport};
use oxkeeper::config::sources::ConfigFileReader;
use oxkeeper::config::{LoadRequest, Severity, load};
use support::dirs::Dir;
use support::{Kind as Peer, java, process};

/// What people write, right or wrong.
const VALUES: [&str; 22] = [
    "yes",
    "no",
    "on",
    "off",
    "true",
    "TRUE",
    "false",
    "False",
    "1",
    "0",
    "-1",
    "5000",
    "5000 ",
    "0x10",
    "010",
    "99999999999",
    "64M",
    "10m",
    "0.5",
    "",
    "\"5000\"",
    "5000 # often enough",
];

/// What is known to differ, and why: `key<TAB>values<TAB>what Oxkeeper uses<TAB>reason`. Values stand between commas;
/// a star is any.
const DIFFERENCES: &str = include_str!("../data/config-differences.txt");

/// Limits that are off at 0 and below: ZooKeeper keeps the number.
const OFF: [&str; 5] =
    ["largeRequestThreshold", "maxCnxns", "observerMasterPort", "snapSizeLimitInKb", "txnLogSizeLimitInKb"];

/// One zoo.cfg and nothing else.
struct OneFile(String);

impl ConfigFileReader for OneFile {
    fn read(&self, path: &Path, _limit: usize) -> Result<Option<Vec<u8>>, String> {
        Ok((path == Path::new("/c/zoo.cfg")).then(|| self.0.clone().into_bytes()))
    }
}

struct Case {
    key: &'static Key,
    value: &'static str,
}

/// Every key with a value that can be wrong, with every value; hosts with those that are no names.
fn cases() -> Vec<Case> {
    let is_checked = |key: &Key| {
        matches!(
            key.kind,
            ConfigValueKind::Bool
                | ConfigValueKind::Int { .. }
                | ConfigValueKind::Float(..)
                | ConfigValueKind::Word { .. }
                | ConfigValueKind::Digest
                | ConfigValueKind::Interval
        )
    };
    let is_named = |key: &&Key| !key.name.is_empty();
    let cases =
        keys::all().filter(is_named).flat_map(|key| VALUES.iter().map(move |value| Case { key, value }));
    let no_name = |value: &str| value.is_empty() || value.starts_with('"') || value.contains('#');
    cases
        .filter(|case| {
            is_checked(case.key) || (case.key.kind == ConfigValueKind::Host && no_name(case.value))
        })
        .collect()
}

/// Java's answers, one a case.
fn javas(cases: &[Case]) -> Result<Vec<String>, String> {
    let dir = Dir::new("settings");
    let lines: String = cases.iter().map(|case| format!("{}\t{}\n", case.key.name, case.value)).collect();
    let input = dir.path().join("cases");
    std::fs::write(&input, lines).map_err(|e| e.to_string())?;
    let mut command = java::java(Peer::Java396)?;
    command.arg("-Doxkeeper.log=OFF").current_dir(dir.path());
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/settings/Settings.java"));
    let (status, output) = process::run(command, Some(&input), Duration::from_secs(1800))?;
    assert!(status.success(), "{output}");
    Ok(output.lines().filter_map(|line| line.strip_prefix("answer\t")).map(str::to_owned).collect())
}

/// What the loader makes of it: the value that is used, or "refused"; and how many warnings name the key.
fn ours(case: &Case) -> (String, usize) {
    let text = format!("dataDir=/d\nclientPort=2181\n{}={}\n", case.key.name, case.value);
    let loaded = load(&LoadRequest::file(PathBuf::from("/c/zoo.cfg")), &OneFile(text));
    let named =
        |severity| loaded.findings.iter().filter(|f| f.severity == severity && f.line == Some(3)).count();
    let Some(line) = loaded.keys.iter().find(|k| k.line == Some(3)) else {
        panic!("{} is not reported", case.key.name);
    };
    if loaded.settings.is_none() {
        assert!(loaded.findings.errors().all(|error| !error.cure.is_empty()), "{:?}", loaded.findings);
        return ("refused".to_owned(), 0);
    }
    (line.used.clone().unwrap_or_else(|| line.value.clone()), named(Severity::Warning))
}

/// One spelling of what both sides spell in their own ways.
fn plain(key: &Key, value: &str) -> String {
    let value = value.to_lowercase();
    let value = match value.as_str() {
        "yes" | "jettyadminserver" => "true",
        "no" | "dummyadminserver" => "false",
        other => other,
    };
    match value.parse::<f64>() {
        Ok(number) if number <= 0.0 && OFF.contains(&key.name) => "0".to_owned(),
        Ok(number) => number.to_string(),
        Err(_) => value.to_owned(),
    }
}

/// Key and value, and what is used for them here; values that describe a file, or the others.
fn differences(files: bool) -> BTreeMap<(&'static str, &'static str), &'static str> {
    let mut known = BTreeMap::new();
    for line in DIFFERENCES.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
        let part: Vec<&str> = line.split('\t').collect();
        assert!(part.len() == 4 && part[3].len() > 10, "key, values, what is used, reason: {line}");
        if part[1].starts_with('(') == files {
            known.extend(part[1].split(',').map(|value| ((part[0], value), part[2])));
        }
    }
    known
}

#[test]
fn every_value_is_used_as_zookeeper_uses_it() {
    let cases = cases();
    let answers = need!("values of zoo.cfg against Java", javas(&cases));
    assert_eq!(answers.len(), cases.len());
    let known = differences(false);
    let (mut needed, mut wrong, mut unread) = (BTreeSet::new(), Vec::new(), BTreeSet::new());
    let (mut same, mut compared) = (0, 0);
    for (case, java) in cases.iter().zip(&answers) {
        let name = case.key.name;
        let (used, warnings) = ours(case);
        if java == "unread" {
            // Nothing of it can be compared, so nothing of it may stop a start.
            unread.insert(name);
            let counts = matches!(case.key.status, KeySupport::NoMeaning(_));
            if counts && used == "refused" {
                wrong.push(format!("{name}\t{}\trefused\twithout a meaning here", case.value));
            }
            continue;
        }
        compared += 1;
        if plain(case.key, java) == plain(case.key, &used) {
            same += 1;
            let is_number = case.value.starts_with('0');
            let replaced = plain(case.key, &used) != plain(case.key, case.value.trim());
            if replaced && !is_number && used != "refused" && warnings != 1 {
                wrong.push(format!("{name}\t{}\t{used}\t{warnings} warnings", case.value));
            }
            continue;
        }
        let entry = [(name, case.value), (name, "*")].into_iter().find(|entry| known.contains_key(entry));
        match entry {
            Some(entry) if known[&entry] == used => drop(needed.insert(entry)),
            _ => wrong.push(format!("{name}\t{}\t{used}\tJava: {java}", case.value)),
        }
    }
    let idle: Vec<_> = known.keys().filter(|entry| !needed.contains(*entry)).collect();
    println!(
        "{compared} starts compared, {same} with the same value; of no effect in one of both: {unread:?}"
    );
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
    assert!(idle.is_empty(), "these lines are not needed any more: {idle:?}");
    assert!(same > 1500);
}
