//! Checks that every write that takes effect has an audit record, and that one client cannot push another
//! client's records out of the audit files.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use oxkeeper::audit::verify::verify;
use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{AuthSecret, CreateKind, MultiOp, OpCode, Request};
use oxkeeper_core::types::{Acl, Id, perms};
use rustix::process::Signal;
use serde_json::Value;

use crate::audit_script::{create, expect, login, plain, set};
use crate::ensemble::rounds;
use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan};
use crate::support::java;
use crate::support::raw_client::{Wire, create_record};
use crate::support::wait::eventually;
use crate::support::{Kind, Server, Spec, ox, process};

const SEQUENTIAL: i32 = 2;

/// Returns the settings for a server with `audit.required=true`, whose audit log is in `folder` and rotates
/// at 1 MiB.
pub fn required_audit_spec(folder: &Path, layout: &str) -> Spec {
    std::fs::create_dir_all(folder).expect("a directory");
    Spec::new()
        .cfg("audit.enable=true")
        .cfg("audit.required=true")
        .cfg("audit.file.maxSizeMB=1")
        .cfg(&format!("audit.layout={layout}"))
        .cfg(&format!("audit.file={}", folder.join("audit.log").display()))
}

fn audit_files(folder: &Path) -> Vec<PathBuf> {
    let all = std::fs::read_dir(folder).expect("a directory").map(|entry| entry.expect("an entry").path());
    let is_audit_file = |name: &str| name.starts_with("audit.log") && !name.ends_with(".head");
    all.filter(|path| is_audit_file(&path.file_name().expect("a name").to_string_lossy())).collect()
}

/// Parses the JSON records in all audit files of a directory. A line that was truncated by a kill is skipped.
pub fn records(folder: &Path) -> Vec<Value> {
    let mut all = Vec::new();
    for file in audit_files(folder) {
        let text = std::fs::read_to_string(file).expect("text");
        all.extend(text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()));
    }
    all
}

fn audit_command(words: &[&str], path: &Path) -> String {
    let mut command = ox::command(&["audit"]);
    command.args(words).arg(path);
    let (status, output) = process::run(command, None, SETTLE).expect("it ran");
    assert!(status.success(), "{output}");
    output
}

fn audited_ensemble(third: Kind, is_required: bool) -> Result<Group, String> {
    let lines = [
        "audit.enable=true",
        &format!("audit.required={is_required}"),
        "audit.layout=json",
        "audit.file={home}/audit.log",
        "preAllocSize=1024",
        "snapCount=2000",
    ];
    let plan =
        Plan { lines: lines.map(str::to_owned).into(), ..Plan::of(&[Kind::Oxkeeper, Kind::Oxkeeper, third]) };
    if third == Kind::Oxkeeper { Group::start(&plan) } else { Group::start_led_by(&plan, third) }
}

/// Pipelines plain, sequential and multi creates of znodes named `<user>-...` until the connection ends.
fn write_as(
    user: &str,
    port: u16,
    parent: &str,
    answered: &AtomicUsize,
    stop: &AtomicBool,
) -> std::io::Result<()> {
    const BATCH: usize = 12;
    let mut wire = Wire::connect(port, 10_000)?;
    let proof = format!("{user}:password");
    wire.request(
        OpCode::Auth,
        &Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(proof.as_bytes())) },
    )?;
    let mut number = 0;
    while !stop.load(Ordering::Relaxed) {
        let mut batch = Vec::new();
        for _ in 0..BATCH {
            number += 1;
            let path = format!("{parent}/{user}-{number}");
            match number % 3 {
                0 => wire.put(&mut batch, OpCode::Create, |w| create_record(w, &path, b"", 0)),
                1 => wire.put(&mut batch, OpCode::Create, |w| {
                    create_record(w, &format!("{path}+"), b"", SEQUENTIAL)
                }),
                _ => wire.put(&mut batch, OpCode::Multi, |w| {
                    for suffix in ["a", "b"] {
                        w.i32(OpCode::Create.number());
                        w.bool(false);
                        w.i32(-1);
                        create_record(w, &format!("{path}{suffix}"), b"", 0);
                    }
                    w.i32(-1);
                    w.bool(true);
                    w.i32(-1);
                }),
            };
        }
        wire.send(&batch)?;
        for _ in 0..BATCH {
            wire.reply()?;
            answered.fetch_add(1, Ordering::Relaxed);
        }
    }
    Ok(())
}

/// Kills the leader while six clients of the Oxkeeper members create znodes under `parent`, and then restarts
/// it.
fn kill_leader_under_load(group: &mut Group, parent: &str) {
    let leader = group.leader(SETTLE).expect("a leader");
    let leader_port = group.member(leader).port();
    eventually("the parent exists", || {
        let created = Wire::connect(leader_port, 10_000).and_then(|mut wire| wire.create(parent, b"", 0));
        created.is_ok_and(|code| code == 0 || code == Code::NodeExists.number())
    });
    let ours = group.members.iter().filter(|member| member.kind == Kind::Oxkeeper);
    let ports: Vec<u16> = ours.map(|member| member.port()).collect();
    let answered: [AtomicUsize; 6] = Default::default();
    let stop = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let mut writers = Vec::new();
        for (n, (port, answered)) in ports.iter().cycle().zip(&answered).enumerate() {
            writers.push(scope.spawn(move || write_as(&format!("user{n}"), *port, parent, answered, stop)));
        }
        // A writer that has lost its connection for another reason must not keep the others waiting.
        let is_busy = |n: usize| answered[n].load(Ordering::Relaxed) >= 30 || writers[n].is_finished();
        while !(0..writers.len()).all(is_busy) {
            std::thread::sleep(Duration::from_millis(3));
        }
        group.member(leader).kill();
        stop.store(true, Ordering::Relaxed);
    });
    group.join(leader).expect("the old leader joins");
    group.wait_all().expect("all serve");
}

/// Maps each path to the users in its audit records. The first map covers successful `create` records, and
/// the second covers `writeRequest` records.
fn users_by_path(records: &[Value]) -> [HashMap<&str, HashSet<&str>>; 2] {
    let mut results: HashMap<_, HashSet<_>> = HashMap::new();
    let mut requests = results.clone();
    for record in records {
        let users = match (record["operation"].as_str(), record["result"].as_str()) {
            (Some("create"), Some("success")) => &mut results,
            (Some("writeRequest"), _) => &mut requests,
            _ => continue,
        };
        let parts = record["parts"].as_array().into_iter().flatten();
        for path in parts.chain([record]).filter_map(|part| part["znode"].as_str()) {
            users.entry(path).or_default().extend(record["user"].as_str());
        }
    }
    [results, requests]
}

#[test]
fn the_members_files_account_for_every_znode_after_leader_kills() {
    account_for_every_znode(audited_ensemble(Kind::Oxkeeper, true).expect("an ensemble"), rounds(3, 50));
}

#[test]
fn writes_are_accounted_for_when_a_java_leader_is_killed() {
    need!("audit beside Java", java::installed(Kind::Java396));
    account_for_every_znode(audited_ensemble(Kind::Java396, true).unwrap(), 1);
}

fn account_for_every_znode(mut group: Group, kills: usize) {
    let parents: Vec<String> = (0..kills).map(|round| format!("/round{round}")).collect();
    for parent in &parents {
        kill_leader_under_load(&mut group, parent);
    }
    let leader = group.leader(SETTLE).expect("a leader");
    let mut wire = Wire::connect(group.member(leader).port(), 60_000).expect("a session");
    let children: Vec<_> = parents.iter().map(|parent| wire.children(parent).expect("a list")).collect();
    let mut all = Vec::new();
    for member in group.members.iter_mut().filter(|member| member.kind == Kind::Oxkeeper) {
        member.stop();
        assert_eq!(verify(&audit_files(member.home())).expect("read").findings, []);
        all.extend(records(member.home()));
    }
    let [results, requests] = users_by_path(&all);
    let mut znodes = 0;
    let mut without_result = 0;
    for (parent, names) in parents.iter().zip(&children) {
        for name in names {
            let path = format!("{parent}/{name}");
            let user = format!("127.0.0.1,{}", name.split('-').next().expect("a user"));
            let only_user = HashSet::from([user.as_str()]);
            let requested_as = path.split_inclusive('+').next().expect("a path");
            assert_eq!(requests.get(requested_as), Some(&only_user), "the request for {path}");
            match results.get(path.as_str()) {
                Some(users) => assert_eq!(users, &only_user, "the result for {path}"),
                None => without_result += 1,
            }
            znodes += 1;
        }
    }
    println!(
        "{} kills, {znodes} znodes, all recorded; {without_result} only by their request",
        parents.len()
    );
    assert!(znodes > 100, "there was no load");
}

#[test]
fn a_member_records_the_writes_whose_result_it_never_learns() {
    let mut group = audited_ensemble(Kind::Oxkeeper, false).expect("an ensemble");
    let leader = group.leader(SETTLE).expect("a leader");
    let follower = group.follower().expect("a follower");
    // Kill the third member. Otherwise the follower would elect a new leader with it and resubmit the write.
    let third = group.ids().into_iter().find(|id| ![leader, follower].contains(id)).expect("three members");
    group.member(third).kill();
    let mut wire = Wire::connect(group.member(follower).port(), 60_000).expect("a session");
    login(&mut wire, "bob:password");
    expect(&mut wire, OpCode::Create, &plain("/answered", 0), Code::Ok);
    group.member(leader).signal(Signal::STOP);
    let status = format!("/proc/{}/stat", group.member(leader).pid().expect("it runs"));
    eventually("the leader is stopped", || {
        std::fs::read_to_string(&status).is_ok_and(|text| text.contains(") T "))
    });
    assert!(wire.create("/unanswered", b"", 0).is_err());
    group.member(leader).kill();
    group.member(follower).stop();
    let all = records(group.member(follower).home());
    let unconfirmed = all.iter().filter(|record| record["operation"] == "writeUnconfirmed");
    let unconfirmed: Vec<_> =
        unconfirmed.map(|r| ["user", "request", "znode"].map(|key| r[key].clone())).collect();
    assert_eq!(unconfirmed, [["127.0.0.1,bob", "create", "/unanswered"].map(Value::from)]);
    assert!(
        !all.iter().any(|record| record["operation"] == "writeRequest"),
        "writeRequest records are written only with audit.required"
    );
}

/// Moves the audit directory away and creates znodes until a rotation fails. Returns the directory's new
/// path.
pub fn break_audit_log(folder: &Path, port: u16) -> PathBuf {
    let mut wire = Wire::connect(port, 60_000).expect("a session");
    let away = folder.with_extension("away");
    std::fs::rename(folder, &away).expect("renamed");
    let padding = "x".repeat(4000);
    let refused = (0..1000).find(|n| wire.create(&format!("/{n}-{padding}"), b"", 0).is_err());
    assert!(refused.is_some(), "served without an audit file");
    away
}

#[test]
fn a_write_that_cannot_be_recorded_does_not_take_effect() {
    let home = Dir::new("audit-ahead");
    let folder = home.path().join("audit");
    let spec = required_audit_spec(&folder, "json").data_dir(&home.path().join("data"));
    let mut server = ox::start(&spec).expect("a server");
    let away = break_audit_log(&folder, server.port());
    server.kill();
    std::fs::rename(away, &folder).expect("renamed");
    let server = ox::start(&spec).expect("a server");
    let names = Wire::connect(server.port(), 60_000).and_then(|mut wire| wire.children("/")).expect("a list");
    let all = records(&folder);
    let [_, requests] = users_by_path(&all);
    assert!(names.len() > 10);
    for name in names.iter().filter(|name| *name != "zookeeper") {
        assert!(requests.contains_key(format!("/{name}").as_str()), "{name} has no record");
    }
}

fn session_with_evidence(port: u16) -> Wire {
    let mut owner = Wire::connect(port, 60_000).expect("a session");
    login(&mut owner, "owner:password");
    let private = vec![Acl { perms: perms::ALL, id: Id::new("auth", "") }];
    expect(&mut owner, OpCode::Create, &create(CreateKind::Create, "/evidence", 0, private), Code::Ok);
    owner
}

#[test]
fn the_records_of_one_request_are_bounded() {
    let home = Dir::new("audit-bounded");
    let folder = home.path().join("audit");
    let server = ox::start(&required_audit_spec(&folder, "json")).expect("a server");
    session_with_evidence(server.port());
    let mut wire = Wire::connect(server.port(), 60_000).expect("a session");
    login(&mut wire, &format!("{}:password", "u".repeat(60_000)));
    let read = || MultiOp {
        op: OpCode::GetData,
        request: Request::GetData { path: "/evidence".into(), watch: false },
    };
    expect(&mut wire, OpCode::MultiRead, &Request::MultiRead((0..5500).map(|_| read()).collect()), Code::Ok);
    let size = std::fs::metadata(folder.join("audit.log")).expect("a file").len();
    assert!(audit_files(&folder).len() == 1 && size < 100 << 10, "{size} bytes");
    let all = records(&folder);
    assert_eq!(all.iter().filter(|record| record["operation"] == "getData").count(), 100);
    let rest = all.last().expect("a record");
    assert_eq!((&rest["operation"], &rest["omitted"]), (&"multiRead".into(), &"5400".into()));
}

#[test]
fn a_flood_does_not_push_out_the_records_of_another_user() {
    for layout in ["java", "mrs", "json"] {
        let home = Dir::new("audit-flood");
        let folder = home.path().join("audit");
        let server =
            ox::start(&required_audit_spec(&folder, layout).cfg("audit.file.maxCount=2")).expect("a server");
        session_with_evidence(server.port());
        let mut wire = Wire::connect(server.port(), 60_000).expect("a session");
        login(&mut wire, "flood:password");
        let long = format!("/{}", "x".repeat(4000));
        let part = || MultiOp { op: OpCode::SetData, request: set(&long, -1) };
        for _ in 0..6 {
            expect(&mut wire, OpCode::Multi, &Request::Multi((0..200).map(|_| part()).collect()), Code::Ok);
        }
        eventually("the early deletion is reported", || reports_early_deletion(&server));
        let found = audit_command(&["znode", "/evidence"], &folder.join("audit.log"));
        let created = |line: &str| {
            line.contains(",owner\t") && line.contains("\tcreate") && line.contains("\tsuccess\t")
        };
        assert!(found.lines().any(created), "{layout}: {found}");
        let verdict = audit_command(&["verify"], &folder);
        let coverage = |name: &str| verdict.lines().find(|line| line.contains(&format!("{name} covers 20")));
        assert!(
            coverage("audit.log").is_some_and(|line| line.ends_with("are not in these files")),
            "{verdict}"
        );
        assert!(
            coverage("audit.log.kept").is_some_and(|line| line.ends_with("the first record of the chain")),
            "{verdict}"
        );
    }
}

fn reports_early_deletion(server: &Server) -> bool {
    server.ask("hlth").contains("audit_dropped_early")
}

#[test]
fn a_throttled_client_keeps_its_session_and_cannot_push_out_its_own_records() {
    let home = Dir::new("audit-throttle");
    let folder = home.path().join("audit");
    let spec = required_audit_spec(&folder, "json").cfg("audit.whenFlooded=throttle");
    let server = ox::start(&spec.cfg("audit.file.maxCount=2")).expect("a server");
    let mut wire = Wire::connect(server.port(), 10_000).expect("a session");
    expect(&mut wire, OpCode::Create, &plain("/a", 1), Code::Ok);
    let multi = |parts: usize| {
        Request::Multi((0..parts).map(|_| MultiOp { op: OpCode::SetData, request: set("/a", -1) }).collect())
    };
    for _ in 0..10 {
        assert_ne!(wire.request(OpCode::Multi, &multi(10_000)).expect("a reply").err, 0);
    }
    // This takes more than a quarter of the files, so the next write waits until it is overdue.
    expect(&mut wire, OpCode::Multi, &multi(680), Code::Ok);
    expect(&mut wire, OpCode::SetData, &set("/a", 680), Code::Ok);
    assert_eq!(audit_files(&folder).len(), 1);
    assert!(!reports_early_deletion(&server));
}
