//! Tests the rescue socket, through which root grants a session superuser rights for a limited number of
//! minutes.

use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{CreateKind, OpCode};
use oxkeeper_core::types::{Acl, Id, perms};

use crate::audit_script::{create, expect, login, set};
use crate::need;
use crate::support::raw_client::Wire;
use crate::support::server::{Server, Spec};
use crate::support::{fourlw, ox, platform, process, skip};

/// Runs `oxkeeper rescue`, as the user `uid` if one is given, and returns its exit code and output.
fn rescue(socket: &Path, session: i64, minutes: &str, uid: Option<u32>) -> (Option<i32>, String) {
    let session = format!("0x{session:x}");
    let mut command = ox::command(&["rescue", "--session", &session, "--minutes", minutes, "--socket"]);
    command.arg(socket);
    if let Some(uid) = uid {
        command.uid(uid);
    }
    let (status, said) = process::run(command, None, Duration::from_secs(60)).expect("ran");
    (status.code(), said)
}

fn rescued(server: &Server) -> Option<u64> {
    fourlw::value(&server.ask("mntr"), "zk_oxkeeper_rescue_sessions").and_then(|n| n.parse().ok())
}

#[test]
fn root_gives_a_session_super_rights_for_a_time() {
    need!("rescue socket", skip::root());
    let home = crate::support::dirs::Dir::new("rescue");
    let socket = home.path().join("rescue.sock");
    let audit = home.path().join("audit.log");
    let spec = Spec::new()
        .cfg(&format!("rescue.socket={}", socket.display()))
        .cfg("audit.enable=true")
        .cfg(&format!("audit.file={}", audit.display()));
    let mut server = ox::start(&spec).expect("a server");
    let mut owner = Wire::connect(server.port(), 30_000).expect("a session");
    login(&mut owner, "bob:secret");
    let mine = vec![Acl { perms: perms::ALL, id: Id::new("auth", "") }];
    expect(&mut owner, OpCode::Create, &create(CreateKind::Create, "/mine", 0, mine), Code::Ok);
    let mut other = Wire::connect(server.port(), 30_000).expect("a session");
    expect(&mut other, OpCode::SetData, &set("/mine", -1), Code::NoAuth);
    let another_user = Some(platform::NOBODY - 1);
    assert_eq!(rescue(&socket, other.session, "5", another_user).0, Some(2), "others cannot open the socket");
    assert_eq!(rescue(&socket, 77, "5", None).0, Some(1), "there is no such session");
    assert_eq!(rescue(&socket, other.session, "0", None).0, Some(1), "no time at all");
    assert_eq!(rescue(&socket, other.session, "61", None).0, Some(1), "too long");
    // This request has no line ending, so the server sees its end only after the caller has disconnected.
    let abandoned = format!("super {:#x} 5", other.session);
    UnixStream::connect(&socket).and_then(|mut caller| caller.write_all(abandoned.as_bytes())).expect("sent");
    server.logged("a request was dropped");
    expect(&mut other, OpCode::SetData, &set("/mine", -1), Code::NoAuth);
    let (code, said) = rescue(&socket, other.session, "5", None);
    assert_eq!(code, Some(0), "{said}");
    expect(&mut other, OpCode::SetData, &set("/mine", -1), Code::Ok);
    assert_eq!(rescued(&server), Some(1));
    assert_eq!(rescue(&socket, other.session, "5", None).0, Some(1), "it has them already");
    other.close().expect("closed");
    let begun = Instant::now();
    while rescued(&server).is_some() {
        assert!(begun.elapsed() < Duration::from_secs(60), "the rights outlive their connection");
        std::thread::sleep(Duration::from_millis(50));
    }
    server.logged("granted temporary superuser rights");
    server.logged("have ended");
    server.stop();
    let records = std::fs::read_to_string(&audit).expect("a file");
    let steps: Vec<&str> = records.lines().filter(|l| l.contains("operation=rescue")).collect();
    assert_eq!(steps.iter().filter(|l| l.contains("step=begin\tminutes=5\tresult=success")).count(), 1);
    assert_eq!(steps.iter().filter(|l| l.contains("step=end")).count(), 1);
    assert_eq!(steps.iter().filter(|l| l.contains("result=failure")).count(), 5, "{steps:?}");
}
