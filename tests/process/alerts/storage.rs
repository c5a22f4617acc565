//! Slow, full and damaged disks, and backups.

use std::fs;

use oxkeeper_core::proto::OpCode;

use super::lab::{Lab, Recording, group};
use crate::backup::{back_up, wait_for_sync_note};
use crate::ensemble::quarantine::alter_last_create;
use crate::support::dirs::Dir;
use crate::support::ensemble::Security;
use crate::support::raw_client::{Wire, set_record};
use crate::support::slow_disk::SlowDisk;
use crate::support::small_disk::SmallDisk;

fn send_writes(client: &mut Wire, count: usize) {
    let mut requests = Vec::new();
    for _ in 0..count {
        client.put(&mut requests, OpCode::SetData, |w| set_record(w, "/", b"x"));
    }
    client.send(&requests).unwrap();
}

fn write(client: &mut Wire, count: usize) {
    send_writes(client, count);
    (0..count).for_each(|_| assert_eq!(client.reply().unwrap().err, 0));
}

pub fn backups_fail() -> Recording {
    let mut lab = Lab::plain(1, &[]);
    let data = lab.group.member(1).data_dir().to_owned();
    let root = Dir::new("backups");
    back_up(&data, &root.write("not-a-directory", ""), 1);
    lab.wait(1, "oxkeeper_backup_age_seconds", f64::INFINITY);
    lab.record(31);
    wait_for_sync_note(&data);
    back_up(&data, root.path(), 0);
    lab.wait_until(1, "oxkeeper_backup_age_seconds", f64::is_finite);
    lab.clears_within(0)
}

pub fn backups_stop() -> Recording {
    let mut lab = Lab::plain(1, &[]);
    let data = lab.group.member(1).data_dir().to_owned();
    let root = Dir::new("backups");
    wait_for_sync_note(&data);
    back_up(&data, root.path(), 0);
    let report = data.join("oxkeeper/last-backup");
    let made: u64 = fs::read_to_string(&report).unwrap().trim().parse().unwrap();
    fs::write(report, (made - 3 * 3_600_000).to_string()).unwrap();
    lab.wait_until(1, "oxkeeper_backup_age_seconds", |age| (age / 3600.0).floor() == 3.0);
    lab.record(31);
    back_up(&data, root.path(), 0);
    lab.wait_until(1, "oxkeeper_backup_age_seconds", |age| age < 3600.0);
    lab.clears_within(0)
}

pub fn the_member_with_the_backups_is_replaced() -> Recording {
    let mut lab = Lab::plain(1, &[]);
    let data = lab.group.member(1).data_dir().to_owned();
    let root = Dir::new("backups");
    let schedule_backups = |lab: &Lab| {
        wait_for_sync_note(&data);
        back_up(&data, root.path(), 0);
        lab.wait_until(1, "oxkeeper_backup_age_seconds", f64::is_finite);
    };
    schedule_backups(&lab);
    lab.record(5);
    lab.group.member(1).kill();
    for folder in ["oxkeeper", "version-2"] {
        fs::remove_dir_all(data.join(folder)).unwrap();
    }
    lab.start_stopped();
    lab.record(122);
    schedule_backups(&lab);
    lab.clears_within(0)
}

pub fn files_are_damaged() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    write(&mut lab.connect(1), 5);
    lab.group.wait_in_sync().unwrap();
    lab.group.members.iter_mut().for_each(|member| member.kill());
    let data = lab.group.member(1).data_dir().to_owned();
    for file in fs::read_dir(data.join("version-2")).unwrap().flatten() {
        if ["snapshot.", "log."].iter().any(|kind| file.file_name().to_string_lossy().starts_with(kind)) {
            fs::write(file.path(), [7; 1000]).unwrap();
        }
    }
    lab.group.launch(1).unwrap();
    lab.wait(1, "oxkeeper_relearning", 1.0);
    lab.record(11);
    lab.start_stopped();
    lab.wait(1, "oxkeeper_damaged_sets_kept", 1.0);
    lab.record(1);
    fs::remove_dir_all(data.join("version-2.damaged-1")).unwrap();
    lab.wait(1, "oxkeeper_damaged_sets_kept", 0.0);
    lab.clears_within(0)
}

pub fn a_tree_differs() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    let mut client = lab.connect(1);
    for path in ["/load", "/load/c", "/load/c/1", "/later"] {
        assert_eq!(client.create(path, b"c", 0).unwrap(), 0);
    }
    drop(client);
    lab.group.member(1).stop();
    alter_last_create(lab.group.member(1).data_dir());
    lab.start_stopped();
    lab.record(1);
    lab.clears_within(60)
}

pub fn a_disk_is_slow() -> Recording {
    SlowDisk::possible()?;
    let mut lab = Lab::plain(1, &["forceSync=yes", "slow.operations.thresholdMs=1000"]);
    let mut client = lab.connect(1);
    lab.record(1);
    let disk = SlowDisk::of(lab.group.member(1).pid().unwrap());
    write(&mut client, 20);
    drop(disk);
    lab.record_repeating(12);
    lab.clears_within(5)
}

pub fn the_followers_are_slow() -> Recording {
    SlowDisk::possible()?;
    let mut lab = Lab::plain(3, &["forceSync=yes", "syncLimit=60", "peerSilenceMs=0"]);
    let leader = lab.leader();
    let mut client = lab.connect(leader);
    let followers = lab.group.members.iter().filter(|member| member.id != leader);
    let disks: Vec<_> = followers.map(|member| SlowDisk::of(member.pid().unwrap())).collect();
    write(&mut client, 20);
    drop(disks);
    (1..=3).for_each(|id| lab.wait(id, "oxkeeper_disk_stalled", 0.0));
    lab.record_repeating(7);
    lab.clears_within(5)
}

pub fn a_disk_stalls() -> Recording {
    SlowDisk::possible()?;
    let mut lab = Lab::plain(3, &["forceSync=yes", "syncLimit=60"]);
    let leader = lab.leader();
    let follower = leader % 3 + 1;
    let disk = SlowDisk::frozen(lab.group.member(follower).pid().unwrap());
    write(&mut lab.connect(leader), 1);
    lab.wait(follower, "oxkeeper_disk_stalled", 1.0);
    lab.record(2);
    drop(disk);
    lab.wait(follower, "oxkeeper_disk_stalled", 0.0);
    lab.start_stopped();
    lab.clears_within(5)
}

pub fn requests_pile_up() -> Recording {
    SlowDisk::possible()?;
    let mut lab = Lab::plain(1, &["forceSync=yes"]);
    let mut clients: Vec<_> = (0..20).map(|_| lab.connect(1)).collect();
    let disk = SlowDisk::frozen(lab.group.member(1).pid().unwrap());
    clients.iter_mut().for_each(|client| send_writes(client, 100));
    lab.wait_until(1, "outstanding_requests", |waiting| waiting > 1000.0);
    lab.record(2);
    drop(disk);
    lab.wait(1, "outstanding_requests", 0.0);
    lab.clears_within(5)
}

pub fn a_disk_fills_up() -> Recording {
    let home = Dir::new("small-disk");
    let disk = SmallDisk::mount(home.path(), 100)?;
    let mut group = group(1, Security::PLAIN, &[])?;
    group.member(1).put_data_in(disk.path());
    let mut lab = Lab::start(group);
    disk.fill();
    lab.wait_problem("disk_full", true);
    lab.record(6);
    disk.clear();
    lab.wait_problem("disk_full", false);
    lab.clears_within(0)
}

pub fn the_audit_disk_is_full() -> Recording {
    let home = Dir::new("audit-disk");
    let disk = SmallDisk::mount(home.path(), 1)?;
    let mut lab =
        Lab::plain(1, &["audit.enable=true", &format!("audit.file={}/audit.log", disk.path().display())]);
    let mut client = lab.connect(1);
    disk.fill();
    // A shorter record could fit into the file's last page, and a successful write clears the gauge.
    assert_eq!(client.create(&format!("/{}", "x".repeat(4096)), b"", 0).unwrap(), 0);
    lab.wait(1, "oxkeeper_audit_unwritable", 1.0);
    lab.record(1);
    disk.clear();
    write(&mut client, 1);
    lab.wait(1, "oxkeeper_audit_unwritable", 0.0);
    lab.clears_within(10)
}
