//! Backups, audit files, and the plans and undo files of the commands.

use super::data::znodes_in;
use super::{Sample, assert_says};
use crate::data_files::backup::{path_str, read_tree, run, run_ok, spec};
use crate::data_files::files::state_of;
use crate::support::ox;
use oxkeeper_core::types::{Acl, Id};
use std::fs;
use std::path::Path;

/// The ACL that the plans and the undo files contain.
fn restricted() -> [Acl; 2] {
    [Acl { perms: 31, id: Id::new("ip", "127.0.0.1") }, Acl::read_only()]
}

#[test]
fn a_backup_is_restored_and_continued() {
    for sample in Sample::all("backup") {
        assert_says(&run_ok(&["backup", "verify", sample.arg()]), &["the archive is intact"]);
        let restored = sample.scratch("data");
        run_ok(&["restore", "--from", sample.arg(), "--data-dir", &restored]);
        let backed_up = sample.original.with_file_name("data");
        assert_eq!(state_of(Path::new(&restored)).nodes, state_of(&backed_up).nodes);
        run_ok(&["backup", "--data-dir", &restored, "--to", sample.arg()]);
    }
}

#[test]
fn a_backup_with_a_gap_is_restored_on_both_sides_of_it() {
    for sample in Sample::all("backup-with-gap") {
        let said = run_ok(&["backup", "verify", sample.arg()]);
        assert_says(
            &said,
            &["the points between 0x100000003 and 0x2", "all checksums and records are valid"],
        );
        for (point, znodes) in
            [("0x100000003", &["/first=1"][..]), ("end", &["/first=1", "/second=2", "/third=3"])]
        {
            let restored = sample.scratch(point);
            run_ok(&["restore", "--from", sample.arg(), "--at", point, "--data-dir", &restored]);
            assert_eq!(znodes_in(&restored), znodes);
        }
    }
}

#[test]
fn an_audit_file_is_verified_up_to_its_head() {
    for sample in Sample::all("audit") {
        let file = sample.path.join("audit.log");
        let text = fs::read_to_string(&file).unwrap();
        let count = text.lines().count();
        let intact = format!("{count} records in 1 file: the chain is intact");
        assert_says(&run_ok(&["audit", "verify", sample.arg()]), &[&intact]);
        fs::write(&file, text.split_inclusive('\n').take(count - 1).collect::<String>()).unwrap();
        let (status, said) = run(&["audit", "verify", sample.arg()]);
        assert_eq!(status, 1, "{said}");
        assert_says(&said, &[&format!("up to record {count}, are missing")]);
    }
}

#[test]
fn the_audit_records_of_a_znode_are_found_in_each_layout() {
    for sample in Sample::all("audit-layouts") {
        for layout in ["java", "mrs", "json"] {
            let file = sample.path.join(layout).join("audit.log");
            assert_says(&run_ok(&["audit", "verify", path_str(&file)]), &["the chain is intact"]);
            let said = run_ok(&["audit", "znode", "/a?b\u{202e}c", path_str(&file)]);
            let records: Vec<_> = said
                .lines()
                .filter_map(|line| match line.split('\t').collect::<Vec<_>>()[..] {
                    [_, _, "127.0.0.1", operation, result, _] => {
                        Some((operation.trim_end_matches(" znode"), result))
                    }
                    _ => None,
                })
                .collect();
            let expected =
                [("delete", "success"), ("setData", "failure"), ("setAcl", "success"), ("create", "success")];
            assert_eq!(records, expected, "{layout}: {said}");
        }
    }
}

#[test]
fn an_acl_plan_is_applied_and_undone() {
    for sample in Sample::all("data") {
        let plan = sample.original.with_file_name("acl.plan");
        let server = ox::start(&spec(&sample.path).flag("-Dzookeeper.extendedTypesEnabled=true")).unwrap();
        let address = server.address();
        let acls =
            || read_tree(&address).into_iter().map(|(path, (_, acl, _))| (path, acl)).collect::<Vec<_>>();
        let before = acls();
        let undo = sample.scratch("undo");
        run_ok(&["acl", "apply", path_str(&plan), "--undo", &undo, "--server", &address]);
        let changed = acls().iter().filter(|(_, acl)| *acl == restricted()).count();
        assert_eq!(changed, fs::read_to_string(&plan).unwrap().lines().count());
        run_ok(&["acl", "apply", &undo, "--undo", &sample.scratch("redo"), "--server", &address]);
        assert_eq!(acls(), before);
    }
}

#[test]
fn an_undo_file_of_prune_is_restored() {
    for sample in Sample::all("prune.undo") {
        let server = ox::start(&spec(&sample.home.path().join("data"))).unwrap();
        let address = server.address();
        run_ok(&["prune", "/jobs", "--restore", sample.arg(), "--apply", "--server", &address]);
        let tree = read_tree(&address);
        let znodes: Vec<_> =
            tree.iter().skip(2).map(|(path, (data, ..))| (&path[..], data.as_deref())).collect();
        assert_eq!(
            znodes,
            [
                ("/jobs/first", Some(&b"2"[..])),
                ("/jobs/first/step-0000000000", Some(b"done")),
                ("/jobs/second job", Some(b"3"))
            ]
        );
        assert_eq!(tree["/jobs/second job"].1, restricted());
        if sample.is_since("0.3.0") {
            assert!(tree["/jobs/first"].2.version >= 2, "the data version must not go back");
        }
    }
}

#[test]
fn a_plan_of_prune_selects_its_children() {
    for sample in Sample::all("prune.plan") {
        let server = ox::start(&spec(&sample.home.path().join("data"))).unwrap();
        let address = server.address();
        for path in ["/jobs", "/jobs/first", "/jobs/second job", "/jobs/unlisted"] {
            run_ok(&["shell", "--server", &address, "create", path]);
        }
        // `prune` takes no shorter age.
        std::thread::sleep(std::time::Duration::from_millis(1100));
        let selection = ["prune", "/jobs", "--older-than", "1s", "--only", sample.arg()];
        run_ok(
            &[&selection[..], &["--apply", "--undo", &sample.scratch("undo"), "--server", &address]].concat(),
        );
        assert_eq!(read_tree(&address).keys().collect::<Vec<_>>(), ["/", "/jobs", "/jobs/unlisted"]);
    }
}
