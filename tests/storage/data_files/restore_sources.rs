//! Restores from an archive that lacks a file, and from the folders that an earlier restore has kept.

use std::fs;
use std::path::{Path, PathBuf};

use oxkeeper_core::storage::log::format;
use oxkeeper_core::txn::{Record, Txn, TxnHeader, kind};
use oxkeeper_core::types::Zxid;
use oxkeeper_core::types::java::rfc3339;

use crate::data_files::files::{recorded, state_of};
use crate::support::dirs::{Dir, copy_into};
use crate::support::ox;

const ARCHIVE: &str = "backups/auto-000002-2026-12-21";
/// The time of transaction 0x13, with which the second and last log of the archive begins.
const SECOND_LOG_MS: i64 = 1_797_834_605_497;

struct Site(Dir);

impl Site {
    fn new() -> Site {
        let site = Site(Dir::new("restore-sources"));
        site.add_archive(ARCHIVE);
        site
    }

    fn add_archive(&self, name: &str) {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released/0.1.0-36c7ec9/backup");
        copy_into(&released, &self.path(name)).unwrap();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    #[track_caller]
    fn expect(&self, line: &str, status: i32, text: &str) {
        let words: Vec<_> = line.split(' ').collect();
        let done = ox::command(&words).current_dir(self.0.path()).output().unwrap();
        let said = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
        assert!(done.status.code() == Some(status) && said.contains(text), "{line}: {said}");
    }
}

#[test]
fn the_znodes_are_counted_at_the_chosen_point() {
    let site = Site::new();
    for (at, count) in [("0x0", 5), ("0x12", 15), ("0x52", 44)] {
        let size = format!("the tree at {at} has {count} znodes");
        site.expect(&format!("backup verify backups --at {at}"), 0, &size);
        site.expect(&format!("restore --from backups --at {at} --data-dir {at}"), 0, &size);
    }
    for option in ["--dry-run", "--skip-digest-check"] {
        site.expect(&format!("restore --from backups --data-dir new {option}"), 0, "the tree was not loaded");
    }
}

#[test]
fn only_the_points_that_need_a_damaged_log_are_refused() {
    let damages: [fn(&Path); 3] = [
        |log| fs::remove_file(log).unwrap(),
        |log| fs::write(log, &fs::read(log).unwrap()[..999]).unwrap(),
        |log| fs::write(log, vec![7; fs::read(log).unwrap().len()]).unwrap(),
    ];
    for damage in damages {
        let site = Site::new();
        site.expect("restore --from backups --at 0x12 --data-dir control", 0, "");
        damage(&site.path(ARCHIVE).join("version-2/log.13"));
        // With an older archive beside it, the command has to choose.
        site.expect("restore --from backups --at 0x5 --data-dir early", 0, "");
        site.expect("backup --data-dir early --to backups/auto-000001-2026-12-20", 0, "");
        for from in [ARCHIVE, "backups"] {
            let restore = |at: &str| format!("restore --from {from} --at {at} --data-dir new");
            for at in ["end", "0x13", &rfc3339(SECOND_LOG_MS)] {
                site.expect(&restore(at), 1, "whose files are intact is 0x12 (2026-");
                assert!(!site.path("new").exists());
            }
            for at in ["0x12", &rfc3339(SECOND_LOG_MS - 1)] {
                site.expect(&restore(at), 0, "warning: the archive is damaged (version-2/log.13");
                assert_eq!(state_of(&site.path("new")), state_of(&site.path("control")));
                fs::remove_dir_all(site.path("new")).unwrap();
            }
            site.expect(&format!("backup verify {from}"), 1, "log.13");
            site.expect(
                &format!("backup verify {from} --at 0x12"),
                0,
                "damaged; the files for this point are intact",
            );
        }
    }
}

#[test]
fn an_intact_archive_takes_the_place_of_a_damaged_one_for_the_same_point() {
    let site = Site::new();
    site.add_archive("backups/auto-000001-2026-12-20");
    fs::remove_file(site.path(ARCHIVE).join("version-2/log.13")).unwrap();
    for at in ["0x20", &rfc3339(SECOND_LOG_MS)] {
        site.expect(&format!("backup verify backups --at {at}"), 0, "archive: backups/auto-000001");
    }
}

#[test]
fn a_restore_is_undone_from_the_kept_folder_with_a_new_epoch() {
    let site = Site::new();
    site.expect("restore --from backups --data-dir data --epoch 4", 0, "");
    let before = state_of(&site.path("data"));
    site.expect("restore --from backups --at 0x5 --data-dir data --force", 0, "the new epoch is 6");
    site.expect(
        "restore --from data/version-2.before-restore-1 --data-dir data --force",
        0,
        "the new epoch is 7",
    );
    assert_eq!(state_of(&site.path("data")), before);
    fs::rename(site.path("data/version-2.before-restore-1"), site.path("copy")).unwrap();
    site.expect("backup --data-dir copy --to backups --keep-days 7", 2, "omit --keep-days");
    site.expect("backup --data-dir copy --all --to undo", 0, "covers zxids 0x0 to 0x52");
    site.expect(&format!("restore --from {ARCHIVE}/version-2 --data-dir new"), 1, "no manifest.json");
    fs::rename(site.path(ARCHIVE).join("version-2"), site.path("part")).unwrap();
    site.expect("restore --from part --data-dir new", 1, "no manifest.json");
}

#[test]
fn a_separate_log_directory_needs_both_folders_of_the_same_restore() {
    let site = Site::new();
    for (at, text) in
        [("end", ""), ("0x5", "logs were moved to logs/version-2.before-restore-1"), ("0x6", "")]
    {
        site.expect(
            &format!("restore --from backups --at {at} --data-dir data --data-log-dir logs --force"),
            0,
            text,
        );
    }
    let [data, logs] = ["data", "logs"].map(|dir| format!("{dir}/version-2.before-restore-1"));
    for (command, option) in [
        ("restore --data-dir new --from", "--from-log-dir"),
        ("backup --to undo --data-dir", "--data-log-dir"),
    ] {
        for wrong in [
            data.clone(),
            logs.clone(),
            format!("{data} {option} logs"),
            format!("data {option} {logs}"),
            format!("{data} {option} logs/version-2.before-restore-2"),
        ] {
            site.expect(&format!("{command} {wrong}"), 1, "a restore keeps two folders");
        }
        site.expect(&format!("{command} {data} {option} {logs}"), 0, "0x52");
    }
}

#[test]
fn an_archive_from_after_a_restore_does_not_stand_in_for_a_lost_log() {
    let site = Site::new();
    for (epoch, at) in [(1, "end"), (2, "0x5")] {
        site.expect(&format!("restore --from backups --at {at} --data-dir {at}"), 0, "");
        let zxid = Zxid::new(epoch, 1);
        let header =
            TxnHeader { client_id: 1, cxid: 0, zxid, time: SECOND_LOG_MS + 9000, kind: kind::CREATE_SESSION };
        let mut log = format::header().to_vec();
        format::frame(
            &Record { header, txn: Txn::CreateSession { timeout: 4000 }, digest: None }.to_bytes(),
            &mut log,
        );
        fs::write(site.path(&format!("{at}/version-2/log.{:x}", zxid.0)), log).unwrap();
        site.expect(&format!("backup --data-dir {at} --to both/auto-00000{epoch}-2026-12-21"), 0, "");
    }
    fs::remove_file(site.path("both/auto-000001-2026-12-21/version-2/log.13")).unwrap();
    for point in ["--at 0x20", "--before 0x100000001"] {
        site.expect(&format!("restore --from both {point} --data-dir new"), 1, "(0x5) may lack writes");
    }
}

#[test]
fn an_older_snapshot_takes_the_place_of_a_lost_one() {
    let site = Site::new();
    let rolled = recorded().into_iter().find(|path| path.ends_with("java-3.9.5-rolled")).unwrap();
    copy_into(&rolled, &site.path("data/version-2")).unwrap();
    site.expect("backup --data-dir data --all --to all", 0, "");
    let archive =
        oxkeeper_cli::backup::archive::open(&oxkeeper::os::disk::RealDisk::new(), &site.path("all")).unwrap();
    fs::remove_file(site.path("all").join(&archive.manifest.snapshots.last().unwrap().file.name)).unwrap();
    site.expect("restore --from all --data-dir new", 0, "as recorded in the archive");
    assert_eq!(state_of(&site.path("new")), state_of(&site.path("data")));
}
