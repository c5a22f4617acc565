//! Tests that commands do not exit with status 0 after partial work or an ignored option.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::dirs::Dir;
use crate::support::{Spec, ox, ports, process};

/// Returns a directory with a `zoo.cfg`, and with ZooKeeper's files in `data`.
fn site() -> Dir {
    let home = Dir::new("exits");
    let data = home.path().join("data");
    let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/disk/java-3.9.5");
    fs::create_dir_all(data.join("version-2")).unwrap();
    for name in ["log.1", "log.1c", "snapshot.1b"] {
        fs::copy(recorded.join(name), data.join("version-2").join(name)).unwrap();
    }
    home.write("zoo.cfg", &format!("dataDir={}\nclientPort={}\n", data.display(), ports::free()));
    home
}

/// Runs `oxkeeper <line>` in a shell, and asserts its exit status and a part of its output.
#[track_caller]
fn expect(home: &Dir, line: &str, code: i32, text: &str) -> String {
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("exec \"$0\" {line}")).arg(ox::binary()).current_dir(home.path());
    let (status, output) = process::run(shell, None, Duration::from_secs(60)).unwrap();
    assert!(status.code() == Some(code) && output.contains(text), "{line}: {status}: {output}");
    output
}

#[test]
fn lost_output_fails_a_command_but_does_not_stop_a_purge() {
    let home = site();
    let fails = |line: &str| expect(&home, &format!("{line} > /dev/full"), 1, "cannot write the output");
    for line in ["--version", "purge --help", "check zoo.cfg --json", "resolve --data-dir data", "fsck data"]
    {
        expect(&home, line, 0, "");
        fails(line);
    }
    let oldest = home.path().join("data/version-2/snapshot.1b");
    for zxid in ["2b", "3b", "4b"] {
        fs::copy(&oldest, oldest.with_extension(zxid)).unwrap();
    }
    fails("purge data -n 3");
    assert!(!oldest.exists());
}

#[test]
fn options_that_cannot_take_effect_are_refused() {
    let home = site();
    let server = format!("127.0.0.1:{}", ports::free());
    for (line, text) in [
        ("status zoo.cfg --save-to-stop 2", "--save-to-stop"),
        ("status zoo.cfg --safe-to-stop 2 3", "cannot be used with"),
        ("acl audit --data-dir data --rules missing.cfg", "cannot use the rules"),
        ("acl can anyone read / --data-dir data --rules missing.cfg", "cannot use the rules"),
        ("backup --config zoo.cfg --data-log-dir other --to backup", "--data-log-dir differs"),
        ("acl can sasl:app RW / --server SERVER", "invalid permission"),
        ("setup --out out --renew --observer", "cannot be used with"),
        ("setup --out out --promote a.test --within 3", "cannot be used with"),
        ("txnlog -c data/version-2/log.1", "both -c and -z"),
        ("txnlog -r -c -z 3 data/version-2/log.1", "without -r"),
    ] {
        expect(&home, &line.replace("SERVER", &server), 2, text);
    }
    expect(&home, "backup --config zoo.cfg --data-log-dir data --to backup", 0, "");
    expect(&home, "acl can anyone read / --data-dir data --data-log-dir data --rules zoo.cfg", 0, "yes");
}

#[test]
fn a_redundant_option_gets_a_warning_and_changes_nothing() {
    let home = site();
    expect(&home, "backup --data-dir data --to backup", 0, "");
    let server = format!("--server 127.0.0.1:{}", ports::free());
    for (line, redundant, code) in [
        ("check zoo.cfg --directories", "--adding 4", 0),
        ("du --data-dir data", &server, 0),
        ("du --from backup", &server, 0),
        ("diff data backup", &server, 0),
        ("acl audit --data-dir data", "--owner sasl:app", 1),
        ("fsck data", "--backup copy", 0),
        ("txnlog data/version-2/log.1", "-z 3", 0),
    ] {
        let plain = expect(&home, line, code, "");
        let warned = expect(&home, &format!("{line} {redundant}"), code, "has no effect");
        let rest: Vec<&str> = warned.lines().filter(|line| !line.contains("has no effect")).collect();
        assert_eq!(rest, plain.lines().collect::<Vec<_>>(), "{line}");
    }
    assert!(!home.path().join("copy").exists());
}

#[test]
fn commands_find_the_installed_configuration_or_use_the_profile() {
    let server = ox::start(&Spec::new()).unwrap();
    let home = Dir::new("exits");
    let run = |variable: &str, value: &Path, line: &str| {
        let mut command = ox::command(&line.split(' ').collect::<Vec<_>>());
        command.env(variable, value).current_dir(home.path());
        let (status, output) = process::run(command, None, Duration::from_secs(60)).unwrap();
        assert!(status.success(), "{line}: {output}");
        output
    };
    let profile = home.write("profile", &format!("server={}\n", server.address()));
    for line in ["shell create /a", "du", "status"] {
        assert!(!run("OXKEEPER_PROFILE", &profile, line).contains("Using config"));
    }
    for line in ["check", "fsck", "backup --to backup"] {
        assert!(run("ZOOCFGDIR", server.config().parent().unwrap(), line).contains("Using config"));
    }
    expect(&home, "backup verify backup", 0, "intact");
    // The installed files may belong to another ensemble than a server that is named.
    let undelete = format!("undelete /a --server {}", server.address());
    for line in ["restore --from backup --force", "fsck --repair --backup copy", &undelete] {
        let mut command = ox::command(&line.split(' ').collect::<Vec<_>>());
        command.env("ZOOCFGDIR", server.config().parent().unwrap()).current_dir(home.path());
        let (status, output) = process::run(command, None, Duration::from_secs(60)).unwrap();
        assert!(!status.success() && !output.contains("Using config"), "{line}: {output}");
    }
}

#[test]
fn setup_does_not_pretend_to_turn_a_voter_into_an_observer() {
    let home = Dir::new("exits");
    expect(&home, "setup --out out --realm A.TEST a.test", 0, "");
    expect(&home, "setup --out out --add b.test --observer", 0, "");
    expect(&home, "setup --out out --add b.test --observer", 0, "Nothing changed");
    expect(&home, "setup --out out --add a.test --observer", 1, "already a voter");
}

#[test]
fn setup_keeps_a_copy_of_an_inventory_that_it_did_not_write() {
    let home = Dir::new("exits");
    expect(&home, "setup --out out --realm A.TEST a.test", 0, "");
    home.write("out/inventory", "[zk]\na.test\n");
    expect(&home, "setup --out out", 0, "inventory.orig");
    expect(&home, "setup --out out --add b.test", 0, "");
    assert_eq!(fs::read_to_string(home.path().join("out/inventory.orig")).unwrap(), "[zk]\na.test\n");
}

#[test]
fn txnlog_reads_every_file_to_its_end() {
    let home = site();
    let output = expect(&home, "txnlog data/version-2/log.*", 0, "");
    assert_eq!(output.matches("EOF reached").count(), 2);
    let mut log = fs::read(home.path().join("data/version-2/log.1")).unwrap();
    log[25] = 0x0f; // The length of the first record.
    fs::write(home.path().join("damaged"), log).unwrap();
    expect(&home, "txnlog -r -y damaged", 1, "partial");
    expect(&home, "txnlog damaged data/version-2/log.1", 1, "EOF reached");
}

#[test]
fn an_unreadable_conflict_is_not_reported_as_none() {
    let home = site();
    fs::create_dir(home.path().join("data/version-2/oxkeeper.conflict")).unwrap();
    expect(&home, "resolve --data-dir data", 1, "cannot read");
}

#[test]
fn a_backup_is_made_even_if_an_option_fails() {
    let home = site();
    expect(&home, "backup --data-dir data --to backup", 0, "");
    expect(&home, "backup --data-dir data --to backup --all", 0, "");
    let snapshot = home.path().join("data/version-2/snapshot.1b");
    fs::copy(&snapshot, snapshot.with_extension("0")).unwrap();
    expect(&home, "backup --data-dir data --to backup --all", 1, "the backup is up to date");

    // Not even root can unlink a directory that has the name of a log.
    home.write("daily/auto-000001-2020-01-01/.oxkeeper-backup-begun", "");
    home.write("daily/auto-000001-2020-01-01/version-2/log.1/file", "");
    expect(&home, "backup --data-dir data --to daily --keep-days 1", 1, "old archives remain");
    expect(&home, "backup verify daily/auto-000002-*", 0, "intact");
}

#[test]
fn acl_audit_does_not_pass_a_subtree_that_it_cannot_read() {
    let server = ox::start(&Spec::new()).unwrap();
    let home = Dir::new("exits");
    let at = server.address();
    expect(&home, &format!("shell --server {at} create /a x ip:127.0.0.1:cdrwa"), 0, "");
    expect(&home, &format!("acl audit /a --server {at}"), 0, "1 znode below");
    expect(&home, &format!("shell --server {at} create /a/b x ip:127.0.0.2:cdrwa"), 0, "");
    expect(&home, &format!("acl audit /a --server {at}"), 1, "ACLs prevented reading");
}
