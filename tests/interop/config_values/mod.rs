//! Compares how zoo.cfg values are interpreted by ZooKeeper 3.9.6's own classes and by Oxkeeper's loader.
//!
//! Whenever ZooKeeper accepts a setting, Oxkeeper must accept it and use the same value. The exceptions are
//! listed in `tests/data/config-differences.txt`, each with its reason. An exception that no test case needs
//! is an error.

use crate::support::skip::Missing;
use crate::{need, support};

mod digests;
mod starts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use oxkeeper_core::config::keys::{self, ConfigValueKind, Key, KeySupport};
use oxkeeper_core::config::sources::ConfigFileReader;
use oxkeeper_core::config::{LoadRequest, Severity, load};
use support::dirs::Dir;
use support::{Kind as Peer, java, process};

/// Values that people write in zoo.cfg, both valid and invalid.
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

/// The known differences. Each line has the form `key<TAB>values<TAB>what Oxkeeper uses<TAB>reason`. Values
/// are separated by commas, and `*` matches any value.
const DIFFERENCES: &str = include_str!("../../data/config-differences.txt");

/// Limits that are disabled by any value of 0 or less. ZooKeeper keeps the number as written, so such values
/// are normalized to 0 for the comparison.
const DISABLED_AT_ZERO: [&str; 5] =
    ["largeRequestThreshold", "maxCnxns", "observerMasterPort", "snapSizeLimitInKb", "txnLogSizeLimitInKb"];

/// A file system that contains only one zoo.cfg.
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

/// Combines each key whose value can be invalid with each of [`VALUES`]. Keys that take a host get only the
/// values that are not host names.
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

/// Runs the cases through ZooKeeper's classes and returns one result per case.
fn java_results(cases: &[Case]) -> Result<Vec<String>, Missing> {
    let dir = Dir::new("settings");
    let lines: String = cases.iter().map(|case| format!("{}\t{}\n", case.key.name, case.value)).collect();
    let input = dir.path().join("cases");
    std::fs::write(&input, lines).unwrap();
    let mut command = java::java(Peer::Java396)?;
    command.arg("-Doxkeeper.log=OFF").current_dir(dir.path());
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/config_values/Settings.java"));
    let (status, output) = process::run(command, Some(&input), Duration::from_secs(1800)).unwrap();
    assert!(status.success(), "{output}");
    Ok(output.lines().filter_map(|line| line.strip_prefix("answer\t")).map(str::to_owned).collect())
}

/// Runs a case through Oxkeeper's loader. Returns the effective value, or "refused", and the number of
/// warnings about the key.
fn oxkeeper_result(case: &Case) -> (String, usize) {
    let text = format!("dataDir=/d\nclientPort=2181\n{}={}\n", case.key.name, case.value);
    let loaded = load(&LoadRequest::file(PathBuf::from("/c/zoo.cfg")), &OneFile(text));
    let named =
        |severity| loaded.findings.iter().filter(|f| f.severity == severity && f.line == Some(3)).count();
    let Some(line) = loaded.keys.iter().find(|k| k.line == Some(3)) else {
        panic!("{} is not reported", case.key.name);
    };
    if loaded.settings.is_none() {
        assert!(loaded.findings.errors().all(|error| !error.remedy.is_empty()), "{:?}", loaded.findings);
        return ("refused".to_owned(), 0);
    }
    (line.used.clone().unwrap_or_else(|| line.value.clone()), named(Severity::Warning))
}

/// Normalizes a value that the two implementations spell differently.
fn normalize(key: &Key, value: &str) -> String {
    let value = value.to_lowercase();
    let value = match value.as_str() {
        "yes" | "jettyadminserver" => "true",
        "no" | "dummyadminserver" => "false",
        other => other,
    };
    match value.parse::<f64>() {
        Ok(number) if number <= 0.0 && DISABLED_AT_ZERO.contains(&key.name) => "0".to_owned(),
        Ok(number) => number.to_string(),
        Err(_) => value.to_owned(),
    }
}

/// Maps the key and value of each known difference to the value that Oxkeeper uses. If `files` is true,
/// returns the entries whose value describes a file in parentheses. Otherwise returns the remaining entries.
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
    let answers = need!("values of zoo.cfg against Java", java_results(&cases));
    assert_eq!(answers.len(), cases.len());
    let known = differences(false);
    let mut needed = BTreeSet::new();
    let mut wrong = Vec::new();
    let mut unread = BTreeSet::new();
    let mut same = 0;
    let mut compared = 0;
    for (case, java) in cases.iter().zip(&answers) {
        let name = case.key.name;
        let (used, warnings) = oxkeeper_result(case);
        if java == "unread" {
            // There is no value to compare. Only check that a key without meaning in Oxkeeper does not
            // prevent startup.
            unread.insert(name);
            let counts = matches!(case.key.status, KeySupport::NoMeaning(_));
            if counts && used == "refused" {
                wrong.push(format!("{name}\t{}\trefused\twithout a meaning here", case.value));
            }
            continue;
        }
        compared += 1;
        if normalize(case.key, java) == normalize(case.key, &used) {
            same += 1;
            let is_number = case.value.starts_with('0');
            let replaced = normalize(case.key, &used) != normalize(case.key, case.value.trim());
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
