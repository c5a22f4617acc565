//! Tests a server that runs out of file descriptors.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use oxkeeper_core::proto::OpCode;

use crate::support::raw_client::{Wire, set_record};
use crate::support::{Server, Spec, ox, platform, ports};

const TIMEOUT_MS: i32 = 40_000;

/// Returns the settings of a server that needs a new log and a snapshot after every few writes.
fn spec() -> Spec {
    Spec::new().cfg("snapCount=10").cfg("preAllocSize=64")
}

fn set_soft_limit(server: &mut Server, limit: u32) {
    let mut prlimit = platform::as_ordinary_user(Path::new("prlimit"));
    prlimit.arg(format!("--pid={}", server.process().pid())).arg(format!("--nofile={limit}:"));
    assert!(prlimit.status().unwrap().success());
}

#[test]
fn connections_leave_descriptors_for_files_and_the_admin_port() {
    let admin_port = ports::free();
    let spec = spec().cfg("admin.enableServer=true").cfg("admin.serverAddress=127.0.0.1");
    let mut server = ox::start(&spec.cfg(&format!("admin.serverPort={admin_port}"))).unwrap();
    set_soft_limit(&mut server, 128);
    let mut clients: Vec<_> =
        (0..128).filter_map(|_| Wire::connect(server.port(), TIMEOUT_MS).ok()).collect();
    server.logged("the limit of 128 open files is nearly reached");

    let dial_admin = || TcpStream::connect(("127.0.0.1", admin_port)).unwrap();
    let mut admin = dial_admin();
    admin.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    admin.write_all(b"GET /commands/ruok HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    admin.read_exact(&mut [0; 8]).expect("the admin port answers");

    let _idle: Vec<_> = (0..40).map(|_| dial_admin()).collect();
    for n in 0..50 {
        assert_eq!(clients[0].create(&format!("/n{n}"), b"", 0).unwrap(), 0);
    }
    assert!(!server.log().contains("Too many open files"), "{}", server.log());
    clients.into_iter().for_each(|client| client.close().unwrap());
    Wire::connect(server.port(), TIMEOUT_MS).expect("new clients are accepted again");
}

#[test]
fn a_passing_lack_of_descriptors_only_delays_writes() {
    let mut server = ox::start(&spec()).unwrap();
    let mut client = Wire::connect(server.port(), TIMEOUT_MS).unwrap();
    set_soft_limit(&mut server, 3);
    let writer = std::thread::spawn(move || {
        for _ in 0..50 {
            assert_eq!(client.ask(OpCode::SetData, |w| set_record(w, "/", b"x")).unwrap().err, 0);
        }
    });
    server.logged("waiting for a free file descriptor");
    set_soft_limit(&mut server, 128);
    assert!(writer.join().is_ok(), "{}", server.log());
}
