//! Setup directories. Today's `setup` must keep their options, members and keys, and bring the other files up to date.

use super::{Sample, assert_says};
use crate::data_files::backup::run_ok;
use serde_json::Value;
use std::fs;
use std::path::Path;

const HOSTS: [&str; 3] = ["zk1.example.com", "zk2.example.com", "zk3.example.com"];

fn read(directory: &Path, name: &str) -> String {
    fs::read_to_string(directory.join(name)).unwrap_or_else(|e| panic!("{name}: {e}"))
}

#[track_caller]
fn assert_kept(sample: &Sample, name: &str) {
    assert!(read(&sample.path, name) == read(&sample.original, name), "{name} has changed");
}

/// Runs `setup` until it has nothing to do, and checks what holds for both kinds of directories.
fn update(sample: &Sample) {
    let said = run_ok(&["setup", "--out", sample.arg()]);
    assert!(!said.contains("has been edited"), "{said}");
    assert_says(&run_ok(&["setup", "--out", sample.arg()]), &["Nothing changed."]);
    assert!(!sample.path.join("inventory.orig").exists(), "the inventory was taken for the site's own");

    let options_in = |directory| serde_json::from_str::<Value>(&read(directory, "setup.json")).unwrap();
    let options = options_in(&sample.path);
    for (key, value) in options_in(&sample.original).as_object().unwrap() {
        assert_eq!(options[key], *value, "{key}");
    }
    assert_says(&read(&sample.path, "inventory"), &HOSTS);
    for host in HOSTS {
        assert_kept(sample, &format!("hosts/{host}/myid"));
        // Without its checksum, an outdated script would be set aside as one that the site may have edited.
        let has_checksums = sample.original.join("checksums.json").exists();
        assert!(!(has_checksums && sample.path.join(format!("hosts/{host}/install.sh.old")).exists()));
    }
}

/// Adds a setting for all members, and returns the second member's `zoo.cfg`.
fn add_setting(sample: &Sample) -> String {
    fs::write(sample.path.join("site.cfg"), read(&sample.path, "site.cfg") + "snapCount=5000\n").unwrap();
    run_ok(&["setup", "--out", sample.arg()]);
    read(&sample.path, "hosts/zk2.example.com/zoo.cfg")
}

#[test]
fn a_generated_directory_is_brought_up_to_date() {
    for sample in Sample::all("generated") {
        update(&sample);
        let keys =
            HOSTS.iter().flat_map(|host| ["key", "crt"].map(|kind| format!("hosts/{host}/server.{kind}")));
        for name in keys.chain(["ca/ca.key", "ca/ca.pem"].map(str::to_owned)) {
            assert_kept(&sample, &name);
        }
        let config = add_setting(&sample);
        assert_says(&config, &["\nsnapCount=5000\n", "\nreconfigEnabled=true\n", "keeper"]);
        assert_says(&config, &HOSTS);
        if sample.is_since("0.2.0") {
            assert_kept(&sample, "session.secret");
            assert_says(&config, &[".mode=report\n", "\nadmin.auth.kerberos=true\n"]);
        }
    }
}

#[test]
fn an_adopted_directory_is_brought_up_to_date() {
    for sample in Sample::all("adopted") {
        update(&sample);
        for host in HOSTS {
            assert_kept(&sample, &format!("hosts/{host}/zoo.cfg"));
        }
        assert_says(&read(&sample.path, "hosts/zk2.example.com/install.sh"), &["/srv/zk2/conf", "nobody"]);
        let adopted = read(&sample.original, "hosts/zk2.example.com/zoo.cfg");
        assert_eq!(add_setting(&sample), adopted + "snapCount=5000\n");
    }
}

#[test]
fn the_checksums_reveal_an_edit() {
    for sample in Sample::all("generated").filter(|sample| sample.is_since("0.2.0")) {
        // Without checksums, a file that differs only in a comment would count as unedited.
        let name = "hosts/zk1.example.com/zoo.cfg";
        let edited = read(&sample.path, name) + "# edited\n";
        fs::write(sample.path.join(name), &edited).unwrap();
        assert_says(&run_ok(&["setup", "--out", sample.arg()]), &[&format!("{name} has been edited")]);
        assert_eq!(read(&sample.path, name), edited);
    }
}
