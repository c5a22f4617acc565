//! Checks that files written by an earlier release can still be read: a data directory, its backup, an audit
//! log and an ACL plan.
//!
//! `tests/data/released/README.md` describes the samples.

use crate::data_files::backup::{path_str, read_tree, run, run_ok, spec};
use crate::data_files::files::state_of;
use crate::support::dirs::{Dir, copy_into};
use crate::support::ox;
use std::path::{Path, PathBuf};

fn released() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released/0.1.0-36c7ec9")
}

#[test]
fn a_data_directory_and_a_plan_of_an_earlier_release_are_served() {
    let home = Dir::new("released");
    let data = home.path().join("data");
    copy_into(&released().join("data"), &data).unwrap();
    let written = state_of(&data);
    let server = ox::start(&spec(&data).flag("-Dzookeeper.extendedTypesEnabled=true")).unwrap();
    let seen = read_tree(&server.address());
    let data_of = |path: &str| seen[path].0.as_deref();
    assert_eq!((data_of("/app/open"), data_of("/app/n30")), (Some(&b"y"[..]), Some(&b"value 30"[..])));
    assert!(!seen.contains_key("/app/n7"), "it was deleted");
    let others = written.nodes.keys().filter(|path| !path.starts_with("/zookeeper") && *path != "/");
    assert_eq!(seen.keys().filter(|path| *path != "/").collect::<Vec<_>>(), others.collect::<Vec<_>>());
    let plan = released().join("acl.plan");
    let undo = home.path().join("undo");
    let at = server.address();
    run_ok(&["acl", "apply", path_str(&plan), "--undo", path_str(&undo), "--server", &at]);
    assert_eq!(read_tree(&at)["/app/open"].1[0].id.scheme, "ip");
    run_ok(&[
        "acl",
        "apply",
        path_str(&undo),
        "--undo",
        path_str(&home.path().join("undo-2")),
        "--server",
        &at,
    ]);
    assert_eq!(read_tree(&at)["/app/open"].1, seen["/app/open"].1);
}

#[test]
fn a_backup_and_an_audit_log_of_an_earlier_release_pass_verification() {
    let home = Dir::new("released-backup");
    let backup = home.path().join("backup");
    copy_into(&released().join("backup"), &backup).unwrap();
    assert!(run_ok(&["backup", "verify", path_str(&backup)]).contains("the archive is intact"));
    let restored = home.path().join("data");
    run_ok(&["restore", "--from", path_str(&backup), "--data-dir", path_str(&restored)]);
    assert_eq!(state_of(&restored).nodes, state_of(&released().join("data")).nodes);
    // The old backup can also be continued incrementally.
    run_ok(&["backup", "--data-dir", path_str(&restored), "--to", path_str(&backup)]);
    let (code, said) = run(&["audit", "verify", path_str(&released().join("audit"))]);
    assert_eq!(code, 0, "{said}");
}
