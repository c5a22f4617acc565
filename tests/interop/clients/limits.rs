//! Old and current clients keep their sessions when they reach a limit.
//!
//! Each client first exceeds a rate on a server with the default error codes, for longer than its session
//! timeout and with more data than a connection may always queue. It then exceeds hard limits on a server with
//! `compatibleErrorCodes=true`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::skip::Missing;
use crate::support::{Kind, Spec, cache, java, ox, process};

const EXPECTED: [&str; 6] = [
    "writes [0]",
    "lock held, state changes []",
    "create -8",
    "multi -8",
    "watch -8",
    "lock held, state changes []",
];

fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/limits").join(name)
}

/// Runs a client against both servers, checks its results and returns its output.
fn check(mut client: Command) -> String {
    let hosts = || Spec::new().cfg("limit.hosts.who=ip:*");
    let slow = ox::start(&hosts().cfg("limit.hosts.writes=50")).unwrap();
    let hard_limits = hosts()
        .cfg("limit.hosts.watches=1")
        .cfg("limit.full.path=/full")
        .cfg("limit.full.znodes=1")
        .cfg("compatibleErrorCodes=true");
    let strict = ox::start(&hard_limits).unwrap();
    client.args([slow.address(), strict.address()]);
    let (status, output) = process::run(client, None, Duration::from_secs(120)).unwrap();
    let results: Vec<_> = output.lines().filter_map(|line| line.strip_prefix("result: ")).collect();
    assert!(status.success() && results == EXPECTED, "{output}");
    slow.logged("limit.hosts: a rate limit was reached, so requests are being delayed");
    output
}

fn check_java(kind: Kind) {
    let mut client = need!(&format!("limits with the client of {kind:?}"), java::java(kind));
    client.arg("-Doxkeeper.log=WARN").arg(source("Limited.java"));
    check(client);
}

/// The directory into which `packaging/setup.sh` installs kazoo 2.8.
fn old_kazoo() -> Result<PathBuf, Missing> {
    let dir = cache::root().join("old-kazoo");
    if dir.join(".complete").is_file() { Ok(dir) } else { Err(cache::why_not("kazoo")) }
}

fn kazoo() -> Result<Command, Missing> {
    let mut client = Command::new(cache::kazoo_python()?);
    client.arg(source("limited.py")).env("PYTHONDONTWRITEBYTECODE", "1").env_remove("PYTHONPATH");
    Ok(client)
}

#[test]
fn java_3_4_keeps_its_session() {
    check_java(Kind::Client3412);
}

#[test]
fn java_3_6_keeps_its_session() {
    check_java(Kind::Java364);
}

#[test]
fn java_3_9_keeps_its_session() {
    check_java(Kind::Java396);
}

#[test]
fn kazoo_2_8_keeps_its_session() {
    let part = "limits with kazoo 2.8";
    let mut client = need!(part, kazoo());
    client.env("PYTHONPATH", need!(part, old_kazoo()));
    assert!(check(client).contains("kazoo 2.8."));
}

#[test]
fn kazoo_2_11_keeps_its_session() {
    let client = need!("limits with kazoo 2.11", kazoo());
    assert!(check(client).contains("kazoo 2.11."));
}

#[test]
fn the_c_client_keeps_its_session() {
    let header = Path::new("/usr/include/zookeeper/zookeeper.h").metadata();
    need!(
        "limits with the C client",
        header.map_err(|_| Missing::new("libzookeeper-mt-dev is not installed"))
    );
    let dir = Dir::new("limited-c");
    let program = dir.path().join("limited");
    let mut cc = Command::new("cc");
    cc.arg(source("limited.c")).args(["-DTHREADED", "-pthread", "-lzookeeper_mt", "-o"]).arg(&program);
    assert!(cc.status().unwrap().success());
    check(Command::new(program));
}

#[test]
fn the_rust_client_keeps_its_session() {
    let mut client = Command::new(need!("limits with the Rust client", cache::rust_client()));
    client.arg("--limits");
    check(client);
}
