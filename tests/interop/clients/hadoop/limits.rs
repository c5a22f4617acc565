//! Runs the elector of Hadoop's ZKFC against a server that has rate and size limits configured.

use std::io::Write;
use std::net::TcpStream;

use oxkeeper_core::jute::Writer;
use oxkeeper_core::proto::{ConnectRequest, FrameBuilder, OpCode, Request};

use super::actor::Actor;
use super::field::{Tools, hadoop_java};
use crate::need;
use crate::support::dirs::Dir;
use crate::support::{Server, Spec, ox};

fn elector(name: &str, parent: &str, server: &Server, tools: &Tools, dir: &Dir) -> Actor {
    let mut command = hadoop_java();
    command.args([
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        "-Xmx128m",
        "-cp",
        &tools.classpath(),
        "Zkfc",
    ]);
    command.args([format!("name={name}"), format!("parent={parent}")]);
    command.arg(format!("ha.zookeeper.quorum={}", server.address()));
    command.arg("ha.zookeeper.acl=world:anyone:rwcda");
    Actor::start(name, command, dir.path())
}

/// Opens a session with a long timeout and queues more writes than the limit allows during the test.
fn flood(server: &Server) -> TcpStream {
    let mut out = Vec::new();
    let connect = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout: 600_000,
        session_id: 0,
        password: vec![0; 16],
        read_only: Some(false),
    };
    connect.encode(&mut out);
    for xid in 1..10_000 {
        let frame = FrameBuilder::begin(&mut out);
        let mut header = Writer::new(&mut out);
        header.i32(xid);
        header.i32(OpCode::Delete.number());
        Request::Delete { path: "/missing".into(), version: -1 }.encode_record(&mut out);
        frame.finish(&mut out);
    }
    let mut stream = TcpStream::connect(server.address()).unwrap();
    stream.write_all(&out).unwrap();
    stream
}

#[test]
fn an_elector_fails_over_during_a_flood_and_reports_a_hard_limit() {
    let tools = need!("ZKFC's elector with limits", Tools::prepare());
    let spec = Spec::new()
        .cfg("maxSessionTimeout=600000")
        .cfg("limit.hosts.who=ip:*")
        .cfg("limit.hosts.writes=20")
        .cfg("limit.full.path=/full")
        .cfg("limit.full.znodes=1")
        .cfg("compatibleErrorCodes=true");
    let server = ox::start(&spec).unwrap();
    let dir = Dir::new("zkfc-limits");
    // The flood comes from the electors' address, so they share its allowance.
    let _flood = flood(&server);
    server.logged("limit.hosts: a rate limit was reached, so requests are being delayed");

    let mut first = elector("nn1", "/hadoop-ha/cluster", &server, &tools, &dir);
    let mut second = elector("nn2", "/hadoop-ha/cluster", &server, &tools, &dir);
    first.ask("format", "formatted");
    first.ask("join", "active");
    second.ask("join", "standby");
    first.ask("quit", "gone");
    second.wait_for_line("active");
    second.assert_not_printed(&["neutral", "fences"]);

    let mut refused = elector("nn3", "/full", &server, &tools, &dir);
    refused.ask("format", "formatted");
    let error = refused.ask("join", "fatal");
    assert!(error.contains("BADARGUMENTS"), "{error}");
    refused.assert_not_printed(&["active", "standby"]);
}
