//! Tests servers that start on a disk with little or no free space.

use std::fs;

use oxkeeper::os::disk::RealDisk;
use oxkeeper::storage::names;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::raw_client::Wire;
use crate::support::small_disk::SmallDisk;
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
