//! Tests `oxkeeper top` against a standalone server. `ensemble::command_line` runs it with TLS and Kerberos.

use std::time::Duration;

use oxkeeper_core::proto::OpCode;
use serde_json::{Value, json};

use crate::support::dirs::Dir;
use crate::support::pki::Pki;
use crate::support::raw_client::Wire;
use crate::support::wait::eventually;
use crate::support::{Server, Spec, ox, process};

const READER: &str = "digest:ops:secret";

const ROLE: &str = "admin.auth.read.1=digest:ops:w4PIv8/Wzcq4qj4/MfEQ8pvUSS4=";

fn start() -> Server {
    ox::start(&Spec::new().cfg(ROLE)).unwrap()
}

fn connect(server: &Server) -> Wire {
    Wire::connect(server.port(), 40_000).unwrap()
}

fn top(server: &Server, credentials: &str, options: &[&str]) -> (Option<i32>, String) {
    let dir = Dir::new("top");
    let mut command = ox::command(&["top", "--server", &server.address()]);
    command.arg("--auth-file").arg(dir.write("auth", credentials)).args(options);
    let (status, output) = process::run(command, None, Duration::from_secs(60)).unwrap();
    (status.code(), output)
}

fn highest(server: &Server, column: &str) -> Value {
    let (status, output) = top(server, READER, &["--json", "--limit", "1", "--sort", column]);
    assert_eq!(status, Some(0), "{output}");
    serde_json::from_str(&output).expect("JSON")
}

#[test]
fn closed_connections_failed_writes_and_watches_are_attributed() {
    let server = start();
    let mut watcher = connect(&server);
    for n in 0..50 {
        let reply = watcher.ask(OpCode::Exists, |w| {
            w.string(Some(&format!("/watched/{n}")));
            w.bool(true);
        });
        reply.unwrap();
    }
    for _ in 0..10 {
        let mut client = connect(&server);
        assert_ne!(client.create("/jobs/missing/a", &vec![0; 500_000], 0).unwrap(), 0);
        client.close().unwrap();
    }
    let load = highest(&server, "in");
    assert_eq!(load["subtrees"][0]["name"], "/jobs/missing", "{load}");
    assert_eq!(load["addresses"][0]["name"], "127.0.0.1");
    assert_eq!(load["principals"][0]["watches"], 50);
    let load = highest(&server, "watches");
    assert_eq!(load["top_level"][0]["name"], "/watched", "{load}");
    assert_eq!(load["top_level"][0]["watches"], 50);
    watcher.close().unwrap();
    eventually("the watches are gone", || highest(&server, "watches")["top_level"] == json!([]));
}

#[test]
fn a_client_that_does_not_read_has_unsent_replies() {
    let server = start();
    let mut client = connect(&server);
    assert_eq!(client.create("/large", &vec![0; 500_000], 0).unwrap(), 0);
    let mut requests = Vec::new();
    for _ in 0..200 {
        client.put(&mut requests, OpCode::GetData, |w| {
            w.string(Some("/large"));
            w.bool(false);
        });
    }
    client.send(&requests).unwrap();
    eventually("replies wait", || {
        highest(&server, "unsent")["addresses"][0]["unsent_bytes"].as_u64() > Some(100_000)
    });
    assert_eq!(highest(&server, "out")["subtrees"][0]["name"], "/large");
}

#[test]
fn a_client_with_a_certificate_has_its_name_and_its_version_of_tls() {
    let pki = Pki::new();
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let server = ox::start(&spec.cfg(ROLE)).unwrap();
    let _client = pki.connect("client.pem", port).unwrap();
    let (_, load) = top(&server, READER, &["--sort", "connections"]);
    assert!(load.contains("x509:CN=client"), "{load}");
    let (status, list) = top(&server, READER, &["--clients"]);
    assert!(status == Some(0) && list.contains("TLSv1.3") && list.contains("    x509:CN=client"), "{list}");
}

#[test]
fn only_a_role_shows_the_load_and_names_are_escaped() {
    let server = start();
    assert_eq!(connect(&server).get("/private\nFORGED").unwrap(), None);
    let (status, output) = top(&server, READER, &[]);
    assert!(status == Some(0) && output.contains("/private") && !output.contains("\nFORGED"), "{output}");
    let (status, output) = top(&server, "digest:ops:wrong", &[]);
    assert!(status == Some(1) && output.contains("admin role") && !output.contains("/private"), "{output}");
}

#[test]
fn reports_warn_about_an_unknown_member_and_refuse_a_chroot() {
    let server = start();
    let address = server.address();
    for command in ["top", "history /", "acl report"] {
        let run = |rest: &str| {
            let line = format!("{command} --server {address}{rest}");
            let output = ox::command(&line.split(' ').collect::<Vec<_>>()).output().unwrap();
            (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
        };
        let (code, errors) = run(&format!(" --member 9={address}"));
        assert!(code == run("").0 && errors.contains("--member 9 has no effect"), "{command}: {errors}");
        let (code, errors) = run("/app");
        assert!(code == Some(2) && errors.contains("chroot"), "{command}: {errors}");
    }
}
