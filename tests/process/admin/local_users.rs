//! Tests which local accounts an open admin server and the election port trust without a login.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use oxkeeper::control::member_report::{
    ConsoleResponse, ReportRequest, SessionQuery, Viewer, WithheldReason,
};
use rustix::process::Uid;
use socket2::{Domain, Socket, Type};

use crate::admin::http::{Response, parse_response, start};
use crate::admin::snapshots::SUPER;
use crate::need;
use crate::support::ensemble::{Group, Plan};
use crate::support::platform::NOBODY;
use crate::support::{Kind, Spec, ports, skip};

/// An account that is neither root's nor the server's.
const OTHER: u32 = 54_321;

/// Sends `bytes` from a socket of the account `uid`, and returns all that the server sends.
fn exchange_as(uid: u32, port: u16, bytes: &[u8]) -> Vec<u8> {
    let create = move || {
        rustix::thread::set_thread_res_uid(None, Uid::from_raw(uid), None).unwrap();
        Socket::new(Domain::IPV4, Type::STREAM, None).unwrap()
    };
    let socket = std::thread::spawn(create).join().unwrap();
    socket.connect(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into()).unwrap();
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    stream.write_all(bytes).unwrap();
    let mut reply = Vec::new();
    stream.read_to_end(&mut reply).unwrap();
    reply
}

fn get_as(uid: u32, port: u16, target: &str, headers: &str) -> Response {
    let request = format!("GET {target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}\r\n");
    parse_response(&exchange_as(uid, port, request.as_bytes()))
}

#[test]
fn only_root_and_the_servers_account_need_no_login() {
    need!("requests of other accounts", skip::root());
    let (_server, port) = start(Kind::Oxkeeper, Spec::new().cfg(SUPER)).unwrap();
    for target in ["/", "/console/tree?path=/", "/commands/", "/commands/dump", "/commands/stat_reset"] {
        let statuses = [0, NOBODY, OTHER].map(|uid| get_as(uid, port, target, "").status);
        assert_eq!(statuses, [200, 200, 401], "{target}");
        assert_eq!(get_as(OTHER, port, target, "authorization: digest made:up\r\n").status, 403, "{target}");
        assert_eq!(
            get_as(OTHER, port, target, "authorization: digest super:secret\r\n").status,
            200,
            "{target}"
        );
    }
    for target in ["/livez", "/readyz", "/readyz/problems", "/leaderz", "/commands/ruok", "/commands/monitor"]
    {
        assert_eq!(get_as(OTHER, port, target, "").status, 200, "{target}");
    }
    let refusal = get_as(OTHER, port, "/commands/stat_reset", "").text();
    for part in ["uid 54321", "The first role also ends the access of root", "admin.auth.operate.1=digest:"] {
        assert!(refusal.contains(part), "{refusal}");
    }
}

#[test]
fn an_inquiry_of_another_account_gets_no_sessions() {
    need!("inquiries of other accounts", skip::root());
    let mut group = Group::new(&Plan::of(&[Kind::Oxkeeper; 2])).unwrap();
    for id in group.ids() {
        let port = format!("admin.serverPort={}", ports::free());
        group.lines =
            vec!["admin.enableServer=true".to_owned(), "admin.serverAddress=127.0.0.1".to_owned(), port];
        group.launch(id).unwrap();
    }
    group.wait_all().unwrap();
    let config = std::fs::read_to_string(group.member(1).config()).unwrap();
    let line = config.lines().find(|line| line.starts_with("server.1=")).unwrap();
    let election_port = line.split([':', ';']).nth(2).unwrap().parse().unwrap();
    let question = ReportRequest::Sessions { viewer: Viewer::default(), query: SessionQuery::default() };
    let question = serde_json::to_vec(&question).unwrap();
    let length = u32::try_from(question.len()).unwrap().to_be_bytes();
    let inquiry = [&b"\xffoxkinq1"[..], &2i64.to_be_bytes(), &length, &question].concat();
    let is_answered = |uid| {
        // The answer follows the magic number and its own length.
        match serde_json::from_slice(&exchange_as(uid, election_port, &inquiry)[12..]).unwrap() {
            ConsoleResponse::Sessions(_) => true,
            ConsoleResponse::Withheld(WithheldReason::Unauthenticated) => false,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!([0, NOBODY, OTHER].map(is_answered), [true, true, false]);
}
