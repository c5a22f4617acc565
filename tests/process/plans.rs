//! Tests `check --changes-to` against the clients of a running server.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::dirs::Dir;
use crate::support::raw_client::Wire;
use crate::support::wait::eventually;
use crate::support::{Server, Spec, ox, process};

/// Long enough that no session expires during a test.
const TIMEOUT_MS: i32 = 3_600_000;
const EPHEMERAL: i32 = 1;

fn start() -> Server {
    ox::start(&Spec::new().cfg(&format!("maxSessionTimeout={TIMEOUT_MS}")).cfg("maxClientCnxns=0")).unwrap()
}

/// Returns the exit status and the output for a draft that appends `lines` to the server's configuration.
fn plan(server: &Server, lines: &str, options: &[&str]) -> (i32, String) {
    let draft = Dir::new("plan");
    let file = draft.path().join(server.config().strip_prefix("/").unwrap());
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(&file, format!("{}\n{lines}\n", std::fs::read_to_string(server.config()).unwrap()))
        .unwrap();
    let text = |path: &Path| path.display().to_string();
    let mut command = ox::command(&["check", &text(server.config()), "--changes-to", &text(draft.path())]);
    command.args(options);
    let (status, output) = process::run(command, None, Duration::from_secs(90)).unwrap();
    (status.code().unwrap(), output)
}

#[track_caller]
fn expect(server: &Server, lines: &str, status: i32, text: &str) {
    let (code, output) = plan(server, lines, &[]);
    assert!(code == status && output.contains(text), "{code}: {output}");
}

#[test]
fn a_change_is_compared_with_the_sessions_and_znodes_of_the_server() {
    let server = start();
    let mut owner = Wire::connect(server.port(), TIMEOUT_MS).unwrap();
    let _other = Wire::connect(server.port(), TIMEOUT_MS).unwrap();
    for (path, bytes, flags) in
        [("/ha", 0, 0), ("/ha/lock", 0, EPHEMERAL), ("/state", 2000, 0), ("/gone", 3000, 0)]
    {
        assert_eq!(owner.create(path, &vec![b'x'; bytes], flags).unwrap(), 0);
    }
    assert_eq!(owner.delete("/gone").unwrap(), 0);
    eventually("the sessions count", || plan(&server, "maxClientCnxns=1", &[]).0 == 1);
    expect(&server, "maxClientCnxns=1", 1, "2 sessions of an anonymous client at 127.0.0.1");
    expect(&server, "maxClientCnxns=2", 0, "turn away no client");
    expect(&server, "jute.maxbuffer=1024", 1, "/state, which has 2000 bytes");
    expect(&server, "jute.maxbuffer=2500", 0, "(not checked)");
    expect(&server, "minSessionTimeout=6\nmaxSessionTimeout=60", 1, "from 3600000 ms");
    expect(&server, "policy.ha.path=/ha\npolicy.ha.all=sasl:hdfs", 1, "the ephemeral znode /ha/lock");
    expect(&server, "policy.ha.path=/other\npolicy.ha.all=sasl:hdfs", 0, "policy.ha.path");
    expect(&server, "access.deny.all=ip:127.0.0.1\nmaxClientCnxns=1", 0, "access.deny.all ends sessions");
    expect(&server, "tickTime=x", 2, "cannot start with the new files");
    assert_eq!(owner.get("/ha/lock").unwrap(), Some(Vec::new()));
}

#[test]
fn a_session_counts_only_after_five_seconds() {
    let server = start();
    let begun = Instant::now();
    let _script = Wire::connect(server.port(), TIMEOUT_MS).unwrap();
    eventually("the session counts", || plan(&server, "clientPort=1", &[]).0 == 1);
    assert!(begun.elapsed() >= Duration::from_millis(4990));
}

#[test]
fn a_server_that_does_not_answer_is_reported_as_not_checked() {
    let mut server = start();
    let (code, output) =
        plan(&server, "maxClientCnxns=1", &["--pid", &std::process::id().to_string(), "--json"]);
    let json: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!((code, &json["refused"]), (0, &false.into()));
    assert_eq!(json["changes"][0]["summary"], "0 -> 1 (not checked)");
    assert_eq!(json["findings"][0]["kind"], "not_checked");
    server.pause();
    expect(&server, "maxClientCnxns=1", 0, "has not answered within 10 s");
    server.kill();
    expect(&server, "maxClientCnxns=1", 0, "no running server was found");
}

#[test]
fn the_last_of_many_ephemeral_znodes_is_found() {
    let server = start();
    let mut clients: Vec<Wire> = (0..2).map(|_| Wire::connect(server.port(), TIMEOUT_MS).unwrap()).collect();
    for (n, client) in clients.iter_mut().enumerate() {
        (0..3000).for_each(|i| assert_eq!(client.create(&format!("/e{n}-{i}"), b"", EPHEMERAL).unwrap(), 0));
    }
    assert_eq!(clients[0].create("/lock", &[0; 900], EPHEMERAL).unwrap(), 0);
    let lines = "policy.lock.path=/lock\npolicy.lock.all=sasl:hdfs\njute.maxbuffer=800";
    eventually("the sessions count", || plan(&server, lines, &[]).1.contains("the ephemeral znode /lock"));
    expect(&server, lines, 1, "/lock, which has 900 bytes");
}
