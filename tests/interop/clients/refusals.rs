//! Every client library reports every kind of refusal as an error, and neither crashes nor hangs.
//!
//! Each library has a small program whose arguments are cases: `<address>,<request>,<path>,<count>,<size>`. For each
//! case it opens a session, repeats the request until it fails, and prints `result: <error code>`. The requests are:
//!
//! * `set`: a `setData` of `size` bytes;
//! * `multi`: a `check`, followed by `count` such writes;
//! * `watch`: an `exists` with a watch, on a new path each time.
//!
//! With `--nocapture`, the tests print the results as a table.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{MultiOp, OpCode, Request};
use oxkeeper_core::types::{Acl, perms};

use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan};
use crate::support::raw_client::Wire;
use crate::support::small_disk::SmallDisk;
use crate::support::wait::eventually;
use crate::support::{Kind, Spec, cache, java, ox, process, skip};

/// Larger than the writes that are still accepted when the memory is full.
const WRITE_BYTES: usize = 100_000;

const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);

const POLICY: [&str; 2] = ["policy.app.path=/policy", "policy.app.read=world:anyone"];

struct Case {
    name: String,
    argument: String,
    expected: Code,
}

impl Case {
    fn new(cause: &str, address: &str, request: &str, path: &str, expected: Code) -> Case {
        let argument = format!("{address},{request},{path},2,{WRITE_BYTES}");
        Case { name: format!("{cause}, {request}"), argument, expected }
    }

    fn writes(cause: &str, address: &str, path: &str, expected: Code) -> [Case; 2] {
        ["set", "multi"].map(|request| Case::new(cause, address, request, path, expected))
    }
}

#[derive(Clone, Copy, Debug)]
enum Library {
    Java39,
    Java34,
    CSync,
    CAsync,
    Kazoo,
    Go,
    Rust,
}

impl Library {
    const ALL: [Library; 7] =
        [Self::Java39, Self::Java34, Self::CSync, Self::CAsync, Self::Kazoo, Self::Go, Self::Rust];

    fn supports(self, case: &Case) -> bool {
        match self {
            // It needs `compatibleErrorCodes` for the newer codes, which `limits` tests.
            Library::Java34 => case.expected.number() >= Code::NotReadOnly.number(),
            // It cannot connect to a server in read-only mode.
            Library::Go => case.expected != Code::NotReadOnly,
            _ => true,
        }
    }

    fn command(self) -> Result<Command, String> {
        let with = |program: PathBuf, arguments: &[&str]| {
            let mut command = Command::new(program);
            command.args(arguments);
            command
        };
        Ok(match self {
            Library::Java39 => java_command(Kind::Java396)?,
            Library::Java34 => java_command(Kind::Client3412)?,
            Library::CSync => with(c_program()?, &["sync"]),
            Library::CAsync => with(c_program()?, &["async"]),
            Library::Kazoo => with(cache::kazoo_python()?, &["-I", &source("refused.py").to_string_lossy()]),
            Library::Go => with(cache::go_client()?, &[]),
            Library::Rust => with(cache::rust_client()?, &["--refusals"]),
        })
    }

    /// Checks the library's result for each case, and returns its column of the table.
    fn check(self, cases: &[Case]) -> Vec<String> {
        let mut command = match self.command() {
            Ok(command) => command,
            Err(why) => {
                skip::not_run(&format!("refusals with the {self:?} client"), &why);
                return vec!["not run".to_owned(); cases.len()];
            }
        };
        command.args(cases.iter().filter(|case| self.supports(case)).map(|case| &case.argument));
        let (status, output) =
            process::run(command, None, CLIENT_TIMEOUT).unwrap_or_else(|why| panic!("{why}"));
        assert!(status.success(), "{self:?} ended with {status}:\n{output}");
        let mut results = output.lines().filter_map(|line| line.strip_prefix("result: "));
        let cell = |case: &Case| {
            if !self.supports(case) {
                return "-".to_owned();
            }
            let result = results.next().unwrap_or("no result");
            assert_eq!(result, case.expected.number().to_string(), "{self:?}: {}\n{output}", case.name);
            result.to_owned()
        };
        cases.iter().map(cell).collect()
    }
}

fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/refusals").join(name)
}

/// Compiles the class only once, because that takes longer than running it.
fn java_command(kind: Kind) -> Result<Command, String> {
    static COMPILED: Once = Once::new();
    let oldest = java::classpath(Kind::Client3412)?;
    let mut command = java::java(kind)?;
    let classes = Path::new(env!("CARGO_TARGET_TMPDIR")).join("refused-classes");
    COMPILED.call_once(|| {
        let mut javac = Command::new("javac");
        javac.args(["-nowarn", "-proc:none", "-cp", &oldest, "-d"]).arg(&classes).arg(source("Refused.java"));
        assert!(javac.status().unwrap().success());
    });
    let path = format!("{}:{}", java::classpath(kind)?, classes.display());
    command.args(["-Doxkeeper.log=WARN", "-cp", &path, "Refused"]);
    Ok(command)
}

fn c_program() -> Result<PathBuf, String> {
    static COMPILED: Once = Once::new();
    let header = Path::new("/usr/include/zookeeper/zookeeper.h").metadata();
    header.map_err(|_| "libzookeeper-mt-dev is not installed".to_owned())?;
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join("refused-c");
    COMPILED.call_once(|| {
        let mut cc = Command::new("cc");
        cc.arg(source("refused.c")).args(["-DTHREADED", "-pthread", "-lzookeeper_mt", "-o"]).arg(&program);
        assert!(cc.status().unwrap().success());
    });
    Ok(program)
}

/// Runs the cases with every library, and prints the table.
fn check(cases: &[Case]) {
    let columns = Library::ALL.map(|library| library.check(cases));
    let mut table = format!("| | {} |\n", Library::ALL.map(|library| format!("{library:?}")).join(" | "));
    for (row, case) in cases.iter().enumerate() {
        let cells = columns.each_ref().map(|column| column[row].as_str());
        table.push_str(&format!("| {} | {} |\n", case.name, cells.join(" | ")));
    }
    println!("{table}");
}

fn connect(port: u16) -> Wire {
    Wire::connect(port, 30_000).expect("a session")
}

/// Returns the role, the kind and the address of each member.
fn members(group: &Group) -> Vec<(String, Kind, String)> {
    let members = group.members.iter();
    members.map(|m| (format!("{:?} {:?}", m.kind, m.mode().expect("a role")), m.kind, m.address())).collect()
}

fn lines<const N: usize>(lines: [&str; N]) -> Vec<String> {
    lines.map(str::to_owned).into()
}

#[test]
fn acls_policies_limits_and_full_memory_in_a_mixed_ensemble() {
    need!("refusals in a mixed ensemble", java::classpath(Kind::Java396));
    let mut plan = Plan::of(&[Kind::Java396, Kind::Oxkeeper, Kind::Oxkeeper]);
    plan.observers = vec![Kind::Oxkeeper];
    plan.lines = lines(["memory.maxDataMb=16", "limit.app.path=/limited", "limit.app.stored=1000"]);
    plan.lines.extend(lines(["limit.hosts.who=ip:*", "limit.hosts.watches=1"]));
    plan.lines.extend(lines(POLICY));
    let mut group = Group::start_led_by(&plan, Kind::Oxkeeper).unwrap_or_else(|why| panic!("{why}"));
    let leader = group.leader(SETTLE).unwrap();
    let mut wire = connect(group.member(leader).port());
    for path in ["/acl", "/limited", "/memory"] {
        assert_eq!(wire.create(path, b"", 0).unwrap(), 0, "{path}");
    }
    let acl = vec![Acl { perms: perms::READ, ..Acl::open() }];
    assert_eq!(
        wire.request(OpCode::SetAcl, &Request::SetAcl { path: "/acl".into(), acl, version: -1 }).unwrap().err,
        0
    );
    wire.fill(WRITE_BYTES / 2).unwrap();
    group.wait_in_sync().unwrap();
    let mut cases = Vec::new();
    for (role, kind, address) in members(&group) {
        cases.extend(Case::writes(&format!("{role}, ACL"), &address, "/acl", Code::NoAuth));
        cases.extend(Case::writes(
            &format!("{role}, subtree limit"),
            &address,
            "/limited",
            Code::QuotaExceeded,
        ));
        cases.extend(Case::writes(&format!("{role}, memory"), &address, "/memory", Code::SystemError));
        // Each member applies policies and limits on watches to its own clients only.
        if kind == Kind::Oxkeeper {
            cases.extend(Case::writes(&format!("{role}, policy"), &address, "/policy", Code::NoAuth));
            cases.push(Case::new(
                &format!("{role}, watch limit"),
                &address,
                "watch",
                "/w",
                Code::ThrottledOp,
            ));
        }
    }
    check(&cases);
}

#[test]
fn a_policy_under_a_java_leader_and_then_read_only_mode() {
    need!("refusals under a Java leader", java::classpath(Kind::Java396));
    let mut plan = Plan::of(&[Kind::Oxkeeper, Kind::Oxkeeper, Kind::Java396]);
    plan.lines = lines(["readonlymode.enabled=true", "localSessionsEnabled=true"]);
    plan.lines.extend(lines(POLICY));
    let mut group = Group::start_led_by(&plan, Kind::Java396).unwrap_or_else(|why| panic!("{why}"));
    let address = group.member(1).address();
    check(&Case::writes("under a Java leader, policy", &address, "/policy", Code::NoAuth));
    group.member(2).kill();
    group.member(3).kill();
    eventually("read-only mode", || group.member(1).ask("isro").is_ok_and(|mode| mode == "ro"));
    check(&Case::writes("read-only mode", &address, "/", Code::NotReadOnly));
}

/// The leader is the only voter, because it would otherwise hand its role to a member with space.
#[test]
fn a_full_disk_on_the_leader() {
    let part = "refusals for a full disk";
    need!(part, java::classpath(Kind::Java396));
    let home = Dir::new("small-disk");
    let disk = need!(part, SmallDisk::mount(home.path(), 100));
    let mut plan = Plan::of(&[Kind::Oxkeeper]);
    plan.observers = vec![Kind::Oxkeeper, Kind::Java396];
    plan.lines = lines(["standaloneEnabled=false", "preAllocSize=1024"]);
    let mut group = Group::new(&plan).unwrap();
    group.member(1).put_data_in(&disk.path().join("data"));
    for id in group.ids() {
        group.launch(id).unwrap();
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    let mut wire = connect(group.member(1).port());
    // This leaves less than the server needs for new data, but enough to log sessions.
    std::fs::write(disk.path().join("filler"), vec![7; 70 << 20]).unwrap();
    eventually("a full disk", || wire.create("/a-", b"", 2).unwrap() != 0);
    let cases = members(&group).into_iter().flat_map(|(role, _, address)| {
        Case::writes(&format!("{role}, disk"), &address, "/", Code::SystemError)
    });
    check(&cases.collect::<Vec<_>>());
}

#[test]
fn missing_authentication_and_a_flood_of_audit_records() {
    let closed =
        ox::start(&Spec::new().cfg("enforce.auth.enabled=true").cfg("enforce.auth.schemes=digest")).unwrap();
    let dir = Dir::new("audit");
    let audit = Spec::new()
        .cfg("audit.enable=true")
        .cfg(&format!("audit.file={}", dir.path().join("audit.log").display()))
        .cfg("audit.file.maxSizeMB=1")
        .cfg("audit.file.maxCount=2")
        .cfg("audit.whenFlooded=throttle");
    let audited = ox::start(&audit).unwrap();
    let mut cases = Vec::from(Case::writes(
        "no authentication",
        &closed.address(),
        "/",
        Code::SessionClosedRequireSaslAuth,
    ));
    // A single write is only delayed.
    let argument = format!("{},multi,/,3000,0", audited.address());
    cases.push(Case { name: "audit flood, multi".to_owned(), argument, expected: Code::ThrottledOp });
    check(&cases);
}

#[test]
fn an_overloaded_server() {
    let spec = Spec::new().cfg("request_throttle_max_requests=1").cfg("throttled_op_wait_time=1");
    let server = ox::start(&spec).unwrap();
    let mut wire = connect(server.port());
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // A request that arrives during one of these long multis has to wait for it.
        scope.spawn(|| {
            let request = Request::SetData { path: "/".into(), data: None, version: -1 };
            let multi = Request::Multi(vec![MultiOp { op: OpCode::SetData, request }; 10_000]);
            while !is_done.load(Ordering::Relaxed) {
                wire.request(OpCode::Multi, &multi).unwrap();
            }
        });
        let clients =
            scope.spawn(|| check(&Case::writes("overload", &server.address(), "/", Code::ThrottledOp)));
        let outcome = clients.join();
        is_done.store(true, Ordering::Relaxed);
        outcome.unwrap();
    });
}
