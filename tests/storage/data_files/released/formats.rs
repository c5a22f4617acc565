//! Ties each format of Oxkeeper's own files to its samples. A new format needs a row here, a scenario in
//! `tests/release/samples`, and a test that asserts the sample's content.

use super::{releases, samples_dir, version};
use std::fs;

const FIRST_BUILD: &str = "0.1.0-36c7ec9";
const SECOND_BUILD: &str = "0.1.0-6af762f";
const THIRD_BUILD: &str = "0.1.0-d2c76ce";

/// From this release on, each release has a sample of every format that it can write.
const COMPLETE_SINCE: &str = "0.7.0";

/// Each file's path in a release's directory, and the release of its oldest sample, followed by those before
/// [`COMPLETE_SINCE`] that changed it.
const FORMATS: &[(&str, &[&str])] = &[
    // The data directories.
    ("data/oxkeeper/mark.0", &[FIRST_BUILD]),
    ("data/oxkeeper/mark.1", &[FIRST_BUILD]),
    ("installing/oxkeeper/mark.0", &[SECOND_BUILD]),
    ("doubtful/oxkeeper/mark.0", &[SECOND_BUILD]),
    ("reserve.gz", &[SECOND_BUILD]),
    ("fallback/configuration", &[SECOND_BUILD]),
    ("fallback/configuration.next", &[SECOND_BUILD]),
    ("exact/oxkeeper/exact-from", &[SECOND_BUILD]),
    ("relearn/oxkeeper/relearn", &[SECOND_BUILD]),
    ("member/logs/oxkeeper/committed", &[THIRD_BUILD]),
    ("member/data/version-2/oxkeeper.has-log-dir", &[THIRD_BUILD, "0.3.0"]),
    ("member/data/version-2/oxkeeper.lineage", &["0.2.0", "0.3.0"]),
    ("conflict/version-2/oxkeeper.conflict", &["0.2.0"]),
    ("journal/oxkeeper/sessions", &["0.2.0"]),
    ("journal/oxkeeper/session-ends", &["0.2.0"]),
    ("journal/oxkeeper/in-sync", &["0.2.0"]),
    ("journal/oxkeeper/last-backup", &["0.2.0"]),
    // The third build wrote this file only with MIT Kerberos before 1.18.
    ("kerberos/krb5.seen", &["0.2.0"]),
    ("groups.cache", &["0.2.0"]),
    ("garbled/oxkeeper.claim", &["0.4.0"]),
    ("exact/oxkeeper/member", &["0.8.0"]),
    ("data/oxkeeper/session-secret", &["0.8.0"]),
    ("member/logs/oxkeeper/session-secret", &["0.8.0"]),
    // Copies of replaced data.
    ("before-promotion-1/README", &[SECOND_BUILD]),
    ("conflict/before-resync-200000003/README", &[THIRD_BUILD]),
    ("before-snapshot-1/README", &["0.2.0"]),
    ("last-copy-1/README", &["0.7.0"]),
    // The files of the audit log and the commands.
    ("audit/audit.log", &[FIRST_BUILD]),
    ("audit/audit.log.head", &[FIRST_BUILD]),
    ("audit-layouts/java/audit.log", &[SECOND_BUILD]),
    ("audit-layouts/mrs/audit.log", &[SECOND_BUILD]),
    ("audit-layouts/json/audit.log", &[SECOND_BUILD]),
    ("backup/manifest.json", &[FIRST_BUILD]),
    ("backup-with-gap/manifest.json", &[THIRD_BUILD]),
    ("acl.plan", &[FIRST_BUILD]),
    ("prune.undo", &["0.2.0", "0.3.0"]),
    ("prune.plan", &["0.3.0"]),
    // Setup directories.
    ("generated/setup.json", &[THIRD_BUILD, "0.2.0", "0.3.0"]),
    ("generated/checksums.json", &["0.2.0"]),
    ("generated/admin/profile", &["0.3.0"]),
    ("generated/inventory", &["0.3.0"]),
    ("adopted/setup.json", &["0.4.0"]),
    // The records of the playbooks, which `tests/playbooks/test_released.py` opens.
    ("unfinished-restore.tar.gz", &["0.5.0"]),
    ("last-restore", &["0.5.0"]),
    ("applied/installations", &["0.7.0"]),
];

#[test]
fn every_format_has_its_early_samples_and_one_from_each_recent_release() {
    let releases = releases();
    let mut missing = Vec::new();
    for (path, earlier) in FORMATS {
        let since = version(earlier[0]).max(version(COMPLETE_SINCE));
        let recent = releases.iter().map(String::as_str).filter(|release| version(release) >= since);
        for release in earlier.iter().copied().chain(recent) {
            if !samples_dir().join(release).join(path).exists() {
                missing.push(format!("{release}/{path}"));
            }
        }
    }
    assert!(releases.iter().any(|release| release == COMPLETE_SINCE));
    assert!(missing.is_empty(), "these samples are missing: {missing:#?}");
}

#[test]
fn every_sample_belongs_to_a_format() {
    for release in releases() {
        for entry in fs::read_dir(samples_dir().join(&release)).unwrap() {
            let name = entry.unwrap().file_name();
            let is_listed = FORMATS.iter().any(|(path, _)| path.split('/').next() == name.to_str());
            assert!(is_listed, "{release}/{} has no row", name.display());
        }
    }
}
