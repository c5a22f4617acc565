//! Checks that a hanging audit disk delays only the writes of that member's own clients, and loses no record
//! without a report.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use oxkeeper::audit::verify::verify;
use rustix::process::Signal;

use crate::need;
use crate::support::Kind;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan};
use crate::support::process::Process;
use crate::support::raw_client::Wire;
use crate::support::server::{Server, Spec};
use crate::support::slow_disk::SlowDisk;

/// With paths of [`PATH_BYTES`], this many records are more than the audit queue holds.
const WRITES: usize = 1600;
const PATH_BYTES: usize = 3500;

/// Delays the file writes of a server's audit thread until the returned process is dropped.
fn stall_audit_thread(pid: u32, home: &Path) -> Result<Process, String> {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).expect("threads");
    let is_audit = |task: &std::fs::DirEntry| {
        std::fs::read(task.path().join("comm")).is_ok_and(|name| name == b"audit\n")
    };
    let thread = tasks.flatten().find(is_audit).expect("the audit thread");
    let mut command = Command::new("strace");
    command.args(["-e", "inject=write,pwrite64:delay_enter=120000000", "-p"]).arg(thread.file_name());
    let mut strace = Process::start(command, &home.join("strace.log")).map_err(|e| format!("strace: {e}"))?;
    let deadline = Instant::now() + SETTLE;
    while !strace.log().contains("attached") {
        if strace.ended().is_some() || Instant::now() > deadline {
            return Err(strace.log());
        }
        sleep(Duration::from_millis(10));
    }
    Ok(strace)
}

#[test]
fn the_leaders_audit_disk_delays_only_its_own_writers() {
    need!("a hanging audit disk", SlowDisk::possible());
    let mut group = Group::new(&Plan::of(&[Kind::Oxkeeper; 3])).expect("members");
    for id in group.ids() {
        let member = group.member(id);
        let file = format!("audit.file={}", member.data_dir().join("audit.log").display());
        member.lines.extend(["audit.enable=true".to_owned(), "forceSync=no".to_owned(), file]);
        group.launch(id).expect("a process");
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    let leader = group.leader(SETTLE).expect("a leader");
    let follower = group.follower().expect("a follower");
    let leader_port = group.member(leader).port();
    let connect = |port| Wire::connect(port, 30_000).expect("a session");
    let pid = group.member(leader).pid().expect("a process");
    let stall = stall_audit_thread(pid, group.member(leader).home()).unwrap();
    let completed = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut writer = connect(leader_port);
            for n in 0..WRITES {
                assert_eq!(writer.create(&format!("/flood{n:0PATH_BYTES$}"), b"", 0).expect("a reply"), 0);
                completed.fetch_add(1, Ordering::Relaxed);
            }
        });
        let mut before = usize::MAX;
        while std::mem::replace(&mut before, completed.load(Ordering::Relaxed)) != before {
            sleep(Duration::from_millis(700));
        }
        assert!(before < WRITES, "the writer did not wait");
        assert_eq!(connect(group.member(follower).port()).create("/other", b"", 0).expect("a reply"), 0);
        assert!(connect(leader_port).get("/other").expect("a reply").is_some());
        drop(stall);
    });
    assert_eq!(group.leader(SETTLE), Ok(leader));
    group.member(leader).stop();
    let records =
        std::fs::read_to_string(group.member(leader).data_dir().join("audit.log")).expect("the audit file");
    assert_eq!(records.lines().filter(|line| line.contains("znode=/flood")).count(), WRITES);
}

#[test]
fn a_stall_delays_replies_once_and_a_kill_during_it_is_reported() {
    const DURING_STALL: u32 = 200;
    need!("a hanging audit disk", SlowDisk::possible());
    let dir = Dir::new("audit-stall");
    let file = dir.path().join("audit.log");
    let spec = Spec::new()
        .data_dir(dir.path())
        .cfg("forceSync=no")
        .cfg("audit.enable=true")
        .cfg(&format!("audit.file={}", file.display()));
    let mut server = Server::start(Kind::Oxkeeper, &spec).expect("a server");
    let mut wire = Wire::connect(server.port(), 30_000).expect("a session");
    let pid = server.process().pid();
    let stall = stall_audit_thread(pid, server.home()).unwrap();
    let begun = Instant::now();
    for n in 0..DURING_STALL {
        assert_eq!(wire.create(&format!("/stalled{n}"), b"", 0).expect("a reply"), 0);
    }
    assert!(begun.elapsed() < Duration::from_millis(50) * DURING_STALL, "every reply was delayed");
    server.process().signal(Signal::KILL);
    drop(stall);
    server.kill();
    Server::start(Kind::Oxkeeper, &spec).expect("a server").stop();
    let gaps = verify(&[file]).expect("read").gaps;
    // The session has the zxid 1.
    let [gap] = &gaps[..] else { panic!("{gaps:?}") };
    assert!(
        gap.zxids.after.0 <= 1 && gap.zxids.up_to.is_some_and(|last| last.0 == 1 + i64::from(DURING_STALL)),
        "{gap}"
    );
}

#[test]
fn a_stopping_server_waits_for_its_audit_disk_and_reports_a_loss() {
    const REPORT: &str = "its last records may be lost";
    need!("a hanging audit disk", SlowDisk::possible());
    for disk_recovers in [true, false] {
        let dir = Dir::new("audit-stop");
        let file = dir.path().join("audit.log");
        let spec = Spec::new()
            .data_dir(dir.path())
            .cfg("audit.enable=true")
            .cfg(&format!("audit.file={}", file.display()));
        let mut server = Server::start(Kind::Oxkeeper, &spec).expect("a server");
        let pid = server.process().pid();
        let stall = stall_audit_thread(pid, server.home()).unwrap();
        server.process().signal(Signal::TERM);
        if disk_recovers {
            // Longer than the other steps of a shutdown wait for their disks.
            sleep(Duration::from_secs(3));
        } else {
            server.logged(REPORT);
        }
        drop(stall);
        assert!(server.process().wait(SETTLE).expect("an exit").success());
        assert_eq!(server.log().contains(REPORT), !disk_recovers, "{}", server.log());
        if disk_recovers {
            assert!(std::fs::read_to_string(&file).expect("the audit file").contains("serverStop"));
        }
    }
}
