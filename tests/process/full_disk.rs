//! Tests servers on a disk with little or no free space.

use std::fs;

use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::error::Code;
use oxkeeper_core::proto::OpCode;
use oxkeeper_core::storage::names;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::raw_client::{Wire, set_record};
use crate::support::small_disk::SmallDisk;
use crate::support::wait::eventually;
use crate::support::{Spec, ox, ports, process};

#[test]
fn a_restart_on_a_disk_that_the_log_has_filled_makes_that_log_unnecessary() {
    let home = Dir::new("nearly-full");
    let disk = need!("a snapshot on a nearly full disk", SmallDisk::mount(home.path(), 36));
    let data = disk.path().join("data");
    let spec = Spec::new().data_dir(&data).cfg("preAllocSize=64");
    let mut server = ox::start(&spec).unwrap();
    let mut client = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(client.create("/kept", b"x", 0).unwrap(), 0);
    for _ in 0..10 {
        client.create("/large", &vec![7; 500_000], 0).unwrap();
        client.delete("/large").unwrap();
    }
    client.close().unwrap();
    server.stop();
    let folder = data.join("version-2");
    let old_logs = names::logs(&RealDisk::new(), &folder).unwrap();

    let mut server = ox::start(&spec).unwrap();
    server.logged("snapshot written");
    Wire::connect(server.port(), 30_000).unwrap().close().unwrap();
    server.stop();
    old_logs.iter().for_each(|log| fs::remove_file(&log.path).unwrap());

    let server = ox::start(&spec).unwrap();
    let mut client = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(client.get("/kept").unwrap().unwrap(), b"x");
    assert_eq!(client.create("/more", b"x", 0).unwrap(), 0);
}

#[test]
fn a_start_that_fails_on_a_full_disk_asks_for_another_start() {
    let home = Dir::new("full");
    let disk = need!("a start on a full disk", SmallDisk::mount(home.path(), 1));
    disk.fill();
    let spec = Spec::new();
    let conf = Dir::new("conf");
    let config = conf.write("zoo.cfg", &spec.zoo_cfg(&disk.path().join("data"), ports::block(1)));
    let (_, failure) = process::run(ox::serve_command(&spec, &config), None, SETTLE).unwrap();
    assert!(failure.contains("start the server again") && !failure.contains("resumes"), "{failure}");
}

#[test]
fn a_lock_can_be_taken_with_20_mb_free_and_a_flood_of_such_writes_leaves_room_for_deletes() {
    const BREADCRUMB: &str = "/ha/ActiveBreadCrumb";
    const BATCH: usize = 2000;
    let home = Dir::new("election");
    let disk = need!("an election on a full disk", SmallDisk::mount(home.path(), 100));
    let free = || rustix::fs::statvfs(disk.path()).map(|space| space.f_bavail * space.f_frsize).unwrap();
    let server = ox::start(&Spec::new().data_dir(&disk.path().join("data"))).unwrap();
    let mut client = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(client.create("/ha", b"", 0).unwrap(), 0);
    // Until the first check of the space has created the reserve, its 8 MiB count as free here.
    let reserve = disk.path().join("data/oxkeeper/reserve");
    eventually("the reserve", || reserve.metadata().is_ok_and(|file| file.len() == 8 << 20));
    fs::write(disk.path().join("other"), vec![7; free() as usize - 20_000_000]).unwrap();
    server.logged("little or no space is left");
    assert!(server.ask("hlth").contains("disk_full"));
    assert_eq!(client.create("/ordinary", b"", 0).unwrap(), Code::SystemError.number());
    assert_eq!(client.create("/ha/ActiveStandbyElectorLock", b"nn1", 1).unwrap(), 0);
    assert_eq!(client.create(BREADCRUMB, b"nn1", 0).unwrap(), 0);

    let mut accepted = 0;
    for _ in 0..10 {
        let mut batch = Vec::new();
        for _ in 0..BATCH {
            client.put(&mut batch, OpCode::SetData, |w| set_record(w, BREADCRUMB, &[7; 2000]));
        }
        client.send(&batch).unwrap();
        accepted += (0..BATCH).filter(|_| client.reply().unwrap().err == 0).count();
    }
    assert!(accepted > 0 && free() > 8 << 20, "{accepted} writes have left {} bytes", free());
    let mut other = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(other.get(BREADCRUMB).unwrap().unwrap().len(), 2000);
    assert_eq!(other.delete(BREADCRUMB).unwrap(), 0);
}

#[test]
fn a_full_audit_disk_prevents_a_start_only_if_records_are_required_and_leaves_a_gap() {
    let home = Dir::new("full-audit");
    let disk = need!("a start on a full audit disk", SmallDisk::mount(home.path(), 1));
    disk.fill();
    let file = disk.path().join("audit.log");
    let spec = Spec::new().cfg("audit.enable=true").cfg(&format!("audit.file={}", file.display()));

    let required = spec.clone().cfg("audit.required=true");
    let conf = Dir::new("conf");
    let config = conf.write("zoo.cfg", &required.zoo_cfg(&conf.path().join("data"), ports::block(1)));
    let (status, failure) = process::run(ox::serve_command(&required, &config), None, SETTLE).unwrap();
    assert!(!status.success() && failure.contains("free up space"), "{failure}");

    let mut server = ox::start(&spec).unwrap();
    let mut client = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(client.create("/during", b"", 0).unwrap(), 0);
    server.logged("cannot write the audit log");
    disk.clear();
    server.stop();
    let records = fs::read_to_string(&file).unwrap();
    assert!(
        records.lines().nth(1).unwrap().contains("why=unwritable") && records.contains("serverStop"),
        "{records}"
    );
}

#[test]
fn a_disk_without_inodes_is_full_until_files_are_removed() {
    let home = Dir::new("inodes");
    let disk = need!("a disk without inodes", SmallDisk::mount(home.path(), 500));
    let mut limit = std::process::Command::new("mount");
    limit.args(["-o", "remount,nr_inodes=200"]).arg(disk.path());
    process::probe(limit).unwrap();
    let server = ox::start(&Spec::new().data_dir(&disk.path().join("data"))).unwrap();
    let mut client = Wire::connect(server.port(), 30_000).unwrap();
    assert_eq!(client.create("/a", b"", 0).unwrap(), 0);
    let others = disk.path().join("others");
    fs::create_dir(&others).unwrap();
    assert!((0..200).any(|n| fs::write(others.join(n.to_string()), "").is_err()));
    eventually("the problem", || server.ask("hlth").contains("disk_full\t"));
    let status = ox::command(&["status", "--ensemble", "--server", &server.address()]);
    let (_, status) = process::run(status, None, SETTLE).unwrap();
    assert!(status.contains("inodes"), "{status}");
    assert_eq!(client.delete("/a").unwrap(), 0);
    fs::remove_dir_all(others).unwrap();
    eventually("a write", || client.create("/b", b"", 0).unwrap() == 0);
}
